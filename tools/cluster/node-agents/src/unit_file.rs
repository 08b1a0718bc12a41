//! Writes the agents' systemd units.

pub(crate) use ::unit_file::{environment, exec_start};

pub(crate) const HEADER: &str = "# Managed by node-agents(1): change the platform document instead.\n";

pub(crate) fn service(description: &str, settings: &str) -> String {
    format!(
        "{HEADER}[Unit]\nDescription={description}\nDocumentation=man:node-agents(1)\nWants=network-online.target\n\
         After=network-online.target\nStartLimitIntervalSec=0\n\n[Service]\nNoNewPrivileges=yes\n{settings}"
    )
}

/// Returns a timer that fires at once, and then every minute.
pub(crate) fn minutely_timer(description: &str) -> String {
    format!(
        "{HEADER}[Unit]\nDescription={description}\n\n[Timer]\nOnActiveSec=1s\nOnUnitActiveSec=1min\nAccuracySec=1s\n"
    )
}

/// Returns a drop-in for multi-user.target that starts these units at boot.
pub(crate) fn wanted_at_boot(units: &[&str]) -> String {
    format!("{HEADER}[Unit]\nWants={}\n", units.join(" "))
}

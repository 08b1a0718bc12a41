//! Writes the agents' systemd units.

pub(crate) use values::unit_file::{environment, exec_start};

pub(crate) const HEADER: &str = "# Managed by node-agents(1): change the platform document instead.\n";

pub(crate) fn service(description: &str, settings: &str) -> String {
    format!(
        "{HEADER}[Unit]\nDescription={description}\nDocumentation=man:node-agents(1)\nWants=network-online.target\n\
         After=network-online.target\nStartLimitIntervalSec=0\n\n[Service]\nNoNewPrivileges=yes\n{settings}"
    )
}

/// Returns the lines that give a command the document's proxy, if there is one.
pub(crate) fn proxy_environment(platform: &platform::Platform) -> String {
    let Some(proxy) = &platform.network.proxy else { return String::new() };
    environment(&format!("ALL_PROXY={}", proxy.url))
        + &environment(&format!("NO_PROXY={}", platform.no_proxy().join(",")))
}

pub(crate) fn timer(description: &str, times: &str) -> String {
    format!("{HEADER}[Unit]\nDescription={description}\n\n[Timer]\n{times}")
}

/// Returns a timer that fires at once, and then every minute.
pub(crate) fn minutely_timer(description: &str) -> String {
    format!(
        "{HEADER}[Unit]\nDescription={description}\n\n[Timer]\nOnActiveSec=1s\nOnUnitActiveSec=1min\nAccuracySec=1s\n"
    )
}

/// Returns a timer that fires every minute, at a second that is far from those of the hosts beside `host_index`. Work
/// that hits all API servers at once could fail all their health checks together.
pub(crate) fn staggered_timer(description: &str, host_index: usize) -> String {
    // 23 and 60 have no common divisor, so sixty hosts get sixty seconds.
    let second = (40 + 23 * host_index) % 60;
    format!(
        "{HEADER}[Unit]\nDescription={description}\n\n[Timer]\nOnCalendar=*:*:{second:02} UTC\n\
         # For a clock that is set back.\nOnUnitActiveSec=90s\nAccuracySec=1s\n"
    )
}

/// Returns a drop-in for multi-user.target that starts these units at boot.
pub(crate) fn wanted_at_boot(units: &[&str]) -> String {
    format!("{HEADER}[Unit]\nWants={}\n", units.join(" "))
}

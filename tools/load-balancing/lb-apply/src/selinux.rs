//! Lets haproxy and keepalived work on a host that enforces the `SELinux` policy of Fedora or RHEL.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use file_transaction::{DesiredEntry, LiveSettings, SettingError};
use process::RunOptions;

const ENFORCE_FILE: &str = "/sys/fs/selinux/enforce";
/// Without this boolean, haproxy may use only a few ports, and neither 6443 nor a node port.
const BOOLEAN: &str = "haproxy_connect_any";
const BOOLEAN_SETTING: &str = "/sys/fs/selinux/booleans/haproxy_connect_any";
const MODULE: &str = "bareplane-lb";
const MODULE_SETTING: &str = "/var/lib/selinux/targeted/active/modules/400/bareplane-lb";
/// The policy has no boolean that lets keepalived lock its memory or use the track file and the FIFO.
/// container-selinux gives the cluster's CA file a type of its own.
const MODULE_SOURCE: &str = "\
(optional bareplane_keepalived (typepermissive keepalived_t))
(optional bareplane_ca_file
    (allow haproxy_t kubernetes_file_t (dir (getattr search)))
    (allow haproxy_t kubernetes_file_t (file (getattr open read))))
";
/// Both commands rebuild the whole policy.
const TIMEOUT: Duration = Duration::from_mins(5);

/// Returns the settings that the running host needs; none if its policy does not confine haproxy.
pub(crate) fn settings() -> Vec<DesiredEntry> {
    let settings = [(BOOLEAN_SETTING, "1"), (MODULE_SETTING, "installed")];
    let has_policy = Path::new(BOOLEAN_SETTING).exists();
    settings
        .into_iter()
        .filter(|_| has_policy)
        .map(|(name, value)| DesiredEntry::setting(name, Some(value)))
        .collect()
}

/// Warns if the running host keeps haproxy from most ports. They may have been labelled by hand.
pub(crate) fn warn_if_confined() {
    if read_flag(ENFORCE_FILE).as_deref() == Some("1") && read_flag(BOOLEAN_SETTING).as_deref() == Some("0") {
        cli::warn_with_hint(
            format!("SELinux is enforced and {BOOLEAN} is off: haproxy may be denied its ports"),
            "set defaults.selinux to configure in the platform document, or use --selinux",
        );
    }
}

/// Reads the value in effect. A boolean's file also has the pending one.
fn read_flag(path: &str) -> Option<String> {
    Some(std::fs::read_to_string(path).ok()?.split_whitespace().next()?.to_owned())
}

/// The running host's policy.
#[derive(Debug)]
pub(crate) struct Policy;

impl LiveSettings for Policy {
    fn read(&self, name: &str) -> Result<Option<String>, SettingError> {
        Ok(if name == BOOLEAN_SETTING {
            read_flag(name)
        } else if Path::new(name).exists() {
            Some("installed".to_owned())
        } else {
            None
        })
    }

    fn write(&self, name: &str, value: Option<&str>) -> Result<(), SettingError> {
        if name == BOOLEAN_SETTING {
            return run(Command::new("setsebool").args(["-P", BOOLEAN, value.unwrap_or("0")]));
        }
        if value.is_none() {
            return run(Command::new("semodule").args(["-r", MODULE]));
        }

        let failure = |error| SettingError::unavailable(format!("staging the SELinux module: {error}"));
        let directory = tempfile::tempdir().map_err(failure)?;

        // semodule names a module after its file.
        let file = directory.path().join(format!("{MODULE}.cil"));
        std::fs::write(&file, MODULE_SOURCE).map_err(failure)?;
        run(Command::new("semodule").arg("-i").arg(file))
    }

    fn reload(&self, _: &[PathBuf]) -> Result<(), SettingError> {
        Ok(())
    }
}

fn run(command: &mut Command) -> Result<(), SettingError> {
    let reason = match process::run(command, &RunOptions::with_timeout(TIMEOUT)) {
        Ok(output) if output.exit.success() => return Ok(()),
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Err(error) => error.to_string(),
    };
    Err(SettingError::unavailable(format!("running {}: {reason}", command.get_program().display())))
}

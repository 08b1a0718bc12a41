//! Kernel parameters and disabled modules, as the files configure them.

use conf::sysctl::{self, Assignment, Loader};

use crate::Files;

const MODPROBE_DIRECTORIES: [&str; 5] = [
    "/etc/modprobe.d",
    "/run/modprobe.d",
    "/usr/local/lib/modprobe.d",
    "/usr/lib/modprobe.d",
    "/lib/modprobe.d",
];

/// The sysctl assignments that systemd, procps and ufw each apply, in order.
#[derive(Debug)]
pub struct SysctlParameters {
    systemd: Vec<Assignment>,
    procps: Vec<Assignment>,
    ufw: Vec<Assignment>,
}

impl SysctlParameters {
    /// Reads sysctl.d, `/etc/sysctl.conf`, and the file of ufw if that is enabled.
    pub fn read<F: Files + ?Sized>(system: &F) -> Result<Self, F::Error> {
        let read_assignments =
            |path: &str| system.read_text(path).map(|text| sysctl::parse(path, &text.unwrap_or_default()));
        let mut systemd = Vec::new();
        for path in system.drop_ins(&sysctl::DIRECTORIES, ".conf") {
            systemd.extend(read_assignments(&path)?);
        }
        let procps = [systemd.clone(), read_assignments(sysctl::SYSCTL_CONF)?].concat();
        let ufw_config = system.read_text("/etc/ufw/ufw.conf")?.unwrap_or_default();
        let has_ufw = ufw_config.lines().any(|line| line.trim() == "ENABLED=yes");
        Ok(Self {
            systemd,
            procps,
            ufw: if has_ufw { read_assignments("/etc/ufw/sysctl.conf")? } else { Vec::new() },
        })
    }

    /// Returns the effective assignment of a key at boot, after `sysctl --system` and after ufw starts,
    /// omitting each stage that does not set it.
    pub fn effective_assignments(&self, key: &str) -> Vec<&Assignment> {
        let name = sysctl::normalize_key(key);
        let readers =
            [(&self.systemd, Loader::Systemd), (&self.procps, Loader::Procps), (&self.ufw, Loader::Procps)];
        readers
            .into_iter()
            .filter_map(|(lines, reader)| sysctl::effective_assignment(lines, &name, reader))
            .collect()
    }
}

/// Returns the file and line number of the modprobe rule that blocks a module, even if it is loaded by name.
pub fn find_module_block<F: Files + ?Sized>(
    system: &F,
    name: &str,
) -> Result<Option<(String, u32)>, F::Error> {
    for path in system.drop_ins(&MODPROBE_DIRECTORIES, ".conf") {
        let modprobe_conf = system.read_text(&path)?.unwrap_or_default();
        for (number, line) in (1..).zip(modprobe_conf.lines()) {
            if let ["install", module, program, ..] = line.split_whitespace().collect::<Vec<_>>()[..]
                && module.replace('-', "_") == name.replace('-', "_")
                && (program.ends_with("/true") || program.ends_with("/false"))
            {
                return Ok(Some((path, number)));
            }
        }
    }
    Ok(None)
}

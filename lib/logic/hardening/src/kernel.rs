//! Kernel parameters and disabled modules, as the files configure them.

use conf::os_release::OsRelease;
use conf::sysctl::{self, Assignment, Loader};

use crate::Files;
use crate::init::{self, InitSystem};
use crate::settings::ConfigValue;

const MODPROBE_DIRECTORIES: [&str; 5] = [
    "/etc/modprobe.d",
    "/run/modprobe.d",
    "/usr/local/lib/modprobe.d",
    "/usr/lib/modprobe.d",
    "/lib/modprobe.d",
];

/// The sysctl assignments that the init system, procps and ufw each apply, in order.
#[derive(Debug)]
pub struct SysctlParameters {
    boot: Vec<Assignment>,
    boot_loader: Loader,
    procps: Vec<Assignment>,
    /// Whether an init script runs `sysctl --system`.
    is_procps_at_boot: bool,
    ufw: Vec<Assignment>,
}

impl SysctlParameters {
    /// Reads sysctl.d, `/etc/sysctl.conf`, and the file of ufw if that is enabled.
    pub fn read<F: Files + ?Sized>(system: &F) -> Result<Self, F::Error> {
        let read_files = |paths: &[String]| {
            let mut assignments = Vec::new();
            for path in paths {
                assignments.extend(sysctl::parse(path, &system.read_text(path)?.unwrap_or_default()));
            }
            Ok::<_, F::Error>(assignments)
        };

        let has_ufw = init::is_ufw_enabled(system)?;
        let ufw = if has_ufw { read_files(&["/etc/ufw/sysctl.conf".to_owned()])? } else { Vec::new() };
        if init::is_alpine(system)? {
            let mut boot = read_files(&alpine_sysctl_files(system))?;
            // BusyBox's sysctl has no patterns.
            boot.retain(|line| !line.key.contains(['*', '?', '[']));
            return Ok(Self {
                boot,
                boot_loader: Loader::Procps,
                procps: Vec::new(),
                is_procps_at_boot: false,
                ufw,
            });
        }

        let drop_ins = read_files(&system.drop_ins(&sysctl::DIRECTORIES, ".conf"))?;
        let procps = [drop_ins.clone(), read_files(&[sysctl::SYSCTL_CONF.to_owned()])?].concat();

        // systemd reads /etc/sysctl.conf only through a link in sysctl.d, which Debian 13 no longer has.
        let is_procps_at_boot = InitSystem::detect(system) != InitSystem::Systemd
            && !init::os_release(system)?.is_some_and(|os| is_debian_13_or_later(&os));
        Ok(Self { boot: drop_ins, boot_loader: Loader::Systemd, procps, is_procps_at_boot, ufw })
    }

    /// Returns the effective assignment of a key at boot, after `sysctl --system` and after ufw starts,
    /// omitting each stage that does not set it.
    pub fn effective_assignments(&self, key: &str) -> Vec<&Assignment> {
        let name = sysctl::normalize_key(key);
        let readers =
            [(&self.boot, self.boot_loader), (&self.procps, Loader::Procps), (&self.ufw, Loader::Procps)];
        readers
            .into_iter()
            .filter_map(|(lines, reader)| sysctl::effective_assignment(lines, &name, reader))
            .collect()
    }

    /// Returns an assignment that replaces the kernel's default during a boot.
    pub fn boot_assignment(&self, key: &str) -> Option<&Assignment> {
        let name = sysctl::normalize_key(key);
        let init_stage = if self.is_procps_at_boot {
            (&self.procps, Loader::Procps)
        } else {
            (&self.boot, self.boot_loader)
        };
        [init_stage, (&self.ufw, Loader::Procps)].into_iter().find_map(|(lines, reader)| {
            sysctl::effective_assignment(lines, &name, reader).filter(|line| line.value.is_some())
        })
    }
}

fn is_debian_13_or_later(os: &OsRelease) -> bool {
    os.id == "debian" && os.version.as_ref().and_then(|version| version.parse::<u32>().ok()) >= Some(13)
}

/// Lists the files that Alpine's `sysctl` service applies. It goes directory by directory, not by name.
fn alpine_sysctl_files<F: Files + ?Sized>(system: &F) -> Vec<String> {
    let visible_files = |directory: &str, hiding_directories: &[&str]| {
        let is_hidden = |path: &String| {
            hiding_directories.iter().any(|hiding| system.exists(&path.replacen(directory, hiding, 1)))
        };
        let mut paths = system.drop_ins(&[directory], ".conf");
        paths.retain(|path| !is_hidden(path));
        paths
    };

    let local = "/etc/sysctl.d";
    let runtime = "/run/sysctl.d";
    [
        visible_files("/lib/sysctl.d", &[local, runtime]),
        visible_files("/usr/lib/sysctl.d", &[local, runtime]),
        visible_files(local, &[runtime]),
        vec![sysctl::SYSCTL_CONF.to_owned()],
        visible_files(runtime, &[]),
    ]
    .concat()
}

/// Returns the default of a parameter in each installed kernel, if the kernel's build configuration decides
/// it.
pub fn built_in_defaults<F: Files + ?Sized>(system: &F, key: &str) -> Result<Vec<ConfigValue>, F::Error> {
    // The build option, and the parameter's value with and without it.
    let (option, if_enabled, if_disabled) = match sysctl::normalize_key(key).as_str() {
        "kernel/dmesg_restrict" => ("CONFIG_SECURITY_DMESG_RESTRICT", "1", "0"),
        "kernel/randomize_va_space" => ("CONFIG_COMPAT_BRK", "1", "2"),
        "kernel/unprivileged_bpf_disabled" => ("CONFIG_BPF_UNPRIV_DEFAULT_OFF", "2", "0"),
        "vm/mmap_min_addr" => ("CONFIG_DEFAULT_MMAP_MIN_ADDR", "", "4096"),
        _ => return Ok(Vec::new()),
    };

    let mut defaults = Vec::new();
    for file in [system.glob("/boot/config-*"), system.glob("/lib/modules/*/config")].concat() {
        let config = system.read_text(&file)?.unwrap_or_default();
        let setting = (1..).zip(config.lines()).find_map(|(number, line)| {
            Some((number, line.trim_start_matches("# ").strip_prefix(option)?.strip_prefix(['=', ' '])?))
        });
        let (line, text) = match setting {
            Some((line, "y")) => (line, if_enabled),
            Some((line, "is not set" | "n")) => (line, if_disabled),
            // The option is a number, which is the parameter's value.
            Some(numeric_setting) => numeric_setting,
            None => (1, if_disabled),
        };
        defaults.push(ConfigValue { text: text.to_owned(), file, line });
    }

    Ok(defaults)
}

/// Returns the file and line number of the modprobe rule that blocks a module, even if it is loaded by name.
///
/// The first `install` command of a module counts, and a `softdep` takes precedence over it (modprobe.d(5)).
pub fn find_module_block<F: Files + ?Sized>(
    system: &F,
    name: &str,
) -> Result<Option<(String, u32)>, F::Error> {
    let mut has_install = false;
    let mut block = None;
    for path in system.drop_ins(&MODPROBE_DIRECTORIES, ".conf") {
        let modprobe_conf = system.read_text(&path)?.unwrap_or_default();
        for (number, line) in (1..).zip(modprobe_conf.lines()) {
            let words: Vec<_> = line.split_whitespace().take_while(|word| !word.starts_with('#')).collect();
            let [command, module, program, arguments @ ..] = &words[..] else { continue };
            if module.replace('-', "_") != name.replace('-', "_") {
                continue;
            }
            if *command == "softdep" {
                return Ok(None);
            }

            if *command == "install" && !has_install {
                has_install = true;
                let is_blocking = matches!(program.rsplit('/').next(), Some("true" | "false"))
                    && !arguments.iter().any(|word| word.contains("modprobe") || word.contains("insmod"));
                if is_blocking {
                    block = Some((path.clone(), number));
                }
            }
        }
    }

    Ok(block)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value_at_boot(files: &[(&str, &str)]) -> Option<String> {
        SysctlParameters::read(files).unwrap().boot_assignment("a.b")?.value.clone()
    }

    #[test]
    fn systemd_does_not_read_sysctl_conf() {
        let config = ("/etc/sysctl.conf", "a.b = 1\n");
        assert_eq!(value_at_boot(&[config]).as_deref(), Some("1"));
        assert_eq!(value_at_boot(&[config, ("/usr/lib/systemd/systemd", "")]), None);
        assert_eq!(value_at_boot(&[config, ("/etc/os-release", "ID=debian\nVERSION_ID=13\n")]), None);
    }

    #[test]
    fn alpine_applies_directories_in_turn() {
        let files = [
            ("/etc/sysctl.d/10-site.conf", "a.b = 1\n"),
            ("/usr/lib/sysctl.d/90-vendor.conf", "a.b = 2\n"),
            ("/usr/local/lib/sysctl.d/99-local.conf", "a.b = 3\n"),
            ("/etc/os-release", "ID=alpine\n"),
        ];
        assert_eq!(value_at_boot(&files).as_deref(), Some("1"));
        assert_eq!(value_at_boot(&files[..3]).as_deref(), Some("3"));
    }

    #[test]
    fn first_install_command_decides_unless_there_is_a_softdep() {
        let is_blocked = |text| {
            let files =
                [("/etc/modprobe.d/a.conf", text), ("/etc/modprobe.d/b.conf", "install udf /bin/false\n")];
            find_module_block(&files[..], "udf").unwrap().is_some()
        };
        let texts =
            ["", "install udf false # why", "install udf /sbin/modprobe -i udf", "softdep udf pre: crc"];
        assert_eq!(texts.map(is_blocked), [true, true, false, false]);
    }
}

//! Reads and writes the live settings of the running host.
//!
//! | name | value |
//! |---|---|
//! | `/proc/sys/…`, `/sys/…` | the file's content |
//! | `swap PATH` | `priority N` |
//! | `module NAME` | `loaded` |
//! | `service UNIT` | `active` |
//! | `hostname` | the hostname |
//! | `nft TABLES` | the version of the managed rules that are loaded |

use std::fs::{self, File};
use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use fault::{Fault, FaultKind};
use file_transaction::{LiveSettings, SettingError};
use process::{ProcessExit, RunOptions};

use crate::firewall::{is_service_running, nft};
use crate::machine::ADMIN_UNIT_DIR;
use crate::{Machine, modules, swap};

/// Timeout of swapoff, which must first move all swapped pages back into memory.
const SWAPOFF_TIMEOUT: Duration = Duration::from_mins(10);
const COMMAND_TIMEOUT: Duration = Duration::from_mins(1);

/// The live settings of the running host, which [`file_transaction`] applies and undoes.
#[derive(Debug, Default)]
pub struct Kernel;

impl LiveSettings for Kernel {
    fn read(&self, name: &str) -> Result<Option<String>, SettingError> {
        let machine = Machine::running();
        if name.starts_with('/') {
            return match fs::read_to_string(name) {
                Ok(text) => Ok(Some(text.trim().to_owned())),
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
                Err(error) => Err(io_error(&format!("reading {name}"), &error)),
            };
        }

        Ok(match name.split_once(' ') {
            // `hostname` is the only name without an argument.
            None => machine.read_live("/proc/sys/kernel/hostname").map(|name| name.trim().to_owned()),
            Some(("swap", path)) => {
                let areas = swap::parse_proc_swaps(&machine.read_live("/proc/swaps").unwrap_or_default());
                let area = areas.into_iter().find(|(area, _)| area == path);
                area.map(|(_, priority)| format!("priority {priority}"))
            }
            Some(("module", module)) => {
                if modules::is_active(&machine, module) {
                    Some("loaded".to_owned())
                } else {
                    None
                }
            }
            Some(("nft", tables)) => nft::read_setting(tables).map_err(|error| setting_error(&error))?,
            Some((_, unit)) => {
                if is_service_running(&machine, unit) {
                    Some("active".to_owned())
                } else {
                    None
                }
            }
        })
    }

    fn write(&self, name: &str, value: Option<&str>) -> Result<(), SettingError> {
        if name.starts_with('/') {
            return match value {
                // A parameter that did not exist has no value to restore.
                None => Ok(()),
                Some(value) => fs::write(name, value)
                    .map_err(|error| io_error(&format!("writing {value} to {name}"), &error)),
            };
        }

        match (name.split_once(' '), value) {
            (None, value) => {
                let action = "setting the hostname";
                let errno = |errno: nix::Error| io_error(action, &std::io::Error::from(errno));
                nix::unistd::sethostname(value.unwrap_or("localhost")).map_err(errno)
            }
            // A swap area or unit that has since been deleted or reformatted cannot be restored.
            (Some(("swap", path)), Some(_)) if !is_swap_area(path) => Ok(()),
            (Some(("service", unit)), Some(_)) if Machine::running().unit_path(unit).is_none() => Ok(()),
            (Some(("swap", path)), None) => run(Command::new("swapoff").arg(path), SWAPOFF_TIMEOUT),
            (Some(("swap", path)), Some(priority)) => swapon(path, priority),
            (Some(("module", module)), Some(_)) => load_module(module),
            // Leave the module loaded until the next boot, because other software may be using it.
            (Some(("module", _)), None) => Ok(()),
            (Some(("nft", tables)), value) => {
                nft::write_setting(&Machine::running(), tables, value).map_err(|error| setting_error(&error))
            }
            (Some((_, unit)), value) => {
                let action = if value.is_some() { "start" } else { "stop" };
                run(Command::new("systemctl").args([action, unit]), COMMAND_TIMEOUT)
            }
        }
    }

    fn reload(&self, files: &[PathBuf]) -> Result<(), SettingError> {
        let any_changed = |test: &dyn Fn(&Path) -> bool| files.iter().any(|file| test(file));
        let has_systemd = Path::new("/run/systemd/system").exists();
        let is_generator_input =
            |path: &Path| path == Path::new("/etc/fstab") || path.starts_with("/etc/systemd");
        if has_systemd && any_changed(&|path| path.starts_with(ADMIN_UNIT_DIR) || is_generator_input(path)) {
            run(Command::new("systemctl").arg("daemon-reload"), COMMAND_TIMEOUT)?;
        }
        if any_changed(&|path| path.starts_with("/etc/ufw")) && Path::new("/usr/sbin/ufw").exists() {
            reload_ufw(&Machine::running())?;
        }

        if any_changed(&|path| path.starts_with("/etc/firewalld"))
            && is_service_running(&Machine::running(), "firewalld.service")
        {
            run(Command::new("firewall-cmd").args(["-q", "--reload"]), COMMAND_TIMEOUT)?;
        }
        Ok(())
    }
}

/// Reloads or stops ufw, according to its configuration.
fn reload_ufw(machine: &Machine) -> Result<(), SettingError> {
    let ufw_conf =
        machine.read_text("/etc/ufw/ufw.conf").map_err(|error| setting_error(&error))?.unwrap_or_default();
    let is_disabled = ufw_conf.lines().any(|line| line.trim() == "ENABLED=no");
    let action = if is_disabled { "force-stop" } else { "force-reload" };
    // ufw loads its rules one by one, so an interrupted reload could block all connections.
    let limits = RunOptions { must_finish: true, ..RunOptions::with_timeout(COMMAND_TIMEOUT) };
    run_with_limits(Command::new("/usr/lib/ufw/ufw-init").arg(action), &limits)
}

/// Returns whether the first page of a file ends with the swap signature, for any common page size.
fn is_swap_area(path: &str) -> bool {
    let mut header = Vec::new();
    let read_result = File::open(path).and_then(|file| file.take(65536).read_to_end(&mut header));
    let has_signature = |size: &usize| header.get(..*size).is_some_and(|page| page.ends_with(b"SWAPSPACE2"));
    read_result.is_ok() && [4096, 8192, 16384, 65536].iter().any(has_signature)
}

fn swapon(path: &str, priority: &str) -> Result<(), SettingError> {
    let number = priority.trim_start_matches("priority ");
    let mut command = Command::new("swapon");
    // Negative priorities are assigned by the kernel and cannot be requested.
    if !number.starts_with('-') {
        command.args(["-p", number]);
    }
    run(command.arg(path), COMMAND_TIMEOUT)
}

/// Loads a module. modprobe can fail for a built-in module, so a failure is ignored if the module is active
/// afterwards.
fn load_module(module: &str) -> Result<(), SettingError> {
    let modprobe_result = run(Command::new("modprobe").args(["-q", module]), COMMAND_TIMEOUT);
    if modules::is_active(&Machine::running(), module) || modprobe_result.is_ok() {
        Ok(())
    } else {
        modprobe_result
    }
}

fn run(command: &mut Command, timeout: Duration) -> Result<(), SettingError> {
    run_with_limits(command, &RunOptions::with_timeout(timeout))
}

fn run_with_limits(command: &mut Command, limits: &RunOptions) -> Result<(), SettingError> {
    let argv: Vec<_> = std::iter::once(command.get_program()).chain(command.get_args()).collect();
    let command_line = argv.iter().map(|arg| arg.to_string_lossy()).collect::<Vec<_>>().join(" ");
    let output = process::run(command, limits).map_err(|error| setting_error(&error))?;
    let reason = match output.exit {
        ProcessExit::Code(0) => return Ok(()),
        ProcessExit::TimedOut => format!("no end within {} s", limits.timeout.as_secs()),
        ProcessExit::Code(code) => format!("status {code}"),
        ProcessExit::Signal(signal) => format!("ended by signal {signal}"),
    };

    let stderr = String::from_utf8_lossy(&output.stderr);
    let reason = stderr.lines().next_back().map_or(reason, str::to_owned);
    Err(SettingError::unavailable(format!("{command_line}: {reason}")))
}

fn io_error(action: &str, error: &std::io::Error) -> SettingError {
    // A write that the kernel rejects may succeed after another change, but a missing permission is
    // permanent.
    let kind =
        if error.kind() == ErrorKind::PermissionDenied { FaultKind::Invalid } else { FaultKind::Unavailable };
    SettingError { kind, message: format!("{action}: {error}") }
}

fn setting_error(error: &impl Fault) -> SettingError {
    SettingError { kind: error.kind(), message: error.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skips_restoring_a_deleted_swap_area_or_unit() {
        assert!(Kernel.write("swap /nowhere", Some("priority -2")).is_ok());
        assert!(Kernel.write("service nowhere.service", Some("active")).is_ok());
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().to_str().unwrap();
        assert!(!is_swap_area(path));
        fs::write(path, [&[0_u8; 4086][..], b"SWAPSPACE2"].concat()).unwrap();
        assert!(is_swap_area(path));
    }
}

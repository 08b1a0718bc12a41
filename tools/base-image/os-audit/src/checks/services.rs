//! Checks whether services are installed, enabled or masked, under systemd, `OpenRC` or System V init.

use cluster_records::Remedy;
use hardening::Files;
use hardening::init::{self, InitSystem, UNIT_DIRECTORIES};
use records::Status;

use super::Outcome;
use crate::facts::Facts;
use crate::rules::ServiceState;
use crate::system::{NodeKind, System};

const INITTAB: &str = "/etc/inittab";
const PRESET_DIRS: [&str; 5] = [
    "/etc/systemd/system-preset",
    "/run/systemd/system-preset",
    "/usr/local/lib/systemd/system-preset",
    "/usr/lib/systemd/system-preset",
    "/lib/systemd/system-preset",
];

#[derive(Clone, Debug, PartialEq, Eq)]
enum UnitState {
    Missing,
    Masked,
    /// Installed, but not enabled.
    Disabled,
    /// Enabled by the link or preset file at this path.
    Enabled(String),
}

/// Checks the state of units. `Enabled` needs at least one of them to start at boot; the other states apply
/// to all.
pub(super) fn check(units: &[String], desired: ServiceState, facts: &Facts) -> Result<Vec<Outcome>, String> {
    let should_be_enabled = desired == ServiceState::Enabled;
    let init_system = InitSystem::detect(facts.system);
    if let InitSystem::Unsupported(name) = init_system {
        return Err(format!("os-audit does not read the services of {name}"));
    }
    if init_system != InitSystem::Systemd && units == ["ctrl-alt-del.target"] && facts.system.exists(INITTAB)
    {
        return Ok(vec![check_inittab(facts.system)?]);
    }

    let mut outcomes = Vec::new();
    for unit in units {
        let state = unit_state(unit, facts)?;
        let remedy = Remedy::Mask { unit: unit.clone() };
        let label = if state == UnitState::Masked { "masked" } else { "disabled" };

        outcomes.push(match &state {
            UnitState::Missing => continue,
            UnitState::Enabled(enabled_by) => {
                let outcome = Outcome::pass_if(should_be_enabled)
                    .at(enabled_by, None)
                    .with_current(format!("{unit} is enabled"));
                if should_be_enabled {
                    return Ok(vec![outcome.with_expected("enabled")]);
                }
                if init_system == InitSystem::OpenRc {
                    outcome.with_expected("in no runlevel").with_note("remove it with `rc-update del`")
                } else {
                    outcome.with_expected("masked").with_remedy(remedy)
                }
            }
            _ if desired == ServiceState::Masked && init_system != InitSystem::OpenRc => {
                let outcome =
                    Outcome::pass_if(state == UnitState::Masked).with_current(format!("{unit} is {label}"));
                outcome.with_expected("masked").with_remedy(remedy)
            }
            _ => Outcome::pass_if(!should_be_enabled)
                .with_current(format!("{unit} is {label}"))
                .with_expected(if should_be_enabled { "enabled" } else { "not enabled" }),
        });
    }

    let names = units.join(" or ");
    let is_any_installed = !outcomes.is_empty();
    Ok(match (should_be_enabled, is_any_installed) {
        (true, false) => {
            vec![
                Outcome::pass_if(false)
                    .with_current("none is installed")
                    .with_expected(format!("{names} enabled")),
            ]
        }
        (false, false) => vec![Outcome::not_applicable(format!("{names} is not installed"))],
        (true, true) => outcomes.into_iter().take(1).collect(),
        (false, true) => super::files::violations_or_first(outcomes),
    })
}

/// Checks whether init reacts to Ctrl-Alt-Del. Only an administrator can replace the action, so it is a warning.
fn check_inittab(system: &System) -> Result<Outcome, String> {
    let inittab = system.read_text(INITTAB)?.unwrap_or_default();
    let is_reboot = |line: &str| match line.trim().splitn(4, ':').collect::<Vec<_>>()[..] {
        [id, _, "ctrlaltdel", command] => {
            !id.starts_with('#')
                && ["reboot", "shutdown", "halt", "poweroff"].iter().any(|name| command.contains(name))
        }
        _ => false,
    };
    Ok(match (1..).zip(inittab.lines()).find(|(_, line)| is_reboot(line)) {
        Some((number, line)) => Outcome::new(Status::Warn).at(INITTAB, Some(number)).with_current(line),
        None => Outcome::pass_if(true).at(INITTAB, None),
    })
}

pub(super) fn is_enabled(unit: &str, facts: &Facts) -> Result<bool, String> {
    Ok(matches!(unit_state(unit, facts)?, UnitState::Enabled(_)))
}

/// Returns the name of the service that applies the sysctl files, if it is installed but does not start.
pub(super) fn disabled_sysctl_loader(facts: &Facts) -> Result<Option<&'static str>, String> {
    let (service, disabled_state) = match InitSystem::detect(facts.system) {
        InitSystem::OpenRc => ("sysctl", UnitState::Disabled),
        _ => ("systemd-sysctl", UnitState::Masked),
    };
    if unit_state(&format!("{service}.service"), facts)? != disabled_state {
        return Ok(None);
    }
    Ok(Some(service))
}

fn unit_state(unit: &str, facts: &Facts) -> Result<UnitState, String> {
    let system = facts.system;
    let state = if InitSystem::detect(system) == InitSystem::OpenRc {
        openrc_state(unit, system)
    } else {
        systemd_state(unit, facts)?
    };
    // ufw's unit starts at boot even while the firewall is switched off in its configuration.
    let is_idle =
        unit == "ufw.service" && matches!(state, UnitState::Enabled(_)) && !init::is_ufw_enabled(system)?;
    Ok(if is_idle { UnitState::Disabled } else { state })
}

fn openrc_state(unit: &str, system: &System) -> UnitState {
    let name = unit.trim_end_matches(".service");
    if !system.exists(&format!("/etc/init.d/{name}")) {
        return UnitState::Missing;
    }
    init::runlevel_link(system, name).map_or(UnitState::Disabled, UnitState::Enabled)
}

fn systemd_state(unit: &str, facts: &Facts) -> Result<UnitState, String> {
    let system = facts.system;
    let is_mask = |path: &str| system.read_link(path).is_some_and(|target| target.ends_with("/dev/null"));

    // The first directory that has the unit decides.
    let mut paths = UNIT_DIRECTORIES.iter().map(|directory| format!("{directory}/{unit}"));
    let file = paths.find(|path| is_mask(path) || system.exists(path));
    if file.as_deref().is_some_and(is_mask) {
        return Ok(UnitState::Masked);
    }

    let init_script = format!("/etc/init.d/{}", unit.trim_end_matches(".service"));
    let Some(file) = file else {
        if !system.exists(&init_script) {
            return Ok(UnitState::Missing);
        }
        let name = init_script.trim_start_matches("/etc/init.d/");
        // A System V start link is named `S`, two digits, and the name of the script.
        let links = system.glob("/etc/rc[2345].d/S[0-9][0-9]*");
        let link = links
            .into_iter()
            .find(|link| link.rsplit('/').next().is_some_and(|last| last.get(3..) == Some(name)));
        return Ok(link.map_or(UnitState::Disabled, UnitState::Enabled));
    };

    if let Some(link) = facts.enabling_link(unit) {
        return Ok(UnitState::Enabled(link.clone()));
    }

    // On first boot, systemd enables units according to the presets (machine-id(5)).
    let is_first_boot = !system.is_running()
        && match system.read_text("/etc/machine-id")? {
            None => {
                system.find("/etc/machine-id").is_none_or(|(_, node)| !matches!(node.kind, NodeKind::File(_)))
            }
            Some(text) => text.trim() == "uninitialized",
        };

    let is_installable =
        || Ok::<_, String>(system.read_text(&file)?.is_some_and(|text| text.contains("[Install]")));
    if is_first_boot
        && InitSystem::detect(system) == InitSystem::Systemd
        && is_installable()?
        && let Some(preset_file) = enabling_preset(unit, system)?
    {
        return Ok(UnitState::Enabled(preset_file));
    }
    Ok(UnitState::Disabled)
}

/// Returns the preset file that enables a unit on first boot. The first matching line decides; if none
/// matches, the unit is enabled (systemd.preset(5)).
fn enabling_preset(unit: &str, system: &System) -> Result<Option<String>, String> {
    for path in system.drop_ins(&PRESET_DIRS, ".preset") {
        let preset_text = system.read_text(&path)?.unwrap_or_default();
        for line in preset_text.lines() {
            let mut tokens = line.split_whitespace();
            let (Some(directive @ ("enable" | "disable")), Some(pattern)) = (tokens.next(), tokens.next())
            else {
                continue;
            };
            if values::wildcard::Syntax::Glob.matches(pattern, unit) {
                return Ok(if directive == "enable" { Some(path) } else { None });
            }
        }
    }

    Ok(Some("/usr/lib/systemd/system-preset".to_owned()))
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;
    use crate::system::tests::temp_system;

    fn status(unit: &str, desired: ServiceState, files: &[(&str, &str)]) -> Result<Status, String> {
        let (_dir, system) = temp_system(files);
        Ok(check(&[unit.to_owned()], desired, &Facts::new(&system, SystemTime::now()))?[0].status)
    }

    #[test]
    fn openrc_starts_the_services_of_its_runlevels() {
        let installed = [("sbin/openrc", ""), ("etc/init.d/chronyd", "")];
        let enabled = [installed[0], installed[1], ("etc/runlevels/default/chronyd@", "/etc/init.d/chronyd")];
        assert_eq!(status("chronyd.service", ServiceState::Enabled, &installed), Ok(Status::Fail));
        assert_eq!(status("chronyd.service", ServiceState::Enabled, &enabled), Ok(Status::Pass));
        assert_eq!(status("chronyd.service", ServiceState::Disabled, &enabled), Ok(Status::Fail));
    }

    #[test]
    fn services_of_an_unsupported_init_system_are_unknown() {
        assert!(status("vsftpd.service", ServiceState::Disabled, &[("sbin/runit-init", "")]).is_err());
    }

    #[test]
    fn ufw_counts_only_if_its_configuration_enables_it() {
        let statuses = ["ENABLED=no\n", "ENABLED=yes\n"].map(|config| {
            let files = [
                ("usr/lib/systemd/system/ufw.service", ""),
                (
                    "etc/systemd/system/multi-user.target.wants/ufw.service@",
                    "/usr/lib/systemd/system/ufw.service",
                ),
                ("etc/ufw/ufw.conf", config),
            ];
            status("ufw.service", ServiceState::Enabled, &files).unwrap()
        });
        assert_eq!(statuses, [Status::Fail, Status::Pass]);
    }

    #[test]
    fn unit_state_follows_links_masks_and_first_boot_presets() {
        let unit = "[Install]\nWantedBy=x\n";
        let files = [
            ("usr/lib/systemd/systemd", ""),
            ("usr/lib/systemd/system/a.service", unit),
            ("usr/lib/systemd/system/b.service", unit),
            ("usr/lib/systemd/system/c.service", unit),
            ("usr/lib/systemd/system/d.service", ""),
            ("etc/systemd/system/multi-user.target.wants/a.service@", "/lib/systemd/system/a.service"),
            ("etc/systemd/system/b.service@", "/dev/null"),
            ("usr/lib/systemd/system-preset/90.preset", "# x\ndisable c*\nenable *\n"),
            ("etc/init.d/old", ""),
            ("etc/rc2.d/S01old@", "../init.d/old"),
            ("etc/machine-id", ""),
        ];

        let states = |files: &[(&str, &str)]| {
            let (_dir, system) = temp_system(files);
            ["a", "b", "c", "d", "old", "none"].map(|name| {
                unit_state(&format!("{name}.service"), &Facts::new(&system, SystemTime::now())).unwrap()
            })
        };

        let wants_link = "/etc/systemd/system/multi-user.target.wants/a.service";
        let enabled_by = |path: &str| UnitState::Enabled(path.to_owned());
        let script = enabled_by("/etc/rc2.d/S01old");
        assert_eq!(
            states(&files),
            [
                enabled_by(wants_link),
                UnitState::Masked,
                UnitState::Disabled,
                UnitState::Disabled,
                script.clone(),
                UnitState::Missing
            ]
        );

        // Without a machine-id file this is the first boot. Masked units stay masked.
        let mut first_boot = files.to_vec();
        first_boot.retain(|(path, _)| !path.ends_with("wants/a.service@") && *path != "etc/machine-id");
        let preset = enabled_by("/usr/lib/systemd/system-preset/90.preset");
        assert_eq!(
            states(&first_boot),
            [preset, UnitState::Masked, UnitState::Disabled, UnitState::Disabled, script, UnitState::Missing]
        );
    }
}

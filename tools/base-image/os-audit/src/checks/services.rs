//! Checks whether systemd units are installed, enabled or masked.

use base_image_records::Remedy;
use hardening::Files;

use super::Outcome;
use crate::facts::Facts;
use crate::rules::ServiceState;
use crate::system::{NodeKind, System};

const UNIT_DIRS: [&str; 5] = [
    "/etc/systemd/system",
    "/run/systemd/system",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
];
const PRESET_DIRS: [&str; 5] = [
    "/etc/systemd/system-preset",
    "/run/systemd/system-preset",
    "/usr/local/lib/systemd/system-preset",
    "/usr/lib/systemd/system-preset",
    "/lib/systemd/system-preset",
];

/// The state of a unit at boot.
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
                outcome.with_expected("masked").with_remedy(remedy)
            }
            _ if desired == ServiceState::Masked => {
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
    Ok(match (should_be_enabled, !outcomes.is_empty()) {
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

/// Returns the unit file and drop-ins of an enabled unit. The list is empty if the unit does not start at
/// boot.
pub(super) fn enabled_unit_files(unit: &str, facts: &Facts) -> Result<Vec<String>, String> {
    if !matches!(unit_state(unit, facts)?, UnitState::Enabled(_)) {
        return Ok(Vec::new());
    }
    let unit_file =
        UNIT_DIRS.iter().map(|dir| format!("{dir}/{unit}")).find(|path| facts.system.exists(path));
    let drop_in_dirs = UNIT_DIRS.map(|dir| format!("{dir}/{unit}.d"));
    let drop_ins = facts.system.drop_ins(&drop_in_dirs.each_ref().map(String::as_str), ".conf");
    Ok(unit_file.into_iter().chain(drop_ins).collect())
}

fn unit_state(unit: &str, facts: &Facts) -> Result<UnitState, String> {
    let system = facts.system;
    if UNIT_DIRS.iter().any(|dir| system.read_link(&format!("{dir}/{unit}")) == Some("/dev/null")) {
        return Ok(UnitState::Masked);
    }
    let file = UNIT_DIRS.iter().map(|dir| format!("{dir}/{unit}")).find(|path| system.exists(path));
    let init_script = format!("/etc/init.d/{}", unit.trim_end_matches(".service"));
    let Some(file) = file else {
        if !system.exists(&init_script) {
            return Ok(UnitState::Missing);
        }
        let name = init_script.trim_start_matches("/etc/init.d/");
        let links = system.glob("/etc/rc[2345].d/S[0-9][0-9]*");
        let link = links
            .into_iter()
            .find(|link| link.rsplit('/').next().is_some_and(|last| last.get(3..) == Some(name)));
        return Ok(link.map_or(UnitState::Disabled, UnitState::Enabled));
    };
    if let Some(link) = facts.enabling_link(unit, &UNIT_DIRS) {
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
        && system.exists("/usr/lib/systemd/systemd")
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
            if glob::Pattern::new(pattern).is_ok_and(|pattern| pattern.matches(unit)) {
                return Ok((directive == "enable").then_some(path));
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

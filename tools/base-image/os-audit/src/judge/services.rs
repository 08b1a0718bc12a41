//! Units: installed, wanted at boot, masked.

use base_image_records::Remedy;
use hardening::Files;

use super::Found;
use crate::facts::Facts;
use crate::rules::Switch;
use crate::system::{Kind, System};

const UNITS: [&str; 5] = [
    "/etc/systemd/system",
    "/run/systemd/system",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
];
const PRESETS: [&str; 5] = [
    "/etc/systemd/system-preset",
    "/run/systemd/system-preset",
    "/usr/local/lib/systemd/system-preset",
    "/usr/lib/systemd/system-preset",
    "/lib/systemd/system-preset",
];

/// What becomes of a unit at boot.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Unit {
    Missing,
    Masked,
    /// There, and nobody wants it.
    Idle,
    /// Wanted, and who says so.
    Wanted(String),
}

/// On if one of the units starts at boot, off if none does.
pub(super) fn look(units: &[String], wanted: Switch, facts: &Facts) -> Result<Vec<Found>, String> {
    let on = wanted == Switch::On;
    let mut found = Vec::new();
    for unit in units {
        let state = state(unit, facts)?;
        let remedy = Remedy::Mask { unit: unit.clone() };
        let word = if state == Unit::Masked { "masked" } else { "disabled" };
        found.push(match &state {
            Unit::Missing => continue,
            Unit::Wanted(by) => {
                let found = Found::holds(on).at(by, None).is(format!("{unit} is enabled"));
                if on {
                    return Ok(vec![found.should_be("enabled")]);
                }
                found.should_be("masked").mended_by(remedy)
            }
            _ if wanted == Switch::Masked => {
                let found = Found::holds(state == Unit::Masked).is(format!("{unit} is {word}"));
                found.should_be("masked").mended_by(remedy)
            }
            _ => Found::holds(!on).is(format!("{unit} is {word}")).should_be(if on {
                "enabled"
            } else {
                "not enabled"
            }),
        });
    }
    let names = units.join(" or ");
    Ok(match (on, !found.is_empty()) {
        (true, false) => {
            vec![Found::holds(false).is("none is installed").should_be(format!("{names} enabled"))]
        }
        (false, false) => vec![Found::not_applicable(format!("{names} is not installed"))],
        (true, true) => found.into_iter().take(1).collect(),
        (false, true) => super::files::broken_or_one(found),
    })
}

/// The files of a unit that starts at boot: its own, then its drop-ins. None if it does not start.
pub(super) fn started_by(unit: &str, facts: &Facts) -> Result<Vec<String>, String> {
    if !matches!(state(unit, facts)?, Unit::Wanted(_)) {
        return Ok(Vec::new());
    }
    let own = UNITS.iter().map(|folder| format!("{folder}/{unit}")).find(|path| facts.system.exists(path));
    let folders = UNITS.map(|folder| format!("{folder}/{unit}.d"));
    let parts = facts.system.drop_ins(&folders.each_ref().map(String::as_str), ".conf");
    Ok(own.into_iter().chain(parts).collect())
}

fn state(unit: &str, facts: &Facts) -> Result<Unit, String> {
    let system = facts.system;
    if UNITS.iter().any(|folder| system.link(&format!("{folder}/{unit}")) == Some("/dev/null")) {
        return Ok(Unit::Masked);
    }
    let file = UNITS.iter().map(|folder| format!("{folder}/{unit}")).find(|path| system.exists(path));
    let script = format!("/etc/init.d/{}", unit.trim_end_matches(".service"));
    let Some(file) = file else {
        if !system.exists(&script) {
            return Ok(Unit::Missing);
        }
        let name = script.trim_start_matches("/etc/init.d/");
        let links = system.glob("/etc/rc[2345].d/S[0-9][0-9]*");
        let link = links
            .into_iter()
            .find(|link| link.rsplit('/').next().is_some_and(|last| last.get(3..) == Some(name)));
        return Ok(link.map_or(Unit::Idle, Unit::Wanted));
    };
    if let Some(link) = facts.wanted(unit, &UNITS) {
        return Ok(Unit::Wanted(link.clone()));
    }
    // A machine that boots for the first time enables what its presets say (machine-id(5)).
    let is_first = !system.is_running()
        && match system.text("/etc/machine-id")? {
            None => {
                system.find("/etc/machine-id").is_none_or(|(_, node)| !matches!(node.kind, Kind::File(_)))
            }
            Some(text) => text.trim() == "uninitialized",
        };
    let is_installable =
        || Ok::<_, String>(system.text(&file)?.is_some_and(|text| text.contains("[Install]")));
    if is_first
        && system.exists("/usr/lib/systemd/systemd")
        && is_installable()?
        && let Some(by) = preset(unit, system)?
    {
        return Ok(Unit::Wanted(by));
    }
    Ok(Unit::Idle)
}

/// The file that enables a unit at first boot, by the first line that fits; without one it is enabled
/// too (systemd.preset(5)).
fn preset(unit: &str, system: &System) -> Result<Option<String>, String> {
    for path in system.drop_ins(&PRESETS, ".preset") {
        let text = system.text(&path)?.unwrap_or_default();
        for line in text.lines() {
            let mut words = line.split_whitespace();
            let (Some(verb @ ("enable" | "disable")), Some(pattern)) = (words.next(), words.next()) else {
                continue;
            };
            if glob::Pattern::new(pattern).is_ok_and(|pattern| pattern.matches(unit)) {
                return Ok((verb == "enable").then_some(path));
            }
        }
    }
    Ok(Some("/usr/lib/systemd/system-preset".to_owned()))
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;
    use crate::system::tests::system;

    #[test]
    fn a_unit_is_wanted_by_a_link_masked_by_another_or_enabled_at_first_boot() {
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
            let (_folder, system) = system(files);
            ["a", "b", "c", "d", "old", "none"].map(|name| {
                state(&format!("{name}.service"), &Facts::new(&system, SystemTime::now())).unwrap()
            })
        };
        let wants = "/etc/systemd/system/multi-user.target.wants/a.service";
        let by = |path: &str| Unit::Wanted(path.to_owned());
        let script = by("/etc/rc2.d/S01old");
        assert_eq!(
            states(&files),
            [by(wants), Unit::Masked, Unit::Idle, Unit::Idle, script.clone(), Unit::Missing]
        );
        // Without a machine-id it is the first boot; what is masked stays so.
        let mut first = files.to_vec();
        first.retain(|(path, _)| !path.ends_with("wants/a.service@") && *path != "etc/machine-id");
        let preset = by("/usr/lib/systemd/system-preset/90.preset");
        assert_eq!(states(&first), [preset, Unit::Masked, Unit::Idle, Unit::Idle, script, Unit::Missing]);
    }
}

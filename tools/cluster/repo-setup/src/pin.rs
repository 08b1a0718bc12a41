//! apt's pin of the Kubernetes packages (`apt_preferences(5)`).

use std::ops::Range;

use conf::apt_preferences::{field, stanzas};
use file_transaction::InspectionReport;
use node::Machine;

use crate::repository::HELD;
use crate::want::Want;

const PARTS: &str = "/etc/apt/preferences.d";
const PIN: &str = "/etc/apt/preferences.d/kubernetes";
const PRIORITY: i32 = 999;
const SKEW: &str = "https://kubernetes.io/releases/version-skew-policy/";

/// Keeps the installed packages at the platform's version.
pub(crate) fn hold(machine: &Machine, want: &Want, report: &mut InspectionReport) -> node::Result<()> {
    let status = machine.read_text("/var/lib/dpkg/status")?.unwrap_or_default();
    let held: Vec<_> = conf::dpkg::parse_packages(&status)
        .filter(|package| package.is_held)
        .map(|package| package.name)
        .collect();
    let now = machine.read_text(PIN)?;
    if now.is_none() && HELD.iter().all(|name| held.iter().any(|held| held == name)) {
        report.pass("hold", "dpkg holds them").file("/var/lib/dpkg/status").current(HELD.join(" "));
        return Ok(());
    }
    let wanted = with_pin(now.as_deref().unwrap_or_default(), &want.version);
    if now.as_deref() == Some(&wanted) {
        report.pass("hold", "apt stays at the platform's version").file(PIN).current(&want.version);
    } else {
        let why =
            "an upgrade of all packages would also upgrade the kubelet, past what the control plane supports";
        report.fail_fixable("hold", why).file(PIN).want(&want.version).reference(SKEW);
        report.desired.push(machine.with_content(PIN, wanted.clone()));
    }
    // apt ignores files with any other extension.
    let is_read = |name: &String| name.rsplit_once('.').is_none_or(|(_, extension)| extension == "pref");
    let parts = machine.list(PARTS).into_iter().filter(is_read).map(|name| format!("{PARTS}/{name}"));
    for path in parts.filter(|path| path != PIN).chain(["/etc/apt/preferences".to_owned(), PIN.to_owned()]) {
        let text = if path == PIN { wanted.clone() } else { machine.read_text(&path)?.unwrap_or_default() };
        for pin in stanzas(&text).into_iter().filter_map(|range| rival(&text[range], &want.version)) {
            let finding =
                report.fail("hold", "another pin takes precedence, so apt installs another version");
            finding.file(&path).current(pin).want(&want.version).fix("remove that pin");
        }
    }
    Ok(())
}

/// The file with the pin in place of an earlier one. Stanzas for other packages stay.
fn with_pin(text: &str, version: &str) -> String {
    let pin = format!(
        "# They go up when the platform says so: kubeadm first, one minor version at a time.\n\
         Package: {}\nPin: version {version}\nPin-Priority: {PRIORITY}\n",
        HELD.join(" "),
    );
    let is_own = |range: &Range<usize>| {
        let packages = field(&text[range.clone()], "Package").unwrap_or_default();
        !packages.is_empty() && packages.split_whitespace().all(|name| HELD.contains(&name))
    };
    let mut edited = text.to_owned();
    let own: Vec<_> = stanzas(text).into_iter().filter(is_own).collect();
    for (index, range) in own.iter().enumerate().rev() {
        edited.replace_range(range.clone(), if index == 0 { &pin } else { "" });
    }
    match (own.is_empty(), text.trim().is_empty()) {
        (false, _) => edited,
        (true, true) => pin,
        (true, false) => format!("{pin}\n{text}"),
    }
}

/// The pin of a stanza that selects another version of the packages with at least our priority.
fn rival<'a>(stanza: &'a str, version: &str) -> Option<&'a str> {
    // A stanza for all packages (`*`) never overrides one that names them.
    let is_held = |name: &str| match name.strip_suffix('*') {
        Some(prefix) => !prefix.is_empty() && HELD.iter().any(|held| held.starts_with(prefix)),
        None => HELD.contains(&name),
    };
    let priority: i32 = field(stanza, "Pin-Priority")?.parse().ok()?;
    let pin = field(stanza, "Pin")?;
    let is_same = pin
        .strip_prefix("version")
        .is_some_and(|pinned| pinned.trim().starts_with(version.trim_end_matches('*')));
    (field(stanza, "Package")?.split_whitespace().any(is_held) && priority >= PRIORITY && !is_same)
        .then_some(pin)
}

#[cfg(test)]
mod tests {
    use super::*;

    const OTHER: &str = "# ours\nPackage: cri-tools\nPin: version 1.30.*\nPin-Priority: 1001\n";

    #[test]
    fn the_pin_is_replaced_and_other_stanzas_stay() {
        let (old, new) = (with_pin("", "1.33.1-*"), with_pin("", "1.34.2-*"));
        assert_eq!(
            with_pin(&format!("{OTHER}\n{old}\n{OTHER}"), "1.34.2-*"),
            format!("{OTHER}\n{new}\n{OTHER}")
        );
        assert_eq!(with_pin(OTHER, "1.34.2-*"), format!("{new}\n{OTHER}"));
        assert_eq!(with_pin(&new, "1.34.2-*"), new);
    }

    #[test]
    fn only_a_stronger_pin_of_another_version_is_a_rival() {
        let is_rival = |package: &str, version: &str, priority: u32| {
            rival(
                &format!("Package: {package}\nPin: version {version}\nPin-Priority: {priority}\n"),
                "1.34.2-*",
            )
            .is_some()
        };
        assert!(is_rival("kubelet", "1.35.*", 1001) && is_rival("kube*", "1.34.*", 1000));
        assert!(!is_rival("kubelet", "1.34.2-1.1", 1001) && !is_rival("kubelet", "1.35.*", 600));
        assert!(!is_rival("*", "1.35.*", 1001) && !is_rival("helm", "3.*", 1001));
    }
}

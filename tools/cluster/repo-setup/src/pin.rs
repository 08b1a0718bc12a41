//! Pins the version of the Kubernetes packages for apt (`apt_preferences(5)`).

use std::ops::Range;

use conf::apt_preferences::{field, stanzas};
use file_transaction::InspectionReport;
use node::Machine;

use crate::desired::DesiredRepository;
use crate::repository::HELD_PACKAGES;

const PREFERENCES_DIR: &str = "/etc/apt/preferences.d";
const PIN_FILE: &str = "/etc/apt/preferences.d/kubernetes";
const PIN_PRIORITY: i32 = 999;
const SKEW_POLICY_URL: &str = "https://kubernetes.io/releases/version-skew-policy/";

/// Plans a pin at the platform's version, unless dpkg already holds the packages, and reports pins that
/// override it.
pub(crate) fn hold_packages(
    machine: &Machine,
    desired: &DesiredRepository,
    report: &mut InspectionReport,
) -> node::Result<()> {
    let dpkg_status = machine.read_text("/var/lib/dpkg/status")?.unwrap_or_default();
    let held_packages: Vec<_> = conf::dpkg::parse_packages(&dpkg_status)
        .filter(|package| package.is_held)
        .map(|package| package.name)
        .collect();
    let current_preferences = machine.read_text(PIN_FILE)?;
    if current_preferences.is_none()
        && HELD_PACKAGES.iter().all(|name| held_packages.iter().any(|held| held == name))
    {
        report.pass("hold", "dpkg holds them").file("/var/lib/dpkg/status").current(HELD_PACKAGES.join(" "));
        return Ok(());
    }
    let desired_preferences =
        with_pin(current_preferences.as_deref().unwrap_or_default(), &desired.version_pattern);
    if current_preferences.as_deref() == Some(&desired_preferences) {
        report
            .pass("hold", "apt stays at the platform's version")
            .file(PIN_FILE)
            .current(&desired.version_pattern);
    } else {
        let reason =
            "an upgrade of all packages would also upgrade the kubelet, past what the control plane supports";
        report
            .fail_fixable("hold", reason)
            .file(PIN_FILE)
            .want(&desired.version_pattern)
            .reference(SKEW_POLICY_URL);
        report.desired_entries.push(machine.with_content(PIN_FILE, desired_preferences.clone()));
    }
    // apt ignores files with any other extension.
    let is_read = |name: &String| name.rsplit_once('.').is_none_or(|(_, extension)| extension == "pref");
    let drop_ins = machine
        .list_directory(PREFERENCES_DIR)
        .into_iter()
        .filter(is_read)
        .map(|name| format!("{PREFERENCES_DIR}/{name}"));
    for path in drop_ins
        .filter(|path| path != PIN_FILE)
        .chain(["/etc/apt/preferences".to_owned(), PIN_FILE.to_owned()])
    {
        let preferences_text = if path == PIN_FILE {
            desired_preferences.clone()
        } else {
            machine.read_text(&path)?.unwrap_or_default()
        };
        for pin in stanzas(&preferences_text)
            .into_iter()
            .filter_map(|range| conflicting_pin(&preferences_text[range], &desired.version_pattern))
        {
            let finding =
                report.fail("hold", "another pin takes precedence, so apt installs another version");
            finding.file(&path).current(pin).want(&desired.version_pattern).fix("remove that pin");
        }
    }
    Ok(())
}

/// Returns `text` with the Kubernetes pin added or replaced. Stanzas for other packages are kept.
fn with_pin(text: &str, version: &str) -> String {
    let pin = format!(
        "# They go up when the platform says so: kubeadm first, one minor version at a time.\n\
         Package: {}\nPin: version {version}\nPin-Priority: {PIN_PRIORITY}\n",
        HELD_PACKAGES.join(" "),
    );
    let is_managed = |range: &Range<usize>| {
        let packages = field(&text[range.clone()], "Package").unwrap_or_default();
        !packages.is_empty() && packages.split_whitespace().all(|name| HELD_PACKAGES.contains(&name))
    };
    let mut edited_text = text.to_owned();
    let managed_stanzas: Vec<_> = stanzas(text).into_iter().filter(is_managed).collect();
    for (index, range) in managed_stanzas.iter().enumerate().rev() {
        edited_text.replace_range(range.clone(), if index == 0 { &pin } else { "" });
    }
    match (managed_stanzas.is_empty(), text.trim().is_empty()) {
        (false, _) => edited_text,
        (true, true) => pin,
        (true, false) => format!("{pin}\n{text}"),
    }
}

/// Returns a stanza's pin if it selects another version of the held packages with at least [`PIN_PRIORITY`].
fn conflicting_pin<'a>(stanza: &'a str, version: &str) -> Option<&'a str> {
    // A stanza for all packages (`*`) never overrides one that names them.
    let is_held = |name: &str| match name.strip_suffix('*') {
        Some(prefix) => !prefix.is_empty() && HELD_PACKAGES.iter().any(|held| held.starts_with(prefix)),
        None => HELD_PACKAGES.contains(&name),
    };
    let priority: i32 = field(stanza, "Pin-Priority")?.parse().ok()?;
    let pin = field(stanza, "Pin")?;
    let is_same = pin
        .strip_prefix("version")
        .is_some_and(|pinned| pinned.trim().starts_with(version.trim_end_matches('*')));
    (field(stanza, "Package")?.split_whitespace().any(is_held) && priority >= PIN_PRIORITY && !is_same)
        .then_some(pin)
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNRELATED_PIN: &str = "# ours\nPackage: cri-tools\nPin: version 1.30.*\nPin-Priority: 1001\n";

    #[test]
    fn replaces_the_pin_and_keeps_other_stanzas() {
        let (old_pin, new_pin) = (with_pin("", "1.33.1-*"), with_pin("", "1.34.2-*"));
        assert_eq!(
            with_pin(&format!("{UNRELATED_PIN}\n{old_pin}\n{UNRELATED_PIN}"), "1.34.2-*"),
            format!("{UNRELATED_PIN}\n{new_pin}\n{UNRELATED_PIN}")
        );
        assert_eq!(with_pin(UNRELATED_PIN, "1.34.2-*"), format!("{new_pin}\n{UNRELATED_PIN}"));
        assert_eq!(with_pin(&new_pin, "1.34.2-*"), new_pin);
    }

    #[test]
    fn only_a_stronger_pin_of_another_version_conflicts() {
        let conflicts = |package: &str, version: &str, priority: u32| {
            conflicting_pin(
                &format!("Package: {package}\nPin: version {version}\nPin-Priority: {priority}\n"),
                "1.34.2-*",
            )
            .is_some()
        };
        assert!(conflicts("kubelet", "1.35.*", 1001) && conflicts("kube*", "1.34.*", 1000));
        assert!(!conflicts("kubelet", "1.34.2-1.1", 1001) && !conflicts("kubelet", "1.35.*", 600));
        assert!(!conflicts("*", "1.35.*", 1001) && !conflicts("helm", "3.*", 1001));
    }
}

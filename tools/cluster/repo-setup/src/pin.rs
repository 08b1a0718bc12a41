//! Pins the version of the Kubernetes packages and of containerd for apt (`apt_preferences(5)`).

use std::ops::Range;

use conf::apt_preferences::{field, stanzas};
use file_transaction::InspectionReport;
use node::Machine;

use crate::containerd::{self, Hold};
use crate::desired::DesiredRepository;
use crate::repository::HELD_PACKAGES;

const PREFERENCES_DIR: &str = "/etc/apt/preferences.d";
const PIN_PRIORITY: i32 = 999;
const SKEW_POLICY_URL: &str = "https://kubernetes.io/releases/version-skew-policy/";

/// A pin that this command manages.
struct Pin<'a> {
    check: &'static str,
    file: &'static str,
    comment: &'static str,
    /// The names that this pin's stanza may have. It replaces stanzas that have no others.
    managed_packages: &'a [&'static str],
    packages: &'a [&'static str],
    version: &'a str,
}

impl<'a> Pin<'a> {
    fn kubernetes(version: &'a str) -> Self {
        Self {
            check: "hold",
            file: "/etc/apt/preferences.d/kubernetes",
            comment: "They go up when the platform says so: kubeadm first, one minor version at a time.",
            managed_packages: &HELD_PACKAGES,
            packages: &HELD_PACKAGES,
            version,
        }
    }
}

/// Holds kubelet, kubeadm and kubectl at the platform's version.
pub(crate) fn hold_packages(
    machine: &Machine,
    desired: &DesiredRepository,
    report: &mut InspectionReport,
) -> node::Result<()> {
    let reason =
        "an upgrade of all packages would also upgrade the kubelet, past what the control plane supports";
    plan_pin(machine, &Pin::kubernetes(&desired.version_pattern), (reason, SKEW_POLICY_URL), report)
}

/// Holds containerd at a minor version.
pub(crate) fn hold_containerd(
    machine: &Machine,
    hold: &Hold,
    report: &mut InspectionReport,
) -> node::Result<()> {
    let pin = Pin {
        check: containerd::CHECK,
        file: "/etc/apt/preferences.d/containerd",
        comment: "Updates bring its patches. Another minor version needs a drained node.",
        managed_packages: &containerd::PACKAGES,
        packages: &hold.packages,
        version: &hold.pattern(),
    };
    plan_pin(machine, &pin, (containerd::REASON, "containerd/containerd#10984"), report)
}

/// Plans a pin, unless dpkg already holds the packages, and reports pins that override it.
fn plan_pin(
    machine: &Machine,
    pin: &Pin,
    (reason, reference): (&str, &str),
    report: &mut InspectionReport,
) -> node::Result<()> {
    let dpkg_status = machine.read_text("/var/lib/dpkg/status")?.unwrap_or_default();
    let held_packages: Vec<_> = conf::dpkg::parse_packages(&dpkg_status)
        .filter(|package| package.is_held)
        .map(|package| package.name)
        .collect();
    let is_held = |name: &&str| held_packages.iter().any(|held| held == name);

    // containerd's two packages exclude each other.
    let is_held_by_dpkg = if pin.check == containerd::CHECK {
        pin.packages.iter().any(is_held)
    } else {
        pin.packages.iter().all(is_held)
    };

    let current_preferences = machine.read_text(pin.file)?;
    if current_preferences.is_none() && is_held_by_dpkg {
        report
            .pass(pin.check, "dpkg holds them")
            .file("/var/lib/dpkg/status")
            .current(pin.packages.join(" "));
        return Ok(());
    }

    let desired_preferences = with_pin(current_preferences.as_deref().unwrap_or_default(), pin);
    if current_preferences.as_deref() == Some(&desired_preferences) {
        report.pass(pin.check, "apt stays at the platform's version").file(pin.file).current(pin.version);
    } else {
        report.fail_fixable(pin.check, reason).file(pin.file).want(pin.version).reference(reference);
        report.desired_entries.push(machine.with_content(pin.file, desired_preferences.clone()));
    }

    // apt ignores files with any other extension.
    let is_read = |name: &String| name.rsplit_once('.').is_none_or(|(_, extension)| extension == "pref");
    let drop_ins = machine
        .list_directory(PREFERENCES_DIR)
        .into_iter()
        .filter(is_read)
        .map(|name| format!("{PREFERENCES_DIR}/{name}"));
    for path in drop_ins
        .filter(|path| path != pin.file)
        .chain(["/etc/apt/preferences".to_owned(), pin.file.to_owned()])
    {
        let preferences_text = if path == pin.file {
            desired_preferences.clone()
        } else {
            machine.read_text(&path)?.unwrap_or_default()
        };
        for other_pin in stanzas(&preferences_text)
            .into_iter()
            .filter_map(|range| conflicting_pin(&preferences_text[range], pin))
        {
            let finding =
                report.fail(pin.check, "another pin takes precedence, so apt installs another version");
            finding.file(&path).current(other_pin).want(pin.version).fix("remove that pin");
        }
    }

    Ok(())
}

/// Returns `text` with the pin added or replaced. Stanzas for other packages are kept.
fn with_pin(text: &str, Pin { comment, managed_packages, packages, version, .. }: &Pin) -> String {
    let pin = format!(
        "# {comment}\nPackage: {}\nPin: version {version}\nPin-Priority: {PIN_PRIORITY}\n",
        packages.join(" "),
    );
    let is_managed = |range: &Range<usize>| {
        let packages = field(&text[range.clone()], "Package").unwrap_or_default();
        !packages.is_empty() && packages.split_whitespace().all(|name| managed_packages.contains(&name))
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
fn conflicting_pin<'a>(stanza: &'a str, Pin { packages, version, .. }: &Pin) -> Option<&'a str> {
    // A stanza for all packages (`*`) never overrides one that names them.
    let is_held = |name: &str| match name.strip_suffix('*') {
        Some(prefix) => !prefix.is_empty() && packages.iter().any(|held| held.starts_with(prefix)),
        None => packages.contains(&name),
    };
    let priority: i32 = field(stanza, "Pin-Priority")?.parse().ok()?;
    let pin = field(stanza, "Pin")?;
    let is_same = pin
        .strip_prefix("version")
        .is_some_and(|pinned| pinned.trim().starts_with(version.trim_end_matches('*')));

    if field(stanza, "Package")?.split_whitespace().any(is_held) && priority >= PIN_PRIORITY && !is_same {
        Some(pin)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNRELATED_PIN: &str = "# ours\nPackage: cri-tools\nPin: version 1.30.*\nPin-Priority: 1001\n";

    fn with_pin(text: &str, version: &str) -> String {
        super::with_pin(text, &Pin::kubernetes(version))
    }

    #[test]
    fn replaces_the_pin_and_keeps_other_stanzas() {
        let old_pin = with_pin("", "1.33.1-*");
        let new_pin = with_pin("", "1.34.2-*");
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
                &Pin::kubernetes("1.34.2-*"),
            )
            .is_some()
        };
        assert!(conflicts("kubelet", "1.35.*", 1001) && conflicts("kube*", "1.34.*", 1000));
        assert!(!conflicts("kubelet", "1.34.2-1.1", 1001) && !conflicts("kubelet", "1.35.*", 600));
        assert!(!conflicts("*", "1.35.*", 1001) && !conflicts("helm", "3.*", 1001));
    }
}

//! Installs missing packages and upgrades.
//!
//! This is a separate step from the file changes, because a package's effects cannot be undone.

use std::time::Instant;

use cli::{Answer, Context, Error, Out};
use node::package_manager::output::upstream_version;
use node::package_manager::{KUBERNETES_PACKAGES, PendingPackage};
use node::{PackageManager, SearchPath};
use platform::Platform;
use records::{Action, Change, Rule, Severity};

use crate::{Inspection, PrepArgs, UpgradeScope};

const CONTEXT: &str = "looking at packages";
const HOLD_REASON: &str =
    "a package upgrade must not change Kubernetes, or containerd's minor version, on a node that has joined";
const UPGRADE_HINT: &str = "raise the version in the platform document, and run cluster-up";

/// The packages to install, and those that must keep their version.
pub(crate) struct Transaction {
    manager: PackageManager,
    pending: Vec<PendingPackage>,
    held: Vec<PendingPackage>,
}

impl Transaction {
    /// Computes the package changes; `None` if the packages area is not selected.
    pub(crate) fn new(
        prep: &PrepArgs,
        platform: &Platform,
        inspection: &Inspection,
        refresh: bool,
    ) -> cli::Result<Option<Self>> {
        if !prep.includes_packages() {
            return Ok(None);
        }

        let search_path = SearchPath::with_system_directories(std::env::var_os("PATH").as_deref());
        let manager = PackageManager::detect(&search_path, &prep.target.root, Instant::now() + *prep.timeout);
        let manager = manager.context(CONTEXT)?.with_proxy(platform);

        // The old lists may still do.
        if refresh && let Some(problem) = manager.refresh().unwrap_or_else(|error| Some(error.message)) {
            cli::warn(problem);
        }

        let mut packages = Vec::new();
        if !inspection.missing_packages.is_empty() {
            packages.extend(manager.would_install(&inspection.missing_packages).context(CONTEXT)?);
        }
        if prep.upgrade != UpgradeScope::None {
            packages.extend(manager.would_upgrade(prep.upgrade == UpgradeScope::Security).context(CONTEXT)?);
        }

        for package in &mut packages {
            package.is_dependency = package.old_version.is_none()
                && !inspection.missing_packages.contains(&package.name.as_str());
            if base_name(package) == "containerd"
                && let Some(version) = manager.rpm_version(&package.name)
            {
                package.old_version = Some(version);
            }
        }

        let (held, pending): (Vec<_>, Vec<_>) =
            packages.into_iter().partition(|package| inspection.has_joined && needs_drain(package));
        for PendingPackage { name, new_version, .. } in &held {
            cli::warn_with_hint(format!("{name} {new_version} is left out: {HOLD_REASON}"), UPGRADE_HINT);
        }
        Ok(Some(Self { manager, pending, held }))
    }

    pub(crate) fn plan(&self, host: &str, out: &mut Out) -> cli::Result {
        for package in &self.pending {
            out.emit(&change(package, host))?;
        }
        Ok(Answer::from(self.pending.is_empty()))
    }

    pub(crate) fn apply(&self, host: &str, out: &mut Out) -> cli::Result {
        if self.pending.is_empty() {
            return Ok(Answer::Yes);
        }

        if !self.held.is_empty()
            && let Some(package) =
                self.manager.would_also_install(&self.pending).context(CONTEXT)?.into_iter().find(needs_drain)
        {
            let rule = Rule::new(node::TOOL, "upgrade", Severity::High, HOLD_REASON).fix(UPGRADE_HINT);
            let current = format!("other upgrades require {}", package.name);
            return out.emit_findings([rule.pass_if(host, false).with_current(current)]);
        }

        self.manager.upgrade(&self.pending, &self.held).context("installing packages")?;
        self.plan(host, out)?;
        cli::warn("undo does not downgrade packages");
        Ok(Answer::Yes)
    }
}

/// Rejects invalid combinations of package options, before anything is changed.
pub(crate) fn validate_args(prep: &PrepArgs) -> cli::Result<()> {
    let context = "reading arguments";
    if prep.upgrade != UpgradeScope::None && !prep.includes_packages() {
        let error = Error::invalid(context, "--upgrade needs the packages area");
        return Err(error.hint("add --only packages"));
    }
    if prep.includes_packages() && !prep.target.is_live() {
        let error = Error::invalid(context, "an image tree has no running package manager");
        return Err(
            error.hint("install packages when the image is built; `check --only packages` tells which")
        );
    }

    Ok(())
}

/// Returns a package's name without its architecture or `.io`.
fn base_name(package: &PendingPackage) -> &str {
    package.name.split([':', '.']).next().unwrap_or_default()
}

/// Returns whether the change is part of a node's upgrade rather than an update of its system.
fn needs_drain(package: &PendingPackage) -> bool {
    let series = |version: &str| upstream_version(version).map(|it| (it.numbers[0], it.numbers[1]));
    match base_name(package) {
        "containerd" => {
            package.old_version.as_ref().is_some_and(|old| series(old) != series(&package.new_version))
        }
        // Fedora has `kubernetes1.36`, `kubernetes-node` and so on.
        name => {
            KUBERNETES_PACKAGES.contains(&name)
                || (name.starts_with("kubernetes") && name != "kubernetes-cni")
        }
    }
}

fn change(package: &PendingPackage, host: &str) -> Change {
    let PendingPackage { name, old_version, new_version, .. } = package;
    let removed_line = old_version.as_ref().map_or_default(|version| format!("-{name} {version}\n"));
    Change {
        target: host.to_owned(),
        path: None,
        action: if old_version.is_some() { Action::Update } else { Action::Create },
        before_sha256: None,
        after_sha256: None,
        diff: Some(format!("{removed_line}+{name} {new_version}\n")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn package(name: &str, old: &str, new: &str) -> PendingPackage {
        let old_version = Some(old.to_owned());
        PendingPackage {
            name: name.to_owned(),
            old_version,
            new_version: new.to_owned(),
            is_dependency: false,
        }
    }

    #[test]
    fn a_change_shows_both_versions() {
        assert_eq!(change(&package("socat", "1-1", "1-2"), "cp1").diff.unwrap(), "-socat 1-1\n+socat 1-2\n");
    }

    #[test]
    fn containerd_takes_patches_but_no_other_minor_version() {
        assert!(needs_drain(&package("containerd.io", "1.7.28-1", "2.2.1-1~debian.12~bookworm")));
        assert!(needs_drain(&package("containerd", "1.6.12-0ubuntu1", "1.7.27-0ubuntu1")));
        assert!(!needs_drain(&package("containerd", "1.6.20~ds1-1", "1:1.6.24~ds1-1")));
        assert!(!needs_drain(&package("runc", "1.1.5-1", "1.2.0-1")));
    }

    #[test]
    fn recognizes_kubernetes_packages_of_apt_and_dnf() {
        for name in ["kubelet", "kubeadm:arm64", "kubectl.x86_64", "kubernetes1.36-kubeadm.x86_64"] {
            assert!(needs_drain(&package(name, "1", "2")), "{name}");
        }
        for name in ["kubernetes-cni.x86_64", "cri-tools", "kubectx", "libc6"] {
            assert!(!needs_drain(&package(name, "1", "2")), "{name}");
        }
    }
}

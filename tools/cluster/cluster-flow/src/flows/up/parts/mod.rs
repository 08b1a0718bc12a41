//! The parts of cluster-up, in their order.

mod access;
mod addons;
mod approver;
mod backup;
mod balancers;
mod commands;
mod firewall;
mod groups;
mod hardening;
mod hosts;
mod init;
mod join;
mod kubeconfig;
mod logging;
mod membership;
mod monitoring;
mod network;
mod nodes;
mod offsite;
mod packages;
mod pod_security;
mod recheck;
mod reconfigure;
mod renewal;
mod repositories;
mod runtime;
mod spread;
mod updates;
mod upgrade;
mod verify;
mod volumes;

use cli::Error;

pub(super) use self::{
    addons::Addons, approver::Approver, balancers::Balancers, commands::INSTALLED_COMMANDS, init::Init,
    join::Join, kubeconfig::Kubeconfig, monitoring::Monitoring, network::Network, nodes::NodePreparation,
    packages::Packages, recheck::Recheck, reconfigure::Reconfigure, renewal::Renewal,
    repositories::Repositories, runtime::Runtime, upgrade::Upgrade, verify::Verify, volumes::Volumes,
};
use super::Up;
use crate::part::{ListedPart, Parts};
use crate::run::Run;

/// Those without a name belong to every run.
const PARTS: &Parts<Up> = &[
    &commands::InstallCommands,
    &hosts::HostsFile,
    &membership::Membership,
    &pod_security::PodSecurity::OfRunningCluster,
    &approver::Approver,
    &upgrade::Upgrade,
    &repositories::Repositories,
    &packages::Packages,
    &nodes::NodePreparation,
    &firewall::Firewall,
    &runtime::Runtime,
    &balancers::Balancers,
    &reconfigure::Reconfigure,
    &init::Init,
    &volumes::LostVolumes,
    &access::RestoredAccess,
    &pod_security::PodSecurity::OfNewCluster,
    &join::Join,
    &groups::Groups,
    &network::Network,
    &backup::BackupTimer,
    &renewal::Renewal,
    &spread::SpreadTimer,
    &verify::Verify,
    &addons::Addons,
    &monitoring::Monitoring,
    &logging::Logging,
    &updates::Updates,
    &offsite::Offsite,
    &volumes::Volumes,
    &hardening::Hardening,
    &recheck::Recheck,
];

fn names() -> Vec<&'static str> {
    PARTS.iter().map(|part| part.title()).filter(|name| !name.is_empty()).collect()
}

/// Returns the help of `--part`.
pub(super) fn option_help() -> String {
    format!("Run only these parts, separated by commas; their order is {}", names().join(" "))
}

/// Returns the error for a name in `--part` that no part has, with a hint at the part that may be meant.
fn unknown_part(name: &str) -> Error {
    let error = Error::invalid("", format!("no such part: {name}; there are {}", names().join(" ")));
    let subjects = PARTS.iter().flat_map(|part| part.other_names()).copied();
    let Some(meant) = platform::closest(name, names().into_iter().chain(subjects)) else {
        return error;
    };

    match PARTS.iter().find(|part| part.other_names().contains(&meant)) {
        Some(owner) => error.hint(format!("{meant} belongs to `--part {}`", owner.title())),
        None => error.hint(format!("did you mean `--part {meant}`?")),
    }
}

/// The names of the parts that `--part` selects.
pub(super) struct Selection(Vec<&'static str>);

impl Selection {
    /// Parses names separated by commas. No list means all parts.
    pub(super) fn parse(list: Option<&str>) -> cli::Result<Self> {
        let Some(list) = list else { return Ok(Self(names())) };

        let mut selected = Vec::new();
        for name in list.split(',').filter(|name| !name.is_empty()) {
            let Some(known) = names().into_iter().find(|known| *known == name) else {
                return Err(unknown_part(name));
            };
            selected.push(known);
        }

        if selected.is_empty() {
            return Err(Error::invalid("", "--part takes a value"));
        }
        Ok(Self(selected))
    }

    /// Returns the selected parts that have no work in this run.
    pub(super) fn idle_parts(&self, run: &Run) -> Vec<&'static str> {
        let has_work = |name: &str| PARTS.iter().any(|part| part.title() == name && part.takes_part(run));
        self.0.iter().copied().filter(|name| !has_work(name)).collect()
    }

    pub(super) fn has(&self, part: &dyn ListedPart<Up>) -> bool {
        self.has_name(part.title())
    }

    /// Whether the part of this name is selected. A part without a name always is.
    pub(super) fn has_name(&self, name: &str) -> bool {
        name.is_empty() || self.0.contains(&name)
    }

    pub(super) fn has_all(&self) -> bool {
        PARTS.iter().all(|part| self.has(*part))
    }

    pub(super) fn has_only(&self, parts: &Parts<Up>) -> bool {
        self.0.iter().all(|name| parts.iter().any(|part| part.title() == *name))
    }

    /// Whether all parts are selected that a change of this key of the document needs.
    pub(super) fn applies_key(&self, key: &str) -> bool {
        let owners: Vec<_> = PARTS.iter().copied().filter(|part| part.applies_key(key)).collect();
        if owners.is_empty() {
            return self.has_all();
        }
        owners.into_iter().all(|part| self.has(part))
    }

    /// Returns the selected parts in the order of this run.
    pub(super) fn parts(&self, run: &Run) -> Vec<&'static dyn ListedPart<Up>> {
        let mut parts: Vec<_> = PARTS.iter().copied().filter(|part| self.has(*part)).collect();
        let runtime = parts.iter().position(|part| part.title() == Runtime.title());
        let balancers = parts.iter().position(|part| part.title() == Balancers.title());

        // Joined nodes restart containerd in a roll, which needs working balancers.
        if let Some(runtime) = runtime
            && let Some(balancers) = balancers
            && !run.hosts().joined().is_empty()
        {
            // This moves the balancers before the runtime.
            parts[runtime..=balancers].rotate_right(1);
        }
        parts
    }
}

#[cfg(test)]
mod tests {
    use super::Selection;

    #[test]
    fn a_key_needs_all_parts_that_own_it_or_else_every_part() {
        for (list, key, is_applied) in [
            (Some("addons"), "addons[web].version", true),
            (Some("addons,nodes"), "addons[metallb].version", true),
            (Some("addons,nodes"), "addons[traefik].version", false),
            (Some("balancers"), "load_balancing.vrid", true),
            (Some("balancers"), "load_balancing.listeners[http]", false),
            (Some("backup"), "cluster.backup.keep", false),
            (Some("reconfigure"), "cluster.max_pods", false),
            (None, "cluster.max_pods", true),
        ] {
            assert_eq!(Selection::parse(list).unwrap().applies_key(key), is_applied, "{list:?} {key}");
        }
    }
}

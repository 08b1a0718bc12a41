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
    addons::Addons, balancers::Balancers, commands::INSTALLED_COMMANDS, init::Init, join::Join,
    kubeconfig::Kubeconfig, monitoring::Monitoring, network::Network, nodes::NodePreparation,
    packages::Packages, reconfigure::Reconfigure, renewal::Renewal, repositories::Repositories,
    runtime::Runtime, upgrade::Upgrade, verify::Verify, volumes::Volumes,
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

/// The keys and programs that a part sets up under another name than its own.
const SUBJECTS: [(&str, &str); 9] = [
    ("nodes", "firewall swap sysctl"),
    ("runtime", "containerd registries registry_mirrors"),
    ("balancers", "load_balancing listeners haproxy keepalived lb"),
    ("reconfigure", "encryption audit oidc pod_security kubelet_certificates api_server"),
    ("groups", "node_groups labels taints"),
    ("network", "cni calico dns"),
    ("renewal", "certificate_renewal"),
    ("addons", "tls"),
    ("updates", "image_updates"),
];

/// The names of the parts that `--part` selects.
pub(super) struct Selection(Vec<&'static str>);

impl Selection {
    /// Parses names separated by commas. No list means all parts.
    pub(super) fn parse(list: Option<&str>) -> cli::Result<Self> {
        let all: Vec<_> = PARTS.iter().map(|part| part.title()).filter(|name| !name.is_empty()).collect();
        let Some(list) = list else { return Ok(Self(all)) };
        let unknown = |name: &str| {
            let error = Error::invalid("", format!("no such part: {name}; there are {}", all.join(" ")));
            let subjects = SUBJECTS.iter().flat_map(|(_, subjects)| subjects.split(' '));
            let Some(meant) = platform::closest(name, all.iter().copied().chain(subjects)) else {
                return error;
            };
            match SUBJECTS.iter().find(|(_, subjects)| subjects.split(' ').any(|subject| subject == meant)) {
                Some((part, _)) => error.hint(format!("{meant} belongs to `--part {part}`")),
                None => error.hint(format!("did you mean `--part {meant}`?")),
            }
        };

        let names: Vec<_> = list.split(',').filter(|name| !name.is_empty()).collect();
        if names.is_empty() {
            return Err(Error::invalid("", "--part takes a value"));
        }

        let find = |name: &str| all.iter().copied().find(|known| *known == name).ok_or_else(|| unknown(name));
        names.into_iter().map(find).collect::<Result<_, _>>().map(Self)
    }

    /// Returns the selected parts that have no work in this run.
    pub(super) fn idle_parts(&self, run: &Run) -> Vec<&'static str> {
        let is_idle = |name: &&str| !PARTS.iter().any(|part| part.title() == *name && part.takes_part(run));
        self.0.iter().copied().filter(is_idle).collect()
    }

    pub(super) fn has(&self, part: &dyn ListedPart<Up>) -> bool {
        self.has_name(part.title())
    }

    pub(super) fn has_name(&self, name: &str) -> bool {
        name.is_empty() || self.0.contains(&name)
    }

    pub(super) fn has_all(&self) -> bool {
        PARTS.iter().all(|part| self.has(*part))
    }

    pub(super) fn has_only(&self, parts: &Parts<Up>) -> bool {
        self.0.iter().all(|name| parts.iter().any(|part| part.title() == *name))
    }

    pub(super) fn parts(&self, run: &Run) -> Vec<&'static dyn ListedPart<Up>> {
        let mut parts: Vec<_> = PARTS.iter().copied().filter(|part| self.has(*part)).collect();
        let position =
            |wanted: &dyn ListedPart<Up>| parts.iter().position(|part| part.title() == wanted.title());
        // Joined nodes restart containerd in a roll, which needs working balancers.
        if let (Some(runtime), Some(balancers)) = (position(&Runtime), position(&Balancers))
            && !run.hosts().joined().is_empty()
        {
            parts[runtime..=balancers].rotate_right(1);
        }
        parts
    }
}

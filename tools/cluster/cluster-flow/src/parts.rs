//! The parts of cluster-up, and the commands that they need.

use std::collections::BTreeSet;

use clap::ValueEnum;
use cli::Error;
use platform::Platform;
use serde::{Deserialize, Serialize};

use crate::hosts::Group;
use crate::run::Run;
use crate::sections::is_remote;

/// The commands that the parts run on the hosts.
pub(crate) const NODE_COMMANDS: &str = "hosts-render repo-setup node-prep runtime-config lb-render lb-apply \
    ha-vipcheck ha-notify vip-status kubeadm-init kubeadm-join cluster-verify kubeadm-upgrade kubeadm-reconfigure \
    node-step";
/// An apply also installs these, for later checks and operations.
pub(crate) const OPERATION_COMMANDS: &str =
    "lb-stats cert-expiry etcd-check node-replace node-roll kubeadm-renew kubeadm-restore";
pub(crate) const POLLER_COMMANDS: &str = "redfish-metrics ipmi-metrics thresh zbx-lld";
pub(crate) const SHIPPER_COMMANDS: &str = "journal-tail efk-ship";
pub(crate) const POD_SHIPPER_COMMANDS: &str = "log-tail log-parse kube-enrich";

/// The parts, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, Deserialize)]
pub(crate) enum Part {
    Hosts,
    Upgrade,
    Repositories,
    Packages,
    Nodes,
    Runtime,
    Balancers,
    Reconfigure,
    Init,
    Join,
    Network,
    Backup,
    Verify,
    Addons,
    Monitoring,
    Logging,
    Updates,
}

impl Part {
    pub(crate) fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    pub(crate) fn parse(name: &str) -> cli::Result<Self> {
        Self::from_str(name, false).map_err(|_| {
            let names: Vec<_> = Self::value_variants().iter().map(|part| part.name()).collect();
            Error::invalid("", format!("no such part: {name}; there are {}", names.join(" ")))
        })
    }

    /// Parses names separated by commas. No list means all parts.
    pub(crate) fn parse_list(list: Option<&str>) -> cli::Result<BTreeSet<Self>> {
        let Some(list) = list else { return Ok(Self::value_variants().iter().copied().collect()) };
        list.split(',').filter(|name| !name.is_empty()).map(Self::parse).collect()
    }

    /// Returns the optional parts whose section is in the document.
    pub(crate) fn sections(platform: &Platform) -> BTreeSet<Self> {
        let sections = [
            (Self::Addons, !platform.addons.is_empty()),
            (Self::Monitoring, platform.monitoring.is_some()),
            (Self::Logging, platform.logging.is_some()),
            (Self::Updates, platform.image_updates.is_some()),
        ];
        sections.into_iter().filter_map(|(part, is_present)| is_present.then_some(part)).collect()
    }

    /// Returns the commands that it runs on the hosts. `ROLE:NAME` is only for hosts with that role.
    fn host_commands(self) -> &'static str {
        match self {
            Self::Hosts => "hosts-render",
            Self::Repositories => "control-plane:repo-setup worker:repo-setup",
            Self::Nodes => "node-prep",
            Self::Runtime => "control-plane:runtime-config worker:runtime-config",
            Self::Balancers => "lb:lb-render lb:lb-apply lb:ha-vipcheck lb:ha-notify",
            Self::Init => "control-plane:kubeadm-init",
            Self::Join => "control-plane:kubeadm-join worker:kubeadm-join",
            Self::Backup => "control-plane:etcd-check",
            Self::Verify => "control-plane:cluster-verify lb:vip-status",
            Self::Monitoring => "node-agents zbx-send",
            Self::Logging => {
                "node-agents journal-tail efk-ship worker:log-tail worker:log-parse worker:kube-enrich"
            }
            Self::Upgrade
            | Self::Packages
            | Self::Reconfigure
            | Self::Network
            | Self::Addons
            | Self::Updates => "",
        }
    }
}

impl Run {
    pub(crate) fn is_selected(&self, part: Part) -> bool {
        self.selected_parts.contains(&part)
    }

    pub(crate) fn selects_only(&self, parts: &[Part]) -> bool {
        self.selected_parts.iter().all(|part| parts.contains(part))
    }

    pub(crate) fn uses_section(&self, part: Part) -> bool {
        self.is_selected(part) && self.sections.contains(&part)
    }

    /// Returns the parts of this run. An optional one runs if the document has its section, or a host its remains.
    pub(crate) fn parts(&self) -> Vec<Part> {
        let has_remains = |part| {
            self.hosts
                .iter()
                .filter_map(|host| host.state.as_ref())
                .any(|state| state.sections.contains(part))
        };
        let is_due = |part| part < &Part::Addons || self.sections.contains(part) || has_remains(part);
        let mut parts: Vec<_> = self.selected_parts.iter().filter(|part| is_due(part)).copied().collect();
        // Joined nodes restart containerd in a roll, which needs working balancers.
        if self.has(&[Group::Joined])
            && let Some(index) = parts.windows(2).position(|pair| pair == [Part::Runtime, Part::Balancers])
        {
            parts.swap(index, index + 1);
        }
        parts
    }

    /// Returns the commands that must be in the hosts' `--commands` directory.
    pub(crate) fn host_commands(&self) -> Vec<&'static str> {
        let is_idle =
            |part: &Part| *part == Part::Repositories && self.repository_args(Group::New).is_empty();
        let parts = self.parts().into_iter().filter(|part| !is_idle(part));
        parts.flat_map(|part| part.host_commands().split_whitespace()).collect()
    }

    /// Returns the programs that must be in this machine's PATH, each with the area that installs it, unless it is
    /// not one of Bareplane's.
    pub(crate) fn local_commands(&self, platform: &Platform) -> Vec<(Option<&'static str>, &'static str)> {
        let is_copied = !self.options.has("commands");
        let (monitors, logs) = (self.uses_section(Part::Monitoring), self.uses_section(Part::Logging));
        let addons = || self.staged_addons(platform);
        let [cluster, monitoring, logging] = ["cluster", "monitoring", "logging"].map(Some);
        let downloads = addons().any(|addon| is_remote(&addon)) || !self.download_args().is_empty();
        let lists = [
            (None, "helm", addons().any(|addon| addon.chart.is_some())),
            (cluster, "net-plan", true),
            (cluster, "calico-cidr", self.options.has("calico") || self.calico.version.is_some()),
            (cluster, NODE_COMMANDS, is_copied),
            (cluster, OPERATION_COMMANDS, is_copied && !self.is_plan()),
            (cluster, "node-agents", monitors || logs),
            (cluster, "cluster-download", is_copied || downloads),
            (monitoring, "zbx-sync zbx-lld", monitors),
            (monitoring, "zbx-send", monitors && is_copied),
            (monitoring, POLLER_COMMANDS, monitors && is_copied),
            (logging, "es-setup es-query kibana-objects", logs),
            (logging, "fluentd-render", logs && platform.shipper_image().is_some()),
            (logging, SHIPPER_COMMANDS, logs && is_copied),
            (logging, POD_SHIPPER_COMMANDS, logs && is_copied),
        ];
        let mut seen = BTreeSet::new();
        let needed = lists.into_iter().filter(|(.., is_needed)| *is_needed);
        let commands =
            needed.flat_map(|(area, names, _)| names.split_whitespace().map(move |name| (area, name)));
        commands.filter(|(_, name)| seen.insert(*name)).collect()
    }
}

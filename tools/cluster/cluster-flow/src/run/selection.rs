//! The hosts that a run can reach, and those that it may change.

use super::Run;
use crate::hosts::{Host, Hosts};

impl Run {
    /// Omits the hosts whose login has failed, and the workers that were left out.
    pub(crate) fn available(&self, hosts: &Hosts) -> Hosts {
        hosts.filter(|host| {
            !self.left_out.contains_key(host.name()) && (host.state.is_some() || !self.has_logged_in)
        })
    }

    /// Whether this holds for a host of the document.
    pub(crate) fn any_host(&self, condition: impl Fn(&Host) -> bool) -> bool {
        self.inventory.iter().any(condition)
    }

    /// Returns the available hosts.
    pub(crate) fn hosts(&self) -> Hosts {
        self.available(&self.inventory)
    }

    /// Returns the available hosts that the run may change.
    pub(crate) fn selected(&self) -> Hosts {
        self.hosts().selected()
    }

    /// Returns the control plane that acts for the cluster: the first that has joined, or else the first.
    pub(crate) fn seed(&self) -> Hosts {
        let planes = self.hosts().control_planes();
        planes.first_joined_or_first()
    }

    /// Whether the cluster existed when the run started.
    pub(crate) fn is_running(&self) -> bool {
        !self.seed().joined().is_empty()
    }

    /// Whether the cluster exists, or this run creates it.
    pub(crate) fn has_cluster(&self) -> bool {
        self.is_running() || (!self.is_plan() && !self.seed().selected().is_empty())
    }

    /// Returns an expression of inventory(1) for these hosts. It names them or the others, whichever are fewer.
    pub(crate) fn selector(&self, hosts: &Hosts) -> String {
        let others = self.inventory.without(hosts);
        let join = |hosts: &Hosts, separator| hosts.names().collect::<Vec<_>>().join(separator);
        match (hosts.len(), others.len()) {
            (0, _) => "name!=*".to_owned(),
            (_, 0) => "name=*".to_owned(),
            (count, other_count) if count <= other_count => format!("name={}", join(hosts, " || name=")),
            _ => format!("name!={}", join(&others, " && name!=")),
        }
    }
}

//! The hosts of a run, and the groups by which the flows name them.

use std::collections::BTreeSet;
use std::str::FromStr;

use clap::ValueEnum;
use host_records::HostEntry;
use platform::Role;
use serde::{Deserialize, Serialize};

use crate::parts::Part;
use crate::run::Run;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Host {
    pub(crate) entry: HostEntry,
    /// The state at the login; `None` before it, and if it failed.
    pub(crate) state: Option<HostState>,
    /// Why the run continues without this worker.
    pub(crate) failure: Option<Failure>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct HostState {
    pub(crate) has_joined: bool,
    /// The hash of the CA that the host trusts.
    pub(crate) ca: Option<String>,
    /// The optional parts that were applied to it.
    pub(crate) sections: BTreeSet<Part>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Failure {
    pub(crate) status: u8,
    pub(crate) reason: String,
}

impl Host {
    pub(crate) fn new(entry: HostEntry) -> Self {
        Self { entry, state: None, failure: None }
    }

    pub(crate) fn name(&self) -> &str {
        &self.entry.name
    }

    pub(crate) fn has_role(&self, role: Role) -> bool {
        self.entry.roles.iter().any(|name| name == role.name())
    }

    fn is_node(&self) -> bool {
        self.has_role(Role::ControlPlane) || self.has_role(Role::Worker)
    }

    /// Whether a run can do without this host.
    pub(crate) fn is_only_worker(&self) -> bool {
        self.entry.roles == [Role::Worker.name()]
    }

    pub(crate) fn has_joined(&self) -> bool {
        self.is_node() && self.state.as_ref().is_some_and(|state| state.has_joined)
    }

    pub(crate) fn ca(&self) -> Option<&str> {
        self.state.as_ref()?.ca.as_deref()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, Deserialize)]
pub(crate) enum Group {
    All,
    /// All hosts, also those that are unavailable.
    Documented,
    /// The hosts with a login, also those that were left out later.
    Seen,
    Selected,
    Nodes,
    Planes,
    /// The nodes that are no control planes.
    Workers,
    Balancers,
    /// The balancers that are no nodes.
    OnlyBalancers,
    /// The nodes and the members of etcd.
    Prepared,
    /// The nodes that had joined when the run started.
    Joined,
    /// The other nodes.
    New,
    /// The first control plane that has joined, or else the first.
    Seed,
    /// The new nodes without the seed.
    Joining,
    /// The hosts that the running part works on.
    Chosen,
    /// The seed and the balancers, if they are not selected.
    Serving,
    /// The hosts that need node-roll.
    Rolling,
    /// All hosts, if the document allows the permissive mode of `SELinux`.
    Permissive,
    /// The host that polls the BMCs.
    Poller,
    /// The nodes whose comparison needs an API that did not answer.
    Unanswered,
    Upgrading,
    /// The nodes on which an earlier upgrade stopped.
    Resumed,
    /// The nodes whose settings are planned and rolled out.
    Reconfigured,
    /// The nodes that a change of settings takes out of service.
    Changing,
    /// The joined nodes that may get new settings for containerd.
    Restarting,
    /// The hosts whose change the monitoring server has not refused.
    Monitored,
    /// The hosts whose heartbeat is not in Elasticsearch.
    Silent,
    /// The nodes with expired certificates that they can renew themselves.
    Expired,
    /// The joined nodes that keep their repositories, since a signing key for them has expired.
    KeyExpired,
    /// The hosts that have answered cluster-bundle.
    Collected,
    /// The nodes that leave the cluster, and the control planes that stay.
    Involved,
    /// The control plane that removes the others.
    Operator,
}

/// The hosts that are in all of some groups.
#[derive(Clone, Debug, Default)]
pub(crate) struct HostSet {
    groups: Vec<Group>,
    name: Option<String>,
}

impl FromStr for HostSet {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut set = Self::default();
        for term in text.split(',') {
            match term.strip_prefix("name=") {
                Some(name) => set.name = Some(name.to_owned()),
                None => set.groups.push(Group::from_str(term, false)?),
            }
        }
        Ok(set)
    }
}

impl Run {
    pub(crate) fn set_group(&mut self, group: Group, names: impl IntoIterator<Item = impl AsRef<str>>) {
        self.groups.insert(group, names.into_iter().map(|name| name.as_ref().to_owned()).collect());
    }

    pub(crate) fn is_listed(&self, group: Group, name: &str) -> bool {
        self.groups.get(&group).is_some_and(|names| names.contains(name))
    }

    pub(crate) fn is_in(&self, host: &Host, group: Group) -> bool {
        let is = |group| self.is_in(host, group);
        match group {
            Group::All | Group::Documented => true,
            Group::Seen => host.state.is_some(),
            Group::Nodes => host.is_node(),
            Group::Planes => host.has_role(Role::ControlPlane),
            Group::Workers => host.is_node() && !is(Group::Planes),
            Group::Balancers => host.has_role(Role::Lb),
            Group::OnlyBalancers => is(Group::Balancers) && !host.is_node(),
            Group::Prepared => host.is_node() || host.has_role(Role::Etcd),
            Group::Joined => host.has_joined(),
            Group::New => host.is_node() && !host.has_joined(),
            Group::Joining => is(Group::New) && !is(Group::Seed),
            Group::Chosen => self.part.is_some_and(|part| self.is_chosen(host, part)),
            Group::Serving => (is(Group::Seed) || is(Group::Balancers)) && !is(Group::Selected),
            Group::Rolling => is(Group::Selected) || !host.is_only_worker(),
            _ => self.is_listed(group, host.name()),
        }
    }

    fn is_chosen(&self, host: &Host, part: Part) -> bool {
        let is = |group| self.is_in(host, group);
        let has_part = match part {
            Part::Network | Part::Verify => return is(Group::Seed),
            // The plan of the upgrade covers these.
            Part::Repositories | Part::Packages if self.is_plan() && is(Group::Upgrading) => false,
            Part::Repositories if is(Group::KeyExpired) => false,
            Part::Hosts | Part::Nodes | Part::Monitoring | Part::Logging => true,
            Part::Upgrade | Part::Reconfigure => is(Group::Joined),
            Part::Repositories | Part::Runtime => is(Group::Nodes),
            Part::Packages => is(Group::Nodes) || is(Group::Balancers),
            Part::Balancers => is(Group::Balancers),
            Part::Init => is(Group::Seed) && is(Group::New),
            Part::Join => is(Group::Joining),
            Part::Backup => is(Group::Planes),
            Part::Addons | Part::Updates => is(Group::Seed),
        };
        has_part && is(Group::Selected)
    }

    pub(crate) fn is_available(&self, host: &Host) -> bool {
        host.failure.is_none() && (host.state.is_some() || !self.has_checked_hosts)
    }

    /// Returns the hosts that are in all of these groups, in the document's order.
    pub(crate) fn among<'a>(&'a self, groups: &'a [Group]) -> impl Iterator<Item = &'a Host> {
        let has_absent = groups.contains(&Group::Documented) || groups.contains(&Group::Seen);
        self.hosts.iter().filter(move |host| {
            (has_absent || self.is_available(host)) && groups.iter().all(|group| self.is_in(host, *group))
        })
    }

    pub(crate) fn has(&self, groups: &[Group]) -> bool {
        self.among(groups).next().is_some()
    }

    pub(crate) fn names_where(&self, groups: &[Group], is_wanted: impl Fn(&Host) -> bool) -> Vec<String> {
        self.among(groups).filter(|host| is_wanted(host)).map(|host| host.entry.name.clone()).collect()
    }

    pub(crate) fn members<'a>(&'a self, set: &'a HostSet) -> impl Iterator<Item = &'a Host> {
        self.among(&set.groups).filter(|host| set.name.as_ref().is_none_or(|name| name == host.name()))
    }

    pub(crate) fn names(&self, set: &HostSet) -> Vec<String> {
        self.members(set).map(|host| host.entry.name.clone()).collect()
    }

    /// Returns an expression of inventory(1) for these hosts. It names them or the others, whichever are fewer.
    pub(crate) fn selector(&self, set: &HostSet) -> String {
        let members: BTreeSet<_> = self.members(set).map(Host::name).collect();
        let (inside, outside): (Vec<_>, Vec<_>) =
            self.hosts.iter().map(Host::name).partition(|name| members.contains(name));
        match (inside.len(), outside.len()) {
            (0, _) => "name!=*".to_owned(),
            (_, 0) => "name=*".to_owned(),
            (count, others) if count <= others => format!("name={}", inside.join(" || name=")),
            _ => format!("name!={}", outside.join(" && name!=")),
        }
    }

    pub(crate) fn seed(&self) -> Option<&Host> {
        self.among(&[Group::Seed]).next()
    }

    /// Whether the cluster existed when the run started.
    pub(crate) fn is_running(&self) -> bool {
        self.seed().is_some_and(Host::has_joined)
    }

    /// Whether the cluster exists, or this run creates it.
    pub(crate) fn has_cluster(&self) -> bool {
        self.is_running() || (!self.is_plan() && self.has(&[Group::Seed, Group::Selected]))
    }
}

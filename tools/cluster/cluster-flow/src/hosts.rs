//! The hosts of a run, and sets of them.

use std::collections::BTreeSet;
use std::rc::Rc;

use cli::{Context, Error};
use platform::{Platform, Risk, Role, Selector};
use records::HostEntry;

use crate::identity::Machine;
use crate::login::HostState;
use crate::run::Run;

#[derive(Clone)]
pub(crate) struct Host {
    pub(crate) entry: HostEntry,
    pub(crate) is_selected: bool,
    /// The state at the login; `None` before it, and if it failed.
    pub(crate) state: Option<HostState>,
}

/// The reason for which the run continues without a worker.
pub(crate) struct Failure {
    pub(crate) status: u8,
    pub(crate) reason: String,
}

impl Host {
    pub(crate) fn name(&self) -> &str {
        &self.entry.name
    }

    pub(crate) fn has_role(&self, role: Role) -> bool {
        self.entry.roles.iter().any(|name| name == role.name())
    }

    pub(crate) fn is_node(&self) -> bool {
        self.has_role(Role::ControlPlane) || self.has_role(Role::Worker)
    }

    /// Whether a run can do without this host.
    pub(crate) fn is_dispensable(&self) -> bool {
        self.entry.roles == [Role::Worker.name()] || self.has_role(Role::Monitor)
    }

    /// Whether a roll works on this host, or needs it for the others.
    pub(crate) fn takes_part(&self) -> bool {
        self.is_selected || !self.is_dispensable()
    }

    /// Whether the node had joined when the run started.
    pub(crate) fn has_joined(&self) -> bool {
        self.is_node() && self.state.as_ref().is_some_and(|state| state.has_joined)
    }

    pub(crate) fn machine(&self) -> Option<&Machine> {
        self.state.as_ref()?.machine.as_ref()
    }

    /// Returns the CA certificate that the host trusted when the run started, in base64.
    pub(crate) fn ca(&self) -> Option<&str> {
        self.state.as_ref().map(|state| state.ca.as_str()).filter(|ca| !ca.is_empty())
    }
}

/// Some hosts, in the document's order.
#[derive(Clone, Default)]
pub(crate) struct Hosts(Vec<Rc<Host>>);

impl Hosts {
    /// Warns of each term of the expression that matches no host, and refuses one above `max_risk`.
    pub(crate) fn from_document(
        platform: &Platform,
        expression: Option<&str>,
        max_risk: Risk,
    ) -> cli::Result<Self> {
        let expression = expression.unwrap_or("name=*");
        let selector: Selector =
            expression.parse().map_err(|reason| Error::invalid("reading --select", reason))?;
        let entries: Vec<_> = platform.host_entries().collect();
        for term in selector.unmatched_terms(&entries) {
            if term.risk > max_risk {
                return Err(Error::invalid("reading --select", term.message).hint(term.hint));
            }
            cli::warn_with_hint(term.message, term.hint);
        }

        let host = |entry| Rc::new(Host { is_selected: selector.matches(&entry), entry, state: None });
        let hosts = Self(entries.into_iter().map(host).collect());
        if hosts.selected().is_empty() {
            return Err(Error::invalid("", format!("no host matches --select {expression}")));
        }
        Ok(hosts)
    }

    /// Returns a set of one host that is not in the document.
    pub(crate) fn of_entry(entry: HostEntry) -> Self {
        Self(vec![Rc::new(Host { entry, is_selected: false, state: None })])
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Host> {
        self.0.iter().map(Rc::as_ref)
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Host> {
        self.0.iter_mut().map(Rc::make_mut)
    }

    /// Returns each host's name, with a set of that host alone.
    pub(crate) fn one_by_one(&self) -> impl Iterator<Item = (&str, Self)> {
        self.0.iter().map(|host| (host.name(), Self(vec![Rc::clone(host)])))
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.iter().map(Host::name)
    }

    pub(crate) fn name_set(&self) -> BTreeSet<&str> {
        self.names().collect()
    }

    /// Returns the host records, as inventory(1) prints them.
    pub(crate) fn to_records(&self) -> cli::Result<String> {
        let lines = self.iter().map(|host| serde_json::to_string(&host.entry).map(|line| line + "\n"));
        lines.collect::<Result<_, _>>().invalid("listing the hosts")
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn filter(&self, is_wanted: impl Fn(&Host) -> bool) -> Self {
        Self(self.0.iter().filter(|host| is_wanted(host)).cloned().collect())
    }

    pub(crate) fn named<'a>(&self, names: impl IntoIterator<Item = &'a str>) -> Self {
        let names: BTreeSet<_> = names.into_iter().collect();
        self.filter(|host| names.contains(host.name()))
    }

    pub(crate) fn without(&self, others: &Self) -> Self {
        let names = others.name_set();
        self.filter(|host| !names.contains(host.name()))
    }

    pub(crate) fn selected(&self) -> Self {
        self.filter(|host| host.is_selected)
    }

    pub(crate) fn nodes(&self) -> Self {
        self.filter(Host::is_node)
    }

    pub(crate) fn control_planes(&self) -> Self {
        self.filter(|host| host.has_role(Role::ControlPlane))
    }

    /// Returns the nodes that are not control planes.
    pub(crate) fn workers(&self) -> Self {
        self.filter(|host| host.is_node() && !host.has_role(Role::ControlPlane))
    }

    pub(crate) fn balancers(&self) -> Self {
        self.filter(|host| host.has_role(Role::Lb))
    }

    pub(crate) fn monitors(&self) -> Self {
        self.filter(|host| host.has_role(Role::Monitor))
    }

    /// Returns the nodes that had joined when the run started.
    pub(crate) fn joined(&self) -> Self {
        self.filter(Host::has_joined)
    }

    /// Returns the nodes that had not joined when the run started.
    pub(crate) fn new_nodes(&self) -> Self {
        self.filter(|host| host.is_node() && !host.has_joined())
    }
}

impl Run {
    /// Omits the hosts whose login has failed, and the workers that were left out.
    pub(crate) fn available(&self, hosts: &Hosts) -> Hosts {
        hosts.filter(|host| {
            !self.left_out.contains_key(host.name()) && (host.state.is_some() || !self.has_logged_in)
        })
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
        planes.named(planes.iter().min_by_key(|host| !host.has_joined()).map(Host::name))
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

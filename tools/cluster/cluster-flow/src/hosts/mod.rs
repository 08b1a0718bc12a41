//! The hosts of a run, and sets of them.

mod state;

use std::collections::BTreeSet;
use std::rc::Rc;

use cli::{Context, Error};
use cluster_records::rotation::KEYS_FILE;
use platform::{Platform, Risk, Role, Selector};
use records::HostEntry;
use records::host_files::{ADDON_MARKERS_DIR, RESTORE_DIR, STATE_DIR};

pub(crate) use self::state::{HostState, Machine};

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

    /// Returns the value of a flag that `host.sh state` reports, such as `scheduler--profiling`.
    pub(crate) fn flag(&self, name: &str) -> Option<&str> {
        let flags = &self.state.as_ref()?.flags;
        flags.split(' ').find_map(|flag| flag.strip_prefix(name)?.strip_prefix('='))
    }

    fn files(&self) -> impl Iterator<Item = &str> {
        self.state.iter().flat_map(|state| state.files.split_whitespace())
    }

    /// Whether the host had this file at the login. It must be one of those that `host.sh files` looks for.
    pub(crate) fn has_file(&self, path: &str) -> bool {
        self.files().any(|file| file == path)
    }

    /// Whether node-agents has installed the units of this section.
    pub(crate) fn has_agents(&self, section: &str) -> bool {
        self.has_file(&format!("/etc/systemd/system/multi-user.target.d/50-bareplane-{section}.conf"))
    }

    /// Returns the names of the add-ons that were installed from this host.
    pub(crate) fn addons(&self) -> impl Iterator<Item = &str> {
        self.files().filter_map(|path| path.strip_prefix(ADDON_MARKERS_DIR)?.strip_prefix('/'))
    }

    pub(crate) fn has_unfinished_restore(&self) -> bool {
        self.has_file(&format!("{RESTORE_DIR}/state.json"))
    }

    /// Whether it holds the list of roles from before a restore, which is still to be reviewed.
    pub(crate) fn has_saved_access(&self) -> bool {
        self.has_file(&format!("{STATE_DIR}/access-before-restore"))
    }

    /// Whether a rotation of the CA has started here, and has not ended.
    pub(crate) fn has_unfinished_rotation(&self) -> bool {
        self.has_file(KEYS_FILE)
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

    /// Returns the first host that has joined, or else the first.
    pub(crate) fn first_joined_or_first(&self) -> Self {
        let first = self.iter().min_by_key(|host| !host.has_joined());
        self.named(first.map(Host::name))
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

//! The state before an unfinished change. It is private, since it may hold keys.

use std::collections::BTreeMap;

use cli::Context;
use kubeadm::NodeRoot;
use records::{Action, Change};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::request::{Request, Scope};
use crate::restart::Component;

/// Contents by absolute path; `None` for a file that does not exist.
pub(crate) type Files = BTreeMap<String, Option<String>>;

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Journal {
    /// The pins of the cluster's CA. They invalidate the journal after `kubeadm reset`.
    ca: Vec<String>,
    /// The component that reads the files.
    pub(crate) component: Option<Component>,
    pub(crate) files: Files,
    /// Merge patches that restore objects, by their path in the API and in order.
    pub(crate) patches: Vec<(String, Value)>,
}

fn path(scope: Scope) -> &'static str {
    match scope {
        Scope::Node => "/var/lib/bareplane/kubeadm/reconfigure-node.json",
        Scope::Cluster => "/var/lib/bareplane/kubeadm/reconfigure-cluster.json",
    }
}

impl Journal {
    pub(crate) fn load(root: &NodeRoot, scope: Scope) -> cli::Result<Option<Self>> {
        let stored = root.load_state::<Self>(path(scope)).context("reading the journal")?;
        let Some(journal) = stored else { return Ok(None) };
        let pins = root.ca_pins().context("reading the cluster's CA")?;
        Ok((journal.ca == pins || journal.ca.iter().any(|pin| pins.contains(pin))).then_some(journal))
    }

    pub(crate) fn store(&mut self, root: &NodeRoot, scope: Scope) -> cli::Result<()> {
        self.ca = root.ca_pins().context("reading the cluster's CA")?;
        root.store_state(path(scope), self).context("writing the journal")
    }

    pub(crate) fn remove(root: &NodeRoot, scope: Scope) -> cli::Result<()> {
        files::remove(&root.path(path(scope))).context("removing the journal")
    }

    /// Returns the record with which a plan shows an unfinished change.
    pub(crate) fn change_record(node: &Request, scope: Scope) -> Change {
        Change {
            diff: Some("-an unfinished change\n".to_owned()),
            ..node.change(path(scope), Action::Delete)
        }
    }
}

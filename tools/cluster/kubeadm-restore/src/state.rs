//! The stored progress of a host's latest restore.

use cli::Context;
use kubeadm_node::Node;
use serde::{Deserialize, Serialize};

pub(crate) const STATE_PATH: &str = "/var/lib/bareplane/restore/state.json";

/// The point that a restore has reached on one host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Phase {
    Prepared,
    #[value(skip)]
    Stopping,
    Stopped,
    #[value(skip)]
    Replaced,
    Started,
    Finished,
}

impl Phase {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Prepared => "prepared",
            Self::Stopping => "stopping",
            Self::Stopped => "stopped",
            Self::Replaced => "replaced",
            Self::Started => "started",
            Self::Finished => "finished",
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct State {
    pub(crate) id: u64,
    pub(crate) snapshot: String,
    pub(crate) members: String,
    pub(crate) phase: Phase,
}

impl State {
    pub(crate) fn load(node: &Node) -> cli::Result<Option<Self>> {
        node.root.load_state(STATE_PATH).context("reading the state")
    }
}

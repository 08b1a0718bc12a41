//! The record of an unfinished upgrade. It is written before each change that a later run must know about.

use cli::Context;
use kubeadm::NodeRoot;
use records::host_files::UPGRADE_PROGRESS;
use serde::{Deserialize, Serialize};

use crate::work::Phase;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Progress {
    /// The version of Kubernetes that the node is upgraded to.
    pub(crate) kubernetes: String,
    /// The version that containerd is upgraded to, if it is.
    pub(crate) containerd: Option<String>,
    /// Whether kubeadm is installed and the other packages are downloaded, for these versions.
    pub(crate) is_prepared: bool,
    pub(crate) phase: Phase,
    /// Whether this node runs `kubeadm upgrade apply`. That changes the cluster's version half-way through,
    /// so a later run could not tell.
    pub(crate) is_first: bool,
    /// The packages that the administrator had held or locked.
    pub(crate) held_packages: Vec<String>,
    /// The packages that are held only until the upgrade ends.
    pub(crate) temporary_holds: Vec<String>,
    /// Set while the package manager runs.
    pub(crate) is_installing: bool,
    /// The names that /etc/kubernetes/tmp had before the upgrade. They are neither used nor deleted.
    pub(crate) earlier_backups: Vec<String>,
    /// The digest of the node's files when they were last found to have no edits by hand.
    pub(crate) checked_files: Option<String>,
}

impl Progress {
    pub(crate) fn load(root: &NodeRoot) -> cli::Result<Option<Self>> {
        root.load_state(UPGRADE_PROGRESS).context("reading the progress")
    }

    pub(crate) fn store(&self, root: &NodeRoot) -> cli::Result<()> {
        root.store_state(UPGRADE_PROGRESS, self).context("recording the progress")
    }

    pub(crate) fn remove(root: &NodeRoot) -> cli::Result<()> {
        files::remove(&root.path(UPGRADE_PROGRESS)).context(format!("removing {UPGRADE_PROGRESS}"))
    }
}

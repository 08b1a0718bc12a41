//! What a host reports at the login.

use std::net::IpAddr;

use serde::Deserialize;

use crate::reply::{HostResult, Outline};

/// The record of `host.sh state`.
#[derive(Clone, Deserialize)]
pub(crate) struct HostState {
    #[serde(rename = "joined")]
    pub(crate) has_joined: bool,
    /// The CA certificate that the host trusts, in base64.
    pub(crate) ca: String,
    pub(crate) uid: u32,
    #[serde(default, rename = "roll")]
    pub(crate) has_unfinished_roll: bool,
    /// The paths of Bareplane's settings and markers on the host, separated by spaces.
    #[serde(default)]
    pub(super) files: String,
    /// The virtual addresses that the host holds.
    #[serde(default)]
    pub(crate) vips: Vec<IpAddr>,
    /// The API's `HOST:PORT` in the node's kubeconfig; empty without one.
    #[serde(default)]
    pub(crate) endpoint: String,
    /// Some flags of the control plane, each as `POD--NAME=VALUE`, separated by spaces.
    #[serde(default)]
    pub(super) flags: String,
    pub(crate) machine: Option<Machine>,
}

impl HostState {
    /// A login shell may print a banner before the record.
    pub(crate) fn find(result: &HostResult) -> Option<Self> {
        if result.error.is_some() {
            return None;
        }
        let mut lines = result.stdout.as_deref()?.lines();
        serde_json::from_str(lines.find(|line| Outline::parse(line).record == "node-state")?).ok()
    }
}

/// The facts by which a machine is recognised.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub(crate) struct Machine {
    pub(crate) hostname: String,
    /// Without loopback and link-local addresses.
    pub(crate) addresses: Vec<IpAddr>,
    /// Tells running systems apart, also clones of one disk and containers on one kernel.
    instance: String,
    /// The cluster's name in the administrator's kubeconfig; empty without one.
    pub(crate) cluster: String,
}

impl Machine {
    /// An adopted cluster may have kubeadm's default name, or one that no document can have, such as `cluster.local`.
    pub(crate) fn is_of_other_cluster(&self, name: &str) -> bool {
        let is_label = self.cluster.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-');
        is_label && !["", "kubernetes", name].contains(&self.cluster.as_str())
    }

    pub(crate) fn has_address(&self, address: IpAddr) -> bool {
        self.addresses.contains(&address)
    }

    pub(crate) fn short_name(&self) -> String {
        self.hostname.split('.').next().unwrap_or_default().to_lowercase()
    }
}

//! Records of the capacity of networks.

use serde::{Deserialize, Serialize};

/// The capacity and usage of a network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "network-size")]
pub struct NetworkSize {
    /// The field of the platform document, such as `network.pod_cidr`.
    pub network: String,
    /// The network in CIDR notation.
    pub cidr: String,
    /// Number of addresses in the network; null if it does not fit in 63 bits.
    pub addresses: Option<u64>,
    /// Number of addresses that the document assigns; null for pod and service networks.
    pub taken: Option<u64>,
    /// Number of Calico blocks in the network; null if it is not an IP pool.
    pub blocks: Option<u64>,
    /// Maximum number of nodes; null if the network is not an IP pool.
    pub most_nodes: Option<u64>,
    /// Addresses per node if they are divided evenly; null if the network is not an IP pool.
    pub pods_per_node: Option<u64>,
    /// The MTU left for pods, in bytes; null if the network is not an IP pool.
    pub pod_mtu_bytes: Option<u32>,
}

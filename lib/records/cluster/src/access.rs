//! The record of a person's access to a cluster.

use serde::{Deserialize, Serialize};

/// A role that a user or a group has, or a kubeconfig that is still valid and has none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "cluster-access")]
pub struct Access {
    /// The user's name; null for a group of which no kubeconfig is known.
    pub user: Option<String>,
    /// The group through which the role is given; null if it is given to the user.
    pub group: Option<String>,
    /// The role's name; null if there is none.
    pub role: Option<String>,
    /// The binding, as `clusterrolebinding/NAME` or `rolebinding/NAMESPACE/NAME`; null if there is none.
    pub binding: Option<String>,
    /// The end of the last kubeconfig that cluster-kubeconfig has issued for this, in RFC 3339; null if none is valid.
    pub expires_at: Option<String>,
}

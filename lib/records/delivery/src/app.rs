//! Applications, as Argo CD keeps them.

use serde::{Deserialize, Serialize};

/// How an application of Argo CD is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "app")]
pub struct App {
    /// The application.
    pub target: String,
    /// Whether the cluster has what the repository says: `synced`, `out-of-sync`, `unknown`; null if
    /// nobody has compared them yet.
    pub sync: Option<String>,
    /// `healthy`, `progressing`, `degraded`, `suspended`, `missing`, `unknown`; null if nobody has looked yet.
    pub health: Option<String>,
    /// What the cluster was compared with, one of each source: commits, or versions of charts.
    pub revisions: Vec<String>,
    /// How the last sync is: `running`, `terminating`, `succeeded`, `failed`, `error`; null if there was none.
    pub operation: Option<String>,
    /// What keeps it from being well, as far as Argo CD says.
    pub bad_resources: Vec<BadResource>,
    /// Why it will not do: `not_found`, `degraded`, `failed`, `replaced`, `timeout`; null while it may, and once it does.
    pub error: Option<String>,
}

/// An object of an application that is not well.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BadResource {
    /// Its kind, such as `Deployment`.
    pub kind: String,
    /// Its namespace; null if it has none.
    pub namespace: Option<String>,
    /// Its name.
    pub name: String,
    /// What Argo CD says of it; may be empty.
    pub why: String,
}

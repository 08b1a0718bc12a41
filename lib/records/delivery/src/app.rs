//! Records of Argo CD applications.

use serde::{Deserialize, Serialize};

/// The status of an Argo CD application.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "app")]
pub struct App {
    /// The name of the Argo CD application.
    pub target: String,
    /// The sync status: `synced`, `out-of-sync`, `unknown`; null if Argo CD has not yet compared the cluster
    /// with the repository.
    pub sync: Option<String>,
    /// The health status: `healthy`, `progressing`, `degraded`, `suspended`, `missing`, `unknown`; null if
    /// not yet assessed.
    pub health: Option<String>,
    /// The commits or chart versions that the cluster was compared with, one for each source.
    pub revisions: Vec<String>,
    /// The phase of the last sync: `running`, `terminating`, `succeeded`, `failed`, `error`; null if there
    /// was none.
    pub operation: Option<String>,
    /// The resources that Argo CD reports problems with.
    pub bad_resources: Vec<BadResource>,
    /// Error code: `not_found`, `degraded`, `failed`, `replaced`, `timeout`; null while the application may
    /// still succeed, and after it has.
    pub error: Option<String>,
}

/// A resource of an application that has a problem.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BadResource {
    /// The resource's kind, such as `Deployment`.
    pub kind: String,
    /// The resource's namespace; null if it has none.
    pub namespace: Option<String>,
    /// The name of the Kubernetes resource.
    pub name: String,
    /// Argo CD's message about the resource; may be empty.
    pub why: String,
}

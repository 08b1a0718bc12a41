//! Records of image references in Kubernetes manifests and Helm values.

use serde::{Deserialize, Serialize};

/// An image that a pod's container or volume uses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "pod-image")]
pub struct PodImage {
    /// The file that contains the reference.
    pub file: String,
    /// The number of the YAML document in the file, from 1.
    pub document: u32,
    /// The line of the reference, from 1.
    pub line: u32,
    /// The object, such as `Deployment shop/api`; null in Helm values.
    pub object: Option<String>,
    /// The path in the document, such as `spec.template.spec.containers[0]`.
    pub field: String,
    /// The image reference as written; null if none is given here.
    pub image: Option<String>,
    /// The image's registry; null if the reference cannot be parsed.
    pub registry: Option<String>,
    /// The image's repository; null if the reference cannot be parsed.
    pub repository: Option<String>,
    /// The image's tag, or `latest` if it has neither tag nor digest; null if it has only a digest, or uses
    /// the chart's own version.
    pub tag: Option<String>,
    /// The image's digest; null if it has none.
    pub digest: Option<String>,
    /// The effective pull policy: `Always`, `IfNotPresent`, `Never`; null if templates choose it.
    pub pull_policy: Option<String>,
    /// The reason why this pull policy is in effect.
    pub why: String,
}

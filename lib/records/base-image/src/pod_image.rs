//! Images as manifests and Helm values name them.

use serde::{Deserialize, Serialize};

/// An image that a container or a volume of a pod is made of.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "pod-image")]
pub struct PodImage {
    /// The file.
    pub file: String,
    /// The number of the document in it, from 1.
    pub document: u32,
    /// The line the image is named on, from 1.
    pub line: u32,
    /// The object, such as `Deployment shop/api`; null in Helm values.
    pub object: Option<String>,
    /// Its place in the document, such as `spec.template.spec.containers[0]`.
    pub field: String,
    /// The image as it is written; null if it is not named here.
    pub image: Option<String>,
    /// Its registry; null if the name cannot be read.
    pub registry: Option<String>,
    /// Its repository there; null if the name cannot be read.
    pub repository: Option<String>,
    /// Its tag, `latest` if there is neither tag nor digest; null if it has a digest alone, or the chart's
    /// own version.
    pub tag: Option<String>,
    /// Its digest; null if it has none.
    pub digest: Option<String>,
    /// The policy in effect: `Always`, `IfNotPresent`, `Never`; null if templates choose it.
    pub pull_policy: Option<String>,
    /// Why this policy is in effect.
    pub why: String,
}

//! Records of running images and their provenance.

use serde::{Deserialize, Serialize};

/// The image that a container runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "running-image")]
pub struct RunningImage {
    /// The pod, with its namespace.
    pub target: String,
    /// The container's name.
    pub container: String,
    /// The image digest that the container runtime reports: that of an index, of one platform's manifest or
    /// of its config; null if the container is not running.
    pub digest: Option<String>,
    /// Whether the container is ready.
    pub ready: bool,
    /// Whether the container runs the expected image.
    pub pass: bool,
    /// The kubelet's reason why the container is not running, such as `CrashLoopBackOff`; null if it is
    /// running.
    pub why: Option<String>,
}

/// The result of checking that a Deployment or other workload runs an image, and that the image was pushed,
/// scanned and signed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "rollout")]
pub struct Rollout {
    /// The workload, with its namespace.
    pub target: String,
    /// The expected image, by digest.
    #[serde(rename = "ref")]
    pub image: String,
    /// Whether the image was pushed; null if no records were given.
    pub pushed: Option<bool>,
    /// Whether the image passed its scan; null if no records were given.
    pub scanned: Option<bool>,
    /// Whether the image is signed; null if no records were given.
    pub signed: Option<bool>,
    /// Whether all pods run the image; null if the pods were not checked.
    pub running: Option<bool>,
    /// Containers of these pods that run other images and were ignored; null if the pods were not checked.
    pub unjudged: Option<Vec<String>>,
    /// Whether all checks passed.
    pub pass: bool,
    /// Error code: `not_pushed`, `not_scanned`, `not_signed`, `other_image`, `not_found`, `no_pods`, `stuck`,
    /// `timeout`; null if all checks passed.
    pub error: Option<String>,
}

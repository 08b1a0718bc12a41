//! What runs, and where it came from.

use serde::{Deserialize, Serialize};

/// The image a container runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "running-image")]
pub struct RunningImage {
    /// The pod, with its namespace.
    pub target: String,
    /// The container.
    pub container: String,
    /// The image by the digest that the container runtime tells: of an index, of one platform's manifest
    /// or of its config; null if none runs.
    pub digest: Option<String>,
    /// Whether the container is ready.
    pub ready: bool,
    /// Whether it is the image that was asked for.
    pub pass: bool,
    /// Why it does not run, in the kubelet's word, such as `CrashLoopBackOff`; null if it does.
    pub why: Option<String>,
}

/// Whether a deployment, or what else makes pods, runs an image, and what vouches for that image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "rollout")]
pub struct Rollout {
    /// What should run it, with its namespace.
    pub target: String,
    /// The image, by its digest.
    #[serde(rename = "ref")]
    pub image: String,
    /// Whether it was pushed; null if no records were given.
    pub pushed: Option<bool>,
    /// Whether its scan was passed; null if no records were given.
    pub scanned: Option<bool>,
    /// Whether it is signed; null if no records were given.
    pub signed: Option<bool>,
    /// Whether all pods run it; null if nobody has looked.
    pub running: Option<bool>,
    /// Containers of these pods that run other images, and were not judged; null if nobody has looked.
    pub unjudged: Option<Vec<String>>,
    /// Whether all of that holds.
    pub pass: bool,
    /// Why not: `not_pushed`, `not_scanned`, `not_signed`, `other_image`, `not_found`, `no_pods`, `stuck`, `timeout`;
    /// null if it does.
    pub error: Option<String>,
}

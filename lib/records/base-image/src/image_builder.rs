//! What EC2 Image Builder is asked for.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// One request to EC2 Image Builder, complete but for its `clientToken`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "image-builder-request")]
pub struct ImageBuilderRequest {
    /// What it is called in change records: its kind and name, such as `component/harden@3f5a9c1b2d4e`.
    pub name: String,
    /// The operation, such as `CreateComponent`.
    pub operation: String,
    /// Its input, as `--cli-input-json` takes it.
    pub request: Value,
}

//! Records of requests to EC2 Image Builder.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// One request to EC2 Image Builder, complete except for its `clientToken`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "image-builder-request")]
pub struct ImageBuilderRequest {
    /// The resource's kind and name, as in change records, such as `component/harden@3f5a9c1b2d4e`.
    pub name: String,
    /// The operation, such as `CreateComponent`.
    pub operation: String,
    /// The operation's input, in the format of `--cli-input-json`.
    pub request: Value,
}

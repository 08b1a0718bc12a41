//! Records about AWS IAM policies: granted access and least-privilege policies.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A grant that allows a principal to perform an action.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "access")]
pub struct IamAccess {
    /// The principal, such as `role deploy`, or the policy if no principal is known to have it.
    pub who: String,
    /// The action pattern, as written in the policy.
    pub action: String,
    /// The resources, as written in the policy; `*` means all.
    pub resources: Vec<String>,
    /// Whether the grant depends on conditions.
    pub conditional: bool,
    /// The file that contains the grant.
    pub file: String,
    /// The grant's line in the file.
    pub line: u32,
    /// The grant's location in the file, as a JSON pointer.
    pub pointer: String,
}

/// A reduced policy that allows only the actions that were used, or cannot be shown to be unused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "smaller-policy")]
pub struct SmallerPolicy {
    /// The file of the original policy.
    pub file: String,
    /// The original policy's location in the file, as a JSON pointer.
    pub pointer: String,
    /// The reduced policy; null if nothing in the original was used.
    pub policy: Option<Value>,
    /// Action patterns of the original policy that are no longer allowed, except for the actions that are
    /// kept.
    pub denied: Vec<String>,
    /// Actions that are kept because events would not show their use.
    pub unknown: Vec<String>,
}

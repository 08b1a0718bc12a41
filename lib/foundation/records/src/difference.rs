//! The `difference` record, for comparisons of two documents or two responses.

use serde::{Deserialize, Serialize};

/// One field that differs between two documents, or between two responses to the same request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "difference")]
pub struct Difference {
    /// The path of the field, such as `network.mtu`; hosts are indexed by name, as in `hosts[cp1].ip`. For a
    /// response, the topic, row and field, or the line of the sample.
    pub path: String,
    /// The value in the first document, with list items joined by commas; null if it is absent.
    pub before: Option<String>,
    /// The value in the second document, with list items joined by commas; null if it is absent.
    pub after: Option<String>,
}

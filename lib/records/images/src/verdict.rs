//! What a gate says of an image.

use records::Severity;
use serde::{Deserialize, Serialize};

/// Whether an image may go on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "verdict")]
pub struct Verdict {
    /// The image, as the scan named it; null if the scan was cut off before it said so.
    pub target: Option<String>,
    /// The digest of its manifest; null if it has none or the scan did not say.
    pub digest: Option<String>,
    /// Whether it may go on; null if the scan does not tell enough, which `error` explains.
    pub pass: Option<bool>,
    /// Why the scan does not tell enough, in one lower-case word, such as `truncated` or `no_data`; null if it does.
    pub error: Option<String>,
    /// The findings that are too many, too bad or too old.
    pub violations: Vec<Judged>,
    /// Those the policy gives some more time.
    pub in_grace: Vec<Judged>,
    /// Those somebody has taken the responsibility for.
    pub waived: Vec<Judged>,
    /// Those that do not count: below every limit, or without a fix where only the fixable count.
    pub tolerated: u64,
}

/// A finding, and what became of it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Judged {
    /// The vulnerability's best-known name.
    pub check: String,
    /// The package's URL.
    pub purl: String,
    /// How bad it is.
    pub severity: Severity,
    /// The first version without it; null if there is none.
    pub want: Option<String>,
    /// The rule or the reason.
    pub why: String,
    /// Until when this holds, RFC 3339; null if it has no end.
    pub until: Option<String>,
}

//! Records of the vulnerability gate's decisions.

use records::Severity;
use serde::{Deserialize, Serialize};

/// The vulnerability gate's decision for an image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "verdict")]
pub struct Verdict {
    /// The image, as the scan named it; null if the scan was truncated before naming it.
    pub target: Option<String>,
    /// The digest of the image's manifest; null if it has none or the scan did not report it.
    pub digest: Option<String>,
    /// Whether the image passed; null if the scan is inconclusive, which `error` explains.
    pub pass: Option<bool>,
    /// A lower-case error code if the scan is inconclusive, such as `truncated` or `no_data`; otherwise null.
    pub error: Option<String>,
    /// Findings that violate the policy by their number, severity or age.
    pub violations: Vec<EvaluatedFinding>,
    /// Findings that are still within the policy's grace period.
    pub in_grace: Vec<EvaluatedFinding>,
    /// Findings that have a waiver.
    pub waived: Vec<EvaluatedFinding>,
    /// Number of findings that do not count: those below every limit, and those without a fix if only fixable
    /// ones count.
    pub tolerated: u64,
    /// The violations by package, the most severe first.
    #[serde(default)]
    pub upgrades: Vec<PackageUpgrade>,
}

/// The violations of one package, and the version that fixes them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PackageUpgrade {
    /// The package's name.
    pub package: String,
    /// The installed version.
    pub current: String,
    /// The lowest version that has all fixes; null if there is no fix.
    pub want: Option<String>,
    /// The highest severity of its violations.
    pub severity: Severity,
    /// Number of its violations.
    pub violations: u64,
    /// Number of these that no version fixes.
    pub unfixed: u64,
}

/// A finding with the policy's decision about it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(rename = "Judged"))]
pub struct EvaluatedFinding {
    /// The vulnerability's best-known ID.
    pub check: String,
    /// The package URL of the affected package.
    pub purl: String,
    /// The vulnerability's severity.
    pub severity: Severity,
    /// The first fixed version; null if there is none.
    pub want: Option<String>,
    /// The policy rule, or the reason for the decision.
    pub why: String,
    /// Expiry time of the decision, RFC 3339; null if it does not expire.
    pub until: Option<String>,
}

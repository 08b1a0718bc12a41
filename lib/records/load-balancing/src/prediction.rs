//! Predictions: how long clients will miss the address when something breaks.

use serde::{Deserialize, Serialize};

/// The outage one fault will cause, computed before it happens.
///
/// It is the time until another balancer holds the address; a client sees
/// its own connection set-up on top.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "prediction")]
pub struct Prediction {
    /// What breaks on the balancer that holds the address: `keepalived-stopped`,
    /// `keepalived-killed`, `haproxy-killed`, `haproxy-hung`, `host-killed`, `carrier`,
    /// `partition`, `failback`, `reload`, `api-killed`, `api-silent`, `api-500`; and the two
    /// ways VRRP moves an address, `graceful` and `silent`.
    pub case: String,
    /// The shortest outage, milliseconds.
    pub min_ms: u32,
    /// The longest outage, milliseconds; null if it has no end.
    pub max_ms: Option<u32>,
    /// Whether what was read does not tell: then it is anything from 0 on. Missing if it does.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unknown: bool,
    /// How both are computed, with the numbers of this set-up.
    pub formula: String,
    /// Where the time goes, in one sentence.
    pub why: String,
    /// What becomes of the address; missing where only timers are known, not nodes.
    #[serde(flatten)]
    pub fate: Option<Fate>,
}

/// Who holds an address when something breaks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Fate {
    /// The virtual addresses that move together.
    pub vips: Vec<String>,
    /// The balancer that breaks, or comes back; null if it is none of them.
    pub node: Option<String>,
    /// The balancers that hold the address before; null if what was read does not tell.
    pub holders_before: Option<Vec<String>>,
    /// The balancers that hold it after; null if what was read does not tell.
    pub holders_after: Option<Vec<String>>,
    /// What new connections suffer that meet a lost API server, while all others are
    /// served; null if none does.
    pub partial: Option<Partial>,
}

/// A fault that only some new connections meet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Partial {
    /// One in so many meets it; null if that depends on the load.
    pub one_in: Option<u32>,
    /// How long such a connection waits for another server, milliseconds; null if it fails.
    pub wait_ms: Option<u32>,
    /// The shortest time until haproxy has taken the server out, milliseconds.
    pub until_min_ms: u32,
    /// The longest, milliseconds; null if it has no end.
    pub until_max_ms: Option<u32>,
}

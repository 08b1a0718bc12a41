//! Records of predicted outages of a virtual address.

use serde::{Deserialize, Serialize};

/// The predicted outage for one kind of fault.
///
/// The outage lasts until another balancer holds the address. A client's connection setup adds to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "prediction")]
pub struct Prediction {
    /// The fault on the balancer that holds the address: `keepalived-stopped`, `keepalived-killed`,
    /// `haproxy-killed`, `haproxy-hung`, `host-killed`, `carrier`, `partition`, `failback`, `reload`,
    /// `api-killed`, `api-silent`, `api-500`; or one of the two kinds of VRRP failover, `graceful` and
    /// `silent`. `api-down` is the outage of applications while no API server responds.
    pub case: String,
    /// The shortest outage, in milliseconds.
    pub min_ms: u32,
    /// The longest outage, in milliseconds; null if it is unbounded.
    pub max_ms: Option<u32>,
    /// Whether the input is insufficient for a prediction, so that any outage from 0 up is possible. Omitted
    /// if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unknown: bool,
    /// The formula for both bounds, with this configuration's values.
    pub formula: String,
    /// The cause of the delay, in one sentence.
    pub why: String,
    /// The fault's effect on the address; omitted if only timers are known, not nodes.
    #[serde(flatten)]
    pub fate: Option<FailoverOutcome>,
}

/// The holders of a virtual address before and after a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(rename = "Fate"))]
pub struct FailoverOutcome {
    /// The virtual addresses that move together.
    pub vips: Vec<String>,
    /// The balancer that fails or recovers; null if the fault is not on a balancer.
    pub node: Option<String>,
    /// The balancers that hold the address before the fault; null if the input does not determine them.
    pub holders_before: Option<Vec<String>>,
    /// The balancers that hold the address after the fault; null if the input does not determine them.
    pub holders_after: Option<Vec<String>>,
    /// The effect on new connections that are routed to a failed API server while all others are served; null
    /// if there are none.
    pub partial: Option<PartialOutage>,
}

/// An outage that affects only some new connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(rename = "Partial"))]
pub struct PartialOutage {
    /// One in this many connections is affected; null if that depends on the load.
    pub one_in: Option<u32>,
    /// Time that an affected connection waits for another server, in milliseconds; null if it fails.
    pub wait_ms: Option<u32>,
    /// The shortest time until haproxy marks the server down, in milliseconds.
    pub until_min_ms: u32,
    /// The longest time until haproxy marks the server down, in milliseconds; null if it is unbounded.
    pub until_max_ms: Option<u32>,
}

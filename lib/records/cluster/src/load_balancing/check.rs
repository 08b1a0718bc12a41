//! Records of a balancer's health checks.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

/// The result of checking whether this node can serve its clients.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "vip-check")]
pub struct VipCheck {
    /// Time at which the node's health was checked.
    pub time: String,
    /// Whether the node is healthy.
    pub ok: bool,
    /// The deciding check and the phase in which it failed, such as `local:connect`; null if healthy.
    pub reason: Option<String>,
    /// The lower-case error code of the check named in `reason`, such as `refused`; null if healthy.
    pub error: Option<String>,
    /// The virtual address that was checked; null if none was.
    pub vip: Option<CheckedVip>,
    /// The individual checks, in order of precedence.
    pub checks: Vec<Check>,
    /// Total duration of all health checks, in milliseconds.
    pub elapsed_ms: f64,
}

/// A virtual address, and whether this node holds it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CheckedVip {
    /// The virtual IP address that was checked.
    pub addr: IpAddr,
    /// Whether an interface of this node has the address.
    pub local: bool,
}

/// One check of a [`VipCheck`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Check {
    /// The check's name: `local`, `url-2`, `vip`, `haproxy`, `process`, `maintenance`, `track-file`, or
    /// `self` if no check could run.
    pub name: String,
    /// The requested URL; null if the check has none.
    pub url: Option<String>,
    /// Whether the check passed.
    pub ok: bool,
    /// The phase in which the check ended: `connect`, `tls`, `http` or `body` for a URL; `connect`, `answer`
    /// or `servers` for a balancer; null for other checks.
    pub phase: Option<String>,
    /// The HTTP status; null if none was read.
    pub http_status: Option<u16>,
    /// Number of servers that the balancer sends sessions to; null if not queried or not reported.
    pub servers_up: Option<u32>,
    /// Duration of the check, in milliseconds.
    pub elapsed_ms: f64,
    /// A lower-case error code, such as `refused`; null if the check passed.
    pub error: Option<String>,
    /// The underlying error message; null if there is none.
    pub error_text: Option<String>,
    /// Whole days until the server's certificate expires, negative afterwards; null if none was seen.
    pub cert_days_left: Option<i64>,
}

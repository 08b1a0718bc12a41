//! Records of failover drills, which inject a fault and measure its effect on clients.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The steps that a drill would take.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "drill-plan")]
pub struct DrillPlan {
    /// The name of the fault scenario that the drill would run.
    pub scenario: String,
    /// The virtual IP address whose failover the drill measures.
    pub vip: String,
    /// The nodes that currently hold the address; null if no nodes were named or one could not be queried.
    pub holders: Option<Vec<String>>,
    /// The node that the commands target; null if there is none.
    pub node: Option<String>,
    /// The command that runs before measuring, as a list of arguments; null if there is none.
    pub prepare: Option<Vec<String>>,
    /// The command that injects the fault, as a list of arguments; null if there is no fault.
    pub inject: Option<Vec<String>>,
    /// The command that repairs the fault, as a list of arguments; null if none is needed.
    pub heal: Option<Vec<String>>,
    /// The predicted outage; null if there is no prediction.
    pub predicted_ms: Option<PredictedMs>,
}

/// Bounds of a predicted outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PredictedMs {
    /// The shortest outage, in milliseconds.
    pub min: u32,
    /// The longest outage, in milliseconds; null if it is unbounded.
    pub max: Option<u32>,
}

/// One run of a drill. Times are relative to the start of the command that injects the fault.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "drill-run")]
pub struct DrillRun {
    /// The name of the fault scenario of this run.
    pub scenario: String,
    /// The number of the run, from 1.
    pub run: u32,
    /// The node in which the fault was injected; null if the commands target none.
    pub node: Option<String>,
    /// The largest gap between successful responses that ended after the fault, or was still open when the
    /// run ended, in milliseconds.
    pub outage_ms: f64,
    /// The largest gap before the fault, in milliseconds. It is due to the measuring host and the request
    /// rate.
    pub baseline_gap_ms: f64,
    /// Start time of the first failed request, in milliseconds; null if none failed.
    pub first_fail_ms: Option<f64>,
    /// Time of the first successful response after the last failure, in milliseconds; null if none failed or
    /// none succeeded afterwards.
    pub recover_ms: Option<f64>,
    /// Number of requests in the run.
    pub requests: u64,
    /// Number of failed requests, including those before the fault.
    pub failed: u64,
    /// Number of requests that timed out or were rejected before the fault. If there are any, the system was
    /// unhealthy at the start.
    pub failed_before: u64,
    /// Number of failures by cause: timeout, refused, reset, eof, unreachable, certificate, tls, garbled,
    /// status, local or other.
    pub errors: BTreeMap<String, u64>,
    /// The nodes that held the address before the fault; null if unknown.
    pub holders_before: Option<Vec<String>>,
    /// The nodes that held the address at the end, before the repair; null if unknown.
    pub holders_after: Option<Vec<String>>,
    /// Number of times that the address moved from one sole holder to another; null if no nodes were named.
    pub moves: Option<u32>,
    /// Time for which two or more nodes held the address in consecutive samples, in milliseconds; null if no
    /// nodes were named.
    pub duplicate_ms: Option<f64>,
    /// The outcome of long-lived connections; null if there were none.
    pub long_lived: Option<LongLivedConnections>,
    /// The largest delay of a request behind its schedule, in milliseconds. Above 20 the results are
    /// unreliable.
    pub client_late_ms_max: f64,
    /// Duration of the command that injected the fault, in milliseconds.
    pub inject_ms: f64,
    /// Whether the system was healthy again after the repair.
    pub healed: bool,
}

/// The outcome of the connections that stayed open during a drill.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(rename = "LongLived"))]
pub struct LongLivedConnections {
    /// Number of connections that still responded at the end.
    pub alive: u32,
    /// Number of connections that were reset or closed.
    pub reset: u32,
    /// Number of connections that were waiting for a response at the end.
    pub hung: u32,
    /// Time at which the last reset or closed connection was detected, in milliseconds; null if there were
    /// none.
    pub notice_ms_max: Option<f64>,
}

/// The summary of all runs of a drill.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "drill")]
pub struct Drill {
    /// The name of the fault scenario that the drill ran.
    pub scenario: String,
    /// Number of completed runs.
    pub runs: u32,
    /// The outage, in milliseconds; null if no run completed.
    pub outage_ms: Option<Spread>,
    /// Failed requests per run; null if no run completed.
    pub failed: Option<Spread>,
    /// The longest time for which two nodes held the address, in milliseconds; null if unknown.
    pub duplicate_ms_max: Option<f64>,
    /// The predicted outage; null if there is no prediction.
    pub predicted_ms: Option<PredictedMs>,
    /// Whether the median outage is within the prediction, allowing for the tolerance; null if either is
    /// missing.
    pub prediction_met: Option<bool>,
    /// Whether every run met every objective; null if none was set or no run completed.
    pub objective_met: Option<bool>,
    /// Error code: objective, not-healed, not-settled, not-injected or interrupted; null on success.
    pub error: Option<String>,
}

/// The minimum, median and maximum of a measurement over several runs.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Spread {
    /// The smallest measurement of all runs.
    pub min: f64,
    /// The middle value, or the mean of the two middle values.
    pub median: f64,
    /// The largest measurement of all runs.
    pub max: f64,
}

/// One request of a drill, as `--raw` writes it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "drill-request")]
pub struct DrillRequest {
    /// The number of the run, from 1.
    pub run: u32,
    /// The request's start time, in milliseconds after the first request.
    pub begun_ms: f64,
    /// The request's delay behind its schedule, in milliseconds.
    pub late_ms: f64,
    /// Time from the start to the response or failure, in milliseconds.
    pub elapsed_ms: f64,
    /// The HTTP status; null if none was read.
    pub status: Option<u16>,
    /// The cause of failure, as in `errors` of a run; null on success.
    pub error: Option<String>,
}

/// The requests to the Kubernetes API during a command or a period, and how many of them failed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "drill-observation")]
pub struct DrillObservation {
    /// The URL of the API server in the kubeconfig, at the start.
    pub server: String,
    /// The duration of the command or the period, in milliseconds.
    pub elapsed_ms: f64,
    /// The number of requests of all clients.
    pub requests: u64,
    /// The number of those requests that failed.
    pub failed: u64,
    /// The longest gap of any client, in milliseconds.
    pub longest_gap_ms: f64,
    /// The counts of each client.
    pub clients: Vec<ObservingClient>,
    /// The command's exit status, as a shell reports it; null without a command.
    pub command_status: Option<u8>,
    /// The first that applies of `failed-requests`, `interrupted`, `command-failed` and `not-cleaned`; null
    /// if none does.
    pub error: Option<String>,
    /// The counts of each application's URL, which the totals above leave out; absent without one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub applications: Vec<ObservingClient>,
}

/// The counts of one client of an observation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ObservingClient {
    /// The client's name: `new-connection`, `kept-connection`, or an application's URL.
    pub client: String,
    /// The number of its requests.
    pub requests: u64,
    /// The number of those requests that failed.
    pub failed: u64,
    /// The number of failed requests for each cause.
    pub errors: BTreeMap<String, u64>,
    /// The number of times that it sent a request again because the response had `Retry-After`.
    pub retries: u64,
    /// The number of acknowledged writes that a later read returned.
    pub verified_writes: u64,
    /// The longest time without a successful response, in milliseconds. It includes the pause between two
    /// requests.
    pub longest_gap_ms: f64,
    /// The start of that gap, in RFC 3339.
    pub longest_gap_time: String,
}

/// A request that failed during an observation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "drill-failed-request")]
pub struct DrillFailedRequest {
    /// The client's name: `new-connection`, `kept-connection`, or an application's URL.
    pub client: String,
    /// The kind of request: `read` or `write`.
    pub operation: String,
    /// The request's start, in RFC 3339.
    pub time: String,
    /// The request's start, in milliseconds after that of the observation.
    pub begun_ms: f64,
    /// Time from the start to the failure, in milliseconds.
    pub elapsed_ms: f64,
    /// The cause, such as `timeout`, `refused`, `server-error`, `throttled` or `lost-write`.
    pub error: String,
    /// The message of the server or the operating system.
    pub why: String,
}

//! Record types of the commands that inspect and test the API's load balancers.
//!
//! The main types are [`LbServer`] for haproxy, [`Vip`] and [`VrrpEvent`] for keepalived, [`VipCheck`] for
//! health checks, and [`Prediction`] and [`Drill`] for predicted and measured outages. Their serialized form
//! is a public format, and their doc comments are the descriptions in the JSON Schemas.

mod balancer;
mod check;
mod drill;
mod host_drill;
mod prediction;
mod vrrp;

pub use balancer::{LbServer, LbWorker, ServerStatus, WorkerRole};
pub use check::{Check, CheckedVip, VipCheck};
pub use drill::{
    Drill, DrillFailedRequest, DrillObservation, DrillPlan, DrillRequest, DrillRun, LongLivedConnections,
    ObservingClient, PredictedMs, Spread,
};
pub use host_drill::{DrillHost, HostDrillClient};
pub use prediction::{FailoverOutcome, PartialOutage, Prediction};
pub use vrrp::{
    CheckFile, Vip, VipHolder, VipVerdict, VrrpEntry, VrrpEvent, VrrpScope, VrrpState, VrrpStates,
};

//! Balancers: their servers, who holds an address, outages.

mod balancer;
mod check;
mod drill;
mod prediction;
mod vrrp;

pub use balancer::{LbServer, LbWorker, ServerStatus, WorkerRole};
pub use check::{Check, CheckedVip, VipCheck};
pub use drill::{Drill, DrillPlan, DrillRequest, DrillRun, LongLived, PredictedMs, Spread};
pub use prediction::{Fate, Partial, Prediction};
pub use vrrp::{
    CheckFile, Vip, VipHolder, VipVerdict, VrrpEntry, VrrpEvent, VrrpScope, VrrpState, VrrpStates,
};

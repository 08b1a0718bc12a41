//! What commands share that measure machines: whom to ask, many at once, and
//! the form the answers take.
//!
//! A command flattens [`Targets`] and [`Shown`] into its arguments, and reads
//! one target at a time:
//!
//! ```no_run
//! # use metric_options::{Job, Reading, Shown, Targets, measure};
//! # use monitoring_records::Metric;
//! # fn look(targets: &Targets, shown: &Shown, look: &cli::RunContext, out: &mut cli::Out) -> cli::Result {
//! let machines = targets.all(|host| host.ip.map(|ip| ip.to_string()))?;
//! let job = Job { source: "snmp", help: &[("uptime_seconds", "Time since the machine started.")] };
//! measure(&job, &machines, targets.jobs, shown, look, out, |machine| {
//!     let uptime = Metric::of("uptime_seconds", Some(17.0), "s", [("id", machine.address.clone())]);
//!     Reading { metrics: vec![uptime], requests: 1, ..Reading::default() }
//! })
//! # }
//! ```

mod group;
mod measure;
mod reading;
mod shown;
mod targets;

pub use group::one_of;
pub use measure::{Job, measure};
pub use reading::Reading;
pub use shown::Shown;
pub use targets::{Target, Targets};

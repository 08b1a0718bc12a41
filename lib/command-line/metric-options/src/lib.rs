//! Shared code of the commands that scrape metrics from hosts and BMCs: target selection, a login for
//! each target, concurrent scraping, and output formats.
//!
//! A command flattens [`ScrapeTargetArgs`] and [`MetricOutputArgs`] into its arguments, and passes
//! [`scrape_all`] a function that reads one target:
//!
//! ```no_run
//! # use metric_options::{ScrapeJob, Reading, MetricOutputArgs, ScrapeTargetArgs, scrape_all};
//! # use monitoring_records::Metric;
//! # fn example(targets: &ScrapeTargetArgs, output: &MetricOutputArgs, ctx: &cli::RunContext, out: &mut cli::Out) -> cli::Result {
//! let hosts = targets.resolve(|host| host.ip.map(|ip| ip.to_string()))?;
//! let job = ScrapeJob { source: "snmp", help: &[("uptime_seconds", "Time since the machine started.")] };
//! scrape_all(&job, &hosts, targets.jobs, output, ctx, out, |host| {
//!     let uptime = Metric::new("uptime_seconds", Some(17.0), "s", [("id", host.address.clone())]);
//!     Reading { metrics: vec![uptime], requests: 1, ..Reading::default() }
//! })
//! # }
//! ```

mod group;
mod logins;
mod output;
mod page;
mod reading;
mod scrape;
mod server;
mod targets;

pub use group::choice_parser;
pub use logins::{SnmpLogin, TargetLogin, TargetTrust};
pub use output::MetricOutputArgs;
pub use reading::{Reading, login_failure};
pub use scrape::{ScrapeJob, scrape_all};
pub use targets::{ScrapeTarget, ScrapeTargetArgs};

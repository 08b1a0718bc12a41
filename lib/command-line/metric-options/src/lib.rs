//! Shared code of the commands that scrape metrics from hosts and BMCs: target selection, a login for
//! each target, concurrent scraping, and output formats.
//!
//! A command flattens [`ScrapeTargetArgs`] and [`MetricOutputArgs`] into its arguments, and passes
//! [`ScrapeJob::scrape_all`] a function that reads one target.

mod group;
mod logins;
mod output;
mod page;
mod reading;
mod scrape;
mod targets;

pub use group::choice_parser;
pub use logins::{SnmpLogin, TargetLogin, TargetTrust};
pub use output::MetricOutputArgs;
pub use reading::{Reading, login_failure};
pub use scrape::ScrapeJob;
pub use targets::{ScrapeTarget, ScrapeTargetArgs};

//! The options and the output of the commands that scrape metrics from hosts and BMCs.
//!
//! A command flattens [`ScrapeTargetArgs`] and [`MetricOutputArgs`] into its arguments, and passes
//! [`ScrapeJob::scrape_all`] a function that reads one target.

mod group;
mod output;
mod page;
mod scrape;
mod targets;

pub use group::choice_parser;
pub use output::MetricOutputArgs;
pub use scrape::ScrapeJob;
pub use scraping::logins::{SnmpLogin, TargetLogin, TargetTrust};
pub use scraping::{Reading, ScrapeTarget, login_failure};
pub use targets::ScrapeTargetArgs;

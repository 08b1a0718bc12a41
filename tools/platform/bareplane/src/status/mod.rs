//! Checks all areas of the platform in parallel, within a deadline.
//!
//! `host` runs the checks of one host. `probes` starts it on all, runs the local checks, and has `output` validate them.
//! `cluster`, `services` and their siblings turn that into a `Report` for each area, and `render` prints the reports.
//! `monitor` does the same on one host, and sends what `problems` makes of the reports to Zabbix. `check_result` sends
//! the findings of any other command; both remember problems in a `tracker`, and speak the protocol in `zabbix`.

mod backups;
mod causes;
pub(crate) mod check_result;
mod cluster;
mod components;
mod connection;
mod curl;
mod effects;
mod facts;
mod hardening;
mod heartbeat;
pub(crate) mod host;
mod http;
mod line;
mod missed;
pub(crate) mod monitor;
mod operation;
mod output;
mod page;
mod probes;
mod problems;
mod redundancy;
mod render;
mod report;
mod services;
mod sites;
#[cfg(test)]
mod tests;
mod tracker;
mod watchdog;
mod workloads;
mod zabbix;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use cli::{Answer, Out, Result};
use platform::Platform;
use records::Status;

use crate::Format;
use crate::remote::RemoteArgs;
use probes::Probes;
use report::Report;

const BASE_TIMEOUT: Duration = Duration::from_secs(3);
/// The number of hosts for which the default timeout grows by a second.
const HOSTS_PER_SECOND: usize = 25;

#[derive(Debug, clap::Args)]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    /// Check the consumer groups of this pipeline document by its limits; may be repeated
    #[arg(long, value_name = "FILE")]
    pipeline: Vec<PathBuf>,
    /// Time limit for the whole run [default: 3s, and 1s more for every 25 hosts]
    #[arg(long, value_name = "TIME")]
    timeout: Option<cli::Duration>,
}

/// The part of the platform that a survey judges.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope<'a> {
    Everything,
    /// The problems of this host alone.
    Host(&'a str),
    /// The problems of the whole cluster, as this control plane sees them.
    Cluster(&'a str),
}

/// Everything that the areas are judged by.
struct Survey<'a> {
    args: &'a StatusArgs,
    platform: &'a Platform,
    probes: &'a Probes,
    scope: Scope<'a>,
}

impl Survey<'_> {
    fn reports(&self) -> Vec<Report> {
        let areas = [
            cluster::hosts,
            cluster::balancers,
            cluster::etcd,
            cluster::nodes,
            cluster::certificates,
            services::hardware,
            services::monitoring,
            services::logs,
            services::kafka,
            workloads::rollouts,
        ];
        let mut reports: Vec<_> = areas.iter().map(|judge| judge(self)).collect();
        reports.extend([sites::urls(self), sites::pipelines(self)].into_iter().flatten());
        components::add_findings(self, &mut reports);
        reports
    }
}

pub(crate) fn run(args: &StatusArgs, format: Format, out: &mut Out) -> Result {
    let started_at = Instant::now();
    let platform = args.remote.document()?;
    let default_timeout =
        BASE_TIMEOUT + Duration::from_secs((platform.hosts.len() / HOSTS_PER_SECOND) as u64);
    let timeout = args.timeout.map_or(default_timeout, Duration::from);
    let probes = Probes::run(args, &platform, timeout.saturating_sub(started_at.elapsed()))?;
    let reports = Survey { args, platform: &platform, probes: &probes, scope: Scope::Everything }.reports();
    render::print(&platform, &reports, format, out)?;
    Ok(Answer::from(is_healthy(&reports)))
}

fn is_healthy(reports: &[Report]) -> bool {
    reports.iter().all(|report| !matches!(report.status(), Status::Fail | Status::Unknown))
}

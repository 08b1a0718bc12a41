//! The subcommand `components`: the control plane, etcd and haproxy of this host, which only it can ask.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Instant;

use cli::{Context, Error, Input, StateArgs};
use cluster_records::subject::{self, Subject};
use http_client::{Response, Trust};
use kube_options::KubeconfigArgs;
use kubernetes::{Client, Config};
use platform::{Flags, Host, Role};
use records::Finding;

use crate::checks::{no_response, warning};
use crate::rates::Limit::{Failures, PerMinute, Slower};
use crate::rates::{RateRule, Rates, samples};

const DEFAULT_ETCD_METRICS_PORT: u16 = 2381;
const MAX_PAGE_BYTES: u64 = 64 << 20;
const GROWTH_HORIZON_MINUTES: f64 = 240.0;

pub(crate) const CLIENT_ERRORS: RateRule = RateRule::new(
    "client-errors",
    "rest_client_requests_total",
    Failures(|s| s.label("code").starts_with('5')),
    "requests to the API",
);
const API_SERVER: &[RateRule] = &[
    RateRule::new(
        "api-errors",
        "apiserver_request_total",
        Failures(|s| s.label("code").starts_with('5')),
        "requests",
    ),
    RateRule::new(
        "api-latency",
        "apiserver_request_sli_duration_seconds_bucket",
        Slower(1.0),
        "requests for one object",
    )
    .of(|s| {
        ["GET", "POST", "PUT", "PATCH", "APPLY", "DELETE"].contains(&s.label("verb"))
            && ["", "status"].contains(&s.label("subresource"))
    }),
    RateRule::new(
        "api-terminations",
        "apiserver_request_terminations_total",
        PerMinute(60.0),
        "requests that it refused or cut off",
    ),
    RateRule::new(
        "aggregated-api-errors",
        "aggregator_unavailable_apiservice_total",
        PerMinute(0.5),
        "outages of aggregated APIs",
    ),
    // etcd measures this itself only with --metrics=extensive.
    RateRule::new("etcd-latency", "etcd_request_duration_seconds_bucket", Slower(0.15), "requests to etcd")
        .of(|s| !s.label("operation").starts_with("list")),
    CLIENT_ERRORS,
];
const SCHEDULER: &[RateRule] = &[
    RateRule::new(
        "scheduling-errors",
        "scheduler_schedule_attempts_total",
        Failures(|s| s.label("result") == "error"),
        "attempts to place a pod",
    ),
    CLIENT_ERRORS,
];
const SERVER_FAULTS: [&str; 7] = [
    "DataLoss",
    "DeadlineExceeded",
    "FailedPrecondition",
    "Internal",
    "ResourceExhausted",
    "Unavailable",
    "Unknown",
];
const ETCD: &[RateRule] = &[
    RateRule::new(
        "etcd-fsync",
        "etcd_disk_wal_fsync_duration_seconds_bucket",
        Slower(0.5),
        "writes to the disk",
    ),
    RateRule::new("etcd-commit", "etcd_disk_backend_commit_duration_seconds_bucket", Slower(0.25), "commits"),
    RateRule::new(
        "etcd-peers",
        "etcd_network_peer_round_trip_time_seconds_bucket",
        Slower(0.15),
        "round trips to peers",
    ),
    // A watch that its client ends counts as unavailable.
    RateRule::new(
        "etcd-errors",
        "grpc_server_handled_total",
        Failures(|s| SERVER_FAULTS.contains(&s.label("grpc_code"))),
        "requests",
    )
    .of(|s| s.label("grpc_type") == "unary"),
    RateRule::new("etcd-proposals", "etcd_server_proposals_failed_total", PerMinute(5.0), "failed proposals"),
    RateRule::new("etcd-elections", "etcd_server_leader_changes_seen_total", PerMinute(0.25), "elections"),
];

#[derive(clap::Args)]
pub(crate) struct ComponentsArgs {
    #[command(flatten)]
    cluster: KubeconfigArgs,
    /// This machine's name in the platform document [default: its hostname]
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
    #[command(flatten)]
    state: StateArgs,
    /// Time limit for each component
    #[arg(long, value_name = "DURATION", default_value = "5s")]
    timeout: cli::Duration,
    /// The platform document; standard input if `-`
    #[arg(default_value = "-")]
    file: Input,
}

struct Survey<'a> {
    args: &'a ComponentsArgs,
    host: &'a Host,
    rates: Rates,
    findings: Vec<Finding>,
}

pub(crate) fn check(args: &ComponentsArgs) -> cli::Result<Vec<Finding>> {
    let platform = args.file.parse_document(platform::parse)?;
    let name = cli::host_name(args.host.as_deref())?;
    let unknown = || {
        Error::invalid(format!("reading {}", args.file), format!("no host is called {name}"))
            .hint("use --host")
    };
    let host = platform.host(&name).ok_or_else(unknown)?;
    let mut survey = Survey { args, host, rates: Rates::load(&args.state), findings: Vec::new() };

    if host.has_role(Role::ControlPlane) {
        let config = args.cluster.config()?;
        let cluster = &platform.cluster;
        survey.check_server(
            "kube-apiserver",
            &config,
            host.addresses(),
            platform.network.api_port,
            API_SERVER,
        );

        // These two sign their own certificates, which exist only in their memory. The requests stay on this host.
        let config = config.with_trust(Trust::Insecure);
        for (component, flags, port, rules) in [
            ("kube-scheduler", &cluster.scheduler.flags, 10259, SCHEDULER),
            ("kube-controller-manager", &cluster.controller_manager.flags, 10257, &[CLIENT_ERRORS]),
        ] {
            let port = flags.get("secure-port").and_then(|port| port.parse().ok()).unwrap_or(port);
            survey.check_server(component, &config, local_addresses(host), port, rules);
        }
    }

    if args.state.path().is_some() && maintenance::identify::etcd_hosts(&platform).contains(&host) {
        survey.check_etcd(&platform.cluster.etcd.flags)?;
    }

    if host.has_role(Role::Lb)
        && let Some(balancing) = &platform.load_balancing
    {
        let response = balancer::haproxy::Socket::new(&balancing.stats_socket)
            .execute("show stat typed", survey.deadline());
        if let Some((_, statistics)) = survey.first_response("haproxy", [response].into_iter()) {
            survey.findings.extend(crate::proxies::check(&host.name, &statistics, &mut survey.rates));
        }
    }

    survey.rates.save(&args.state);
    Ok(survey.findings)
}

fn local_addresses(host: &Host) -> impl Iterator<Item = IpAddr> {
    [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()].into_iter().chain(host.addresses())
}

impl Survey<'_> {
    fn deadline(&self) -> Instant {
        Instant::now() + *self.args.timeout
    }

    /// Returns the component's name in findings and the first page, or reports the first error.
    fn first_response(
        &mut self,
        component: &str,
        mut attempts: impl Iterator<Item = Result<String, impl std::fmt::Display>>,
    ) -> Option<(String, String)> {
        let target =
            Subject::Component { component: subject::Component::Pod(component), host: &self.host.name }
                .to_string();
        let first_error = match attempts.next()? {
            Ok(page) => return Some((target, page)),
            Err(error) => error,
        };
        if let Some(page) = attempts.find_map(Result::ok) {
            return Some((target, page));
        }

        self.findings.push(no_response(&target, format!("it does not respond: {first_error}")));
        None
    }

    fn check_server(
        &mut self,
        component: &str,
        config: &Config,
        addresses: impl Iterator<Item = IpAddr>,
        port: u16,
        rules: &[RateRule],
    ) {
        // Without earlier readings the metrics, which are megabytes, say nothing.
        let path = if self.args.state.path().is_some() { "/metrics" } else { "/healthz" };
        let deadline = self.deadline();
        let fetch = |address| {
            Client::new(&config.with_server(&format!("https://{}", SocketAddr::new(address, port))))?
                .metrics(path, deadline)
        };
        if let Some((target, page)) = self.first_response(component, addresses.map(fetch)) {
            self.findings.extend(self.rates.judge(&target, &page, rules));
        }
    }

    fn check_etcd(&mut self, flags: &Flags) -> cli::Result<()> {
        let client = http_client::Client::new(&http_client::Options::default()).context("asking etcd")?;
        let deadline = self.deadline();
        let port = flags
            .get("listen-metrics-urls")
            .and_then(|urls| urls.rsplit(':').next()?.parse().ok())
            .unwrap_or(DEFAULT_ETCD_METRICS_PORT);
        let fetch = |address| {
            let response =
                client.get(&format!("http://{}/metrics", SocketAddr::new(address, port)), deadline);
            response.and_then(Response::error_for_status)?.text(MAX_PAGE_BYTES)
        };

        if let Some((target, page)) = self.first_response("etcd", local_addresses(self.host).map(fetch)) {
            self.findings.extend(self.rates.judge(&target, &page, ETCD));
            self.findings.extend(check_growth(&target, &page, &mut self.rates));
        }
        Ok(())
    }
}

fn check_growth(target: &str, page: &str, rates: &mut Rates) -> Option<Finding> {
    let gauge = |metric| samples(page, metric).next().map(|sample| sample.value);
    let size = gauge("etcd_mvcc_db_total_size_in_bytes")?;
    let quota = gauge("etcd_server_quota_backend_bytes")?;
    let (growth, minutes) =
        rates.increase(format!("{target} size"), size).filter(|(growth, _)| *growth > 0.0)?;
    let minutes_left = (quota - size).max(0.0) * minutes / growth;
    if minutes_left < GROWTH_HORIZON_MINUTES {
        Some(warning("etcd-growth", target, format!("it will reach its quota in {minutes_left:.0} min")))
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn growth_is_extrapolated_to_the_quota() {
        let mut rates = Rates::default();
        let warnings = [(0.0, 100), (60.0, 101), (120.0, 200)].map(|(now, size)| {
            rates.advance(now);
            let page =
                format!("etcd_mvcc_db_total_size_in_bytes {size}\netcd_server_quota_backend_bytes 1000\n");
            check_growth("etcd", &page, &mut rates).map(|finding| finding.why)
        });
        assert_eq!(warnings, [None, None, Some("it will reach its quota in 16 min".to_owned())]);
    }
}

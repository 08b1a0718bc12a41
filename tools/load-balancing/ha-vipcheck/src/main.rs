//! Tells keepalived whether this node can serve the virtual IP.
//!
//! It checks the API through the local haproxy (`--url`), haproxy's own view of its
//! servers (`--haproxy-socket`), haproxy's processes (`--pidfile`) and a
//! maintenance file (`--maintenance-file`). It prints one record with the result. A
//! refused connection or a timeout means not healthy: status 1.
//!
//! To check a URL, and to take a node out of service with a maintenance file:
//!
//! ```console
//! $ ha-vipcheck --url http://127.0.0.1:1/readyz
//! {"record":"vip-check","time":"[..]","ok":false,"reason":"local:connect","error":"refused",[..]}
//! $ touch maintenance
//! $ ha-vipcheck --maintenance-file maintenance --quiet || echo "this node gives the address away"
//! this node gives the address away
//! ```
//!
//! On a balancer, as keepalived's check script, or as a service that keepalived
//! follows through a file:
//!
//! ```sh
//! $ ha-vipcheck --url https://127.0.0.1:6443/readyz --cacert /etc/kubernetes/pki/ca.crt --server-name kubernetes --vip 10.0.0.100
//! $ ha-vipcheck --watch --track-file /run/bareplane/vip.track --haproxy-socket /run/haproxy/admin.sock --backend apiservers --pidfile /run/haproxy.pid --timeout 200ms
//! ```
//!
//! # Checks
//!
//! - `--url`: a GET on a new connection must return a status of `--expect`.
//!   Redirects are not followed. All URLs must succeed, or one with `--any`
//! - `--vip`: also checks the first URL at this address, if the node holds it
//! - `--haproxy-socket`: counts the servers that get new sessions (up, or never
//!   checked), in `--backend` or in all backends
//! - `--pidfile`: at least one process in the file must be running
//! - `--maintenance-file`: the check fails while this file exists
//! - `--track-age`: checks that a `--watch` process is still running; see below
//!
//! # When all API servers are down
//!
//! If all API servers are down, moving the address does not help, and under load it
//! makes things worse. With `--api-down-is ok`, a node stays healthy if its haproxy
//! works but the API behind it does not: too few servers up, another HTTP status, a
//! connection closed during the handshake, or, if `--haproxy-socket` answered, any
//! failure after connecting. With the default, `fail`, a node that cannot reach any
//! API server gives up the address.
//!
//! A balancer that also serves applications must keep the address for them. Give it
//! a `--fallback-url` that succeeds while haproxy reaches a worker, and a `--peer-url`
//! for each other balancer. Without the API it then stays healthy, unless the fallback
//! fails too, or the API responds through a peer (reason `peer`). With `--vip`, it
//! becomes healthy again if no such peer takes the address.
//!
//! `--watch` yields to a peer after 3 s, so the address stays when the API returns.
//! After a handover that did not last it waits ten times as long, up to ten minutes.
//!
//! # Watching
//!
//! keepalived runs a script at most once per second, but reacts to a file at once.
//! `--watch` writes 0 (healthy) or 1 (not healthy) to `--track-file` after `--rise`
//! good or `--fall` bad rounds in a row, and prints a record for each change. At
//! every `--interval` it updates the file's time, and restores the file if it was
//! changed or deleted. Put the file on a tmpfs.
//!
//! When the last process of `--pidfile` ends, `--watch` writes 1 at once. When a
//! worker of haproxy ends, the next round starts at once.
//!
//! A new round starts at every interval, even if earlier ones are still waiting,
//! and another one halfway. With `--fall 2`, a haproxy that hangs is therefore
//! found after `--timeout` plus half to one and a half intervals. If this process
//! itself got no CPU time, a timeout does not count, and the round is repeated, up
//! to five times.
//!
//! On SIGTERM, `--watch` writes 1, or leaves the file as it is with `--on-exit
//! keep`. If it is killed, the file keeps its last value, and keepalived would
//! trust it forever. Therefore let keepalived also run `ha-vipcheck --track-age
//! FILE --max-age 3s`: it fails if the file was not updated for that long.
//!
//! # Clocks
//!
//! The age of a track file depends on the system clock, which may jump. If a file
//! seems too old, or comes from the future, it is checked again for 300 ms.
//! Intervals and time limits do not depend on the system clock.
//!
//! # Exit status
//!
//! 0 healthy; 1 not healthy, also if a socket or track file is missing, invalid or
//! too old; 2 invalid arguments or CA file; 3 the check could not run, for example
//! without name resolution or a writable track file: try again.
//!
//! keepalived treats every status except 0 as a failure. A wrong option on all
//! balancers therefore removes the address from all of them: run the command by
//! hand before you install it.

// `Checker` runs one round of all configured checks, and `verdict` combines their results. With `--watch`,
// `watch` repeats the rounds, smooths their results with a `Debouncer`, and writes the verdict to the
// `TrackFile`.
mod debounce;
mod outcome;
mod peers;
mod pids;
mod round;
mod stats_socket;
mod track;
mod urls;
mod verdict;
mod watch;

use std::net::IpAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::{ArgGroup, Parser, ValueEnum};
use cli::Answer;

use crate::round::Checker;

#[derive(Debug, Parser)]
#[command(group = ArgGroup::new("checks").required(true).multiple(true).args(["urls", "haproxy_socket", "pidfile", "maintenance_file", "track_age"]))]
#[command(group = ArgGroup::new("api_urls").multiple(true).args(["urls", "peer_urls"]))]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent command-line flag")]
struct Args {
    /// URL to check; may be repeated
    #[arg(long = "url", value_name = "URL")]
    urls: Vec<String>,
    /// One successful URL is enough
    #[arg(long, requires = "urls", overrides_with = "all")]
    any: bool,
    /// All URLs must succeed (the default)
    #[arg(long, requires = "urls", overrides_with = "any")]
    all: bool,
    /// Trust the CA certificates in this PEM file
    #[arg(long, visible_alias = "ca-file", value_name = "FILE", conflicts_with = "insecure")]
    cacert: Option<PathBuf>,
    /// Do not verify certificates
    #[arg(long)]
    insecure: bool,
    /// Expect a certificate for this name instead of the URL's host
    #[arg(long, value_name = "NAME")]
    server_name: Option<String>,
    /// HTTP statuses that count as healthy
    #[arg(long, value_name = "STATUS", value_delimiter = ',', default_value = "200", value_parser = clap::value_parser!(u16).range(100..600))]
    expect: Vec<u16>,
    /// Time limit for all checks together
    #[arg(long, value_name = "DURATION", default_value = "800ms")]
    timeout: cli::Duration,
    /// Also check the first URL at this address, if this node holds it
    #[arg(long, value_name = "ADDRESS", requires = "api_urls")]
    vip: Option<IpAddr>,
    /// haproxy's stats socket, to count its servers
    #[arg(long, value_name = "SOCKET")]
    haproxy_socket: Option<PathBuf>,
    /// Count only the servers of this backend
    #[arg(long, value_name = "NAME", requires = "haproxy_socket")]
    backend: Option<String>,
    /// Number of servers that must be up
    #[arg(long, value_name = "COUNT", default_value_t = 1, requires = "haproxy_socket")]
    min_up: u32,
    /// File with process IDs, one of which must be running
    #[arg(long, value_name = "FILE")]
    pidfile: Option<PathBuf>,
    /// Report not healthy while this file exists
    #[arg(long, value_name = "FILE")]
    maintenance_file: Option<PathBuf>,
    /// Result if haproxy works but the API behind it does not
    #[arg(long, value_name = "VERDICT", default_value = "fail")]
    api_down_is: ApiDownPolicy,
    /// Stay healthy without the API while this URL succeeds
    #[arg(long, value_name = "URL", conflicts_with = "api_down_is")]
    fallback_url: Option<String>,
    /// The API through another balancer, which is preferred to the fallback; may be repeated
    #[arg(long = "peer-url", value_name = "URL", requires = "fallback_url")]
    peer_urls: Vec<String>,
    /// Warn if a certificate expires within this time
    #[arg(long, value_name = "DURATION")]
    cert_warn: Option<cli::Duration>,
    /// Print no record
    #[arg(short, long)]
    quiet: bool,
    /// Check that this track file was updated recently
    #[arg(long, value_name = "FILE", conflicts_with = "watch")]
    track_age: Option<PathBuf>,
    /// Largest allowed age of the track file
    #[arg(long, value_name = "DURATION", default_value = "3s", requires = "track_age")]
    max_age: cli::Duration,
    /// Keep checking, and write the result for keepalived
    #[arg(long, requires = "track_file")]
    watch: bool,
    /// The file that keepalived follows: 0 healthy, 1 not healthy
    #[arg(long, value_name = "FILE", requires = "watch")]
    track_file: Option<PathBuf>,
    /// Time between rounds of checks
    #[arg(long, value_name = "DURATION", default_value = "100ms", requires = "watch")]
    interval: cli::Duration,
    /// Good rounds in a row before 0 is written
    #[arg(long, value_name = "COUNT", default_value_t = 2, requires = "watch", value_parser = clap::value_parser!(u32).range(1..))]
    rise: u32,
    /// Bad rounds in a row before 1 is written
    #[arg(long, value_name = "COUNT", default_value_t = 2, requires = "watch", value_parser = clap::value_parser!(u32).range(1..))]
    fall: u32,
    /// What to leave in the file on SIGTERM
    #[arg(long, value_name = "STATE", default_value = "fail", requires = "watch")]
    on_exit: OnExit,
    #[command(flatten)]
    metrics: cli::MetricsArgs,
}

/// Verdict for a node whose haproxy works while the API behind it does not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum ApiDownPolicy {
    /// Healthy: another node would not do better
    Ok,
    /// Not healthy: this node may be cut off
    Fail,
}

/// Value that `--watch` leaves in the track file when it exits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum OnExit {
    /// 1, because nothing checks this node any more
    Fail,
    /// The last value
    Keep,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut cli::Out) -> cli::Result {
    let deadline = Instant::now() + *args.timeout;
    let checker = Checker::new(args, deadline)?;
    if let Some(file) = &args.track_file {
        return watch::run(args, checker, file, out);
    }

    let round_result = checker.run_round(deadline)?;
    if let Some(limit) = args.cert_warn {
        warn_about_expiring_certs(&round_result.verdict, *limit);
    }
    if !args.quiet {
        out.emit(&round_result.verdict)?;
    }
    Ok(Answer::from(round_result.verdict.ok))
}

fn warn_about_expiring_certs(verdict: &cluster_records::VipCheck, limit: Duration) {
    let limit_days = i64::try_from(limit.as_secs() / 86_400).unwrap_or(i64::MAX);
    for check in &verdict.checks {
        if let (Some(days), Some(url)) = (check.cert_days_left, &check.url)
            && days < limit_days
        {
            cli::warn_with_hint(
                format!("asking {url}: its certificate expires in {days} days"),
                "`kubeadm certs renew all` on that node renews it",
            );
        }
    }
}

//! Runs one round, in which every configured check is performed once.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use cluster_records::{Check, CheckedVip, VipCheck};
use connection::probe::Cause;

use crate::outcome::{RoundResult, mark_failed, millis, passed_check};
use crate::peers::PeerCheck;
use crate::pids::ProcessTracker;
use crate::stats_socket::HaproxyCheck;
use crate::urls::{UrlChecker, is_local_address};
use crate::{ApiDownPolicy, Args, track, verdict};

#[derive(Debug)]
pub(crate) struct Checker {
    urls: UrlChecker,
    accept_any_url: bool,
    vip: Option<IpAddr>,
    haproxy: Option<HaproxyCheck>,
    /// `None` with `--watch`, where the watcher tracks the processes continuously.
    pidfile: Option<PathBuf>,
    maintenance_file: Option<PathBuf>,
    track_age: Option<(PathBuf, Duration)>,
    api_down: ApiDownPolicy,
    fallback: UrlChecker,
    peers: Arc<PeerCheck>,
}

impl Checker {
    /// Builds the checks from the arguments. Host names must resolve by `deadline`.
    pub(crate) fn new(args: &Args, deadline: Instant) -> cli::Result<Self> {
        Ok(Self {
            urls: UrlChecker::new(&args.urls, args, deadline)?,
            accept_any_url: args.any,
            vip: args.vip,
            haproxy: args.haproxy_socket.as_ref().map(|path| HaproxyCheck::new(args, path)),
            pidfile: if args.watch { None } else { args.pidfile.clone() },
            maintenance_file: args.maintenance_file.clone(),
            track_age: args.track_age.clone().map(|file| (file, *args.max_age)),
            api_down: args.api_down_is,
            fallback: UrlChecker::new(args.fallback_url.as_slice(), args, deadline)?,
            peers: PeerCheck::start(args, deadline)?,
        })
    }

    /// Runs every check once. Fails only if a local error prevents a check from running.
    pub(crate) fn run_round(&self, deadline: Instant) -> cli::Result<RoundResult> {
        let started_at = Instant::now();
        let vip = match self.vip {
            Some(addr) => Some(CheckedVip { addr, local: is_local_address(addr)? }),
            None => None,
        };
        let mut checks = Vec::new();
        let maintenance = self.maintenance_file.as_ref().map(|file| check_maintenance(file));
        let is_conclusive = maintenance.as_ref().is_some_and(|check| !check.ok);

        checks.extend(maintenance);
        checks.extend(self.pidfile.as_ref().map(|file| {
            let started_at = Instant::now();
            let is_alive = ProcessTracker::new(file).is_alive();
            process_check(started_at, is_alive)
        }));
        checks.extend(
            self.track_age.as_ref().map(|(file, max_age)| track::check_freshness(file, *max_age, deadline)),
        );

        let haproxy = self.haproxy.as_ref().map(|haproxy| haproxy.run(deadline));
        // The fallback is checked before the URLs, since a silent API server would use up the time limit.
        let may_need_fallback = !self.urls.is_empty() || haproxy.as_ref().is_some_and(|check| !check.ok);
        let fallback = if may_need_fallback { self.fallback.run(false, deadline).pop() } else { None };
        let fallback = fallback.map(|result| Check { name: "fallback".into(), ..result.check });
        let url_results = self.urls.run(vip.as_ref().is_some_and(|vip| vip.local), deadline);
        if let Some(local_failure) = url_results.iter().find(|result| result.cause == Some(Cause::Local)) {
            let url = local_failure.check.url.clone().unwrap_or_default();
            let reason = local_failure.check.error_text.clone().unwrap_or_default();
            return Err(cli::Error::unavailable(format!("asking {url}"), reason));
        }

        let mut failure = verdict::first_failure(
            &checks,
            haproxy.as_ref(),
            &url_results,
            self.accept_any_url,
            self.api_down,
        );
        // A node is degraded if only the API fails: haproxy and the local checks work, and so does the fallback URL. It
        // then stays healthy, unless a peer reaches the API.
        let is_degraded = failure.is_some()
            && fallback.as_ref().is_some_and(|check| check.ok)
            && verdict::first_failure(&checks, haproxy.as_ref(), &[], false, ApiDownPolicy::Ok).is_none();

        checks.extend(haproxy);
        checks.extend(url_results.into_iter().map(|result| result.check));
        checks.extend(fallback);
        if self.peers.should_yield(is_degraded, deadline) {
            let message = "another balancer reaches the API".to_owned();
            let check = mark_failed(passed_check("peer", started_at), None, "better", Some(message));
            failure = Some(verdict::failure_reason(&check));
            checks.push(check);
        } else if is_degraded {
            failure = None;
        }

        let timed_out = checks.iter().any(|check| check.error.as_deref() == Some("timeout"));
        let verdict = VipCheck {
            time: cli::rfc3339(SystemTime::now()).to_string(),
            ok: failure.is_none(),
            reason: failure.as_ref().map(|failure| failure.reason.clone()),
            error: failure.map(|failure| failure.error),
            vip,
            checks,
            elapsed_ms: millis(started_at.elapsed()),
        };
        let overrun = if timed_out { Some(Instant::now().saturating_duration_since(deadline)) } else { None };
        Ok(RoundResult { verdict, started_at, overrun, is_conclusive })
    }
}

fn check_maintenance(file: &std::path::Path) -> Check {
    let check = passed_check("maintenance", Instant::now());
    if file.exists() {
        let message = format!("{} exists", file.display());
        mark_failed(check, None, "maintenance", Some(message))
    } else {
        check
    }
}

/// Builds the `process` check, which fails if no process of the PID file is running.
pub(crate) fn process_check(started_at: Instant, is_alive: bool) -> Check {
    let check = passed_check("process", started_at);
    if is_alive {
        check
    } else {
        mark_failed(check, None, "dead", Some("the process in the pid file is not running".into()))
    }
}

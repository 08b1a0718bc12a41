//! One host's turn: its fault and its return, while the clients count.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use cli::Error;
use cluster_records::DrillHost;
use fault::FaultKind;
use maintenance::identify;
use maintenance::redundancy::Placement;
use platform::{Failover, Host, Role};
use process::StopSignal;

use super::Options;
use super::clients::Samples;
use super::cluster::{self, Cluster};
use super::fault::Fault;
use super::site::Site;
use crate::measure::duration_ms;
use crate::observe::application::Application;
use crate::observe::join_all;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The time in which the clients fill the proxies' connection pools.
const WARM_UP: Duration = Duration::from_secs(2);
/// The time in which the balancers take a recovered host back.
const COOL_DOWN: Duration = Duration::from_secs(5);
/// With fast failover, the time in which a worker that returns is only a backup (lb-render's haproxy.cfg).
const BACKUP_PERIOD: Duration = Duration::from_secs(70);

pub(super) struct Drill<'a> {
    pub(super) options: &'a Options,
    pub(super) site: Site<'a>,
    pub(super) cluster: Cluster,
    pub(super) applications: Vec<Application>,
    pub(super) stop: StopSignal,
}

/// The `error` and `why` of a turn.
type TurnError = (&'static str, String);

impl Drill<'_> {
    pub(super) fn node_name(&self, placement: &Placement, host: &Host) -> cli::Result<Option<String>> {
        let node = identify::find_node(self.site.platform, host, &host.name, &placement.nodes).map_err(
            |refusal| Error::invalid(format!("finding the node of {}", host.name), refusal.reason),
        )?;
        Ok(node.map(|node| node.metadata.name.clone()))
    }

    fn deadline(&self) -> Instant {
        Instant::now() + *self.options.deadline
    }

    /// Waits until the nodes and pods are ready, the applications respond, and `check` passes.
    fn settle(&self, check: impl Fn() -> cli::Result<()>) -> cli::Result<()> {
        let check_all = || {
            cluster::check_ready(&self.cluster.placement()?)?;
            for application in &self.applications {
                application
                    .request(self.deadline())
                    .map_err(|failure| Error::unavailable(&application.url, failure))?;
            }
            check()
        };

        let started_at = Instant::now();
        let progress = cli::Progress::default();
        while !self.stop.is_requested() {
            match check_all() {
                Err(error)
                    if error.kind() == FaultKind::Unavailable
                        && started_at.elapsed() < *self.options.settle_timeout =>
                {
                    progress.update(format!("waiting: {error}"));
                }
                result => return result,
            }
            self.stop.sleep(POLL_INTERVAL * 2);
        }

        Err(Error::unavailable("waiting until all is healthy", self.stop.reason()))
    }

    pub(super) fn await_health(&self) -> cli::Result<()> {
        self.settle(|| self.site.check_health()).map_err(|error| match error.hint_text() {
            Some(_) => error,
            None => error.hint("a turn starts only when all is healthy; see `bareplane status`"),
        })
    }

    pub(super) fn run_turn(&self, host: &Host, turn: &mut DrillHost) -> cli::Result<()> {
        let before = self.cluster.placement()?;
        let node = self.node_name(&before, host)?.unwrap_or_default();
        let has_endpoints = self.cluster.has_endpoints_on(&node)?;
        let mut state = Turn {
            drill: self,
            fault: Fault::new(self, host),
            before,
            node,
            has_endpoints,
            returns_as_backup: self.site.platform.cluster.failover == Failover::Fast
                && self.site.platform.built_in_addon("traefik").is_some()
                && host.has_role(Role::Worker),
            started_at: Instant::now(),
        };

        let is_over = &AtomicBool::new(false);
        let (result, samples) = thread::scope(|scope| {
            let mut clients = Vec::new();
            for application in &self.applications {
                let request =
                    || application.request(self.deadline()).err().map(|failure| failure.code().to_owned());
                clients.push(scope.spawn(move || Samples::collect(request, is_over)));
            }
            clients.push(scope.spawn(|| Samples::collect(|| self.cluster.request(self.deadline()), is_over)));
            let result = state.run(turn);
            is_over.store(true, Ordering::SeqCst);
            (result, join_all(clients))
        });

        let names = self.applications.iter().map(|application| application.url.as_str()).chain(["api"]);
        turn.clients = names
            .zip(samples)
            .map(|(name, samples)| samples.summarize(name, state.started_at, state.fault.duration))
            .collect();
        if let Err((code, why)) = result.and_then(|()| judge(turn, self.options.max_failed)) {
            turn.error = Some(code.to_owned());
            turn.why = Some(why);
        }
        Ok(())
    }
}

fn judge(turn: &DrillHost, max_failed: u64) -> Result<(), TurnError> {
    if let Some(client) = turn.clients.iter().find(|client| client.failed > max_failed) {
        return Err(("objective", format!("{} requests to {} failed", client.failed, client.client)));
    }
    match turn.other_dead_nodes.first() {
        Some(node) => Err(("objective", format!("{node} was not ready, although it had no fault"))),
        None => Ok(()),
    }
}

struct Turn<'a> {
    drill: &'a Drill<'a>,
    fault: Fault<'a>,
    before: Placement,
    /// The host's node; empty if it has none.
    node: String,
    has_endpoints: bool,
    /// Whether the balancers use the host only as a backup for `BACKUP_PERIOD` after its return.
    returns_as_backup: bool,
    /// The start of the fault or, until that has started, of the turn.
    started_at: Instant,
}

impl Turn<'_> {
    /// Starts the fault, observes the cluster while it lasts, heals it, and waits for the recovery.
    fn run(&mut self, record: &mut DrillHost) -> Result<(), TurnError> {
        let stop = &self.drill.stop;
        if stop.sleep(WARM_UP) {
            return Err(("interrupted", "the fault has not started".to_owned()));
        }

        let start = self.fault.start();
        if let Ok(started_at) = start {
            self.started_at = started_at;
            while Instant::now() < started_at + self.fault.duration && !stop.sleep(POLL_INTERVAL) {
                self.observe(record);
            }
        }

        // Heal even if the start has failed: it may have taken effect in part.
        self.fault.heal().map_err(|reason| ("not-healed", reason))?;
        start.map_err(|reason| ("not-injected", reason))?;
        let recovery = self.recover(record);
        if stop.is_requested() {
            return Err(("interrupted", "a cut ends by itself at the end of its duration".to_owned()));
        }

        recovery.map_err(|error| ("not-healed", error.to_string()))?;
        self.fault.clean_up().map_err(|reason| ("not-injected", reason))
    }

    /// Records the first time of each reaction. The clients count the failures of the API.
    fn observe(&self, record: &mut DrillHost) {
        let cluster = &self.drill.cluster;
        let elapsed = || Some(duration_ms(self.started_at.elapsed()));
        if self.has_endpoints
            && record.endpoints_removed_ms.is_none()
            && matches!(cluster.has_endpoints_on(&self.node), Ok(false))
        {
            record.endpoints_removed_ms = elapsed();
        }

        let Ok(now) = cluster.placement() else { return };
        if record.rescheduled_ms.is_none() && cluster::is_rescheduled(&self.before, &now, &self.node) {
            record.rescheduled_ms = elapsed();
        }

        let dead = now.nodes.into_iter().filter(|node| !node.is_ready()).map(|node| node.metadata.name);
        record.other_dead_nodes.extend(dead.filter(|name| *name != self.node));
    }

    fn recover(&self, record: &mut DrillHost) -> cli::Result<()> {
        let drill = self.drill;
        drill.settle(|| drill.site.run_script(&[&record.host], "true", &[]))?;
        let recovered_at = Instant::now();
        record.recovered_ms =
            Some(duration_ms(self.started_at.elapsed().saturating_sub(self.fault.duration)));

        // Wait before evicting: the node's taints are removed a moment after it is ready, and keep pods away till then.
        if !drill.stop.sleep(COOL_DOWN) {
            record.evicted = drill.cluster.spread_again(&self.before, &self.node)?;
        }

        // The next turn would leave all requests to an ingress controller that may not know the current pods.
        if self.returns_as_backup {
            drill.stop.sleep(BACKUP_PERIOD.saturating_sub(recovered_at.elapsed()));
        }
        drill.settle(|| Ok(()))
    }
}

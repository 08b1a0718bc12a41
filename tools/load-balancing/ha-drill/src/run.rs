//! One run of a drill: wait until healthy, start the clients, inject the fault, measure, repair, and check
//! health again.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use cluster_records::{DrillRun, LongLivedConnections};
use connection::probe::{ConnectionOutcome, LoadConfig, LoadGenerator, PersistentConnections, Sample};

use crate::guard::RepairGuard;
use crate::health::{Cancellation, HealthCheck, run_command};
use crate::holder::{HolderWatcher, count_moves, duplicate_time, sole_holder_index};
use crate::lab::{Lab, has_node_placeholder};
use crate::measure::{analyze, duration_ms, ms_since};
use crate::scenario::Commands;

/// Interval between requests on each long-lived connection.
const LONG_LIVED_REQUEST_INTERVAL: Duration = Duration::from_millis(250);

/// Timeout for the health check after the repair, once the drill is cancelled.
const FINAL_CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum number of attempts to run the repair command.
const MAX_REPAIR_ATTEMPTS: u32 = 3;
const REPAIR_RETRY_DELAY: Duration = Duration::from_millis(500);

/// Configuration shared by all runs of a drill.
#[derive(Debug)]
pub(crate) struct Drill {
    pub(crate) scenario: String,
    pub(crate) lab: Lab,
    pub(crate) commands: Commands,
    /// The node to break; `None` for the holder.
    pub(crate) node: Option<String>,
    pub(crate) health: HealthCheck,
    pub(crate) cancellation: Cancellation,
    pub(crate) settle_timeout: Duration,
    pub(crate) load_config: LoadConfig,
    /// Time from the first request until the fault is injected.
    pub(crate) inject_after: Duration,
    pub(crate) duration: Duration,
    pub(crate) holder_poll_interval: Duration,
    pub(crate) long_lived_connections: u32,
    pub(crate) stress_threads: u32,
}

/// Reason why a run produced no measurement.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum RunError {
    /// The service was not healthy beforehand, or setup failed. No fault was injected.
    NotSettled(String),
    /// The inject command or the preparation for it failed.
    NotInjected(String),
    /// A signal arrived or `--timeout` expired.
    Interrupted,
}

/// Result of one run: its measurement, and whether the repair succeeded.
#[derive(Debug)]
pub(crate) struct RunOutcome {
    pub(crate) measurement: Result<(DrillRun, Vec<Sample>), RunError>,
    /// `Err` describes why the repair, or the health check after it, failed.
    pub(crate) repair: Result<(), String>,
}

/// The commands of one run, with placeholders expanded for the selected node.
#[derive(Debug, Default)]
pub(crate) struct ExpandedCommands {
    pub(crate) node: Option<String>,
    pub(crate) prepare: Option<Vec<String>>,
    pub(crate) inject: Option<Vec<String>>,
    pub(crate) heal: Option<Vec<String>>,
}

impl ExpandedCommands {
    /// Returns the commands with their placeholders intact, and no node.
    pub(crate) fn unexpanded(commands: &Commands) -> Self {
        let Commands { prepare, inject, heal } = commands.clone();
        Self { node: None, prepare, inject, heal }
    }
}

struct Measurement {
    samples: Vec<Sample>,
    fault_at: Duration,
    inject_duration: Duration,
    vip_moves: u32,
    duplicate_time: Duration,
    long_lived: Option<LongLivedConnections>,
    holders_before: Option<Vec<String>>,
    holders_after: Option<Vec<String>>,
}

impl Drill {
    /// Performs one run. The repair is attempted even if the measurement fails.
    pub(crate) fn run_once(&self, run_number: u32) -> RunOutcome {
        let abort_before_fault = |error| RunOutcome { measurement: Err(error), repair: Ok(()) };
        let holders = match self
            .health
            .wait_until_healthy(self.settle_timeout, || self.cancellation.is_cancelled())
        {
            Ok(holders) => holders,
            Err(_) if self.cancellation.is_cancelled() => return abort_before_fault(RunError::Interrupted),
            Err(reason) => return abort_before_fault(RunError::NotSettled(reason)),
        };

        let commands = match self.expand_commands(holders.as_deref()) {
            Ok(commands) => commands,
            Err(reason) => return abort_before_fault(RunError::NotSettled(reason)),
        };
        let guard = match commands.heal.as_deref().map(RepairGuard::spawn).transpose() {
            Ok(guard) => guard,
            Err(reason) => return abort_before_fault(RunError::NotSettled(format!("no guard: {reason}"))),
        };

        let measurement = self.measure(&commands, holders);
        let repair = self.heal(commands.heal.as_deref());
        if let Some(guard) = guard {
            guard.dismiss();
        }

        let measurement = measurement
            .map(|measurement| self.build_record(run_number, commands.node, repair.is_ok(), measurement));
        RunOutcome { measurement, repair }
    }

    /// Expands the commands for the node to break: `--node`, or else the sole holder of the VIP.
    pub(crate) fn expand_commands(&self, holders: Option<&[String]>) -> Result<ExpandedCommands, String> {
        let sole_holder = match holders {
            Some([sole_holder]) => Some(sole_holder.clone()),
            _ => None,
        };
        let node =
            if has_node_placeholder(&self.commands) { self.node.clone().or(sole_holder) } else { None };
        let expand = |command: &Option<Vec<String>>| {
            command.as_deref().map(|argv| self.lab.expand(argv, node.as_deref())).transpose()
        };
        let prepare = expand(&self.commands.prepare)?;
        let inject = expand(&self.commands.inject)?;
        let heal = expand(&self.commands.heal)?;
        Ok(ExpandedCommands { node, prepare, inject, heal })
    }

    fn measure(
        &self,
        commands: &ExpandedCommands,
        holders: Option<Vec<String>>,
    ) -> Result<Measurement, RunError> {
        let holders_before = match &commands.prepare {
            Some(prepare) => self.prepare(prepare)?,
            None => holders,
        };
        let target = self.health.target.clone().without_resumption();
        let connections = PersistentConnections::open(
            &target,
            self.long_lived_connections,
            LONG_LIVED_REQUEST_INTERVAL,
            Duration::from_secs(2),
        )
        .map_err(|error| RunError::NotSettled(format!("opening long-lived connections: {error}")))?;

        let stress = CpuStress::start(self.stress_threads);
        let watcher = HolderWatcher::start(&self.health.nodes, self.health.vip, self.holder_poll_interval);
        let load = LoadGenerator::start(&target, &self.load_config)
            .map_err(|error| RunError::NotSettled(format!("starting clients: {error}")))?;
        let started_at = load.started_at();
        let mut is_cancelled = self.cancellation.sleep_until(started_at + self.inject_after);
        let fault_at = Instant::now();
        let inject_result = match &commands.inject {
            Some(inject) if !is_cancelled => run_command(inject),
            _ => Ok(()),
        };

        let inject_duration = fault_at.elapsed();
        if inject_result.is_ok() {
            // The fault may only have begun now, and a slow command must not use up the time in which it is observed.
            let observation = self.duration.saturating_sub(self.inject_after);
            is_cancelled |= self.cancellation.sleep_until(Instant::now() + observation);
        }

        let samples = load.finish();
        let observations = watcher.finish();
        let long_lived = if self.long_lived_connections > 0 {
            Some(summarize_connections(&connections.finish(), fault_at))
        } else {
            None
        };

        drop(stress);
        inject_result.map_err(RunError::NotInjected)?;
        if is_cancelled {
            return Err(RunError::Interrupted);
        }

        let holders_after = self.health.holders();
        let [holder_before, holder_after] = [&holders_before, &holders_after]
            .map(|holders| sole_holder_index(&self.health.nodes, holders.as_deref()));

        Ok(Measurement {
            samples,
            fault_at: fault_at.saturating_duration_since(started_at),
            inject_duration,
            vip_moves: count_moves(holder_before, &observations, holder_after),
            duplicate_time: duplicate_time(&observations),
            long_lived,
            holders_before,
            holders_after,
        })
    }

    /// Runs the scenario's `prepare` command, waits until the service is healthy, and returns the holders.
    fn prepare(&self, prepare: &[String]) -> Result<Option<Vec<String>>, RunError> {
        run_command(prepare).map_err(RunError::NotInjected)?;
        self.health.wait_until_healthy(self.settle_timeout, || self.cancellation.is_cancelled()).map_err(
            |reason| {
                if self.cancellation.is_cancelled() {
                    RunError::Interrupted
                } else {
                    RunError::NotInjected(reason)
                }
            },
        )
    }

    /// Runs the repair command, with retries, and waits until the service is healthy again.
    fn heal(&self, heal: Option<&[String]>) -> Result<(), String> {
        let mut retry =
            process::Retry::new(REPAIR_RETRY_DELAY, REPAIR_RETRY_DELAY).max_attempts(MAX_REPAIR_ATTEMPTS);
        while let Some(Err(error)) = heal.map(run_command) {
            retry.wait(Some(REPAIR_RETRY_DELAY)).map_err(|_| error)?;
        }

        let health = self.health.wait_until_healthy(self.settle_timeout, || self.cancellation.is_cancelled());
        // After a cancellation, still check that the repair worked, but with a short timeout.
        health
            .or_else(|reason| {
                if self.cancellation.is_cancelled() {
                    self.health.wait_until_healthy(FINAL_CHECK_TIMEOUT, || false)
                } else {
                    Err(reason)
                }
            })
            .map(|_| ())
    }

    fn build_record(
        &self,
        run: u32,
        node: Option<String>,
        is_healed: bool,
        measurement: Measurement,
    ) -> (DrillRun, Vec<Sample>) {
        let stats = analyze(&measurement.samples, measurement.fault_at);
        let has_nodes = !self.health.nodes.is_empty();
        let record = DrillRun {
            scenario: self.scenario.clone(),
            run,
            node,
            outage_ms: duration_ms(stats.outage),
            baseline_gap_ms: duration_ms(stats.baseline),
            first_fail_ms: stats.first_failure_at.map(|at| ms_since(at, measurement.fault_at)),
            recover_ms: stats.recovered_at.map(|at| ms_since(at, measurement.fault_at)),
            requests: measurement.samples.len() as u64,
            failed: stats.failed_requests,
            failed_before: stats.failed_before_fault,
            errors: stats.error_counts,
            holders_before: measurement.holders_before,
            holders_after: measurement.holders_after,
            moves: if has_nodes { Some(measurement.vip_moves) } else { None },
            duplicate_ms: if has_nodes { Some(duration_ms(measurement.duplicate_time)) } else { None },
            long_lived: measurement.long_lived,
            client_late_ms_max: duration_ms(stats.max_client_delay),
            inject_ms: duration_ms(measurement.inject_duration),
            healed: is_healed,
        };
        (record, measurement.samples)
    }
}

fn summarize_connections(connections: &[ConnectionOutcome], fault_at: Instant) -> LongLivedConnections {
    let count_connections = |predicate: fn(&ConnectionOutcome) -> bool| {
        u32::try_from(connections.iter().filter(|state| predicate(state)).count()).unwrap_or(u32::MAX)
    };
    let detection_delays = connections.iter().filter_map(|state| match state {
        ConnectionOutcome::Closed(at) => Some(at.saturating_duration_since(fault_at)),
        ConnectionOutcome::Alive | ConnectionOutcome::Hung => None,
    });

    LongLivedConnections {
        alive: count_connections(|state| *state == ConnectionOutcome::Alive),
        reset: count_connections(|state| matches!(state, ConnectionOutcome::Closed(_))),
        hung: count_connections(|state| *state == ConnectionOutcome::Hung),
        notice_ms_max: detection_delays.max().map(duration_ms),
    }
}

/// Threads that spin to keep the CPUs busy until this value is dropped (`--stress`).
struct CpuStress {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl CpuStress {
    fn start(count: u32) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let busy_loop = |stop: Arc<AtomicBool>| {
            move || {
                while !stop.load(Ordering::Relaxed) {
                    std::hint::spin_loop();
                }
            }
        };
        let threads = (0..count).map(|_| thread::spawn(busy_loop(Arc::clone(&stop)))).collect();
        Self { stop, threads }
    }
}

impl Drop for CpuStress {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        for handle in self.threads.drain(..) {
            drop(handle.join());
        }
    }
}

#[cfg(test)]
mod tests;

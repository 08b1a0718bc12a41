//! The `--watch` loop: runs rounds of checks and writes the verdict to the track file.

use std::io::{Read, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use cli::{Answer, Context};
use cluster_records::{Check, VipCheck};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use process::StopSignal;

use crate::debounce::{Debouncer, Decision, Observation};
use crate::outcome::{RoundResult, mark_failed, passed_check};
use crate::pids::ProcessTracker;
use crate::round::{Checker, process_check};
use crate::track::TrackFile;
use crate::{Args, OnExit, verdict};

/// Maximum number of rounds that run concurrently.
const MAX_ROUNDS_IN_FLIGHT: usize = 16;

/// Delay before a round is retried ahead of the regular interval.
const RETRY_DELAY: Duration = Duration::from_millis(10);

const PROCESS_REFRESH_INTERVAL: Duration = Duration::from_secs(1);

struct Watcher<'a> {
    args: &'a Args,
    checker: Arc<Checker>,
    track_file: TrackFile,
    /// Set while writes to the track file fail, so that the warning is logged only once.
    is_write_failing: bool,
    processes: Option<ProcessTracker>,
    processes_refreshed_at: Instant,
    debouncer: Debouncer,
    result_sender: Sender<cli::Result<RoundResult>>,
    wake_writer: UnixStream,
    rounds_in_flight: usize,
    counts: Counts,
}

#[derive(Default)]
struct Counts {
    rounds: u64,
    failed_rounds: u64,
    starved_rounds: u64,
    verdict_changes: u64,
}

/// Runs the watch loop until a termination signal arrives.
pub(crate) fn run(args: &Args, checker: Checker, file: &Path, out: &mut cli::Out) -> cli::Result {
    if args.interval.is_zero() {
        return Err(cli::Error::invalid("reading arguments", "--interval must be longer than 0"));
    }

    let stop = StopSignal::on_signals().unavailable("catching signals")?;
    let (wake_reader, wake_writer) = UnixStream::pair().unavailable("making a pipe")?;
    for socket in [&wake_reader, &wake_writer] {
        socket.set_nonblocking(true).unavailable("making a pipe")?;
    }

    let track_file = TrackFile::new(file);
    let previous_verdict = track_file.read_verdict();

    // Write once at startup, so that an unwritable file is found before a failover depends on it.
    track_file.write(previous_verdict.unwrap_or(false)).unavailable("writing the track file")?;
    let (result_sender, results) = channel();
    let mut watcher = Watcher {
        args,
        checker: Arc::new(checker),
        track_file,
        is_write_failing: false,
        processes: args.pidfile.as_deref().map(ProcessTracker::new),
        processes_refreshed_at: Instant::now(),
        debouncer: Debouncer::new(
            args.rise,
            args.fall,
            (*args.interval / 4).max(Duration::from_millis(20)),
            previous_verdict,
        ),
        result_sender,
        wake_writer,
        rounds_in_flight: 0,
        counts: Counts::default(),
    };

    watcher.run_until_stopped(&stop, &wake_reader, &results, out);
    if args.on_exit == OnExit::Fail {
        watcher.track_file.write(false).unavailable("writing the track file")?;
    }

    watcher.report_counts()?;
    Ok(Answer::Yes)
}

impl Watcher<'_> {
    fn run_until_stopped(
        &mut self,
        stop: &StopSignal,
        mut wake_reader: &UnixStream,
        results: &Receiver<cli::Result<RoundResult>>,
        out: &mut cli::Out,
    ) {
        let mut next_round_at = Instant::now();
        // An extra round runs after an inconclusive failure or a process exit.
        let mut retry_at: Option<Instant> = None;

        // Another runs halfway to the next regular round if a result is still pending.
        let mut halfway_at: Option<Instant> = None;
        while !stop.is_requested() {
            let any_exited = self.wait_for_event(
                stop,
                wake_reader,
                retry_at.into_iter().chain(halfway_at).fold(next_round_at, Instant::min),
            );

            let now = Instant::now();
            if any_exited
                || now >= self.processes_refreshed_at + PROCESS_REFRESH_INTERVAL
                || self.all_processes_exited()
            {
                let needs_round = self.refresh_processes(any_exited, now, out);
                if needs_round {
                    retry_at = Some(now);
                }
            }
            // Each finished round has written a byte to end the wait. Its result is in the channel.
            while wake_reader.read(&mut [0; 64]).is_ok_and(|read| read > 0) {}

            if now >= next_round_at {
                // Record the delay first, because it decides whether the timeouts below count.
                self.debouncer.record_wakeup(now, now - next_round_at);
            }
            for result in results.try_iter().collect::<Vec<_>>() {
                if self.handle_result(result, out) {
                    retry_at = Some(Instant::now() + RETRY_DELAY);
                }
            }

            halfway_at = if self.rounds_in_flight > 0 { halfway_at } else { None };
            for due_at in [&mut retry_at, &mut halfway_at] {
                if due_at.take_if(|due_at| now >= *due_at).is_some() {
                    self.start_round();
                }
            }

            if now >= next_round_at {
                self.start_round();
                halfway_at = if self.debouncer.verdict() == Some(true) {
                    Some(now + *self.args.interval / 2)
                } else {
                    None
                };
                self.heartbeat();
                // Skip missed intervals instead of catching up.
                next_round_at = (next_round_at + *self.args.interval).max(now);
            }
        }
    }

    /// Sleeps until `until`, a signal, a finished round or a process exit. Returns whether a process has
    /// exited.
    fn wait_for_event(&self, stop: &StopSignal, wake_reader: &UnixStream, until: Instant) -> bool {
        let mut fds = vec![
            PollFd::new(stop.as_fd(), PollFlags::POLLIN),
            PollFd::new(wake_reader.as_fd(), PollFlags::POLLIN),
        ];
        let pidfds = self.processes.iter().flat_map(ProcessTracker::fds);
        fds.extend(pidfds.map(|fd| PollFd::new(fd, PollFlags::POLLIN)));

        let remaining_time = until.saturating_duration_since(Instant::now());
        // Round up to avoid busy-looping through the last millisecond.
        let timeout_ms = if remaining_time.is_zero() { 0 } else { remaining_time.as_millis() + 1 };
        let _ = poll(&mut fds, PollTimeout::try_from(timeout_ms).unwrap_or(PollTimeout::MAX));
        // The descriptors after the first two are those of the processes.
        fds[2..].iter().any(|fd| fd.any().unwrap_or(false))
    }

    /// Refreshes the tracked processes. Returns true if one has exited, so that a round should start at once.
    fn refresh_processes(&mut self, any_exited: bool, now: Instant, out: &mut cli::Out) -> bool {
        self.processes_refreshed_at = now;
        let Some(processes) = &mut self.processes else { return false };
        let any_exited = processes.refresh() || any_exited;
        if self.all_processes_exited() && self.debouncer.verdict() != Some(false) {
            self.report_processes_exited(now, out);
        }
        any_exited
    }

    fn all_processes_exited(&self) -> bool {
        self.processes.as_ref().is_some_and(|processes| !processes.is_alive())
    }

    /// Fails the verdict at once because no process of the PID file is running.
    fn report_processes_exited(&mut self, started_at: Instant, out: &mut cli::Out) {
        let verdict = unhealthy_verdict(process_check(started_at, false));
        self.handle_result(Ok(RoundResult { verdict, started_at, overrun: None, is_conclusive: true }), out);
    }

    fn start_round(&mut self) {
        if self.rounds_in_flight >= MAX_ROUNDS_IN_FLIGHT || self.all_processes_exited() {
            return;
        }

        let checker = Arc::clone(&self.checker);
        let result_sender = self.result_sender.clone();
        let timeout = *self.args.timeout;
        let Ok(mut wake_writer) = self.wake_writer.try_clone() else { return };
        let spawn_result = thread::Builder::new().stack_size(256 << 10).spawn(move || {
            let _ = result_sender.send(checker.run_round(Instant::now() + timeout));
            let _ = wake_writer.write_all(b"!");
        });
        self.rounds_in_flight += usize::from(spawn_result.is_ok());
    }

    /// Passes a round's result to the debouncer and publishes a changed verdict. Returns whether to retry at
    /// once.
    fn handle_result(&mut self, result: cli::Result<RoundResult>, out: &mut cli::Out) -> bool {
        let RoundResult { verdict, started_at, overrun, is_conclusive } = match result {
            Ok(result) => result,
            Err(error) => {
                // The checks could not run. An unknown state counts as a failure.
                let started_at = Instant::now();
                let check =
                    mark_failed(passed_check("self", started_at), None, "local", Some(error.to_string()));
                RoundResult {
                    verdict: unhealthy_verdict(check),
                    started_at,
                    overrun: None,
                    is_conclusive: false,
                }
            }
        };

        // The result from `report_processes_exited` belongs to no round, so it is not counted as one.
        let is_process_exit = is_conclusive && verdict.checks.iter().any(|check| check.name == "process");
        if !is_process_exit {
            self.rounds_in_flight = self.rounds_in_flight.saturating_sub(1);
            self.counts.rounds += 1;
            self.counts.failed_rounds += u64::from(!verdict.ok);
        }

        let observation = Observation { is_healthy: verdict.ok, started_at, overrun, is_conclusive };
        let ok = verdict.ok;
        let reason = verdict.reason.clone();
        let decision = self.debouncer.observe(observation);
        match decision {
            Decision::Unchanged => {}
            Decision::Retry => self.counts.starved_rounds += 1,
            Decision::Change(ok) => {
                self.counts.verdict_changes += 1;
                self.write_verdict(ok);
                if !self.args.quiet {
                    // Keep watching even if the output cannot be written, as on a full disk.
                    if let Err(error) = out.emit(&verdict).and_then(|()| out.flush()) {
                        cli::warn(error.to_string());
                    }
                }
            }
        }

        // The connection failed while the verdict is still healthy: confirm it without waiting for the
        // interval.
        let connect_failed =
            !ok && self.debouncer.verdict() == Some(true) && reason.is_some_and(|r| r.ends_with(":connect"));
        decision == Decision::Retry || connect_failed
    }

    fn write_verdict(&mut self, ok: bool) {
        let write_result = self.track_file.write(ok);
        self.warn_once_on_error(&write_result);
    }

    fn heartbeat(&mut self) {
        if let Some(ok) = self.debouncer.verdict() {
            let heartbeat_result = self.track_file.heartbeat(ok);
            self.warn_once_on_error(&heartbeat_result);
        }
    }

    /// Warns about the first of consecutive write errors. Every heartbeat retries the write.
    fn warn_once_on_error(&mut self, result: &files::Result<()>) {
        if let Err(error) = result
            && !self.is_write_failing
        {
            cli::warn(format!("writing the track file: {error}"));
        }
        self.is_write_failing = result.is_err();
    }

    fn report_counts(&self) -> cli::Result<()> {
        let Counts { rounds, failed_rounds, starved_rounds, verdict_changes } = self.counts;
        cli::verbose(format!(
            "{rounds} rounds, {failed_rounds} failed, {starved_rounds} of them while kept from running, {verdict_changes} changes"
        ));

        #[expect(clippy::cast_precision_loss, reason = "Prometheus values are floats")]
        self.args.metrics.write(&[
            ("bareplane_vipcheck_rounds_total", "Rounds of checks made", rounds as f64),
            ("bareplane_vipcheck_failed_total", "Rounds that failed", failed_rounds as f64),
            (
                "bareplane_vipcheck_late_total",
                "Rounds not counted because the watcher was late",
                starved_rounds as f64,
            ),
            ("bareplane_vipcheck_changes_total", "Changes of the result", verdict_changes as f64),
        ])
    }
}

fn unhealthy_verdict(check: Check) -> VipCheck {
    let failure = verdict::failure_reason(&check);
    VipCheck {
        time: cli::rfc3339(SystemTime::now()).to_string(),
        ok: false,
        reason: Some(failure.reason),
        error: Some(failure.error),
        vip: None,
        elapsed_ms: check.elapsed_ms,
        checks: vec![check],
    }
}

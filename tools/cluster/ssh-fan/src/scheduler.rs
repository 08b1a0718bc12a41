//! Runs an operation on many hosts concurrently, in batches, with retries and a failure limit.

use std::collections::VecDeque;
use std::io;
use std::time::{Duration, Instant};

use cli::{Context, Out, Progress};
use cluster_records::{SshError, SshResult};
use process::{ProcessOutcome, ProcessSet, StopSignal};
use records::HostEntry;
use ssh::classify;

use crate::options::ScheduleArgs;
use crate::session::{self, SessionConfig, Task};

/// A sequence of tasks to run on each host.
pub(crate) trait Operation {
    fn first_task(&mut self, host: &HostEntry) -> Task;
    /// Returns the task that follows `result`, or `None` if the host is done. May modify `result`.
    fn next_task(&mut self, host: &HostEntry, result: &mut SshResult) -> Option<Task>;
    /// Returns whether the result's error is only a negative answer, such as a plan with changes.
    fn is_negative_answer(&self, _result: &SshResult) -> bool {
        false
    }
    /// Prints a host's final result.
    fn emit_result(&mut self, result: &SshResult, out: &mut Out) -> cli::Result<()> {
        out.emit(result)
    }
}

/// Host counts for the whole run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RunSummary {
    pub(crate) total_hosts: usize,
    /// Hosts whose result has an error, including the three kinds below.
    pub(crate) error_count: usize,
    pub(crate) negative_count: usize,
    pub(crate) unreachable_count: usize,
    pub(crate) skipped_count: usize,
}

impl RunSummary {
    /// Returns the number of hosts with an error that is not a negative answer.
    pub(crate) fn failed_count(self) -> usize {
        self.error_count - self.negative_count
    }
}

/// Runs an operation on all hosts and prints their results.
pub(crate) struct Scheduler<'a, E> {
    hosts: &'a [HostEntry],
    schedule: &'a ScheduleArgs,
    session_config: SessionConfig<'a>,
    operation: E,
    out: &'a mut Out,
    running_sessions: ProcessSet<Attempt>,
    /// Pending retries: the due time, the attempt, and the last result.
    retries: Vec<(Instant, Attempt, SshResult)>,
    /// Results buffered for `--ordered` until those of all earlier hosts are printed.
    buffered_results: Vec<Option<SshResult>>,
    next_to_emit: usize,
    /// Hints already printed, so that each appears only once.
    printed_hints: Vec<&'static str>,
    summary: RunSummary,
    /// Number of hosts that have a final result.
    finished_count: usize,
    deadline: Option<Instant>,
    progress: Progress,
}

/// One attempt to run a task on a host.
struct Attempt {
    host_index: usize,
    task: Task,
    tries: u32,
    /// Time used by the host's earlier attempts and tasks.
    time_spent: Duration,
}

impl<'a, E: Operation> Scheduler<'a, E> {
    pub(crate) fn new(
        hosts: &'a [HostEntry],
        schedule: &'a ScheduleArgs,
        session_config: SessionConfig<'a>,
        operation: E,
        out: &'a mut Out,
    ) -> Self {
        let deadline = schedule.timeout.map(|timeout| Instant::now() + *timeout);
        let summary = RunSummary { total_hosts: hosts.len(), ..RunSummary::default() };
        let buffered = vec![None; hosts.len()];

        Self {
            hosts,
            schedule,
            session_config,
            operation,
            out,
            running_sessions: ProcessSet::default(),
            retries: Vec::new(),
            buffered_results: buffered,
            next_to_emit: 0,
            printed_hints: Vec::new(),
            summary,
            finished_count: 0,
            deadline,
            progress: Progress::default(),
        }
    }

    /// Runs the operation on all hosts, batch by batch.
    pub(crate) fn run(mut self, stop: &StopSignal) -> cli::Result<RunSummary> {
        let batch_size =
            self.schedule.serial.map_or(self.hosts.len(), |amount| amount.resolve(self.hosts.len())).max(1);
        let max_failures = self.schedule.max_fail.map(|amount| amount.resolve(self.hosts.len()));
        let mut waiting_hosts: VecDeque<usize> = (0..self.hosts.len()).collect();
        while !waiting_hosts.is_empty() {
            let mut batch: VecDeque<usize> =
                waiting_hosts.drain(..batch_size.min(waiting_hosts.len())).collect();
            while !(batch.is_empty() && self.running_sessions.is_empty() && self.retries.is_empty()) {
                let should_stop = self.is_cancelled(stop)
                    || max_failures.is_some_and(|limit| self.summary.error_count > limit);
                if should_stop {
                    waiting_hosts.extend(batch.drain(..));
                }

                // A host that waits for a retry keeps its concurrency slot.
                while self.running_sessions.len() + self.retries.len() < usize::from(self.schedule.parallel)
                    && let Some(host_index) = batch.pop_front()
                {
                    let task = self.operation.first_task(&self.hosts[host_index]);
                    self.start(Attempt { host_index, task, tries: 1, time_spent: Duration::ZERO }, stop)?;
                }
                self.poll(stop)?;
            }

            if self.is_cancelled(stop) || max_failures.is_some_and(|limit| self.summary.error_count > limit) {
                for host_index in waiting_hosts.drain(..) {
                    self.finish(host_index, session::skipped_result(&self.hosts[host_index]))?;
                }
            }
        }

        Ok(self.summary)
    }

    fn is_cancelled(&self, stop: &StopSignal) -> bool {
        stop.is_requested()
            || self.out.is_closed()
            || self.deadline.is_some_and(|deadline| Instant::now() >= deadline)
    }

    fn start(&mut self, attempt: Attempt, stop: &StopSignal) -> cli::Result<()> {
        let host = &self.hosts[attempt.host_index];
        let remaining_time = self.deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
        let timeout = self
            .schedule
            .host_timeout
            .saturating_sub(attempt.time_spent)
            .min(remaining_time.unwrap_or(Duration::MAX));
        let job = self
            .session_config
            .process_spec(attempt.host_index, host, &attempt.task, timeout)
            .unavailable("opening a file for the output")?;
        self.running_sessions.start(attempt, job, stop).context("starting ssh")
    }

    /// Waits until a session ends or a retry is due, and handles those.
    fn poll(&mut self, stop: &StopSignal) -> cli::Result<()> {
        let next_retry_at = self.retries.iter().map(|(due_at, ..)| *due_at).min();
        if let Some(next_retry_at) = next_retry_at
            && self.running_sessions.is_empty()
        {
            stop.sleep(next_retry_at.saturating_duration_since(Instant::now()));
        }

        let ended_sessions = self.running_sessions.wait(stop, next_retry_at);
        let is_cancelled = self.is_cancelled(stop);
        for (due_at, attempt, mut result) in std::mem::take(&mut self.retries) {
            if is_cancelled {
                self.commit_output_files(attempt.host_index, &mut result);
                self.finish(attempt.host_index, result)?;
            } else if due_at <= Instant::now() {
                self.start(attempt, stop)?;
            } else {
                self.retries.push((due_at, attempt, result));
            }
        }

        let ended_sessions = if stop.is_requested() || self.out.is_closed() {
            ended_sessions
                .into_iter()
                .chain(self.running_sessions.terminate_all(Duration::from_secs(2)))
                .collect()
        } else {
            ended_sessions
        };
        for (attempt, outcome) in ended_sessions {
            self.handle_outcome(attempt, outcome, stop)?;
        }

        Ok(())
    }

    fn handle_outcome(
        &mut self,
        attempt: Attempt,
        outcome: ProcessOutcome,
        stop: &StopSignal,
    ) -> cli::Result<()> {
        let host = &self.hosts[attempt.host_index];
        let time_spent = attempt.time_spent + outcome.elapsed;
        let mut result = self.session_config.build_result(attempt.host_index, host, outcome);
        let is_cancelled = self.is_cancelled(stop);
        result.tries = attempt.tries;
        result.elapsed_ms = u64::try_from(time_spent.as_millis()).unwrap_or(u64::MAX);

        if result.error.is_some_and(classify::is_retryable)
            && attempt.tries <= self.schedule.retry
            && !is_cancelled
        {
            let due_at = Instant::now() + retry_delay(attempt.tries, attempt.host_index);
            self.retries.push((due_at, Attempt { tries: attempt.tries + 1, time_spent, ..attempt }, result));
            return Ok(());
        }

        if let Some(task) =
            next_unless_cancelled(self.operation.next_task(host, &mut result), is_cancelled, &mut result)
        {
            return self.start(Attempt { task, time_spent, ..attempt }, stop);
        }

        self.commit_output_files(attempt.host_index, &mut result);
        self.finish(attempt.host_index, result)
    }

    /// Renames a host's temporary `--output-dir` files to their final names.
    fn commit_output_files(&self, host_index: usize, result: &mut SshResult) {
        let Some(directory) = &self.session_config.connection.output_dir else { return };
        let name = &self.hosts[host_index].name;
        for extension in ["out", "err"] {
            let temp_path = directory.join(format!(".{name}.{extension}.part"));
            let rename_result = std::fs::rename(&temp_path, directory.join(format!("{name}.{extension}")));
            if let Err(error) = rename_result.or_else(|error| match error.kind() {
                io::ErrorKind::NotFound => Ok(()),
                _ => Err(error),
            }) {
                result.error.get_or_insert(SshError::Output);
                result.reason.get_or_insert(error.to_string());
            }
        }
    }

    fn finish(&mut self, host_index: usize, result: SshResult) -> cli::Result<()> {
        self.finished_count += 1;
        self.summary.error_count += usize::from(result.error.is_some());
        self.summary.negative_count += usize::from(self.operation.is_negative_answer(&result));
        self.summary.unreachable_count += usize::from(result.unreachable);
        self.summary.skipped_count += usize::from(result.error == Some(SshError::Skipped));

        if let Some(hint) = result.error.and_then(classify::hint)
            && !self.printed_hints.contains(&hint)
        {
            self.printed_hints.push(hint);
            cli::warn_with_hint(
                format!("{}: {}", result.host, result.reason.as_deref().unwrap_or("no session")),
                hint,
            );
        }

        self.progress.update(format!(
            "{} of {} hosts, {} failed",
            self.finished_count,
            self.summary.total_hosts,
            self.summary.failed_count()
        ));
        if !self.schedule.ordered {
            self.operation.emit_result(&result, self.out)?;
            return self.out.flush();
        }

        self.buffered_results[host_index] = Some(result);
        while let Some(next_result) = self.buffered_results.get_mut(self.next_to_emit).and_then(Option::take)
        {
            self.operation.emit_result(&next_result, self.out)?;
            self.next_to_emit += 1;
        }
        self.out.flush()
    }
}

/// Returns a host's next task. If the run is cancelled, drops the task and marks the host as skipped.
fn next_unless_cancelled(next: Option<Task>, is_cancelled: bool, result: &mut SshResult) -> Option<Task> {
    if is_cancelled && next.is_some() {
        result.error = Some(SshError::Skipped);
        result.rc = None;
    }
    if is_cancelled { None } else { next }
}

/// Returns the backoff before a retry, with a jitter that differs between hosts.
fn retry_delay(tries: u32, host_index: usize) -> Duration {
    let jitter_ms = u64::try_from(host_index % 10).unwrap_or_default() * 20;
    Duration::from_millis(250 * u64::from(tries.min(8)) + jitter_ms)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn marks_a_host_as_skipped_if_cancelled_between_tasks() {
        let task = || Task { command: "true".into(), stdin_bytes: Arc::default() };
        let host: HostEntry = serde_json::from_str(
            r#"{"record":"host","cluster":"lab","name":"w1","roles":[],"ip":null,"ip6":null,"interface":null,"priority":null,"bmc":null,"labels":{},"os":null,"kubernetes":"1.36.3","ssh":{"user":null,"port":22,"key":null}}"#,
        )
        .unwrap();

        for (next, is_cancelled, continues, error) in [
            (Some(task()), false, true, None),
            (Some(task()), true, false, Some(SshError::Skipped)),
            (None, true, false, None),
        ] {
            let mut result = SshResult { error: None, ..session::skipped_result(&host) };
            assert_eq!(next_unless_cancelled(next, is_cancelled, &mut result).is_some(), continues);
            assert_eq!(result.error, error);
        }
    }
}

//! The queue of sealed batches, and the workers that deliver them.

use std::fs::File;
use std::path::PathBuf;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use fault::{Fault, FaultKind};
use serde_json::Value;

use crate::batch::Batch;
use crate::ledger::Ledger;
use crate::shell::Shell;
use crate::{Buffering, Error, Pipeline, Result};

/// The environment variable with the number of the last batch that the command got, or 0 if none is known. The
/// commands before it may have filtered out all rows of later ones.
const PREVIOUS_BATCH_VARIABLE: &str = "BAREPLANE_PREVIOUS_BATCH";

/// The number of pending batches at which a source without [`Buffering`] waits for its commands.
pub(crate) const MAX_PENDING_BATCHES: usize = 16;

/// The initial and the maximum delay before a batch is delivered again.
const RETRY_BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(30));

/// The interval at which a waiting thread checks for a stop request.
pub(crate) const STOP_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A failed delivery to a command.
#[derive(Debug)]
pub struct CommandFailure {
    /// The program name of the pipeline's last command, without arguments.
    pub command: String,
    /// The error that stopped delivery to this command.
    pub error: Error,
}

/// State shared between the source and the worker threads.
#[derive(Debug)]
pub(crate) struct SharedState {
    pub(crate) state_path: PathBuf,
    pub(crate) shell: Shell,
    pub(crate) batch_id_variable: &'static str,
    pub(crate) buffering: Option<Buffering>,
    pub(crate) first_batch_number: u64,
    pub(crate) queue: Mutex<BatchQueue>,
    pub(crate) queue_changed: Condvar,
}

#[derive(Debug)]
pub(crate) struct BatchQueue {
    /// The source's part of the state file, as last written.
    pub(crate) source_state: Value,
    pub(crate) ledger: Ledger,
    /// Set once the source has finished and adds no more batches.
    pub(crate) is_closed: bool,
    pub(crate) failures: Vec<(usize, CommandFailure)>,
}

impl SharedState {
    pub(crate) fn lock_queue(&self) -> MutexGuard<'_, BatchQueue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn wait_for_change<'a>(
        &self,
        queue: MutexGuard<'a, BatchQueue>,
    ) -> MutexGuard<'a, BatchQueue> {
        self.queue_changed.wait_timeout(queue, STOP_POLL_INTERVAL).unwrap_or_else(PoisonError::into_inner).0
    }

    /// Saves the source's state and a new batch, then waits for capacity unless the source checks that itself.
    pub(crate) fn enqueue(&self, source_state: Value, batch: Option<Batch>) -> Result<()> {
        let mut queue = self.lock_queue();
        let mut ledger = queue.ledger.clone();
        if let Some(batch) = batch {
            ledger.next_number = batch.number + 1;
            ledger.batches.push(batch);
            ledger.open_batch = None;
        }
        ledger.write(&self.state_path, &source_state)?;
        (queue.source_state, queue.ledger) = (source_state, ledger);
        self.queue_changed.notify_all();
        while self.buffering.is_none()
            && queue.ledger.batches.len() >= MAX_PENDING_BATCHES
            && !queue.is_stuck()
            && !self.shell.stop.is_requested()
        {
            queue = self.wait_for_change(queue);
        }
        Ok(())
    }

    /// Delivers batches to one command in order, until none are left or the command fails.
    pub(crate) fn run_worker(&self, command_index: usize, command: &Pipeline) {
        let (mut spare_file, mut failure_count) = (None, 0);
        while let Some(batch) = self.next_batch(command_index) {
            let delivery_result = self
                .deliver(command_index, command, &batch, &mut spare_file)
                .and_then(|has_reached| self.acknowledge(command_index, batch.number, has_reached));
            if let Err(error) = delivery_result {
                let failure = CommandFailure { command: command.name().to_owned(), error };
                failure_count += 1;
                // A command that was terminated because of a stop request has not failed.
                if self.shell.stop.is_requested() || self.wait_to_retry(&failure, failure_count) {
                    continue;
                }
                self.lock_queue().failures.push((command_index, failure));
                self.queue_changed.notify_all();
                return;
            }
            failure_count = 0;
            // An idle worker holds no disk space.
            spare_file.take_if(|_| self.lock_queue().ledger.next_number == batch.number + 1);
        }
    }

    /// Reports a failure and backs off, if the delivery is to be retried. Status 1 is a verdict, and not retried.
    fn wait_to_retry(&self, failure: &CommandFailure, failure_count: u32) -> bool {
        let is_transient = failure.error.kind() == FaultKind::Unavailable
            && !matches!(failure.error, Error::Status { status: 1, .. } | Error::Unread { .. });
        let report = self.buffering.and_then(|buffering| buffering.report_retry);
        let Some(report) = report.filter(|_| is_transient && !self.lock_queue().is_closed) else {
            return false;
        };
        report(failure);
        let retry_at =
            Instant::now() + process::backoff_delay(RETRY_BACKOFF.0, RETRY_BACKOFF.1, failure_count);
        let mut queue = self.lock_queue();
        while Instant::now() < retry_at && !queue.is_closed && !self.shell.stop.is_requested() {
            queue = self.wait_for_change(queue);
        }
        true
    }

    /// Waits for the first batch that a command has not acknowledged. Returns `None` if the spool is closed
    /// and drained, or on a stop request.
    fn next_batch(&self, command_index: usize) -> Option<Batch> {
        let mut queue = self.lock_queue();
        while !self.shell.stop.is_requested() {
            let first_unacked = queue.ledger.first_unacked[command_index];
            if let Some(batch) = queue.ledger.batches.iter().find(|batch| batch.number >= first_unacked) {
                return Some(batch.clone());
            }
            if queue.is_closed {
                return None;
            }
            queue = self.wait_for_change(queue);
        }
        None
    }

    fn deliver(
        &self,
        command_index: usize,
        command: &Pipeline,
        batch: &Batch,
        spare_file: &mut Option<File>,
    ) -> Result<bool> {
        if batch.number < self.first_batch_number {
            batch.verify(&self.state_path)?;
        }
        let batch_id = format!("{}.{}-{}", self.lock_queue().ledger.stream, command_index + 1, batch.number);
        let mut variables = batch.variables.clone();
        variables.extend(command.variables.clone());
        let previous_number = self.lock_queue().ledger.last_reached[command_index];
        variables.insert(PREVIOUS_BATCH_VARIABLE.to_owned(), previous_number.to_string());
        variables.insert(self.batch_id_variable.to_owned(), batch_id);
        self.shell.deliver(command, &variables, batch.open(&self.state_path)?, spare_file)
    }

    fn acknowledge(&self, command_index: usize, number: u64, has_reached: bool) -> Result<()> {
        let mut queue = self.lock_queue();
        if has_reached {
            queue.ledger.last_reached[command_index] = number;
        }
        queue.ledger.first_unacked[command_index] = number + 1;
        let delivered_batches = queue.ledger.drain_acknowledged();
        queue.ledger.write(&self.state_path, &queue.source_state)?;
        drop(queue);
        delivered_batches.iter().for_each(|batch| batch.remove(&self.state_path));
        self.queue_changed.notify_all();
        Ok(())
    }
}

impl BatchQueue {
    /// Whether the oldest batch is pending for a command that has failed.
    pub(crate) fn is_stuck(&self) -> bool {
        let oldest_batch_number = self.ledger.batches.first().map_or(0, |batch| batch.number);
        self.failures
            .iter()
            .any(|(command_index, _)| self.ledger.first_unacked[*command_index] <= oldest_batch_number)
    }
}

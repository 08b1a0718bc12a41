//! The queue of sealed batches, and the workers that deliver them.

use std::path::PathBuf;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use fault::{Fault, FaultKind};

use crate::batch::{Batch, OpenBatch};
use crate::disk::Disk;
use crate::ledger::{Ledger, SourceState};
use crate::pace::Pace;
use crate::shell::{Scratch, Shell};
use crate::{Buffering, Error, Pipeline, Result};

/// The environment variable with the number of the last batch that reached the pipeline's last command, or 0 if none
/// is known. A batch does not reach it if the commands before it filter out all rows.
const PREVIOUS_BATCH_VARIABLE: &str = "BAREPLANE_PREVIOUS_BATCH";

/// The environment variable that tells a command that it runs unattended, and is retried after a failure.
const UNATTENDED_VARIABLE: &str = "BAREPLANE_UNATTENDED";

/// The disk counts as tight if it has less room than this many times a batch.
const TIGHT_DISK_FACTOR: u64 = 64;

/// Batches that have waited behind a slower delivery are verified, since their files may have changed.
const SLOW_DELIVERY: Duration = Duration::from_secs(3);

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
    /// Set only if the spool is unattended: it has a [`Buffering::report_retry`], and so retries failed deliveries and
    /// skips damaged batches instead of stopping. `disk.is_some()` is the test for that mode.
    pub(crate) disk: Option<Disk>,
    pub(crate) first_batch_number: u64,
    pub(crate) queue: Mutex<BatchQueue>,
    pub(crate) queue_changed: Condvar,
}

#[derive(Debug)]
pub(crate) struct BatchQueue {
    /// The source's part of the state file, as last written.
    pub(crate) source_state: SourceState,
    pub(crate) ledger: Ledger,
    /// Set once the source has finished and adds no more batches.
    pub(crate) is_closed: bool,
    pub(crate) failures: Vec<(usize, CommandFailure)>,
    pub(crate) paces: Vec<Pace>,
}

/// What a worker keeps from one delivery to the next.
struct Worker {
    scratch: Scratch,
    /// The checksum of each batch below this number is verified before its delivery.
    verify_below: u64,
    /// Whether a failure of this delivery will be retried.
    is_unattended: bool,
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

    pub(crate) fn start_batch(&self) -> Result<OpenBatch> {
        let queue = self.lock_queue();
        // A batch file without a state file then proves that the state was lost.
        if self.disk.is_some() && !self.state_path.exists() {
            queue.ledger.write(&self.state_path, &queue.source_state)?;
        }
        OpenBatch::new(&self.state_path, queue.ledger.next_number)
    }

    /// Saves the source's state and a new batch, then waits for capacity unless the source checks that itself.
    pub(crate) fn enqueue(&self, source_state: SourceState, batch: Option<Batch>) -> Result<()> {
        let mut queue = self.lock_queue();
        let mut ledger = queue.ledger.clone();
        if let Some(batch) = batch {
            ledger.next_number = batch.number + 1;
            ledger.batches.push(batch);
            ledger.open_batch = None;
        }

        ledger.write(&self.state_path, &source_state)?;
        queue.source_state = source_state;
        queue.ledger = ledger;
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
        let mut worker = Worker {
            scratch: Scratch::default(),
            verify_below: self.first_batch_number,
            is_unattended: false,
        };
        while let Some(batch) = self.next_batch(command_index) {
            let started_at = Instant::now();
            worker.is_unattended = self.disk.is_some() && !self.lock_queue().is_closed;
            self.lock_queue().paces[command_index].start();

            let delivery_result = self
                .deliver(command_index, command, &batch, &mut worker)
                .and_then(|has_reached| self.acknowledge(command_index, batch.number, has_reached));
            let mut queue = self.lock_queue();
            worker.scratch.has_failed = delivery_result.is_err();
            if self.disk.is_some() && (delivery_result.is_err() || started_at.elapsed() > SLOW_DELIVERY) {
                worker.verify_below = queue.ledger.next_number + 1;
            }

            let Err(error) = delivery_result else {
                queue.paces[command_index].succeed(batch.bytes);
                // An idle worker holds no disk space.
                worker.scratch.spare_file.take_if(|_| queue.ledger.next_number == batch.number + 1);
                continue;
            };

            queue.paces[command_index].failure_count += 1;
            let failure_count = queue.paces[command_index].failure_count;
            drop(queue);

            let failure = CommandFailure { command: command.name().to_owned(), error };
            // The failure is not recorded in three cases: a stop request has terminated the command; the batch is
            // damaged, so that the next round skips it; or the delivery is retried after a delay.
            let goes_on = self.shell.stop.is_requested()
                || self.disk.is_some() && batch.is_damaged(&self.state_path, true)
                || worker.is_unattended && self.wait_to_retry(&failure, failure_count);
            if !goes_on {
                self.lock_queue().failures.push((command_index, failure));
                self.queue_changed.notify_all();
                return;
            }
        }
    }

    /// Reports a failure and backs off, if the delivery is to be retried. Returns whether it is.
    /// Exit status 1 means that the command has answered no, and is not retried.
    fn wait_to_retry(&self, failure: &CommandFailure, failure_count: u32) -> bool {
        let is_transient = failure.error.kind() == FaultKind::Unavailable
            && !matches!(failure.error, Error::Status { status: 1, .. } | Error::Unread { .. });
        let report = self.buffering.and_then(|buffering| buffering.report_retry);
        if !is_transient {
            return false;
        }

        let Some(report) = report else {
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
            // After a stop request the source closes the spool, so an idle worker need not poll.
            queue = self.queue_changed.wait(queue).unwrap_or_else(PoisonError::into_inner);
        }

        None
    }

    /// Checks a batch and runs the pipeline on it. Returns whether any rows reached the last command, which none do if
    /// an unattended spool skips the batch as damaged.
    fn deliver(
        &self,
        command_index: usize,
        command: &Pipeline,
        batch: &Batch,
        worker: &mut Worker,
    ) -> Result<bool> {
        let needs_verification = batch.number < worker.verify_below;
        if let Some(disk) = &self.disk {
            disk.adjust_reserve();
            worker.scratch.is_disk_tight =
                disk.free_bytes().is_some_and(|free_bytes| free_bytes / TIGHT_DISK_FACTOR < batch.bytes);
            if batch.is_damaged(&self.state_path, needs_verification) {
                self.skip(batch);
                return Ok(false);
            }
        } else if needs_verification {
            batch.verify(&self.state_path)?;
        }

        let batch_id = format!("{}.{}-{}", self.lock_queue().ledger.stream, command_index + 1, batch.number);
        let mut variables = batch.variables.clone();
        variables.extend(command.variables.clone());

        let previous_number = self.lock_queue().ledger.last_reached[command_index];
        variables.insert(PREVIOUS_BATCH_VARIABLE.to_owned(), previous_number.to_string());
        variables.insert(self.batch_id_variable.to_owned(), batch_id);
        if worker.is_unattended {
            variables.insert(UNATTENDED_VARIABLE.to_owned(), "1".to_owned());
        }
        self.shell.deliver(command, &variables, batch.open(&self.state_path)?, &mut worker.scratch)
    }

    /// Takes a damaged batch out of the queue, so that it is counted once however many commands there are.
    fn skip(&self, batch: &Batch) {
        let ledger = &mut self.lock_queue().ledger;
        if let Some(index) = ledger.batches.iter().position(|pending| pending.number == batch.number) {
            ledger.batches.remove(index);
            ledger.add_loss(batch.rows, batch.bytes);
            batch.quarantine(&self.state_path);
        }
    }

    fn acknowledge(&self, command_index: usize, number: u64, has_reached: bool) -> Result<()> {
        let mut queue = self.lock_queue();
        if has_reached {
            queue.ledger.last_reached[command_index] = number;
        }

        queue.ledger.first_unacked[command_index] = number + 1;
        let delivered_batches = queue.ledger.drain_acknowledged();
        let remove_delivered = || delivered_batches.iter().for_each(|batch| batch.remove(&self.state_path));
        match queue.ledger.write(&self.state_path, &queue.source_state) {
            // The disk is full, so delete the delivered batches first to make room for the state. If the process is
            // killed before the write, the next run counts these batches as lost, but it goes on.
            Err(Error::File(error)) if error.is_disk_full() && self.disk.is_some() => {
                remove_delivered();
                queue.ledger.write(&self.state_path, &queue.source_state)?;
            }
            result => result?,
        }

        drop(queue);
        remove_delivered();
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

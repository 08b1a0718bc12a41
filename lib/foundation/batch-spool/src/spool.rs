//! The spool, which collects rows into batches and delivers each batch to every command.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use process::StopSignal;
use serde::Serialize;
use serde_json::Value;

use crate::batch::{self, Batch, OpenBatch};
use crate::error::IoContext;
use crate::ledger::Ledger;
use crate::shell::{Shell, Variables};
use crate::{Error, Pipeline, Result};

/// The environment variable with the number of the last batch that the command got, or 0 if none is known. The
/// commands before it may have filtered out all rows of later ones.
const PREVIOUS_BATCH_VARIABLE: &str = "BAREPLANE_PREVIOUS_BATCH";

/// The maximum number of pending batches. It limits how far a source runs ahead of its commands.
const MAX_PENDING_BATCHES: usize = 16;

/// The interval at which a waiting thread checks for a stop request.
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The commands that a spool delivers to, and the limits of a batch.
#[derive(Clone, Debug)]
pub struct SpoolSettings {
    /// The pipelines; each one gets all rows.
    pub commands: Vec<Pipeline>,
    /// The size at which a batch is sealed and delivered.
    pub max_batch_bytes: u64,
    /// The age of its first row at which a smaller batch is sealed and delivered.
    pub max_batch_age: Duration,
    /// The name of the environment variable that passes the batch ID to a command.
    pub batch_id_variable: &'static str,
}

/// Collects rows into durable batches and delivers them, with one worker thread for each command.
#[derive(Debug)]
pub struct Spool {
    shared: Arc<SharedState>,
    workers: Vec<JoinHandle<()>>,
    max_batch_bytes: u64,
    max_batch_age: Duration,
    open_batch: Option<OpenBatch>,
    variables: Variables,
    /// The time of the first [`Spool::mark`] call since the last batch was sealed.
    first_mark_at: Option<Instant>,
    /// Whether no rows were written since the last [`Spool::mark`], so that the source could resume here.
    is_at_mark: bool,
}

/// A command that failed and gets no more batches in this run.
#[derive(Debug)]
pub struct CommandFailure {
    /// The program name of the pipeline's last command, without arguments.
    pub command: String,
    /// The error that stopped delivery to this command.
    pub error: Error,
}

/// The failures and undelivered batches at the end of a run.
#[derive(Debug, Default)]
pub struct DeliverySummary {
    /// Commands that failed.
    pub failures: Vec<CommandFailure>,
    /// The number of batches that are left for the next run.
    pub pending_batches: usize,
    /// The number of rows in the pending batches.
    pub pending_rows: u64,
}

/// State shared between the source and the worker threads.
#[derive(Debug)]
struct SharedState {
    state_path: PathBuf,
    shell: Shell,
    batch_id_variable: &'static str,
    first_batch_number: u64,
    queue: Mutex<BatchQueue>,
    queue_changed: Condvar,
}

#[derive(Debug)]
struct BatchQueue {
    /// The source's part of the state file, as last written.
    source_state: Value,
    ledger: Ledger,
    /// Set once the source has finished and adds no more batches.
    is_closed: bool,
    failures: Vec<(usize, CommandFailure)>,
}

impl Spool {
    /// Opens the spool and starts the workers, which first deliver the batches left by earlier runs.
    /// `source_state` is the source's part of the state file.
    ///
    /// Commands inherit `lock`, so a command that outlives its source never runs alongside the next run's.
    ///
    /// # Errors
    /// Fails if the state file cannot be read, or has batches pending for more commands than are given.
    pub fn open(
        state_path: &Path,
        lock: &files::Lock,
        source_state: Value,
        settings: SpoolSettings,
        stop: Arc<StopSignal>,
    ) -> Result<Self> {
        let ledger = Ledger::open(state_path, settings.commands.len())?;
        batch::remove_orphans(state_path, &ledger.batches)
            .context(format!("looking for batches of {}", state_path.display()))?;
        lock.share_with_children()?;
        let directory =
            state_path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let shared = Arc::new(SharedState {
            state_path: state_path.to_owned(),
            shell: Shell::find(directory.to_owned(), stop)?,
            batch_id_variable: settings.batch_id_variable,
            first_batch_number: ledger.next_number,
            queue: Mutex::new(BatchQueue { source_state, ledger, is_closed: false, failures: Vec::new() }),
            queue_changed: Condvar::new(),
        });
        let spawn_worker = |(command_index, command)| {
            let shared = Arc::clone(&shared);
            thread::spawn(move || shared.run_worker(command_index, &command))
        };
        let workers = settings.commands.into_iter().enumerate().map(spawn_worker).collect();
        let (max_batch_bytes, max_batch_age) = (settings.max_batch_bytes, settings.max_batch_age);
        Ok(Self {
            shared,
            workers,
            max_batch_bytes,
            max_batch_age,
            open_batch: None,
            variables: Variables::new(),
            first_mark_at: None,
            is_at_mark: true,
        })
    }

    /// Sets an environment variable that describes the rows written from now on. A batch keeps the value of its
    /// last rows, also when a later run delivers it.
    pub fn set_variable(&mut self, name: &str, value: String) {
        self.variables.insert(name.to_owned(), value);
    }

    /// Appends complete lines, which hold `rows` rows, to the open batch.
    ///
    /// # Errors
    /// Fails if the batch file cannot be written.
    pub fn write(&mut self, lines: &[u8], rows: u64) -> Result<()> {
        if lines.is_empty() {
            return Ok(());
        }
        self.is_at_mark = false;
        let open_batch = match &mut self.open_batch {
            Some(open_batch) => open_batch,
            None => self.open_batch.insert(OpenBatch::new(
                &self.shared.state_path,
                self.shared.lock_queue().ledger.next_number,
            )?),
        };
        if open_batch.batch.variables != self.variables {
            open_batch.batch.variables.clone_from(&self.variables);
        }
        open_batch.write(lines, rows)
    }

    /// Marks `state` as a point from which the source can resume. Returns true if the batch was due and was
    /// sealed, which makes `state` and all earlier rows durable.
    ///
    /// # Errors
    /// Fails if the batch or the state file cannot be written.
    pub fn mark(&mut self, state: &impl Serialize) -> Result<bool> {
        self.is_at_mark = true;
        self.first_mark_at.get_or_insert_with(Instant::now);
        self.seal_if_due(state)
    }

    /// Seals the open batch if it is full or old enough and ends at a mark, and returns whether it did. An
    /// idle source calls this so that marked rows do not wait for further rows.
    ///
    /// # Errors
    /// Fails if the batch or the state file cannot be written.
    pub fn seal_if_due(&mut self, state: &impl Serialize) -> Result<bool> {
        let is_full =
            self.open_batch.as_ref().is_some_and(|open_batch| open_batch.batch.bytes >= self.max_batch_bytes);
        let is_due =
            self.first_mark_at.is_some_and(|marked_at| is_full || marked_at.elapsed() >= self.max_batch_age);
        if self.is_at_mark && is_due {
            self.seal(state)?;
        }
        Ok(self.is_at_mark && is_due)
    }

    /// Seals the open batch if it ends at a mark, so that the next rows start another one.
    ///
    /// # Errors
    /// Fails if the batch or the state file cannot be written.
    pub fn seal_if_marked(&mut self, state: &impl Serialize) -> Result<()> {
        if self.is_at_mark && self.first_mark_at.is_some() { self.seal(state) } else { Ok(()) }
    }

    /// Like [`Spool::mark`], but always makes the rows and `state` durable, although the batch may stay open.
    /// A source calls this before it acknowledges rows to their sender.
    ///
    /// # Errors
    /// Fails if the batch or the state file cannot be written.
    pub fn mark_durable(&mut self, state: &impl Serialize) -> Result<()> {
        if self.mark(state)? {
            return Ok(());
        }
        let open_batch = self.open_batch.as_mut().map(OpenBatch::sync).transpose()?;
        let source_state = to_json(state)?;
        let mut queue = self.shared.lock_queue();
        let ledger = Ledger { open_batch, ..queue.ledger.clone() };
        ledger.write(&self.shared.state_path, &source_state)?;
        (queue.source_state, queue.ledger) = (source_state, ledger);
        Ok(())
    }

    /// Whether commands still accept batches: not all have failed, and no failed command blocks a full queue.
    pub fn is_open(&self) -> bool {
        let queue = self.shared.lock_queue();
        let is_full = queue.ledger.batches.len() >= MAX_PENDING_BATCHES;
        queue.failures.len() < queue.ledger.first_unacked.len() && !(is_full && queue.is_stuck())
    }

    /// Whether another batch can be sealed without blocking. A source that must keep watching its input, for
    /// example for rotated files, writes and marks nothing until this is true.
    pub fn has_capacity(&self) -> bool {
        self.shared.lock_queue().ledger.batches.len() + 1 < MAX_PENDING_BATCHES
    }

    /// Seals the open batch and saves it together with `state`. Blocks while the queue is full.
    ///
    /// # Errors
    /// Fails if the batch or the state file cannot be written.
    pub fn seal(&mut self, state: &impl Serialize) -> Result<()> {
        self.first_mark_at = None;
        let batch = self.open_batch.take().map(|mut open_batch| open_batch.sync()).transpose()?;
        self.shared.enqueue(to_json(state)?, batch)
    }

    /// Closes the spool and waits until each command has acknowledged all batches or failed, or a stop is
    /// requested. Rows after the last mark are discarded; the source produces them again.
    ///
    /// # Errors
    /// Fails if the batch or the state file cannot be written.
    pub fn finish(mut self, state: &impl Serialize) -> Result<DeliverySummary> {
        let seal_result = self.seal_if_marked(state);
        if let Some(open_batch) = self.open_batch.take() {
            open_batch.discard();
        }
        self.shared.lock_queue().is_closed = true;
        self.shared.queue_changed.notify_all();
        for worker in self.workers.drain(..) {
            worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        }
        seal_result?;
        let mut queue = self.shared.lock_queue();
        let (pending_batches, pending_rows) = queue.ledger.pending_counts();
        let failures = std::mem::take(&mut queue.failures).into_iter().map(|(_, failure)| failure).collect();
        Ok(DeliverySummary { failures, pending_batches, pending_rows })
    }
}

fn to_json(state: &impl Serialize) -> Result<Value> {
    serde_json::to_value(state).map_err(|error| Error::InvalidState(error.to_string()))
}

impl SharedState {
    fn lock_queue(&self) -> MutexGuard<'_, BatchQueue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn wait_for_change<'a>(&self, queue: MutexGuard<'a, BatchQueue>) -> MutexGuard<'a, BatchQueue> {
        self.queue_changed.wait_timeout(queue, STOP_POLL_INTERVAL).unwrap_or_else(PoisonError::into_inner).0
    }

    /// Saves the source's state and a new batch, then waits until the queue has capacity.
    fn enqueue(&self, source_state: Value, batch: Option<Batch>) -> Result<()> {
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
        while queue.ledger.batches.len() >= MAX_PENDING_BATCHES
            && !queue.is_stuck()
            && !self.shell.stop.is_requested()
        {
            queue = self.wait_for_change(queue);
        }
        Ok(())
    }

    /// Delivers batches to one command in order, until none are left or the command fails.
    fn run_worker(&self, command_index: usize, command: &Pipeline) {
        let mut spare_file = None;
        while let Some(batch) = self.next_batch(command_index) {
            let delivery_result = self
                .deliver(command_index, command, &batch, &mut spare_file)
                .and_then(|has_reached| self.acknowledge(command_index, batch.number, has_reached));
            if let Err(error) = delivery_result {
                // A command that was terminated because of a stop request has not failed.
                if !self.shell.stop.is_requested() {
                    let failure = CommandFailure { command: command.name().to_owned(), error };
                    self.lock_queue().failures.push((command_index, failure));
                }
                self.queue_changed.notify_all();
                return;
            }
            // An idle worker holds no disk space.
            spare_file.take_if(|_| self.lock_queue().ledger.next_number == batch.number + 1);
        }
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
    fn is_stuck(&self) -> bool {
        let oldest_batch_number = self.ledger.batches.first().map_or(0, |batch| batch.number);
        self.failures
            .iter()
            .any(|(command_index, _)| self.ledger.first_unacked[*command_index] <= oldest_batch_number)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use serde_json::json;

    use super::*;
    use crate::pending_counts;

    /// A temporary directory for the state file and the output of commands.
    struct Fixture(tempfile::TempDir);

    impl Fixture {
        fn new() -> Self {
            Self(tempfile::tempdir().unwrap())
        }

        fn path(&self, name: &str) -> PathBuf {
            self.0.path().join(name)
        }

        fn read_file(&self, name: &str) -> String {
            fs::read_to_string(self.path(name)).unwrap_or_default()
        }

        /// Opens a spool with these commands, in which `@` stands for the directory.
        fn open_spool(&self, commands: &[&str]) -> Result<Spool> {
            let directory = self.0.path().display().to_string();
            let settings = SpoolSettings {
                commands: commands
                    .iter()
                    .map(|text| text.replace('@', &directory).parse().unwrap())
                    .collect(),
                max_batch_bytes: 10,
                max_batch_age: Duration::from_mins(1),
                batch_id_variable: "BATCH",
            };
            let lock = files::Lock::acquire(&self.path("state.lock"))?;
            let stop = Arc::new(StopSignal::on_signals().unwrap());
            Spool::open(&self.path("state"), &lock, json!({"at": 0}), settings, stop)
        }

        /// Runs a spool to its end, writing each row as a separate batch.
        fn run(&self, commands: &[&str], rows: &[&str]) -> DeliverySummary {
            let mut spool = self.open_spool(commands).unwrap();
            for (index, row) in rows.iter().enumerate() {
                spool.write(format!("{row}\n").as_bytes(), 1).unwrap();
                assert!(spool.mark(&json!({"at": index + 1})).unwrap());
            }
            spool.finish(&json!({"at": rows.len()})).unwrap()
        }

        fn file_names(&self) -> Vec<String> {
            let names = fs::read_dir(self.0.path()).unwrap();
            let mut names: Vec<_> =
                names.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
            names.sort();
            names
        }
    }

    const LONG_ROWS: [&str; 3] = ["first row of all", "second row of all", "third row of all"];

    #[test]
    fn redelivers_only_unacknowledged_batches() {
        let fixture = Fixture::new();
        let summary = fixture.run(&["grep -v second >>@/out"], &LONG_ROWS);
        // grep exits with 1 when it filters out every row.
        assert_eq!((summary.failures.len(), summary.pending_batches, summary.pending_rows), (1, 2, 2));
        assert_eq!(fixture.read_file("out"), "first row of all\n");
        let summary = fixture.run(&["cat >>@/out"], &[]);
        assert_eq!((summary.failures.len(), summary.pending_batches), (0, 0));
        assert_eq!(fixture.read_file("out"), LONG_ROWS.map(|row| format!("{row}\n")).concat());
        assert_eq!(fixture.file_names(), ["out", "state", "state.lock"]);
    }

    #[test]
    fn last_command_never_gets_partial_output() {
        let fixture = Fixture::new();
        for broken in ["{ head -c 9; kill -9 $$; }", "{ cat; exit 3; }", "cat | false"] {
            let summary = fixture.run(&[&format!("{broken} | cat >>@/out")], &LONG_ROWS[..1]);
            assert_eq!((summary.failures.len(), fixture.read_file("out")), (1, String::new()), "{broken}");
        }
        fixture.run(&["tr a-z A-Z | cat >>@/out"], &[]);
        assert_eq!(fixture.read_file("out"), "FIRST ROW OF ALL\n".repeat(3));
    }

    #[test]
    fn tracks_progress_for_each_command() {
        let fixture = Fixture::new();
        let summary = fixture.run(&["cat >>@/a", "false"], &LONG_ROWS);
        assert_eq!((summary.failures.len(), summary.pending_batches), (1, 3));
        assert_eq!(summary.failures[0].command, "false");
        assert!(matches!(summary.failures[0].error, Error::Status { status: 1, .. }));
        fixture.run(&["cat >>@/a", "cat >>@/b"], &["x".repeat(10).as_str()]);
        assert_eq!((fixture.read_file("a").lines().count(), fixture.read_file("b").lines().count()), (4, 4));
        assert_eq!(fixture.read_file("a"), fixture.read_file("b"));
    }

    #[test]
    fn batch_id_is_stable_across_retries_and_unique_per_command() {
        let fixture = Fixture::new();
        let log_and_fail = "{ echo $BATCH >>@/names; false; }";
        fixture.run(&[log_and_fail, log_and_fail], &LONG_ROWS[..1]);
        fixture.run(
            &["echo $BATCH >>@/names; cat", "cat"]
                .map(|text| text.replace("; cat", " | cat >>@/names"))
                .each_ref()
                .map(String::as_str),
            &[],
        );
        let batch_ids = fixture.read_file("names");
        let mut batch_ids: Vec<_> = batch_ids.lines().collect();
        batch_ids.sort_unstable();
        batch_ids.dedup();
        assert_eq!(batch_ids.len(), 2, "{batch_ids:?}");
        assert!(batch_ids[0].ends_with(".1-1") && batch_ids[1].ends_with(".2-1"), "{batch_ids:?}");
    }

    #[test]
    fn a_waiting_batch_keeps_its_own_variables() {
        let fixture = Fixture::new();
        for (command, value) in [("false", "old"), ("cat | echo $TYPES >>@/out", "new")] {
            let mut spool = fixture.open_spool(&[command]).unwrap();
            spool.set_variable("TYPES", value.to_owned());
            spool.write(b"row\n", 1).unwrap();
            spool.seal(&json!({"at": 1})).unwrap();
            spool.finish(&json!({"at": 1})).unwrap();
        }
        assert_eq!(fixture.read_file("out"), "old\nnew\n");
    }

    #[test]
    fn partly_read_batch_is_not_acknowledged() {
        let fixture = Fixture::new();
        let mut spool = fixture.open_spool(&["head -n 1 >>@/out"]).unwrap();
        spool.write(b"one\ntwo\nthree\n", 3).unwrap();
        spool.seal(&json!({"at": 3})).unwrap();
        let summary = spool.finish(&json!({"at": 3})).unwrap();
        assert!(matches!(summary.failures[0].error, Error::Unread { unread_bytes: 10, bytes: 14, .. }));
        assert_eq!((summary.pending_rows, fixture.read_file("out").as_str()), (3, "one\n"));
    }

    #[test]
    fn discards_rows_after_the_last_mark() {
        let fixture = Fixture::new();
        let mut spool = fixture.open_spool(&["cat >>@/out"]).unwrap();
        spool.write(b"whole\n", 1).unwrap();
        assert!(!spool.mark(&json!({"at": 1})).unwrap());
        spool.write(b"half of a transaction\n", 1).unwrap();
        let summary = spool.finish(&json!({"at": 2})).unwrap();
        assert_eq!(
            (summary.pending_batches, fixture.read_file("out"), fixture.read_file("state")),
            (0, String::new(), String::new())
        );
        fixture.run(&["cat >>@/out"], &[]);
        assert!(
            !fixture.file_names().iter().any(|name| name.contains(".batch")),
            "{:?}",
            fixture.file_names()
        );
    }

    #[test]
    fn only_durably_marked_rows_survive_a_kill() {
        let fixture = Fixture::new();
        let mut spool = fixture.open_spool(&["cat >>@/out"]).unwrap();
        spool.max_batch_bytes = 1000;
        for (index, row) in ["one\n", "two\n"].iter().enumerate() {
            spool.write(row.as_bytes(), 1).unwrap();
            spool.mark_durable(&json!({"at": index})).unwrap();
        }
        spool.write(b"never acknowledged\n", 1).unwrap();
        spool.open_batch.as_mut().unwrap().sync().unwrap();
        // Simulate a kill: skip all finishing and cleanup.
        let state = fixture.read_file("state");
        std::mem::forget(spool);
        assert!(state.starts_with("{\"at\":1,"), "{state}");
        assert_eq!(pending_counts(&fixture.path("state")).unwrap(), (1, 2));
        assert_eq!(fixture.run(&["cat >>@/out"], &["three, which is long"]).pending_batches, 0);
        assert_eq!(fixture.read_file("out"), "one\ntwo\nthree, which is long\n");
        assert_eq!(fixture.file_names(), ["out", "state", "state.lock"]);
    }

    #[test]
    fn closes_for_a_failed_command_but_not_for_an_earlier_backlog() {
        let fixture = Fixture::new();
        let summary = fixture.run(&["false"], &[LONG_ROWS[0]; MAX_PENDING_BATCHES]);
        assert_eq!(summary.pending_batches, MAX_PENDING_BATCHES);
        let spool = fixture.open_spool(&["cat >>@/out"]).unwrap();
        assert!(spool.is_open(), "the source would end before it has begun");
        assert_eq!(spool.finish(&json!({"at": 0})).unwrap().pending_batches, 0);
        let mut spool = fixture.open_spool(&["false"]).unwrap();
        spool.write(b"a row that nobody takes\n", 1).unwrap();
        spool.seal(&json!({"at": 1})).unwrap();
        while spool.is_open() {
            thread::sleep(STOP_POLL_INTERVAL);
        }
        assert_eq!(spool.finish(&json!({"at": 1})).unwrap().failures.len(), 1);
    }

    #[test]
    fn does_not_deliver_a_corrupt_batch() {
        let fixture = Fixture::new();
        fixture.run(&["false"], &LONG_ROWS[..1]);
        fs::write(fixture.path("state.1.batch"), "first row of ALL\n").unwrap();
        let summary = fixture.run(&["cat >>@/out"], &[]);
        assert!(matches!(summary.failures[0].error, Error::InvalidState(_)));
        assert_eq!(fixture.read_file("out"), "");
    }

    #[test]
    fn rejects_a_missing_command_and_a_newer_state_version() {
        let fixture = Fixture::new();
        fixture.run(&["cat", "false"], &LONG_ROWS[..1]);
        assert!(
            matches!(fixture.open_spool(&["cat"]), Err(Error::InvalidState(message)) if message.contains("command 2"))
        );
        let newer_state = fixture.read_file("state").replace("\"version\":1", "\"version\":2");
        fs::write(fixture.path("state"), newer_state).unwrap();
        assert!(
            matches!(fixture.open_spool(&["cat", "cat"]), Err(Error::InvalidState(message)) if message.contains("version 2"))
        );
    }
}

//! The spool, which collects rows into batches and delivers each batch to every command.

use std::path::Path;
use std::sync::{Arc, Condvar, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use process::StopSignal;
use serde::Serialize;

use crate::batch::OpenBatch;
use crate::disk::{Disk, MIN_FREE_BYTES};
use crate::ledger::{Ledger, Loss, SourceState};
use crate::pace::Pace;
use crate::queue::{BatchQueue, CommandFailure, MAX_PENDING_BATCHES, SharedState};
use crate::shell::{Shell, Variables};
use crate::{Pipeline, Result};

/// With [`Buffering`], the number of pending batches that bounds the size of the state file.
const MAX_BUFFERED_BATCHES: usize = 4096;
/// The free space that a delivery may need for intermediate output, in multiples of its batch.
const DELIVERY_SPACE_FACTOR: u64 = 4;

/// The settings for a source whose input does not wait, such as log files that are deleted.
///
/// No call blocks; the source checks [`Spool::has_capacity`]. While the commands are behind, a batch grows to its
/// full size whatever its age, so a long outage makes few batches.
#[derive(Clone, Copy, Debug)]
pub struct Buffering {
    /// The size of the pending rows at which the spool is full.
    pub max_bytes: u64,
    /// If set, a delivery that may succeed later is reported to this function and retried until the spool is closed.
    pub report_retry: Option<fn(&CommandFailure)>,
}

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
    /// `None` for a source that can wait: it blocks once 16 batches are pending.
    pub buffering: Option<Buffering>,
}

/// Collects rows into durable batches and delivers them, with one worker thread for each command.
///
/// The source appends rows with [`Spool::write`], and calls [`Spool::mark`] wherever it could resume. A batch that is
/// full or old enough is sealed at such a mark: it is synced, listed in the state file together with the source's
/// state, and queued for the workers. [`Spool::finish`] ends the run.
///
/// A spool with a [`Buffering::report_retry`] is called unattended. It retries failed deliveries, skips damaged
/// batches, and watches the free disk space.
#[derive(Debug)]
pub struct Spool {
    shared: Arc<SharedState>,
    workers: Vec<JoinHandle<()>>,
    max_batch_bytes: u64,
    max_batch_age: Duration,
    open_batch: Option<OpenBatch>,
    variables: Variables,
    /// The time of the first [`Spool::mark`] call since the state was last saved for a batch that was due.
    first_mark_at: Option<Instant>,
    /// Whether the open batch is old enough, and stays open only because the commands are behind.
    is_overdue: bool,
    /// Whether no rows were written since the last [`Spool::mark`], so that the source could resume here.
    is_at_mark: bool,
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
    /// The loss that the source has not taken.
    pub loss: Option<Loss>,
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
        source_state: impl Serialize,
        settings: SpoolSettings,
        stop: Arc<StopSignal>,
    ) -> Result<Self> {
        let is_unattended = settings.buffering.is_some_and(|buffering| buffering.report_retry.is_some());
        let mut ledger = Ledger::open(state_path, settings.commands.len())?;
        ledger.clear_orphans(state_path, is_unattended && !state_path.exists())?;
        lock.share_with_children()?;

        let directory =
            state_path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let shared = Arc::new(SharedState {
            state_path: state_path.to_owned(),
            shell: Shell::find(directory.to_owned(), stop)?,
            batch_id_variable: settings.batch_id_variable,
            buffering: settings.buffering,
            disk: if is_unattended { Some(Disk::new(directory, state_path)) } else { None },
            first_batch_number: ledger.next_number,
            queue: Mutex::new(BatchQueue {
                source_state: SourceState::new(&source_state)?,
                ledger,
                is_closed: false,
                failures: Vec::new(),
                paces: vec![Pace::default(); settings.commands.len()],
            }),
            queue_changed: Condvar::new(),
        });

        let spawn_worker = |(command_index, command)| {
            let shared = Arc::clone(&shared);
            thread::spawn(move || shared.run_worker(command_index, &command))
        };
        let workers = settings.commands.into_iter().enumerate().map(spawn_worker).collect();
        let max_batch_bytes = settings.max_batch_bytes;
        let max_batch_age = settings.max_batch_age;

        Ok(Self {
            shared,
            workers,
            max_batch_bytes,
            max_batch_age,
            open_batch: None,
            variables: Variables::new(),
            first_mark_at: None,
            is_overdue: false,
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
            None => self.open_batch.insert(self.shared.start_batch()?),
        };
        if open_batch.batch.variables != self.variables {
            open_batch.batch.variables.clone_from(&self.variables);
        }
        open_batch.write(lines, rows)
    }

    /// Marks `state` as a point from which the source can resume. Returns true if the batch was due, which
    /// makes `state` and all earlier rows durable.
    ///
    /// # Errors
    /// Fails if the batch or the state file cannot be written.
    pub fn mark(&mut self, state: &impl Serialize) -> Result<bool> {
        self.is_at_mark = true;
        self.first_mark_at.get_or_insert_with(Instant::now);
        self.seal_if_due(state)
    }

    /// Seals the open batch if it is full or old enough and ends at a mark, and returns whether the rows are now
    /// durable. An idle source calls this so that marked rows do not wait for further rows.
    ///
    /// # Errors
    /// Fails if the batch or the state file cannot be written.
    pub fn seal_if_due(&mut self, state: &impl Serialize) -> Result<bool> {
        let is_full = self.is_batch_full();
        let is_old = self.first_mark_at.is_some_and(|marked_at| marked_at.elapsed() >= self.max_batch_age);
        if !self.is_at_mark || !(is_full || is_old || self.is_overdue) {
            return Ok(false);
        }

        let is_behind = self.shared.buffering.is_some() && self.shared.lock_queue().ledger.batches.len() > 1;
        if is_full || !is_behind {
            return self.seal(state).map(|()| true);
        }

        // The commands are behind, so the batch stays open and grows. Its rows still become durable on time.
        if is_old {
            self.sync(state)?;
            (self.first_mark_at, self.is_overdue) = (None, self.open_batch.is_some());
        }
        Ok(is_old)
    }

    /// Whether the open batch has reached its size.
    pub fn is_batch_full(&self) -> bool {
        self.open_batch.as_ref().is_some_and(|open| open.batch.bytes >= self.max_batch_bytes)
    }

    /// Returns the time until the marked rows are due; `None` if there are none.
    pub fn time_until_due(&self) -> Option<Duration> {
        self.first_mark_at.map(|marked_at| self.max_batch_age.saturating_sub(marked_at.elapsed()))
    }

    /// Returns how many more bytes an unattended spool can queue without delaying later rows by more than seconds.
    pub fn window(&self) -> u64 {
        let pending_bytes = self.pending_bytes();
        let queue = self.shared.lock_queue();
        let in_delivery = queue.ledger.batches.first().map_or(0, |batch| batch.bytes);
        let window =
            if self.shared.disk.is_some() { queue.paces.iter().map(Pace::window).max() } else { None };
        window.unwrap_or(u64::MAX).saturating_sub(pending_bytes.saturating_sub(in_delivery))
    }

    /// Whether the commands have taken all sealed batches.
    pub fn is_idle(&self) -> bool {
        self.shared.lock_queue().ledger.batches.is_empty()
    }

    /// Returns the highest number of deliveries that have failed in a row for any command.
    pub fn failure_count(&self) -> u32 {
        self.shared.lock_queue().paces.iter().map(|pace| pace.failure_count).max().unwrap_or(0)
    }

    /// Returns what was lost since the last call, also by earlier runs.
    pub fn take_loss(&mut self) -> Option<Loss> {
        self.shared.lock_queue().ledger.loss.take()
    }

    /// Seals the open batch if it ends at a mark, so that the next rows start another one.
    ///
    /// # Errors
    /// Fails if the batch or the state file cannot be written.
    pub fn seal_if_marked(&mut self, state: &impl Serialize) -> Result<()> {
        let has_mark = self.first_mark_at.is_some() || self.is_overdue;
        if self.is_at_mark && has_mark { self.seal(state) } else { Ok(()) }
    }

    /// Like [`Spool::mark`], but always makes the rows and `state` durable, although the batch may stay open.
    /// A source calls this before it acknowledges rows to their sender.
    ///
    /// # Errors
    /// Fails if the batch or the state file cannot be written.
    pub fn mark_durable(&mut self, state: &impl Serialize) -> Result<()> {
        if self.mark(state)? { Ok(()) } else { self.sync(state) }
    }

    /// Saves the rows of the open batch together with `state`, and leaves it open.
    fn sync(&mut self, state: &impl Serialize) -> Result<()> {
        let open_batch = self.open_batch.as_mut().map(OpenBatch::sync).transpose()?;
        let source_state = SourceState::new(state)?;
        let mut queue = self.shared.lock_queue();
        let ledger = Ledger { open_batch, ..queue.ledger.clone() };
        ledger.write(&self.shared.state_path, &source_state)?;
        queue.source_state = source_state;
        queue.ledger = ledger;
        Ok(())
    }

    /// Whether commands still accept batches: not all have failed, and no failed command blocks a full queue.
    pub fn is_open(&self) -> bool {
        let is_full = self.is_full();
        let queue = self.shared.lock_queue();
        queue.failures.len() < queue.ledger.first_unacked.len() && !(is_full && queue.is_stuck())
    }

    /// Whether the source may write more rows. One that retries also leaves the disk space that a delivery needs.
    pub fn has_capacity(&self) -> bool {
        let reserve =
            || MIN_FREE_BYTES + DELIVERY_SPACE_FACTOR * self.pending_bytes().min(self.max_batch_bytes);
        !self.is_full() && self.free_bytes().is_none_or(|free_bytes| free_bytes >= reserve())
    }

    /// Whether a spool that retries cannot even count on saving the state.
    pub fn is_disk_full(&self) -> bool {
        self.free_bytes().is_some_and(|free_bytes| free_bytes < MIN_FREE_BYTES)
    }

    /// Returns the size of the rows that a command has not acknowledged.
    pub fn pending_bytes(&self) -> u64 {
        let open_batch = self.open_batch.as_ref().map(|open_batch| &open_batch.batch);
        self.shared.lock_queue().ledger.batches.iter().chain(open_batch).map(|batch| batch.bytes).sum()
    }

    fn is_full(&self) -> bool {
        let batch_count = self.shared.lock_queue().ledger.batches.len();
        self.shared.buffering.map_or(batch_count >= MAX_PENDING_BATCHES, |buffering| {
            batch_count >= MAX_BUFFERED_BATCHES || self.pending_bytes() >= buffering.max_bytes.max(1)
        })
    }

    /// Returns the free space on the disk of a spool that retries; `None` if the file system has no size.
    pub fn free_bytes(&self) -> Option<u64> {
        self.shared.disk.as_ref()?.free_bytes()
    }

    /// Seals the open batch and saves it together with `state`. Without [`Buffering`], blocks while the queue is full.
    ///
    /// # Errors
    /// Fails if the batch or the state file cannot be written.
    pub fn seal(&mut self, state: &impl Serialize) -> Result<()> {
        self.first_mark_at = None;
        self.is_overdue = false;
        let batch = self.open_batch.take().map(|mut open_batch| open_batch.sync()).transpose()?;
        self.shared.enqueue(SourceState::new(state)?, batch)
    }

    /// Seals the open batch, and waits until each command has acknowledged all batches. Returns false if one fails or a
    /// stop is requested first.
    ///
    /// # Errors
    /// As [`Spool::seal`].
    pub fn drain(&mut self, state: &impl Serialize) -> Result<bool> {
        self.seal(state)?;
        let mut queue = self.shared.lock_queue();
        while !queue.ledger.batches.is_empty()
            && queue.failures.is_empty()
            && !self.shared.shell.stop.is_requested()
        {
            queue = self.shared.wait_for_change(queue);
        }
        Ok(queue.ledger.batches.is_empty())
    }

    /// Closes the spool and waits until each command has acknowledged all batches or failed, or a stop is
    /// requested. Rows after the last mark are discarded; the source produces them again.
    ///
    /// # Errors
    /// Fails if the batch or the state file cannot be written.
    pub fn finish(mut self, state: &impl Serialize) -> Result<DeliverySummary> {
        let seal_result = self.seal_if_marked(state);
        // The next run cuts a batch with a durable part back to that part.
        if let Some(open_batch) = self.open_batch.take()
            && self.shared.lock_queue().ledger.open_batch.is_none()
        {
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
        if pending_batches == 0
            && let Some(disk) = &self.shared.disk
        {
            disk.release_reserve();
        }

        let failures = std::mem::take(&mut queue.failures).into_iter().map(|(_, failure)| failure).collect();
        Ok(DeliverySummary { failures, pending_batches, pending_rows, loss: queue.ledger.loss })
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::PathBuf;

    use serde_json::json;

    use super::*;
    use crate::Error;
    use crate::pending_counts;
    use crate::queue::STOP_POLL_INTERVAL;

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
            self.open_with(commands, None)
        }

        fn open_with(&self, commands: &[&str], buffering: Option<Buffering>) -> Result<Spool> {
            let directory = self.0.path().display().to_string();
            let settings = SpoolSettings {
                commands: commands
                    .iter()
                    .map(|text| text.replace('@', &directory).parse().unwrap())
                    .collect(),
                max_batch_bytes: 10,
                max_batch_age: Duration::from_mins(1),
                batch_id_variable: "BATCH",
                buffering,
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
    fn an_outage_fills_few_batches_up_to_the_size_limit_and_is_retried() {
        let fixture = Fixture::new();
        let buffering = Buffering { max_bytes: 400, report_retry: Some(|_| ()) };
        let mut spool =
            fixture.open_with(&["( test -e @/up || exit 3; cat >>@/out )"], Some(buffering)).unwrap();
        spool.max_batch_bytes = 1000;
        spool.max_batch_age = Duration::ZERO;

        let mut written = String::new();
        while spool.has_capacity() {
            let row = format!("{:03}\n", written.len());
            spool.write(row.as_bytes(), 1).unwrap();
            assert!(spool.mark(&json!({})).unwrap() && spool.is_open());
            written += &row;
        }

        assert_eq!(pending_counts(&fixture.path("state")).unwrap(), (3, 100));
        fs::write(fixture.path("up"), "").unwrap();
        while spool.pending_bytes() > 0 {
            spool.seal_if_due(&json!({})).unwrap();
            thread::sleep(STOP_POLL_INTERVAL);
        }
        assert_eq!(fixture.read_file("out"), written);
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
            matches!(fixture.open_spool(&["cat", "cat"]), Err(error @ Error::NewerLedger { .. }) if error.to_string().contains("version 2"))
        );
    }
}

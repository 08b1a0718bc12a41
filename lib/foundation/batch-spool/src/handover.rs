//! Rows in, batches out to every command.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use process::StopSignal;
use serde::Serialize;
use serde_json::Value;

use crate::batch::{self, Batch, Draft};
use crate::error::Doing;
use crate::ledger::Ledger;
use crate::shell::Shell;
use crate::{Error, Pipeline, Result};

/// So many batches wait at most: a source goes no further ahead of its commands.
const MOST: usize = 16;

/// How often somebody who waits looks whether the end was asked for.
const TICK: Duration = Duration::from_millis(100);

/// What rows are handed over to, and in which portions.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Each gets all rows.
    pub commands: Vec<Pipeline>,
    /// A batch is handed over when it has so many bytes,
    pub bytes: u64,
    /// or when its first row has waited for so long.
    pub age: Duration,
    /// The environment variable that tells a command the batch's name.
    pub variable: &'static str,
}

/// Rows on their way to commands.
#[derive(Debug)]
pub struct Handover {
    shared: Arc<Shared>,
    workers: Vec<JoinHandle<()>>,
    bytes: u64,
    age: Duration,
    draft: Option<Draft>,
    /// When the first thing came that is not kept yet.
    since: Option<Instant>,
    /// Whether the source could go on behind what was written last.
    whole: bool,
}

/// A command that took no more.
#[derive(Debug)]
pub struct Failure {
    /// What it is called.
    pub command: String,
    /// Why.
    pub error: Error,
}

/// What became of a run.
#[derive(Debug, Default)]
pub struct Left {
    /// Commands that failed.
    pub failures: Vec<Failure>,
    /// Batches that wait for the next run.
    pub batches: usize,
    /// Their rows.
    pub rows: u64,
}

/// What the source and those who serve the commands share.
#[derive(Debug)]
struct Shared {
    state: PathBuf,
    shell: Shell,
    /// The number of this run's first batch.
    first: u64,
    board: Mutex<Board>,
    changed: Condvar,
}

#[derive(Debug)]
struct Board {
    /// The source's own part of the state, as it is on the disk.
    source: Value,
    ledger: Ledger,
    /// Nothing more comes.
    closed: bool,
    failures: Vec<(usize, Failure)>,
}

impl Handover {
    /// Goes on with what earlier runs left: that is handed over first. `source` is the source's part of
    /// the state. Commands hold the lock too: one that outlives its source is not doubled by the next.
    ///
    /// # Errors
    /// Fails if what is there cannot be read, or waits for more commands than these.
    pub fn open(
        state: &Path,
        lock: &files::Lock,
        source: Value,
        settings: Settings,
        stop: Arc<StopSignal>,
    ) -> Result<Self> {
        let ledger = Ledger::open(state, settings.commands.len())?;
        batch::sweep(state, &ledger.batches).doing(format!("looking for batches of {}", state.display()))?;
        lock.share_with_children()?;
        let folder = state.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let shared = Arc::new(Shared {
            state: state.to_owned(),
            shell: Shell::find(folder.to_owned(), settings.variable, stop)?,
            first: ledger.next,
            board: Mutex::new(Board { source, ledger, closed: false, failures: Vec::new() }),
            changed: Condvar::new(),
        });
        let serve = |(which, command)| {
            let shared = Arc::clone(&shared);
            thread::spawn(move || shared.serve(which, &command))
        };
        let workers = settings.commands.into_iter().enumerate().map(serve).collect();
        let (bytes, age) = (settings.bytes, settings.age);
        Ok(Self { shared, workers, bytes, age, draft: None, since: None, whole: true })
    }

    /// Adds whole lines.
    ///
    /// # Errors
    /// Fails if the disk does.
    pub fn write(&mut self, lines: &[u8], rows: u64) -> Result<()> {
        if lines.is_empty() {
            return Ok(());
        }
        self.whole = false;
        let draft = match &mut self.draft {
            Some(draft) => draft,
            None => self.draft.insert(Draft::new(&self.shared.state, self.shared.board().ledger.next)?),
        };
        draft.write(lines, rows)
    }

    /// The source could go on from `state`. True if that is kept now, with all rows before it.
    ///
    /// # Errors
    /// Fails if the disk does.
    pub fn mark(&mut self, state: &impl Serialize) -> Result<bool> {
        self.whole = true;
        self.since.get_or_insert_with(Instant::now);
        self.tick(state)
    }

    /// The same while nothing comes: what was marked does not wait for more.
    ///
    /// # Errors
    /// Fails if the disk does.
    pub fn tick(&mut self, state: &impl Serialize) -> Result<bool> {
        let full = self.draft.as_ref().is_some_and(|draft| draft.batch.bytes >= self.bytes);
        let due = self.since.is_some_and(|since| full || since.elapsed() >= self.age);
        if self.whole && due {
            self.keep(state)?;
        }
        Ok(self.whole && due)
    }

    /// The same for a source that is about to say that it has the rows, such as one that acknowledges
    /// them: they and `state` are on the disk now, though their batch may still grow.
    ///
    /// # Errors
    /// Fails if the disk does.
    pub fn secure(&mut self, state: &impl Serialize) -> Result<()> {
        if self.mark(state)? {
            return Ok(());
        }
        let growing = self.draft.as_mut().map(Draft::sync).transpose()?;
        let source = value(state)?;
        let mut board = self.shared.board();
        let ledger = Ledger { growing, ..board.ledger.clone() };
        ledger.write(&self.shared.state, &source)?;
        (board.source, board.ledger) = (source, ledger);
        Ok(())
    }

    /// Whether commands still take what comes.
    pub fn is_open(&self) -> bool {
        let board = self.shared.board();
        let is_full = board.ledger.batches.len() >= MOST;
        board.failures.len() < board.ledger.taken.len() && !(is_full && board.is_stuck())
    }

    /// Whether another batch would be taken without waiting. A source that has to see what happens
    /// meanwhile, such as files that are rotated, gives nothing and marks nothing until there is room.
    pub fn has_room(&self) -> bool {
        self.shared.board().ledger.batches.len() + 1 < MOST
    }

    /// Keeps the rows so far as a batch, and the state that knows of them.
    ///
    /// # Errors
    /// Fails if the disk does.
    pub fn keep(&mut self, state: &impl Serialize) -> Result<()> {
        self.since = None;
        let batch = self.draft.take().map(|mut draft| draft.sync()).transpose()?;
        self.shared.add(value(state)?, batch)
    }

    /// Nothing more comes: waits until the commands have taken what there is, one has failed, or the
    /// end is asked for. Rows behind the last mark are the source's to give again.
    ///
    /// # Errors
    /// Fails if the disk does.
    pub fn finish(mut self, state: &impl Serialize) -> Result<Left> {
        let kept = if self.whole && self.since.is_some() { self.keep(state) } else { Ok(()) };
        if let Some(draft) = self.draft.take() {
            draft.discard();
        }
        self.shared.board().closed = true;
        self.shared.changed.notify_all();
        for worker in self.workers.drain(..) {
            worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        }
        kept?;
        let mut board = self.shared.board();
        let (batches, rows) = board.ledger.waiting();
        let failures = std::mem::take(&mut board.failures).into_iter().map(|(_, failure)| failure).collect();
        Ok(Left { failures, batches, rows })
    }
}

fn value(state: &impl Serialize) -> Result<Value> {
    serde_json::to_value(state).map_err(|why| Error::Kept(why.to_string()))
}

impl Shared {
    fn board(&self) -> MutexGuard<'_, Board> {
        self.board.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn pause<'a>(&self, board: MutexGuard<'a, Board>) -> MutexGuard<'a, Board> {
        self.changed.wait_timeout(board, TICK).unwrap_or_else(PoisonError::into_inner).0
    }

    /// Makes a batch and the state behind it known, and waits for room.
    fn add(&self, source: Value, batch: Option<Batch>) -> Result<()> {
        let mut board = self.board();
        let mut ledger = board.ledger.clone();
        if let Some(batch) = batch {
            ledger.next = batch.number + 1;
            ledger.batches.push(batch);
            ledger.growing = None;
        }
        ledger.write(&self.state, &source)?;
        (board.source, board.ledger) = (source, ledger);
        self.changed.notify_all();
        while board.ledger.batches.len() >= MOST && !board.is_stuck() && !self.shell.stop.is_requested() {
            board = self.pause(board);
        }
        Ok(())
    }

    /// Gives a command one batch after the other, until there are no more or it fails.
    fn serve(&self, which: usize, command: &Pipeline) {
        while let Some(batch) = self.next(which) {
            let taken = self.give(which, command, &batch).and_then(|()| self.taken(which, batch.number));
            if let Err(error) = taken {
                // What was told to end for us has not failed.
                if !self.shell.stop.is_requested() {
                    let failure = Failure { command: command.name().to_owned(), error };
                    self.board().failures.push((which, failure));
                }
                self.changed.notify_all();
                return;
            }
        }
    }

    /// The first batch a command has not taken, once there is one.
    fn next(&self, which: usize) -> Option<Batch> {
        let mut board = self.board();
        while !self.shell.stop.is_requested() {
            let first = board.ledger.taken[which];
            if let Some(batch) = board.ledger.batches.iter().find(|batch| batch.number >= first) {
                return Some(batch.clone());
            }
            if board.closed {
                return None;
            }
            board = self.pause(board);
        }
        None
    }

    fn give(&self, which: usize, command: &Pipeline, batch: &Batch) -> Result<()> {
        if batch.number < self.first {
            batch.check(&self.state)?;
        }
        let id = format!("{}.{}-{}", self.board().ledger.stream, which + 1, batch.number);
        self.shell.give(command, &id, batch.open(&self.state)?)
    }

    fn taken(&self, which: usize, number: u64) -> Result<()> {
        let mut board = self.board();
        board.ledger.taken[which] = number + 1;
        let over = board.ledger.drop_taken();
        board.ledger.write(&self.state, &board.source)?;
        drop(board);
        over.iter().for_each(|batch| batch.remove(&self.state));
        self.changed.notify_all();
        Ok(())
    }
}

impl Board {
    /// Whether the oldest batch waits for a command that takes nothing more.
    fn is_stuck(&self) -> bool {
        let oldest = self.ledger.batches.first().map_or(0, |batch| batch.number);
        self.failures.iter().any(|(which, _)| self.ledger.taken[*which] <= oldest)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use serde_json::json;

    use super::*;
    use crate::waiting;

    /// A folder with a state, and commands that work in it.
    struct Place(tempfile::TempDir);

    impl Place {
        fn new() -> Self {
            Self(tempfile::tempdir().unwrap())
        }

        fn path(&self, name: &str) -> PathBuf {
            self.0.path().join(name)
        }

        fn read(&self, name: &str) -> String {
            fs::read_to_string(self.path(name)).unwrap_or_default()
        }

        /// A run with these commands, whose `@` is the folder.
        fn begin(&self, commands: &[&str]) -> Result<Handover> {
            let folder = self.0.path().display().to_string();
            let settings = Settings {
                commands: commands.iter().map(|text| text.replace('@', &folder).parse().unwrap()).collect(),
                bytes: 10,
                age: Duration::from_mins(1),
                variable: "BATCH",
            };
            let lock = files::Lock::acquire(&self.path("state.lock"))?;
            let stop = Arc::new(StopSignal::on_signals().unwrap());
            Handover::open(&self.path("state"), &lock, json!({"at": 0}), settings, stop)
        }

        /// Gives rows, each a batch of its own.
        fn run(&self, commands: &[&str], rows: &[&str]) -> Left {
            let mut over = self.begin(commands).unwrap();
            for (at, row) in rows.iter().enumerate() {
                over.write(format!("{row}\n").as_bytes(), 1).unwrap();
                assert!(over.mark(&json!({"at": at + 1})).unwrap());
            }
            over.finish(&json!({"at": rows.len()})).unwrap()
        }

        fn files(&self) -> Vec<String> {
            let names = fs::read_dir(self.0.path()).unwrap();
            let mut names: Vec<_> =
                names.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
            names.sort();
            names
        }
    }

    const LONG: [&str; 3] = ["first row of all", "second row of all", "third row of all"];

    #[test]
    fn what_a_command_has_not_taken_comes_again_and_what_it_has_taken_does_not() {
        let place = Place::new();
        let left = place.run(&["grep -v second >>@/out"], &LONG);
        // grep answers 1 where nothing is left.
        assert_eq!((left.failures.len(), left.batches, left.rows), (1, 2, 2));
        assert_eq!(place.read("out"), "first row of all\n");
        let left = place.run(&["cat >>@/out"], &[]);
        assert_eq!((left.failures.len(), left.batches), (0, 0));
        assert_eq!(place.read("out"), LONG.map(|row| format!("{row}\n")).concat());
        assert_eq!(place.files(), ["out", "state", "state.lock"]);
    }

    #[test]
    fn the_last_command_never_has_half_of_what_the_others_made() {
        let place = Place::new();
        for broken in ["{ head -c 9; kill -9 $$; }", "{ cat; exit 3; }", "cat | false"] {
            let left = place.run(&[&format!("{broken} | cat >>@/out")], &LONG[..1]);
            assert_eq!((left.failures.len(), place.read("out")), (1, String::new()), "{broken}");
        }
        place.run(&["tr a-z A-Z | cat >>@/out"], &[]);
        assert_eq!(place.read("out"), "FIRST ROW OF ALL\n".repeat(3));
    }

    #[test]
    fn each_of_several_commands_has_a_place_of_its_own() {
        let place = Place::new();
        let left = place.run(&["cat >>@/a", "false"], &LONG);
        assert_eq!((left.failures.len(), left.batches), (1, 3));
        assert_eq!(left.failures[0].command, "false");
        assert!(matches!(left.failures[0].error, Error::Status { status: 1, .. }));
        place.run(&["cat >>@/a", "cat >>@/b"], &["x".repeat(10).as_str()]);
        assert_eq!((place.read("a").lines().count(), place.read("b").lines().count()), (4, 4));
        assert_eq!(place.read("a"), place.read("b"));
    }

    #[test]
    fn a_batch_has_the_same_name_whenever_it_is_given_and_no_other_has_it() {
        let place = Place::new();
        let say = "{ echo $BATCH >>@/names; false; }";
        place.run(&[say, say], &LONG[..1]);
        place.run(
            &["echo $BATCH >>@/names; cat", "cat"]
                .map(|text| text.replace("; cat", " | cat >>@/names"))
                .each_ref()
                .map(String::as_str),
            &[],
        );
        let names = place.read("names");
        let mut names: Vec<_> = names.lines().collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), 2, "{names:?}");
        assert!(names[0].ends_with(".1-1") && names[1].ends_with(".2-1"), "{names:?}");
    }

    #[test]
    fn a_command_that_looks_at_the_first_rows_has_not_taken_the_others() {
        let place = Place::new();
        let mut over = place.begin(&["head -n 1 >>@/out"]).unwrap();
        over.write(b"one\ntwo\nthree\n", 3).unwrap();
        over.keep(&json!({"at": 3})).unwrap();
        let left = over.finish(&json!({"at": 3})).unwrap();
        assert!(matches!(left.failures[0].error, Error::Unread { left_bytes: 10, bytes: 14, .. }));
        assert_eq!((left.rows, place.read("out").as_str()), (3, "one\n"));
    }

    #[test]
    fn rows_behind_the_last_mark_are_the_sources_to_give_again() {
        let place = Place::new();
        let mut over = place.begin(&["cat >>@/out"]).unwrap();
        over.write(b"whole\n", 1).unwrap();
        assert!(!over.mark(&json!({"at": 1})).unwrap());
        over.write(b"half of a transaction\n", 1).unwrap();
        let left = over.finish(&json!({"at": 2})).unwrap();
        assert_eq!((left.batches, place.read("out"), place.read("state")), (0, String::new(), String::new()));
        place.run(&["cat >>@/out"], &[]);
        assert!(!place.files().iter().any(|name| name.contains(".batch")), "{:?}", place.files());
    }

    #[test]
    fn rows_a_source_has_acknowledged_outlive_it_and_those_behind_them_do_not() {
        let place = Place::new();
        let mut over = place.begin(&["cat >>@/out"]).unwrap();
        over.bytes = 1000;
        for (at, row) in ["one\n", "two\n"].iter().enumerate() {
            over.write(row.as_bytes(), 1).unwrap();
            over.secure(&json!({"at": at})).unwrap();
        }
        over.write(b"never acknowledged\n", 1).unwrap();
        over.draft.as_mut().unwrap().sync().unwrap();
        // As if it were killed: nothing is finished or taken away.
        let state = place.read("state");
        std::mem::forget(over);
        assert!(state.starts_with("{\"at\":1,"), "{state}");
        assert_eq!(waiting(&place.path("state")).unwrap(), (1, 2));
        assert_eq!(place.run(&["cat >>@/out"], &["three, which is long"]).batches, 0);
        assert_eq!(place.read("out"), "one\ntwo\nthree, which is long\n");
        assert_eq!(place.files(), ["out", "state", "state.lock"]);
    }

    #[test]
    fn a_source_stops_for_a_command_that_failed_and_not_for_what_an_earlier_run_left() {
        let place = Place::new();
        let left = place.run(&["false"], &[LONG[0]; MOST]);
        assert_eq!(left.batches, MOST);
        let over = place.begin(&["cat >>@/out"]).unwrap();
        assert!(over.is_open(), "the source would end before it has begun");
        assert_eq!(over.finish(&json!({"at": 0})).unwrap().batches, 0);
        let mut over = place.begin(&["false"]).unwrap();
        over.write(b"a row that nobody takes\n", 1).unwrap();
        over.keep(&json!({"at": 1})).unwrap();
        while over.is_open() {
            thread::sleep(TICK);
        }
        assert_eq!(over.finish(&json!({"at": 1})).unwrap().failures.len(), 1);
    }

    #[test]
    fn a_batch_that_changed_on_the_disk_is_not_handed_over() {
        let place = Place::new();
        place.run(&["false"], &LONG[..1]);
        fs::write(place.path("state.1.batch"), "first row of ALL\n").unwrap();
        let left = place.run(&["cat >>@/out"], &[]);
        assert!(matches!(left.failures[0].error, Error::Kept(_)));
        assert_eq!(place.read("out"), "");
    }

    #[test]
    fn a_command_less_or_a_newer_state_is_refused() {
        let place = Place::new();
        place.run(&["cat", "false"], &LONG[..1]);
        assert!(matches!(place.begin(&["cat"]), Err(Error::Kept(why)) if why.contains("command 2")));
        let newer = place.read("state").replace("\"version\":1", "\"version\":2");
        fs::write(place.path("state"), newer).unwrap();
        assert!(matches!(place.begin(&["cat", "cat"]), Err(Error::Kept(why)) if why.contains("version 2")));
    }
}

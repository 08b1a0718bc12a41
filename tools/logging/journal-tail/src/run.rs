//! Reading the journal again and again, each time from where the last reading came to.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::{Answer, Context, Error};
use process::StopSignal;

use crate::entry::Entry;
use crate::event::Event;
use crate::journal::{Begin, End, Journal, READING};
use crate::place::{Cursor, Met, Place, Resumed, VERSION};
use crate::sink::{Content, Sink};
use crate::{Args, Until};

/// How long the journal rests before it is read again.
const REST: Duration = Duration::from_secs(1);
/// How often the counts are written.
const COUNT: Duration = Duration::from_secs(15);
/// So much is given at once.
const ROWS_BYTES: usize = 256 << 10;

pub(crate) struct Run<'a> {
    args: &'a Args,
    place: Place,
    sink: Sink<'a>,
    counts: Counts,
    /// Units of `--unit` that no entry was of.
    unseen: Vec<&'a str>,
    /// What somebody was told of already.
    told: BTreeSet<String>,
    /// Whether journalctl worked once.
    was_read: bool,
    stop: Arc<StopSignal>,
    _lock: Option<files::Lock>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    read: u64,
    given: u64,
    missing: u64,
    /// How often nobody could count them, or a file was left out.
    holes: u64,
}

impl<'a> Run<'a> {
    pub(crate) fn new(args: &'a Args, out: &'a mut cli::Out) -> cli::Result<Self> {
        let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
        let lock = args.state.path().map(files::Lock::acquire_sidecar);
        let lock = lock.transpose().context("locked: locking the state")?;
        let place: Place = args.state.load(VERSION)?.unwrap_or_default();
        let into = match (args.state.path(), &lock) {
            (Some(path), Some(lock)) => args.into.open(path, lock, &Content::of(&place), &stop)?,
            _ => None,
        };
        Ok(Self {
            args,
            place,
            sink: Sink { out, into, state: &args.state, since: None },
            counts: Counts::default(),
            unseen: args.units.iter().map(String::as_str).collect(),
            told: BTreeSet::new(),
            was_read: false,
            stop,
            _lock: lock,
        })
    }

    pub(crate) fn all(mut self) -> cli::Result {
        let went = self.follow();
        let kept = went.and_then(|()| self.sink.flush(&self.place, true));
        let endless = self.args.until.is_none();
        let handed = self.sink.into.take().map_or(Ok(()), |into| {
            batch_options::finish(into, &Content::of(&self.place), &self.stop, endless)
        });
        for unit in &self.unseen {
            cli::warn(format!("--unit: no entry of {unit}"));
        }
        let Counts { read, given, missing, holes } = self.counts;
        let left = read - given;
        cli::verbose(format!(
            "{read} entries read = {given} given + {left} not asked for; {missing} missing"
        ));
        let counted = self.count();
        match (kept, handed) {
            (Err(error), Err(beside)) => {
                cli::warn(beside.to_string());
                Err(error)
            }
            (kept, handed) => {
                kept.and(handed).and(counted).map(|()| Answer::from(missing == 0 && holes == 0))
            }
        }
    }

    fn follow(&mut self) -> cli::Result<()> {
        if self.args.since.is_some_and(|since| self.place.start_at(since.into())) {
            self.sink.save_start(&self.place)?;
        }
        let mut counted = None::<Instant>;
        loop {
            self.look()?;
            if counted.is_none_or(|counted| counted.elapsed() >= COUNT) {
                self.count()?;
                counted = Some(Instant::now());
            }
            if self.args.until == Some(Until::End) || self.stop.is_requested() || !self.sink.is_open() {
                return Ok(());
            }
            self.sink.rest(&self.place)?;
            self.stop.sleep(REST);
        }
    }

    /// Gives all that came since the last look.
    fn look(&mut self) -> cli::Result<()> {
        let from = self.place.clone();
        let mut resumed = Resumed::new(&from);
        let mut begin = from.cursor.as_ref().map_or(Begin::First(from.since_us), Begin::At);
        let mut broken;
        let mut is_empty = true;
        loop {
            let mut journal = match Journal::open(self.args, &begin) {
                Ok(journal) => journal,
                Err(error) => return self.fail(error),
            };
            let mut entry = Entry::default();
            let is_whole = self.read(&mut journal, &mut entry, &mut resumed, &mut is_empty)?;
            let end = match journal.end(is_whole) {
                Ok(end) => end,
                Err(error) => return self.fail(error),
            };
            self.complain(&end);
            let Some(why) = end.failed else { break };
            // It has begun an entry, and cannot read it.
            let Some(cursor) = entry.text("__CURSOR") else {
                return self.fail(Error::unavailable(READING, format!("journalctl: {why}")));
            };
            broken = Cursor(cursor.to_owned());
            self.pass_over(&broken, &mut resumed, &why);
            // Saves the position even if no entry follows, so that only this run reports the damage.
            self.sink.give(&[], 0, &self.place)?;
            is_empty = false;
            begin = Begin::Behind(&broken);
        }
        self.was_read = true;
        if is_empty {
            self.find_newest();
        }
        Ok(())
    }

    /// Gives what one reading finds; false if nobody takes more. What is left in `entry` broke off.
    fn read(
        &mut self,
        journal: &mut Journal,
        entry: &mut Entry,
        resumed: &mut Resumed,
        is_empty: &mut bool,
    ) -> cli::Result<bool> {
        let (mut rows, mut events, before) = (Vec::new(), 0, self.counts.read);
        let mut is_whole = true;
        while is_whole && journal.next(entry) {
            *is_empty = false;
            let Some(cursor) = entry.text("__CURSOR").map(|text| Cursor(text.to_owned())) else { continue };
            match resumed.meet(&cursor) {
                Met::Old => continue,
                Met::New => {}
                Met::Behind(missing) => self.miss(missing, &cursor),
            }
            events += u64::from(self.event(entry, &cursor, &mut rows));
            self.place.pass(cursor);
            if rows.len() >= ROWS_BYTES {
                self.sink.give(&rows, events, &self.place)?;
                rows.clear();
                events = 0;
            }
            is_whole = !self.stop.is_requested() && self.sink.is_open();
        }
        if self.counts.read > before {
            self.sink.give(&rows, events, &self.place)?;
        }
        Ok(is_whole)
    }

    /// An entry that is damaged holds up nothing behind it.
    fn pass_over(&mut self, cursor: &Cursor, resumed: &mut Resumed, why: &str) {
        match resumed.meet(cursor) {
            Met::Old => return,
            Met::New => {}
            Met::Behind(missing) => self.miss(missing, cursor),
        }
        self.counts.missing += 1;
        self.place.pass(cursor.clone());
        cli::warn(format!("{READING}: the entry of {} is damaged and skipped: {why}", time(cursor)));
    }

    /// journalctl failed. What worked before may work again: the node goes on writing.
    fn fail(&mut self, error: cli::Error) -> cli::Result<()> {
        if !self.was_read || self.args.until.is_some() {
            return Err(error);
        }
        self.tell(error.to_string(), None);
        Ok(())
    }

    /// Adds an entry to `rows`, if it is asked for.
    fn event(&mut self, entry: &Entry, cursor: &Cursor, rows: &mut Vec<u8>) -> bool {
        self.counts.read += 1;
        let event = Event::of(entry);
        self.unseen.retain(|unit| !event.is_of(unit));
        let is_of_one = self.args.units.is_empty() || self.args.units.iter().any(|unit| event.is_of(unit));
        let is_bad = self.args.priority.is_none_or(|most| event.level.is_none_or(|level| level <= most));
        if !is_of_one || !is_bad {
            return false;
        }
        if entry.cut_bytes > 0 {
            let (time, bytes) = (time(cursor), entry.cut_bytes);
            cli::warn(format!("the entry of {time} is too long: its last {bytes} bytes are cut off"));
        }
        event.write(cursor, &self.args.fields, rows);
        self.counts.given += 1;
        true
    }

    /// The journal dropped entries before they were read.
    fn miss(&mut self, missing: Option<u64>, next: &Cursor) {
        let from = self.place.cursor.as_ref().map(time).unwrap_or_default();
        let to = time(next);
        let message = if let Some(missing) = missing {
            self.counts.missing += missing;
            format!("{missing} entries between {from} and {to} were deleted before they were read")
        } else {
            self.counts.holes += 1;
            format!("the entry of {from} is deleted, with an unknown number of entries between it and {to}")
        };
        cli::warn_with_hint(message, "raise SystemMaxUse= in journald.conf to keep more");
    }

    /// Not one entry came, though the one reading came to should have.
    fn find_newest(&mut self) {
        let mut entry = Entry::default();
        let newest =
            Journal::open(self.args, &Begin::Newest).is_ok_and(|mut journal| journal.next(&mut entry));
        let newest = entry.text("__CURSOR").filter(|_| newest).map(|text| time(&Cursor(text.to_owned())));
        match (newest, &self.place.cursor) {
            (None, _) => self.tell(
                format!("{READING}: no entries"),
                Some("in a container, use the node's journal: --directory /var/log/journal"),
            ),
            (Some(newest), Some(last)) => {
                let why = format!("it ends at {newest}, before {}, where the last run stopped", time(last));
                let hint = "if it is another journal, or the clock was set back, start a new --state";
                self.tell(format!("{READING}: {why}"), Some(hint));
            }
            // Nothing came since --since.
            (Some(_), None) => {}
        }
    }

    /// What journalctl had to say: of files it cannot read, mostly.
    fn complain(&mut self, end: &End) {
        for said in &end.said {
            let is_newer = said.contains("unsupported feature");
            let hint = "written by a newer systemd: use a journalctl of that version";
            self.tell(format!("{READING}: journalctl: {said}"), is_newer.then_some(hint));
        }
        if end.is_damaged {
            let hint = "journalctl --verify lists the files";
            self.tell(
                format!("{READING}: some entries are damaged: they or some of their fields are skipped"),
                Some(hint),
            );
        }
    }

    /// Something may be missing. Each is told once.
    fn tell(&mut self, message: String, hint: Option<&str>) {
        if self.told.contains(&message) {
            return;
        }
        self.counts.holes += 1;
        match hint {
            Some(hint) => cli::warn_with_hint(&message, hint),
            None => cli::warn(&message),
        }
        self.told.insert(message);
    }

    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    fn count(&self) -> cli::Result<()> {
        let behind = self.place.cursor.as_ref().map_or(0, Cursor::time_us);
        self.args.metrics.write(&[
            ("journal_tail_entries_total", "Entries read.", self.counts.read as f64),
            ("journal_tail_events_total", "Events delivered.", self.counts.given as f64),
            (
                "journal_tail_missing_total",
                "Entries deleted before they were read.",
                self.counts.missing as f64,
            ),
            ("journal_tail_last_timestamp_seconds", "Time of the last entry.", behind as f64 / 1e6),
        ])
    }
}

fn time(cursor: &Cursor) -> String {
    let mut time = String::new();
    values::time::write_rfc3339(cursor.time_us(), &mut time);
    time
}

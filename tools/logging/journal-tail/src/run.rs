//! The main loop: polls the journal, each time from the position that the previous poll reached.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use batch_options::Sink;
use cli::{Answer, Context, Error};
use process::StopSignal;

use crate::entry::Entry;
use crate::event::Event;
use crate::journal::{self, Diagnostics, Journal, READ_CONTEXT, Start};
use crate::position::{Cursor, EntryStatus, Position, ResumeTracker, STATE_VERSION, StateContent};
use crate::{Args, Until};

/// Pause between two runs of journalctl.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The same, while the files of the journal seem unchanged.
const IDLE_POLL_INTERVAL: Duration = Duration::from_secs(30);
/// Interval between writes of the metrics file.
const METRICS_INTERVAL: Duration = Duration::from_secs(15);
/// Events are buffered up to this size before they are written.
const WRITE_BUFFER_BYTES: usize = 256 << 10;

pub(crate) struct Tailer<'a> {
    args: &'a Args,
    position: Position,
    sink: Sink<'a>,
    counts: Counts,
    /// The units of `--unit` that no entry has matched so far.
    unmatched_units: Vec<&'a str>,
    logged_warnings: BTreeSet<String>,
    /// Whether journalctl has succeeded at least once.
    has_succeeded: bool,
    /// The time of the last complete poll, and the modification times of the journal before it.
    last_poll: Option<(Instant, Vec<SystemTime>)>,
    stop: Arc<StopSignal>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    read: u64,
    delivered: u64,
    missing: u64,
    /// Number of possible losses of unknown size, such as an unreadable file.
    unknown_gaps: u64,
}

impl<'a> Tailer<'a> {
    pub(crate) fn new(args: &'a Args, out: &'a mut cli::Out) -> cli::Result<Self> {
        let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
        let lock = args.state.path().map(files::Lock::acquire_sidecar);
        let lock = lock.transpose().context("locked: locking the state")?;
        let unattended_path =
            if args.into.is_enabled() && args.until.is_none() { args.state.path() } else { None };
        let (position, was_damaged) =
            batch_options::load_or_reset(unattended_path, STATE_VERSION.into(), || {
                args.state.load_unlocked(STATE_VERSION)
            })?;
        let mut position: Position = position.unwrap_or_default();
        if was_damaged {
            position.last_loss.add(0);
        }

        let state_file = args.state.path().zip(lock);
        let state = StateContent::new(&position);
        let sink = Sink::open(
            &args.into,
            out,
            cli::Out::write_rows,
            state_file,
            &state,
            &stop,
            args.until.is_none(),
        )?;

        Ok(Self {
            args,
            position,
            sink,
            counts: Counts { unknown_gaps: was_damaged.into(), ..Counts::default() },
            last_poll: None,
            unmatched_units: args.units.iter().map(String::as_str).collect(),
            logged_warnings: BTreeSet::new(),
            has_succeeded: false,
            stop,
        })
    }

    pub(crate) fn run(mut self) -> cli::Result {
        let follow_result = self.follow();
        let result = self.sink.finish(follow_result, &StateContent::new(&self.position), &self.stop);
        for unit in &self.unmatched_units {
            cli::warn(format!("--unit: no entry of {unit}"));
        }

        let Counts { read, delivered, missing, unknown_gaps } = self.counts;
        let filtered_count = read - delivered;
        cli::verbose(format!(
            "{read} entries read = {delivered} given + {filtered_count} not asked for; {missing} missing"
        ));
        result.and(self.write_metrics())?;
        Ok(Answer::from(missing == 0 && unknown_gaps == 0))
    }

    fn follow(&mut self) -> cli::Result<()> {
        if self.args.since.is_some_and(|since| self.position.start_at(since.into())) {
            self.sink.save(&StateContent::new(&self.position))?;
        }

        let mut metrics_written_at = None::<Instant>;
        loop {
            let missing_directory = journal::directory(self.args).filter(|directory| !directory.exists());
            let has_read_all = match missing_directory.filter(|_| self.args.until.is_none()) {
                Some(directory) => {
                    self.warn_once(
                        format!("{READ_CONTEXT}: {} does not exist yet", directory.display()),
                        None,
                    );
                    false
                }
                None if self.sink.has_capacity() => self.poll_if_changed()?,
                None => false,
            };

            if let Some(loss) = self.sink.take_loss() {
                self.counts.missing += loss.rows;
                self.counts.unknown_gaps += u64::from(loss.rows == 0);
                self.position.last_loss.add(loss.rows);
            }

            self.sink.report_pause();
            if metrics_written_at.is_none_or(|written_at| written_at.elapsed() >= METRICS_INTERVAL) {
                self.write_metrics().unwrap_or_else(|error| cli::warn(error.to_string()));
                metrics_written_at = Some(Instant::now());
            }

            let is_done = self.args.until == Some(Until::End) && has_read_all;
            if is_done || self.stop.is_requested() || !self.sink.is_open() || self.sink.has_failed() {
                return Ok(());
            }

            self.deliver()?;
            self.stop.sleep(POLL_INTERVAL);
        }
    }

    /// Writes the events up to the current position.
    fn write(&mut self, rows: &[u8], event_count: u64) -> cli::Result<()> {
        self.sink.write(rows, event_count)?;
        self.deliver()
    }

    /// Passes the written events on, and saves the position if that is due.
    fn deliver(&mut self) -> cli::Result<()> {
        let state = StateContent::new(&self.position);
        self.sink.checkpoint(&state)?;
        self.sink.flush(&state)
    }

    /// Polls the journal, unless its files are unchanged since a recent poll. Returns whether all entries are read.
    fn poll_if_changed(&mut self) -> cli::Result<bool> {
        let times = journal::modification_times(self.args);
        let is_current =
            |(polled_at, seen): &(Instant, _)| polled_at.elapsed() < IDLE_POLL_INTERVAL && *seen == times;
        if !times.is_empty() && self.last_poll.as_ref().is_some_and(is_current) {
            return Ok(true);
        }
        let has_read_all = self.poll()?;
        self.last_poll = if has_read_all { Some((Instant::now(), times)) } else { None };
        Ok(has_read_all)
    }

    /// Delivers the entries that were added since the last poll. Returns false if it stopped before their end.
    fn poll(&mut self) -> cli::Result<bool> {
        let saved_position = self.position.clone();
        let mut tracker = ResumeTracker::new(&saved_position);
        let mut start =
            saved_position.cursor.as_ref().map_or(Start::Oldest(saved_position.since_us), Start::At);
        let mut damaged_cursor;
        let mut is_empty = true;
        // journalctl is started again after each damaged entry at which it has failed.
        let has_read_all = loop {
            let mut journal = match Journal::open(self.args, &start, &self.stop) {
                Ok(journal) => journal,
                Err(error) => return self.handle_failure(error),
            };
            let mut entry = Entry::default();
            let is_fully_read = self.read_entries(&mut journal, &mut entry, &mut tracker, &mut is_empty)?;
            let diagnostics = match journal.finish(is_fully_read) {
                Ok(diagnostics) => diagnostics,
                Err(error) => return self.handle_failure(error),
            };
            self.report_diagnostics(&diagnostics);

            let Some(reason) = diagnostics.failure else { break is_fully_read };
            // If journalctl failed in the middle of an entry, that entry is damaged and can be skipped.
            let Some(cursor) = entry.text_field("__CURSOR") else {
                return self
                    .handle_failure(Error::unavailable(READ_CONTEXT, format!("journalctl: {reason}")));
            };

            damaged_cursor = Cursor(cursor.to_owned());
            self.skip_damaged(&damaged_cursor, &mut tracker, &reason);

            // Saves the position even if no entry follows, so that only this run reports the damage.
            self.write(&[], 0)?;
            is_empty = false;
            start = Start::After(&damaged_cursor);
        };

        self.has_succeeded = true;
        if is_empty {
            self.diagnose_empty_poll();
        }
        Ok(has_read_all)
    }

    /// Delivers the entries of one journalctl run. Returns false if a signal or a closed or full sink stopped it
    /// early. Afterwards `entry` holds the incomplete last entry, if any.
    fn read_entries(
        &mut self,
        journal: &mut Journal,
        entry: &mut Entry,
        tracker: &mut ResumeTracker,
        is_empty: &mut bool,
    ) -> cli::Result<bool> {
        let mut rows = Vec::new();
        let mut event_count = 0;
        let read_before = self.counts.read;
        let mut should_continue = true;
        while should_continue && journal.read_entry(entry) {
            *is_empty = false;
            let Some(cursor) = entry.text_field("__CURSOR").map(|text| Cursor(text.to_owned())) else {
                continue;
            };
            match tracker.classify(&cursor) {
                EntryStatus::Duplicate => continue,
                EntryStatus::New => {}
                EntryStatus::AfterGap(missing) => self.report_gap(missing, &cursor),
            }

            event_count += u64::from(self.append_event(entry, &cursor, &mut rows));
            self.position.advance(cursor);
            if rows.len() >= WRITE_BUFFER_BYTES {
                self.write(&rows, event_count)?;
                rows.clear();
                event_count = 0;
                should_continue = self.sink.is_open() && self.sink.has_capacity();
            }
            should_continue &= !self.stop.is_requested();
        }

        if self.counts.read > read_before {
            self.write(&rows, event_count)?;
        }
        Ok(should_continue)
    }

    /// Skips and reports a damaged entry, so that it does not block the entries after it.
    fn skip_damaged(&mut self, cursor: &Cursor, tracker: &mut ResumeTracker, reason: &str) {
        match tracker.classify(cursor) {
            EntryStatus::Duplicate => return,
            EntryStatus::New => {}
            EntryStatus::AfterGap(missing) => self.report_gap(missing, cursor),
        }

        self.counts.missing += 1;
        self.position.last_loss.add(1);
        self.position.advance(cursor.clone());
        cli::warn(format!(
            "{READ_CONTEXT}: the entry of {} is damaged and skipped: {reason}",
            format_time(cursor)
        ));
    }

    /// Handles a failure of journalctl. While following, it is only a warning if an earlier run succeeded,
    /// because the next poll may succeed again.
    fn handle_failure(&mut self, error: cli::Error) -> cli::Result<bool> {
        if !self.has_succeeded || self.args.until.is_some() {
            return Err(error);
        }
        self.warn_once(error.to_string(), None);
        Ok(false)
    }

    /// Appends an entry to `rows` if it passes `--unit` and `--priority`, and returns whether it did.
    fn append_event(&mut self, entry: &Entry, cursor: &Cursor, rows: &mut Vec<u8>) -> bool {
        self.counts.read += 1;
        let event = Event::new(entry);
        self.unmatched_units.retain(|unit| !event.matches_unit(unit));

        let matches_unit =
            self.args.units.is_empty() || self.args.units.iter().any(|unit| event.matches_unit(unit));
        let matches_priority =
            self.args.priority.is_none_or(|threshold| event.level.is_none_or(|level| level <= threshold));
        if !matches_unit || !matches_priority {
            return false;
        }
        if entry.truncated_bytes > 0 {
            let time = format_time(cursor);
            let bytes = entry.truncated_bytes;
            cli::warn(format!("the entry of {time} is too long: its last {bytes} bytes are cut off"));
        }

        event.write(cursor, &self.args.content, rows);
        self.counts.delivered += 1;
        true
    }

    /// Counts and reports entries that the journal deleted before they were read.
    fn report_gap(&mut self, missing: Option<u64>, next: &Cursor) {
        let gap_start = self.position.cursor.as_ref().map_or_default(format_time);
        let gap_end = format_time(next);
        self.position.last_loss.add(missing.unwrap_or(0));

        let message = if let Some(missing) = missing {
            self.counts.missing += missing;
            format!("{missing} entries between {gap_start} and {gap_end} were deleted before they were read")
        } else {
            self.counts.unknown_gaps += 1;
            format!(
                "the entry of {gap_start} is deleted, with an unknown number of entries between it and {gap_end}"
            )
        };
        cli::warn_with_hint(message, "raise SystemMaxUse= in journald.conf to keep more");
    }

    /// Reports why a poll returned no entry at all, although it should include the one at the saved position.
    fn diagnose_empty_poll(&mut self) {
        let mut entry = Entry::default();
        let has_entry = Journal::open(self.args, &Start::Newest, &self.stop)
            .is_ok_and(|mut journal| journal.read_entry(&mut entry));
        let newest_time = if has_entry {
            entry.text_field("__CURSOR").map(|text| format_time(&Cursor(text.to_owned())))
        } else {
            None
        };

        match (newest_time, &self.position.cursor) {
            (None, _) => self.warn_once(
                format!("{READ_CONTEXT}: no entries"),
                Some("in a container, use the node's journal: --directory /var/log/journal"),
            ),
            (Some(newest_time), Some(last)) => {
                let reason = format!(
                    "it ends at {newest_time}, before {}, where the last run stopped",
                    format_time(last)
                );
                let hint = "if it is another journal, or the clock was set back, start a new --state";
                self.warn_once(format!("{READ_CONTEXT}: {reason}"), Some(hint));
            }
            // There is no entry after `--since` yet.
            (Some(_), None) => {}
        }
    }

    /// Logs the warnings of journalctl, most of which are about unreadable files.
    fn report_diagnostics(&mut self, diagnostics: &Diagnostics) {
        for warning in &diagnostics.warnings {
            let needs_newer_systemd = warning.contains("unsupported feature");
            let hint = "written by a newer systemd: use a journalctl of that version";
            self.warn_once(
                format!("{READ_CONTEXT}: journalctl: {warning}"),
                needs_newer_systemd.then_some(hint),
            );
        }

        if diagnostics.is_damaged {
            let hint = "journalctl --verify lists the files";
            self.warn_once(
                format!("{READ_CONTEXT}: some entries are damaged: they or some of their fields are skipped"),
                Some(hint),
            );
        }
    }

    /// Logs a warning about possibly missing entries and counts it as a gap, once for each distinct message.
    fn warn_once(&mut self, message: String, hint: Option<&str>) {
        if self.logged_warnings.contains(&message) {
            return;
        }
        self.counts.unknown_gaps += 1;
        match hint {
            Some(hint) => cli::warn_with_hint(&message, hint),
            None => cli::warn(&message),
        }
        self.logged_warnings.insert(message);
    }

    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    fn write_metrics(&self) -> cli::Result<()> {
        let last_loss = self.position.last_loss;
        let last_entry_us = self.position.cursor.as_ref().map_or(0, Cursor::time_us);
        self.args.metrics.write(&[
            ("journal_tail_entries_total", "Entries read.", self.counts.read as f64),
            ("journal_tail_events_total", "Events delivered.", self.counts.delivered as f64),
            (
                "journal_tail_missing_total",
                "Entries deleted before they were read.",
                self.counts.missing as f64,
            ),
            ("journal_tail_last_timestamp_seconds", "Time of the last entry.", last_entry_us as f64 / 1e6),
            (
                "journal_tail_delivery_failures",
                "Deliveries that have failed in a row.",
                self.sink.failure_count().into(),
            ),
            ("journal_tail_spool_bytes", "Bytes that wait for --into.", self.sink.pending_bytes() as f64),
            (
                "journal_tail_spool_full",
                "1 while reading pauses.",
                u8::from(!self.sink.has_capacity()).into(),
            ),
            (
                "journal_tail_last_loss_entries",
                "Entries lost in the latest episode.",
                last_loss.amount as f64,
            ),
            ("journal_tail_last_loss_timestamp_seconds", "Time of the last loss, or 0.", last_loss.at as f64),
        ])
    }
}

fn format_time(cursor: &Cursor) -> String {
    let mut time = String::new();
    values::time::write_rfc3339(cursor.time_us(), &mut time);
    time
}

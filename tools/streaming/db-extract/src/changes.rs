//! Delivers the existing rows of a table and then its changes, until a signal arrives or `--until now` is reached.
//!
//! The log's reader appends records to the table's `lines`. At the end of a transaction they are *accepted*, which
//! moves [`Complete`] past them. A *commit* then delivers the accepted records, saves their position, and only after
//! that confirms it to the server, which may discard its log up to there.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use cli::{Answer, Error};
use database::capture::{
    ChangeLog, Finding, FindingKind, Followed, Goal, LogOptions, Progress, Report, TableSnapshot, Tables,
    open_log,
};
use database::{ReadOptions, Warning};
use streaming_records::{Bookmark, LogPosition};

use crate::Args;
use crate::hints::{self, with_hint};
use crate::job::{Job, forget_position};
use crate::output::{Output, count_lines};

/// A batch of this size ends with its transaction.
const SOFT_MAX_BATCH_BYTES: usize = 8 << 20;
/// A batch of this size ends even inside a transaction.
const HARD_MAX_BATCH_BYTES: usize = 64 << 20;
/// The time after which a batch ends although further changes wait.
const MAX_BATCH_TIME: Duration = Duration::from_secs(1);
const IDLE_PAUSE: Duration = Duration::from_millis(100);
/// How long the start of a snapshot is tried again while the table's writers are in the way.
const SNAPSHOT_PATIENCE: Duration = Duration::from_secs(30);
/// The status of an error that no retry ends.
const PERMANENT_ERROR_STATUS: u8 = 2;
/// The status of an error that a retry may end. A signal causes such an error too.
const RETRYABLE_ERROR_STATUS: u8 = 3;

struct Capture<'a, 'b> {
    job: &'a Job,
    args: &'a Args,
    output: &'a mut Output<'b>,
    context: String,
    log: Box<dyn ChangeLog>,
    /// The one table. Its records stay there until they are delivered.
    tables: Tables,
    complete: Complete,
    /// The columns, each as `NAME TYPE`, and the key that the open transaction has switched to.
    next_columns: Option<(Vec<String>, Vec<String>)>,
    /// The error that ends the run once the changes before its cause are delivered.
    deferred_error: Option<Error>,
    shown_warnings: HashSet<String>,
    saved_at: Instant,
}

/// The end of the last transaction that was read and accepted.
#[derive(Default)]
struct Complete {
    position: LogPosition,
    bookmark: Bookmark,
    /// The size and the number of the records before it that are not delivered yet.
    bytes: usize,
    rows: u64,
}

/// The result of a look at the catalog.
#[derive(PartialEq, Eq)]
enum Identity {
    Same,
    /// Another table has the name, and changed schemas are accepted.
    Replaced,
}

pub(crate) fn capture(job: &Job, args: &Args, output: &mut Output) -> cli::Result {
    let context = job.context();
    let options = LogOptions {
        repairs_cascades: false,
        slot: job.slot.clone(),
        publication: Some(job.publication.clone()),
        server_id: job.server_id,
        accept_gaps: job.accept_gaps,
        accept_no_key: true,
        reported_table: Some(job.query.table.clone()),
        wait_policy: output.wait_policy(),
    };

    loop {
        let mut capture = Capture {
            job,
            args,
            log: with_hint(&context, open_log(&job.url, job.password.as_deref(), options.clone()))?,
            output,
            context: context.clone(),
            tables: Tables::new(),
            complete: Complete::default(),
            next_columns: None,
            deferred_error: None,
            shown_warnings: HashSet::new(),
            saved_at: Instant::now(),
        };

        match capture.run() {
            Ok(Some(answer)) => return Ok(answer),
            Ok(None) => forget_position(&mut output.checkpoint),
            Err(error) if error.status() == RETRYABLE_ERROR_STATUS && is_normal_end(args, output) => {
                return Ok(Answer::Yes);
            }
            Err(error) => return Err(error),
        }
    }
}

/// Without `--until`, a signal after the snapshot is the normal end.
fn is_normal_end(args: &Args, output: &Output) -> bool {
    let has_position = output.checkpoint.log.as_ref().is_some_and(|position| position.at.is_some());
    let has_signal = output.stop.is_requested() && !output.stop.is_timed_out();
    has_signal && has_position && args.until.is_none() && !output.awaits_acks()
}

impl Capture<'_, '_> {
    /// Returns `None` if the table must be read from the start.
    fn run(&mut self) -> cli::Result<Option<Answer>> {
        let stored = match self.output.checkpoint.log {
            Some(_) => {
                Some(with_hint(&self.context, self.log.adopt(&self.output.checkpoint, self.read_options()))?)
            }
            None => None,
        };
        match stored {
            Some((position, bookmark)) if position.at.is_some() => self.resume(position, bookmark)?,
            // A stored position without `at` only records that the slot is this job's: its snapshot did not finish.
            claim => self.take_snapshot(claim.map(|(position, _)| position).as_ref())?,
        }

        let is_snapshot_complete = self.complete.position.at.is_some();
        if is_snapshot_complete { self.follow() } else { Ok(Some(Answer::Yes)) }
    }

    fn read_options(&self) -> ReadOptions {
        ReadOptions { wait_policy: self.output.wait_policy(), ..self.job.query.clone() }
    }

    fn set_table(&mut self, bookmark: Bookmark) {
        let selection = self.job.query.columns.clone();
        let table = Followed { selection, bookmark, report: Some(Report::default()), ..Followed::default() };
        self.tables.insert(self.job.query.table.clone(), table);
    }

    fn table(&mut self) -> &mut Followed {
        // The map has one entry, which is not looked up by name for each transaction.
        self.tables.values_mut().next().expect("the table is set before the log is read")
    }

    fn report(&mut self) -> &mut Report {
        self.table().report.get_or_insert_default()
    }

    fn resume(&mut self, position: LogPosition, bookmark: Bookmark) -> cli::Result<()> {
        self.set_table(bookmark.clone());
        with_hint(&self.context, self.log.resume(&position, &mut self.tables))?;
        if let Some(reason) = &self.table().stale {
            let reason = reason.clone();
            let code = if self.job.slot.is_empty() { "binlog_purged" } else { "wal_lost" };
            return Err(self.error(code, &reason, hints::RESNAPSHOT));
        }
        self.complete = Complete { position, bookmark, ..Complete::default() };
        Ok(())
    }

    fn take_snapshot(&mut self, claim: Option<&LogPosition>) -> cli::Result<()> {
        with_hint(&self.context, self.log.check_table(&self.read_options()))?;
        // The state must record that the slot is this job's before the slot exists.
        self.output.checkpoint.log = Some(with_hint(&self.context, self.log.claim(claim))?);
        self.output.save_and_seal()?;
        with_hint(&self.context, self.log.start())?;

        let (mut snapshot, bookmark) = self.start_snapshot()?;
        self.set_table(bookmark);
        if snapshot.may_overlap_log() {
            self.absorb_first_changes(&mut snapshot)?;
        }

        self.output.describe_rows(&snapshot.columns)?;
        // A truncate record first removes the rows that an earlier run has delivered.
        if self.output.checkpoint.rows > 0 {
            self.output.deliver(&snapshot.first_line(), 1)?;
        }

        let mut has_more = true;
        while has_more {
            self.output.check_not_stopped()?;
            let lines;
            (lines, has_more) = with_hint(&self.context, snapshot.next_lines_without_yielding())?;
            for warning in std::mem::take(&mut snapshot.warnings) {
                self.warn(&warning);
            }
            self.output.deliver(&lines, count_lines(&lines))?;
            if self.output.is_closed() || has_more && self.output.has_failed_commands() {
                return Ok(());
            }
            self.output.throttle();
        }

        self.output.checkpoint.columns = snapshot.signatures().to_vec();
        self.output.checkpoint.key = Some(snapshot.columns.key.clone());
        self.complete.bookmark = self.table().bookmark.clone();
        self.complete.position = self.log.position();
        self.commit()
    }

    fn start_snapshot(&mut self) -> cli::Result<(TableSnapshot, Bookmark)> {
        let started_at = Instant::now();
        loop {
            match self.log.snapshot(self.read_options()) {
                Err(error) if error.code == Some("locked") && started_at.elapsed() < SNAPSHOT_PATIENCE => {}
                result => {
                    let verdict = with_hint(&self.context, result)?;
                    return verdict.map_err(|gap| self.error("log_gaps", &gap.message, &gap.hint));
                }
            }
            self.output.stop.sleep(IDLE_PAUSE);
            self.output.check_not_stopped()?;
        }
    }

    /// Makes the changes up to the end of the log part of the snapshot, which may already have some of them.
    fn absorb_first_changes(&mut self, snapshot: &mut TableSnapshot) -> cli::Result<()> {
        loop {
            let progress = with_hint(&self.context, self.log.read(&mut self.tables, Goal::End))?;
            self.report().has_new_bookmark = false;
            if self.table().stale.is_some() || !self.report().findings.is_empty() {
                return Err(Error::unavailable(
                    &self.context,
                    "the table was altered while its snapshot started",
                ));
            }
            if progress == Progress::CaughtUp {
                break;
            }
            self.output.check_not_stopped()?;
        }

        let table = self.table();
        let changes = table.take_lines(table.lines.len());
        with_hint(&self.context, snapshot.absorb(&changes))
    }

    fn follow(&mut self) -> cli::Result<Option<Answer>> {
        let heartbeat = Duration::from(self.args.heartbeat);
        let mut checked_at: Option<Instant> = None;
        loop {
            if self.output.is_closed() || self.output.has_failed_commands() {
                return Ok(Some(Answer::Yes));
            }
            if self.deferred_error.is_none() && checked_at.is_none_or(|time| time.elapsed() >= heartbeat) {
                if self.check_catalog()? == Identity::Replaced {
                    return Ok(None);
                }
                checked_at = Some(Instant::now());
            }

            let is_bounded = self.args.until.is_some() || self.deferred_error.is_some();
            let progress = self.read_transactions(if is_bounded { Goal::End } else { Goal::Arrived })?;
            let is_idle = progress == Progress::CaughtUp && self.complete.rows == 0;
            let is_finished = progress == Progress::CaughtUp && is_bounded;

            // A polled slot repeats what is not confirmed.
            let must_confirm = progress == Progress::Behind && self.log.needs_confirmation();
            if is_finished {
                self.deliver()?;
                self.output.close_stdout()?;
            }
            if is_finished || must_confirm || self.complete.rows > 0 || self.saved_at.elapsed() >= heartbeat {
                self.commit()?;
            }

            self.output.seal_if_due()?;

            if is_finished && let Some(error) = self.deferred_error.take() {
                return Err(error);
            }
            if (is_finished || is_idle) && self.retains_too_much()? {
                return Ok(Some(Answer::No));
            }
            if is_finished {
                return Ok(Some(Answer::Yes));
            }

            if progress == Progress::CaughtUp {
                self.output.stop.sleep(IDLE_PAUSE);
            }
            self.output.check_not_stopped()?;
        }
    }

    /// Compares the catalog with the bookmark. A migration stops the run only after the changes that wait.
    fn check_catalog(&mut self) -> cli::Result<Identity> {
        with_hint(&self.context, self.log.check_reports(&mut self.tables))?;

        for finding in std::mem::take(&mut self.report().findings) {
            match (finding.kind, self.refuse(&finding)) {
                (FindingKind::Replaced, None) => {
                    self.warn(&Warning {
                        hint: "a record `t` and all its rows follow".into(),
                        ..finding.warning
                    });
                    return Ok(Identity::Replaced);
                }
                (_, None) => self.warn(&finding.warning),
                (FindingKind::Migration | FindingKind::Dropped, Some(error)) => {
                    self.deferred_error.get_or_insert(error);
                }
                (_, Some(error)) => return Err(error),
            }
        }

        if self.deferred_error.is_some() {
            // Keep the old fingerprint, so that the next run finds this migration too.
            self.table().bookmark.fingerprint = self.complete.bookmark.fingerprint.clone();
        }

        self.complete.bookmark = self.table().bookmark.clone();
        Ok(Identity::Same)
    }

    /// Returns the error for a finding, unless the job accepts it.
    fn refuse(&self, finding: &Finding) -> Option<Error> {
        let Warning { message, hint } = &finding.warning;
        let (code, hint) = match finding.kind {
            FindingKind::Migration if !self.job.accept_schema => {
                ("schema_changed", format!("{hint}; --accept-schema continues with the changes alone"))
            }
            FindingKind::Replaced if !self.job.accept_schema => ("schema_changed", hint.clone()),
            FindingKind::Gap if !self.job.accept_gaps => {
                ("log_gaps", format!("{hint}; --accept-gaps continues without these changes"))
            }
            FindingKind::Dropped => ("no_such_table", hint.clone()),
            _ => return None,
        };
        Some(self.error(code, message, &hint))
    }

    fn error(&self, code: &str, message: &str, hint: &str) -> Error {
        Error::invalid(&self.context, format!("{code}: {message}")).hint(hint)
    }

    fn warn(&mut self, warning: &Warning) {
        if self.shown_warnings.insert(warning.message.clone()) {
            self.output.warn(warning);
        }
    }

    /// Reads until the log's reader pauses by itself, and delivers full batches on the way. If the table stops the run,
    /// the transactions before that are delivered first.
    fn read_transactions(&mut self, goal: Goal) -> cli::Result<Progress> {
        let mut started_at = Instant::now();
        loop {
            let progress = match with_hint(&self.context, self.log.read(&mut self.tables, goal)) {
                Err(error) if error.status() == PERMANENT_ERROR_STATUS => return Err(self.stop_with(error)),
                progress => progress?,
            };
            let has_news = self.table().has_news();
            if has_news {
                if let Err(error) = self.check_news() {
                    return Err(self.stop_with(error));
                }
                self.switch_columns()?;
            }

            // The read has ended inside a transaction.
            if progress == Progress::Partial {
                if self.table().lines.len() >= HARD_MAX_BATCH_BYTES {
                    self.deliver_open_transaction()?;
                }
                self.output.check_not_stopped()?;
                continue;
            }

            self.accept_transaction(has_news || progress != Progress::Committed);
            if progress != Progress::Committed {
                if let Some(warning) = self.log.take_warning() {
                    self.warn(&warning);
                }
                return Ok(progress);
            }

            let is_full = self.complete.rows >= u64::from(self.job.query.batch_rows)
                || self.complete.bytes >= SOFT_MAX_BATCH_BYTES;
            if is_full || started_at.elapsed() >= MAX_BATCH_TIME {
                self.commit()?;
                self.output.check_not_stopped()?;
                if self.output.is_closed() || self.output.has_failed_commands() {
                    return Ok(progress);
                }
                started_at = Instant::now();
            }
        }
    }

    /// Fails if the last read has met anything that the job does not accept.
    fn check_news(&mut self) -> cli::Result<()> {
        if let Some(reason) = self.table().stale.take() {
            let remedy = if self.table().is_unsupported {
                "; where this is common, use --mode incremental"
            } else {
                ""
            };
            return Err(self.error("log_gaps", &reason, &format!("{}{remedy}", hints::RESNAPSHOT)));
        }

        for finding in std::mem::take(&mut self.report().findings) {
            match self.refuse(&finding) {
                Some(error) => return Err(error),
                None => self.output.warn(&finding.warning),
            }
        }

        let Some(mut signatures) = self.report().signatures.clone() else { return Ok(()) };
        if self.job.accept_schema {
            return Ok(());
        }

        let mut stored = self.output.checkpoint.columns.clone();
        stored.sort();
        signatures.sort();
        if let Some(change) = database::describe_schema_change(&stored, &signatures) {
            return Err(self.error("schema_changed", &change, hints::ACCEPT_SCHEMA));
        }

        let key = self.table().bookmark.columns.key.clone();
        match database::describe_key_change(self.output.checkpoint.key.as_deref(), &key) {
            Some(change) => Err(self.error("schema_changed", &change, hints::ACCEPT_KEY)),
            None => Ok(()),
        }
    }

    /// Takes the columns of the last change. A transaction with another key starts another batch.
    fn switch_columns(&mut self) -> cli::Result<()> {
        let Some(signatures) = self.report().signatures.take() else { return Ok(()) };
        let columns = self.table().bookmark.columns.clone();
        if !database::is_same_key(&columns.key, &self.complete.bookmark.columns.key) && self.complete.rows > 0
        {
            self.deliver_and_save()?;
        }

        self.next_columns = Some((signatures, columns.key));
        Ok(())
    }

    fn accept_transaction(&mut self, may_have_new_bookmark: bool) {
        let start = self.complete.bytes;
        let lines = &self.table().lines;
        let end = lines.len();
        self.complete.rows += count_lines(&lines[start..]);
        self.complete.bytes = end;
        self.complete.position = self.log.position();

        if may_have_new_bookmark {
            self.report().has_new_bookmark = false;
            self.complete.bookmark = self.table().bookmark.clone();
        }
        if let Some((signatures, key)) = self.next_columns.take() {
            database::remember_key(&mut self.output.checkpoint, &key);
            self.output.checkpoint.columns = signatures;
            self.output.checkpoint.key = Some(key);
        }
    }

    /// Delivers the accepted transactions, and returns the error that ends the run.
    fn stop_with(&mut self, error: Error) -> Error {
        if self.complete.rows == 0 {
            return error;
        }
        let result =
            self.deliver().and_then(|()| self.output.close_stdout()).and_then(|()| self.deliver_and_save());
        result.err().unwrap_or(error)
    }

    /// Delivers the start of a transaction that is too large for one batch. No checkpoint covers it yet.
    fn deliver_open_transaction(&mut self) -> cli::Result<()> {
        if self.complete.rows > 0 {
            self.deliver_and_save()?;
        }
        let table = self.table();
        let lines = table.take_lines(table.lines.len());
        let columns = table.bookmark.columns.clone();
        self.output.describe_rows(&columns)?;
        self.output.deliver(&lines, count_lines(&lines))
    }

    fn deliver(&mut self) -> cli::Result<()> {
        let bytes = std::mem::take(&mut self.complete.bytes);
        let rows = std::mem::take(&mut self.complete.rows);
        if rows == 0 {
            return Ok(());
        }
        let lines = self.table().take_lines(bytes);
        self.output.describe_rows(&self.complete.bookmark.columns)?;
        self.output.deliver(&lines, rows)
    }

    fn deliver_and_save(&mut self) -> cli::Result<()> {
        self.deliver()?;
        self.saved_at = Instant::now();
        let checkpoint = &mut self.output.checkpoint;
        let is_saved = checkpoint.log.as_ref() == Some(&self.complete.position)
            && checkpoint.bookmark.as_ref() == Some(&self.complete.bookmark);
        if is_saved || self.output.is_closed() {
            return Ok(());
        }

        self.output.checkpoint.log = Some(self.complete.position.clone());
        self.output.checkpoint.bookmark = Some(self.complete.bookmark.clone());
        self.output.save_durably()
    }

    /// Delivers all that was read, and then lets the server discard it.
    fn commit(&mut self) -> cli::Result<()> {
        self.deliver_and_save()?;
        if !self.output.is_closed() {
            with_hint(&self.context, self.log.confirm())?;
        }
        self.output.throttle();
        Ok(())
    }

    /// Whether the server keeps more of its log than `--max-slot-bytes`, although all changes are confirmed.
    fn retains_too_much(&mut self) -> cli::Result<bool> {
        let Some(limit) = self.args.max_slot_bytes else { return Ok(false) };
        if with_hint(&self.context, self.log.retained_bytes())? <= Some(limit.bytes) {
            return Ok(false);
        }

        self.commit()?;
        let bytes = with_hint(&self.context, self.log.retained_bytes())?.unwrap_or_default();
        if bytes > limit.bytes {
            self.output.warn(&Warning {
                message: format!(
                    "slot_bytes: all changes are read, but the database still keeps {bytes} bytes of its log"
                ),
                hint: "an open transaction keeps it: see pg_stat_activity".into(),
            });
        }

        Ok(bytes > limit.bytes)
    }
}

//! Rows out, then the state that knows of them.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use batch_spool::Spool;
use cli::{Answer, Context, Error, Out, ResumableFile};
use database::{
    Batch, CdcOptions, ChangeStream, Overlap, PollStatus, ReadOptions, Reader, Scalar, WaitPolicy,
};
use process::StopSignal;
use streaming_records::{Checkpoint, LogPosition};

use crate::ack::Acks;
use crate::job::Job;
use crate::state::State;
use crate::{Args, Mode};

/// What became of the rows that were read.
#[derive(Clone, Debug, Default)]
pub(crate) struct Counts {
    pub(crate) out: u64,
    /// In the overlap, and given before.
    pub(crate) again: u64,
    /// A column of the cursor that is null in some rows: nobody sees them.
    pub(crate) unseen: Option<String>,
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { out, again, .. } = self;
        write!(f, "{} in = {out} out + {again} filtered (given before)", out + again)
    }
}

impl Counts {
    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    pub(crate) fn metrics(&self) -> [(&'static str, &'static str, f64); 3] {
        [
            ("db_extract_in_total", "Rows read.", (self.out + self.again) as f64),
            ("db_extract_out_total", "Rows given.", self.out as f64),
            ("db_extract_filtered_total", "Rows in the overlap that were given before.", self.again as f64),
        ]
    }
}

/// Extracts what is asked for.
pub(crate) fn run(job: &Job, args: &Args, out: &mut Out, counts: &mut Counts) -> cli::Result {
    let began = Instant::now();
    let deadline = args.timeout.and_then(|limit| began.checked_add(limit.into()));
    let stop = Arc::new(
        StopSignal::on_signals().and_then(|stop| stop.with_deadline(deadline)).context("catching signals")?,
    );
    let (state, kept) = match &args.state {
        Some(path) => {
            let (state, kept) = State::open(path)?;
            (Some(state), kept)
        }
        None => (None, None),
    };
    let checkpoint = kept.unwrap_or_else(|| Checkpoint { of: job.words(), ..Checkpoint::default() });
    if checkpoint.of != job.words() {
        let why = format!("it belongs to the {}, not to the {}", checkpoint.of, job.words());
        return Err(Error::invalid("continuing from the state", why).hint("remove it to start over"));
    }
    let file = args.out.as_deref().map(|path| ResumableFile::open(path, checkpoint.bytes)).transpose()?;
    let into = match &state {
        Some(state) => args.into.open(&state.path, &state.lock, &checkpoint, &stop)?,
        None => None,
    };
    if checkpoint.done {
        cli::verbose("the snapshot is complete; remove the state to start over");
        let handed = into.map_or(Ok(()), |into| batch_options::finish(into, &checkpoint, &stop, false));
        return handed.map(|()| Answer::Yes);
    }
    let doing = format!("reading {} in {}", job.wanted.table, job.url);
    let acks = args.ack.then(|| Acks::from(checkpoint.rows));
    let mut run = Run { args, doing, out, file, into, state, checkpoint, acks, counts, late: 0, stop, began };
    let went = if job.mode == Mode::Cdc { run.follow(job) } else { run.read(job).map(|()| Answer::Yes) };
    let endless = job.mode == Mode::Cdc && args.until.is_none();
    let handed = run
        .into
        .take()
        .map_or(Ok(()), |into| batch_options::finish(into, &run.checkpoint, &run.stop, endless));
    match (went, handed) {
        (Err(error), Err(beside)) => {
            cli::warn(beside.to_string());
            Err(error)
        }
        (went, handed) => went.and_then(|answer| handed.map(|()| answer)),
    }
}

fn open(job: &Job, from: &Checkpoint, goes_on: bool, patience: WaitPolicy) -> database::Result<Reader> {
    let scalar = |value: &serde_json::Value| serde_json::from_value(value.clone()).ok();
    let after = from.position.as_ref().and_then(|position| position.iter().map(scalar).collect());
    let remembers = job.mode == Mode::Incremental && (job.overlap.ms > 0 || goes_on);
    let overlap = remembers.then(|| Overlap::new(job.overlap.ms, &from.seen)).transpose()?;
    Reader::open(
        &job.url,
        job.password.as_deref(),
        ReadOptions { after, overlap, wait_policy: patience, ..job.wanted.clone() },
    )
}

/// The database's own words.
fn told<T>(doing: &str, result: database::Result<T>) -> cli::Result<T> {
    let hint = result.as_ref().err().and_then(|error| error.hint.clone());
    result.context(doing).map_err(|error| if let Some(hint) = hint { error.hint(hint) } else { error })
}

/// Whether the columns are what they were.
fn compare(before: &Checkpoint, now: &[String], accept: bool) -> cli::Result<()> {
    let known = !before.columns.is_empty() && !accept;
    let Some(why) = database::describe_schema_change(&before.columns, now).filter(|_| known) else {
        return Ok(());
    };
    let why = format!("schema_changed: {why}");
    Err(Error::invalid("continuing from the state", why).hint(database::ACCEPT_SCHEMA_HINT))
}

const HANDING: &str = "keeping rows for --into";

/// How long a table without changes is left alone.
const IDLE: Duration = Duration::from_millis(500);

struct Run<'a> {
    args: &'a Args,
    /// What messages begin with.
    doing: String,
    out: &'a mut Out,
    file: Option<ResumableFile>,
    into: Option<Spool>,
    state: Option<State>,
    checkpoint: Checkpoint,
    acks: Option<Acks>,
    counts: &'a mut Counts,
    /// How many rows were given since the state was kept.
    late: u64,
    stop: Arc<StopSignal>,
    began: Instant,
}

impl Run<'_> {
    /// A table, to its end.
    fn read(&mut self, job: &Job) -> cli::Result<()> {
        let doing = self.doing.clone();
        let mut reader = told(&doing, open(job, &self.checkpoint, self.state.is_some(), self.patience()))?;
        compare(&self.checkpoint, reader.columns(), self.args.accept_schema)?;
        self.checkpoint.columns = reader.columns().to_vec();
        if self.state.is_some() && !reader.is_ordered() {
            let why = "no unique columns: an interrupted read could not continue";
            return Err(
                Error::invalid(doing, why).hint("leave out --state, or give a --cursor of unique columns")
            );
        }
        self.counts.unseen = told(&doing, reader.find_null_cursor_column())?;
        let went = self.batches(job, &mut reader);
        if self.late > 0 && !self.out.is_closed() {
            self.keep_of(&reader)?;
        }
        self.tell_of_the_future(job);
        went
    }

    /// One wrong clock hides all rows from here on.
    fn tell_of_the_future(&self, job: &Job) {
        let position = self.checkpoint.position.as_ref().and_then(|position| position.first());
        let (Some(column), Some(last)) = (job.wanted.cursor.first(), position.and_then(|at| at.as_str()))
        else {
            return;
        };
        if self.state.is_some() && is_ahead(last, SystemTime::now()) {
            cli::warn_with_hint(
                format!(
                    "{}: the last {column} is {last}, in the future: rows with earlier times will be missed",
                    self.doing
                ),
                "correct that row's time, then `position` in the state",
            );
        }
    }

    fn batches(&mut self, job: &Job, reader: &mut Reader) -> cli::Result<()> {
        let doing = self.doing.clone();
        let mut batch = Batch::default();
        loop {
            let more = told(&doing, reader.next_batch(&mut batch))?;
            self.give(&batch)?;
            if self.out.is_closed() {
                return Ok(());
            }
            if batch.position.is_some() {
                self.checkpoint.position =
                    batch.position.as_deref().map(positions).transpose().invalid(&doing)?;
            }
            self.checkpoint.done = !more && job.mode == Mode::Snapshot;
            self.late += batch.rows;
            let listed = reader.overlap().map_or(0, Overlap::rows) as u64;
            if !more || is_due(self.late, listed) {
                self.keep_of(reader)?;
            }
            if self.into.as_ref().is_some_and(|into| !into.is_open()) {
                return Ok(());
            }
            if !more {
                self.hang_up()?;
                return self.wait();
            }
            self.pace();
            if self.stop.is_requested() {
                return Err(Error::unavailable(doing, self.stop.reason()));
            }
        }
    }

    /// Keeps the state behind the rows of a table.
    fn keep_of(&mut self, reader: &Reader) -> cli::Result<()> {
        self.late = 0;
        self.checkpoint.seen = reader.overlap().map(Overlap::seen).unwrap_or_default();
        self.keep().map(drop)
    }

    /// A table's rows and changes, until a signal comes or all is read that was there.
    fn follow(&mut self, job: &Job) -> cli::Result {
        let doing = self.doing.clone();
        let from = self.checkpoint.log.clone();
        let wanted = ReadOptions { wait_policy: self.patience(), ..job.wanted.clone() };
        let columns = self.checkpoint.columns.clone();
        let follow = CdcOptions { resume_from: from.clone(), columns, ..job.follow.clone() };
        let mut changes =
            told(&doing, ChangeStream::open(&job.url, job.password.as_deref(), wanted, follow))?;
        if from.is_none() {
            // A slot that is made from here on is ours.
            self.checkpoint.log = Some(LogPosition::default());
            match (&mut self.into, &self.state) {
                (Some(into), _) => into.seal(&self.checkpoint).context(HANDING)?,
                (None, Some(state)) => state.keep(&self.checkpoint)?,
                (None, None) => {}
            }
        }
        let mut batch = Batch::default();
        loop {
            let got = match changes.next_batch(&mut batch) {
                Err(error) if error.code == Some("interrupted") => return self.stopped(),
                got => told(&doing, got)?,
            };
            self.give(&batch)?;
            if self.out.is_closed() {
                return Ok(Answer::Yes);
            }
            if got == PollStatus::End {
                self.hang_up()?;
            }
            let kept = if let Some(place) = batch.log_position.take() {
                self.checkpoint.log = Some(place);
                self.checkpoint.columns = changes.columns().to_vec();
                let kept = self.keep()?;
                self.wait()?;
                kept
            } else {
                self.into
                    .as_mut()
                    .map_or(Ok(false), |into| into.seal_if_due(&self.checkpoint))
                    .context(HANDING)?
            };
            // The slot has no memory of what it gave and was not told is safe.
            if let Some(place) = self.checkpoint.log.as_ref().filter(|_| kept) {
                told(&doing, changes.confirm(place))?;
            }
            if self.into.as_ref().is_some_and(|into| !into.is_open()) {
                return Ok(Answer::Yes);
            }
            match got {
                PollStatus::End => return Ok(Answer::Yes),
                PollStatus::OverLimit(bytes) => {
                    cli::warn_with_hint(
                        format!(
                            "{doing}: slot_bytes: all changes are read, but the database still keeps {bytes} bytes of its log"
                        ),
                        "an open transaction keeps it: see pg_stat_activity",
                    );
                    return Ok(Answer::No);
                }
                PollStatus::More => self.pace(),
                PollStatus::Idle => drop(self.stop.sleep(IDLE)),
            }
            if self.stop.is_requested() {
                return self.stopped();
            }
        }
    }

    /// A signal ends what has no end. What was given since the last whole
    /// transaction is cut off or given again.
    fn stopped(&self) -> cli::Result {
        let begun = self.checkpoint.log.as_ref().is_some_and(|place| place.at.is_some());
        if begun && self.args.until.is_none() && !self.stop.is_timed_out() {
            return Ok(Answer::Yes);
        }
        Err(Error::unavailable(&self.doing, self.stop.reason()))
    }

    /// The database is waited for until a signal comes or time is up.
    fn patience(&self) -> WaitPolicy {
        let stop = Arc::clone(&self.stop);
        WaitPolicy::until(move || match (stop.is_requested(), stop.is_timed_out()) {
            (false, _) => None,
            (true, false) => Some("interrupted"),
            (true, true) => Some("deadline"),
        })
    }

    /// No more rows than asked for.
    fn pace(&self) {
        if let Some(rate) = self.args.rate {
            let due = Duration::from_secs_f64(counted(self.counts.out) / f64::from(rate));
            self.stop.sleep(due.saturating_sub(self.began.elapsed()));
        }
    }

    /// Hands rows to whoever reads them, as safely as can be.
    fn give(&mut self, batch: &Batch) -> cli::Result<()> {
        for warning in &batch.warnings {
            cli::warn_with_hint(format!("{}: {}", self.doing, warning.message), &warning.hint);
        }
        if let Some(into) = &mut self.into {
            into.write(&batch.lines, batch.rows).context(HANDING)?;
        } else if let Some(file) = &mut self.file {
            file.write(&batch.lines)?;
            if self.state.is_some() {
                file.sync()?;
            } else {
                file.flush()?;
            }
        } else {
            self.out.write(&batch.lines)?;
            self.out.flush()?;
            // What the reader leaves in the pipe when it goes was not given.
            if self.state.is_some() && self.acks.is_none() {
                self.out.wait_until_consumed()?;
            }
        }
        self.counts.out += batch.rows;
        self.counts.again += batch.duplicates;
        self.checkpoint.rows += batch.rows;
        self.checkpoint.bytes += batch.lines.len() as u64;
        Ok(())
    }

    /// Keeps the state behind the rows; false if that waits until there are more.
    fn keep(&mut self) -> cli::Result<bool> {
        if let Some(into) = &mut self.into {
            return into.mark(&self.checkpoint).context(HANDING);
        }
        let Some(state) = &mut self.state else { return Ok(true) };
        match &mut self.acks {
            None => state.keep(&self.checkpoint)?,
            Some(acks) => {
                state.wait(self.checkpoint.clone());
                if let Some(rows) = acks.read(&self.stop, false)? {
                    state.acknowledged(rows)?;
                }
            }
        }
        Ok(true)
    }

    /// Nothing more comes: a reader that acknowledges learns it before it is waited for.
    fn hang_up(&self) -> cli::Result<()> {
        if self.acks.is_none() {
            return Ok(());
        }
        let doing = "closing standard output";
        let nothing = std::fs::File::options().write(true).open("/dev/null").context(doing)?;
        nix::unistd::dup2_stdout(nothing).unavailable(doing)
    }

    /// Waits until every row is acknowledged, a signal comes or time is up.
    fn wait(&mut self) -> cli::Result<()> {
        let (Some(acks), Some(state)) = (&mut self.acks, &mut self.state) else { return Ok(()) };
        let doing = "waiting for acknowledgements";
        while let Some(rows) = state.waits_for() {
            let acked = acks.read(&self.stop, true)?;
            state.acknowledged(acked.unwrap_or_default())?;
            let (left, stopped) = (acks.ended(), self.stop.is_requested());
            if state.waits_for().is_some() && (left || stopped) {
                let acked = acked.unwrap_or_default();
                let why = if left { "partial: the reader left" } else { self.stop.reason() };
                return Err(Error::unavailable(
                    doing,
                    format!("{why}; {acked} of {rows} rows are confirmed"),
                )
                .hint("the next run sends the others again"));
            }
        }
        Ok(())
    }
}

/// Whether a time is more than a day from now: no clock is so far ahead by the time zone alone.
fn is_ahead(time: &str, now: SystemTime) -> bool {
    values::time::parse_system_time(time).is_some_and(|time| time > now + Duration::from_hours(24))
}

fn positions(position: &[Scalar]) -> Result<Vec<serde_json::Value>, serde_json::Error> {
    position.iter().map(serde_json::to_value).collect()
}

/// Whether a state that lists so many rows is written, so many rows after the last one: the more it
/// lists the more seldom, so that this costs no more than reading.
fn is_due(late: u64, listed: u64) -> bool {
    late >= listed / 4
}

#[expect(clippy::cast_precision_loss, reason = "2^53 rows are enough")]
fn counted(rows: u64) -> f64 {
    rows as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_may_be_ahead_by_hours_but_not_by_years() {
        let now = values::time::parse_system_time("2026-03-02T10:00:00Z").unwrap();
        assert!(is_ahead("2062-03-02 10:01:00", now) && !is_ahead("2026-03-02 23:59:59", now));
        assert!(!is_ahead("no time", now));
    }

    #[test]
    fn what_is_written_of_rows_with_one_time_grows_as_they_do() {
        let written = |rows: u64| {
            let (mut late, mut lines) = (0, 0);
            for listed in (500..=rows).step_by(500) {
                late += 500;
                if is_due(late, listed) {
                    (late, lines) = (0, lines + listed);
                }
            }
            lines
        };
        for rows in [4000, 32_000, 256_000] {
            assert!(written(rows) <= 10 * rows, "{} lines for {rows} rows", written(rows));
        }
    }
}

//! Lines in, windows out, and a place to go on from.

use std::fs::File;
use std::io::{Seek, SeekFrom};
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use cli::{BatchId as Given, Context, Error, Input, Out, ResumableFile};
use event_windows::{Engine, Row};
use ndjson::{Line, LineBlock, LineReader};
use process::{InterruptibleReader, StopSignal};
use serde::{Deserialize, Serialize};
use text_input::InputReader;

use crate::checkpoint::{self, Checkpoint, Place};
use crate::crew::{Crew, Shift};
use crate::job::Job;
use crate::read::{BETWEEN, Bad, Batch, Found, LINE_BYTES};
use crate::spill::{Spill, Spilled};
use crate::stage::{Fate, Stage};
use crate::topics::Aside;
use crate::{Args, AtEof, time};

/// What became of the rows; `read` is the sum of the next four.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Counts {
    pub(crate) read: u64,
    pub(crate) aggregated: u64,
    pub(crate) late: u64,
    #[serde(default)]
    pub(crate) duplicate: u64,
    pub(crate) rejected: u64,
    /// Rows written.
    pub(crate) rows: u64,
    /// Rows of windows that were closed without a source that was idle.
    #[serde(default)]
    pub(crate) late_rows: u64,
}

impl Counts {
    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    pub(crate) fn metrics(&self) -> [(&'static str, &'static str, f64); 6] {
        [
            ("stream_agg_in_total", "rows read", self.read as f64),
            ("stream_agg_aggregated_total", "rows in at least one window", self.aggregated as f64),
            ("stream_agg_late_total", "rows whose windows were all closed", self.late as f64),
            ("stream_agg_duplicate_total", "rows that were there before", self.duplicate as f64),
            ("stream_agg_rejected_total", "rows that were put aside", self.rejected as f64),
            ("stream_agg_rows_total", "rows written", self.rows as f64),
        ]
    }

    /// Tells them, aloud if not all rows were aggregated.
    pub(crate) fn say(&self, late_kept: bool) {
        let Self { read, aggregated, late, duplicate, rejected, late_rows, .. } = self;
        let duplicates = if *duplicate > 0 { format!(" + {duplicate} duplicate") } else { String::new() };
        let said =
            format!("{read} in = {aggregated} aggregated + {late} late{duplicates} + {rejected} rejected");
        match (late + rejected, late) {
            (0, _) => cli::verbose(said),
            (_, 1..) if !late_kept => {
                cli::warn_with_hint(said, "late rows were dropped; keep them with --late FILE");
            }
            _ => cli::warn(said),
        }
        let said = format!("{late_rows} more rows came from a partition that windows had not waited for");
        match late_rows {
            0 => {}
            _ if late_kept => cli::warn(said),
            _ => cli::warn_with_hint(said, "they were dropped; keep them with --late topic:NAME"),
        }
    }
}

/// Reads all there is; `counts` is what became of it, with what earlier runs read.
pub(crate) fn run(job: &Job, args: &Args, out: &mut Out, counts: &mut Counts) -> cli::Result<()> {
    let stop = StopSignal::on_signals()
        .and_then(|stop| stop.with_deadline(args.brokers.deadline()))
        .context("catching signals")?;
    let batch = if args.input == Input::Stdin { Given::current()? } else { None };
    check(args, batch.is_some())?;
    let (checkpoint, saved) = match &args.checkpoint {
        Some(path) => {
            let (checkpoint, saved) = Checkpoint::open(path, batch.as_ref())?;
            (Some(checkpoint), saved)
        }
        None => (None, None),
    };
    let stop = Arc::new(stop);
    let doing = format!("reading {}", args.input);
    let input = args.input.open().context(&doing)?;
    if checkpoint.is_some() && batch.is_none() && !input.metadata().context(&doing)?.is_file() {
        return Err(Error::invalid(doing, "a pipe cannot be read again")
            .hint("--checkpoint needs a file: stream-agg … < FILE"));
    }
    let (mut place, stage) = match saved {
        None => {
            let engine = Engine::new(job.plan.clone()).invalid("reading arguments")?;
            (Place { fingerprint: job.fingerprint.clone(), ..Place::default() }, Stage::new(job, engine))
        }
        Some((place, state)) => {
            let doing = "continuing from the checkpoint";
            if place.fingerprint != job.fingerprint {
                return Err(Error::invalid(doing, "this checkpoint was written with other options")
                    .hint("remove it to start over"));
            }
            (place, Stage::restore(job, &state).invalid(doing)?)
        }
    };
    *counts = place.counts;
    if batch.is_some() {
        // Each is an input of its own.
        (place.offset_bytes, place.lines) = (0, 0);
    } else if checkpoint.is_some() && resume(&input, &place, &doing)? {
        return Ok(());
    }
    let kept = |path: Option<&PathBuf>, bytes| path.map(|path| ResumableFile::open(path, bytes)).transpose();
    let mut run = Run {
        job,
        stage,
        spill: spilling(args, job, batch.is_some(), place.spilled)?,
        out,
        file: kept(args.out.as_ref(), place.out_bytes)?,
        late: kept(Aside::file(args.late.as_ref()), place.late_bytes)?,
        reject: kept(Aside::file(args.reject.as_ref()), place.reject_bytes)?,
        input: input.try_clone().context(&doing)?,
        stop: Arc::clone(&stop),
        doing,
        counts: place.counts,
        rows: String::new(),
        at: (place.offset_bytes, place.lines),
        in_batch: batch.is_some(),
    };
    let input = InterruptibleReader::new(input, &stop);
    // What is read again after a crash is found by its place.
    let input = match checkpoint {
        Some(_) => InputReader::resumable_records(input, place.offset_bytes),
        None => InputReader::records(input),
    };
    let lines = LineReader::resume_at(input, LINE_BYTES, place.offset_bytes, place.lines);
    // A run that is taken up has seen the first rows.
    let lines = if place.lines == 0 { lines.with_name_checker(job.named.clone()) } else { lines };
    let crew = Crew::new();
    let read = |task| read(job, task);
    let went = thread::scope(|scope| {
        let _shift = Shift(&crew);
        (1..args.threads.get()).for_each(|_| drop(scope.spawn(|| crew.work(&read))));
        run.through(lines, args, checkpoint.as_ref(), &crew, &read)
    });
    // Rows made before a failure go out before its message.
    let flushed = run.flush();
    *counts = run.counts;
    went.and(flushed)
}

/// Whether windows would survive.
fn check(args: &Args, in_batch: bool) -> cli::Result<()> {
    let why = match (&args.checkpoint, in_batch) {
        (Some(_), false) if args.out.is_none() => {
            "--checkpoint needs --out: printed lines cannot be taken back"
        }
        (None, true) if args.at_eof != Some(AtEof::Flush) => "windows would end with every batch",
        _ => return Ok(()),
    };
    let hint = if in_batch {
        "keep them open with --checkpoint FILE, or end them with --at-eof flush"
    } else {
        "--out FILE"
    };
    Err(Error::invalid("reading arguments", why).hint(hint))
}

/// Room on a disk for what does not fit, with what is there already.
fn spilling(args: &Args, job: &Job, in_batch: bool, spilled: Spilled) -> cli::Result<Option<Spill>> {
    let Some(most) = args.max_state else {
        if spilled.is_empty() {
            return Ok(None);
        }
        let why = "it has windows spilled to disk";
        return Err(
            Error::invalid("continuing from the checkpoint", why).hint("use the same --max-state as before")
        );
    };
    let most_bytes = usize::try_from(most.bytes).unwrap_or(usize::MAX);
    if let Some(path) = &args.checkpoint {
        let mut spill = Spill::kept(&checkpoint::spool(path), spilled, most_bytes, &job.plan)?;
        if in_batch {
            spill.give_back_rest()?;
        }
        return Ok(Some(spill));
    }
    let dir = args.spool.clone().unwrap_or_else(std::env::temp_dir);
    Spill::new(&dir, most_bytes, &job.plan).map(Some)
}

/// Lines and the events in them.
#[derive(Default)]
struct Task {
    block: LineBlock,
    batch: Batch,
}

/// Reads the lines of a block; anybody can.
fn read(job: &Job, mut task: Task) -> Task {
    job.reading.block(&task.block, &mut task.batch);
    task
}

struct Run<'a> {
    job: &'a Job,
    stage: Stage<'a>,
    spill: Option<Spill>,
    out: &'a mut Out,
    file: Option<ResumableFile>,
    late: Option<ResumableFile>,
    reject: Option<ResumableFile>,
    /// What is read, for a look at what was.
    input: File,
    stop: Arc<StopSignal>,
    doing: String,
    counts: Counts,
    /// Rows that are not written yet.
    rows: String,
    /// What was taken of the input: bytes and lines.
    at: (u64, u64),
    /// Whether the input is a batch: then the state is kept at its end alone.
    in_batch: bool,
}

impl Run<'_> {
    fn through(
        &mut self,
        mut lines: LineReader<InputReader<InterruptibleReader<File>>>,
        args: &Args,
        checkpoint: Option<&Checkpoint>,
        crew: &Crew<Task, Task>,
        read: &impl Fn(Task) -> Task,
    ) -> cli::Result<()> {
        let every = Duration::from(args.checkpoint_every);
        let ahead = 2 * args.threads.get() as u64;
        let mut kept_at = Instant::now();
        let mut rooms = Vec::new();
        let mut more = true;
        loop {
            if self.stop.is_requested() {
                if let Some(checkpoint) = checkpoint.filter(|_| !self.in_batch) {
                    self.keep(checkpoint, false)?;
                }
                return Err(Error::unavailable(&self.doing, self.stop.reason()));
            }
            if let Some(checkpoint) = checkpoint.filter(|_| !self.in_batch && kept_at.elapsed() >= every) {
                self.keep(checkpoint, false)?;
                kept_at = Instant::now();
            }
            if self.out.is_closed() {
                return Ok(());
            }
            if let Some(task) = crew.ready() {
                self.block(&task)?;
                rooms.push(task);
                continue;
            }
            let flying = crew.in_flight();
            // What was read goes out before anybody waits for more.
            if !more || flying >= ahead || (flying > 0 && !lines.input().is_ready()) {
                if flying == 0 {
                    break;
                }
                crew.help(read);
                continue;
            }
            if flying == 0 && !lines.input().is_ready() {
                self.flush()?;
            }
            more = match lines.fill() {
                Ok(more) => more,
                // Told above.
                Err(_) if self.stop.is_requested() => continue,
                Err(error) => return Err(error).context(&self.doing),
            };
            let Task { block, batch } = rooms.pop().unwrap_or_default();
            if let Some(block) = lines.next_block(block) {
                crew.give(Task { block, batch });
                continue;
            }
            // A line has no end yet; one that is too long is let go of as it is read.
            while crew.in_flight() > 0 {
                match crew.ready() {
                    Some(task) => self.block(&task)?,
                    None => crew.help(read),
                }
            }
            while let Some(line) = lines.next_line() {
                self.alone(&line)?;
                self.at = (lines.offset(), lines.line_count());
            }
        }
        cli::warn_missing_fields(lines.name_checker());
        self.stage.tell_of_ahead();
        let flushes = args.at_eof != Some(AtEof::Keep) && (!self.in_batch || args.at_eof.is_some());
        if (flushes || self.in_batch)
            && let Some(line) = lines.unterminated_line()
        {
            self.alone(&line)?;
            self.at = (lines.offset(), lines.line_count());
        }
        if flushes {
            if let Some(spill) = &mut self.spill {
                spill.relieve(&mut self.stage.engine, true)?;
            }
            let (rows, job, written) = (&mut self.rows, self.job, &mut self.counts.rows);
            let spill = &mut self.spill;
            self.stage.engine.finish(&mut |row| {
                if !spill.as_mut().is_some_and(|spill| spill.takes(row)) {
                    write_row(row, job, rows, written);
                }
            });
            self.unspill(i64::MAX)?;
        }
        self.flush()?;
        match checkpoint {
            Some(checkpoint) => self.keep(checkpoint, flushes),
            None => Ok(()),
        }
    }

    /// A line that is in no block.
    fn alone(&mut self, line: &Line) -> cli::Result<()> {
        self.require_plain(line)?;
        let mut batch = Batch::default();
        match self.job.reading.line(line, &mut self.job.reading.room(), &mut batch) {
            Some(found) => self.event(&batch, found.as_ref(), line),
            None => Ok(()),
        }
    }

    fn block(&mut self, task: &Task) -> cli::Result<()> {
        let Task { block, batch } = task;
        // Only the first row is checked, for speed. A change record among plain rows is noticed when
        // it is rejected.
        batch.events.first().map_or(Ok(()), |event| self.require_plain(&event.line(block)))?;
        for event in &batch.events {
            self.event(batch, event.found.as_ref().map_err(|bad| &**bad), &event.line(block))?;
        }
        self.at = block.end_position(batch.lines as u64);
        self.stage.tidy();
        match &mut self.spill {
            Some(spill) => spill.relieve(&mut self.stage.engine, false),
            None => Ok(()),
        }
    }

    /// Brings out what was spilled of windows that are over.
    fn unspill(&mut self, watermark_us: i64) -> cli::Result<()> {
        let Some(mut spill) = self.spill.take() else { return Ok(()) };
        let (job, mut failed) = (self.job, Ok(()));
        let went = spill.close(&job.plan, watermark_us, &mut |row| {
            write_row(row, job, &mut self.rows, &mut self.counts.rows);
            if self.rows.len() > 64 << 10 && failed.is_ok() {
                failed = self.write();
            }
        });
        self.spill = Some(spill);
        went.and(failed)
    }

    #[inline]
    fn event(&mut self, batch: &Batch, found: Result<&Found, &Bad>, line: &Line) -> cli::Result<()> {
        self.counts.read += 1;
        let (rows, job, written) = (&mut self.rows, self.job, &mut self.counts.rows);
        let spill = &mut self.spill;
        let mut sink = |row: &Row| {
            if !spill.as_mut().is_some_and(|spill| spill.takes(row)) {
                write_row(row, job, rows, written);
            }
        };
        let fate = found.map(|found| {
            let at = self.stage.partition_of(batch, found);
            self.stage.take(at, batch, found, line.bytes, &mut sink)
        });
        match fate {
            Ok(Ok(Fate::Counted)) => self.counts.aggregated += 1,
            Ok(Ok(Fate::Duplicate)) => self.counts.duplicate += 1,
            Ok(Ok(Fate::Late)) => {
                self.counts.late += 1;
                if let Some(late) = &mut self.late {
                    late.write(line.bytes)?;
                    late.write(b"\n")?;
                }
            }
            Ok(Err(bad)) => self.rejected(line, &bad)?,
            Err(bad) => self.rejected(line, bad)?,
        }
        let watermark_us = self.stage.engine.watermark_us().unwrap_or(i64::MIN);
        if self.spill.as_ref().is_some_and(|spill| spill.is_due(watermark_us)) {
            self.unspill(watermark_us)?;
        }
        if self.rows.len() > 64 << 10 { self.write() } else { Ok(()) }
    }

    fn require_plain(&self, line: &Line) -> cli::Result<()> {
        self.job.require_plain(line.bytes, || format!("{} line {}", self.doing, line.number))
    }

    #[cold]
    fn rejected(&mut self, line: &Line, bad: &Bad) -> cli::Result<()> {
        self.require_plain(line)?;
        self.counts.rejected += 1;
        let Some(reject) = &mut self.reject else {
            let doing = format!("{} line {}", self.doing, line.number);
            return Err(Error::invalid(doing, bad).hint("--reject FILE keeps bad rows and continues"));
        };
        let mut json = serde_json::to_vec(&crate::read::reject(line, bad)).invalid("writing a record")?;
        json.push(b'\n');
        reject.write(&json)
    }

    /// Hands rows to whoever reads them.
    fn write(&mut self) -> cli::Result<()> {
        match &mut self.file {
            Some(file) => file.write(self.rows.as_bytes())?,
            None => self.out.write(self.rows.as_bytes())?,
        }
        self.rows.clear();
        Ok(())
    }

    fn flush(&mut self) -> cli::Result<()> {
        self.write()?;
        for file in [&mut self.file, &mut self.late, &mut self.reject].into_iter().flatten() {
            file.flush()?;
        }
        self.out.flush()
    }

    /// Outputs first, then the checkpoint that knows of them.
    fn keep(&mut self, checkpoint: &Checkpoint, done: bool) -> cli::Result<()> {
        self.write()?;
        let sync = |file: &mut Option<ResumableFile>| file.as_mut().map_or(Ok(0), ResumableFile::sync);
        let (out_bytes, late_bytes, reject_bytes) =
            (sync(&mut self.file)?, sync(&mut self.late)?, sync(&mut self.reject)?);
        let (offset_bytes, lines) = self.at;
        let engine = &mut self.stage.engine;
        let spilled = self.spill.as_mut().map(|spill| spill.keep(engine)).transpose()?.unwrap_or_default();
        let before_sha256 = if self.in_batch {
            String::new()
        } else {
            checkpoint::before(&self.input, offset_bytes).context(&self.doing)?
        };
        let place = Place {
            fingerprint: self.job.fingerprint.clone(),
            offset_bytes,
            lines,
            before_sha256,
            out_bytes,
            late_bytes,
            reject_bytes,
            counts: self.counts,
            done,
            spilled,
        };
        checkpoint.write(&place, &self.stage.save())?;
        // The state before a batch needs its part of the file until the next one comes.
        self.spill.as_mut().filter(|_| !self.in_batch).map_or(Ok(()), Spill::give_back)
    }
}

/// What makes a row of a topic the same as another of it: a later one is its revision.
pub(crate) fn row_key(row: &Row, job: &Job, key: &mut String) {
    key.push_str("{\"window_start\":\"");
    time::write_rfc3339(row.start_us, key);
    key.push('"');
    let parts = row.key.split(|byte| *byte == BETWEEN);
    for (name, value) in job.keys.iter().zip(parts) {
        put(key, name, &String::from_utf8_lossy(value));
    }
    key.push('}');
}

/// One row of output.
pub(crate) fn write_row(row: &Row, job: &Job, rows: &mut String, written: &mut u64) {
    *written += 1;
    rows.push_str("{\"window_start\":\"");
    time::write_rfc3339(row.start_us, rows);
    rows.push_str("\",\"window_end\":\"");
    time::write_rfc3339(row.end_us, rows);
    rows.push('"');
    let parts = row.key.split(|byte| *byte == BETWEEN);
    for (name, value) in job.keys.iter().zip(parts) {
        put(rows, name, &String::from_utf8_lossy(value));
    }
    for (name, value) in job.aggregates.iter().zip(row.values()) {
        put(rows, name, &value);
    }
    put(rows, "\"rev\"", &row.revision.to_string());
    put(rows, "\"final\"", if row.is_final { "true" } else { "false" });
    rows.push_str("}\n");
}

fn put(rows: &mut String, name: &str, value: &str) {
    rows.push(',');
    rows.push_str(name);
    rows.push(':');
    rows.push_str(value);
}

/// Goes to where the checkpoint was; true if nothing is left to do.
fn resume(mut input: &File, place: &Place, doing: &str) -> cli::Result<bool> {
    let begin_anew = "remove the checkpoint to start over";
    let length = input.metadata().context(doing)?.len();
    let offset = place.offset_bytes;
    if length < offset
        || (offset > 0 && checkpoint::before(input, offset).context(doing)? != place.before_sha256)
    {
        return Err(Error::invalid(doing, "not the input that the checkpoint belongs to").hint(begin_anew));
    }
    if place.done && length > offset {
        let why = "new rows came after its windows were closed";
        return Err(
            Error::invalid(doing, why).hint(format!("{begin_anew}; --at-eof keep leaves windows open"))
        );
    }
    input.seek(SeekFrom::Start(offset)).context(doing)?;
    Ok(place.done)
}

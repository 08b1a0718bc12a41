//! Aggregates lines from a file or pipe, with optional checkpoints.

use std::path::PathBuf;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use cli::{BatchId, Context, Error, Input, Out, ResumableFile};
use event_windows::{Engine, Row};
use ndjson::{Line, LineBlock, LineReader};
use process::StopSignal;
use row_options::InvalidRow;
use serde::{Deserialize, Serialize};

use crate::checkpoint::{self, Checkpoint, Header};
use crate::combine::{self, CombineBackoff, CombinedBlock};
use crate::input::{self, CheckpointedFile, Source};
use crate::job::Job;
use crate::parse::{Batch, KEY_SEPARATOR, RowError, RowEvent};
use crate::side_output::SideOutput;
use crate::spill::{Spill, SpillIndex};
use crate::stage::{Outcome, Stage};
use crate::worker_pool::{ShutdownGuard, WorkerPool};
use crate::{Args, AtEof, changes, time};

/// The row counts of a run. `read` is the sum of the next five fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Counts {
    pub(crate) read: u64,
    pub(crate) aggregated: u64,
    pub(crate) late: u64,
    #[serde(default)]
    pub(crate) duplicate: u64,
    /// The number of change records that are no inserts.
    #[serde(default)]
    pub(crate) skipped: u64,
    pub(crate) rejected: u64,
    pub(crate) rows: u64,
    /// The number of result rows for windows that were closed without waiting for an idle source.
    #[serde(default)]
    pub(crate) late_rows: u64,
}

impl Counts {
    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    pub(crate) fn metrics(&self) -> [(&'static str, &'static str, f64); 7] {
        [
            ("stream_agg_in_total", "rows read", self.read as f64),
            ("stream_agg_aggregated_total", "rows in at least one window", self.aggregated as f64),
            ("stream_agg_late_total", "rows whose windows were all closed", self.late as f64),
            ("stream_agg_duplicate_total", "rows that were there before", self.duplicate as f64),
            ("stream_agg_skipped_total", "change records that are no inserts", self.skipped as f64),
            ("stream_agg_rejected_total", "rows rejected", self.rejected as f64),
            ("stream_agg_rows_total", "rows written", self.rows as f64),
        ]
    }

    /// Logs the counts, as a warning if any row was late or rejected. `late_output` is the place that keeps late rows.
    pub(crate) fn log_summary(&self, late_output: Option<&SideOutput>) {
        let Self { read, aggregated, late, duplicate, skipped, rejected, late_rows, .. } = self;
        let duplicates = if *duplicate > 0 { format!(" + {duplicate} duplicate") } else { String::new() };
        let changes = if *skipped > 0 { format!(" + {skipped} skipped") } else { String::new() };
        let message = format!(
            "{read} in = {aggregated} aggregated + {late} late{duplicates}{changes} + {rejected} rejected"
        );
        let late_hint = match late_output {
            Some(SideOutput::File(_)) => None,
            Some(SideOutput::Topic(name)) => Some(format!("late rows are in the topic {name}")),
            None => Some("late rows were dropped; keep them with --late FILE".to_owned()),
        };

        match &late_hint {
            _ if late + skipped + rejected == 0 => cli::verbose(message),
            Some(hint) if *late > 0 => cli::warn_with_hint(message, hint),
            _ => cli::warn(message),
        }

        if let (1.., Some(hint)) = (late_rows, late_hint) {
            let message =
                format!("{late_rows} more rows came from a partition that windows had not waited for");
            cli::warn_with_hint(message, hint);
        }
    }
}

/// Aggregates the whole input. Sets `counts` to the totals, including those of the runs that it resumes.
pub(crate) fn run(job: &Job, args: &Args, out: &mut Out, counts: &mut Counts) -> cli::Result<()> {
    let stop = StopSignal::on_signals()
        .and_then(|stop| stop.with_deadline(args.brokers.deadline()))
        .context("catching signals")?;
    let batch = if args.input == Input::Stdin { BatchId::current()? } else { None };
    validate_checkpoint_args(args, batch.is_some())?;

    let (checkpoint, saved_state) = match &args.checkpoint {
        Some(path) => {
            let (checkpoint, saved_state) = Checkpoint::open(path, batch.as_ref())?;
            (Some(checkpoint), saved_state)
        }
        None => (None, None),
    };

    let stop = Arc::new(stop);
    let context = format!("reading {}", args.input);
    let input_file = if checkpoint.is_some() && batch.is_none() {
        Some(CheckpointedFile::open(&args.input)?)
    } else {
        None
    };

    let (mut header, stage) = match saved_state {
        None => {
            let engine = Engine::new(job.plan.clone()).invalid("reading arguments")?;
            (Header { fingerprint: job.fingerprint.clone(), ..Header::default() }, Stage::new(job, engine))
        }
        Some((header, state)) => {
            let context = "continuing from the checkpoint";
            if header.fingerprint != job.fingerprint {
                return Err(Error::invalid(context, "this checkpoint was written with other options")
                    .hint("remove it to start over"));
            }
            (header, Stage::restore(job, &state).invalid(context)?)
        }
    };

    *counts = header.counts;
    if batch.is_some() {
        // Each batch is a separate input.
        header.offset_bytes = 0;
        header.lines = 0;
    }

    let lines = match &input_file {
        Some(file) => {
            file.verify(&header)?;
            if header.done {
                return Ok(());
            }
            file.lines(args, &mut header, &stop)?
        }
        None => input::open(args, &stop)?,
    };

    // A resumed run has already checked the first rows for the expected fields.
    let lines = if header.lines == 0 { lines.with_name_checker(job.expected_fields.clone()) } else { lines };
    let open_output =
        |path: Option<&PathBuf>, bytes| path.map(|path| ResumableFile::open(path, bytes)).transpose();
    let mut aggregator = Aggregator {
        job,
        stage,
        combine_backoff: CombineBackoff::default(),
        spill: open_spill(args, job, batch.is_some(), std::mem::take(&mut header.spilled))?,
        out,
        out_file: open_output(args.out.as_ref(), header.out_bytes)?,
        late_file: open_output(SideOutput::file(args.late.as_ref()), header.late_bytes)?,
        reject_file: open_output(SideOutput::file(args.reject.as_ref()), header.reject_bytes)?,
        input_file,
        stop: Arc::clone(&stop),
        context,
        counts: header.counts,
        output_buffer: String::new(),
        position: (header.offset_bytes, header.lines),
        in_batch: batch.is_some(),
        header,
    };

    let pool = WorkerPool::new();
    let parse = |task| parse_task(job, task);
    let process_result = thread::scope(|scope| {
        let _guard = ShutdownGuard(&pool);
        for _ in 1..args.threads.get() {
            drop(scope.spawn(|| pool.run_worker(&parse)));
        }
        aggregator.process_all(lines, args, checkpoint.as_ref(), &pool, &parse)
    });

    // Write the rows produced before a failure ahead of its error message.
    let flush_result = aggregator.flush();
    *counts = aggregator.counts;
    process_result.and(flush_result)
}

/// Rejects options with which open windows or written rows could not be recovered.
fn validate_checkpoint_args(args: &Args, in_batch: bool) -> cli::Result<()> {
    let reason = match (&args.checkpoint, in_batch) {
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
    Err(Error::invalid("reading arguments", reason).hint(hint))
}

/// Opens the spill file if `--max-state` is set, with the windows that the checkpoint has spilled.
fn open_spill(args: &Args, job: &Job, in_batch: bool, spilled: SpillIndex) -> cli::Result<Option<Spill>> {
    let Some(max_state) = args.max_state else {
        if spilled.is_empty() {
            return Ok(None);
        }
        let reason = "it has windows spilled to disk";
        return Err(Error::invalid("continuing from the checkpoint", reason)
            .hint("use the same --max-state as before"));
    };

    let max_bytes = usize::try_from(max_state.bytes).unwrap_or(usize::MAX);
    if let Some(path) = &args.checkpoint {
        let mut spill = Spill::open(&checkpoint::spill_path(path), spilled, max_bytes, &job.plan)?;
        if in_batch {
            spill.deallocate_unreferenced()?;
        }
        return Ok(Some(spill));
    }

    let dir = args.spool.clone().unwrap_or_else(std::env::temp_dir);
    Spill::new(&dir, max_bytes, &job.plan).map(Some)
}

/// A block of lines, and the events parsed from it.
#[derive(Default)]
struct ParseTask {
    block: LineBlock,
    batch: Batch,
    should_combine: bool,
    /// The aggregates of the block, if it was combined. `batch` is then not filled.
    combined: Option<CombinedBlock>,
}

/// Parses the lines of a block. Runs on any thread of the pool.
fn parse_task(job: &Job, mut task: ParseTask) -> ParseTask {
    task.combined =
        if task.should_combine { combine::combine(job, &task.block, &mut task.batch) } else { None };
    if task.combined.is_none() {
        job.parser.parse_block(&task.block, &mut task.batch);
    }
    task
}

/// Passes parsed events through the stage, and writes results and checkpoints.
struct Aggregator<'a> {
    job: &'a Job,
    stage: Stage<'a>,
    combine_backoff: CombineBackoff,
    spill: Option<Spill>,
    out: &'a mut Out,
    out_file: Option<ResumableFile>,
    late_file: Option<ResumableFile>,
    reject_file: Option<ResumableFile>,
    /// The input, if checkpoints refer to positions in it.
    input_file: Option<CheckpointedFile>,
    header: Header,
    stop: Arc<StopSignal>,
    context: String,
    counts: Counts,
    output_buffer: String,
    /// The bytes and lines of input that have been processed.
    position: (u64, u64),
    /// Whether the input is an `--into` batch. The checkpoint is then written only at its end.
    in_batch: bool,
}

impl Aggregator<'_> {
    fn process_all(
        &mut self,
        mut lines: LineReader<Source>,
        args: &Args,
        checkpoint: Option<&Checkpoint>,
        pool: &WorkerPool<ParseTask, ParseTask>,
        parse: &impl Fn(ParseTask) -> ParseTask,
    ) -> cli::Result<()> {
        let checkpoint_interval = Duration::from(args.checkpoint_every);
        // Workers need a reserve for the time in which this thread handles a block row by row.
        let max_in_flight = if args.threads.get() == 1 { 1 } else { 4 * args.threads.get() as u64 };
        let mut last_checkpoint_at = Instant::now();
        let mut spare_tasks = Vec::new();
        let mut has_more = true;
        loop {
            if self.stop.is_requested() {
                if !self.in_batch
                    && let Some(checkpoint) = checkpoint
                {
                    self.write_checkpoint(checkpoint, false)?;
                }
                return Err(Error::unavailable(&self.context, self.stop.reason()));
            }

            if let Some(checkpoint) = checkpoint
                && !self.in_batch
                && last_checkpoint_at.elapsed() >= checkpoint_interval
            {
                self.write_checkpoint(checkpoint, false)?;
                last_checkpoint_at = Instant::now();
            }
            if self.out.is_closed() {
                return Ok(());
            }

            if let Some(mut task) = pool.try_collect() {
                self.process_block(&mut task)?;
                spare_tasks.push(task);
                continue;
            }

            let in_flight = pool.in_flight();
            // Finish the pending blocks before blocking on more input.
            if !has_more || in_flight >= max_in_flight || (in_flight > 0 && !lines.input().is_ready()) {
                if in_flight == 0 {
                    break;
                }
                pool.run_one_or_wait(parse);
                continue;
            }

            if in_flight == 0 && !lines.input().is_ready() {
                self.flush()?;
            }

            has_more = match lines.fill() {
                Ok(has_more) => has_more,
                // The start of the loop reports the interruption.
                Err(_) if self.stop.is_requested() => continue,
                Err(error) => return Err(error).context(&self.context),
            };

            let ParseTask { block, batch, .. } = spare_tasks.pop().unwrap_or_default();
            if let Some(block) = lines.next_block(block) {
                let should_combine = self.spill.is_none() && self.combine_backoff.should_try();
                pool.submit(ParseTask { block, batch, should_combine, combined: None });
                continue;
            }

            // The current line is incomplete. Read line by line, so that an overlong line is discarded while
            // it is read.
            while pool.in_flight() > 0 {
                match pool.try_collect() {
                    Some(mut task) => self.process_block(&mut task)?,
                    None => pool.run_one_or_wait(parse),
                }
            }
            while let Some(line) = lines.next_line() {
                self.process_line(&line)?;
                self.position = (lines.offset(), lines.line_count());
            }
        }

        cli::warn_missing_fields(lines.name_checker());
        self.stage.warn_of_future_rows();
        let should_flush = args.at_eof != Some(AtEof::Keep) && (!self.in_batch || args.at_eof.is_some());
        if (should_flush || self.in_batch)
            && let Some(line) = lines.unterminated_line()
        {
            self.process_line(&line)?;
            self.position = (lines.offset(), lines.line_count());
        }

        if should_flush {
            if let Some(spill) = &mut self.spill {
                spill.spill_if_needed(&mut self.stage.engine, true)?;
            }

            let rows = &mut self.output_buffer;
            let job = self.job;
            let row_count = &mut self.counts.rows;
            let spill = &mut self.spill;
            self.stage.engine.finish(&mut |row| {
                if !spill.as_mut().is_some_and(|spill| spill.hold_if_spilled(row)) {
                    write_row(row, job, rows, row_count);
                }
            });
            self.emit_spilled(i64::MAX)?;
        }

        self.flush()?;
        match checkpoint {
            Some(checkpoint) => self.write_checkpoint(checkpoint, should_flush),
            None => Ok(()),
        }
    }

    /// Parses and processes a single line outside a block.
    fn process_line(&mut self, line: &Line) -> cli::Result<()> {
        let mut batch = Batch::default();
        match self.job.parser.parse_line(line, &mut self.job.parser.new_scratch(), &mut batch) {
            Some(event) => self.process_event(&batch, event.as_ref(), line),
            None => Ok(()),
        }
    }

    fn process_block(&mut self, task: &mut ParseTask) -> cli::Result<()> {
        let ParseTask { block, batch, should_combine, combined } = task;
        if let Some(CombinedBlock { combiner, row_count, line_count }) = combined.take() {
            if self.stage.merge_combiner(combiner) {
                self.combine_backoff.record(true);
                self.counts.read += row_count;
                self.counts.aggregated += row_count;
                self.position = block.end_position(line_count as u64);
                return Ok(());
            }
            self.job.parser.parse_block(block, batch);
        }

        if *should_combine {
            self.combine_backoff.record(false);
        }
        for event in &batch.events {
            self.process_event(batch, event.result.as_ref().map_err(|error| &**error), &event.line(block))?;
        }

        self.position = block.end_position(batch.line_count as u64);
        self.stage.expire();
        match &mut self.spill {
            Some(spill) => spill.spill_if_needed(&mut self.stage.engine, false),
            None => Ok(()),
        }
    }

    /// Emits the spilled windows that the watermark has closed.
    fn emit_spilled(&mut self, watermark_us: i64) -> cli::Result<()> {
        let Some(mut spill) = self.spill.take() else { return Ok(()) };
        let job = self.job;
        let mut write_result = Ok(());
        let merge_result = spill.close_windows(&job.plan, watermark_us, &mut |row| {
            write_row(row, job, &mut self.output_buffer, &mut self.counts.rows);
            if self.output_buffer.len() > 64 << 10 && write_result.is_ok() {
                write_result = self.write_buffered_rows();
            }
        });
        self.spill = Some(spill);
        merge_result.and(write_result)
    }

    #[inline]
    fn process_event(
        &mut self,
        batch: &Batch,
        event: Result<&RowEvent, &RowError>,
        line: &Line,
    ) -> cli::Result<()> {
        self.counts.read += 1;
        let rows = &mut self.output_buffer;
        let job = self.job;
        let row_count = &mut self.counts.rows;
        let spill = &mut self.spill;
        let mut sink = |row: &Row| {
            if !spill.as_mut().is_some_and(|spill| spill.hold_if_spilled(row)) {
                write_row(row, job, rows, row_count);
            }
        };

        let outcome = event.map(|event| {
            let partition_index = self.stage.event_partition_index(batch, event);
            self.stage.process(partition_index, batch, event, line.bytes, event.time_us, &mut sink)
        });
        match outcome {
            Ok(Ok(Outcome::Counted)) => self.counts.aggregated += 1,
            Ok(Ok(Outcome::Duplicate)) => self.counts.duplicate += 1,
            Ok(Ok(Outcome::Late)) => {
                self.counts.late += 1;
                if let Some(late) = &mut self.late_file {
                    late.write(line.bytes)?;
                    late.write(b"\n")?;
                }
            }
            Ok(Err(error)) => self.reject_line(line, &error)?,
            Err(error) => self.reject_line(line, error)?,
        }

        let watermark_us = self.stage.engine.watermark_us().unwrap_or(i64::MIN);
        if self.spill.as_ref().is_some_and(|spill| spill.has_closed_window(watermark_us)) {
            self.emit_spilled(watermark_us)?;
        }
        if self.output_buffer.len() > 64 << 10 { self.write_buffered_rows() } else { Ok(()) }
    }

    #[cold]
    fn reject_line(&mut self, line: &Line, error: &RowError) -> cli::Result<()> {
        if let Some(InvalidRow { reason, text }) = InvalidRow::from_line(line.bytes)
            && matches!(error, RowError::InvalidJson(_))
        {
            let row = Line { bytes: text, length_bytes: text.len() as u64, ..*line };
            return self.reject_line(&row, &RowError::NotConverted(reason.to_owned()));
        }
        if changes::is_bare_mark(line.bytes) {
            self.counts.read -= 1;
            return Ok(());
        }

        let context = || format!("{} line {}", self.context, line.number);
        let is_change = matches!(error, RowError::Change(_));
        if *error == RowError::NoRow
            || self.job.skips_changes && (is_change || changes::is_tombstone(line.bytes))
        {
            self.counts.skipped += 1;
            return Ok(());
        }

        if is_change {
            self.counts.read -= 1;
            return Err(Error::invalid(context(), error).hint(changes::HINT));
        }

        self.counts.rejected += 1;
        let Some(reject) = &mut self.reject_file else {
            return Err(Error::invalid(context(), error).hint("--reject FILE keeps bad rows and continues"));
        };

        let mut json =
            serde_json::to_vec(&crate::parse::reject_record(line, error)).invalid("writing a record")?;
        json.push(b'\n');
        reject.write(&json)
    }

    fn write_buffered_rows(&mut self) -> cli::Result<()> {
        match &mut self.out_file {
            Some(file) => file.write(self.output_buffer.as_bytes())?,
            None => self.out.write_rows(self.output_buffer.as_bytes())?,
        }
        self.output_buffer.clear();
        Ok(())
    }

    fn flush(&mut self) -> cli::Result<()> {
        self.write_buffered_rows()?;
        for file in [&mut self.out_file, &mut self.late_file, &mut self.reject_file].into_iter().flatten() {
            file.flush()?;
        }
        self.out.flush()
    }

    /// Syncs the outputs, and then writes the checkpoint that records their lengths.
    fn write_checkpoint(&mut self, checkpoint: &Checkpoint, done: bool) -> cli::Result<()> {
        self.write_buffered_rows()?;
        let sync = |file: &mut Option<ResumableFile>| file.as_mut().map_or(Ok(0), ResumableFile::sync);
        let out_bytes = sync(&mut self.out_file)?;
        let late_bytes = sync(&mut self.late_file)?;
        let reject_bytes = sync(&mut self.reject_file)?;
        let (offset_bytes, lines) = self.position;
        let engine = &mut self.stage.engine;
        let spill_index =
            self.spill.as_mut().map(|spill| spill.checkpoint(engine)).transpose()?.unwrap_or_default();
        self.header = Header {
            offset_bytes,
            lines,
            out_bytes,
            late_bytes,
            reject_bytes,
            counts: self.counts,
            done,
            spilled: spill_index,
            ..std::mem::take(&mut self.header)
        };

        if let Some(file) = &self.input_file {
            file.update_checksums(&mut self.header)?;
        }

        checkpoint.write(&self.header, &self.stage.save())?;
        // The state from before a batch needs its ranges of the spill file until the next batch arrives.
        self.spill.as_mut().filter(|_| !self.in_batch).map_or(Ok(()), Spill::deallocate_obsolete)
    }
}

/// Appends a result's message key: its window start and key fields. Revisions of a result share this key.
pub(crate) fn write_row_key(row: &Row, job: &Job, key: &mut String) {
    key.push_str("{\"window_start\":\"");
    time::write_rfc3339(row.start_us, key);
    key.push('"');
    let key_values = row.key.split(|byte| *byte == KEY_SEPARATOR);
    for (name, value) in job.key_names.iter().zip(key_values) {
        write_field(key, name, &String::from_utf8_lossy(value));
    }
    key.push('}');
}

/// Appends a result row as a line of JSON, and increments `row_count`.
pub(crate) fn write_row(row: &Row, job: &Job, rows: &mut String, row_count: &mut u64) {
    *row_count += 1;
    rows.push_str("{\"window_start\":\"");
    time::write_rfc3339(row.start_us, rows);
    rows.push_str("\",\"window_end\":\"");
    time::write_rfc3339(row.end_us, rows);
    rows.push('"');

    let key_values = row.key.split(|byte| *byte == KEY_SEPARATOR);
    for (name, value) in job.key_names.iter().zip(key_values) {
        write_field(rows, name, &String::from_utf8_lossy(value));
    }
    for (name, value) in job.aggregate_names.iter().zip(row.values()) {
        write_field(rows, name, &value);
    }

    write_field(rows, "\"rev\"", &row.revision.to_string());
    write_field(rows, "\"final\"", if row.is_final { "true" } else { "false" });
    rows.push_str("}\n");
}

fn write_field(rows: &mut String, name: &str, value: &str) {
    rows.push(',');
    rows.push_str(name);
    rows.push(':');
    rows.push_str(value);
}

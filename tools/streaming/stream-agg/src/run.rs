//! Aggregates lines from a file or pipe, with optional checkpoints.

use std::mem::DropGuard;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use cli::{BatchId, Context, Error, Input, Out, ResumableFile};
use event_windows::{Engine, Row};
use ndjson::{Line, LineBlock, LineReader};
use process::StopSignal;
use row_options::InvalidRow;

use crate::checkpoint::{self, Checkpoint, Header, SavedState};
use crate::combine::{self, CombineBackoff, CombinedBlock};
use crate::counts::Counts;
use crate::input::{self, CheckpointedFile, Source};
use crate::job::Job;
use crate::parse::{Batch, RowError, RowEvent};
use crate::result_row::write_row;
use crate::side_output::SideOutput;
use crate::spill::{Spill, SpillIndex};
use crate::stage::{Outcome, Stage};
use crate::worker_pool::WorkerPool;
use crate::{Args, AtEof, changes};

/// The size above which buffered results are written.
const OUTPUT_BUFFER_BYTES: usize = 64 << 10;

/// Aggregates the whole input. Sets `counts` to the totals, including those of the runs that it resumes.
pub(crate) fn run(job: &Job, args: &Args, out: &mut Out, counts: &mut Counts) -> cli::Result<()> {
    let stop = StopSignal::on_signals().context("catching signals")?;
    let stop = Arc::new(stop.with_deadline(args.brokers.deadline()).context("catching signals")?);

    let batch = if args.input == Input::Stdin { BatchId::current()? } else { None };
    let in_batch = batch.is_some();
    validate_checkpoint_args(args, in_batch)?;

    let (checkpoint, saved_state) = match &args.checkpoint {
        Some(path) => {
            let (checkpoint, saved_state) = Checkpoint::open(path, batch.as_ref())?;
            (Some(checkpoint), saved_state)
        }
        None => (None, None),
    };
    let input_file =
        if checkpoint.is_some() && !in_batch { Some(CheckpointedFile::open(&args.input)?) } else { None };

    let (mut header, stage) = start_or_resume(job, saved_state)?;
    *counts = header.counts;
    if in_batch {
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

    if checkpoint.is_none() {
        keep_earlier_rows(&mut header, args, in_batch);
    }

    let mut aggregator = Aggregator {
        job,
        stage,
        combine_backoff: CombineBackoff::default(),
        spill: open_spill(args, job, in_batch, std::mem::take(&mut header.spilled))?,
        out,
        out_file: open_output(args.out.as_ref(), header.out_bytes)?,
        late_file: open_output(SideOutput::file(args.late.as_ref()), header.late_bytes)?,
        reject_file: open_output(SideOutput::file(args.reject.as_ref()), header.reject_bytes)?,
        input_file,
        stop: Arc::clone(&stop),
        context: format!("reading {}", args.input),
        counts: header.counts,
        output_buffer: String::new(),
        position: (header.offset_bytes, header.lines),
        in_batch,
        header,
    };

    let pool = WorkerPool::new();
    let parse = |task| parse_task(job, task);
    let process_result = thread::scope(|scope| {
        // The scope waits for the workers, so they must end even after an error or a panic.
        let _guard = DropGuard::new(&pool, WorkerPool::shut_down);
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

/// Returns the header and the stage of the checkpoint, or those of a first run.
fn start_or_resume(job: &Job, saved_state: Option<SavedState>) -> cli::Result<(Header, Stage<'_>)> {
    let Some((header, state)) = saved_state else {
        let engine = Engine::new(job.plan.clone()).invalid("reading arguments")?;
        let header = Header { fingerprint: job.fingerprint.clone(), ..Header::default() };
        return Ok((header, Stage::new(job, engine)));
    };

    let context = "continuing from the checkpoint";
    if header.fingerprint != job.fingerprint {
        return Err(Error::invalid(context, "this checkpoint was written with other options")
            .hint("remove it to start over"));
    }
    let stage = Stage::restore(job, &state).invalid(context)?;
    Ok((header, stage))
}

/// Rejects options with which open windows or written rows could not be recovered.
fn validate_checkpoint_args(args: &Args, in_batch: bool) -> cli::Result<()> {
    let context = "reading arguments";
    let has_checkpoint = args.checkpoint.is_some();

    if has_checkpoint && !in_batch && args.out.is_none() {
        let reason = "--checkpoint needs --out: printed lines cannot be taken back";
        return Err(Error::invalid(context, reason).hint("--out FILE"));
    }
    if !has_checkpoint && in_batch && args.at_eof != Some(AtEof::Flush) {
        return Err(Error::invalid(context, "windows would end with every batch")
            .hint("keep them open with --checkpoint FILE, or end them with --at-eof flush"));
    }
    Ok(())
}

/// Makes a run without a checkpoint write after the late and rejected rows of earlier runs, whose input may be gone, and
/// after the results of earlier batches.
fn keep_earlier_rows(header: &mut Header, args: &Args, in_batch: bool) {
    header.late_bytes = file_length(SideOutput::file(args.late.as_ref()));
    header.reject_bytes = file_length(SideOutput::file(args.reject.as_ref()));
    if in_batch {
        header.out_bytes = file_length(args.out.as_ref());
    }
}

/// Returns 0 if there is no such file.
fn file_length(path: Option<&PathBuf>) -> u64 {
    let metadata = path.and_then(|path| path.metadata().ok());
    metadata.map_or(0, |metadata| metadata.len())
}

/// Opens an output file, if there is one, and cuts it to the length that the checkpoint has.
fn open_output(path: Option<&PathBuf>, length_bytes: u64) -> cli::Result<Option<ResumableFile>> {
    let Some(path) = path else { return Ok(None) };
    ResumableFile::open(path, length_bytes).map(Some)
}

/// Syncs an output file, and returns its length; 0 if there is no file.
fn sync_output(file: Option<&mut ResumableFile>) -> cli::Result<u64> {
    match file {
        Some(file) => file.sync(),
        None => Ok(0),
    }
}

/// Appends a result to `rows`, unless the spill file has more of its window and takes it.
#[inline]
fn emit_row(row: &Row, job: &Job, spill: Option<&mut Spill>, rows: &mut String, row_count: &mut u64) {
    if let Some(spill) = spill
        && spill.hold_if_spilled(row)
    {
        return;
    }
    write_row(row, job, rows, row_count);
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
    /// Reads the input in blocks, which the pool parses, and processes them in their order.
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
        let interim_checkpoint = if self.in_batch { None } else { checkpoint };

        let mut last_checkpoint_at = Instant::now();
        let mut spare_tasks = Vec::new();
        let mut has_more = true;
        loop {
            if self.stop.is_requested() {
                if let Some(checkpoint) = interim_checkpoint {
                    self.write_checkpoint(checkpoint, false)?;
                }
                return Err(Error::unavailable(&self.context, self.stop.reason()));
            }

            if let Some(checkpoint) = interim_checkpoint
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
            if in_flight == 0 && !has_more {
                break;
            }
            // Finish the pending blocks before blocking on more input.
            if in_flight > 0 && (!has_more || in_flight >= max_in_flight || !lines.input().is_ready()) {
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
            self.finish_pending_blocks(pool, parse)?;
            while let Some(line) = lines.next_line() {
                self.process_line(&line)?;
                self.position = (lines.offset(), lines.line_count());
            }
        }

        self.finish_input(&mut lines, args.at_eof, checkpoint)
    }

    fn finish_pending_blocks(
        &mut self,
        pool: &WorkerPool<ParseTask, ParseTask>,
        parse: &impl Fn(ParseTask) -> ParseTask,
    ) -> cli::Result<()> {
        while pool.in_flight() > 0 {
            match pool.try_collect() {
                Some(mut task) => self.process_block(&mut task)?,
                None => pool.run_one_or_wait(parse),
            }
        }
        Ok(())
    }

    /// Closes or keeps the open windows at the end of the input, and writes the last checkpoint.
    fn finish_input(
        &mut self,
        lines: &mut LineReader<Source>,
        at_eof: Option<AtEof>,
        checkpoint: Option<&Checkpoint>,
    ) -> cli::Result<()> {
        cli::warn_missing_fields(lines.name_checker());
        self.stage.warn_of_future_rows();

        let should_flush = match at_eof {
            Some(action) => action == AtEof::Flush,
            None => !self.in_batch,
        };
        // In a file that may still grow, a line without its line feed is not complete.
        let is_input_complete = should_flush || self.in_batch;
        if is_input_complete && let Some(line) = lines.unterminated_line() {
            self.process_line(&line)?;
            self.position = (lines.offset(), lines.line_count());
        }

        if should_flush {
            self.close_all_windows()?;
        }
        self.flush()?;

        if let Some(checkpoint) = checkpoint {
            self.write_checkpoint(checkpoint, should_flush)?;
        }
        Ok(())
    }

    fn close_all_windows(&mut self) -> cli::Result<()> {
        if let Some(spill) = &mut self.spill {
            spill.spill_if_needed(&mut self.stage.engine, true)?;
        }

        self.stage.engine.finish(&mut |row| {
            emit_row(row, self.job, self.spill.as_mut(), &mut self.output_buffer, &mut self.counts.rows);
        });
        self.emit_spilled(i64::MAX)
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
            let parsed = event.result.as_ref().map_err(|error| &**error);
            self.process_event(batch, parsed, &event.line(block))?;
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
            if self.output_buffer.len() > OUTPUT_BUFFER_BYTES && write_result.is_ok() {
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
        match event {
            Ok(event) => self.aggregate(batch, event, line)?,
            Err(error) => self.reject_line(line, error)?,
        }

        let watermark_us = self.stage.engine.watermark_us().unwrap_or(i64::MIN);
        if self.spill.as_ref().is_some_and(|spill| spill.has_closed_window(watermark_us)) {
            self.emit_spilled(watermark_us)?;
        }
        if self.output_buffer.len() > OUTPUT_BUFFER_BYTES { self.write_buffered_rows() } else { Ok(()) }
    }

    /// Passes an event through the stage, and counts its outcome.
    #[inline]
    fn aggregate(&mut self, batch: &Batch, event: &RowEvent, line: &Line) -> cli::Result<()> {
        let mut sink = |row: &Row| {
            emit_row(row, self.job, self.spill.as_mut(), &mut self.output_buffer, &mut self.counts.rows);
        };
        let partition_index = self.stage.event_partition_index(batch, event);
        let outcome = self.stage.process(partition_index, batch, event, line.bytes, event.time_us, &mut sink);

        match outcome {
            Ok(Outcome::Counted) => self.counts.aggregated += 1,
            Ok(Outcome::Duplicate) => self.counts.duplicate += 1,
            Ok(Outcome::Late) => {
                self.counts.late += 1;
                if let Some(late) = &mut self.late_file {
                    late.write(line.bytes)?;
                    late.write(b"\n")?;
                }
            }
            Err(error) => self.reject_line(line, &error)?,
        }
        Ok(())
    }

    /// Skips or rejects a line that cannot be aggregated, or fails. The line has already been counted as read.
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

        let record = crate::parse::reject_record(line, error);
        let mut json = serde_json::to_vec(&record).invalid("writing a record")?;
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
        let out_bytes = sync_output(self.out_file.as_mut())?;
        let late_bytes = sync_output(self.late_file.as_mut())?;
        let reject_bytes = sync_output(self.reject_file.as_mut())?;
        let spill_index = match &mut self.spill {
            Some(spill) => spill.checkpoint(&mut self.stage.engine)?,
            None => SpillIndex::default(),
        };

        let (offset_bytes, lines) = self.position;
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
        if !self.in_batch
            && let Some(spill) = &mut self.spill
        {
            spill.deallocate_obsolete()?;
        }
        Ok(())
    }
}

//! Reads rows, and writes the cleaned and the rejected ones.

use std::sync::Arc;
use std::time::{Duration, Instant};

use cleaner::{Cleaned, Cleaner, Counts, LineCleaner, MAX_LINE_BYTES, Violation};
use cli::{Context, Error, Input, Out, RejectWriter};
use ndjson::{Line, LineReader};
use process::StopSignal;
use row_options::{InvalidRow, RowInputArgs};

use crate::report;

/// Limits on how much output is held back, and for how long, while a mask has not matched yet.
const MAX_HELD_BYTES: usize = 64 << 20;
const HOLD_TIMEOUT: Duration = Duration::from_secs(2);

/// Cleans the rows of one input and writes them to standard output.
pub(crate) struct Runner<'a> {
    context: String,
    lines: LineCleaner,
    has_masks: bool,
    rejects: Option<RejectWriter>,
    /// Whether rejected rows lose the fields that the rules hide.
    pub(crate) redacts_rejects: bool,
    out: &'a mut Out,
    /// A reused buffer for the output.
    cleaned: Cleaned,
    /// The time at which a mask was first found unmatched.
    unmatched_since: Option<Instant>,
}

impl<'a> Runner<'a> {
    pub(crate) fn new(
        input: &Input,
        cleaner: Cleaner,
        rejects: Option<RejectWriter>,
        out: &'a mut Out,
    ) -> cli::Result<Self> {
        let context = format!("reading {input}");
        Ok(Self {
            has_masks: cleaner.has_masks(),
            lines: LineCleaner::new(cleaner, &context)?,
            context,
            rejects,
            redacts_rejects: false,
            out,
            cleaned: Cleaned::default(),
            unmatched_since: None,
        })
    }

    pub(crate) fn counts(&self) -> Counts {
        self.lines.counts()
    }

    pub(crate) fn cleaner_mut(&mut self) -> &mut Cleaner {
        self.lines.cleaner_mut()
    }

    /// Cleans every row. All rows read so far are written before waiting for more input, unless a mask is
    /// unmatched.
    ///
    /// # Errors
    /// Fails if a mask matches nothing, at the first bad row without `--reject`, on a signal, or if reading
    /// or writing fails.
    pub(crate) fn clean_all(&mut self, input: &Input, options: &RowInputArgs) -> cli::Result<()> {
        let read_result = self.read_lines(input, options);

        // The rows before a failure are still written, unless a mask is unmatched.
        self.release_held()?;
        if let Err(unmatched_error) = self.lines.require_masks_matched() {
            if let Err(error) = read_result {
                cli::warn(error.to_string());
            }
            return Err(unmatched_error);
        }

        read_result?;

        self.lines.finish()?;
        report::log_warnings(self.lines.cleaner_mut());
        Ok(())
    }

    /// Reads until the input or the output ends, or until an unmatched mask has held back too much.
    fn read_lines(&mut self, input: &Input, options: &RowInputArgs) -> cli::Result<()> {
        let stop = Arc::new(StopSignal::on_signals().unavailable("catching signals")?);
        let rows = options.open(input, &stop)?;
        let rows = if self.has_masks { rows.without_values() } else { rows };
        let mut reader = LineReader::new(rows, MAX_LINE_BYTES);

        loop {
            if reader.input().is_converted() {
                self.lines.cleaner_mut().expect_table_rows();
            }
            while let Some(line) = reader.next_line() {
                self.process_line(&line)?;
            }

            self.release_held()?;
            if self.out.is_closed() {
                return Ok(());
            }

            if let Some(since) = self.unmatched_since {
                let remaining = HOLD_TIMEOUT.saturating_sub(since.elapsed());
                if self.lines.held_input_bytes() > MAX_HELD_BYTES
                    || !reader.input().is_ready_within(remaining)
                {
                    return Ok(());
                }
            }

            match reader.fill() {
                Ok(true) => {}
                Ok(false) => break,
                Err(_) if stop.is_requested() => {
                    let reason = "interrupted by a signal; all rows read so far are printed";
                    return Err(Error::unavailable(&self.context, reason));
                }
                Err(error) => return Err(error).context(&self.context),
            }
        }

        if let Some(line) = reader.unterminated_line() {
            self.process_line(&line)?;
        }
        Ok(())
    }

    /// Writes the held output, unless a field is misspelt or a mask has not matched yet.
    fn release_held(&mut self) -> cli::Result<()> {
        if !self.lines.release(&mut self.cleaned)? {
            self.unmatched_since.get_or_insert_with(Instant::now);
            return Ok(());
        }

        self.unmatched_since = None;
        report::log_warnings(self.lines.cleaner_mut());

        let write_result = self.out.write_rows(&self.cleaned.lines);
        if let Some(rejects) = &mut self.rejects {
            for reject in &mut self.cleaned.rejects {
                if self.redacts_rejects {
                    cleaner::redact_by_rules(reject, self.lines.rules());
                }
                rejects.write(reject)?;
            }
            rejects.flush()?;
        }

        write_result?;
        self.out.flush()
    }

    fn process_line(&mut self, line: &Line) -> cli::Result<()> {
        if let Some(InvalidRow { reason, text }) = InvalidRow::from_line(line.bytes) {
            // The reason may quote a value that should be masked.
            let reason = if self.has_masks { "not a valid row of the file" } else { reason };
            let violation = self.lines.count_invalid(line, reason);
            let row = Line { bytes: text, length_bytes: text.len() as u64, ..*line };
            return self.reject(&row, violation);
        }

        match self.lines.clean_line(line) {
            Ok(()) => Ok(()),
            Err(violation) => self.reject(line, violation),
        }
    }

    fn reject(&mut self, line: &Line, violation: Violation) -> cli::Result<()> {
        if self.rejects.is_some() {
            self.lines.reject(line, violation);
            return Ok(());
        }

        let rule = violation.rule.map_or_default(|rule| format!(" ({rule})"));
        let field = violation.field.map_or_default(|field| format!("{field}: "));
        let context = format!("{} line {}", self.context, line.number);
        Err(Error::invalid(context, format!("{field}{}{rule}", violation.error))
            .hint("--reject FILE keeps such rows and continues"))
    }
}

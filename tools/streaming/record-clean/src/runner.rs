//! Reads rows, and writes the cleaned and the rejected ones.

use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::{Context, Error, Input, Out, RejectWriter};
use ndjson::{FieldNameChecker, Line, LineReader};
use process::StopSignal;
use records::Reject;
use row_options::{InvalidRow, RowInputArgs};

use crate::cleaner::Cleaner;
use crate::key_guard::KeyGuard;
use crate::mask_guard::has_more_than_a_key;
use crate::row::Row;
use crate::step::{Verdict, Violation};

pub(crate) const MAX_LINE_BYTES: usize = 16 << 20;

/// Limits on how much output is held back, and for how long, while a mask has not matched yet.
const MAX_HELD_BYTES: usize = 64 << 20;
const HOLD_TIMEOUT: Duration = Duration::from_secs(2);

/// The row counts of a run. `read_rows` is the sum of the other three.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    pub(crate) rows_read: u64,
    pub(crate) rows_written: u64,
    pub(crate) filtered_rows: u64,
    pub(crate) rejected_rows: u64,
}

impl std::fmt::Display for Counts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { rows_read, rows_written, filtered_rows, rejected_rows } = self;
        write!(f, "{rows_read} in = {rows_written} out + {filtered_rows} filtered + {rejected_rows} rejected")
    }
}

/// Output that is held back until the fields of the rules are known to exist.
#[derive(Default)]
struct HeldOutput {
    rows: Vec<u8>,
    rejects: Vec<Reject>,
    /// The size of the input that produced this output.
    input_bytes: usize,
    /// The time at which a mask was first found unmatched.
    unmatched_since: Option<Instant>,
}

/// Cleans the rows of one input and writes them to standard output.
pub(crate) struct Runner<'a> {
    context: String,
    pub(crate) cleaner: Cleaner,
    rejects: Option<RejectWriter>,
    /// The counts without the rows that are held back.
    pub(crate) counts: Counts,
    counts_with_held: Counts,
    out: &'a mut Out,
    held_output: HeldOutput,
    redactor: Cleaner,
    expected_fields: FieldNameChecker,
    /// The first rows, buffered until their fields are compared with `expected_fields`.
    first_rows: Option<Vec<u8>>,
}

impl<'a> Runner<'a> {
    pub(crate) fn new(
        input: &Input,
        cleaner: Cleaner,
        expected_fields: FieldNameChecker,
        rejects: Option<RejectWriter>,
        out: &'a mut Out,
    ) -> cli::Result<Self> {
        Ok(Self {
            context: format!("reading {input}"),
            redactor: cleaner.redactor()?,
            cleaner,
            rejects,
            counts: Counts::default(),
            counts_with_held: Counts::default(),
            out,
            held_output: HeldOutput::default(),
            expected_fields,
            first_rows: Some(Vec::new()),
        })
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
        if let Err(unmatched_error) = self.require_masks_matched() {
            if let Some(error) =
                read_result.err().filter(|error| error.to_string() != unmatched_error.to_string())
            {
                cli::warn(error.to_string());
            }
            return Err(unmatched_error);
        }
        read_result?;
        cli::warn_missing_fields(&self.expected_fields);
        // The input's fields do not show whether an earlier rule has removed or created the masked one.
        for (rule, guard) in self.cleaner.guards().filter(|(_, guard)| guard.is_unmatched()) {
            let path = guard.path().to_string();
            if !self.expected_fields.missing_fields().any(|(_, field)| field == path) {
                cli::warn(format!("{rule}: no row had a field {path}"));
            }
        }
        Ok(())
    }

    fn read_lines(&mut self, input: &Input, options: &RowInputArgs) -> cli::Result<()> {
        let stop = Arc::new(StopSignal::on_signals().unavailable("catching signals")?);
        let rows = options.open(input, &stop)?;
        let rows = if self.cleaner.hidden_fields.has_masks { rows.without_values() } else { rows };
        let mut lines = LineReader::new(rows, MAX_LINE_BYTES);
        loop {
            while let Some(line) = lines.next_line() {
                self.process_line(&line)?;
            }
            self.release_held()?;
            if self.out.is_closed() {
                return Ok(());
            }
            if let Some(since) = self.held_output.unmatched_since {
                let remaining = HOLD_TIMEOUT.saturating_sub(since.elapsed());
                if self.held_output.input_bytes > MAX_HELD_BYTES || !lines.input().is_ready_within(remaining)
                {
                    return self.require_masks_matched();
                }
            }
            match lines.fill() {
                Ok(true) => {}
                Ok(false) => break,
                Err(_) if stop.is_requested() => {
                    let reason = "interrupted by a signal; all rows read so far are printed";
                    return Err(Error::unavailable(&self.context, reason));
                }
                Err(error) => return Err(error).context(&self.context),
            }
        }
        lines.unterminated_line().map_or(Ok(()), |line| self.process_line(&line))
    }

    fn require_masks_matched(&self) -> cli::Result<()> {
        self.cleaner
            .unmatched_mask()
            .map_or(Ok(()), |(rule, guard)| Err(guard.unmatched_error(&self.context, rule)))
    }

    /// Writes the held output, unless a field is misspelt or a mask has not matched yet.
    fn release_held(&mut self) -> cli::Result<()> {
        if let Some(rows) = self.first_rows.as_ref().filter(|rows| !rows.is_empty()) {
            // A failed comparison is repeated with the same result, so the rows are never released.
            let mut expected_fields = self.expected_fields.clone();
            expected_fields.check_lines(rows, true).context(&self.context)?;
            (self.expected_fields, self.first_rows) = (expected_fields, None);
        }
        if self.cleaner.unmatched_mask().is_some() {
            self.held_output.unmatched_since.get_or_insert_with(Instant::now);
            return Ok(());
        }
        self.cleaner.key_guard.iter_mut().for_each(KeyGuard::report);
        self.counts = self.counts_with_held;
        (self.held_output.input_bytes, self.held_output.unmatched_since) = (0, None);
        let write_result = self.out.write_rows(&self.held_output.rows);
        self.held_output.rows.clear();
        if let Some(rejects) = &mut self.rejects {
            self.held_output.rejects.drain(..).try_for_each(|reject| rejects.write(&reject))?;
            rejects.flush()?;
        }
        write_result.and_then(|()| self.out.flush())
    }

    fn process_line(&mut self, line: &Line) -> cli::Result<()> {
        if line.bytes.trim_ascii().is_empty() && !line.is_too_long() {
            return Ok(());
        }
        self.counts_with_held.rows_read += 1;
        self.held_output.input_bytes += line.bytes.len();
        if let Some(InvalidRow { reason, text }) = InvalidRow::from_line(line.bytes) {
            // The reason may quote a value that should be masked.
            let reason =
                if self.cleaner.hidden_fields.has_masks { "not a valid row of the file" } else { reason };
            let row = Line { bytes: text, length_bytes: text.len() as u64, ..*line };
            return self.reject(&row, Violation::in_row(reason));
        }
        let verdict = if line.is_too_long() {
            Err(Violation::in_row("longer than 16 MiB"))
        } else {
            Row::parse(line.bytes).and_then(|mut row| {
                let verdict = self.cleaner.clean(&mut row)?;
                if verdict == Verdict::Passed {
                    row.write(&mut self.held_output.rows);
                }
                Ok(verdict)
            })
        };
        self.observe_fields(line.bytes);
        match verdict {
            Ok(Verdict::Passed) => self.counts_with_held.rows_written += 1,
            Ok(Verdict::Filtered) => self.counts_with_held.filtered_rows += 1,
            Err(violation) => return self.reject(line, violation),
        }
        Ok(())
    }

    /// Records which fields a row has, or the row inside a change record, to detect misspelt field names.
    fn observe_fields(&mut self, line: &[u8]) {
        let Some(first_rows) = &mut self.first_rows else { return self.expected_fields.observe_row(line) };
        let mut buffer_row = |row: &[u8]| {
            first_rows.extend_from_slice(row);
            first_rows.push(b'\n');
        };
        let Some(change) = message::change::read(line) else {
            let is_tombstone = message::read(line).is_ok_and(|message| message.value.is_none());
            let Some(record) = Row::parse(line).ok().filter(|_| !is_tombstone) else { return };
            let is_for_value = self.cleaner.is_for_values && record.is_message();
            buffer_row(record.field("value").filter(|_| is_for_value).map_or(line, str::as_bytes));
            if let Some((_, path @ [_, ..])) = crate::flattened::detect(&record) {
                let inner = |json: String, name: &&str| {
                    Some(Row::parse(json.as_bytes()).ok()?.field(name)?.to_owned())
                };
                path.iter().try_fold(record.json(), inner).inspect(|row| buffer_row(row.as_bytes()));
            }
            return;
        };
        let is_complete =
            |json: &&str| Row::parse(json.as_bytes()).is_ok_and(|row| has_more_than_a_key(&row));
        if let Some(row) = change.after.or(change.before.filter(is_complete)) {
            buffer_row(row.as_bytes());
        }
        if self.cleaner.has_used_envelope {
            buffer_row(line);
        }
    }

    fn reject(&mut self, line: &Line, mut violation: Violation) -> cli::Result<()> {
        self.counts_with_held.rejected_rows += 1;
        if self.cleaner.hidden_fields.has_masks && violation.error.starts_with("not a JSON object") {
            // The parser's message quotes the input, which may be a value that should be masked.
            "not a JSON object".clone_into(&mut violation.error);
        }
        if self.rejects.is_none() {
            let rule = violation.rule.map_or_default(|rule| format!(" ({rule})"));
            let field = violation.field.as_ref().map_or_default(|field| format!("{field}: "));
            let context = format!("{} line {}", self.context, line.number);
            return Err(Error::invalid(context, format!("{field}{}{rule}", violation.error))
                .hint("--reject FILE keeps such rows and continues"));
        }
        let row = self.rejected_row(line);
        let reject = Reject {
            field: violation.field,
            rule: violation.rule.map(str::to_owned),
            error: violation.error,
            ..row
        };
        self.held_output.rejects.push(reject);
        Ok(())
    }

    /// Builds the reject record: with a plain row unchanged, or with a change record without its hidden
    /// columns.
    fn rejected_row(&mut self, line: &Line) -> Reject {
        let unredacted_reject = Reject::new(line.number, line.bytes, line.length_bytes);
        if !self.cleaner.hidden_fields.has_masks {
            return unredacted_reject;
        }
        let redacted_json = match Row::parse(line.bytes) {
            Ok(row) if !row.is_message() && message::change::read(line.bytes).is_none() => {
                return unredacted_reject;
            }
            Err(_) if !may_be_change(line.bytes) => return unredacted_reject,
            Ok(mut row) if self.cleaner.prepare_redaction(&row) => {
                self.redactor.clean(&mut row).ok().map(|_| row.json())
            }
            _ => None,
        };
        let row = redacted_json.and_then(|json| serde_json::value::RawValue::from_string(json).ok());
        Reject { row, row_text: None, row_b64: None, ..unredacted_reject }
    }
}

/// Whether an invalid or truncated line contains a field name of a change record.
fn may_be_change(line: &[u8]) -> bool {
    let line_text = String::from_utf8_lossy(line);
    ["\"before", "\"after", "\"row_change"].iter().any(|name| line_text.contains(name))
}

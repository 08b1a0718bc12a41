//! Cleans a stream of JSON lines.

use fault::Context;
use ndjson::{FieldNameChecker, Line};
use pipeline::clean::Rule;
use records::Reject;

use crate::cleaner::Cleaner;
use crate::flattened;
use crate::marks::LineMarks;
use crate::mask_guard::has_more_than_a_key;
use crate::row::Row;
use crate::step::Verdict;
use crate::violation::Violation;
use crate::warning::Warning;

/// The length of the longest row.
pub const MAX_LINE_BYTES: usize = 16 << 20;

/// The result of cleaning lines.
#[derive(Debug, Default)]
pub struct Cleaned {
    /// The rows that have passed, one a line.
    pub lines: Vec<u8>,
    /// The rows that break a rule.
    pub rejects: Vec<Reject>,
}

/// The row counts of a run. A bare mark is no row.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    /// The sum of the other three.
    pub rows_read: u64,
    /// The rows that have passed.
    pub rows_written: u64,
    /// The rows that `discard`, `purge`, `dedupe` or `jq` has removed.
    pub filtered_rows: u64,
    /// The rows that break a rule.
    pub rejected_rows: u64,
}

impl std::fmt::Display for Counts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { rows_read, rows_written, filtered_rows, rejected_rows } = self;
        write!(f, "{rows_read} in = {rows_written} out + {filtered_rows} filtered + {rejected_rows} rejected")
    }
}

/// Cleans lines, and holds the output until the fields of the rules are known to exist.
#[derive(Debug)]
pub struct LineCleaner {
    /// The operation that errors name.
    context: String,
    cleaner: Cleaner,
    redactor: Cleaner,
    marks: LineMarks,
    expected_fields: FieldNameChecker,
    /// The first rows, buffered until their fields are compared with `expected_fields`.
    first_rows: Option<Vec<u8>>,
    held: Cleaned,
    held_input_bytes: usize,
    counts_with_held: Counts,
    released_counts: Counts,
}

impl LineCleaner {
    /// Starts a stream. Errors begin with `context`.
    ///
    /// # Errors
    /// Fails if the rules that redact rejected records cannot be compiled.
    pub fn new(cleaner: Cleaner, context: &str) -> fault::Result<Self> {
        Ok(Self {
            context: context.to_owned(),
            redactor: cleaner.redactor()?,
            marks: LineMarks::new(&cleaner),
            expected_fields: cleaner.expected_fields(),
            cleaner,
            first_rows: Some(Vec::new()),
            held: Cleaned::default(),
            held_input_bytes: 0,
            counts_with_held: Counts::default(),
            released_counts: Counts::default(),
        })
    }

    /// Returns the rules as they were written.
    pub fn rules(&self) -> &[Rule] {
        &self.cleaner.rules
    }

    /// Returns the compiled rules.
    pub fn cleaner_mut(&mut self) -> &mut Cleaner {
        &mut self.cleaner
    }

    /// Returns the counts, without the rows that are held back.
    pub fn counts(&self) -> Counts {
        self.released_counts
    }

    /// Returns the size of the input whose output is held back.
    pub fn held_input_bytes(&self) -> usize {
        self.held_input_bytes
    }

    /// Starts another stream, in which only the keys of `dedupe` are remembered.
    pub(crate) fn restart(&mut self) {
        self.cleaner.forget_observations();
        self.redactor.forget_observations();
        self.expected_fields = self.cleaner.expected_fields();
        self.first_rows = Some(Vec::new());
        self.held = Cleaned::default();
        self.held_input_bytes = 0;
    }

    /// Cleans a line.
    ///
    /// # Errors
    /// Returns the reason if the row is bad. The caller then stops, or calls [`Self::reject`].
    pub fn clean_line(&mut self, line: &Line) -> Result<(), Violation> {
        if line.is_too_long() {
            self.observe_fields(line.bytes);
            return Err(self.count_invalid(line, "longer than 16 MiB"));
        }
        if line.bytes.trim_ascii().is_empty() {
            return Ok(());
        }

        self.held_input_bytes += line.bytes.len();
        let row = Row::parse(line.bytes);
        if let Ok(row) = &row
            && self.marks.pass_bare_mark(row, &mut self.cleaner, &mut self.held.lines)
        {
            return Ok(());
        }

        let verdict = row.and_then(|row| self.clean_row(row));
        self.observe_fields(line.bytes);

        self.counts_with_held.rows_read += 1;
        match verdict {
            Ok(Verdict::Passed) => self.counts_with_held.rows_written += 1,
            Ok(Verdict::Filtered) => self.counts_with_held.filtered_rows += 1,
            Err(mut violation) => {
                self.counts_with_held.rejected_rows += 1;
                if self.cleaner.has_masks() && violation.error.starts_with("not a JSON object") {
                    // The parser's message quotes the input, which may be a value that should be masked.
                    "not a JSON object".clone_into(&mut violation.error);
                }
                return Err(violation);
            }
        }

        Ok(())
    }

    /// Counts a line that is no row as rejected, and returns its violation for [`Self::reject`].
    pub fn count_invalid(&mut self, line: &Line, reason: &str) -> Violation {
        self.held_input_bytes += line.bytes.len();
        self.counts_with_held.rows_read += 1;
        self.counts_with_held.rejected_rows += 1;
        Violation::in_row(reason)
    }

    /// Adds a bad row to the output's rejects.
    pub fn reject(&mut self, line: &Line, violation: Violation) {
        let reject = Reject {
            field: violation.field,
            rule: violation.rule.map(str::to_owned),
            error: violation.error,
            ..self.rejected_row(line)
        };
        self.held.rejects.push(reject);
    }

    pub(crate) fn clean_or_reject(&mut self, line: &Line) {
        if let Err(violation) = self.clean_line(line) {
            self.reject(line, violation);
        }
    }

    /// Replaces `output` with the held output. Returns false, and leaves it empty, while a mask has not matched.
    ///
    /// # Errors
    /// Fails if a rule's field seems to be misspelt.
    pub fn release(&mut self, output: &mut Cleaned) -> fault::Result<bool> {
        output.lines.clear();
        output.rejects.clear();

        self.check_field_names()?;
        if self.cleaner.unmatched_mask().is_some() {
            return Ok(false);
        }

        self.cleaner.collect_warnings();
        self.released_counts = self.counts_with_held;
        self.held_input_bytes = 0;
        std::mem::swap(output, &mut self.held);
        Ok(true)
    }

    /// Checks that no output waits for a mask to match.
    ///
    /// # Errors
    /// Fails with the first mask that seems to miss its field.
    pub fn require_masks_matched(&self) -> fault::Result<()> {
        self.cleaner.require_masks_matched(&self.context)
    }

    /// Ends the stream, with a warning for each field that no row had.
    ///
    /// # Errors
    /// As [`Self::require_masks_matched`].
    pub fn finish(&mut self) -> fault::Result<()> {
        self.require_masks_matched()?;

        let missing_fields: Vec<_> = self.expected_fields.missing_fields().collect();
        let mut warnings: Vec<_> =
            missing_fields.iter().map(|(rule, field)| Warning::missing_field(rule, field)).collect();

        // The input's fields do not show whether an earlier rule has removed or created the masked one.
        for (rule, guard) in self.cleaner.guards().filter(|(_, guard)| guard.is_unmatched()) {
            let path = guard.path().to_string();
            if !missing_fields.iter().any(|(_, field)| *field == path) {
                warnings.push(Warning::missing_field(rule, &path));
            }
        }

        for warning in warnings {
            self.cleaner.warn(warning);
        }
        Ok(())
    }

    /// Compares the fields of the first rows with those of the rules, once there are any.
    pub(crate) fn check_field_names(&mut self) -> fault::Result<()> {
        let Some(rows) = self.first_rows.as_ref().filter(|rows| !rows.is_empty()) else { return Ok(()) };

        // A failed comparison is repeated with the same result, so the rows are never released.
        let mut expected_fields = self.expected_fields.clone();
        expected_fields.check_lines(rows, true).context(&self.context)?;
        self.expected_fields = expected_fields;
        self.first_rows = None;
        Ok(())
    }

    fn clean_row(&mut self, mut row: Row) -> Result<Verdict, Violation> {
        let marked = self.marks.observe(&row, &mut self.cleaner);
        let verdict = self.cleaner.clean(&mut row);

        if verdict == Ok(Verdict::Passed) {
            if let Some(marked) = marked {
                self.marks.update_headers(&marked, &mut row);
            }
            row.write(&mut self.held.lines);
        } else if let Some(marked) = marked {
            self.marks.replace_left_out(&marked, &mut self.held.lines);
        }
        verdict
    }

    /// Records which fields a row has, or the row inside a change record, to detect misspelt field names.
    fn observe_fields(&mut self, line: &[u8]) {
        let Some(first_rows) = &mut self.first_rows else { return self.expected_fields.observe_row(line) };
        let mut buffer_row = |row: &[u8]| {
            first_rows.extend_from_slice(row);
            first_rows.push(b'\n');
        };

        if let Some(change) = message::change::read(line) {
            let is_complete =
                |json: &&str| Row::parse(json.as_bytes()).is_ok_and(|row| has_more_than_a_key(&row));
            if let Some(row) = change.after.or(change.before.filter(is_complete)) {
                buffer_row(row.as_bytes());
            }
            if self.cleaner.has_used_envelope {
                buffer_row(line);
            }
            return;
        }

        if message::read(line).is_ok_and(|message| message.value.is_none()) {
            return;
        }

        let Ok(record) = Row::parse(line) else { return };
        match record.field("value") {
            Some(value) if self.cleaner.is_for_values && record.is_message() => buffer_row(value.as_bytes()),
            _ => buffer_row(line),
        }
        if let Some(row) = nested_flattened_row(&record) {
            buffer_row(row.as_bytes());
        }
    }

    /// Builds the reject record: with a plain row unchanged, or with a change record without its hidden columns.
    fn rejected_row(&mut self, line: &Line) -> Reject {
        let unredacted_reject = Reject::new(line.number, line.bytes, line.length_bytes);
        if !self.cleaner.has_masks() {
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

/// Returns the row of a flattened change that is inside a message or a wrapper.
fn nested_flattened_row(record: &Row) -> Option<String> {
    let (_, path) = flattened::detect(record)?;
    let (first_name, inner_names) = path.split_first()?;

    let mut json = record.field(first_name)?.to_owned();
    for name in inner_names {
        let inner_json = Row::parse(json.as_bytes()).ok()?.field(name)?.to_owned();
        json = inner_json;
    }
    Some(json)
}

/// Whether an invalid or truncated line contains a field name of a change record.
fn may_be_change(line: &[u8]) -> bool {
    let line_text = String::from_utf8_lossy(line);
    ["\"before", "\"after", "\"row_change"].iter().any(|name| line_text.contains(name))
}

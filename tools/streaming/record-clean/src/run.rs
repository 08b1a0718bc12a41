//! Reads rows, and writes the cleaned and the rejected ones.

use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::{Context, Error, Input, Out, RejectWriter};
use ndjson::{FieldNameChecker, Line, LineReader};
use process::StopSignal;
use records::Reject;

use crate::clean::{Verdict, Wrong};
use crate::cleaner::Cleaner;
use crate::guard::has_more_than_a_key;
use crate::row::Row;

/// The longest row.
const LINE_BYTES: usize = 16 << 20;

/// How much output is held back, and how long more input is awaited, for a mask to match.
const MAX_HELD_BYTES: usize = 64 << 20;
const HOLD_TIMEOUT: Duration = Duration::from_secs(2);

/// The closing counts: rows in are those out, filtered and rejected.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    pub(crate) rows: u64,
    pub(crate) out: u64,
    pub(crate) filtered: u64,
    pub(crate) rejected: u64,
}

impl std::fmt::Display for Counts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { rows, out, filtered, rejected } = self;
        write!(f, "{rows} in = {out} out + {filtered} filtered + {rejected} rejected")
    }
}

/// Output that waits until the fields of the rules are known to exist.
#[derive(Default)]
struct Held {
    rows: Vec<u8>,
    rejects: Vec<Reject>,
    /// The size of the input that it was made of.
    input_bytes: usize,
    /// When a mask was first found unmatched.
    since: Option<Instant>,
}

/// One run: from an input to standard output.
pub(crate) struct Run<'a> {
    doing: String,
    pub(crate) cleaner: Cleaner,
    rejects: Option<RejectWriter>,
    /// Covers the rows that have left; held ones are not counted.
    pub(crate) counts: Counts,
    counts_with_held: Counts,
    out: &'a mut Out,
    held: Held,
    redactor: Cleaner,
    named: FieldNameChecker,
    /// The first rows, until their fields are compared with `named`.
    first_rows: Option<Vec<u8>>,
}

impl<'a> Run<'a> {
    pub(crate) fn new(
        input: &Input,
        cleaner: Cleaner,
        named: FieldNameChecker,
        rejects: Option<RejectWriter>,
        out: &'a mut Out,
    ) -> cli::Result<Self> {
        Ok(Self {
            doing: format!("reading {input}"),
            redactor: cleaner.redactor()?,
            cleaner,
            rejects,
            counts: Counts::default(),
            counts_with_held: Counts::default(),
            out,
            held: Held::default(),
            named,
            first_rows: Some(Vec::new()),
        })
    }

    /// Cleans every row. All that was read is written before more is awaited, unless a mask is unmatched.
    ///
    /// # Errors
    /// Fails if a mask matches nothing, at the first bad row without `--reject`, on a signal, or if reading
    /// or writing fails.
    pub(crate) fn all(&mut self, input: &Input) -> cli::Result<()> {
        let read = self.read(input);
        // The rows before a failure are written, if they may be.
        self.release()?;
        if let Err(unmatched) = self.require_matches() {
            if let Some(error) = read.err().filter(|error| error.to_string() != unmatched.to_string()) {
                cli::warn(error.to_string());
            }
            return Err(unmatched);
        }
        read?;
        cli::warn_missing_fields(&self.named);
        Ok(())
    }

    fn read(&mut self, input: &Input) -> cli::Result<()> {
        let stop = Arc::new(StopSignal::on_signals().unavailable("catching signals")?);
        let mut lines = LineReader::new(input.rows(&stop)?, LINE_BYTES);
        loop {
            while let Some(line) = lines.next_line() {
                self.one(&line)?;
            }
            self.release()?;
            if self.out.is_closed() {
                return Ok(());
            }
            if let Some(since) = self.held.since {
                let left = HOLD_TIMEOUT.saturating_sub(since.elapsed());
                if self.held.input_bytes > MAX_HELD_BYTES || !lines.input().is_ready_within(left) {
                    return self.require_matches();
                }
            }
            match lines.fill() {
                Ok(true) => {}
                Ok(false) => break,
                Err(_) if stop.is_requested() => {
                    let why = "interrupted by a signal; all rows read so far are printed";
                    return Err(Error::unavailable(&self.doing, why));
                }
                Err(error) => return Err(error).context(&self.doing),
            }
        }
        lines.unterminated_line().map_or(Ok(()), |line| self.one(&line))
    }

    fn require_matches(&self) -> cli::Result<()> {
        self.cleaner.unmatched().map_or(Ok(()), |(rule, guard)| Err(guard.error(&self.doing, rule)))
    }

    /// Writes the held output, unless a field is misspelt or a mask has not matched yet.
    fn release(&mut self) -> cli::Result<()> {
        if let Some(rows) = self.first_rows.as_ref().filter(|rows| !rows.is_empty()) {
            // A failed comparison is repeated with the same result, so the rows are never released.
            let mut named = self.named.clone();
            named.check_lines(rows, true).context(&self.doing)?;
            (self.named, self.first_rows) = (named, None);
        }
        if self.cleaner.unmatched().is_some() {
            self.held.since.get_or_insert_with(Instant::now);
            return Ok(());
        }
        self.counts = self.counts_with_held;
        (self.held.input_bytes, self.held.since) = (0, None);
        let written = self.out.write(&self.held.rows);
        self.held.rows.clear();
        if let Some(rejects) = &mut self.rejects {
            self.held.rejects.drain(..).try_for_each(|reject| rejects.write(&reject))?;
            rejects.flush()?;
        }
        written.and_then(|()| self.out.flush())
    }

    fn one(&mut self, line: &Line) -> cli::Result<()> {
        if line.bytes.trim_ascii().is_empty() && !line.is_too_long() {
            return Ok(());
        }
        self.counts_with_held.rows += 1;
        self.held.input_bytes += line.bytes.len();
        let verdict = if line.is_too_long() {
            Err(Wrong::row("longer than 16 MiB"))
        } else {
            Row::parse(line.bytes).and_then(|mut row| {
                let verdict = self.cleaner.clean(&mut row)?;
                if verdict == Verdict::Out {
                    row.write(&mut self.held.rows);
                }
                Ok(verdict)
            })
        };
        self.note_fields(line.bytes);
        match verdict {
            Ok(Verdict::Out) => self.counts_with_held.out += 1,
            Ok(Verdict::Filtered) => self.counts_with_held.filtered += 1,
            Err(wrong) => return self.reject(line, wrong),
        }
        Ok(())
    }

    /// Notes the fields of a row, or of the row in a change.
    fn note_fields(&mut self, line: &[u8]) {
        let Some(first_rows) = &mut self.first_rows else { return self.named.observe_row(line) };
        let mut add = |row: &[u8]| {
            first_rows.extend_from_slice(row);
            first_rows.push(b'\n');
        };
        let Some(change) = message::change::read(line) else {
            let is_tombstone = message::read(line).is_ok_and(|message| message.value.is_none());
            if !is_tombstone && Row::parse(line).is_ok() {
                add(line);
            }
            return;
        };
        let is_complete =
            |json: &&str| Row::parse(json.as_bytes()).is_ok_and(|row| has_more_than_a_key(&row));
        if let Some(row) = change.after.or(change.before.filter(is_complete)) {
            add(row.as_bytes());
        }
        if self.cleaner.has_used_envelope {
            add(line);
        }
    }

    fn reject(&mut self, line: &Line, mut wrong: Wrong) -> cli::Result<()> {
        self.counts_with_held.rejected += 1;
        if self.cleaner.hidden.has_masks && wrong.error.starts_with("not a JSON object") {
            // The parser quotes what it found instead.
            "not a JSON object".clone_into(&mut wrong.error);
        }
        if self.rejects.is_none() {
            let rule = wrong.rule.map(|rule| format!(" ({rule})")).unwrap_or_default();
            let field = wrong.field.as_ref().map(|field| format!("{field}: ")).unwrap_or_default();
            let doing = format!("{} line {}", self.doing, line.number);
            return Err(Error::invalid(doing, format!("{field}{}{rule}", wrong.error))
                .hint("--reject FILE keeps such rows and continues"));
        }
        let row = self.rejected_row(line);
        let reject =
            Reject { field: wrong.field, rule: wrong.rule.map(str::to_owned), error: wrong.error, ..row };
        self.held.rejects.push(reject);
        Ok(())
    }

    /// Returns a plain row as it came, and a change without the hidden columns.
    fn rejected_row(&mut self, line: &Line) -> Reject {
        let whole = Reject::new(line.number, line.bytes, line.length_bytes);
        if !self.cleaner.hidden.has_masks {
            return whole;
        }
        let redacted = match Row::parse(line.bytes) {
            Ok(row) if !row.is_message() && message::change::read(line.bytes).is_none() => return whole,
            Err(_) if !may_be_change(line.bytes) => return whole,
            Ok(mut row) if self.cleaner.prepare_redaction(&row) => {
                self.redactor.clean(&mut row).ok().map(|_| row.json())
            }
            _ => None,
        };
        let row = redacted.and_then(|json| serde_json::value::RawValue::from_string(json).ok());
        Reject { row, row_text: None, row_b64: None, ..whole }
    }
}

/// Whether a broken line, or its beginning, has a field of a change record.
fn may_be_change(line: &[u8]) -> bool {
    let text = String::from_utf8_lossy(line);
    ["\"before", "\"after", "\"row_change"].iter().any(|name| text.contains(name))
}

//! Validates and counts the rows of one load, and streams them to the server with COPY.

use std::collections::BTreeSet;

use cli::{Error, RejectWriter};
use database::load::{CopyIn, Session, Target};
use message::change::{PlainRowGuard, UnexpectedChangeRecord};
use ndjson::Line;
use process::StopSignal;
use records::RowError;

use super::loader::{LoadIdentity, Loader, with_db_context};
use super::row::RowEncoder;
use super::sql::Statements;

/// The buffer size at which COPY data is sent.
const COPY_CHUNK_BYTES: usize = 256 << 10;

/// Encodes the rows of one load and sends them with COPY.
pub(super) struct RowCopier<'a> {
    session: &'a Session,
    target: &'a Target,
    key_columns: &'a [String],
    ledger: &'a str,
    /// Whether bad rows are rejected instead of ending the run.
    allows_rejects: bool,
    /// The reject file; `None` during a plan.
    rejects: &'a mut Option<RejectWriter>,
    stop: &'a StopSignal,
    context: String,
    /// False during a plan, which only validates the rows.
    should_send: bool,
    pub(super) is_staged: bool,
    /// The statements of the load. `None` until the first row has determined the columns.
    pub(super) sql: Option<Statements>,
    encoder: Option<RowEncoder>,
    copy: Option<CopyIn<'a>>,
    buffer: Vec<u8>,
    pub(super) rows: u64,
    pub(super) rejected: u64,
    line_map: LineMap,
    /// The table's columns, to tell a change record from a bad row.
    plain_fields: PlainRowGuard,
}

/// The row counts and statements of a completed COPY, from which the load is verified and merged.
pub(super) struct CopySummary {
    /// The input fields that were skipped, because their columns are generated.
    pub(super) skipped_fields: Vec<String>,
    pub(super) sql: Option<Statements>,
    pub(super) is_staged: bool,
    pub(super) rows: u64,
    pub(super) sent_rows: u64,
    pub(super) copied_rows: u64,
    pub(super) rejected: u64,
}

impl<'a> RowCopier<'a> {
    pub(super) fn new(loader: &'a mut Loader, identity: &LoadIdentity, should_send: bool) -> Self {
        Self {
            context: format!("loading {} into {}", identity.source, loader.table_name()),
            // A staging table is needed for a merge, and for rows that may turn out to be loaded already.
            is_staged: !loader.key_columns.is_empty() || identity.id.is_none(),
            plain_fields: loader.target.columns.iter().map(|column| column.name.as_str()).collect(),
            session: &loader.session,
            target: &loader.target,
            key_columns: loader.key_columns,
            ledger: loader.ledger,
            allows_rejects: loader.reject_args.is_enabled(),
            rejects: &mut loader.rejects,
            stop: loader.stop,
            should_send,
            sql: None,
            encoder: None,
            copy: None,
            buffer: Vec::with_capacity(COPY_CHUNK_BYTES + (64 << 10)),
            rows: 0,
            rejected: 0,
            line_map: LineMap::default(),
        }
    }

    pub(super) fn push_line(&mut self, line: &Line) -> cli::Result<()> {
        self.rows += 1;
        if line.is_too_long() {
            return self.reject(line, RowError::whole_row("longer than 16 MiB"));
        }
        if self.encoder.is_none()
            && let Err(error) = self.start_copy(line.bytes)?
        {
            return self.reject(line, error);
        }
        let Some(encoder) = &mut self.encoder else { return Ok(()) };
        let row_start = self.buffer.len();
        match encoder.write(line.bytes, &mut self.buffer) {
            Ok(()) if !self.should_send => self.buffer.truncate(row_start),
            Ok(()) => {
                self.line_map.record(self.rows - self.rejected, line.number);
                if !self.key_columns.is_empty() {
                    self.buffer.push(b'\t');
                    self.buffer.extend_from_slice(line.number.to_string().as_bytes());
                    self.buffer.push(b'\t');
                    encoder.write_missing_columns(&mut self.buffer);
                    self.buffer.push(b'\t');
                    encoder.write_original(line.bytes, &mut self.buffer);
                }
                self.buffer.push(b'\n');
                if self.buffer.len() >= COPY_CHUNK_BYTES {
                    self.send_buffer()?;
                }
            }
            Err(error) => {
                self.buffer.truncate(row_start);
                return self.reject(line, error);
            }
        }
        Ok(())
    }

    /// Selects the columns and starts the COPY. In an append, a column with a default is loaded only if the
    /// first row has it. A merge selects all columns that are not generated, because its rows may have
    /// different fields.
    fn start_copy(&mut self, row: &[u8]) -> cli::Result<Result<(), RowError>> {
        let mut field_names = BTreeSet::new();
        if let Err(parse_error) = ndjson::for_each_field(row, |name, _| {
            field_names.insert(name.decode().into_owned());
        }) {
            return Ok(Err(RowError::whole_row(parse_error.to_string())));
        }
        let columns = self.target.columns.iter();
        let columns = columns.filter(|column| !column.is_generated);
        let is_merge = !self.key_columns.is_empty();
        let columns =
            columns.filter(|column| is_merge || !column.has_default || field_names.contains(&column.name));
        let columns: Vec<_> = columns.cloned().collect();
        if columns.is_empty() {
            return Err(Error::invalid(&self.context, "no field of the first row is a column"));
        }
        if let Some(key) =
            self.key_columns.iter().find(|key| !columns.iter().any(|column| column.name == **key))
        {
            return Err(Error::invalid(&self.context, format!("key {key}: the database computes it")));
        }
        let sql = Statements::new(self.target, self.ledger, columns, self.key_columns);
        if self.should_send {
            if self.is_staged {
                with_db_context(&self.context, self.session.execute(&sql.create_staging()))?;
            }
            self.copy = Some(with_db_context(&self.context, self.session.copy(&sql.copy(self.is_staged)))?);
        }
        let generated_columns = self.target.columns.iter().filter(|column| column.is_generated);
        let generated_columns = generated_columns.map(|column| column.name.clone()).collect();
        self.encoder = Some(RowEncoder::new(sql.columns().to_vec(), generated_columns, self.key_columns));
        self.sql = Some(sql);
        Ok(Ok(()))
    }

    fn reject(&mut self, line: &Line, error: RowError) -> cli::Result<()> {
        if let Err(not_plain) = self.plain_fields.check(line.bytes) {
            let context = format!("{}: line {}", self.context, line.number);
            return Err(Error::invalid(context, not_plain).hint(UnexpectedChangeRecord::HINT));
        }
        if self.allows_rejects {
            self.rejected += 1;
            return match self.rejects {
                Some(rejects) => {
                    rejects.write(&error.into_reject(line.number, line.bytes, line.length_bytes))
                }
                None => Ok(()),
            };
        }
        let location = match &error.field {
            Some(field) => format!("{}: line {}: {field}", self.context, line.number),
            None => format!("{}: line {}", self.context, line.number),
        };
        let hint = if error.rule == Some("column") {
            "ALTER TABLE … ADD COLUMN …, or --reject FILE puts such rows aside"
        } else {
            "--reject FILE keeps such rows and continues"
        };
        Err(Error::invalid(location, error.message).hint(hint))
    }

    fn send_buffer(&mut self) -> cli::Result<()> {
        if self.stop.is_requested() {
            return Err(Error::unavailable(&self.context, self.stop.reason()));
        }
        let Some(copy) = &mut self.copy else { return Ok(()) };
        let next_buffer = Vec::with_capacity(COPY_CHUNK_BYTES + (64 << 10));
        let send_result = copy.send(std::mem::replace(&mut self.buffer, next_buffer));
        send_result.map_err(|error| self.copy_error(error))
    }

    /// Returns the statements of the load, adjusted to the columns that the rows had. Must be called after
    /// the last row.
    pub(super) fn take_statements(&mut self) -> Option<Statements> {
        let mut sql = self.sql.take()?;
        if let Some(encoder) = self.encoder.as_ref().filter(|_| !self.key_columns.is_empty()) {
            sql.set_column_presence(&encoder.ever_present, &encoder.ever_missing);
        }
        Some(sql)
    }

    pub(super) fn finish(mut self) -> cli::Result<CopySummary> {
        if !self.buffer.is_empty() {
            self.send_buffer()?;
        }
        let copied_rows = match self.copy.take() {
            Some(copy) => copy.finish().map_err(|error| self.copy_error(error))?,
            None => 0,
        };
        let skipped_fields = self.encoder.as_ref().map(RowEncoder::skipped_fields).unwrap_or_default();
        Ok(CopySummary {
            skipped_fields,
            sql: self.take_statements(),
            is_staged: self.is_staged,
            rows: self.rows,
            sent_rows: self.rows - self.rejected,
            copied_rows,
            rejected: self.rejected,
        })
    }

    /// Converts a COPY error, translating the server's line number into the line of the input.
    fn copy_error(&self, error: database::Error) -> Error {
        let position = error.context.as_deref().and_then(parse_error_position);
        let context = match &position {
            Some((line, column)) => {
                let line = self.line_map.input_line(*line);
                let column = column.as_ref().map(|name| format!(": {name}")).unwrap_or_default();
                format!("{}: line {line}{column}", self.context)
            }
            None => self.context.clone(),
        };
        match with_db_context(&context, Err::<(), _>(error)) {
            Err(error) => error,
            Ok(()) => Error::invalid(context, ""),
        }
    }
}

/// Maps line numbers in the COPY stream to those in the input, which also counts empty and rejected lines.
/// Each entry is a COPY line, and the offset that applies from that line on.
#[derive(Debug, Default)]
struct LineMap(Vec<(u64, u64)>);

impl LineMap {
    /// Records that `copy_line` came from input line `line`.
    fn record(&mut self, copy_line: u64, line: u64) {
        let offset = line - copy_line;
        if self.0.last().map_or(0, |(_, offset)| *offset) != offset {
            self.0.push((copy_line, offset));
        }
    }

    /// Returns the input line from which a line of the COPY stream came.
    fn input_line(&self, copy_line: u64) -> u64 {
        let preceding_entries = self.0.partition_point(|(from, _)| *from <= copy_line);
        copy_line + preceding_entries.checked_sub(1).map_or(0, |index| self.0[index].1)
    }
}

/// Parses the line and column from an error context such as `COPY orders, line 3, column amount: "x"`.
fn parse_error_position(context: &str) -> Option<(u64, Option<String>)> {
    let after_line_label = &context[context.find(", line ")? + 7..];
    let digits = after_line_label.bytes().take_while(u8::is_ascii_digit).count();
    let line = after_line_label[..digits].parse().ok()?;
    let column = after_line_label[digits..].strip_prefix(", column ").map(|column_text| {
        let end = column_text
            .rfind(": \"")
            .or_else(|| column_text.find(": null input"))
            .unwrap_or(column_text.len());
        column_text[..end].to_owned()
    });
    Some((line, column))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn maps_copy_lines_to_input_lines() {
        let mut line_map = LineMap::default();
        for (copy_line, line) in [(1, 1), (2, 3), (3, 4), (4, 9)] {
            line_map.record(copy_line, line);
        }
        assert_eq!([1, 2, 3, 4].map(|copy_line| line_map.input_line(copy_line)), [1, 3, 4, 9]);
    }

    #[test]
    fn parses_the_position_in_a_copy_error() {
        assert_eq!(
            parse_error_position(r#"COPY orders, line 3, column amount: "x""#),
            Some((3, Some("amount".into())))
        );
        assert_eq!(parse_error_position("COPY orders, line 12"), Some((12, None)));
        assert_eq!(parse_error_position(r#"COPY a, line 1: "1	2""#), Some((1, None)));
        assert_eq!(parse_error_position("SQL statement"), None);
    }
}

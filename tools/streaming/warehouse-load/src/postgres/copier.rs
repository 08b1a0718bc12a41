//! Validates and counts the rows of one load, and streams them to the server with COPY.

use std::collections::BTreeSet;

use cli::Error;
use database::load::{CopyIn, Session, Target};
use kafka_options::rejects::SinkRejects;
use message::change::{Decoder, PlainRowGuard};
use ndjson::Line;
use process::StopSignal;
use records::RowError;
use row_options::InvalidRow;

use super::columns::{ColumnChange, Follower, apply_changes};
use super::loader::{LoadIdentity, Loader, with_db_context};
use super::row::RowEncoder;
use super::sql::Statements;

/// The buffer size at which COPY data is sent.
pub(super) const COPY_CHUNK_BYTES: usize = 256 << 10;

/// Encodes the rows of one load and sends them with COPY.
#[expect(clippy::struct_excessive_bools, reason = "independent settings")]
pub(super) struct RowCopier<'a> {
    session: &'a Session,
    target: &'a mut Target,
    follower: &'a mut Follower,
    key_columns: &'a [String],
    ledger: &'a str,
    rejects: &'a mut SinkRejects,
    stop: &'a StopSignal,
    context: String,
    /// False during a plan, which only validates the rows.
    should_send: bool,
    is_staged: bool,
    /// The statements of the load. `None` until the first row has determined the columns.
    sql: Option<Statements>,
    encoder: Option<RowEncoder>,
    copy: Option<CopyIn<'a>>,
    buffer: Vec<u8>,
    rows: u64,
    rejected: u64,
    /// The number of rows of the COPY statements before the current one. A change of columns starts a new one.
    copied_rows: u64,
    line_map: LineMap,
    /// The table's columns, to tell a change record from a bad row.
    plain_fields: PlainRowGuard,
    /// Whether the rows come from a database, whose values get substitutes where they must.
    is_from_database: bool,
    /// The columns in which a string is one of JSON.
    json_columns: &'a [String],
    /// Takes rows out of Kafka Connect's wrapper; `None` if the table has a column for its payload.
    decoder: Option<Decoder>,
    /// Whether the table has a column for the type of a record, and so stores messages as they are.
    stores_records: bool,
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
            is_from_database: loader.source_key.is_some() || loader.json_columns.is_some(),
            decoder: (!loader.takes_field("schema") || !loader.takes_field("payload")).then(Decoder::default),
            stores_records: loader.takes_field("record"),
            session: &loader.session,
            target: &mut loader.target,
            follower: &mut loader.follower,
            key_columns: &loader.key_columns,
            json_columns: loader.json_columns.as_deref().unwrap_or_default(),
            ledger: loader.ledger,
            rejects: &mut loader.rejects,
            stop: loader.stop,
            should_send,
            sql: None,
            encoder: None,
            copy: None,
            buffer: Vec::with_capacity(COPY_CHUNK_BYTES + (64 << 10)),
            rows: 0,
            rejected: 0,
            copied_rows: 0,
            line_map: LineMap::default(),
        }
    }

    /// Sends the rows to the staging table, even if they could go straight to the target.
    pub(super) fn stage(&mut self) {
        self.is_staged = true;
    }

    pub(super) fn push_line(&mut self, line: &Line) -> cli::Result<()> {
        self.rows += 1;
        if line.is_too_long() {
            return self.reject(line, RowError::whole_row("longer than 16 MiB"));
        }
        if let Some(InvalidRow { reason, text }) = InvalidRow::from_line(line.bytes) {
            let row = Line { bytes: text, length_bytes: text.len() as u64, ..*line };
            return self.reject(&row, RowError::whole_row(reason));
        }

        let value = if self.stores_records { None } else { super::lines::message_value(line.bytes) };
        let value = value.map_or(line.bytes, str::as_bytes);
        let payload = match self.decoder.as_mut().map_or(Ok(None), |decoder| decoder.plain_row(value)) {
            Ok(payload) => payload,
            Err(error) => return self.reject(line, RowError::whole_row(error.to_string())),
        };
        let row = &Line { bytes: payload.as_ref().map_or(value, String::as_bytes), ..*line };

        if self.encoder.is_none() {
            self.fit_table(row.bytes)?;
            if let Err(error) = self.start_copy(row.bytes)? {
                return self.reject(line, error);
            }
        }

        let mut result = self.write_row(row)?;
        if result.is_err() && self.fit_table(row.bytes)? {
            result = self.write_row(row)?;
        }
        if let Err(error) = result {
            return self.reject(line, error);
        }

        let substitutions = self.encoder.as_mut().map(|encoder| &mut encoder.substitutions);
        match substitutions.and_then(|substitutions| self.follower.note_substitutes(substitutions)) {
            Some(error) => reject(&self.context, self.rejects, line, error),
            None => Ok(()),
        }
    }

    /// Adds or widens the columns that a row needs, if the source declares types. Returns whether it did.
    fn fit_table(&mut self, row: &[u8]) -> cli::Result<bool> {
        // The fields of a change record must not become columns.
        let types = self.decoder.as_ref().map_or_default(Decoder::column_types);
        if self.follower.declared.is_none() && types.is_empty() || message::change::read(row).is_some() {
            return Ok(false);
        }

        let changes = self.follower.fit(self.target, self.key_columns, row, types);
        if changes.is_empty() {
            return Ok(false);
        }

        self.finish_copy()?;
        self.follower.alter(
            self.should_send.then_some(self.session),
            self.target,
            self.key_columns,
            &changes,
        )?;

        let (Some(sql), Some(encoder)) = (&mut self.sql, &mut self.encoder) else { return Ok(true) };
        let mut columns = sql.columns().to_vec();
        apply_changes(&mut columns, &changes);

        let is_loaded =
            |change: &&ColumnChange| columns.iter().any(|column| column.name == change.column().name);
        if self.should_send && self.is_staged {
            for change in changes.iter().filter(is_loaded) {
                with_db_context(
                    &self.context,
                    self.session.execute(&Statements::alter_staging(&change.action())),
                )?;
            }
        }

        encoder.set_columns(columns.clone());
        sql.set_columns(columns);
        if self.should_send {
            self.copy = Some(with_db_context(&self.context, self.session.copy(&sql.copy(self.is_staged)))?);
        }
        Ok(true)
    }

    fn write_row(&mut self, line: &Line) -> cli::Result<Result<(), RowError>> {
        let Some(encoder) = &mut self.encoder else { return Ok(Ok(())) };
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
                encoder.substitutions.clear();
                return Ok(Err(error));
            }
        }

        Ok(Ok(()))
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
        if self.target.columns.is_empty() {
            let reason =
                "no table can be created for this row: it lacks the key, or a name is empty or too long";
            return Ok(Err(RowError::whole_row(reason)));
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
        let encoder = RowEncoder::new(sql.columns().to_vec(), generated_columns, self.key_columns)
            .with_json_strings(self.json_columns);
        self.encoder =
            Some(if self.is_from_database { encoder.with_substitutes(Vec::new()) } else { encoder });
        self.sql = Some(sql);
        Ok(Ok(()))
    }

    fn reject(&mut self, line: &Line, error: RowError) -> cli::Result<()> {
        if self.plain_fields.check(line.bytes).is_err() {
            let context = format!("{}: line {}", self.context, line.number);
            return Err(Error::invalid(
                context,
                "this is a change record, but the load began with a plain row",
            )
            .hint("load rows and changes in separate runs"));
        }
        self.rejected += 1;
        reject(&self.context, self.rejects, line, error)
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
    fn take_statements(&mut self) -> Option<Statements> {
        let mut sql = self.sql.take()?;
        // If all rows were rejected, none has had a column.
        if let Some(encoder) = &self.encoder
            && !self.key_columns.is_empty()
            && self.rows > self.rejected
        {
            sql.set_column_presence(&encoder.ever_present, &encoder.ever_missing);
        }
        Some(sql)
    }

    fn finish_copy(&mut self) -> cli::Result<()> {
        if !self.buffer.is_empty() {
            self.send_buffer()?;
        }
        if let Some(copy) = self.copy.take() {
            self.copied_rows += copy.finish().map_err(|error| self.copy_error(error))?;
        }
        Ok(())
    }

    pub(super) fn finish(mut self) -> cli::Result<CopySummary> {
        self.finish_copy()?;
        let skipped_fields = self.encoder.as_ref().map_or_default(RowEncoder::skipped_fields);
        Ok(CopySummary {
            skipped_fields,
            sql: self.take_statements(),
            is_staged: self.is_staged,
            rows: self.rows,
            sent_rows: self.rows - self.rejected,
            copied_rows: self.copied_rows,
            rejected: self.rejected,
        })
    }

    /// Converts a COPY error, translating the server's line number into the line of the input.
    fn copy_error(&self, error: database::Error) -> Error {
        let position = error.context.as_deref().and_then(parse_error_position);
        let context = match &position {
            Some((line, column)) => {
                let line = self.line_map.input_line(self.copied_rows + line);
                let column = column.as_ref().map_or_default(|name| format!(": {name}"));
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

/// Keeps a bad row, or the original of one with a substitute. Fails unless rejects are enabled.
pub(super) fn reject(
    context: &str,
    rejects: &mut SinkRejects,
    line: &Line,
    error: RowError,
) -> cli::Result<()> {
    if rejects.is_enabled() {
        return rejects.write(&error.into_reject(line.number, line.bytes, line.length_bytes));
    }

    let location = match &error.field {
        Some(field) => format!("{context}: line {}: {field}", line.number),
        None => format!("{context}: line {}", line.number),
    };
    let hint = if error.rule == Some("column") {
        "ALTER TABLE … ADD COLUMN …, or --reject FILE puts such rows aside"
    } else if error.rule == Some("substitute") {
        "--reject FILE keeps the original row, and loads the substitute"
    } else {
        "--reject FILE keeps such rows and continues"
    };
    Err(Error::invalid(location, error.message).hint(hint))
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

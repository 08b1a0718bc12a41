//! Writes the rows and the ordered changes of a captured table, inside an open transaction.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use capture_stream::{Change, Rejected};
use change_merge::copy_columns;
use database::Result;
use database::load::{Column, Session, quote_literal};
use message::change::{RowChange, SnapshotRow};
use message::json_null;
use records::RowError;
use streaming_records::SourceColumns;

use super::{name_list, quote_column};
use crate::postgres::columns::source_columns;
use crate::postgres::row::RowEncoder;

/// The number of keys in one DELETE.
const KEYS_PER_STATEMENT: usize = 2000;

/// The index of a row among the input, and its fields in the text format of COPY.
type Row = (usize, Vec<u8>);

pub(super) struct RowWriter<'a> {
    session: &'a Session,
    topic: &'a str,
    /// The quoted name of the table.
    table: String,
    key: &'a [String],
    columns: Vec<Column>,
    /// The index of each key column.
    key_indices: Vec<usize>,
    encoder: RowEncoder,
    /// The last row of each changed key, which is a list of SQL values; `None` if it is deleted.
    pending: HashMap<String, Option<Row>>,
    appended: Vec<Row>,
    rejected: Rejected,
    /// The column and the reason of a substitute, by the index of its row.
    substituted: BTreeMap<usize, (String, &'static str)>,
}

fn fields(row: &[u8]) -> Vec<&[u8]> {
    row.split(|byte| *byte == b'\t').collect()
}

/// Converts a field that the encoder has written to an SQL value.
fn sql_value(field: &[u8], column: &Column) -> String {
    let unescape = |part: &str| part.replace("\\n", "\n").replace("\\r", "\r").replace("\\t", "\t");
    let text = String::from_utf8_lossy(field).split("\\\\").map(unescape).collect::<Vec<_>>().join("\\");
    format!("{}::{}", if field == b"\\N" { "NULL".to_owned() } else { quote_literal(&text) }, column.sql_type)
}

impl<'a> RowWriter<'a> {
    pub(super) fn new(
        session: &'a Session,
        topic: &'a str,
        table: String,
        source: &'a SourceColumns,
    ) -> Self {
        let columns = source_columns(source);
        let key = &source.key;
        let key_indices =
            key.iter().filter_map(|name| source.names().position(|other| other == name)).collect();
        let encoder = RowEncoder::new(columns.clone(), Vec::new(), key)
            .with_substitutes(key.clone())
            .with_json_strings(&source.names().cloned().collect::<Vec<_>>());

        Self {
            session,
            topic,
            table,
            key,
            columns,
            key_indices,
            encoder,
            pending: HashMap::new(),
            appended: Vec::new(),
            rejected: Vec::new(),
            substituted: BTreeMap::new(),
        }
    }

    pub(super) fn append(mut self, rows: &[SnapshotRow]) -> Result<Rejected> {
        let encode = |(index, row): (usize, &SnapshotRow)| {
            let marked = json_null::mark(row.json, &row.json_nulls);
            self.encode(index, marked.as_deref().unwrap_or(row.json))
        };
        let rows: Vec<_> = rows.iter().enumerate().filter_map(encode).collect();
        self.copy(&rows)?;
        Ok(self.finish())
    }

    pub(super) fn apply(mut self, changes: &[Change]) -> Result<Rejected> {
        for (index, change) in changes.iter().enumerate() {
            if let Change::Row(change) = change {
                self.push(index, change)?;
            } else {
                // A truncate also removes the rows that are not written yet.
                self.pending.clear();
                self.appended.clear();
                self.session.execute(&format!("DELETE FROM {}", self.table))?;
            }
        }

        self.flush()?;
        Ok(self.finish())
    }

    /// A row with a substitute is in the table, but counts as rejected too.
    fn finish(mut self) -> Rejected {
        let warnings: BTreeSet<_> = self.substituted.values().collect();
        for (column, reason) in &warnings {
            cli::warn(format!("{}: {column}: {reason}", self.topic));
        }
        for (index, _) in &self.rejected {
            _ = self.substituted.remove(index);
        }
        for (index, (column, reason)) in self.substituted {
            let message = format!("the copy has a substitute: {reason}");
            self.rejected.push((index, RowError { rule: Some("column"), field: Some(column), message }));
        }

        self.rejected
    }

    /// Encodes a row, and notes its substitutes. If it is invalid, records it as rejected and returns `None`.
    fn encode(&mut self, index: usize, json: &str) -> Option<Row> {
        let mut text = Vec::with_capacity(json.len());
        let written = self.encoder.write(json.as_bytes(), &mut text);
        self.substituted.extend(
            std::mem::take(&mut self.encoder.substitutions).into_iter().map(|substitute| (index, substitute)),
        );
        if let Err(error) = written {
            self.rejected.push((index, error));
            return None;
        }
        Some((index, text))
    }

    fn key_of(&self, (_, text): &Row) -> String {
        let fields = fields(text);
        self.key_indices
            .iter()
            .map(|index| sql_value(fields[*index], &self.columns[*index]))
            .collect::<Vec<_>>()
            .join(", ")
    }

    /// Returns the key that a change replaces or inserts, and the new row. Returns `None` if the change is rejected.
    fn encode_change(
        &mut self,
        index: usize,
        RowChange { before, after, unchanged, json_nulls, .. }: &RowChange,
    ) -> Option<(String, Option<Row>)> {
        let marked = after.as_deref().and_then(|after| json_null::mark(after, json_nulls));
        let row = match (marked.as_deref().or(after.as_deref()), before) {
            // A long key that has not changed is only in the old row.
            (Some(after), Some(before)) if !unchanged.is_empty() => {
                Some(self.encode(index, &copy_columns(after, before, unchanged))?)
            }
            (Some(after), _) => Some(self.encode(index, after)?),
            (None, _) => None,
        };

        let old_row = match before {
            Some(before) => Some(self.encode(index, &copy_columns("{}", before, self.key))?),
            None => None,
        };
        Some((self.key_of(old_row.as_ref().or(row.as_ref())?), row))
    }

    fn push(&mut self, index: usize, change: &RowChange) -> Result<()> {
        let Some((old_key, row)) = self.encode_change(index, change) else { return Ok(()) };
        if self.key.is_empty() {
            // Without a key, a query only adds results.
            self.appended.extend(row);
            return Ok(());
        }

        if !change.unchanged.is_empty()
            && let Some(row) = row.as_ref()
        {
            if self.pending.contains_key(&old_key) || self.pending.contains_key(&self.key_of(row)) {
                self.flush()?;
            }
            return self.update(&old_key, row, &change.unchanged);
        }

        self.pending.insert(old_key, None);
        if let Some(row) = row {
            self.pending.insert(self.key_of(&row), Some(row));
        }
        Ok(())
    }

    /// Applies an update that omits long values, which stay in the table.
    fn update(&mut self, old_key: &str, (index, text): &Row, unchanged: &[String]) -> Result<()> {
        let sent = self
            .columns
            .iter()
            .zip(fields(text))
            .filter(|(column, _)| !unchanged.contains(&column.name) || self.key.contains(&column.name));
        let values: Vec<_> = sent
            .map(|(column, field)| format!("{} = {}", quote_column(&column.name), sql_value(field, column)))
            .collect();
        let sql = format!(
            "UPDATE {} SET {} WHERE ({}) = ({old_key})",
            self.table,
            values.join(", "),
            name_list(self.key)
        );

        let reason = match self.attempt(|| self.session.execute(&sql))? {
            Ok(0) => "the update omits long values, and their row is missing".to_owned(),
            Ok(_) => return Ok(()),
            Err(reason) => reason,
        };
        self.rejected.push((*index, RowError::whole_row(reason)));
        Ok(())
    }

    fn flush(&mut self) -> Result<()> {
        let (keys, rows): (Vec<_>, Vec<_>) = std::mem::take(&mut self.pending).into_iter().unzip();
        for keys in keys.chunks(KEYS_PER_STATEMENT) {
            self.session.execute(&format!(
                "DELETE FROM {} WHERE ({}) IN (VALUES ({}))",
                self.table,
                name_list(self.key),
                keys.join("), (")
            ))?;
        }

        let appended = std::mem::take(&mut self.appended);
        self.copy(&rows.into_iter().flatten().chain(appended).collect::<Vec<_>>())
    }

    /// Inserts rows. Those that the server refuses are found by bisection.
    fn copy(&mut self, rows: &[Row]) -> Result<()> {
        if rows.is_empty() {
            return Ok(());
        }

        let copied = self.attempt(|| {
            let names = name_list(self.columns.iter().map(|column| &column.name));
            let mut copy = self.session.copy(&format!("COPY {} ({names}) FROM STDIN", self.table))?;
            for chunk in rows.chunks(1000) {
                copy.send(
                    chunk.iter().flat_map(|(_, text)| [text, &b"\n"[..]]).collect::<Vec<_>>().concat(),
                )?;
            }
            copy.finish()
        })?;

        match (copied, rows) {
            (Ok(_), _) => {}
            (Err(reason), [(index, _)]) => self.rejected.push((*index, RowError::whole_row(reason))),
            (Err(_), _) => rows.chunks(rows.len().div_ceil(2)).try_for_each(|half| self.copy(half))?,
        }
        Ok(())
    }

    /// Runs a statement, and reverts it if the server refuses one of its rows. The inner error says why.
    fn attempt(&self, statement: impl FnOnce() -> Result<u64>) -> Result<std::result::Result<u64, String>> {
        self.session.execute("SAVEPOINT attempt")?;
        match statement() {
            Ok(count) => self.session.execute("RELEASE attempt").map(|_| Ok(count)),
            Err(error) if error.is_bad_row => {
                self.session.execute("ROLLBACK TO attempt; RELEASE attempt").map(|_| Err(error.message))
            }
            Err(error) => Err(error),
        }
    }
}

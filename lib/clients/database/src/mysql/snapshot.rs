//! Starts the first snapshot of change capture, and finds the binlog position that matches it.
//!
//! `MariaDB` and Percona Server report that position. For `MySQL`, the first of these that the user may do is used:
//!
//! 1. Lock the table while the snapshot starts.
//! 2. Take no lock, and correct the rows that changed while the snapshot started ([`Corrections`]).
//! 3. Take the global read lock, which RDS and other hosted services deny.

use std::collections::BTreeMap;

use super::connection::{Connection, quote_identifier};
use super::gaps;
use super::gtid::GtidSet;
use super::position::{BinlogPosition, current_position};
use super::resume::ServerInfo;
use crate::{Batch, Error, Result};

const START_TRANSACTION: &str = "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY";

/// The place of a snapshot in the binlog.
pub(super) enum Bounds {
    /// The snapshot has exactly the table's changes before this position, which are these transactions.
    Exact(BinlogPosition, Option<GtidSet>),
    /// The snapshot has at least these transactions, and at most those before this position.
    Between(GtidSet, BinlogPosition),
}

pub(super) struct SnapshotRequest<'a> {
    pub(super) server: &'a ServerInfo,
    pub(super) schema: &'a str,
    pub(super) table: &'a str,
    pub(super) is_transactional: bool,
    /// Whether the selected columns include a key by which rows can be corrected.
    pub(super) has_key: bool,
}

impl SnapshotRequest<'_> {
    /// Starts the snapshot on `reader`. `control` holds the locks, which starting a transaction would release.
    pub(super) fn start(&self, reader: &mut Connection, control: &mut Connection) -> Result<Bounds> {
        let lock_table =
            format!("LOCK TABLES {}.{} READ", quote_identifier(self.schema), quote_identifier(self.table));
        if !self.is_transactional {
            // Without transactions, the rows are consistent only while writers are locked out.
            reader.execute(&lock_table)?;
            return self.current_bounds(reader);
        }
        reader.execute("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ")?;
        if let Some(bounds) = self.start_with_reported_position(reader)? {
            return Ok(bounds);
        }
        if let Some(bounds) = self.start_with_lock(&lock_table, reader, control)? {
            return Ok(bounds);
        }
        // A GTID is listed after its commit, and a commit follows its write to the binlog.
        if let Some(executed) = self.server.executed_gtids(control)?.filter(|_| self.has_key) {
            reader.execute(START_TRANSACTION)?;
            return Ok(Bounds::Between(executed, current_position(control)?));
        }
        self.start_with_lock("FLUSH TABLES WITH READ LOCK", reader, control)?.ok_or_else(|| {
            Error::invalid("the first snapshot needs the privilege LOCK TABLES, or gtid_mode=ON and a key among the columns")
                .with_code("auth")
                .with_hint(format!("GRANT LOCK TABLES ON {}.* to this user", quote_identifier(self.schema)))
        })
    }

    fn start_with_reported_position(&self, reader: &mut Connection) -> Result<Option<Bounds>> {
        reader.execute(START_TRANSACTION)?;
        let status = reader.query_rows("SHOW STATUS LIKE 'binlog_snapshot_%'")?;
        let value = |name: &str| {
            let row =
                status.iter().find(|row| row[0].as_deref().is_some_and(|n| n.eq_ignore_ascii_case(name)));
            row.and_then(|row| row[1].as_deref()).filter(|value| !value.is_empty())
        };
        let offset = value("binlog_snapshot_position").and_then(|text| text.parse().ok());
        let Some((file, offset)) = value("binlog_snapshot_file").zip(offset) else {
            return reader.execute("ROLLBACK").map(|()| None);
        };
        let position = BinlogPosition { file: file.to_owned(), offset };
        let gtids = self.server.parse_gtids(value("binlog_snapshot_gtid_executed"));
        let gtids = gtids.or_else(|| self.server.gtids_before(reader, &position));
        Ok(Some(Bounds::Exact(position, gtids)))
    }

    /// Starts the snapshot while `lock` holds writers off. Returns `None` if the user may not take that lock.
    fn start_with_lock(
        &self,
        lock: &str,
        reader: &mut Connection,
        control: &mut Connection,
    ) -> Result<Option<Bounds>> {
        match control.execute(lock) {
            Err(error) if error.code == Some("auth") => return Ok(None),
            result => result?,
        }
        reader.execute(START_TRANSACTION)?;
        let bounds = self.current_bounds(control)?;
        control.execute("UNLOCK TABLES")?;
        Ok(Some(bounds))
    }

    /// Queries the end of the binlog, while the table cannot change.
    pub(super) fn current_bounds(&self, connection: &mut Connection) -> Result<Bounds> {
        let position = current_position(connection)?;
        let executed = gaps::binlog_status(connection)?.into_iter().nth(4).flatten();
        let gtids = self.server.parse_gtids(executed.as_deref());
        let gtids = gtids.or_else(|| self.server.gtids_before(connection, &position));
        Ok(Bounds::Exact(position, gtids))
    }
}

/// The rows that changed while a snapshot without a lock started.
///
/// The snapshot has some of those changes. The binlog has all of them, with complete rows. Replacing each changed
/// row by its last version gives the table exactly as it was at the end of those changes.
#[derive(Debug, Default)]
pub(super) struct Corrections {
    key_columns: Vec<String>,
    /// The last version of each changed row, by key; `None` if it was deleted.
    rows: BTreeMap<String, Option<String>>,
}

impl Corrections {
    pub(super) fn new(key_columns: Vec<String>) -> Self {
        Self { key_columns, rows: BTreeMap::new() }
    }

    pub(super) fn record(&mut self, changes: &Batch) -> Result<()> {
        for line in changes.lines.split_inclusive(|byte| *byte == b'\n') {
            let (mut before, mut after) = (None, None);
            let visited = ndjson::for_each_field(line.trim_ascii_end(), |name, value| {
                match (name.as_plain_str(), value) {
                    (Some("before"), ndjson::Value::Object(row)) => before = Some(row),
                    (Some("after"), ndjson::Value::Object(row)) => after = Some(row),
                    _ => {}
                }
            });
            visited.map_err(|error| Error::invalid(error.to_string()))?;
            if before.is_none() && after.is_none() {
                return Err(Error::unavailable("the table was truncated while its snapshot started"));
            }
            if let Some(row) = before {
                self.rows.insert(self.key(row.as_bytes())?, None);
            }
            if let Some(row) = after {
                self.rows.insert(self.key(row.as_bytes())?, Some(row.to_owned()));
            }
        }
        Ok(())
    }

    /// Removes the changed rows from a batch of the snapshot. The last batch gets their last versions.
    pub(super) fn apply(&self, snapshot: &mut Batch, is_last: bool) -> Result<()> {
        if self.rows.is_empty() {
            return Ok(());
        }
        let lines = std::mem::take(&mut snapshot.lines);
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            if self.rows.contains_key(&self.key(line.trim_ascii_end())?) {
                snapshot.rows -= 1;
            } else {
                snapshot.lines.extend_from_slice(line);
            }
        }
        for row in self.rows.values().flatten().filter(|_| is_last) {
            snapshot.lines.extend_from_slice(row.as_bytes());
            snapshot.lines.push(b'\n');
            snapshot.rows += 1;
        }
        Ok(())
    }

    fn key(&self, row: &[u8]) -> Result<String> {
        let mut parts = vec![""; self.key_columns.len()];
        let visited = ndjson::for_each_field(row, |name, value| {
            let name = name.decode();
            if let Some(index) = self.key_columns.iter().position(|column| *column == name) {
                parts[index] = crate::json::source_text(value);
            }
        });
        visited.map_err(|error| Error::invalid(error.to_string()))?;
        Ok(parts.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(lines: &[&str]) -> Batch {
        let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
        Batch { lines: text.into_bytes(), rows: lines.len() as u64, ..Batch::default() }
    }

    #[test]
    fn the_result_is_the_same_whichever_changes_the_snapshot_saw() {
        let (a0, a1, b, c, d) = (
            r#"{"n":0,"id":1}"#,
            r#"{"n":1,"id":1}"#,
            r#"{"n":0,"id":2}"#,
            r#"{"n":0,"id":3}"#,
            r#"{"n":0,"id":4}"#,
        );
        let change =
            |before: &str, after: &str| format!(r#"{{"before":{before},"after":{after},"src":{{}}}}"#);
        let mut corrections = Corrections::new(vec!["id".into()]);
        corrections
            .record(&batch(&[&change(a0, a1), &change(b, c), &change("null", b), &change(c, "null")]))
            .unwrap();
        for seen in [&[a0, b, d][..], &[a1, b, d], &[a1, c, d], &[a1, b, c, d]] {
            let (mut first, mut last) = (batch(&seen[..1]), batch(&seen[1..]));
            corrections.apply(&mut first, false).unwrap();
            corrections.apply(&mut last, true).unwrap();
            assert_eq!((first.rows, last.rows, last.lines), (0, 3, batch(&[d, a1, b]).lines), "{seen:?}");
        }
        assert!(
            corrections.record(&batch(&[&change("null", "null")])).is_err(),
            "a truncate cannot be corrected"
        );
    }
}

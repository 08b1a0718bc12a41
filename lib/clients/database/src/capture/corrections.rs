//! Makes a snapshot exact that has only some of the changes that were committed while it started.
//!
//! The log has all of those changes, with complete rows. Replacing each changed row by its last version gives the
//! table as it was at the end of them.

use std::collections::BTreeMap;

use crate::{Batch, Error, Result};

#[derive(Debug, Default)]
pub(super) struct Corrections {
    key_columns: Vec<String>,
    /// The last version of each changed row, by key; `None` if it was deleted.
    rows: BTreeMap<String, Option<Row>>,
}

#[derive(Debug)]
struct Row {
    json: String,
    json_nulls: Vec<String>,
}

impl Corrections {
    pub(super) fn new(key_columns: Vec<String>) -> Self {
        Self { key_columns, rows: BTreeMap::new() }
    }

    pub(super) fn record(&mut self, changes: &[u8]) -> Result<()> {
        for line in changes.split_inclusive(|byte| *byte == b'\n') {
            let mut before = None;
            let mut after = None;
            let mut json_nulls = "[]";
            let visited = ndjson::for_each_field(line.trim_ascii_end(), |name, value| {
                match (name.as_plain_str(), value) {
                    (Some("before"), ndjson::Value::Object(row)) => before = Some(row),
                    (Some("after"), ndjson::Value::Object(row)) => after = Some(row),
                    (Some("json_nulls"), ndjson::Value::Array(names)) => json_nulls = names,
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
                let json_nulls =
                    serde_json::from_str(json_nulls).map_err(|error| Error::invalid(error.to_string()))?;
                self.rows.insert(self.key(row.as_bytes())?, Some(Row { json: row.to_owned(), json_nulls }));
            }
        }

        Ok(())
    }

    /// Removes the changed rows from a batch of the snapshot. The last batch gets their last versions.
    pub(super) fn apply(&self, snapshot: &mut Batch, is_last: bool) -> Result<()> {
        if self.rows.is_empty() {
            return Ok(());
        }

        let mut corrected = Batch::default();
        for (index, line) in snapshot.lines.split_inclusive(|byte| *byte == b'\n').enumerate() {
            if !self.rows.contains_key(&self.key(line.trim_ascii_end())?) {
                corrected.lines.extend_from_slice(line);
                corrected.add_row(snapshot.json_nulls_of(index).to_vec());
            }
        }
        if is_last {
            for row in self.rows.values().flatten() {
                corrected.lines.extend_from_slice(row.json.as_bytes());
                corrected.lines.push(b'\n');
                corrected.add_row(row.json_nulls.clone());
            }
        }

        snapshot.lines = corrected.lines;
        snapshot.rows = corrected.rows;
        snapshot.json_nulls = corrected.json_nulls;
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
        let a0 = r#"{"n":0,"id":1}"#;
        let a1 = r#"{"n":1,"id":1}"#;
        let b = r#"{"n":0,"id":2}"#;
        let c = r#"{"n":0,"id":3}"#;
        let d = r#"{"n":0,"id":4}"#;
        let change =
            |before: &str, after: &str| format!(r#"{{"before":{before},"after":{after},"src":{{}}}}"#);
        let mut corrections = Corrections::new(vec!["id".into()]);
        corrections
            .record(&batch(&[&change(a0, a1), &change(b, c), &change("null", b), &change(c, "null")]).lines)
            .unwrap();

        for seen in [&[a0, b, d][..], &[a1, b, d], &[a1, c, d], &[a1, b, c, d]] {
            let mut first = batch(&seen[..1]);
            let mut last = batch(&seen[1..]);
            corrections.apply(&mut first, false).unwrap();
            corrections.apply(&mut last, true).unwrap();
            assert_eq!((first.rows, last.rows, last.lines), (0, 3, batch(&[d, a1, b]).lines), "{seen:?}");
        }

        assert!(
            corrections.record(&batch(&[&change("null", "null")]).lines).is_err(),
            "a truncate cannot be corrected"
        );
    }
}

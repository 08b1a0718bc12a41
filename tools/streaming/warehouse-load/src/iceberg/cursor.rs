//! The position of a warehouse table in an Iceberg table, which is the name of its last load in the ledger.

use std::fmt;

use cli::Error;
use lake::iceberg::Bookmark;

use crate::changes::QueryRows;
use crate::ledger::{LEDGER_VERSION, unsupported_version};

const PREFIX: &str = "iceberg:";

/// A load of an Iceberg table. Its name is `iceberg:TOPIC/NUMBER/UUID/SEQUENCE/SNAPSHOT/SCHEMA/ROWS/REJECTS`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cursor {
    pub(crate) topic: String,
    /// The number of the load. It has a fixed width, so the last load has the greatest name.
    pub(crate) number: u64,
    pub(crate) bookmark: Bookmark,
    /// Whether a row was bad since all rows were last loaded.
    pub(crate) has_rejects: bool,
}

/// What the ledger has about one table and one topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LedgerState {
    pub(crate) last: Option<Cursor>,
    /// The number of the topic's commits that were loaded from a Parquet lake.
    pub(crate) parquet_loads: u64,
    /// Whether the Iceberg table of another topic was loaded into the table.
    pub(crate) has_other_topics: bool,
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Bookmark { table_uuid, snapshot_id, sequence_number, schema_id, rows } = &self.bookmark;
        let snapshot = snapshot_id.map_or_default(|id| id.to_string());
        let schema = schema_id.map_or_default(|id| id.to_string());

        write!(f, "{PREFIX}{}/{:012}/{table_uuid}", self.topic, self.number)?;
        write!(f, "/{sequence_number}/{snapshot}/{schema}/{rows}/{}", u8::from(self.has_rejects))
    }
}

impl Cursor {
    fn parse(name: &str) -> Option<Self> {
        let mut parts: Vec<_> = name.strip_prefix(PREFIX)?.rsplitn(8, '/').collect();
        parts.reverse();
        let [topic, number, table_uuid, sequence_number, snapshot, schema, rows, rejects] = parts[..] else {
            return None;
        };

        let bookmark = Bookmark {
            table_uuid: table_uuid.to_owned(),
            snapshot_id: snapshot.parse().ok(),
            sequence_number: sequence_number.parse().ok()?,
            schema_id: schema.parse().ok(),
            rows: rows.parse().ok()?,
        };
        Some(Self {
            topic: topic.to_owned(),
            number: number.parse().ok()?,
            bookmark,
            has_rejects: rejects == "1",
        })
    }
}

impl LedgerState {
    /// Returns the expression for the name of a topic's last load among some ledger rows; empty text if there is none.
    pub(crate) fn last_name(topic: &str, literal: fn(&str) -> String) -> String {
        let is_own = starts_with(&format!("{PREFIX}{topic}/"), literal);
        format!("COALESCE(MAX(CASE WHEN {is_own} THEN \"load_id\" END), '')")
    }

    /// Returns the query for [`Self::from_rows`]. `loads` selects a table's rows in the ledger, and `version` is their
    /// format version.
    pub(crate) fn query(topic: &str, loads: &str, version: &str, literal: fn(&str) -> String) -> String {
        let count = |condition: String| format!("COUNT(CASE WHEN {condition} THEN 1 END)");
        let is_own = starts_with(&format!("{PREFIX}{topic}/"), literal);
        let parquet_loads = count(starts_with(&format!("lake:{topic}/"), literal));
        let other_loads = count(format!("{} AND NOT {is_own}", starts_with(PREFIX, literal)));

        let last_name = Self::last_name(topic, literal);
        format!("SELECT {last_name}, {parquet_loads}, {other_loads}, MAX({version}) FROM {loads}")
    }

    pub(crate) fn from_rows(rows: QueryRows) -> cli::Result<Self> {
        let mut values = rows.into_iter().flatten().map(Option::unwrap_or_default);
        let [last_name, parquet_loads, other_loads, version] =
            std::array::from_fn(|_| values.next().unwrap_or_default());

        if let Some(version) = version.parse().ok().filter(|version| *version > LEDGER_VERSION) {
            return Err(unsupported_version(version));
        }

        let last = Cursor::parse(&last_name);
        if last.is_none() && !last_name.is_empty() {
            return Err(Error::invalid(
                "reading the ledger",
                format!("{last_name} is not the name of a load"),
            ));
        }

        Ok(Self {
            last,
            parquet_loads: parquet_loads.parse().unwrap_or(0),
            has_other_topics: other_loads != "0",
        })
    }

    /// Whether the topic was ever loaded from a lake.
    pub(crate) fn has_loads(&self) -> bool {
        self.last.is_some() || self.parquet_loads > 0
    }
}

fn starts_with(prefix: &str, literal: fn(&str) -> String) -> String {
    format!("SUBSTRING(\"load_id\", 1, {}) = {}", prefix.chars().count(), literal(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_name_of_a_load_has_its_whole_position() {
        let name = "iceberg:shop.orders/000000000012/0b5e-77/31/8462658034257690646/2/1000/1";
        let bookmark = Bookmark {
            table_uuid: "0b5e-77".to_owned(),
            snapshot_id: Some(8_462_658_034_257_690_646),
            sequence_number: 31,
            schema_id: Some(2),
            rows: 1000,
        };
        let cursor = Cursor { topic: "shop.orders".to_owned(), number: 12, bookmark, has_rejects: true };

        assert_eq!(cursor.to_string(), name);
        assert_eq!(Cursor::parse(name), Some(cursor));
    }

    #[test]
    fn a_table_without_snapshots_has_a_position() {
        let cursor = Cursor::parse("iceberg:t/000000000001/u/0//0/0/0").unwrap();
        assert_eq!(cursor.bookmark.snapshot_id, None);
    }

    #[test]
    fn a_damaged_name_is_not_taken_for_an_empty_ledger() {
        let row = ["iceberg:t/7", "0", "0", "1"].map(|text| Some(text.to_owned()));
        assert!(LedgerState::from_rows(vec![row.into()]).is_err());
    }
}

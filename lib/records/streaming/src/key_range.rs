//! Parts of a table, by the first column of its key.

use serde::{Deserialize, Serialize};

use crate::SourceColumns;

/// A value of a type that has the same order in all databases and lakes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(untagged)]
pub enum KeyBound {
    /// An integer.
    Int(i64),
    /// A UUID, in lower case with hyphens.
    Uuid(String),
}

/// The rows whose value in a column is greater than `after`, and at most `until`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRange {
    /// The first column of the table's key.
    pub column: String,
    /// The end of the range before; `None` for the first one.
    pub after: Option<KeyBound>,
    /// The last value; `None` for the last range.
    pub until: Option<KeyBound>,
}

impl KeyBound {
    /// Parses a value of a row.
    pub fn from_json(json: &str) -> Option<Self> {
        json.parse()
            .ok()
            .map(Self::Int)
            .or_else(|| Some(Self::Uuid(json.strip_circumfix('"', '"')?.to_owned())))
    }
}

impl KeyRange {
    /// Returns the range of all rows, if the table can be divided. The order of text depends on a collation.
    pub fn whole(table: &SourceColumns) -> Option<Self> {
        let column = table.key.first()?;
        let is_uuid = table.logical_types.get(column).is_some_and(|logical| logical == "uuid");
        if is_uuid || table.type_of(column) == Some("int") {
            Some(Self { column: column.clone(), ..Self::default() })
        } else {
            None
        }
    }

    /// Returns the range of all rows after this one, if there can be any.
    pub fn rest(&self) -> Option<Self> {
        Some(Self { column: self.column.clone(), after: Some(self.until.clone()?), until: None })
    }

    /// Tells whether a value is before, in or after the range.
    pub fn locate(&self, value: &KeyBound) -> std::cmp::Ordering {
        let is_before = self.after.as_ref().is_some_and(|after| value <= after);
        let is_after = self.until.as_ref().is_some_and(|until| value > until);
        is_after.cmp(&is_before)
    }
}

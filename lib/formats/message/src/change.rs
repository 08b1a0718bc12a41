//! Reads change data capture (CDC) records: db-extract's `row_change` and the Debezium envelope.
//!
//! Either may be the value of a message, and a Debezium envelope may be the `payload` next to a `schema`.
//! [`read`] recognizes a record and borrows its rows as they are written. A sink that applies changes uses
//! [`Decoder`], which gives the same [`Event`] for either format, and for Debezium's flattened changes.
//!
//! ```
//! use message::change::{self, Op};
//!
//! let line = br#"{"payload":{"op":"d","before":{"id":7},"after":null,"source":{}}}"#;
//! let change = change::read(line).unwrap();
//! assert_eq!((change.op, change.path, change.row()), (Op::Delete, &["payload"][..], Some(r#"{"id":7}"#)));
//! assert!(change::read(br#"{"id":7,"op":"d"}"#).is_none());
//! ```

mod debezium;
mod decoder;
mod flattened;
mod position;

use std::sync::LazyLock;

use memchr::memmem::Finder;
use ndjson::{FieldSelector, PathError, Value};

pub use debezium::{decode_decimal, is_decimal, is_unavailable};
pub use decoder::{Decoder, Event, InvalidChange, RowChange, Truncate};
pub use flattened::{DELETED_FIELD, is_metadata_field};
pub use position::Position;

/// The top-level field names of the `row_change` and Debezium envelopes.
pub const ENVELOPE_FIELDS: [&str; 12] = [
    "record",
    "op",
    "before",
    "after",
    "unchanged",
    "json_nulls",
    "src",
    "source",
    "transaction",
    "ts_ms",
    "ts_us",
    "ts_ns",
];

/// The headers in which the insert and the delete of a key change name the other key.
const OLD_KEY_HEADER: &str = "__debezium.oldkey";
const NEW_KEY_HEADER: &str = "__debezium.newkey";

/// The operation of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Op {
    /// An insert (`c`), or a row of the initial snapshot (`r`).
    Insert,
    /// An update (`u`).
    Update,
    /// A delete (`d`).
    Delete,
    /// A truncate (`t`).
    Truncate,
    /// A logical decoding message of Debezium (`m`), which has no row.
    Message,
}

/// A change record, borrowed from its line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Change<'a> {
    /// Whether the change is an insert, update, delete, truncate or logical decoding message.
    pub op: Op,
    /// True for `row_change`, false for Debezium.
    pub is_native: bool,
    /// The field path from the root of the line to the `row_change` or Debezium envelope.
    pub path: &'static [&'static str],
    /// The row before the change; often only its key.
    pub before: Option<&'a str>,
    /// The row after the change.
    pub after: Option<&'a str>,
    /// The JSON array of [`Self::json_nulls`].
    json_nulls: Option<&'a str>,
}

impl<'a> Change<'a> {
    /// Returns the newest image of the row.
    pub fn row(&self) -> Option<&'a str> {
        self.after.or(self.before)
    }

    /// Returns the columns of `after` whose null is JSON's, and not SQL's.
    pub fn json_nulls(&self) -> Vec<String> {
        self.json_nulls.and_then(|names| serde_json::from_str(names).ok()).unwrap_or_default()
    }

    /// Returns the row after the change, as a snapshot has it.
    pub fn snapshot_row(&self) -> Option<SnapshotRow<'a>> {
        Some(SnapshotRow { json: self.after?, json_nulls: self.json_nulls() })
    }
}

/// A row of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotRow<'a> {
    /// The row as a JSON object.
    pub json: &'a str,
    /// The columns whose null is JSON's, and not SQL's.
    pub json_nulls: Vec<String>,
}

/// Returns whether a line is a message with Debezium's context headers, so that a plain row in it is a flattened change.
pub fn has_debezium_headers(line: &[u8]) -> bool {
    str::from_utf8(line).is_ok_and(|line| line.contains("[\"__debezium.context."))
}

/// Returns whether a line is a change record in an envelope. Most lines that are not need no parsing.
#[inline]
pub fn is_change(line: &[u8]) -> bool {
    static OP_FINDER: LazyLock<Finder> = LazyLock::new(|| Finder::new(b"\"op\""));
    OP_FINDER.find(line).is_some() && read(line).is_some()
}

/// Parses a change record. Returns `None` if the line is not one.
pub fn read(line: &[u8]) -> Option<Change<'_>> {
    let top_level_fields = ObjectFields::parse(line)?;
    if !top_level_fields.is_record("message") {
        return top_level_fields.parse_change(&[], &["payload"]);
    }
    ObjectFields::parse(as_object(top_level_fields.get("value"))?.as_bytes())?
        .parse_change(&["value"], &["value", "payload"])
}

/// Returns the old and the new message key of either half of a key change, as JSON without Kafka Connect's schema.
pub fn changed_keys(line: &[u8]) -> Option<[String; 2]> {
    let message = ObjectFields::parse(line)?;
    let own_key = || message.get("key").text().map(std::borrow::Cow::into_owned);
    let keys = match message.header(OLD_KEY_HEADER) {
        Some(old_key) => [old_key, own_key()?],
        None => [own_key()?, message.header(NEW_KEY_HEADER)?],
    };
    Some(keys.map(|key| {
        let wrapper = ObjectFields::parse(key.as_bytes()).filter(ObjectFields::has_connect_schema);
        wrapper.map_or(&*key, |wrapper| json_text(wrapper.get("payload"))).to_owned()
    }))
}

/// The top-level fields of a JSON object, in order.
struct ObjectFields<'a>(Vec<(&'a str, Value<'a>)>);

impl<'a> ObjectFields<'a> {
    fn parse(json: &'a [u8]) -> Option<Self> {
        let mut fields = Vec::new();
        ndjson::for_each_field(json, |name, value| {
            fields.push((name.as_plain_str().unwrap_or_default(), value));
        })
        .ok()?;
        Some(Self(fields))
    }

    fn get(&self, name: &str) -> Value<'a> {
        self.0.iter().rfind(|(other, _)| *other == name).map_or(Value::Missing, |(_, value)| *value)
    }

    /// Returns the fields of a nested object.
    fn object(&self, name: &str) -> Option<Self> {
        Self::parse(as_object(self.get(name))?.as_bytes())
    }

    /// Returns a field that is a non-negative integer, also if it is quoted.
    fn integer(&self, name: &str) -> Option<u64> {
        json_text(self.get(name)).trim_matches('"').parse().ok()
    }

    /// Returns a header of this message, if it is text.
    fn header(&self, name: &str) -> Option<String> {
        let headers: Vec<serde_json::Value> = serde_json::from_str(json_text(self.get("headers"))).ok()?;
        Some(headers.iter().find(|header| header[0] == name)?[1].as_str()?.to_owned())
    }

    fn is_record(&self, kind: &str) -> bool {
        self.get("record").text().as_deref() == Some(kind)
    }

    fn has_only(&self, names: &[&str]) -> bool {
        self.0.iter().all(|(name, _)| names.contains(name))
    }

    /// Whether this is the object in which Kafka Connect's `JsonConverter` puts a value next to its schema.
    fn has_connect_schema(&self) -> bool {
        let is_struct = |schema: Self| schema.get("type").text().as_deref() == Some("struct");
        self.0.len() == 2
            && matches!(self.get("payload"), Value::Object(_) | Value::Null)
            && (self.get("schema") == Value::Null || self.object("schema").is_some_and(is_struct))
    }

    /// Parses this object, or its Debezium `payload`, as a change envelope.
    fn parse_change(
        &self,
        envelope_path: &'static [&'static str],
        payload_path: &'static [&'static str],
    ) -> Option<Change<'a>> {
        match as_object(self.get("payload")) {
            Some(payload) if self.has_only(&["schema", "payload"]) => {
                Self::parse(payload.as_bytes())?.parse_envelope(payload_path)
            }
            _ => self.parse_envelope(envelope_path),
        }
    }

    fn parse_envelope(&self, path: &'static [&'static str]) -> Option<Change<'a>> {
        let op = match &*self.get("op").text()? {
            "c" | "r" => Op::Insert,
            "u" => Op::Update,
            "d" => Op::Delete,
            "t" => Op::Truncate,
            "m" => Op::Message,
            _ => return None,
        };

        let before = self.get("before");
        let after = self.get("after");
        let is_native = self.is_record("row_change");

        // An audit table may also have the columns op, before and after, but it has other columns too.
        let has_source = as_object(self.get("source")).is_some();
        let is_debezium = if before == Value::Missing && after == Value::Missing {
            has_source && matches!(op, Op::Truncate | Op::Message)
        } else {
            has_source || self.has_only(&ENVELOPE_FIELDS)
        };
        if is_native || is_debezium {
            Some(Change {
                op,
                is_native,
                path,
                before: as_object(before),
                after: as_object(after),
                json_nulls: if let Value::Array(names) = self.get("json_nulls") { Some(names) } else { None },
            })
        } else {
            None
        }
    }
}

/// Returns a value as JSON text; `null` if it is missing.
pub fn json_text(value: Value<'_>) -> &str {
    match value {
        Value::Missing | Value::Null => "null",
        Value::Bool(true) => "true",
        Value::Bool(false) => "false",
        Value::Text(text) => text.quoted(),
        Value::Number(json) | Value::Array(json) | Value::Object(json) => json,
    }
}

fn as_object(value: Value<'_>) -> Option<&str> {
    if let Value::Object(json) = value { Some(json) } else { None }
}

/// The error for a change record given to a command that expects plain rows. Holds the field path.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this is a change record, and {0} is inside its row; changes cannot be applied here")]
pub struct UnexpectedChangeRecord(pub String);

impl UnexpectedChangeRecord {
    /// The hint for this error.
    pub const HINT: &'static str = "read the table with mode incremental, or extract the rows and ignore deletes: \
        record-clean --rule 'jq: \".after // empty\"'";
}

/// Rejects change records for a command that reads fields from plain rows. In a change record those fields
/// are nested inside the row, so the command would see them as missing or null.
#[derive(Clone, Debug)]
pub struct PlainRowGuard {
    /// Each field path, with its slot in `selector`.
    paths: Vec<(String, usize)>,
    selector: FieldSelector,
    op_finder: Finder<'static>,
}

impl Default for PlainRowGuard {
    fn default() -> Self {
        Self { paths: Vec::new(), selector: FieldSelector::new(), op_finder: Finder::new(b"\"op\"") }
    }
}

/// Builds a guard from the names of top-level fields.
impl<'a> FromIterator<&'a str> for PlainRowGuard {
    fn from_iter<I: IntoIterator<Item = &'a str>>(names: I) -> Self {
        let mut guard = Self::default();
        for name in names {
            let pointer = format!("/{}", name.replace('~', "~0").replace('/', "~1"));
            guard.paths.extend(guard.selector.select(&pointer).map(|slot| (name.to_owned(), slot)));
        }
        guard
    }
}

impl PlainRowGuard {
    /// Adds the path of a field that the command reads.
    ///
    /// # Errors
    /// Fails if the path is invalid.
    pub fn add_path(&mut self, path: &str) -> Result<(), PathError> {
        self.paths.push((path.to_owned(), self.selector.select(path)?));
        Ok(())
    }

    /// Checks a row, or a message with a row as its value.
    ///
    /// # Errors
    /// Fails for a change record that has one of the fields only inside its row.
    pub fn check(&self, line: &[u8]) -> Result<(), UnexpectedChangeRecord> {
        if self.paths.is_empty() || self.op_finder.find(line).is_none() {
            return Ok(());
        }

        let Some((change, row)) = read(line).and_then(|change| Some((change, change.row()?))) else {
            return Ok(());
        };

        let message_value = ObjectFields::parse(line).and_then(|message| as_object(message.get("value")));
        let record =
            message_value.filter(|_| change.path.first() == Some(&"value")).map_or(line, str::as_bytes);
        let mut envelope_values = self.selector.empty_slots();
        let mut row_values = self.selector.empty_slots();

        // Cannot fail: both objects were parsed above.
        let _ = self.selector.extract(record, &mut envelope_values);
        let _ = self.selector.extract(row.as_bytes(), &mut row_values);

        let is_only_in_row =
            |slot: usize| envelope_values[slot] == Value::Missing && row_values[slot] != Value::Missing;
        if let Some((path, _)) = self.paths.iter().find(|(_, slot)| is_only_in_row(*slot)) {
            return Err(UnexpectedChangeRecord(path.clone()));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROW_CHANGE_RECORD: &str =
        r#"{"record":"row_change","op":"u","before":null,"after":{"id":1},"src":{"lsn":"0/1"}}"#;
    const DEBEZIUM_RECORD: &str = r#"{"before":null,"after":{"id":1},"source":{},"op":"u","ts_ms":1}"#;

    fn message(value: &str) -> String {
        format!(r#"{{"record":"message","offset":1,"value":{value}}}"#)
    }

    #[test]
    fn finds_a_change_in_every_wrapper() {
        let record_with_schema = format!(r#"{{"schema":null,"payload":{DEBEZIUM_RECORD}}}"#);
        for (line, path) in [
            (ROW_CHANGE_RECORD.to_owned(), &[][..]),
            (DEBEZIUM_RECORD.to_owned(), &[]),
            (message(ROW_CHANGE_RECORD), &["value"]),
            (message(&record_with_schema), &["value", "payload"]),
            (record_with_schema, &["payload"]),
        ] {
            let change = read(line.as_bytes()).unwrap();
            assert_eq!(
                (change.op, change.path, change.row()),
                (Op::Update, path, Some(r#"{"id":1}"#)),
                "{line}"
            );
        }

        assert_eq!(read(br#"{"source":{},"op":"t"}"#).unwrap().op, Op::Truncate);
    }

    #[test]
    fn a_row_with_similar_columns_is_not_a_change() {
        for line in [
            r#"{"id":1,"op":"u","before":{"a":1},"after":{"a":2}}"#.to_owned(),
            r#"{"op":"c","source":{"app":"web"}}"#.to_owned(),
            r#"{"op":"add","before":1,"after":2}"#.to_owned(),
            format!(r#"{{"id":1,"payload":{DEBEZIUM_RECORD}}}"#),
            message("null"),
        ] {
            assert_eq!(read(line.as_bytes()), None, "{line}");
        }
    }

    #[test]
    fn rejects_only_fields_that_are_inside_the_row() {
        let check = |path: &str, line: &str| {
            let mut guard = PlainRowGuard::default();
            guard.add_path(path).unwrap();
            guard.check(line.as_bytes())
        };
        for line in [ROW_CHANGE_RECORD.to_owned(), message(ROW_CHANGE_RECORD)] {
            assert_eq!(check("id", &line), Err(UnexpectedChangeRecord("id".to_owned())));
            assert_eq!([check("after.id", &line), check("op", &line)], [Ok(()), Ok(())]);
        }
        assert_eq!(check("id", r#"{"op":"u"}"#), Ok(()));
    }
}

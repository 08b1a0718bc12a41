//! Parses rows and Kafka messages into versioned key-value items.

use std::borrow::Cow;
use std::cell::RefCell;

use message::change::{Decoder, ENVELOPE_FIELDS, PlainRowGuard, UnexpectedChangeRecord, json_text};
use ndjson::{FieldNameChecker, FieldSelector, Value};
use records::RowError;
use serde_json::value::RawValue;
use values::{number, time};

/// A row or tombstone that is written under its key, unless the store has the same or a newer version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Item {
    /// The line number in the input, starting at 1.
    pub(crate) line_number: u64,
    pub(crate) pk: Key,
    pub(crate) sk: Option<Key>,
    pub(crate) version: u64,
    /// The row as JSON; `None` for a tombstone.
    pub(crate) row: Option<Box<[u8]>>,
    /// The input line, if it was a Kafka message or a change record.
    pub(crate) message: Option<Box<[u8]>>,
    /// The position at the source, if the item comes from change records.
    pub(crate) position: Option<String>,
}

impl Item {
    pub(crate) fn from_change(
        RowKey { pk, sk }: RowKey,
        version: u64,
        position: String,
        row: Option<&str>,
        line: Option<&change_merge::Line>,
    ) -> Self {
        Self {
            line_number: line.map_or(0, |line| line.number),
            pk,
            sk,
            version,
            row: row.map(|row| row.as_bytes().into()),
            message: line.map(|line| Box::from(&*line.text)),
            position: Some(position),
        }
    }

    pub(crate) fn key(&self) -> RowKey {
        RowKey { pk: self.pk.clone(), sk: self.sk.clone() }
    }

    /// Returns the input line from which the item was parsed.
    pub(crate) fn source_line(&self) -> &[u8] {
        self.message.as_deref().or(self.row.as_deref()).unwrap_or_default()
    }

    /// Whether a message's key has only parts of this item's key, so that all its rows are in one partition.
    pub(crate) fn is_keyed_like(&self, message_key: &[u8]) -> bool {
        let is_part = |text: &str| std::iter::once(&self.pk).chain(&self.sk).any(|part| part.text() == text);
        let is_part_value = |value: &serde_json::Value| match value {
            serde_json::Value::String(text) => is_part(text),
            other => is_part(&number::canonical(&other.to_string())),
        };
        if str::from_utf8(message_key).is_ok_and(is_part) {
            return true;
        }

        // Kafka Connect may wrap the key.
        let Ok(json) = serde_json::from_slice::<serde_json::Value>(message_key) else { return false };
        match json.get("payload").unwrap_or(&json) {
            serde_json::Value::Array(parts) => parts.iter().all(is_part_value),
            serde_json::Value::Object(fields) => fields.values().all(is_part_value),
            value => is_part_value(value),
        }
    }

    /// Returns a copy with a numeric key, if the key may be either a number or a string.
    pub(crate) fn with_numeric_key(&self) -> Option<Self> {
        let Key::Ambiguous(text) = &self.pk else { return None };
        Some(Self { pk: Key::Number(text.clone()), ..self.clone() })
    }
}

/// The whole key of an item.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct RowKey {
    pub(crate) pk: Key,
    pub(crate) sk: Option<Key>,
}

/// A partition key or a sort key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Key {
    Text(String),
    /// A number, normalized by [`number::key`].
    Number(String),
    /// A Kafka message key, which may stand for a number or for a string of the same characters.
    Ambiguous(String),
    /// The key of the item that holds the state of a table that follows change records.
    State,
}

impl Key {
    pub(crate) fn text(&self) -> &str {
        match self {
            Self::Text(text) | Self::Number(text) | Self::Ambiguous(text) => text,
            Self::State => "%bareplane-state",
        }
    }
}

/// Extracts the key and the version from rows.
#[derive(Debug)]
pub(crate) struct ItemParser {
    field_selector: FieldSelector,
    /// The path of the partition key, and its slot in `field_selector`. `sk` and `version` have the same
    /// form.
    pk: (String, usize),
    sk: Option<(String, usize)>,
    /// `None` if the message's offset is the version.
    version: Option<(String, usize)>,
    plain_fields: PlainRowGuard,
    /// Takes rows out of Kafka Connect's wrapper; `None` if the key names fields of the wrapper.
    decoder: Option<RefCell<Decoder>>,
}

impl ItemParser {
    /// Creates a parser for the given field paths.
    ///
    /// # Errors
    /// Fails if a path is invalid.
    pub(crate) fn new(pk: &str, sk: Option<&str>, version: Option<&str>) -> Result<Self, ndjson::PathError> {
        let mut plain_fields = PlainRowGuard::default();
        for path in [Some(pk), sk, version].into_iter().flatten() {
            plain_fields.add_path(path)?;
        }

        let mut field_selector = FieldSelector::new();
        let mut register = |path: &str| Ok((path.to_owned(), field_selector.select(path)?));
        let pk = register(pk)?;
        let sk = sk.map(&mut register).transpose()?;
        let version = version.map(&mut register).transpose()?;
        let parser = Self { field_selector, pk, sk, version, plain_fields, decoder: None };
        Ok(Self { decoder: (!parser.is_keyed_by_envelope()).then(RefCell::default), ..parser })
    }

    /// Returns the required fields with the options that name them, for the warning about missing fields.
    pub(crate) fn required_fields(&self, in_messages: bool) -> FieldNameChecker {
        let mut name_checker = FieldNameChecker::new();
        let option_fields = [
            ("--pk", Some(&self.pk)),
            ("--sk", self.sk.as_ref()),
            ("--version-field", self.version.as_ref()),
        ];
        for (option, (path, _)) in
            option_fields.into_iter().filter_map(|(option, field)| Some((option, field?)))
        {
            // `new` has already validated the path.
            let _ = if in_messages {
                name_checker.add_nested_field(option, "value", path)
            } else {
                name_checker.add_field(option, path)
            };
        }

        name_checker
    }

    /// Fails for a change record that has a key or the version inside its row.
    pub(crate) fn require_plain(&self, line: &[u8]) -> Result<(), UnexpectedChangeRecord> {
        self.plain_fields.check(line)
    }

    /// Whether the key names fields of a change record itself, such as `after.id`. Such records are stored as they
    /// are.
    pub(crate) fn is_keyed_by_envelope(&self) -> bool {
        let is_envelope_field = |name: &String| ENVELOPE_FIELDS.contains(&&**name) || name == "payload";
        let mut paths = std::iter::once(&self.pk).chain(&self.sk);
        paths.all(|(path, _)| {
            ndjson::path_segments(path).is_ok_and(|names| names.first().is_some_and(is_envelope_field))
        })
    }

    pub(crate) fn key_columns(&self) -> Vec<String> {
        let paths = std::iter::once(&self.pk).chain(&self.sk);
        paths.filter_map(|(path, _)| ndjson::path_segments(path).ok()?.into_iter().next()).collect()
    }

    pub(crate) fn has_sk(&self) -> bool {
        self.sk.is_some()
    }

    pub(crate) fn has_version_field(&self) -> bool {
        self.version.is_some()
    }

    pub(crate) fn pk_path(&self) -> &str {
        &self.pk.0
    }

    pub(crate) fn state_key(&self) -> RowKey {
        RowKey { pk: Key::State, sk: self.sk.as_ref().map(|_| Key::State) }
    }

    /// Parses a key from the rows of a change. Each part comes from the first row that has it.
    pub(crate) fn parse_change_key(&self, rows: [Option<&str>; 2]) -> Result<RowKey, RowError> {
        let mut values = self.field_selector.empty_slots();
        for row in rows.into_iter().flatten() {
            let mut row_values = self.field_selector.empty_slots();
            let result = self.field_selector.extract(row.as_bytes(), &mut row_values);
            result.map_err(|error| RowError::whole_row(error.to_string()))?;
            for (value, row_value) in values.iter_mut().zip(row_values) {
                if matches!(value, Value::Missing | Value::Null) && row_value != Value::Missing {
                    *value = row_value;
                }
            }
        }

        let pk = parse_source_key(&self.pk.0, values[self.pk.1])?;
        let sk = self.sk.as_ref().map(|(name, index)| parse_source_key(name, values[*index])).transpose()?;
        Ok(RowKey { pk, sk })
    }

    pub(crate) fn parse_row(&self, line: u64, row: &[u8]) -> Result<Item, RowError> {
        self.parse_item(line, row, None)
    }

    /// Parses a Kafka message. Its value is the row; a message without a value is a tombstone for its key.
    pub(crate) fn parse_message(&self, line: u64, text: &[u8]) -> Result<Item, RowError> {
        let message = message::read(text).map_err(|error| RowError {
            field: error.field().map(str::to_owned),
            ..RowError::whole_row(error.to_string())
        })?;
        self.parse_decoded(line, text, &message)
    }

    /// Like [`Self::parse_message`], for the `message` that `text` is known to hold.
    pub(crate) fn parse_decoded(
        &self,
        line: u64,
        text: &[u8],
        message: &message::Message,
    ) -> Result<Item, RowError> {
        let offset = message.offset.and_then(|offset| u64::try_from(offset).ok());
        let Some(offset) = offset else {
            return Err(RowError::field("offset", "version", "a message without an offset has no version"));
        };
        let item = match &message.value {
            Some(value) => self.parse_item(line, value, Some(offset)),
            None => self.parse_tombstone(line, message.key.as_deref().unwrap_or_default(), offset),
        };
        Ok(Item { message: Some(text.into()), ..item? })
    }

    /// Parses a message that deletes the row of `key`, which is the message's key without its schema. Returns `None` if
    /// `text` is not a message with an offset.
    pub(crate) fn parse_deletion(&self, line: u64, text: &[u8], key: &str) -> Option<Result<Item, RowError>> {
        let offset = u64::try_from(message::read(text).ok()?.offset?).ok()?;
        Some(
            self.parse_tombstone(line, key.as_bytes(), offset)
                .map(|item| Item { message: Some(text.into()), ..item }),
        )
    }

    /// Parses a tombstone. It has no row, so the key fields come from the message's key.
    fn parse_tombstone(&self, line_number: u64, key: &[u8], offset: u64) -> Result<Item, RowError> {
        if self.version.is_some() {
            return Err(RowError::field("key", "key", "a tombstone has no field to take the version from"));
        }
        let RowKey { pk, sk } = self.parse_message_key(key)?;
        Ok(Item { line_number, pk, sk, version: offset, row: None, message: None, position: None })
    }

    /// Parses the key of a message: an object with the key fields, or their values as kafka-relay writes them.
    pub(crate) fn parse_message_key(&self, key: &[u8]) -> Result<RowKey, RowError> {
        let invalid_key = |reason: &str| RowError::field("key", "key", reason);
        let key = std::str::from_utf8(key).map_err(|_| invalid_key("not text"))?;
        if key.starts_with('{') {
            return self.parse_change_key([Some(key), None]).map_err(|error| invalid_key(&error.message));
        }

        let (pk, sk) = if self.sk.is_some() {
            let pair = parse_composite_key(key).ok_or_else(|| {
                invalid_key("a tombstone's key is a list of both parts of the key, or an object with them")
            })?;
            (pair.0, Some(pair.1))
        } else {
            let pk = match serde_json::from_str(key) {
                Ok(serde_json::Value::String(text)) => Key::Text(text),
                Ok(serde_json::Value::Number(_)) => Key::Ambiguous(number::canonical(key).into_owned()),
                _ => Key::Text(key.to_owned()),
            };
            (pk, None)
        };
        if pk.text().is_empty() {
            return Err(invalid_key("empty"));
        }

        Ok(RowKey { pk, sk })
    }

    fn parse_item(&self, line_number: u64, row: &[u8], offset: Option<u64>) -> Result<Item, RowError> {
        let payload = self.decoder.as_ref().map_or(Ok(None), |decoder| decoder.borrow_mut().plain_row(row));
        let payload = payload.map_err(|error| RowError::whole_row(error.to_string()))?;
        let row = payload.as_ref().map_or(row, String::as_bytes);
        let mut field_values = self.field_selector.empty_slots();
        self.field_selector
            .extract(row, &mut field_values)
            .map_err(|error| RowError::whole_row(error.to_string()))?;

        let pk = parse_key(&self.pk.0, field_values[self.pk.1])?;
        let sk = self.sk.as_ref().map(|(name, index)| parse_key(name, field_values[*index])).transpose()?;
        let version = match (&self.version, offset) {
            (Some((name, index)), _) => parse_version(field_values[*index])
                .map_err(|reason| RowError::field(name, "version", reason))?,
            (None, Some(offset)) => offset,
            (None, None) => return Err(RowError::whole_row("no version")),
        };
        Ok(Item { line_number, pk, sk, version, row: Some(row.into()), message: None, position: None })
    }
}

fn parse_key(name: &str, value: Value) -> Result<Key, RowError> {
    match value {
        Value::Text(text) => match text.decode() {
            text if text.is_empty() => Err(RowError::field(name, "key", "empty")),
            text => Ok(Key::Text(text.into_owned())),
        },
        Value::Number(text) => Ok(Key::Number(number::canonical(text).into_owned())),
        other => Err(RowError::field(
            name,
            "key",
            format!("a key is a text or a number, this is {}", other.type_name()),
        )),
    }
}

/// Parses a key column of a source table, which may also be a boolean, empty, or text that is not UTF-8.
fn parse_source_key(name: &str, value: Value) -> Result<Key, RowError> {
    match value {
        Value::Text(text) => Ok(Key::Text(text.decode().into_owned())),
        Value::Bool(_) | Value::Object(_) | Value::Array(_) => Ok(Key::Text(json_text(value).to_owned())),
        value => parse_key(name, value),
    }
}

/// Parses a composite key, which is a JSON array of the partition key and the sort key.
fn parse_composite_key(key: &str) -> Option<(Key, Key)> {
    let parse_component = |json: &RawValue| match serde_json::from_str(json.get()) {
        Ok(serde_json::Value::String(text)) if !text.is_empty() => Some(Key::Text(text)),
        Ok(serde_json::Value::Number(_)) => Some(Key::Number(number::canonical(json.get()).into_owned())),
        _ => None,
    };
    let [pk, sk] = serde_json::from_str::<[&RawValue; 2]>(key).ok()?;
    Some((parse_component(pk)?, parse_component(sk)?))
}

/// Parses a version: a non-negative integer, or a timestamp as microseconds since 1970.
fn parse_version(value: Value) -> Result<u64, String> {
    let version_text = match value {
        Value::Number(version_text) => Cow::Borrowed(version_text),
        Value::Text(version_text) => version_text.decode(),
        other => return Err(format!("a version is a whole number or a time, this is {}", other.type_name())),
    };
    let parse_time = || time::parse_micros(&version_text).and_then(|micros| u64::try_from(micros).ok());
    let parse_integer =
        || number::parse_integer(&version_text).and_then(|integer| u64::try_from(integer).ok());
    parse_integer()
        .or_else(parse_time)
        .ok_or_else(|| "neither a whole number up to 2^64 nor a time since 1970".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    type FieldError = (Option<String>, String);

    fn parse(row: &str) -> Result<(Key, Option<Key>, u64), FieldError> {
        let parser = ItemParser::new("a.id", Some("at"), Some("v")).unwrap();
        let item = parser.parse_row(1, row.as_bytes());
        item.map(|item| (item.pk, item.sk, item.version)).map_err(|error| (error.field, error.message))
    }

    #[test]
    fn extracts_the_key_and_the_version() {
        let text = |text: &str| Key::Text(text.to_owned());
        assert_eq!(
            parse(r#"{"a":{"id":"x:\u0041"},"at":1.50,"v":7}"#),
            Ok((text("x:A"), Some(Key::Number("1.5".into())), 7))
        );
        assert_eq!(
            parse(r#"{"a":{"id":"x"},"at":"t","v":"1970-01-01T00:00:01Z"}"#),
            Ok((text("x"), Some(text("t")), 1_000_000))
        );
    }

    #[test]
    fn reports_the_field_of_an_invalid_key_or_version() {
        for (row, field, reason) in [
            (r#"{"a":{"id":""},"at":1,"v":7}"#, "a.id", "empty"),
            (r#"{"a":{"id":[]},"at":1,"v":7}"#, "a.id", "a key is a text or a number, this is a list"),
            (r#"{"a":{"id":1},"v":7}"#, "at", "a key is a text or a number, this is missing"),
            (
                r#"{"a":{"id":1},"at":1,"v":-1}"#,
                "v",
                "neither a whole number up to 2^64 nor a time since 1970",
            ),
            (
                r#"{"a":{"id":1},"at":1,"v":1.5}"#,
                "v",
                "neither a whole number up to 2^64 nor a time since 1970",
            ),
        ] {
            assert_eq!(parse(row), Err((Some(field.to_owned()), reason.to_owned())), "{row}");
        }
    }

    #[test]
    fn uses_the_offset_as_version_and_a_null_value_as_tombstone() {
        let parser = ItemParser::new("id", None, None).unwrap();
        let parse_message = |text: &str| parser.parse_message(1, text.as_bytes());
        let put_item =
            parse_message(r#"{"record":"message","topic":"P","partition":0,"offset":12,"value":{"id":"x"}}"#)
                .unwrap();
        assert_eq!((put_item.version, put_item.row.as_deref()), (12, Some(&br#"{"id":"x"}"#[..])));
        assert!(
            put_item.source_line().starts_with(b"{\"record\":\"message\","),
            "the complete message is kept for the reject file"
        );

        for key in [r#""x""#, r#""\"x\"""#, r#""{\"id\":\"x\"}""#] {
            let message_json = format!(
                r#"{{"record":"message","topic":"P","partition":0,"offset":13,"key":{key},"value":null}}"#
            );
            let tombstone = parse_message(&message_json).unwrap();
            assert_eq!(tombstone.source_line(), message_json.as_bytes());
            assert_eq!(
                (tombstone.pk, tombstone.version, tombstone.row),
                (Key::Text("x".into()), 13, None),
                "{key}"
            );
        }

        assert!(parse_message(r#"{"record":"message","value":{"id":"x"}}"#).is_err());
        assert!(parse_message(r#"{"record":"message","offset":1,"value":null}"#).is_err());
    }

    #[test]
    fn parses_tombstone_keys_as_kafka_relay_writes_them() {
        let tombstone = |sk: Option<&str>, key: &str| {
            let parser = ItemParser::new("id", sk, None).unwrap();
            let message_json = format!(r#"{{"record":"message","offset":7,"key":{key},"value":null}}"#);
            parser
                .parse_message(1, message_json.as_bytes())
                .map(|item| (item.pk, item.sk))
                .map_err(|error| error.message)
        };

        assert_eq!(tombstone(None, r#""5""#), Ok((Key::Ambiguous("5".into()), None)));
        assert_eq!(tombstone(None, r#""007""#), Ok((Key::Text("007".into()), None)));
        assert_eq!(
            tombstone(Some("at"), r#""[\"5\",1.50]""#),
            Ok((Key::Text("5".into()), Some(Key::Number("1.5".into()))))
        );
        for invalid in [r#""5""#, r#""[5]""#, r#""[5,null]""#, r#""[5,\"\"]""#, r#""[5,6,7]""#] {
            assert!(tombstone(Some("at"), invalid).is_err(), "{invalid}");
        }
    }
}

//! A row, as a store of keys has it.

use std::borrow::Cow;

use message::change::{PlainRowGuard, UnexpectedChangeRecord};
use ndjson::{FieldNameChecker, FieldSelector, Value};
use records::RowError;
use serde_json::value::RawValue;
use values::{number, time};

/// What is put under a key, if the store has nothing newer there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Item {
    /// Its line in the input, from 1.
    pub(crate) line: u64,
    pub(crate) pk: Key,
    pub(crate) sk: Option<Key>,
    pub(crate) version: u64,
    /// The row; none deletes what is there.
    pub(crate) row: Option<Box<[u8]>>,
    /// The message it came in, if it did.
    pub(crate) message: Option<Box<[u8]>>,
}

impl Item {
    /// The line it came in.
    pub(crate) fn whole(&self) -> &[u8] {
        self.message.as_deref().or(self.row.as_deref()).unwrap_or_default()
    }

    /// The same of the number, if the key may be that as well as a text.
    pub(crate) fn as_number(&self) -> Option<Self> {
        let Key::Either(text) = &self.pk else { return None };
        Some(Self { pk: Key::Number(text.clone()), ..self.clone() })
    }
}

/// A part of a key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Key {
    Text(String),
    /// As [`number::canonical`] has it.
    Number(String),
    /// As a topic's key has it: a number, or a text that looks like one.
    Either(String),
}

impl Key {
    pub(crate) fn text(&self) -> &str {
        match self {
            Self::Text(text) | Self::Number(text) | Self::Either(text) => text,
        }
    }
}

/// Where in rows keys and versions stand.
#[derive(Debug)]
pub(crate) struct Reading {
    fields: FieldSelector,
    pk: (String, usize),
    sk: Option<(String, usize)>,
    /// None if a message's offset is the version.
    version: Option<(String, usize)>,
    plain: PlainRowGuard,
}

impl Reading {
    /// Rows with these fields.
    ///
    /// # Errors
    /// Fails if a path makes no sense.
    pub(crate) fn new(pk: &str, sk: Option<&str>, version: Option<&str>) -> Result<Self, ndjson::PathError> {
        let mut plain = PlainRowGuard::default();
        [Some(pk), sk, version].into_iter().flatten().try_for_each(|path| plain.add_path(path))?;
        let mut fields = FieldSelector::new();
        let mut want = |path: &str| Ok((path.to_owned(), fields.select(path)?));
        let pk = want(pk)?;
        let sk = sk.map(&mut want).transpose()?;
        let version = version.map(&mut want).transpose()?;
        Ok(Self { fields, pk, sk, version, plain })
    }

    /// The fields it looks for, in rows or in messages with rows.
    pub(crate) fn named(&self, in_messages: bool) -> FieldNameChecker {
        let mut named = FieldNameChecker::new();
        let fields = [
            ("--pk", Some(&self.pk)),
            ("--sk", self.sk.as_ref()),
            ("--version-field", self.version.as_ref()),
        ];
        for (by, (path, _)) in fields.into_iter().filter_map(|(by, field)| Some((by, field?))) {
            // The path was read once already.
            let _ = if in_messages {
                named.add_nested_field(by, "value", path)
            } else {
                named.add_field(by, path)
            };
        }
        named
    }

    /// Fails for a change record that has a key or the version inside its row.
    pub(crate) fn require_plain(&self, line: &[u8]) -> Result<(), UnexpectedChangeRecord> {
        self.plain.check(line)
    }

    /// The item a row is.
    pub(crate) fn row(&self, line: u64, row: &[u8]) -> Result<Item, RowError> {
        self.item(line, row, None)
    }

    /// The item a message is: its value is the row, and one without deletes by its key.
    pub(crate) fn message(&self, line: u64, text: &[u8]) -> Result<Item, RowError> {
        let message = message::read(text).map_err(|wrong| RowError {
            field: wrong.field().map(str::to_owned),
            ..RowError::whole_row(wrong.to_string())
        })?;
        let offset = message.offset.and_then(|offset| u64::try_from(offset).ok());
        let Some(offset) = offset else {
            return Err(RowError::field("offset", "version", "a message without an offset has no version"));
        };
        let item = match &message.value {
            Some(value) => self.item(line, value, Some(offset)),
            None => self.tombstone(line, message.key.as_deref().unwrap_or_default(), offset),
        };
        Ok(Item { message: Some(text.into()), ..item? })
    }

    /// What the row was is not known: the message's key has to say it.
    fn tombstone(&self, line: u64, key: &[u8], offset: u64) -> Result<Item, RowError> {
        let bad = |why: &str| RowError::field("key", "key", why);
        if self.version.is_some() {
            return Err(bad("a tombstone has no field to take the version from"));
        }
        let key = std::str::from_utf8(key).map_err(|_| bad("not text"))?;
        if key.starts_with('{') {
            let item = self.item(line, key.as_bytes(), Some(offset)).map_err(|wrong| bad(&wrong.message))?;
            return Ok(Item { row: None, ..item });
        }
        let (pk, sk) = if self.sk.is_some() {
            let both = both(key).ok_or_else(|| {
                bad("a tombstone's key is a list of both parts of the key, or an object with them")
            })?;
            (both.0, Some(both.1))
        } else {
            let pk = match serde_json::from_str(key) {
                Ok(serde_json::Value::String(text)) => Key::Text(text),
                Ok(serde_json::Value::Number(_)) => Key::Either(number::canonical(key).into_owned()),
                _ => Key::Text(key.to_owned()),
            };
            (pk, None)
        };
        if pk.text().is_empty() {
            return Err(bad("empty"));
        }
        Ok(Item { line, pk, sk, version: offset, row: None, message: None })
    }

    fn item(&self, line: u64, row: &[u8], offset: Option<u64>) -> Result<Item, RowError> {
        let mut found = self.fields.empty_slots();
        self.fields.extract(row, &mut found).map_err(|broken| RowError::whole_row(broken.to_string()))?;
        let pk = key(&self.pk.0, found[self.pk.1])?;
        let sk = self.sk.as_ref().map(|(name, at)| key(name, found[*at])).transpose()?;
        let version = match (&self.version, offset) {
            (Some((name, at)), _) => {
                version(found[*at]).map_err(|why| RowError::field(name, "version", why))?
            }
            (None, Some(offset)) => offset,
            (None, None) => return Err(RowError::whole_row("no version")),
        };
        Ok(Item { line, pk, sk, version, row: Some(row.into()), message: None })
    }
}

fn key(name: &str, value: Value) -> Result<Key, RowError> {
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

/// The parts of a key that is a list of them.
fn both(key: &str) -> Option<(Key, Key)> {
    let part = |json: &RawValue| match serde_json::from_str(json.get()) {
        Ok(serde_json::Value::String(text)) if !text.is_empty() => Some(Key::Text(text)),
        Ok(serde_json::Value::Number(_)) => Some(Key::Number(number::canonical(json.get()).into_owned())),
        _ => None,
    };
    let [pk, sk] = serde_json::from_str::<[&RawValue; 2]>(key).ok()?;
    Some((part(pk)?, part(sk)?))
}

/// A number that grows: a whole number, or a time.
fn version(value: Value) -> Result<u64, String> {
    let text = match value {
        Value::Number(text) => Cow::Borrowed(text),
        Value::Text(text) => text.decode(),
        other => return Err(format!("a version is a whole number or a time, this is {}", other.type_name())),
    };
    let time = || time::parse_micros(&text).and_then(|micros| u64::try_from(micros).ok());
    let whole = || number::parse_integer(&text).and_then(|whole| u64::try_from(whole).ok());
    whole().or_else(time).ok_or_else(|| "neither a whole number up to 2^64 nor a time since 1970".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    type Told = (Option<String>, String);

    fn item(row: &str) -> Result<(Key, Option<Key>, u64), Told> {
        let reading = Reading::new("a.id", Some("at"), Some("v")).unwrap();
        let item = reading.row(1, row.as_bytes());
        item.map(|item| (item.pk, item.sk, item.version)).map_err(|bad| (bad.field, bad.message))
    }

    #[test]
    fn a_row_has_a_key_and_a_version() {
        let text = |text: &str| Key::Text(text.to_owned());
        assert_eq!(
            item(r#"{"a":{"id":"x:\u0041"},"at":1.50,"v":7}"#),
            Ok((text("x:A"), Some(Key::Number("1.5".into())), 7))
        );
        assert_eq!(
            item(r#"{"a":{"id":"x"},"at":"t","v":"1970-01-01T00:00:01Z"}"#),
            Ok((text("x"), Some(text("t")), 1_000_000))
        );
    }

    #[test]
    fn a_row_without_is_told_by_field() {
        for (row, field, why) in [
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
            assert_eq!(item(row), Err((Some(field.to_owned()), why.to_owned())), "{row}");
        }
    }

    #[test]
    fn a_message_has_its_offset_as_version_and_without_a_value_it_deletes() {
        let reading = Reading::new("id", None, None).unwrap();
        let read = |text: &str| reading.message(1, text.as_bytes());
        let put =
            read(r#"{"record":"message","topic":"P","partition":0,"offset":12,"value":{"id":"x"}}"#).unwrap();
        assert_eq!((put.version, put.row.as_deref()), (12, Some(&br#"{"id":"x"}"#[..])));
        assert!(
            put.whole().starts_with(b"{\"record\":\"message\","),
            "a store that refuses it has all of it put aside"
        );
        for key in [r#""x""#, r#""\"x\"""#, r#""{\"id\":\"x\"}""#] {
            let text = format!(
                r#"{{"record":"message","topic":"P","partition":0,"offset":13,"key":{key},"value":null}}"#
            );
            let gone = read(&text).unwrap();
            assert_eq!(gone.whole(), text.as_bytes());
            assert_eq!((gone.pk, gone.version, gone.row), (Key::Text("x".into()), 13, None), "{key}");
        }
        assert!(read(r#"{"record":"message","value":{"id":"x"}}"#).is_err());
        assert!(read(r#"{"record":"message","offset":1,"value":null}"#).is_err());
    }

    #[test]
    fn a_tombstone_deletes_by_the_key_a_relay_makes_of_the_same_fields() {
        let gone = |sk: Option<&str>, key: &str| {
            let reading = Reading::new("id", sk, None).unwrap();
            let text = format!(r#"{{"record":"message","offset":7,"key":{key},"value":null}}"#);
            reading.message(1, text.as_bytes()).map(|item| (item.pk, item.sk)).map_err(|bad| bad.message)
        };
        assert_eq!(gone(None, r#""5""#), Ok((Key::Either("5".into()), None)));
        assert_eq!(gone(None, r#""007""#), Ok((Key::Text("007".into()), None)));
        assert_eq!(
            gone(Some("at"), r#""[\"5\",1.50]""#),
            Ok((Key::Text("5".into()), Some(Key::Number("1.5".into()))))
        );
        for bad in [r#""5""#, r#""[5]""#, r#""[5,null]""#, r#""[5,\"\"]""#, r#""[5,6,7]""#] {
            assert!(gone(Some("at"), bad).is_err(), "{bad}");
        }
    }
}

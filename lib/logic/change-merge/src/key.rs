//! Relates the key of a target to the key of its source.

mod collision;
mod guard;

use message::change::json_text;
use ndjson::Value;

pub use guard::{KeyError, KeyGuard, KeyLookup};

/// The relation of a target's key to that of its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyFit {
    /// Both have the same columns.
    Same,
    /// The target's key has further columns. Rows stay apart, but a change may not name its old row by that key.
    Wider,
    /// The source's key has further columns, so two of its rows may have the same key in the target.
    Narrower,
    /// Each has a column that the other lacks: the target's is another unique column, a renamed one, or not unique.
    Other,
    /// The source has no key.
    Missing,
}

impl KeyFit {
    /// Compares the columns of two keys, in any order and case.
    pub fn new(target_key: &[String], source_key: &[String]) -> Self {
        let contains = |key: &[String], other: &[String]| {
            other.iter().all(|name| key.iter().any(|own| own.eq_ignore_ascii_case(name)))
        };
        match (contains(target_key, source_key), contains(source_key, target_key)) {
            _ if source_key.is_empty() => Self::Missing,
            (true, true) => Self::Same,
            (true, false) => Self::Wider,
            (false, true) => Self::Narrower,
            (false, false) => Self::Other,
        }
    }

    /// Whether two rows of the source may have the same key in the target.
    pub fn may_collide(self) -> bool {
        !matches!(self, Self::Same | Self::Wider)
    }
}

/// Returns the named columns of a row as a JSON object, or `None` if one is missing or null. Equal values have the
/// same text, as far as a store can change their notation.
pub fn row_identity(row: &str, columns: &[String]) -> Option<String> {
    let mut fields = vec![None; columns.len()];
    ndjson::for_each_field(row.as_bytes(), |name, value| {
        if let Some(index) = columns.iter().position(|column| *column == name.decode()) {
            fields[index] = Some(value).filter(|value| *value != Value::Null);
        }
    })
    .ok()?;

    let mut identity = Vec::new();
    for (name, value) in columns.iter().zip(fields) {
        identity.push(if identity.is_empty() { b'{' } else { b',' });
        ndjson::quote(name, &mut identity);
        identity.push(b':');
        match value? {
            Value::Number(text) => identity.extend_from_slice(values::number::canonical(text).as_bytes()),
            Value::Text(text) => ndjson::quote(&text.decode(), &mut identity),
            value => identity.extend_from_slice(json_text(value).as_bytes()),
        }
    }

    identity.push(b'}');
    if columns.is_empty() { None } else { String::from_utf8(identity).ok() }
}

/// Returns the names of the fields of a JSON object that are not null.
fn field_names(object: &str) -> Vec<String> {
    let mut names = Vec::new();
    let _ = ndjson::for_each_field(object.as_bytes(), |name, value| {
        if value != Value::Null {
            names.push(name.decode().into_owned());
        }
    });
    names
}

/// Returns the columns of a Kafka message's key, if that is an object as Debezium writes it.
fn message_key_columns(line: &[u8]) -> Vec<String> {
    let field = |object: &[u8], wanted: &str| {
        let mut found = None;
        let _ = ndjson::for_each_field(object, |name, value| match value {
            _ if name.as_plain_str() != Some(wanted) => {}
            Value::Object(json) => found = Some(json.to_owned()),
            value => found = value.text().map(std::borrow::Cow::into_owned),
        });
        found
    };

    let Some(key) = field(line, "key") else { return Vec::new() };
    let names = field_names(&key);
    let has_envelope = names.iter().all(|name| name == "schema" || name == "payload");
    let payload = if has_envelope { field(key.as_bytes(), "payload") } else { None };
    payload.map_or(names, |payload| field_names(&payload))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(list: &str) -> Vec<String> {
        list.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn rows_stay_apart_only_under_a_key_that_contains_that_of_the_source() {
        for (target, source, fit, may_collide) in [
            ("shop ID", "id shop", KeyFit::Same, false),
            ("id shop", "id", KeyFit::Wider, false),
            ("id", "id shop", KeyFit::Narrower, true),
            ("email", "id", KeyFit::Other, true),
            ("id", "", KeyFit::Missing, true),
        ] {
            assert_eq!(KeyFit::new(&names(target), &names(source)), fit);
            assert_eq!(fit.may_collide(), may_collide);
        }
    }

    #[test]
    fn an_identity_ignores_notation_and_needs_all_its_columns() {
        let identity = |row| row_identity(row, &names("a b"));
        assert_eq!(identity(r#"{"c":0,"b":"\u0078","a":1.0}"#), identity(r#"{"a":1,"b":"x"}"#));
        assert_ne!(identity(r#"{"a":1,"b":"x"}"#), identity(r#"{"a":"1","b":"x"}"#));
        assert_eq!([identity(r#"{"a":1}"#), identity(r#"{"a":1,"b":null}"#)], [None, None]);
    }

    #[test]
    fn a_message_key_names_its_columns_with_and_without_a_schema() {
        for (key, expected) in [
            (r#""{\"id\":1,\"shop\":2}""#, "id shop"),
            (r#""{\"schema\":{},\"payload\":{\"id\":1}}""#, "id"),
            (r#""[1,2]""#, ""),
        ] {
            assert_eq!(message_key_columns(format!(r#"{{"key":{key}}}"#).as_bytes()), names(expected));
        }
    }
}

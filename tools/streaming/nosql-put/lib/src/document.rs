//! Converts JSON text to BSON. The driver's own conversion would round long numbers, and would read names
//! such as `$date` as Extended JSON.

use std::borrow::Cow;
use std::fmt;

use mongodb::bson::raw::CStr;
use mongodb::bson::{RawArrayBuf, RawBsonRef, RawDocumentBuf};
use serde::Deserialize;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use crate::Number;

/// The server's limit on nesting.
const MAX_DEPTH: usize = 100;

/// The reason why JSON text cannot be encoded as a document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodeError {
    /// The offending top-level field; `None` if the text as a whole is invalid.
    pub field: Option<String>,
    /// The violated rule: `name`, `size` or `number`. `None` if the text as a whole is invalid.
    pub rule: Option<&'static str>,
    /// A description of the problem.
    pub message: String,
}

/// A violated rule and its description.
type Violation = (&'static str, &'static str);

/// A JSON string, borrowed unless it has escapes.
#[derive(Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

/// Appends the fields of a JSON object to a document, preserving their order and every digit of their
/// numbers. The object must not have any of the `reserved` top-level fields.
///
/// # Errors
/// Names the field that MongoDB could not store.
pub fn append_json(document: &mut RawDocumentBuf, text: &[u8], reserved: &[&str]) -> Result<(), EncodeError> {
    let fields = parse_fields(text).map_err(|error| EncodeError {
        field: None,
        rule: None,
        message: error.to_string(),
    })?;
    for (Text(name), value) in fields {
        let result = if name.starts_with('$') {
            Err(("name", "a name that begins with $ is a command"))
        } else if reserved.contains(&&*name) {
            Err(("name", "this field name is reserved"))
        } else {
            append_field(document, &name, value, 1)
        };
        result.map_err(|(rule, message)| EncodeError {
            field: Some(name.into_owned()),
            rule: Some(rule),
            message: message.to_owned(),
        })?;
    }

    Ok(())
}

fn append_field(
    document: &mut RawDocumentBuf,
    name: &str,
    value: &RawValue,
    depth: usize,
) -> Result<(), Violation> {
    let name = <&CStr>::try_from(name).map_err(|_| ("name", "a name has a zero byte"))?;
    convert(value, depth, &mut |value| document.append(name, value))
}

/// Converts a JSON value and passes it to `append`, which copies it.
fn convert(value: &RawValue, depth: usize, append: &mut dyn FnMut(RawBsonRef)) -> Result<(), Violation> {
    let unreadable = |_| ("name", "it cannot be read");
    if depth >= MAX_DEPTH {
        return Err(("size", "nested deeper than 100 levels"));
    }

    let text = value.get();
    match text.as_bytes().first() {
        Some(b'"') if text.contains('\\') => {
            append(RawBsonRef::String(&serde_json::from_str::<String>(text).map_err(unreadable)?));
        }
        Some(b'"') => append(RawBsonRef::String(&text[1..text.len() - 1])),
        Some(b'{') => {
            let mut document = RawDocumentBuf::new();
            for (name, value) in parse_fields(text.as_bytes()).map_err(|_| ("name", "a name occurs twice"))? {
                append_field(&mut document, &name.0, value, depth + 1)?;
            }
            append(RawBsonRef::Document(&document));
        }
        Some(b'[') => {
            let mut array = RawArrayBuf::new();
            for item in serde_json::from_str::<Vec<&RawValue>>(text).map_err(unreadable)? {
                convert(item, depth + 1, &mut |value| array.push(value))?;
            }
            append(RawBsonRef::Array(&array));
        }
        Some(b'n') => append(RawBsonRef::Null),
        Some(first @ (b't' | b'f')) => append(RawBsonRef::Boolean(*first == b't')),
        _ => append(Number::parse(text).ok_or(("number", "more than 34 digits, or out of range"))?.into()),
    }

    Ok(())
}

/// Returns a field name that occurs twice. Sorts the names, because there may be a million.
fn find_duplicate_name<'a>(fields: &'a [(Text, &RawValue)]) -> Option<&'a str> {
    let mut names: Vec<&str> = fields.iter().map(|(name, _)| &*name.0).collect();
    names.sort_unstable();
    let [name, _] = names.array_windows().find(|[name, next]| name == next)?;
    Some(name)
}

/// Parses the fields of a JSON object in order, and rejects duplicate names.
fn parse_fields(text: &[u8]) -> serde_json::Result<Vec<(Text<'_>, &RawValue)>> {
    struct FieldsVisitor;
    impl<'de> Visitor<'de> for FieldsVisitor {
        type Value = Vec<(Text<'de>, &'de RawValue)>;

        fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
            f.write_str("an object")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
            let mut fields: Self::Value = Vec::new();
            while let Some(field) = map.next_entry()? {
                fields.push(field);
            }
            match find_duplicate_name(&fields) {
                Some(name) => Err(serde::de::Error::custom(format!("`{name}` occurs twice"))),
                None => Ok(fields),
            }
        }
    }

    let mut reader = serde_json::Deserializer::from_slice(text);
    let fields = reader.deserialize_map(FieldsVisitor)?;
    reader.end()?;
    Ok(fields)
}

#[cfg(test)]
mod tests {
    use mongodb::bson::rawdoc;

    use super::*;

    fn encode(row: &str) -> Result<RawDocumentBuf, EncodeError> {
        let mut document = RawDocumentBuf::new();
        append_json(&mut document, row.as_bytes(), &[]).map(|()| document)
    }

    #[test]
    fn keeps_the_order_and_stores_integers_in_64_bits() {
        let row = r#"{"z":1,"a\tb":"é\n\u0000","n":12.50,"l":[1.0,"",[]],"m":{"a":null,"b":true}}"#;
        let expected = rawdoc! {
            "z": 1_i64, "a\tb": "é\n\0", "n": 12.5, "l": [1_i64, "", []], "m": { "a": null, "b": true },
        };
        assert_eq!(encode(row).unwrap(), expected);
    }

    #[test]
    fn does_not_interpret_extended_json() {
        let document = encode(r#"{"n":{"$numberLong":"5"}}"#).unwrap();
        assert_eq!(document.get_document("n").unwrap().get_str("$numberLong").unwrap(), "5");
    }

    #[test]
    fn names_the_field_that_cannot_be_encoded() {
        let deeply_nested_row = format!("{{\"d\":{}1{}}}", "[".repeat(100), "]".repeat(100));
        for (row, field, rule) in [
            (r#"{"$set":{"a":1}}"#, Some("$set"), Some("name")),
            (r#"{"a":{"b\u0000":1}}"#, Some("a"), Some("name")),
            (r#"{"a":[0.12345678901234567890123456789012345]}"#, Some("a"), Some("number")),
            (&deeply_nested_row, Some("d"), Some("size")),
            (r#"{"a":1,"a":2}"#, None, None),
            ("[1]", None, None),
            ("{} {}", None, None),
        ] {
            let error = encode(row).unwrap_err();
            assert_eq!((error.field.as_deref(), error.rule), (field, rule), "{row}: {}", error.message);
        }
    }

    /// With quadratic time, this would not finish.
    #[test]
    fn encodes_a_row_with_very_many_fields() {
        let fields: Vec<_> = (0..200_000).map(|field| format!("\"a field called {field}\":1")).collect();
        assert!(encode(&format!("{{{}}}", fields.join(","))).is_ok());
    }
}

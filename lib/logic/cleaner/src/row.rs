//! A JSON row that preserves the order of its fields and the exact text of their values.

use std::borrow::Cow;
use std::collections::HashSet;
use std::fmt;

use ndjson::quote;
use pipeline::clean::FieldPath;
use serde::Deserialize;
use serde::de::{Deserializer, Error, MapAccess, Visitor};
use serde_json::value::RawValue;

use crate::json_text::{JsonKind, is_unavailable, json_kind};
use crate::nested_json::{self, TraversalError};
use crate::violation::Violation;

/// The maximum number of fields in a row, which is more than any table has.
const MAX_FIELDS: usize = 4096;

/// The number of fields up to which duplicate names are found by a linear scan instead of a hash set.
const LINEAR_SCAN_FIELDS: usize = 32;

/// A JSON object. Values stay unparsed unless a rule names them, so numbers never lose digits.
#[derive(Clone, Debug, Default)]
pub(crate) struct Row<'a> {
    pub(crate) fields: Vec<Field<'a>>,
}

/// A top-level field of a row.
#[derive(Clone, Debug)]
pub(crate) struct Field<'a> {
    pub(crate) name: Cow<'a, str>,
    /// The value, as JSON text.
    pub(crate) json: Cow<'a, str>,
}

impl<'a> Row<'a> {
    /// Parses a line as one JSON object with unique field names.
    pub(crate) fn parse(line: &'a [u8]) -> Result<Self, Violation> {
        let row: Self = serde_json::from_slice(line).map_err(|error| {
            // The input is a single line, so the parser's "line 1" would mislead.
            let error_message = error.to_string();
            let error_message = error_message.replacen(" at line 1 column ", " at byte ", 1);
            Violation::in_row(if line.trim_ascii_start().starts_with(b"{") {
                error_message
            } else {
                format!("not a JSON object: {error_message}")
            })
        })?;
        Ok(row)
    }

    /// Returns the value at `path` as JSON text.
    pub(crate) fn get(&self, path: &FieldPath) -> Result<Option<&str>, Violation> {
        let Some(field) = self.find_field(path.top_level_name()) else { return Ok(None) };
        if path.nested_names().is_empty() {
            return Ok(Some(&field.json));
        }
        let range = nested_json::find(&field.json, path.nested_names())
            .map_err(|error| traversal_violation(path, error))?;
        Ok(range.map(|range| &field.json[range]))
    }

    /// Returns the value at `path`, unless it is missing or null.
    pub(crate) fn get_non_null(&self, path: &FieldPath) -> Result<Option<&str>, Violation> {
        Ok(self.get(path)?.filter(|json| json_kind(json) != JsonKind::Null))
    }

    /// Replaces the value at `path` with the result of `change`, if that is `Some`. Missing and null values
    /// are skipped, and so is the placeholder of an unchanged value inside a change record.
    pub(crate) fn update(
        &mut self,
        path: &FieldPath,
        change: impl FnOnce(&str) -> Result<Option<String>, String>,
    ) -> Result<(), Violation> {
        let field_error = |error| Violation::in_field(path, error);
        let Some(field) = self.fields.iter_mut().find(|field| field.name == path.top_level_name()) else {
            return Ok(());
        };

        if path.nested_names().is_empty() {
            if json_kind(&field.json) != JsonKind::Null
                && let Some(json) = change(&field.json).map_err(field_error)?
            {
                field.json = Cow::Owned(json);
            }
            return Ok(());
        }

        let range = nested_json::find(&field.json, path.nested_names())
            .map_err(|error| traversal_violation(path, error))?;
        let is_value = |json: &str| json_kind(json) != JsonKind::Null && !is_unavailable(json);
        let Some(range) = range.filter(|range| is_value(&field.json[range.clone()])) else {
            return Ok(());
        };
        if let Some(json) = change(&field.json[range.clone()]).map_err(field_error)? {
            field.json.to_mut().replace_range(range, &json);
        }
        Ok(())
    }

    /// Sets the value at `path`. An existing field keeps its position, and a new one is appended.
    pub(crate) fn set(&mut self, path: &FieldPath, json: Cow<'a, str>) -> Result<(), Violation> {
        let subpath = path.nested_names();
        match self.fields.iter_mut().find(|field| field.name == path.top_level_name()) {
            Some(field) if subpath.is_empty() => field.json = json,
            Some(field) => {
                let updated_json = nested_json::set(&field.json, subpath, &json);
                field.json = Cow::Owned(updated_json.map_err(|error| traversal_violation(path, error))?);
            }
            None => {
                let json =
                    if subpath.is_empty() { json } else { Cow::Owned(nested_json::nest(subpath, &json)) };
                self.fields.push(Field { name: Cow::Owned(path.top_level_name().to_owned()), json });
            }
        }

        Ok(())
    }

    /// Removes the value at `path` and returns it.
    pub(crate) fn take(&mut self, path: &FieldPath) -> Result<Option<Cow<'a, str>>, Violation> {
        let Some(field_index) = self.fields.iter().position(|field| field.name == path.top_level_name())
        else {
            return Ok(None);
        };
        if path.nested_names().is_empty() {
            return Ok(Some(self.fields.remove(field_index).json));
        }

        let removed_json = self.get(path)?.map(|json| Cow::Owned(json.to_owned()));
        let field = &mut self.fields[field_index];
        let remaining_json = nested_json::remove(&field.json, path.nested_names())
            .map_err(|error| traversal_violation(path, error))?;
        if let Some(remaining_json) = remaining_json {
            field.json = Cow::Owned(remaining_json);
        }
        Ok(removed_json)
    }

    /// Keeps only the fields at `paths`. An object in which nothing is kept is removed too.
    pub(crate) fn keep(&mut self, paths: &[FieldPath]) {
        self.fields.retain_mut(|field| {
            let mut matching_paths =
                paths.iter().filter(|path| path.top_level_name() == field.name).peekable();
            let Some(first_path) = matching_paths.peek() else { return false };
            if first_path.nested_names().is_empty() {
                return true;
            }

            let subpaths: Vec<_> = matching_paths.map(FieldPath::nested_names).collect();
            let Some(remaining_json) = nested_json::retain(&field.json, &subpaths) else { return false };
            field.json = Cow::Owned(remaining_json);
            true
        });
    }

    #[inline]
    fn find_field(&self, name: &str) -> Option<&Field<'a>> {
        self.fields.iter().find(|field| field.name == name)
    }

    /// Returns the value of a top-level field as JSON text.
    pub(crate) fn field(&self, name: &str) -> Option<&str> {
        self.find_field(name).map(|field| &*field.json)
    }

    pub(crate) fn set_field(&mut self, name: &str, json: String) {
        match self.fields.iter_mut().find(|field| field.name == name) {
            Some(field) => field.json = json.into(),
            None => self.fields.push(Field { name: name.to_owned().into(), json: json.into() }),
        }
    }

    /// Removes a top-level field.
    pub(crate) fn remove(&mut self, name: &str) {
        self.fields.retain(|field| field.name != name);
    }

    /// Whether the row is a Kafka message, as kafka-relay prints it.
    pub(crate) fn is_message(&self) -> bool {
        self.field("record") == Some("\"message\"")
            && ["value", "value_text", "value_b64"].iter().any(|name| self.field(name).is_some())
    }

    /// Whether the row is a message without a value.
    pub(crate) fn is_tombstone(&self) -> bool {
        self.is_message() && self.field("value") == Some("null")
    }

    /// Returns the row as JSON, without a line feed.
    pub(crate) fn json(&self) -> String {
        let mut line = Vec::new();
        self.write(&mut line);
        line.pop();
        String::from_utf8(line).unwrap_or_default()
    }

    /// Converts the row into one that borrows nothing.
    pub(crate) fn into_owned(self) -> Row<'static> {
        let to_owned_field = |field: Field| Field {
            name: Cow::Owned(field.name.into_owned()),
            json: Cow::Owned(field.json.into_owned()),
        };
        Row { fields: self.fields.into_iter().map(to_owned_field).collect() }
    }

    /// Appends the row as one line of JSON, with a line feed.
    pub(crate) fn write(&self, line: &mut Vec<u8>) {
        line.push(b'{');
        for (n, field) in self.fields.iter().enumerate() {
            if n > 0 {
                line.push(b',');
            }
            match &field.name {
                // A borrowed name had no escapes in the input, so it needs none in the output.
                Cow::Borrowed(name) => write_unescaped(name, line),
                Cow::Owned(name) => quote(name, line),
            }
            line.push(b':');
            line.extend_from_slice(field.json.as_bytes());
        }

        line.extend_from_slice(b"}\n");
    }
}

fn traversal_violation(path: &FieldPath, error: TraversalError) -> Violation {
    Violation::in_field(path, error.message())
}

fn write_unescaped(text: &str, out: &mut Vec<u8>) {
    out.push(b'"');
    out.extend_from_slice(text.as_bytes());
    out.push(b'"');
}

#[derive(Deserialize)]
struct Name<'a>(#[serde(borrow)] Cow<'a, str>);

impl<'de: 'a, 'a> Deserialize<'de> for Row<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct RowVisitor;
        impl<'de> Visitor<'de> for RowVisitor {
            type Value = Row<'de>;

            fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
                f.write_str("a JSON object")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Row<'de>, A::Error> {
                let mut row = Row { fields: Vec::with_capacity(16) };
                let mut seen_names = HashSet::new();
                while let Some((Name(name), value)) = map.next_entry::<Name, &RawValue>()? {
                    let is_duplicate = if row.fields.len() < LINEAR_SCAN_FIELDS {
                        row.find_field(&name).is_some()
                    } else {
                        if seen_names.is_empty() {
                            seen_names.extend(row.fields.iter().map(|field| field.name.clone()));
                        }
                        !seen_names.insert(name.clone())
                    };

                    if is_duplicate {
                        return Err(A::Error::custom(format!("the field `{name}` occurs twice")));
                    }
                    if row.fields.len() == MAX_FIELDS {
                        return Err(A::Error::custom(format!("more than {MAX_FIELDS} fields")));
                    }
                    row.fields.push(Field { name, json: Cow::Borrowed(value.get()) });
                }

                Ok(row)
            }
        }

        deserializer.deserialize_map(RowVisitor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use serde_json::Value;

    use crate::json_text::{quoted, unquote};

    /// Generates JSON objects, and random sequences of JSON tokens.
    fn json_like_text() -> impl Strategy<Value = String> {
        let token = prop::sample::select(vec![
            "{",
            "}",
            "[",
            "]",
            ",",
            ":",
            "\"a\"",
            "\"b\"",
            "\"",
            "\\u00e9",
            "\\ud83d\\ude00",
            "\\",
            "1",
            "-0.5e3",
            "null",
            "true",
            " ",
            "é",
            "\n",
        ]);

        let value = prop::sample::select(vec!["1", "1.50", "\"x\\n\"", "[1, {}]", "null", "{\"a\":1}"]);
        let fields = prop::collection::vec(("[a-e\"\\\\é]{1,3}", value), 0..5);
        let object = fields.prop_map(|fields| {
            let fields = fields.iter().map(|(name, value)| format!("{}: {value}", quoted(name)));
            format!("{{{}}}", fields.collect::<Vec<_>>().join(" ,"))
        });
        prop_oneof![object, prop::collection::vec(token, 0..12).prop_map(|parts| parts.concat())]
    }

    proptest! {
        #[test]
        fn parses_and_writes_objects_like_serde_json(line in json_like_text()) {
            let expected = serde_json::from_str::<serde_json::Map<String, Value>>(&line);
            match Row::parse(line.as_bytes()) {
                Ok(row) => {
                    let mut out = Vec::new();
                    row.write(&mut out);
                    prop_assert_eq!(serde_json::from_slice::<serde_json::Map<String, Value>>(&out).ok(), expected.ok());
                    for field in &row.fields {
                        let value: Value = serde_json::from_str(&field.json).unwrap();
                        prop_assert_eq!(json_kind(&field.json) == JsonKind::Text, value.is_string());
                        let unquoted = unquote(&field.json).filter(|_| value.is_string());
                        prop_assert_eq!(value.as_str(), unquoted.as_deref());
                    }
                }
                Err(violation) => prop_assert!(expected.is_err() || violation.error.contains("twice"), "{}", violation.error),
            }
        }

        #[test]
        fn never_panics_on_arbitrary_bytes(line: Vec<u8>) {
            let _ = Row::parse(&line);
        }
    }

    fn round_trip(line: &str) -> String {
        let mut out = Vec::new();
        Row::parse(line.as_bytes()).unwrap().write(&mut out);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn preserves_untouched_values_byte_for_byte() {
        let line =
            r#"{"big":123456789012345678901234567890.10,"e":1E5,"text":"a\u0041\/","n":{"x": [1, 2]}}"#;
        assert_eq!(round_trip(line), format!("{line}\n"));
    }

    #[test]
    fn rejects_invalid_rows() {
        for (line, expected) in [
            ("[1]", "not a JSON object"),
            ("1", "not a JSON object"),
            ("null", "not a JSON object"),
            ("", "not a JSON object"),
            ("{\"a\":1,\"a\":2}", "`a` occurs twice"),
            ("{\"a\":1,\"\\u0061\":2}", "`a` occurs twice"),
            ("{\"a\":NaN}", "at byte"),
            ("{\"a\":01}", "at byte"),
            ("{\"a\":1} {}", "at byte"),
            ("{\"a\":\"\x01\"}", "at byte"),
        ] {
            let violation = Row::parse(line.as_bytes()).unwrap_err();
            assert!(violation.error.contains(expected), "{line}: {}", violation.error);
        }

        assert!(Row::parse(b"{\"a\":\"\xff\"}").is_err());
    }

    #[test]
    fn rejects_a_row_with_too_many_fields() {
        let fields: Vec<_> = (0..=MAX_FIELDS).map(|n| format!("\"{n}\":0")).collect();
        let line = format!("{{{}}}", fields.join(","));
        assert!(Row::parse(line.as_bytes()).unwrap_err().error.contains("more than 4096"));
    }
}

//! Builds BSON documents (bsonspec.org), field by field or from JSON.

use std::fmt;

use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use crate::Number;

/// The server's limit on nesting.
const MAX_DEPTH: usize = 100;

/// A BSON document, built by appending fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Document {
    /// The encoded fields, after four bytes reserved for the length, without the terminating zero.
    bytes: Vec<u8>,
}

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

impl Default for Document {
    fn default() -> Self {
        Self { bytes: vec![0; 4] }
    }
}

impl Document {
    /// Creates an empty document.
    pub fn new() -> Self {
        Self::default()
    }

    /// Encodes a JSON object, preserving the order of its fields and every digit of its numbers.
    ///
    /// # Errors
    /// Names the field that MongoDB could not store.
    pub fn from_json(text: &[u8]) -> Result<Self, EncodeError> {
        Self::from_json_with_reserved(text, &[])
    }

    /// Encodes a JSON object that must not have any of the `reserved` top-level fields.
    ///
    /// # Errors
    /// As [`Document::from_json`].
    pub fn from_json_with_reserved(text: &[u8], reserved: &[&str]) -> Result<Self, EncodeError> {
        let document_error = |message: String| EncodeError { field: None, rule: None, message };
        let mut document = Self::new();
        for (name, value) in parse_fields(text).map_err(|error| document_error(error.to_string()))? {
            let field_error = |rule, message: &str| EncodeError {
                field: Some(name.clone()),
                rule: Some(rule),
                message: message.to_owned(),
            };
            if name.starts_with('$') {
                return Err(field_error("name", "a name that begins with $ is a command"));
            }
            if reserved.contains(&&*name) {
                return Err(field_error("name", "this field name is reserved"));
            }
            document.write_json(&name, value, 1).map_err(|(rule, message)| field_error(rule, message))?;
        }
        Ok(document)
    }

    /// Returns the encoded document.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = self.bytes.clone();
        end_document(&mut bytes, 0);
        bytes
    }

    /// Appends the encoded document to `out`.
    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        let start = out.len();
        out.extend_from_slice(&self.bytes);
        end_document(out, start);
    }

    /// Returns the encoded size in bytes.
    pub fn encoded_len(&self) -> usize {
        self.bytes.len() + 1
    }

    /// Appends a string field.
    #[must_use]
    pub fn string(mut self, name: &str, value: &str) -> Self {
        self.write_element_header(0x02, name);
        self.write_string(value);
        self
    }

    /// Appends a 64-bit integer field.
    #[must_use]
    pub fn int64(self, name: &str, value: i64) -> Self {
        self.number(name, Number::Int(value))
    }

    /// Appends a 32-bit integer field, for options where the server accepts no other type.
    #[must_use]
    pub fn int32(mut self, name: &str, value: i32) -> Self {
        self.write_element_header(0x10, name);
        self.bytes.extend_from_slice(&value.to_le_bytes());
        self
    }

    /// Appends a numeric field of the given BSON type.
    #[must_use]
    pub fn number(mut self, name: &str, value: Number) -> Self {
        self.write_number(name, value);
        self
    }

    /// Appends a boolean field.
    #[must_use]
    pub fn bool(mut self, name: &str, value: bool) -> Self {
        self.write_element_header(0x08, name);
        self.bytes.push(value.into());
        self
    }

    /// Appends a binary field.
    #[must_use]
    pub fn binary(mut self, name: &str, value: &[u8]) -> Self {
        self.write_element_header(0x05, name);
        self.bytes.extend_from_slice(&encode_length(value.len()));
        self.bytes.push(0);
        self.bytes.extend_from_slice(value);
        self
    }

    /// Appends an embedded document.
    #[must_use]
    pub fn document(mut self, name: &str, value: &Self) -> Self {
        self.write_element_header(0x03, name);
        value.write(&mut self.bytes);
        self
    }

    /// Appends all fields of another document.
    #[must_use]
    pub fn with_fields(mut self, other: &Self) -> Self {
        self.bytes.extend_from_slice(&other.bytes[4..]);
        self
    }

    /// Appends an array. Its items are the fields of `values`, which must be named `0`, `1` and so on.
    #[must_use]
    pub fn array(mut self, name: &str, values: &Self) -> Self {
        self.write_element_header(0x04, name);
        values.write(&mut self.bytes);
        self
    }

    /// Writes the type byte and the name that begin an element.
    fn write_element_header(&mut self, element_type: u8, name: &str) {
        self.bytes.push(element_type);
        self.bytes.extend_from_slice(name.as_bytes());
        self.bytes.push(0);
    }

    fn write_string(&mut self, value: &str) {
        self.bytes.extend_from_slice(&encode_length(value.len() + 1));
        self.bytes.extend_from_slice(value.as_bytes());
        self.bytes.push(0);
    }

    fn write_number(&mut self, name: &str, value: Number) {
        match value {
            Number::Int(value) => {
                self.write_element_header(0x12, name);
                self.bytes.extend_from_slice(&value.to_le_bytes());
            }
            Number::Double(value) => {
                self.write_element_header(0x01, name);
                self.bytes.extend_from_slice(&value.to_le_bytes());
            }
            Number::Decimal(bits) => {
                self.write_element_header(0x13, name);
                self.bytes.extend_from_slice(&bits.to_le_bytes());
            }
        }
    }

    /// Appends a JSON value. An error holds the violated rule and a message.
    fn write_json(
        &mut self,
        name: &str,
        value: &RawValue,
        depth: usize,
    ) -> Result<(), (&'static str, &'static str)> {
        let unreadable_error = |_| ("name", "it cannot be read");
        let json_text = value.get();
        if name.contains('\0') {
            return Err(("name", "a name has a zero byte"));
        }
        if depth >= MAX_DEPTH {
            return Err(("size", "nested deeper than 100 levels"));
        }
        match json_text.as_bytes().first() {
            Some(b'"') => {
                let json_text: std::borrow::Cow<str> = if json_text.contains('\\') {
                    serde_json::from_str::<String>(json_text).map_err(unreadable_error)?.into()
                } else {
                    json_text[1..json_text.len() - 1].into()
                };
                self.write_element_header(0x02, name);
                self.write_string(&json_text);
            }
            Some(b'{') => {
                self.write_element_header(0x03, name);
                let start = begin_document(&mut self.bytes);
                for (name, value) in
                    parse_fields(json_text.as_bytes()).map_err(|_| ("name", "a name occurs twice"))?
                {
                    self.write_json(&name, value, depth + 1)?;
                }
                end_document(&mut self.bytes, start);
            }
            Some(b'[') => {
                self.write_element_header(0x04, name);
                let start = begin_document(&mut self.bytes);
                let array_items: Vec<&RawValue> =
                    serde_json::from_str(json_text).map_err(unreadable_error)?;
                for (index, value) in array_items.into_iter().enumerate() {
                    self.write_json(&index.to_string(), value, depth + 1)?;
                }
                end_document(&mut self.bytes, start);
            }
            Some(b'n') => self.write_element_header(0x0a, name),
            Some(first @ (b't' | b'f')) => {
                self.write_element_header(0x08, name);
                self.bytes.push((*first == b't').into());
            }
            _ => {
                let number =
                    Number::parse(json_text).ok_or(("number", "more than 34 digits, or out of range"))?;
                self.write_number(name, number);
            }
        }
        Ok(())
    }
}

fn encode_length(bytes: usize) -> [u8; 4] {
    // Saturating is harmless: a message of that size is rejected before it is sent.
    i32::try_from(bytes).unwrap_or(i32::MAX).to_le_bytes()
}

fn begin_document(bytes: &mut Vec<u8>) -> usize {
    bytes.extend_from_slice(&[0; 4]);
    bytes.len() - 4
}

fn end_document(bytes: &mut Vec<u8>, start: usize) {
    bytes.push(0);
    let length = encode_length(bytes.len() - start);
    bytes[start..start + 4].copy_from_slice(&length);
}

/// Returns a field name that occurs twice. Sorts the names, because there may be a million.
fn find_duplicate_name(fields: &[(String, &RawValue)]) -> Option<String> {
    let mut names: Vec<_> = fields.iter().map(|(name, _)| name.as_str()).collect();
    names.sort_unstable();
    let pair = names.windows(2).find(|pair| pair[0] == pair[1])?;
    Some(pair[0].to_owned())
}

/// Parses the fields of a JSON object in order, and rejects duplicate names.
fn parse_fields(text: &[u8]) -> serde_json::Result<Vec<(String, &RawValue)>> {
    struct FieldsVisitor;
    impl<'de> Visitor<'de> for FieldsVisitor {
        type Value = Vec<(String, &'de RawValue)>;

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
    use super::*;
    use crate::decode;

    #[test]
    fn a_row_round_trips() {
        let row = r#"{"z":1,"a":"é\n\u0000","n":12.5,"big":12345678901234567890,"l":[1,"",[]],"m":{"a":null,"b":true}}"#;
        let document = Document::from_json(row.as_bytes()).unwrap();
        assert_eq!(document.to_bytes().len(), document.encoded_len());
        let decoded_json = decode(&document.to_bytes()).unwrap().to_string();
        let decimal = r#"{"$numberDecimal":"12345678901234567890"}"#;
        assert_eq!(decoded_json, row.replace("12345678901234567890", decimal));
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
            let error = Document::from_json(row.as_bytes()).unwrap_err();
            assert_eq!((error.field.as_deref(), error.rule), (field, rule), "{row}: {}", error.message);
        }
    }

    #[test]
    fn encodes_many_fields_without_quadratic_time() {
        let fields: Vec<_> = (0..200_000).map(|field| format!("\"a field called {field}\":1")).collect();
        let started_at = std::time::Instant::now();
        assert!(Document::from_json(format!("{{{}}}", fields.join(",")).as_bytes()).is_ok());
        assert!(started_at.elapsed() < std::time::Duration::from_secs(10));
    }

    // The example of bsonspec.org.
    #[test]
    fn encoding_matches_the_specification_example() {
        assert_eq!(
            Document::new().string("hello", "world").to_bytes(),
            b"\x16\0\0\0\x02hello\0\x06\0\0\0world\0\0"
        );
    }
}

//! The `reject` record, for input rows that a command could not process.

use data_encoding::BASE64;
use serde::Serialize;
use serde_json::value::RawValue;

/// A rejected input row, with the reason.
///
/// The line is in `row` if it is JSON other than null, in `row_text` if it is other UTF-8 text, and in
/// `row_b64` otherwise.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "reject")]
pub struct Reject {
    /// The line number in the input, from 1.
    pub line: u64,
    /// The invalid field; null if the row as a whole is invalid.
    pub field: Option<String>,
    /// The rule that the row violates; null if the line is not a row at all.
    pub rule: Option<String>,
    /// The error message.
    pub error: String,
    /// The original line, byte for byte; null if it is not JSON, or is a JSON null.
    #[cfg_attr(feature = "schema", schemars(with = "Option<serde_json::Value>"))]
    pub row: Option<Box<RawValue>>,
    /// The line if it is text but not JSON; null otherwise.
    pub row_text: Option<String>,
    /// The line in base64 if it is not UTF-8; null otherwise.
    pub row_b64: Option<String>,
    /// The full length of the line in bytes; more than this record holds if the line was truncated.
    pub row_bytes: u64,
}

impl Reject {
    /// Creates the record of an input line, with an empty error message. `bytes` may be truncated;
    /// `row_bytes` is the line's full length.
    pub fn new(line: u64, bytes: &[u8], row_bytes: u64) -> Self {
        let line_text = std::str::from_utf8(bytes).ok();
        let is_complete = bytes.len() as u64 == row_bytes;

        // A JSON null in `row` would look like an absent row.
        let row = line_text.filter(|line_text| is_complete && line_text.trim() != "null");
        let row = row
            .and_then(|line_text| serde_json::from_str::<&RawValue>(line_text).ok())
            .map(ToOwned::to_owned);

        Self {
            line,
            field: None,
            rule: None,
            error: String::new(),
            row_text: if row.is_none() { line_text.map(str::to_owned) } else { None },
            row_b64: if line_text.is_none() { Some(BASE64.encode(bytes)) } else { None },
            row,
            row_bytes,
        }
    }
}

/// The reason that a row is rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowError {
    /// The invalid field; `None` if the row as a whole is invalid.
    pub field: Option<String>,
    /// The command's one-word name for the violated rule; `None` if the line is not a row at all.
    pub rule: Option<&'static str>,
    /// The explanation of why the row is invalid, for the `reject` record.
    pub message: String,
}

impl RowError {
    /// Creates an error for the row as a whole.
    pub fn whole_row(message: impl Into<String>) -> Self {
        Self { field: None, rule: None, message: message.into() }
    }

    /// Creates an error for a field that violates a rule.
    pub fn field(field: &str, rule: &'static str, message: impl Into<String>) -> Self {
        Self { field: Some(field.to_owned()), rule: Some(rule), message: message.into() }
    }

    /// Builds the reject record of an input line with this error; see [`Reject::new`].
    pub fn into_reject(self, line: u64, bytes: &[u8], row_bytes: u64) -> Reject {
        Reject {
            field: self.field,
            rule: self.rule.map(str::to_owned),
            error: self.message,
            ..Reject::new(line, bytes, row_bytes)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stores_a_row_as_json_text_or_base64() {
        let record = |bytes: &[u8], length| serde_json::to_value(Reject::new(7, bytes, length)).unwrap();
        let json = record(b"{\"a\":1.10}\r", 11);
        assert_eq!(
            (&json["row"]["a"], &json["row_text"]),
            (&serde_json::json!(1.1), &serde_json::Value::Null)
        );
        assert_eq!(record(b"\xff", 1)["row_b64"], "/w==");
        assert_eq!(record(b"x", 1)["row_text"], "x");

        assert_eq!(record(b"null", 4)["row_text"], "null");
        let truncated_record = record(b"1", 2_000_000);
        assert_eq!(
            (&truncated_record["row"], &truncated_record["row_text"], &truncated_record["row_bytes"]),
            (&serde_json::Value::Null, &"1".into(), &2_000_000.into())
        );
    }
}

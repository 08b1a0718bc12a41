//! Classifies, quotes and unquotes single JSON values without parsing them.

use std::borrow::Cow;

use ndjson::quote;

/// Debezium's placeholder for a long value that an update did not change. While the rules run, it also
/// stands for the columns in `unchanged` of a `row_change`.
pub(crate) const UNAVAILABLE_VALUE: &str = "\"__debezium_unavailable_value\"";

/// Whether a value is Debezium's [`UNAVAILABLE_VALUE`] placeholder, as a string, in an array, or as Base64
/// bytes.
pub(crate) fn is_unavailable(json: &str) -> bool {
    json.trim_start_matches('[').trim_end_matches(']') == UNAVAILABLE_VALUE
        || json == "\"X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==\""
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum JsonKind {
    Null,
    Bool,
    Number,
    Text,
    Nested,
}

impl JsonKind {
    /// Describes the type for an error message, such as "a number".
    pub(crate) fn description(self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Bool => "a boolean",
            Self::Number => "a number",
            Self::Text => "text",
            Self::Nested => "a list or an object",
        }
    }
}

/// Returns the type of a JSON value, from its first byte.
pub(crate) fn json_kind(json: &str) -> JsonKind {
    match json.as_bytes().first() {
        Some(b'"') => JsonKind::Text,
        Some(b'{' | b'[') => JsonKind::Nested,
        Some(b't' | b'f') => JsonKind::Bool,
        Some(b'n') => JsonKind::Null,
        _ => JsonKind::Number,
    }
}

/// Like [`unquote`], but returns an error message for an invalid escape.
pub(crate) fn try_unquote(json: &str) -> Result<Cow<'_, str>, String> {
    unquote(json).ok_or_else(|| "an invalid escape in its text".to_owned())
}

/// Returns the contents of a JSON string, or any other JSON value unchanged. Returns `None` for an invalid
/// escape.
pub(crate) fn unquote(json: &str) -> Option<Cow<'_, str>> {
    match json.strip_circumfix('"', '"') {
        Some(inner) if !inner.contains('\\') => Some(Cow::Borrowed(inner)),
        Some(_) => serde_json::from_str(json).ok().map(Cow::Owned),
        None => Some(Cow::Borrowed(json)),
    }
}

/// Encodes text as a JSON string.
pub(crate) fn quoted(text: &str) -> String {
    let mut json = Vec::with_capacity(text.len() + 2);
    quote(text, &mut json);
    String::from_utf8(json).unwrap_or_default()
}

//! A line of a check's output. It is parsed once, where the output is read.

use std::fmt;

use serde::de::DeserializeOwned;
use serde_json::Value;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Line {
    /// A JSON object.
    Record(Value),
    /// Text that only starts like a record, such as one that was cut off.
    Damaged(String),
    /// The advice that follows an error message of one of our commands.
    Hint(String),
    /// Any other message, or the output of a program of the system.
    Text(String),
}

impl Line {
    pub(super) fn parse(text: &str) -> Self {
        if let Ok(record @ Value::Object(_)) = serde_json::from_str(text) {
            Self::Record(record)
        } else if text.starts_with('{') {
            Self::Damaged(text.to_owned())
        } else if text.starts_with("hint: ") {
            Self::Hint(text.to_owned())
        } else {
            Self::Text(text.to_owned())
        }
    }

    pub(super) fn as_record(&self) -> Option<&Value> {
        if let Self::Record(record) = self { Some(record) } else { None }
    }

    pub(super) fn as_text(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }

    /// Returns the record, if it has this type and can be read.
    pub(super) fn record_of<T: DeserializeOwned>(&self, kind: &str) -> Option<T> {
        let record = self.as_record()?;
        if record["record"] != kind {
            return None;
        }
        T::deserialize(record).ok()
    }
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Record(record) => record.fmt(f),
            Self::Damaged(text) | Self::Hint(text) | Self::Text(text) => f.write_str(text),
        }
    }
}

/// Whether a line of a collector's output is a `scrape`, even a damaged one. Its many metrics need not be parsed for that.
pub(super) fn is_scrape(text: &str) -> bool {
    text.starts_with(r#"{"record":"scrape""#)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_line_is_recognized_and_keeps_its_text() {
        let texts = [r#"{"record":"vip","local":true}"#, r#"{"record":"v"#, "hint: add --vip", "[1]"];
        let lines = texts.map(Line::parse);
        assert!(matches!(lines, [Line::Record(_), Line::Damaged(_), Line::Hint(_), Line::Text(_)]));
        assert_eq!(lines.map(|line| line.to_string()), texts);
    }
}

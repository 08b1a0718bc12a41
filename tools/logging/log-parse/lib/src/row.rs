//! Writes the JSON fields of a row, each followed by a comma.

#![expect(clippy::inline_always, reason = "a constant name is copied without a call")]

use crate::Level;

#[inline(always)]
pub(crate) fn write_string(name: &str, value: &str, out: &mut Vec<u8>) {
    write_key(name, out);
    ndjson::quote(value, out);
    out.push(b',');
}

/// Writes a field with a string value, unless the value is empty or `-`.
#[inline(always)]
pub(crate) fn write_present(name: &str, value: &str, out: &mut Vec<u8>) {
    if !matches!(value, "" | "-") {
        write_string(name, value, out);
    }
}

#[inline]
pub(crate) fn write_level(level: Level, out: &mut Vec<u8>) {
    out.extend_from_slice(b"\"log.level\":\"");
    out.extend_from_slice(level.name().as_bytes());
    out.extend_from_slice(b"\",");
}

/// Reads the value of a level field. A name outside the vocabulary is written at once, in lower case.
#[inline]
pub(crate) fn level_or_write(value: &str, out: &mut Vec<u8>) -> EventLevel {
    Level::from_field(value).map_or_else(
        || {
            write_string("log.level", &value.to_lowercase(), out);
            EventLevel::Written
        },
        EventLevel::Known,
    )
}

/// What is known about the level of an event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum EventLevel {
    #[default]
    Absent,
    Known(Level),
    /// The row has a level that is outside the vocabulary.
    Written,
}

impl From<Option<Level>> for EventLevel {
    fn from(level: Option<Level>) -> Self {
        level.map_or(Self::Absent, Self::Known)
    }
}

/// Writes `app` with these string fields, if there are any. The names must differ.
#[inline]
pub(crate) fn write_app<'a>(fields: impl IntoIterator<Item = (&'a str, &'a str)>, out: &mut Vec<u8>) {
    write_object("app", out, |out| {
        for (name, value) in fields {
            ndjson::quote(name, out);
            out.push(b':');
            ndjson::quote(value, out);
            out.push(b',');
        }
    });
}

/// Writes a field whose value is an object, unless `write_fields` writes nothing.
#[inline]
pub(crate) fn write_object(name: &str, out: &mut Vec<u8>, write_fields: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    ndjson::quote(name, out);
    out.extend_from_slice(b":{");
    write_fields(out);
    if out.pop() == Some(b',') {
        out.extend_from_slice(b"},");
    } else {
        out.truncate(start);
    }
}

/// Writes a field whose value is already JSON.
#[inline(always)]
pub(crate) fn write_raw(name: &str, value: &str, out: &mut Vec<u8>) {
    write_key(name, out);
    out.extend_from_slice(value.as_bytes());
    out.push(b',');
}

/// Writes a key and its colon. The name must not need escaping.
#[inline(always)]
pub(crate) fn write_key(name: &str, out: &mut Vec<u8>) {
    out.push(b'"');
    out.extend_from_slice(name.as_bytes());
    out.extend_from_slice(b"\":");
}

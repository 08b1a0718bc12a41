//! Parses logfmt: `time=… level=error msg="no socket"`.

use std::borrow::Cow;
use std::collections::HashSet;

use super::{Entry, Format, split_at_byte, split_at_quote};
use crate::row::{self, EventLevel};
use crate::time::{Clock, LineTime};

static IS_KEY_BYTE: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = 0_u8;
    while byte.is_ascii() {
        table[byte as usize] =
            byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.' | b'-' | b'/' | b'@');
        byte += 1;
    }
    table
};

/// Parses a line that consists of pairs alone, among them a level or a message. Its time is only read if there is a
/// `clock`.
#[inline]
pub(super) fn parse<'a>(line: &'a str, clock: Option<&Clock>, out: &mut Vec<u8>) -> Option<Entry<'a>> {
    let mut pairs = Vec::new();
    let mut rest = line.trim_end();
    while !rest.is_empty() {
        let (key, value, after) = next_pair(rest)?;
        pairs.reserve(if pairs.is_empty() { 12 } else { 0 });
        pairs.push((key, value));
        rest = after.trim_start();
    }

    let find = |keys: &[&str]| pairs.iter().find(|(key, _)| keys.contains(key)).map(|(_, value)| value);
    let level = find(&["level", "lvl", "severity"]);
    let message = find(&["msg", "message"]);

    // Without a message, `level=3` may be about anything.
    let has_level = level.is_some_and(|word| crate::Level::from_word(word).is_some());
    if pairs.len() < 2 || !has_level && message.is_none() {
        return None;
    }

    let time = match clock {
        Some(clock) => {
            find(&["time", "ts", "t", "timestamp"]).map_or(LineTime::Absent, |text| clock.field(text))
        }
        None => LineTime::Absent,
    };
    let level = level.map_or(EventLevel::Absent, |value| row::level_or_write(value, out));
    let message = message.cloned().unwrap_or(line.into());
    let mut keys = HashSet::new();
    let has_duplicate = match pairs.len() {
        ..=32 => {
            pairs.iter().enumerate().any(|(i, (key, _))| pairs[..i].iter().any(|(other, _)| other == key))
        }
        _ => !pairs.iter().all(|(key, _)| keys.insert(*key)),
    };

    if has_duplicate {
        keys.clear();
        pairs.retain(|(key, _)| keys.insert(*key));
        row::write_string("event.original", line, out);
    }

    // No byte of a key needs an escape.
    row::write_object("app", out, |out| {
        for (key, value) in &pairs {
            row::write_string(key, value, out);
        }
    });
    Some(Entry { format: Format::Logfmt, time, level, message: Some(message) })
}

/// Returns the first key, its value, and the text after it.
#[inline]
fn next_pair(text: &str) -> Option<(&str, Cow<'_, str>, &str)> {
    let is_key_byte = |byte: u8| IS_KEY_BYTE[usize::from(byte)];
    let (key, rest) = text.split_at(text.bytes().position(|byte| !is_key_byte(byte)).filter(|end| *end > 0)?);
    let rest = rest.strip_prefix('=')?;
    let Some(quoted) = rest.strip_prefix('"') else {
        let (value, after) = split_at_byte(rest, b' ').unwrap_or((rest, ""));
        return Some((key, value.into(), after));
    };

    let (value, after) =
        split_at_quote(quoted).filter(|(_, after)| after.is_empty() || after.starts_with(' '))?;
    Some((key, unescape(value), after))
}

/// Resolves the usual escapes of a Go string, and leaves the others as they are.
fn unescape(value: &str) -> Cow<'_, str> {
    let mut text = String::new();
    let mut rest = value;
    while let Some(index) = memchr::memchr(b'\\', rest.as_bytes()) {
        let before = &rest[..index];
        let after = &rest[index + 1..];
        let (character, length) = match after.as_bytes().first() {
            Some(b'n') => ('\n', 1),
            Some(b'r') => ('\r', 1),
            Some(b't') => ('\t', 1),
            Some(escaped @ (b'"' | b'\\')) => (char::from(*escaped), 1),
            _ => ('\\', 0),
        };

        text.reserve(rest.len());
        text.push_str(before);
        text.push(character);
        rest = &after[length..];
    }

    if text.is_empty() { value.into() } else { (text + rest).into() }
}

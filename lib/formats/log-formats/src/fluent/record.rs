//! Parses JSON lines into events and encodes their records as `MessagePack`.

use std::borrow::Cow;

use memchr::memchr2;
use ndjson::{FieldSelector, ScanError, Value};

use crate::fluent::{EventTime, TAG_FIELD, TIME_FIELD, number, pack};

/// The markers of a map and an array with a 16-bit count. Those with a 32-bit count are one higher.
const MAP16_MARKER: u8 = 0xde;
const ARRAY16_MARKER: u8 = 0xdc;

/// An event to send, backed by a line that holds a JSON object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event<'a> {
    line: &'a [u8],
    /// The value of the `fluent.tag` field.
    pub tag: Option<Cow<'a, str>>,
    /// The value of the `@timestamp` field, if it is a valid time.
    pub time: Option<EventTime>,
}

/// Validates JSON lines and extracts their tag and time.
#[derive(Debug)]
pub struct EventParser {
    field_selector: FieldSelector,
}

impl Default for EventParser {
    fn default() -> Self {
        let mut field_selector = FieldSelector::new();
        for name in [TIME_FIELD, TAG_FIELD] {
            // A leading slash makes the name a JSON pointer, in which dots are literal.
            let select_result = field_selector.select(&format!("/{name}"));
            debug_assert!(select_result.is_ok(), "{name} is a name");
        }
        Self { field_selector }
    }
}

impl EventParser {
    /// Parses a line into an event.
    ///
    /// # Errors
    /// Fails if the line is not a JSON object.
    pub fn parse<'a>(&self, line: &'a [u8]) -> Result<Event<'a>, ScanError> {
        let mut field_values = [Value::Missing; 2];
        self.field_selector.extract(line, &mut field_values)?;
        let [time, tag] = field_values;
        let time = match time {
            Value::Text(text) => EventTime::parse_text(&text.decode()),
            Value::Number(number) => EventTime::parse_number(number),
            _ => None,
        };
        Ok(Event { line, tag: tag.text(), time })
    }
}

impl Event<'_> {
    /// Encodes all fields of the event as a `MessagePack` map.
    pub(crate) fn pack(&self, out: &mut Vec<u8>) {
        Transcoder { json_bytes: self.line, offset: 0 }.pack_value(out);
    }
}

/// Converts JSON to `MessagePack`. The JSON must already be validated, since syntax errors are not detected.
struct Transcoder<'a> {
    json_bytes: &'a [u8],
    offset: usize,
}

impl Transcoder<'_> {
    /// Skips whitespace, commas and colons, and returns the next byte without consuming it.
    fn peek_token(&mut self) -> u8 {
        let unread_bytes = self.json_bytes.get(self.offset..).unwrap_or_default();
        let is_separator = |byte: &&u8| matches!(byte, b' ' | b'\t' | b'\r' | b'\n' | b',' | b':');
        self.offset += unread_bytes.iter().take_while(is_separator).count();
        self.json_bytes.get(self.offset).copied().unwrap_or(b']')
    }

    fn pack_value(&mut self, out: &mut Vec<u8>) {
        match self.peek_token() {
            b'"' => self.pack_string(out),
            b'{' => self.pack_container(b'}', MAP16_MARKER, out),
            b'[' => self.pack_container(b']', ARRAY16_MARKER, out),
            b't' => self.pack_literal(4, |out| pack::bool(true, out), out),
            b'f' => self.pack_literal(5, |out| pack::bool(false, out), out),
            b'n' => self.pack_literal(4, pack::nil, out),
            _ => {
                let unread_bytes = &self.json_bytes[self.offset..];
                let is_number_byte =
                    |byte: &&u8| matches!(byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E');
                let length = unread_bytes.iter().take_while(is_number_byte).count();
                number::pack(std::str::from_utf8(&unread_bytes[..length]).unwrap_or_default(), out);
                // Advance by at least one byte, so that invalid input cannot cause an endless loop.
                self.offset += length.max(1);
            }
        }
    }

    fn pack_literal(&mut self, length: usize, pack: impl FnOnce(&mut Vec<u8>), out: &mut Vec<u8>) {
        self.offset += length;
        pack(out);
    }

    /// Encodes an object or array. The element count precedes the elements but is known only after them, so a
    /// 16-bit count is reserved and widened if needed.
    fn pack_container(&mut self, closing_bracket: u8, marker16: u8, out: &mut Vec<u8>) {
        self.offset += 1;
        let start = out.len();
        out.extend_from_slice(&[marker16, 0, 0]);

        let mut element_count = 0_u32;
        while self.peek_token() != closing_bracket && self.offset < self.json_bytes.len() {
            if closing_bracket == b'}' {
                self.pack_string(out);
            }
            self.pack_value(out);
            element_count += 1;
        }

        self.offset += 1;
        if let Ok(element_count) = u16::try_from(element_count) {
            out[start + 1..start + 3].copy_from_slice(&element_count.to_be_bytes());
        } else {
            let [a, b, c, d] = element_count.to_be_bytes();
            out.splice(start..start + 3, [marker16 + 1, a, b, c, d]);
        }
    }

    fn pack_string(&mut self, out: &mut Vec<u8>) {
        let start = self.offset;
        let mut position = start + 1;
        let mut is_escaped = false;
        while let Some(distance) = self.json_bytes.get(position..).and_then(|rest| memchr2(b'"', b'\\', rest))
        {
            position += distance;
            if self.json_bytes[position] == b'"' {
                break;
            }
            is_escaped = true;
            position += 2;
        }

        let end = (position + 1).min(self.json_bytes.len());
        self.offset = end;
        let quoted_string = &self.json_bytes[start..end];

        if is_escaped {
            pack::string(&serde_json::from_slice::<String>(quoted_string).unwrap_or_default(), out);
        } else {
            let content = std::str::from_utf8(&quoted_string[1..quoted_string.len() - 1]).unwrap_or_default();
            pack::string(content, out);
        }
    }
}

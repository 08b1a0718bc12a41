//! JSON as `MessagePack`.

use std::borrow::Cow;

use memchr::memchr2;
use ndjson::{FieldSelector, ScanError, Value};

use crate::{TAG, TIME, Time, number, pack};

/// An event as somebody wrote it: a JSON object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event<'a> {
    line: &'a [u8],
    /// What its field `fluent.tag` says.
    pub tag: Option<Cow<'a, str>>,
    /// What its field `@timestamp` says, if that is a time.
    pub time: Option<Time>,
}

/// Reads events.
#[derive(Debug)]
pub struct Reader {
    fields: FieldSelector,
}

impl Default for Reader {
    fn default() -> Self {
        let mut fields = FieldSelector::new();
        for name in [TIME, TAG] {
            // With a slash in front a dot is part of the name.
            let known = fields.select(&format!("/{name}"));
            debug_assert!(known.is_ok(), "{name} is a name");
        }
        Self { fields }
    }
}

impl Reader {
    /// Reads an event.
    ///
    /// # Errors
    /// Fails if the line is no JSON object.
    pub fn read<'a>(&self, line: &'a [u8]) -> Result<Event<'a>, ScanError> {
        let mut found = [Value::Missing; 2];
        self.fields.extract(line, &mut found)?;
        let [time, tag] = found;
        let time = match time {
            Value::Text(text) => Time::of_text(&text.decode()),
            Value::Number(number) => Time::of_number(number),
            _ => None,
        };
        Ok(Event { line, tag: tag.text(), time })
    }
}

impl Event<'_> {
    /// Adds all its fields.
    pub(crate) fn pack(&self, to: &mut Vec<u8>) {
        Walk { text: self.line, at: 0 }.value(to);
    }
}

/// Goes through JSON that was checked: what could not be there is not looked for.
struct Walk<'a> {
    text: &'a [u8],
    at: usize,
}

impl Walk<'_> {
    /// The next byte that is neither space nor a comma or colon.
    fn next(&mut self) -> u8 {
        let rest = self.text.get(self.at..).unwrap_or_default();
        let between = |byte: &&u8| matches!(byte, b' ' | b'\t' | b'\r' | b'\n' | b',' | b':');
        self.at += rest.iter().take_while(between).count();
        self.text.get(self.at).copied().unwrap_or(b']')
    }

    fn value(&mut self, to: &mut Vec<u8>) {
        match self.next() {
            b'"' => self.string(to),
            b'{' => self.members(b'}', 0xde, to),
            b'[' => self.members(b']', 0xdc, to),
            b't' => self.word(4, |to| pack::bool(true, to), to),
            b'f' => self.word(5, |to| pack::bool(false, to), to),
            b'n' => self.word(4, pack::nil, to),
            _ => {
                let rest = &self.text[self.at..];
                let is_part = |byte: &&u8| matches!(byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E');
                let length = rest.iter().take_while(is_part).count();
                number::pack(std::str::from_utf8(&rest[..length]).unwrap_or_default(), to);
                // Always further, whatever was there.
                self.at += length.max(1);
            }
        }
    }

    fn word(&mut self, length: usize, pack: impl FnOnce(&mut Vec<u8>), to: &mut Vec<u8>) {
        self.at += length;
        pack(to);
    }

    /// The members of an object or a list. Their number stands before them and is known behind them, so
    /// there is room for it.
    fn members(&mut self, end: u8, short: u8, to: &mut Vec<u8>) {
        self.at += 1;
        let start = to.len();
        to.extend_from_slice(&[short, 0, 0]);
        let mut count = 0_u32;
        while self.next() != end && self.at < self.text.len() {
            if end == b'}' {
                self.string(to);
            }
            self.value(to);
            count += 1;
        }
        self.at += 1;
        if let Ok(count) = u16::try_from(count) {
            to[start + 1..start + 3].copy_from_slice(&count.to_be_bytes());
        } else {
            let [a, b, c, d] = count.to_be_bytes();
            to.splice(start..start + 3, [short + 1, a, b, c, d]);
        }
    }

    fn string(&mut self, to: &mut Vec<u8>) {
        let start = self.at;
        let (mut at, mut is_escaped) = (start + 1, false);
        while let Some(found) = self.text.get(at..).and_then(|rest| memchr2(b'"', b'\\', rest)) {
            at += found;
            if self.text[at] == b'"' {
                break;
            }
            is_escaped = true;
            at += 2;
        }
        let end = (at + 1).min(self.text.len());
        self.at = end;
        let quoted = &self.text[start..end];
        if is_escaped {
            pack::text(&serde_json::from_slice::<String>(quoted).unwrap_or_default(), to);
        } else {
            let plain = std::str::from_utf8(&quoted[1..quoted.len() - 1]).unwrap_or_default();
            pack::text(plain, to);
        }
    }
}

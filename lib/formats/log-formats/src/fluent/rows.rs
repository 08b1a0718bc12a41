//! Writes received events as NDJSON.

use crate::fluent::time::TimeFormatter;
use crate::fluent::unpack::{Decoder, Item};
use crate::fluent::{Error, EventTime, Result, TAG_FIELD, TIME_FIELD, json};

/// An output buffer of events, one JSON object per line.
#[derive(Clone, Debug)]
pub struct NdjsonRows {
    /// The rows, each terminated by a newline.
    pub bytes: Vec<u8>,
    formatter: TimeFormatter,
    now: EventTime,
}

impl NdjsonRows {
    /// Creates an empty buffer. Events without a time get `now`.
    pub fn new(now: EventTime) -> Self {
        Self { bytes: Vec::new(), formatter: TimeFormatter::default(), now }
    }

    /// Sets the time for subsequent events that have none.
    pub fn set_now(&mut self, now: EventTime) {
        self.now = now;
    }

    /// Decodes and appends a `[time, record]` entry.
    pub(crate) fn push_entry(&mut self, decoder: &mut Decoder, tag: &[u8]) -> Result<()> {
        let Item::Array(count @ 2..) = decoder.read_item()? else {
            return Err(Error::Malformed("an event that is not a list of a time and a record"));
        };
        self.push_event(decoder, tag)?;
        for _ in 2..count {
            decoder.skip().map(drop)?;
        }
        Ok(())
    }

    /// Decodes a time followed by a record, and appends the event.
    pub(crate) fn push_event(&mut self, decoder: &mut Decoder, tag: &[u8]) -> Result<()> {
        let mut lookahead = *decoder;
        // Fluent Bit may send `[time, metadata]` in place of the time.
        if let Item::Array(2) = lookahead.read_item()? {
            let time = EventTime::from_item(&lookahead.read_item()?);
            let mut metadata = lookahead;
            decoder.skip()?;
            let is_metadata_empty = matches!(lookahead.read_item()?, Item::Map(0) | Item::Nil);
            return self.push_record(decoder, time, tag, (!is_metadata_empty).then_some(&mut metadata));
        }

        let time = EventTime::from_item(&decoder.read_item()?);
        self.push_record(decoder, time, tag, None)
    }

    /// Appends a record's fields, followed by the metadata, time and tag. A time or tag field in the record
    /// takes precedence.
    pub(crate) fn push_record(
        &mut self,
        decoder: &mut Decoder,
        time: Option<EventTime>,
        tag: &[u8],
        metadata: Option<&mut Decoder>,
    ) -> Result<()> {
        let Self { bytes: out, formatter, now } = self;
        let mut has_time = false;
        let mut has_tag = false;
        out.push(b'{');

        let start = out.len();
        let mut lookahead = *decoder;
        match lookahead.read_item()? {
            Item::Map(count) => {
                *decoder = lookahead;
                for _ in 0..count {
                    let key_start = out.len();
                    json::write_key(decoder, formatter, out)?;
                    // The key was written as `"name":`.
                    let field_name = &out[key_start + 1..out.len() - 2];
                    has_time |= field_name == TIME_FIELD.as_bytes();
                    has_tag |= field_name == TAG_FIELD.as_bytes();
                    json::write_value(decoder, formatter, 1, out)?;
                    out.push(b',');
                }
            }
            Item::Nil => *decoder = lookahead,
            // A record that is not a map becomes the `message` field, like a plain log line.
            _ => {
                out.extend_from_slice(b"\"message\":");
                json::write_as_string(decoder, formatter, out)?;
                out.push(b',');
            }
        }

        if let Some(metadata) = metadata {
            out.extend_from_slice(b"\"fluent.metadata\":");
            json::write_value(metadata, formatter, 1, out)?;
            out.push(b',');
        }
        if !has_time {
            out.extend_from_slice(b"\"@timestamp\":\"");
            formatter.write(time.unwrap_or(*now), out);
            out.extend_from_slice(b"\",");
        }

        if !has_tag {
            out.extend_from_slice(b"\"fluent.tag\":");
            out.extend_from_slice(tag);
            out.push(b',');
        }
        // Remove the comma after the last field.
        if out.len() > start {
            out.pop();
        }

        out.extend_from_slice(b"}\n");
        Ok(())
    }
}

//! Batches events into a chunk and encodes it as one message.

use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;

use crate::fluent::record::Event;
use crate::fluent::{Error, EventTime, Result, pack};

/// The event mode of the forward protocol, which determines how a message carries its events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// `PackedForward`: the events are concatenated in one binary value, which the receiver need not decode.
    #[default]
    Packed,
    /// `CompressedPackedForward`: like `PackedForward`, compressed with gzip.
    Gzip,
    /// `Forward`: the events are an array.
    Forward,
    /// `Message`: a single event.
    Message,
}

/// Events with the same tag that are sent and acknowledged together.
#[derive(Clone, Debug)]
pub struct Chunk {
    mode: Mode,
    encoded_events: Vec<u8>,
    event_count: usize,
}

impl Chunk {
    /// Creates an empty chunk.
    pub fn new(mode: Mode) -> Self {
        Self { mode, encoded_events: Vec::new(), event_count: 0 }
    }

    /// Appends an event, using `now` if it has no time.
    pub fn push(&mut self, event: &Event, now: EventTime) {
        self.encoded_events.push(0x92);
        event.time.unwrap_or(now).pack(&mut self.encoded_events);
        event.pack(&mut self.encoded_events);
        self.event_count += 1;
    }

    /// Returns the number of events.
    pub fn count(&self) -> usize {
        self.event_count
    }

    /// Whether the chunk has reached `max_bytes`, or holds its single event in `Message` mode.
    pub fn is_full(&self, max_bytes: usize) -> bool {
        self.encoded_events.len() >= max_bytes || self.mode == Mode::Message && self.event_count > 0
    }

    /// Encodes the chunk as a message that requests an acknowledgement for the chunk ID `id`.
    ///
    /// # Errors
    /// Fails if the events exceed the 4 GiB limit of a `MessagePack` value.
    pub fn encode(&self, tag: &str, id: &str) -> Result<Vec<u8>> {
        if u32::try_from(self.encoded_events.len()).is_err() {
            return Err(Error::TooLong(u32::MAX as usize));
        }

        let mut out = Vec::with_capacity(self.encoded_events.len() + tag.len() + id.len() + 64);
        pack::array_header(if self.mode == Mode::Message { 4 } else { 3 }, &mut out);
        pack::string(tag, &mut out);
        match self.mode {
            Mode::Packed => {
                pack::binary_header(self.encoded_events.len(), &mut out);
                out.extend_from_slice(&self.encoded_events);
            }
            Mode::Gzip => {
                let mut encoder =
                    GzEncoder::new(Vec::with_capacity(self.encoded_events.len() / 4), Compression::fast());
                let compressed_events =
                    encoder.write_all(&self.encoded_events).and_then(|()| encoder.finish());
                let compressed_events =
                    compressed_events.map_err(|error| Error::Compression(error.to_string()))?;
                pack::binary_header(compressed_events.len(), &mut out);
                out.extend_from_slice(&compressed_events);
            }
            Mode::Forward => {
                pack::array_header(self.event_count, &mut out);
                out.extend_from_slice(&self.encoded_events);
            }
            // `Message` mode inlines time and record, so skip the entry's array header.
            Mode::Message => out.extend_from_slice(self.encoded_events.get(1..).unwrap_or_default()),
        }

        pack::map_header(if self.mode == Mode::Gzip { 3 } else { 2 }, &mut out);
        pack::string("size", &mut out);
        pack::signed(i64::try_from(self.event_count).unwrap_or(i64::MAX), &mut out);
        pack::string("chunk", &mut out);
        pack::string(id, &mut out);
        if self.mode == Mode::Gzip {
            pack::string("compressed", &mut out);
            pack::string("gzip", &mut out);
        }
        Ok(out)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::Value;

    use super::*;
    use crate::fluent::{EventParser, Message, NdjsonRows};

    const MODES: [Mode; 4] = [Mode::Packed, Mode::Gzip, Mode::Forward, Mode::Message];

    /// Encodes a JSON line as a message, decodes it, and returns the resulting row.
    fn round_trip(mode: Mode, line: &str) -> String {
        let mut chunk = Chunk::new(mode);
        let parser = EventParser::default();
        chunk.push(&parser.parse(line.as_bytes()).unwrap(), EventTime { seconds: 1, nanos: 5 });

        let encoded_message = chunk.encode("t", "c").unwrap();
        let Ok(Message::Events(events)) = Message::parse(&encoded_message, 1 << 20) else {
            panic!("{encoded_message:x?}")
        };

        let mut rows = NdjsonRows::new(EventTime::default());
        assert_eq!(
            (events.chunk_id, events.declared_count, events.append_to(&mut rows)),
            (Some("c"), Some(1), Ok(1))
        );
        String::from_utf8(rows.bytes).unwrap()
    }

    #[test]
    fn event_round_trips_in_every_mode() {
        let line = r#"{"@timestamp":"2026-01-31T12:00:00.123456789Z","m":"a\"\u00e9\n","n":[1,-2.5,{"x":null}],"o":{},"big":12345678901234567890123,"fluent.tag":"mine"}"#;
        let expected =
            line.replace("\\u00e9", "é").replace("12345678901234567890123", "\"12345678901234567890123\"");

        for mode in MODES {
            assert_eq!(round_trip(mode, line), format!("{expected}\n"));
            let untimed_row = round_trip(mode, "{ }");
            assert_eq!(
                untimed_row,
                "{\"@timestamp\":\"1970-01-01T00:00:01.000000005Z\",\"fluent.tag\":\"t\"}\n"
            );
        }
    }

    #[test]
    fn array_with_more_than_65535_elements_round_trips() {
        let line = format!(r#"{{"@timestamp":"x","a":[{}],"fluent.tag":"t"}}"#, vec!["0"; 70_000].join(","));
        assert_eq!(round_trip(Mode::Packed, &line), format!("{line}\n"));
    }

    fn arbitrary_json() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<bool>().prop_map(Value::from),
            any::<i64>().prop_map(Value::from),
            any::<u64>().prop_map(Value::from),
            any::<i32>().prop_map(|number| Value::from(f64::from(number) / 64.0)),
            ".*".prop_map(Value::from),
        ];

        leaf.prop_recursive(4, 32, 6, |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..6).prop_map(Value::from),
                prop::collection::btree_map(".*", inner, 0..6)
                    .prop_map(|map| Value::Object(map.into_iter().collect())),
            ]
        })
    }

    proptest! {
        #[test]
        fn arbitrary_json_round_trips(value in arbitrary_json()) {
            let line = serde_json::json!({"@timestamp": "x", "fluent.tag": "t", "v": value});
            let decoded_line: Value = serde_json::from_str(&round_trip(Mode::Packed, &line.to_string())).unwrap();
            prop_assert_eq!(decoded_line, line);
        }
    }
}

//! Fuzzes the Fluentd forward protocol: framing does not depend on how the bytes are split, decoded events
//! are valid rows, and a row encodes to one event.
#![no_main]

use log_formats::fluent::{Chunk, EventParser, EventTime, Framer, Message, Mode, NdjsonRows, Response};

const LIMIT_BYTES: usize = 1 << 20;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let _ = Response::parse(bytes);
    let whole_input_result = Framer::new(LIMIT_BYTES).message_len(bytes);
    let mut framer = Framer::new(LIMIT_BYTES);
    let incremental_result =
        (0..=bytes.len()).map(|end| framer.message_len(&bytes[..end])).find(|result| *result != Ok(None));
    // The kind of error may differ, since one more byte can change it.
    assert_eq!(incremental_result.unwrap_or(Ok(None)).ok(), whole_input_result.clone().ok());
    if let Ok(Some(length)) = whole_input_result {
        assert!(length <= bytes.len());
    }
    if let Ok(Message::Events(events)) = Message::parse(bytes, LIMIT_BYTES) {
        let mut rows = NdjsonRows::new(EventTime::default());
        if let Ok(count) = events.append_to(&mut rows) {
            let lines = rows.bytes.split_inclusive(|byte| *byte == b'\n');
            assert_eq!(lines.clone().count() as u64, count);
            assert!(
                lines.into_iter().all(|line| EventParser::default().parse(line.trim_ascii_end()).is_ok())
            );
        }
    }
    if let Ok(event) = EventParser::default().parse(bytes) {
        let mut chunk = Chunk::new(Mode::Packed);
        chunk.push(&event, EventTime::default());
        let encoded_chunk = chunk.encode("t", "c").unwrap();
        assert_eq!(Framer::new(usize::MAX).message_len(&encoded_chunk), Ok(Some(encoded_chunk.len())));
        let Ok(Message::Events(events)) = Message::parse(&encoded_chunk, LIMIT_BYTES) else { panic!() };
        let mut rows = NdjsonRows::new(EventTime::default());
        // An event that exceeds the nesting limit is rejected.
        assert!(matches!(events.append_to(&mut rows), Ok(1) | Err(log_formats::fluent::Error::TooDeep)));
    }
});

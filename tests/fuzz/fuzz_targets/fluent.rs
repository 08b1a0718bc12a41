//! Any bytes are a message of the forward protocol or none, in whatever pieces they come, and its events are
//! rows; any row is the same event at the other end.
#![no_main]

use fluent::{Chunk, EventParser, EventTime, Framer, Message, Mode, NdjsonRows, Response};

const LIMIT_BYTES: usize = 1 << 20;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let _ = Response::parse(bytes);
    let whole = Framer::new(LIMIT_BYTES).message_len(bytes);
    let mut pieces = Framer::new(LIMIT_BYTES);
    let in_pieces =
        (0..=bytes.len()).map(|upto| pieces.message_len(&bytes[..upto])).find(|found| *found != Ok(None));
    // What it is instead may be clear a byte later.
    assert_eq!(in_pieces.unwrap_or(Ok(None)).ok(), whole.clone().ok());
    if let Ok(Some(length)) = whole {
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
        let sent = chunk.encode("t", "c").unwrap();
        assert_eq!(Framer::new(usize::MAX).message_len(&sent), Ok(Some(sent.len())));
        let Ok(Message::Events(events)) = Message::parse(&sent, LIMIT_BYTES) else { panic!() };
        let mut rows = NdjsonRows::new(EventTime::default());
        // What is deeper than a record may be is refused.
        assert!(matches!(events.append_to(&mut rows), Ok(1) | Err(fluent::Error::TooDeep)));
    }
});

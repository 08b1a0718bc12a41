//! Fuzzes the text and row readers: reading terminates, and uncompressed input at most doubles in size.
#![no_main]

use std::io::Read;

use files::text::InputReader;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    // Compressed input may expand without such a bound.
    let is_compressed = matches!(input, [0x1f, 0x8b, ..] | [0x28, 0xb5, ..] | [0x50..=0x5f, 0x2a, ..]);
    let mut decoded_text = Vec::new();
    let _ = InputReader::text(input).take(1 << 20).read_to_end(&mut decoded_text);
    let mut lines = Vec::new();
    let _ = InputReader::records(input).take(1 << 20).read_to_end(&mut lines);
    assert!(is_compressed || decoded_text.len().max(lines.len()) <= 2 * input.len());
});

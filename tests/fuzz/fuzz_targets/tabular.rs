//! Fuzzes the reader of CSV and Avro files: every line that it makes is empty, a JSON object or an invalid row.
#![no_main]

use std::io::Read;

use tabular::{Format, InvalidRow, Options, RowReader};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    // The crate `parquet` parses that format.
    if bytes.starts_with(b"PAR1") {
        return;
    }
    let options = Options { promised_format: Some(Format::Csv), ..Options::default() };
    let (mut reader, mut lines) = (RowReader::new(bytes, options), Vec::new());
    if reader.by_ref().take(1 << 20).read_to_end(&mut lines).is_err() || !reader.is_converted() {
        return;
    }
    for line in lines.split_inclusive(|byte| *byte == b'\n').filter_map(|line| line.strip_suffix(b"\n")) {
        // Invalid UTF-8 is left for the command to reject.
        if !line.is_empty() && InvalidRow::from_line(line).is_none() && str::from_utf8(line).is_ok() {
            serde_json::from_slice::<&serde_json::value::RawValue>(line).unwrap();
        }
    }
});

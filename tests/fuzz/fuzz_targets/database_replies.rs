//! Checks that any bytes can be read as PostgreSQL's replication stream, and as an array of `ClickHouse`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    // A message has a type and a length.
    assert!(database::count_stream_messages(bytes) <= bytes.len() / 5);
    let mut lines = bytes.splitn(2, |byte| *byte == b'\n');
    let sql_type = String::from_utf8_lossy(lines.next().unwrap_or_default());
    database::clickhouse_nested_to_json(&sql_type, lines.next().unwrap_or(bytes));
});

//! Checks that any bytes can be read as PostgreSQL's replication stream, and as an array of `ClickHouse`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    // A message has a type and a length.
    assert!(database::count_stream_messages(bytes) <= bytes.len() / 5);
    database::clickhouse_array_to_json(bytes);
});

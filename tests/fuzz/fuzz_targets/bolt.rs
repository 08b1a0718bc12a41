//! Fuzzes the integrity check of etcd's bbolt database files: any bytes are accepted or rejected without a panic.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let _ = etcd::bolt::check(bytes, bytes.len() as u64);
    let _ = etcd::bolt::read_origin(bytes, bytes.len() as u64);
});

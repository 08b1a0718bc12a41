//! Fuzzes the reader of control plane backups: any bytes are accepted or rejected without a panic, and the snapshot
//! of an accepted archive lies within it.
#![no_main]

use std::io::Cursor;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Ok(archive) = archive::backup::Archive::read(Cursor::new(bytes)) {
        assert!(archive.snapshot_range.end <= bytes.len() as u64);
    }
});

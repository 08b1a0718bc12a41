//! Fuzzes the parser of linter reports.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Ok(text) = std::str::from_utf8(bytes) {
        let _ = ci_reports::lint::parse(text);
    }
});

//! Fuzzes the converter of YAML manifests to JSON.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Ok(text) = std::str::from_utf8(bytes) {
        let _ = yaml::kubectl::parse_all(text);
    }
});

//! Fuzzes the converter of YAML manifests to JSON.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Ok(text) = std::str::from_utf8(bytes) {
        let _ = kube_yaml::parse_all(text);
    }
});

//! Fuzzes the haproxy configuration parser: text that parses prints back byte for byte.
#![no_main]

libfuzzer_sys::fuzz_target!(|text: &str| {
    if let Ok(config) = conf::haproxy::Config::parse(text) {
        assert_eq!(config.to_string(), text);
    }
});

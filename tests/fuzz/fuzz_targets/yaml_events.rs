//! Fuzzes the YAML event parser: positions must stay inside the original text.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Ok(text) = std::str::from_utf8(bytes) {
        let _ = yaml_events::parse(text, |mut events| {
            events.try_for_each(|event| event.map(|(_, span)| assert!(span.start.index() <= text.len())))
        });
    }
});

//! Fuzzes the YAML parser: parsing a single document gives the first result of parsing a stream.
#![no_main]

libfuzzer_sys::fuzz_target!(|text: &str| {
    match yaml::parse_all(text) {
        Ok(documents) => {
            if let Ok(single_document) = yaml::parse(text) {
                assert!(documents.first().is_none_or(|first| *first == single_document));
            }
        }
        Err(problems) => assert!(!problems.is_empty()),
    }
});

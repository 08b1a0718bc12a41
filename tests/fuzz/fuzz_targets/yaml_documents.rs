//! Any text is documents or has problems; one document alone is read as the first of several.
#![no_main]

libfuzzer_sys::fuzz_target!(|text: &str| {
    match yaml::parse_all(text) {
        Ok(documents) => {
            if let Ok(only) = yaml::parse(text) {
                assert!(documents.first().is_none_or(|first| *first == only));
            }
        }
        Err(problems) => assert!(!problems.is_empty()),
    }
});

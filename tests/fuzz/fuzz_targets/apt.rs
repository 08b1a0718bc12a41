//! Fuzzes apt source lists and deb822 files: parsing keeps the text, and disabling one source leaves the
//! others enabled.
#![no_main]

use conf::apt::{Format, SourcesFile};

libfuzzer_sys::fuzz_target!(|text: &str| {
    for range in conf::apt_preferences::stanzas(text) {
        assert!(text[range.clone()].lines().all(|line| !line.trim().is_empty()));
        conf::apt_preferences::field(&text[range], "Pin");
    }
    for format in [Format::List, Format::Deb822] {
        let mut sources = SourcesFile::new(format, text);
        assert_eq!(sources.as_str(), text);
        let count_enabled =
            |sources: &SourcesFile| sources.sources().into_iter().filter(|source| source.enabled).count();
        let enabled_before = count_enabled(&sources);
        if let Some(first_source) = sources.sources().into_iter().find(|source| source.enabled) {
            sources.set_uri(&first_source, "https://example.org/");
            sources.set_option(&first_source, "signed-by", Some("/k.asc"));
            sources.set_option(&first_source, "trusted", None);
            sources.disable(&first_source);
            assert_eq!(count_enabled(&sources), enabled_before - 1);
        }
    }
});

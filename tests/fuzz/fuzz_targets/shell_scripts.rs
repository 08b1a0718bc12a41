//! Fuzzes the shell script parser.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Ok(text) = std::str::from_utf8(bytes) {
        let script = app_files::shell_script::parse(text);
        let length = text.chars().count();
        assert!(script.separators.is_sorted_by(|a, b| a.end < b.end));
        for separator in &script.separators {
            assert!(separator.end <= length && script.pipelines.get(separator.pipelines.clone()).is_some());
        }
    }
});

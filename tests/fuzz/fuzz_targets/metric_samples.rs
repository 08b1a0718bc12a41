//! Fuzzes the parser of a metrics page's lines.
#![no_main]

libfuzzer_sys::fuzz_target!(|line: &str| {
    if let Some(sample) = cli::exposition::Sample::parse(line) {
        assert!(line.starts_with(sample.name));
    }
});

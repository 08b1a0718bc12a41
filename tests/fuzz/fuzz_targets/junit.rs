//! A report of tests is read or refused, and what is read is written so that it says the same again.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    if let Ok(report) = junit::parse(text) {
        let again = junit::parse(&junit::write("suite", &report.cases)).expect("what we write is a report");
        assert_eq!((again.cases.len(), again.mismatches.len()), (report.cases.len(), 0));
    }
});

//! Fuzzes the `JUnit` parser: a parsed report can be written and parsed again with the same number of cases.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    if let Ok(report) = ci_reports::junit::parse(text) {
        let reparsed_report = ci_reports::junit::parse(&ci_reports::junit::write("suite", &report.cases))
            .expect("the written report parses");
        assert_eq!((reparsed_report.cases.len(), reparsed_report.mismatches.len()), (report.cases.len(), 0));
    }
});

//! Fuzzes the parser of cleaning rules: every problem has a position, and the rules round-trip through JSON.
#![no_main]

libfuzzer_sys::fuzz_target!(|text: &str| {
    match pipeline::clean::parse(text) {
        Ok(rules) => {
            let json = serde_json::to_string(&rules).expect("rules are JSON");
            assert_eq!(pipeline::clean::parse(&json).as_ref(), Ok(&rules));
        }
        Err(problems) => {
            assert!(!problems.is_empty());
            for problem in problems {
                assert!(problem.line >= 1 && problem.column >= 1);
            }
        }
    }
});

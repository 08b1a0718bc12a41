//! Fuzzes the platform parser: every problem has a position, and a platform round-trips through JSON.
#![no_main]

libfuzzer_sys::fuzz_target!(|text: &str| {
    match platform::parse(text) {
        Ok(platform) => {
            let json = serde_json::to_string(&platform).expect("a platform is JSON");
            assert_eq!(platform::parse(&json).as_ref(), Ok(&platform));
        }
        Err(problems) => {
            assert!(!problems.is_empty());
            for problem in problems {
                assert!(problem.line >= 1 && problem.column >= 1);
            }
        }
    }
});

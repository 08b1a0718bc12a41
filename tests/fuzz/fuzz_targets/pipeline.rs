//! Fuzzes the pipeline parser: every problem has a position, and a pipeline round-trips through JSON.
#![no_main]

libfuzzer_sys::fuzz_target!(|text: &str| {
    match pipeline::parse(text) {
        Ok(pipeline) => {
            let json = serde_json::to_string(&pipeline).expect("a pipeline is JSON");
            assert_eq!(pipeline::parse(&json).as_ref(), Ok(&pipeline));
        }
        Err(problems) => {
            assert!(!problems.is_empty());
            for problem in problems {
                assert!(problem.line >= 1 && problem.column >= 1);
            }
        }
    }
});

//! Fuzzes the jq parser and evaluator: any expression terminates on any value.
#![no_main]

libfuzzer_sys::fuzz_target!(|text: (&str, &str)| {
    let (expression, value) = text;
    if let Ok(filter) = jq::Filter::parse(expression) {
        let _ = filter.apply(value.as_bytes());
        let _ = filter.apply(br#"{"a":[1,2.50,"x",null,{"b":true}],"c":"2026-01-01T00:00:00Z"}"#);
    }
});

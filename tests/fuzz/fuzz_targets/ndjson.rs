//! Fuzzes the NDJSON field extractor against `serde_json`: it accepts only valid lines, and extracts the same
//! values.
#![no_main]

libfuzzer_sys::fuzz_target!(|line: &[u8]| {
    let mut selector = ndjson::FieldSelector::new();
    for path in ["a", "a.b", "c"] {
        selector.select(path).unwrap();
    }
    let mut values = selector.empty_slots();
    let actual = selector.extract(line, &mut values);
    let expected = serde_json::from_slice::<serde_json::Map<String, serde_json::Value>>(line);
    // serde_json rejects the largest doubles as out of range if they have no exponent.
    let in_range = expected.as_ref().err().is_none_or(|error| !error.to_string().contains("out of range"));
    assert!(actual.is_err() || expected.is_ok() || !in_range);
    let is_match = ndjson::KeyOrder::new(["a", "c"]).visit_values(line, |_, _| true);
    assert!(!is_match || actual.is_ok());
    if let (Ok(()), Ok(object)) = (actual, expected) {
        let text = object.get("c").and_then(|value| value.as_str());
        assert_eq!(values[2].text().as_deref(), text);
    }
    // The layout cached from earlier lines must not change the result for a line.
    let Ok(text) = std::str::from_utf8(line) else { return };
    let (mut shape_cache, mut remaining_text, mut streamed_values) =
        (ndjson::ShapeCache::default(), text, selector.empty_slots());
    for line in text.split('\n') {
        let (length, result) =
            selector.extract_first_line(remaining_text, &mut shape_cache, &mut streamed_values);
        assert_eq!((length, result), (line.len(), selector.extract(line.as_bytes(), &mut values)));
        assert!(result.is_err() || streamed_values == values);
        remaining_text = remaining_text.get(length + 1..).unwrap_or_default();
    }
});

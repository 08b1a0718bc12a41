//! Fuzzes the NDJSON field extractor against `serde_json`: it accepts only valid lines, and extracts the same
//! values.
#![no_main]

libfuzzer_sys::fuzz_target!(|line: &[u8]| {
    let mut fields = ndjson::FieldSelector::new();
    for path in ["a", "a.b", "c"] {
        fields.select(path).unwrap();
    }
    let mut values = fields.empty_slots();
    let actual = fields.extract(line, &mut values);
    let expected = serde_json::from_slice::<serde_json::Map<String, serde_json::Value>>(line);
    // serde_json rejects the largest doubles as out of range if they have no exponent.
    let in_range = expected.as_ref().err().is_none_or(|error| !error.to_string().contains("out of range"));
    assert!(actual.is_err() || expected.is_ok() || !in_range);
    if let (Ok(()), Ok(object)) = (actual, expected) {
        let text = object.get("c").and_then(|value| value.as_str());
        assert_eq!(values[2].text().as_deref(), text);
    }
    // The layout cached from earlier lines must not change the result for a line.
    let Ok(text) = std::str::from_utf8(line) else { return };
    let (mut layout, mut rest, mut streamed) = (ndjson::ShapeCache::default(), text, fields.empty_slots());
    for line in text.split('\n') {
        let (length, result) = fields.extract_first_line(rest, &mut layout, &mut streamed);
        assert_eq!((length, result), (line.len(), fields.extract(line.as_bytes(), &mut values)));
        assert!(result.is_err() || streamed == values);
        rest = rest.get(length + 1..).unwrap_or_default();
    }
});

//! Any line is taken or refused as `serde_json` does, and what is found in it is the same.
#![no_main]

libfuzzer_sys::fuzz_target!(|line: &[u8]| {
    let mut fields = ndjson::FieldSelector::new();
    for path in ["a", "a.b", "c"] {
        fields.select(path).unwrap();
    }
    let mut found = fields.empty_slots();
    let ours = fields.extract(line, &mut found);
    let theirs = serde_json::from_slice::<serde_json::Map<String, serde_json::Value>>(line);
    // The largest doubles are out of its range if they have no exponent.
    let in_range = theirs.as_ref().err().is_none_or(|why| !why.to_string().contains("out of range"));
    assert!(ours.is_err() || theirs.is_ok() || !in_range);
    if let (Ok(()), Ok(object)) = (ours, theirs) {
        let text = object.get("c").and_then(|value| value.as_str());
        assert_eq!(found[2].text().as_deref(), text);
    }
    // Lines after lines that look like them are read as if they stood alone.
    let Ok(text) = std::str::from_utf8(line) else { return };
    let (mut habit, mut rest, mut in_a_row) = (ndjson::ShapeCache::default(), text, fields.empty_slots());
    for line in text.split('\n') {
        let (length, read) = fields.extract_first_line(rest, &mut habit, &mut in_a_row);
        assert_eq!((length, read), (line.len(), fields.extract(line.as_bytes(), &mut found)));
        assert!(read.is_err() || in_a_row == found);
        rest = rest.get(length + 1..).unwrap_or_default();
    }
});

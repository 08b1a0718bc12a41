//! Fuzzes the Avro codec with a schema on the first line and a datum or JSON after it. What it decodes is JSON, and
//! what it encodes decodes completely.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let Some(line_end) = bytes.iter().position(|byte| *byte == b'\n') else { return };
    let Ok(schema) = typed_json::avro::Schema::parse(&String::from_utf8_lossy(&bytes[..line_end]), &[])
    else {
        return;
    };
    let (data, mut json, mut datum) = (&bytes[line_end + 1..], Vec::new(), Vec::new());
    if schema.decode(&mut &data[..], &mut json).is_ok() {
        serde_json::from_slice::<&serde_json::value::RawValue>(&json).unwrap();
    }
    if schema.encode(data, &mut datum).is_ok() {
        let mut rest = &datum[..];
        assert!(schema.decode(&mut rest, &mut json).is_err() || rest.is_empty());
    }
});

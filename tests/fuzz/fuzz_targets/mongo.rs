//! Fuzzes the `MongoDB` response parser, and checks that a JSON row keeps its fields through BSON.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let _ = mongo::decode(bytes);
    if let Ok(document) = mongo::Document::from_json(bytes) {
        let row: serde_json::Map<String, serde_json::Value> = serde_json::from_slice(bytes).unwrap();
        let decoded_row = mongo::decode(&document.to_bytes()).unwrap();
        assert!(row.keys().eq(decoded_row.as_object().unwrap().keys()));
    }
});

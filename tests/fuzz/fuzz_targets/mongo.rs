//! Any bytes are an answer of MongoDB or none; a row that is a document comes back with its fields.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let _ = mongo::decode(bytes);
    if let Ok(document) = mongo::Document::from_json(bytes) {
        let row: serde_json::Map<String, serde_json::Value> = serde_json::from_slice(bytes).unwrap();
        let back = mongo::decode(&document.to_bytes()).unwrap();
        assert!(row.keys().eq(back.as_object().unwrap().keys()));
    }
});

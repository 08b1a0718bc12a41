//! Fuzzes the Elasticsearch bulk response parser, and checks that a row can be read back from a bulk request.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let _ = elastic::parse_outcomes(data);
    let mut bulk = elastic::Bulk::default();
    if bulk.add(data, 1, None, || "id".to_owned())
        && data.starts_with(b"{\"_id\":\"")
        && data.trim_ascii().len() == data.len()
    {
        let row = bulk.row(0);
        assert!(row == data || row.starts_with(b"{\"_id\":\"id\","));
    }
});

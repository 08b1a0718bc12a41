//! Any bytes are an answer of Zabbix or none, and any text is a parameter of a key that ends where it should.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Ok(answer) = zabbix::read_frame(&mut &*bytes)
        && let Ok(counts) = zabbix::Counts::parse(&answer, 3)
    {
        assert_eq!(counts.processed + counts.failed, 3);
    }
    for compress in [false, true] {
        let frame = zabbix::encode_frame(bytes, compress).unwrap();
        assert!(bytes.len() > 1 << 20 || zabbix::read_frame(&mut &*frame).unwrap() == bytes);
    }
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    if let Some(parameter) = zabbix::quote_parameter(text) {
        match parameter.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
            Some(quoted) if parameter.len() > 1 => assert_eq!(quoted.replace("\\\"", "\""), text),
            _ => assert!(parameter == text && !text.contains([',', ']'])),
        }
    }
});

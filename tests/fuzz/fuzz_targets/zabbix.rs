//! Fuzzes the Zabbix protocol: frames round-trip, response counts add up, item key parameters are quoted
//! correctly, and a sender line's quoted value round-trips.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Ok(response) = zabbix::read_frame(&mut &*bytes)
        && let Ok(counts) = zabbix::Counts::parse(&response, 3)
    {
        assert_eq!(counts.processed + counts.failed, 3);
    }
    for compress in [false, true] {
        let frame = zabbix::encode_frame(bytes, compress).unwrap();
        assert!(bytes.len() > 1 << 20 || zabbix::read_frame(&mut &*frame).unwrap() == bytes);
    }
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    assert!(zabbix::split_fields(text, 3).is_none_or(|fields| fields.len() == 3));
    let quoted = text.replace('\\', "\\\\").replace('"', "\\\"");
    assert_eq!(zabbix::split_fields(&format!("host key \"{quoted}\""), 3).unwrap()[2], text);
    if let Some(parameter) = zabbix::quote_parameter(text) {
        match parameter.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
            Some(quoted) if parameter.len() > 1 => assert_eq!(quoted.replace("\\\"", "\""), text),
            _ => assert!(parameter == text && !text.contains([',', ']'])),
        }
    }
});

//! Fuzzes the message envelope: the readers never panic, and any key, value and header round-trip through one
//! line.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let _ = (message::read(data), message::read_kcat(data), message::change::read(data));
    let parts = message::MessageRef { key: Some(data), value: Some(data), ..Default::default() };
    let name: Vec<u8> = data.iter().copied().filter(|byte| *byte != 0).collect();
    let mut line = Vec::new();
    message::Writer::default().write(&parts, [(name.as_slice(), Some(data))], &mut line);
    assert!(!line.contains(&b'\n'));
    let parsed = message::read(&line).unwrap();
    assert_eq!(parsed.key.as_deref(), Some(data));
    assert_eq!(parsed.value.as_deref(), Some(data));
    assert_eq!(parsed.headers, [(name.into(), Some(data.into()))]);
});

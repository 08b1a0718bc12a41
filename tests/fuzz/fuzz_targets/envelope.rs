//! Fuzzes the one-line JSON encoding of Kafka messages: the readers never panic, and any key, value and
//! header round-trip through one line.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let _ = (message::read(data), message::read_kcat(data), message::change::read(data));
    let mut decoder = message::change::Decoder::default();
    let _ = (decoder.decode_any(data), decoder.plain_row(data), message::change::changed_keys(data));
    data.split(|byte| *byte == b'\n').for_each(|line| drop(decoder.decode(line)));
    let parts = message::MessageRef { key: Some(data), value: Some(data), ..Default::default() };
    let header_name: Vec<u8> = data.iter().copied().filter(|byte| *byte != 0).collect();
    let mut line = Vec::new();
    message::Writer::default().write(&parts, [(header_name.as_slice(), Some(data))], &mut line);
    assert!(!line.contains(&b'\n'));
    let parsed_message = message::read(&line).unwrap();
    assert_eq!(parsed_message.key.as_deref(), Some(data));
    assert_eq!(parsed_message.value.as_deref(), Some(data));
    assert_eq!(parsed_message.headers, [(header_name.into(), Some(data.into()))]);
});

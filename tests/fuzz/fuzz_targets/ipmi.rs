//! Any bytes are a datagram, a sensor, an entry of an event log or a trap, or none.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    ipmi::parse(bytes);
    if let Some(entry) = bytes.first_chunk() {
        assert!(!ipmi_event::SelEntry::parse(entry).hardware_event().message.is_empty());
    }
    if let Some((number, octets)) = bytes.split_first_chunk()
        && let Ok(trap) = ipmi_event::Trap::parse(u32::from_be_bytes(*number), octets)
    {
        assert!(!trap.hardware_event().message.is_empty());
    }
});

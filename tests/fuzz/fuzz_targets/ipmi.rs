//! Fuzzes the parsers of IPMI datagrams, sensors, event log entries and traps.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    ipmi::parse(bytes);
    if let Some(entry) = bytes.first_chunk() {
        assert!(!ipmi::event::SelEntry::parse(entry).hardware_event().message.is_empty());
    }
    if let Some((number, octets)) = bytes.split_first_chunk()
        && let Ok(trap) = ipmi::event::Trap::parse(u32::from_be_bytes(*number), octets)
    {
        assert!(!trap.hardware_event().message.is_empty());
    }
});

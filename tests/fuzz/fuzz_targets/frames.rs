//! Any frame is judged without a panic; what claims an address names one station.
#![no_main]

libfuzzer_sys::fuzz_target!(|frame: &[u8]| {
    if let Some((address, mac)) = arp_ndp::frame::parse_claim(frame) {
        assert!(mac.is_unicast() && !address.is_unspecified());
    }
});

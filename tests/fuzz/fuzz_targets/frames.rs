//! Fuzzes the ARP and NDP frame parser: it never panics, and an address claim has a unicast MAC and a
//! specified address.
#![no_main]

libfuzzer_sys::fuzz_target!(|frame: &[u8]| {
    if let Some((address, mac)) = balancer::arp_ndp::frame::parse_claim(frame) {
        assert!(mac.is_unicast() && !address.is_unspecified());
    }
});

//! Fuzzes the Redfish client with arbitrary BMC responses: reading terminates, and the values have unique
//! IDs.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| redfish::fuzz(bytes));

//! Fuzzes the readers of `NiFi` archives and their manifests.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| nifi::fuzz(bytes));

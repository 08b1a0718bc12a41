//! Any bytes are one of rpm's databases or are said to be none; the first ones say which.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    image_packages::scan_file("var/lib/rpm/Packages", bytes);
});

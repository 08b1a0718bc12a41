//! Fuzzes the readers of rpm's databases. The leading bytes select the database format.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    image_packages::scan_file("var/lib/rpm/Packages", bytes);
    image_packages::rpm_setuid_files(bytes, &[]);
});

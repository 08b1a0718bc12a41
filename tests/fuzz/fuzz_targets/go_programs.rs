//! Fuzzes the reader of the dependency lists that Go and Rust embed in executables.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    image_packages::scan_file("usr/bin/program", bytes);
    // Prefix Go's build info marker, so that the fuzzer does not have to find it.
    let program = [b"MZ".as_slice(), &[0; 14], b"\xff Go buildinf:", bytes].concat();
    image_packages::scan_file("usr/bin/program", &program);
});

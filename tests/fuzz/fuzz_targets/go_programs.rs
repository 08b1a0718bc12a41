//! Whatever a program holds, somebody says what Go or Rust left in it.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    image_packages::scan_file("usr/bin/program", bytes);
    // What follows Go's mark, without having to find the mark itself.
    let program = [b"MZ".as_slice(), &[0; 14], b"\xff Go buildinf:", bytes].concat();
    image_packages::scan_file("usr/bin/program", &program);
});

//! Fuzzes the Java archive reader: every package's location is inside the archive.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let contents = image_packages::scan_file("app.jar", bytes);
    assert!(contents.packages.iter().all(|package| package.location.starts_with("app.jar")));
});

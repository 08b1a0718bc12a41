//! Any bytes are an archive of Java, with whatever is in it, or are said to be none.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let told = image_packages::scan_file("app.jar", bytes);
    assert!(told.packages.iter().all(|package| package.location.starts_with("app.jar")));
});

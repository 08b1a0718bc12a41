//! Whatever is given as a shell script, it is read, or its first line that cannot be is named.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Ok(text) = std::str::from_utf8(bytes) {
        let _ = shell_script::parse(text);
    }
});

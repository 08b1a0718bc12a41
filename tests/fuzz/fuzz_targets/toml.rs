//! Fuzzes runtime-config's TOML editor: parsing keeps the text, and a key that is set can be read back.
#![no_main]

#[path = "../../../tools/cluster/runtime-config/src/toml_text.rs"]
#[allow(dead_code)]
mod text;

use text::TomlText;

libfuzzer_sys::fuzz_target!(|input: &str| {
    let Ok(mut toml) = TomlText::parse(input) else { return };
    assert_eq!(toml.as_str(), input);
    for path in [&["a"][..], &["a", "b"], &["a", "b.c", "d"]] {
        let length_before = toml.as_str().len();
        if toml.get(path).is_none() && toml.set(path, "true").is_ok() {
            assert!(toml.get(path).is_some(), "{path:?} in {input:?}");
            assert!(toml.as_str().len() > length_before);
        }
    }
});

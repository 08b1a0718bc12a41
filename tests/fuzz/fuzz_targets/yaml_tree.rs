//! Fuzzes the YAML tree builder: positions must stay inside the original text.
#![no_main]

libfuzzer_sys::fuzz_target!(|text: &str| {
    for document in yaml::syntax::Tree::parse(text).documents {
        assert!(
            text.is_char_boundary(document.root.range.start)
                && text.is_char_boundary(document.root.range.end)
        );
        let _ = yaml::syntax::expand_aliases(&document.root);
    }
});

//! Fuzzes the YAML tree builder: positions must stay inside the original text.
#![no_main]

libfuzzer_sys::fuzz_target!(|text: &str| {
    for document in yaml_tree::Tree::parse(text).documents {
        assert!(
            text.is_char_boundary(document.root.range.start)
                && text.is_char_boundary(document.root.range.end)
        );
        let _ = yaml_tree::expand_aliases(&document.root);
    }
});

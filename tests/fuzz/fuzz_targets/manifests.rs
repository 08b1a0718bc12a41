//! Fuzzes the Kubernetes manifest editor: it never panics, and the edited stream still parses.
#![no_main]

use yaml::edit::Stream;
use yaml::manifests::{Editor, ResolvedDocument, objects};

libfuzzer_sys::fuzz_target!(|text: &str| {
    let Ok(stream) = yaml::manifests::parse(text) else { return };
    let mut editor = Editor::new(&stream);
    let label = [("app".to_owned(), "a: b".to_owned())];
    for document in &stream.documents {
        let values = ResolvedDocument::new(&document.root);
        for object in objects(&values) {
            assert!(object.display_name().starts_with(object.kind));
            // Adding to a node that is not a mapping fails, which is fine here.
            let _result = editor.add_entries(object.node, None, &["fuzzed", "labels"], &label);
        }
    }
    if let Ok(edited_yaml) = editor.finish() {
        assert!(Stream::parse(&edited_yaml).is_ok());
    }
});

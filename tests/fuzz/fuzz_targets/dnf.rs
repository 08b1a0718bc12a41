//! Fuzzes dnf repository files: parsing keeps the text, and a key that is set reads back with its value.
#![no_main]

use conf::dnf::RepoFile;

libfuzzer_sys::fuzz_target!(|text: &str| {
    let mut repos = RepoFile::new(text);
    assert_eq!(repos.as_str(), text);
    let count = repos.repos().len();
    for index in 0..count.min(4) {
        repos.set(index, "baseurl", "https://example.org/");
        repos.set(index, "enabled", "0");
    }
    let after = repos.repos();
    assert_eq!(after.len(), count);
    for repo in after.iter().take(4) {
        assert_eq!((repo.get("baseurl"), repo.is_enabled()), (Some("https://example.org/"), false));
    }
});

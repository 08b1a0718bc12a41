//! Fuzzes dnf repository files: parsing keeps the text, and a key that is set reads back with its value.
#![no_main]

use conf::dnf::RepoFile;

libfuzzer_sys::fuzz_target!(|text: &str| {
    let mut repos = RepoFile::new(text);
    assert_eq!(repos.as_str(), text);
    let repo_count = repos.repos().len();
    for index in 0..repo_count.min(4) {
        repos.set(index, "baseurl", "https://example.org/");
        repos.set(index, "enabled", "0");
    }
    let edited_repos = repos.repos();
    assert_eq!(edited_repos.len(), repo_count);
    for repo in edited_repos.iter().take(4) {
        assert_eq!((repo.get("baseurl"), repo.is_enabled()), (Some("https://example.org/"), false));
    }
});

//! Parser and in-place editor for dnf `.repo` files, which have one INI section per repository.
//!
//! ```
//! let mut repos = conf::dnf::RepoFile::new("[a]\nbaseurl = https://a/v1/\n# end\n");
//! repos.set(0, "baseurl", "https://a/v2/");
//! repos.set(0, "gpgcheck", "1");
//! assert_eq!(repos.as_str(), "[a]\nbaseurl = https://a/v2/\ngpgcheck=1\n# end\n");
//! ```

use std::ops::Range;

/// An editable `.repo` file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RepoFile {
    contents: String,
}

/// One repository section of a `.repo` file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Repo {
    /// The 1-based line number of the section header.
    pub line: u32,
    /// The repository ID from the section header, without the brackets.
    pub id: String,
    settings: Vec<Setting>,
    /// The byte offset at which to insert a key if the section has none.
    insert_offset: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Setting {
    key: String,
    value: String,
    line: u32,
    /// The byte range of the value in the file.
    value_span: Range<usize>,
}

impl Repo {
    /// Returns the value of a key. If it is repeated, the last value wins.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.setting(key).map(|setting| setting.value.as_str())
    }

    /// Returns the line number of the last occurrence of a key.
    pub fn line_of(&self, key: &str) -> Option<u32> {
        self.setting(key).map(|setting| setting.line)
    }

    /// Whether dnf uses the repository. The default is true.
    pub fn is_enabled(&self) -> bool {
        let enabled_value = self.get("enabled").unwrap_or("1");
        !["0", "no", "false", "off"].iter().any(|spelling| enabled_value.eq_ignore_ascii_case(spelling))
    }

    fn setting(&self, key: &str) -> Option<&Setting> {
        self.settings.iter().rfind(|setting| setting.key == key)
    }
}

impl RepoFile {
    /// Wraps the text of a file without validating it. Lines that are neither a section header nor a key are
    /// ignored.
    pub fn new(text: impl Into<String>) -> Self {
        Self { contents: text.into() }
    }

    /// Returns the current text of the file.
    pub fn as_str(&self) -> &str {
        &self.contents
    }

    /// Returns the repositories in file order. Edits do not change their indices.
    pub fn repos(&self) -> Vec<Repo> {
        let mut repos: Vec<Repo> = Vec::new();
        let mut offset = 0;
        for (line, line_text) in (1..).zip(self.contents.split_inclusive('\n')) {
            let start = offset;
            offset += line_text.len();
            let line_text = line_text.trim_end();
            let end = start + line_text.len();
            if line_text.is_empty() || line_text.starts_with(['#', ';']) {
                continue;
            }

            if let Some(id) = line_text.strip_prefix('[').and_then(|line_text| line_text.split_once(']')) {
                repos.push(Repo {
                    line,
                    id: id.0.trim().to_owned(),
                    settings: Vec::new(),
                    insert_offset: end,
                });
                continue;
            }

            let Some(repo) = repos.last_mut() else { continue };
            if line_text.starts_with([' ', '\t']) {
                match repo.settings.last_mut() {
                    Some(setting) => {
                        setting.value = format!("{}\n{}", setting.value, line_text.trim());
                        setting.value_span.end = end;
                    }
                    // Insert new keys after a stray continuation line, or it would become part of their
                    // value.
                    None => repo.insert_offset = end,
                }
            } else if let Some((key, value)) = line_text.split_once('=') {
                let leading_whitespace = value.len() - value.trim_start().len();
                let value_span = end - value.len() + leading_whitespace..end;
                repo.settings.push(Setting {
                    key: key.trim().to_owned(),
                    value: value.trim().to_owned(),
                    line,
                    value_span,
                });
            }
        }

        repos
    }

    /// Sets a key in the repository at the 0-based index `repo`.
    pub fn set(&mut self, repo: usize, key: &str, value: &str) {
        let repos = self.repos();
        let Some(repo) = repos.get(repo) else { return };
        if let Some(setting) = repo.setting(key) {
            self.contents.replace_range(setting.value_span.clone(), value);
        } else {
            let insert_offset = repo
                .settings
                .iter()
                .map(|setting| setting.value_span.end)
                .max()
                .unwrap_or(repo.insert_offset);
            let line_ending = if self.contents.contains("\r\n") { "\r\n" } else { "\n" };
            self.contents.insert_str(insert_offset, &format!("{line_ending}{key}={value}"));
        }
    }

    /// Appends a repository section to the file.
    pub fn push(&mut self, section: &str) {
        if !self.contents.is_empty() {
            self.contents.push_str(if self.contents.ends_with('\n') { "\n" } else { "\n\n" });
        }
        self.contents.push_str(section);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn parses_sections_and_keys_like_dnf() {
        let repo_text = "; c\nx=1\n[a] \nname = A b\nbaseurl=https://a/\n  https://b/\n# no=1\nenabled=False\nenabled=1\n[b]\nenabled = 0\n";
        let repos = RepoFile::new(repo_text).repos();
        assert_eq!((repos[0].id.as_str(), repos[0].line, repos[0].get("name")), ("a", 3, Some("A b")));
        assert_eq!(repos[0].get("baseurl"), Some("https://a/\nhttps://b/"));
        assert!(repos[0].is_enabled() && !repos[1].is_enabled());
        assert_eq!((repos[0].get("no"), repos[0].line_of("enabled")), (None, Some(9)));
    }

    #[test]
    fn edits_a_key_in_place() {
        let mut repos = RepoFile::new("[a]\r\nbaseurl = x\r\n  y\r\n\r\n[b]");
        repos.set(0, "baseurl", "z");
        repos.set(0, "enabled", "0");
        repos.set(1, "enabled", "1");
        repos.push("[c]\n");
        assert_eq!(repos.as_str(), "[a]\r\nbaseurl = z\r\nenabled=0\r\n\r\n[b]\r\nenabled=1\n\n[c]\n");
    }

    proptest! {
        #[test]
        fn setting_a_key_leaves_the_others_unchanged(
            text in "((\\[[a-c]\\]|[a-c] ?= ?[x-z]{0,2}|#|;|  more|)(\r\n|\n)){0,10}", key in "[a-d]", value in "[a-z]{0,3}",
        ) {
            let mut repos = RepoFile::new(text);
            let repos_before = repos.repos();
            if repos_before.is_empty() {
                return Ok(());
            }
            repos.set(0, &key, &value);
            let repos_after = repos.repos();
            prop_assert_eq!(repos_after[0].get(&key), Some(value.as_str()));
            prop_assert_eq!(repos_after.len(), repos_before.len());
            for (repos_before, repos_after) in repos_before.iter().zip(&repos_after) {
                for setting in repos_before.settings.iter().filter(|setting| setting.key != key) {
                    prop_assert_eq!(repos_after.get(&setting.key), repos_before.get(&setting.key));
                }
            }
        }

        #[test]
        fn editing_arbitrary_text_never_panics(text in "\\PC{0,200}") {
            let mut repos = RepoFile::new(text.clone());
            prop_assert_eq!(repos.as_str(), text);
            for index in 0..repos.repos().len() {
                repos.set(index, "enabled", "0");
            }
            prop_assert!(repos.repos().iter().all(|repo| !repo.is_enabled()));
        }
    }
}

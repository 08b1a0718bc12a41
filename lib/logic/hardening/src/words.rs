//! Searches for words in the lines of a configuration file.

/// Whether a line contains `word`, and also `companion` if given, outside of a comment.
pub fn line_contains(line: &str, word: &str, companion: Option<&str>) -> bool {
    let line = line.split('#').next().unwrap_or_default();
    let contains = |word: &str| {
        line.split(|c: char| c.is_whitespace() || ",:=()".contains(c)).any(|token| token == word)
    };
    contains(word) && companion.is_none_or(contains)
}

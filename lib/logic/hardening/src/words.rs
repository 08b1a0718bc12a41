//! Words in the lines of a configuration.

/// Whether a line has `word`, and `with` if that is given, outside of a comment.
pub fn has(line: &str, word: &str, with: Option<&str>) -> bool {
    let line = line.split('#').next().unwrap_or_default();
    let has = |word: &str| {
        line.split(|sign: char| sign.is_whitespace() || ",:=()".contains(sign)).any(|one| one == word)
    };
    has(word) && with.is_none_or(has)
}

//! Validates and translates glob patterns for branches and tags.

/// Fails with the reason if no branch or tag could ever match (git-check-ref-format(1)).
pub(crate) fn check(pattern: &str) -> Result<(), &'static str> {
    if pattern.starts_with("refs/") {
        return Err("is compared with the short name, such as main");
    }

    let is_forbidden = |c: char| c.is_control() || c.is_whitespace() || "~^:?[\\$'\"".contains(c);
    let is_valid_component =
        |part: &str| !part.is_empty() && !part.starts_with('.') && part.strip_suffix(".lock").is_none();
    let is_valid = !pattern.contains(is_forbidden)
        && !pattern.contains("..")
        && !pattern.contains("@{")
        && !pattern.starts_with('-')
        && !pattern.ends_with('.')
        && pattern.split('/').all(is_valid_component);
    if is_valid { Ok(()) } else { Err("is not a valid git name") }
}

/// Translates a pattern into a regular expression for GitLab (RE2) and Jenkins (Java).
pub(crate) fn to_regex(pattern: &str) -> String {
    let mut regex = String::from("^");
    let mut remaining_pattern = pattern;
    while let Some(next_char) = remaining_pattern.chars().next() {
        let (consumed_bytes, replacement) = match next_char {
            '*' if remaining_pattern.starts_with("**") => (2, ".*".to_owned()),
            '*' => (1, "[^\\/]*".to_owned()),
            _ if next_char.is_alphanumeric() || "-_".contains(next_char) => {
                (next_char.len_utf8(), next_char.to_string())
            }
            _ => (next_char.len_utf8(), format!("\\{next_char}")),
        };
        regex += &replacement;
        remaining_pattern = &remaining_pattern[consumed_bytes..];
    }

    regex + "$"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_invalid_ref_names() {
        for good in ["main", "release/*", "v*", "feature/**", "a.b", "über"] {
            assert!(check(good).is_ok(), "{good}");
        }
        for bad in
            ["refs/heads/main", "a b", "a..b", "/a", "a/", "a.lock", "-a", "a~1", "x:y", "", "v[0-9]", "a//b"]
        {
            assert!(check(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn only_a_double_star_matches_slashes() {
        assert_eq!(to_regex("release/1.*"), r"^release\/1\.[^\/]*$");
        assert_eq!(to_regex("feature/**"), r"^feature\/.*$");
    }
}

//! Patterns of branches and tags.

/// Why no branch or tag could ever fit (git-check-ref-format(1)).
pub(crate) fn check(pattern: &str) -> Result<(), &'static str> {
    if pattern.starts_with("refs/") {
        return Err("is compared with the short name, such as main");
    }
    let odd = |c: char| c.is_control() || c.is_whitespace() || "~^:?[\\$'\"".contains(c);
    let is_part =
        |part: &str| !part.is_empty() && !part.starts_with('.') && part.strip_suffix(".lock").is_none();
    let is_name = !pattern.contains(odd)
        && !pattern.contains("..")
        && !pattern.contains("@{")
        && !pattern.starts_with('-')
        && !pattern.ends_with('.')
        && pattern.split('/').all(is_part);
    if is_name { Ok(()) } else { Err("is not a valid git name") }
}

/// The same as a regular expression, for GitLab (RE2) and Jenkins (Java).
pub(crate) fn expression(pattern: &str) -> String {
    let mut written = String::from("^");
    let mut rest = pattern;
    while let Some(first) = rest.chars().next() {
        let (taken, by) = match first {
            '*' if rest.starts_with("**") => (2, ".*".to_owned()),
            '*' => (1, "[^\\/]*".to_owned()),
            _ if first.is_alphanumeric() || "-_".contains(first) => (first.len_utf8(), first.to_string()),
            _ => (first.len_utf8(), format!("\\{first}")),
        };
        written += &by;
        rest = &rest[taken..];
    }
    written + "$"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_git_refuses_fits_nothing() {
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
    fn a_star_ends_at_a_slash_and_two_do_not() {
        assert_eq!(expression("release/1.*"), r"^release\/1\.[^\/]*$");
        assert_eq!(expression("feature/**"), r"^feature\/.*$");
    }
}

//! Matches wildcard patterns, in at most O(pattern × text) time.

/// Returns whether `text` matches a pattern of bareplane(7): one of [`Syntax::Glob`], whose brackets also match
/// as they are written.
pub fn matches(pattern: &str, text: &str) -> bool {
    Syntax::Glob.matches(pattern, text) || pattern.contains('[') && Syntax::NoClasses.matches(pattern, text)
}

/// Returns whether a text has a character that starts a wildcard.
pub fn is_pattern(text: &str) -> bool {
    text.contains(['*', '?', '['])
}

/// Parses an option whose pattern is for names that cannot have brackets.
///
/// # Errors
/// Fails if a class is not closed, since the pattern would never match.
pub fn parse(pattern: &str) -> Result<String, &'static str> {
    let is_closed = |(start, _): (usize, _)| match_class(&pattern[start + 1..], ' ').is_some();
    pattern.match_indices('[').all(is_closed).then(|| pattern.to_owned()).ok_or("a `[` is not closed")
}

/// The wildcards of a format. In each, `*` matches any text, slashes included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syntax {
    /// As in glob(7): `?` matches one character, `[a-z]` one of a class, and `[!a-z]` or `[^a-z]` any other.
    Glob,
    /// `*` and `?`, as in OpenSSH's patterns.
    NoClasses,
    /// Only `*`, as in Elasticsearch's index patterns.
    StarOnly,
    /// `*` and `?` of AWS IAM. The text may be a pattern too, so `?` does not match its `*`.
    Iam {
        /// Whether ASCII letters match in either case, as in actions.
        ignores_case: bool,
    },
}

impl Syntax {
    /// Returns whether all of `text` matches `pattern`.
    pub fn matches(self, mut pattern: &str, mut text: &str) -> bool {
        // Only the last `*` needs backtracking. Holds the pattern after it, and the text after its match.
        let mut last_star = None;
        loop {
            if let Some(rest) = pattern.strip_prefix('*') {
                pattern = rest;
                last_star = Some((rest, text.chars()));
                continue;
            }

            let mut chars = text.chars();
            let Some(c) = chars.next() else { return pattern.is_empty() };
            (pattern, text) = match (self.match_char(pattern, c), &mut last_star) {
                (Some(rest), _) => (rest, chars.as_str()),
                (None, Some((after_star, after_match))) => {
                    after_match.next();
                    (*after_star, after_match.as_str())
                }
                (None, None) => return false,
            };
        }
    }

    /// Returns the rest of the pattern if its first element matches `c`.
    fn match_char(self, pattern: &str, c: char) -> Option<&str> {
        let mut chars = pattern.chars();
        let is_match = match (chars.next()?, self) {
            ('[', Self::Glob) => match match_class(chars.as_str(), c) {
                Some((is_match, rest)) => return if is_match { Some(rest) } else { None },
                None => c == '[',
            },
            ('?', Self::Glob | Self::NoClasses) => true,
            ('?', Self::Iam { .. }) => c != '*',
            (expected, Self::Iam { ignores_case: true }) => expected.eq_ignore_ascii_case(&c),
            (expected, _) => expected == c,
        };
        if is_match { Some(chars.as_str()) } else { None }
    }
}

/// Returns whether the class after a `[` matches `c`, and the pattern after it; `None` if it is not closed.
fn match_class(pattern: &str, c: char) -> Option<(bool, &str)> {
    let negated = pattern.strip_prefix(['!', '^']);
    let members = negated.unwrap_or(pattern);

    // A `]` in the first place is a member.
    let (end, _) = members.match_indices(']').find(|(index, _)| *index > 0)?;
    let mut chars = members[..end].chars();
    let mut is_member = false;
    while let Some(first) = chars.next() {
        let is_range = chars.as_str().len() > 1 && chars.as_str().starts_with('-');
        let last = if is_range { chars.nth(1)? } else { first };
        is_member |= (first..=last).contains(&c);
    }
    Some((is_member != negated.is_some(), &members[end + 1..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_as_the_shell_does() {
        for (pattern, matching, other) in [
            ("cp*", "cp", "xcp"),
            ("ab*b", "abb", "ab"),
            ("*a?c*", "xaabcabd", "ac"),
            ("?", "é", ""),
            ("[0-9]?-a", "10-a", "-0-a"),
            ("[!0-9]*", "a1", "1a"),
            ("[^a-cx]", "d", "x"),
            ("[]a-]", "-", "b"),
            ("a[*", "a[b", "ab"),
        ] {
            assert!(matches(pattern, matching) && !matches(pattern, other), "{pattern}");
        }

        assert!(!matches(&"*a".repeat(40), &"a".repeat(39)));
        assert!(parse("v[0-9]*").is_ok() && parse("v[0-9").is_err());
    }

    #[test]
    fn brackets_also_match_themselves_unless_a_format_rules_it_out() {
        assert!(matches("app[1]*", "app[1].log") && matches("app[1]*", "app1.log"));
        assert!(!Syntax::Glob.matches("[1]", "[1]") && !Syntax::NoClasses.matches("[1]", "1"));
        assert!(!Syntax::StarOnly.matches("a?", "ab"));
    }
}

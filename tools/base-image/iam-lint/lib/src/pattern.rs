//! Wildcard patterns for actions and resources: `*` matches any sequence and `?` matches one character.

use values::wildcard::Syntax;

/// Whether `pattern` matches `text`, case-sensitively. For actions, use [`matches_action`].
pub fn matches(pattern: &str, text: &str) -> bool {
    Syntax::Iam { ignores_case: false }.matches(pattern, text)
}

/// Whether `pattern` matches `text`, ignoring case as IAM does for actions.
pub fn matches_action(pattern: &str, text: &str) -> bool {
    Syntax::Iam { ignores_case: true }.matches(pattern, text)
}

/// Whether `pattern` matches everything that `other` matches, ignoring case.
pub fn covers(pattern: &str, other: &str) -> bool {
    // A `*` in `other` is covered only by `*`; a `?` is covered by `*` or `?`.
    matches_action(pattern, other)
}

/// Whether some text matches both patterns, ignoring case.
pub fn overlaps(left: &str, right: &str) -> bool {
    let left = left.as_bytes();
    let right = right.as_bytes();

    // Most patterns already differ before their first wildcard.
    let mut literal_pairs =
        left.iter().zip(right).take_while(|(a, b)| !matches!((a, b), (b'*' | b'?', _) | (_, b'*' | b'?')));
    if literal_pairs.any(|(a, b)| !a.eq_ignore_ascii_case(b)) {
        return false;
    }

    // Dynamic programming: `row[j]` is true if `left[i..]` and `right[j..]` can match the same text.
    let mut row = vec![false; right.len() + 1];
    for i in (0..=left.len()).rev() {
        let next_row = row.clone();
        for j in (0..=right.len()).rev() {
            let a = left.get(i);
            let b = right.get(j);
            row[j] = match (a, b) {
                (None, None) => true,
                (Some(b'*'), _) => next_row[j] || b.is_some() && row[j + 1],
                (_, Some(b'*')) => row[j + 1] || a.is_some() && next_row[j],
                (Some(a), Some(b)) => {
                    next_row[j + 1] && (*a == b'?' || *b == b'?' || a.eq_ignore_ascii_case(b))
                }
                _ => false,
            };
        }
    }

    row[0]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_star_and_question_mark_are_wildcards() {
        for (pattern, text, expected) in [
            ("s3:Get*", "s3:getobject", true),
            ("*", "s3:GetObject", true),
            ("s3:*Object*Acl", "s3:PutObjectVersionAcl", true),
            ("s3:?etObject", "s3:GetObject", true),
            ("s3:Get[a-z]*", "s3:GetObject", false),
            ("s3:Get", "s3:GetObject", false),
            ("**:*?", "ec2:X", true),
        ] {
            assert_eq!(matches_action(pattern, text), expected, "{pattern} {text}");
        }

        assert!(!matches("arn:aws:s3:::A*", "arn:aws:s3:::abc"));
    }

    #[test]
    fn pattern_covers_narrower_patterns() {
        assert!(covers("s3:*", "s3:Get*") && covers("s3:Get*", "s3:GetObject*") && covers("*", "*"));
        assert!(!covers("s3:Get*", "s3:*") && !covers("s3:?", "s3:*") && !covers("s3:*a", "s3:a*"));
    }

    #[test]
    fn patterns_overlap_if_one_text_matches_both() {
        assert!(overlaps("s3:Get*", "s3:*object") && overlaps("*", "iam:PassRole") && overlaps("a?c", "ab*"));
        assert!(!overlaps("s3:Get*", "s3:Put*") && !overlaps("s3:*", "ec2:*") && !overlaps("a?", "a"));
        assert!(overlaps("", "*") && !overlaps("", "?"));
    }
}

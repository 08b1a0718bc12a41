//! Keeps NiFi from interpreting user-supplied text in property values.

/// Whether the text contains neither an expression (`${`) nor a parameter reference (`#{`).
pub fn is_literal(text: &str) -> bool {
    !text.contains("${") && !text.contains("#{")
}

/// Returns a Java regular expression that matches exactly `text`. The result satisfies [`is_literal`].
pub fn escape_regex(text: &str) -> String {
    let mut regex = String::new();
    for c in text.chars() {
        match c {
            // Use hex escapes, because these two characters could start a parameter or an expression.
            '#' => regex.push_str("\\x23"),
            '$' => regex.push_str("\\x24"),
            c if c.is_ascii_punctuation() => regex.extend(['\\', c]),
            c => regex.push(c),
        }
    }

    regex
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_nifi_and_regex_syntax() {
        assert_eq!(escape_regex("a.b ü_1"), "a\\.b ü\\_1");
        assert_eq!(escape_regex("#{a}${b}\\E"), "\\x23\\{a\\}\\x24\\{b\\}\\\\E");
        assert!(
            is_literal(&escape_regex("#{a}${b}"))
                && !is_literal("a${b}")
                && !is_literal("#{b}")
                && is_literal("$5 #1")
        );
    }
}

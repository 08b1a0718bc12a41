//! Quotes Groovy string literals. Single quotes are used, so Groovy never interpolates their content.

/// Quotes a string on one line.
pub(crate) fn quote(text: &str) -> String {
    format!("'{}'", escape(text).replace('\n', "\\n"))
}

/// Quotes a shell script; one of several lines becomes a triple-quoted string.
pub(crate) fn quote_script(script: &str) -> String {
    if script.contains('\n') { format!("'''\\\n{}\n'''", escape(script)) } else { quote(script) }
}

fn escape(text: &str) -> String {
    text.chars().fold(String::with_capacity(text.len()), |mut out, c| {
        match c {
            '\\' | '\'' => out.extend(['\\', c]),
            '\n' => out.push(c),
            c if c.is_control() => out += &format!("\\u{:04x}", u32::from(c)),
            c => out.push(c),
        }
        out
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn variables_are_not_interpolated() {
        assert_eq!(quote(r#"echo "$TOKEN" \ 'x'"#), r#"'echo "$TOKEN" \\ \'x\''"#);
        assert_eq!(quote_script("a\nb"), "'''\\\na\nb\n'''");
    }

    proptest! {
        #[test]
        fn content_cannot_close_the_quotes(inner in "[\\\\'$a\n]*") {
            let quoted_script = quote_script(&inner);
            let unescaped_content = quoted_script.trim_matches('\'').replace("\\\\", "").replace("\\'", "");
            prop_assert!(!unescaped_content.contains('\''), "{quoted_script}");
        }
    }
}

//! Writes Groovy. String literals have single quotes, so Groovy never interpolates their content.

/// Writes nested, indented blocks.
#[derive(Default)]
pub(crate) struct BlockWriter {
    pub(crate) output: String,
    depth: usize,
}

impl BlockWriter {
    pub(crate) fn line(&mut self, line: &str) {
        self.output += &format!("{:1$}{line}\n", "", self.depth * 4);
    }

    pub(crate) fn block(&mut self, head: &str, inner: impl FnOnce(&mut Self)) {
        self.nested(&[format!("{head} {{")], inner);
    }

    /// Writes blocks inside each other. Each of `openers` is a line that opens one.
    pub(crate) fn nested(&mut self, openers: &[String], inner: impl FnOnce(&mut Self)) {
        for opener in openers {
            self.line(opener);
            self.depth += 1;
        }
        inner(self);
        for _ in openers {
            self.depth -= 1;
            self.line("}");
        }
    }
}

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

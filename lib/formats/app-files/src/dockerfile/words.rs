//! Splits arguments into words, and expands quotes, escapes and variables as the builders do.

use std::iter::Peekable;
use std::str::Chars;

use crate::dockerfile::Variables;

/// Limits that stop `ENV a=$a$a` and `${a:-${a:-…}}` from exhausting memory or the stack.
const MAX_WORD_BYTES: usize = 1 << 20;
const MAX_DEPTH: usize = 32;

/// Splits at blanks outside quotes. The words keep their quotes and escapes.
pub(crate) fn split(text: &str, escape: char) -> Vec<&str> {
    let mut quote = None;
    let mut is_escaped = false;
    let is_separator = |c: char| {
        match c {
            _ if std::mem::take(&mut is_escaped) => {}
            _ if c == escape => is_escaped = quote != Some('\''),
            '"' | '\'' if quote.is_none() => quote = Some(c),
            _ if quote == Some(c) => quote = None,
            _ => return quote.is_none() && c.is_whitespace(),
        }
        false
    };
    text.split(is_separator).filter(|word| !word.is_empty()).collect()
}

pub(crate) fn expand(text: &str, escape: char, variables: &Variables) -> Result<String, String> {
    Expander { chars: text.chars().peekable(), escape, variables }.read_until(None, 0)
}

struct Expander<'a> {
    chars: Peekable<Chars<'a>>,
    escape: char,
    variables: &'a Variables,
}

impl Expander<'_> {
    /// Expands up to a closing quote or brace, or to the end of the text.
    fn read_until(&mut self, end: Option<char>, depth: usize) -> Result<String, String> {
        let mut word = String::new();
        while word.len() <= MAX_WORD_BYTES && depth <= MAX_DEPTH {
            match (self.chars.next(), end) {
                (next, _) if next == end => return Ok(word),
                (None, _) => return Err(format!("a closing {} is missing", end.unwrap_or_default())),
                (Some(c), Some('\'')) => word.push(c),
                (Some('$'), _) => word += &self.read_variable(depth + 1)?,
                (Some(c), Some('"')) if c == self.escape => {
                    word.push(self.chars.next_if(|next| ['"', '$', c].contains(next)).unwrap_or(c));
                }
                (Some(c), Some('"')) => word.push(c),
                (Some(c), _) if c == self.escape => word.extend(self.chars.next()),
                (Some(quote @ ('"' | '\'')), _) => word += &self.read_until(Some(quote), depth + 1)?,
                (Some(c), _) => word.push(c),
            }
        }

        Err("a value is longer than 1 MiB, or nested too deeply".to_owned())
    }

    /// Expands what follows a `$`.
    fn read_variable(&mut self, depth: usize) -> Result<String, String> {
        let is_braced = self.chars.next_if_eq(&'{').is_some();
        let name: String =
            std::iter::from_fn(|| self.chars.next_if(|c| c.is_alphanumeric() || *c == '_')).collect();
        if name.is_empty() && !is_braced {
            return Ok("$".to_owned());
        }

        let mut value = self.variables.get(&name);
        if !is_braced || self.chars.next_if_eq(&'}').is_some() {
            return Ok(value.cloned().unwrap_or_default());
        }
        if self.chars.next_if_eq(&':').is_some() {
            value = value.filter(|value| !value.is_empty());
        }

        let operator = self.chars.next().unwrap_or('}');
        let word = self.read_until(Some('}'), depth)?;
        match (operator, value) {
            ('-' | '?', Some(value)) => Ok(value.clone()),
            ('-', None) | ('+', Some(_)) => Ok(word),
            ('+', None) => Ok(String::new()),
            ('?', None) => Err(format!("{name} is not set: {word}")),
            _ => Err(format!("the substitution ${{{name}{operator}…}} is not supported")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expanded(text: &str) -> Result<String, String> {
        expand(
            text,
            '\\',
            &[("A", "a b"), ("EMPTY", "")].map(|(name, value)| (name.into(), value.into())).into(),
        )
    }

    #[test]
    fn expands_as_a_shell_does() {
        for text in [
            r#"x$A"$A"'$A'\$A${A}y$UNSET"#,
            r#""\a\"\$A"'\'"#,
            "${EMPTY:-1}${EMPTY-2}${UNSET-3}${A:-4}",
            "${EMPTY:+1}${EMPTY+2}${UNSET+3}${A:+4$A}",
            r#"${UNSET:-"${A:?no}"}$"#,
        ] {
            let script = format!("A='a b' EMPTY=; unset UNSET; word={text}; printf %s \"$word\"");
            let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
            assert_eq!(expanded(text).unwrap().as_bytes(), output.stdout, "{text}");
        }
    }

    #[test]
    fn refuses_what_it_cannot_expand() {
        for text in ["'a", "\"a", "${A", "${A#a}", "${A/a/b}", "${EMPTY:?no}", &"${B:-".repeat(100_000)] {
            assert!(expanded(text).is_err());
        }
    }
}

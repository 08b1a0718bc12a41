//! Splits a command line into arguments without a shell.
//!
//! Whitespace separates arguments, except inside single or double quotes. Outside single quotes, a backslash
//! escapes the next character. Nothing is expanded, and `;`, `|`, `>` and `$` are ordinary characters. For
//! shell features, use `sh -c '…'`.

use std::str::FromStr;

/// A program and its arguments. Never empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Argv(pub(crate) Vec<String>);

impl FromStr for Argv {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut args = Vec::new();
        let mut current_arg: Option<String> = None;
        let mut quote = None;
        let mut chars = text.chars();
        while let Some(c) = chars.next() {
            match (c, quote) {
                ('\'' | '"', None) => {
                    quote = Some(c);
                    current_arg.get_or_insert_default();
                }
                (_, Some(open)) if c == open => quote = None,
                ('\\', None | Some('"')) => {
                    current_arg.get_or_insert_default().push(chars.next().ok_or("ends in a backslash")?);
                }
                (_, None) if c.is_whitespace() => args.extend(current_arg.take()),
                _ => current_arg.get_or_insert_default().push(c),
            }
        }

        if quote.is_some() {
            return Err("a quote is not closed".into());
        }

        args.extend(current_arg);
        if args.is_empty() { Err("no command".into()) } else { Ok(Self(args)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(text: &str) -> Vec<String> {
        text.parse::<Argv>().unwrap().0
    }

    #[test]
    fn splits_at_whitespace_outside_quotes() {
        assert_eq!(split(" ip  -n 'hap sw' link\tset "), ["ip", "-n", "hap sw", "link", "set"]);
        assert_eq!(split(r#"a"b c"d '' "it's""#), ["ab cd", "", "it's"]);
    }

    #[test]
    fn backslash_escapes_except_in_single_quotes() {
        assert_eq!(split(r#"a\ b "\"" '\'"#), ["a b", "\"", "\\"]);
    }

    #[test]
    fn nothing_is_expanded() {
        assert_eq!(split("echo $HOME *; rm"), ["echo", "$HOME", "*;", "rm"]);
    }

    #[test]
    fn rejects_empty_or_unterminated_input() {
        for text in ["", "  ", "'a", "a\"", "a\\"] {
            assert!(text.parse::<Argv>().is_err(), "{text}");
        }
    }
}

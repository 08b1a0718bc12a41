//! Parser for apt.conf(5), whose options are scoped: `APT::Periodic::Enable "1";` or `APT { Periodic { Enable
//! "1"; }; };`.

/// An option assignment in an apt.conf file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    /// The 1-based line number.
    pub line: u32,
    /// The full option name in lowercase, with `::` between scopes.
    pub name: String,
    /// The value, without quotes.
    pub value: String,
}

/// Parses the options of a file, in order. If an option is repeated, apt uses the last value.
pub fn parse(text: &str) -> Vec<Setting> {
    let mut options = Vec::new();
    let mut scopes = Vec::<String>::new();
    let mut statement_words = Vec::<String>::new();
    let qualified_name = |scopes: &[String], name: &str| {
        let name_parts = scopes.iter().map(String::as_str).chain(Some(name));
        name_parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join("::").to_lowercase()
    };

    for (line, token) in tokenize(text) {
        match token {
            Token::Word(word) => statement_words.push(word),
            Token::OpenBrace => scopes.push(statement_words.drain(..).next().unwrap_or_default()),
            Token::CloseBrace => drop((scopes.pop(), statement_words.clear())),
            Token::Semicolon => {
                if let [name, value] = &statement_words[..] {
                    options.push(Setting { line, name: qualified_name(&scopes, name), value: value.clone() });
                }
                statement_words.clear();
            }
        }
    }

    options
}

enum Token {
    Word(String),
    OpenBrace,
    CloseBrace,
    Semicolon,
}

fn tokenize(text: &str) -> Vec<(u32, Token)> {
    let mut tokens = Vec::new();
    let mut is_in_block_comment = false;
    for (number, line) in (1..).zip(text.lines()) {
        let mut remaining_line = line.trim_start();
        while !remaining_line.is_empty() {
            if is_in_block_comment {
                let Some(end) = remaining_line.find("*/") else { break };
                is_in_block_comment = false;
                remaining_line = remaining_line[end + 2..].trim_start();
                continue;
            }

            // A `#` line is a comment or a `#clear` or `#include` directive; none of them sets an option.
            if remaining_line.starts_with("//") || remaining_line.starts_with('#') {
                break;
            }
            if let Some(after) = remaining_line.strip_prefix("/*") {
                is_in_block_comment = true;
                remaining_line = after;
                continue;
            }

            let (token, length) = match remaining_line.as_bytes()[0] {
                b'{' => (Token::OpenBrace, 1),
                b'}' => (Token::CloseBrace, 1),
                b';' => (Token::Semicolon, 1),
                b'"' => {
                    let after_quote = &remaining_line[1..];
                    let end = after_quote.find('"').unwrap_or(after_quote.len());
                    (Token::Word(after_quote[..end].to_owned()), (end + 2).min(remaining_line.len()))
                }
                _ => {
                    let end = remaining_line
                        .find(|c: char| c.is_whitespace() || "{};\"".contains(c))
                        .unwrap_or(remaining_line.len());
                    (Token::Word(remaining_line[..end].to_owned()), end)
                }
            };
            tokens.push((number, token));
            remaining_line = remaining_line[length..].trim_start();
        }
    }

    tokens
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn parses_qualified_and_nested_scopes() {
        let config_text = "// none\nAPT::Periodic::Enable \"1\";\nAPT {\n  Get { /* a\n b */ AllowUnauthenticated \"true\"; };\n  \
                    Periodic::Verbose 2;\n};\n#clear x;\nDPkg::Post-Invoke { \"rm; x\"; };\n";
        let settings: Vec<_> = parse(config_text)
            .into_iter()
            .map(|setting| (setting.line, setting.name, setting.value))
            .collect();

        assert_eq!(
            settings,
            [
                (2, "apt::periodic::enable".into(), "1".into()),
                (5, "apt::get::allowunauthenticated".into(), "true".into()),
                (6, "apt::periodic::verbose".into(), "2".into()),
            ]
        );
    }

    proptest! {
        #[test]
        fn accepts_arbitrary_text(text in "([a-z:]{0,3}[{};\"/*# ]{0,3}\n?){0,12}") {
            prop_assert!(parse(&text).len() <= text.len());
        }
    }
}

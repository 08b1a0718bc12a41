//! Lossless parser for `haproxy.cfg`, which consists of sections, lines and words.
//!
//! Words are separated by spaces and tabs. Outside quotes, `\` escapes a character (space, `#`, `xHH`, or `n`
//! for a newline) and `#` starts a comment, even inside a word. `'…'` is literal; `"…"` supports `\"`, `\\`
//! and `\$`. Environment variables are not expanded. See section 2.2 of the haproxy 2.6 configuration manual.

use std::fmt::{self, Display};

use crate::{Error, Problem};

const SECTION_KEYWORDS: [&str; 21] = [
    "global",
    "defaults",
    "frontend",
    "backend",
    "listen",
    "peers",
    "resolvers",
    "userlist",
    "mailers",
    "cache",
    "program",
    "http-errors",
    "ring",
    "log-forward",
    "log-profile",
    "fcgi-app",
    "crt-store",
    "traces",
    "namespace_list",
    "acme",
    "healthcheck",
];

/// A parsed `haproxy.cfg`. `Display` reproduces the input exactly.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Config {
    /// The lines before the first section, usually comments.
    pub preamble: Vec<Line>,
    /// The sections in file order.
    pub sections: Vec<Section>,
}

/// A section header and the lines up to the next header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Section {
    /// The header line, such as `frontend apiserver`.
    pub header: Line,
    /// The body, including blank lines and comments.
    pub lines: Vec<Line>,
}

/// One line, including its line ending.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// The 1-based line number.
    pub number: u32,
    /// The words, each with its original spelling and leading whitespace.
    pub tokens: Vec<Word>,
    /// The text after the last word: whitespace, a comment and the line ending.
    pub trailing_text: String,
}

/// A word and the whitespace before it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Word {
    /// The whitespace before the word.
    pub leading_whitespace: String,
    /// The word as written, with quotes and escapes.
    pub raw_text: String,
    /// The word without quotes and escapes.
    pub unquoted_text: String,
}

impl Config {
    /// Parses a file.
    ///
    /// # Errors
    /// Fails at the first line with an unclosed quote or an invalid escape.
    pub fn parse(text: &str) -> Result<Self, Error> {
        let mut config = Self::default();
        for (number, line) in (1..).zip(text.split_inclusive('\n')) {
            let line = Line::parse(number, line).map_err(|problem| Error { line: number, problem })?;
            match config.sections.last_mut() {
                _ if SECTION_KEYWORDS.contains(&line.keyword()) => {
                    config.sections.push(Section { header: line, lines: Vec::new() });
                }
                Some(section) => section.lines.push(line),
                None => config.preamble.push(line),
            }
        }

        Ok(config)
    }

    /// Returns the sections of one kind, such as `backend`, in file order.
    pub fn sections<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a Section> {
        self.sections.iter().filter(move |section| section.kind() == kind)
    }
}

impl Section {
    /// Returns the section keyword, such as `global` or `frontend`.
    pub fn kind(&self) -> &str {
        self.header.keyword()
    }

    /// Returns the section name, which is empty for an unnamed section.
    pub fn name(&self) -> &str {
        self.header.word(1)
    }

    /// Returns the lines that start with `words`, in file order.
    pub fn find<'a>(&'a self, words: &'a [&'a str]) -> impl Iterator<Item = &'a Line> {
        self.lines.iter().filter(move |line| line.starts_with(words))
    }

    /// Returns the last line that starts with `words`, which is the one that takes effect.
    pub fn last(&self, words: &[&str]) -> Option<&Line> {
        self.lines.iter().rfind(|line| line.starts_with(words))
    }
}

impl Line {
    /// Returns the unquoted words.
    pub fn words(&self) -> impl Iterator<Item = &str> {
        self.tokens.iter().map(|word| word.unquoted_text.as_str())
    }

    /// Returns the unquoted word at `index`, or an empty string if there is none.
    pub fn word(&self, index: usize) -> &str {
        self.tokens.get(index).map_or("", |word| &word.unquoted_text)
    }

    /// Returns the first word, which is empty on a blank line.
    pub fn keyword(&self) -> &str {
        self.word(0)
    }

    /// Whether the line starts with `words`.
    pub fn starts_with(&self, words: &[&str]) -> bool {
        self.tokens.len() >= words.len() && self.words().zip(words).all(|(a, b)| a == *b)
    }

    /// Returns the word after `name`, such as `2s` for `inter` in `check inter 2s`.
    pub fn value_after(&self, name: &str) -> Option<&str> {
        self.words().skip_while(|word| *word != name).nth(1)
    }

    /// Whether the line contains the word `name`.
    pub fn has_word(&self, name: &str) -> bool {
        self.words().any(|word| word == name)
    }

    /// Whether a word uses an environment variable, which haproxy expands inside double quotes.
    pub fn has_variable(&self) -> bool {
        self.tokens
            .iter()
            .any(|word| word.raw_text.split('"').skip(1).step_by(2).any(|text| text.contains('$')))
    }

    /// Returns the words as written, joined by single spaces.
    pub fn statement(&self) -> String {
        self.tokens.iter().map(|word| word.raw_text.as_str()).collect::<Vec<_>>().join(" ")
    }

    fn parse(number: u32, line: &str) -> Result<Self, Problem> {
        let mut tokens = Vec::new();
        let mut remaining_line = line;
        loop {
            let whitespace_len = remaining_line.len() - remaining_line.trim_start_matches([' ', '\t']).len();
            let (leading, after_whitespace) = remaining_line.split_at(whitespace_len);
            let (length, text) = parse_word(after_whitespace)?;
            if length == 0 {
                return Ok(Self { number, tokens, trailing_text: remaining_line.to_owned() });
            }
            tokens.push(Word {
                leading_whitespace: leading.to_owned(),
                raw_text: after_whitespace[..length].to_owned(),
                unquoted_text: text,
            });
            remaining_line = &after_whitespace[length..];
        }
    }
}

/// Parses the word at the start of `text`. Returns its length in the input and its unquoted value.
fn parse_word(text: &str) -> Result<(usize, String), Problem> {
    let mut unquoted_word = String::new();
    let mut open_quote = None;
    let mut characters = text.char_indices();
    while let Some((offset, character)) = characters.next() {
        match (open_quote, character) {
            (None, ' ' | '\t' | '\r' | '\n' | '#') => return Ok((offset, unquoted_word)),
            (None, '\'' | '"') => open_quote = Some(character),
            (Some(open), _) if open == character => open_quote = None,
            (Some(_), '\n') => return Err(Problem::UnclosedQuote),
            (None, '\\') => {
                let escaped_character = characters.next().filter(|(_, c)| !matches!(c, '\r' | '\n'));
                unquoted_word.push(match escaped_character.ok_or(Problem::InvalidEscape)?.1 {
                    'n' => '\n',
                    'r' => '\r',
                    't' => '\t',
                    'x' => {
                        let digits = [characters.next(), characters.next()];
                        let code_point = digits.into_iter().try_fold(0, |code_point, digit| {
                            Some(code_point * 16 + digit.and_then(|(_, digit)| digit.to_digit(16))?)
                        });
                        code_point.and_then(char::from_u32).ok_or(Problem::InvalidEscape)?
                    }
                    other => other,
                });
            }
            (Some('"'), '\\') => match characters.clone().next() {
                Some((_, escaped_character @ ('"' | '\\' | '$'))) => {
                    characters.next();
                    unquoted_word.push(escaped_character);
                }
                _ => unquoted_word.push('\\'),
            },
            (_, literal) => unquoted_word.push(literal),
        }
    }

    if open_quote.is_some() { Err(Problem::UnclosedQuote) } else { Ok((text.len(), unquoted_word)) }
}

impl Display for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for line in &self.preamble {
            write!(f, "{line}")?;
        }
        for section in &self.sections {
            write!(f, "{section}")?;
        }
        Ok(())
    }
}

impl Display for Section {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.header)?;
        for line in &self.lines {
            write!(f, "{line}")?;
        }
        Ok(())
    }
}

impl Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for word in &self.tokens {
            write!(f, "{}{}", word.leading_whitespace, word.raw_text)?;
        }
        f.write_str(&self.trailing_text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn words(line: &str) -> Vec<String> {
        let config = Config::parse(line).unwrap();
        config.preamble[0].words().map(str::to_owned).collect()
    }

    #[test]
    fn parses_quotes_and_escapes_like_haproxy() {
        assert_eq!(words(r"a\ b c\#d"), ["a b", "c#d"]);
        assert_eq!(words(r#"x "a \"b\" \x" 'c \d'"#), ["x", r#"a "b" \x"#, r"c \d"]);
        assert_eq!(words("string \"{\\\"kind\\\":1}\"# gone"), ["string", r#"{"kind":1}"#]);
        assert_eq!(words(r"\x41\x62"), ["Ab"]);
        assert_eq!(words("''"), [""]);
    }

    #[test]
    fn a_comment_ends_the_line_even_within_a_word() {
        assert_eq!(words("mode tcp#http"), ["mode", "tcp"]);
        assert!(words("   # all of it").is_empty());
    }

    #[test]
    fn section_keywords_start_sections() {
        let config =
            Config::parse("# top\nglobal\n daemon\n\nbackend b # x\n  server s 1.2.3.4:1 check\n").unwrap();
        assert_eq!(config.preamble.len(), 1);
        let kinds: Vec<_> = config.sections.iter().map(|s| (s.kind(), s.name(), s.header.number)).collect();
        assert_eq!(kinds, [("global", "", 2), ("backend", "b", 5)]);
        let server = config.sections[1].last(&["server"]).unwrap();
        assert_eq!(
            (server.number, server.value_after("s"), server.has_word("check")),
            (6, Some("1.2.3.4:1"), true)
        );
    }

    #[test]
    fn reports_unclosed_quotes_and_invalid_escapes() {
        let error = Config::parse("global\n log \"a\n b\"\n").unwrap_err();
        assert_eq!(error, Error { line: 2, problem: Problem::UnclosedQuote });
        assert_eq!(Config::parse("a \\").unwrap_err().problem, Problem::InvalidEscape);
        assert_eq!(Config::parse("a \\xg0").unwrap_err().problem, Problem::InvalidEscape);
    }

    proptest! {
        #[test]
        fn display_reproduces_the_input(text in "([ \t]{0,2}(global|mode|\\\\ |\\\\#|'[^'\n]{0,3}'|\"[^\"\\\\\n]{0,3}\"|[a-zé:/.]{1,4}|#[^\n]{0,4}|\r?\n)){0,40}") {
            let config = Config::parse(&text).unwrap();
            prop_assert_eq!(config.to_string(), text);
        }

        #[test]
        fn arbitrary_text_round_trips_or_is_rejected(text in any::<String>()) {
            if let Ok(config) = Config::parse(&text) {
                prop_assert_eq!(config.to_string(), text);
            }
        }
    }
}

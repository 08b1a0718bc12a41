//! Lossless parser for `keepalived.conf`, which consists of nested blocks of statements.
//!
//! A statement is the words of one line. A `{` on the same or a later line opens its block, and `}` closes
//! it. Outside double quotes, `#` and `!` start a comment and braces separate words, except that `${NAME}` is
//! one word. See keepalived.conf(5); the edge cases were tested against keepalived 2.2.7.

use std::fmt::{self, Display};

use crate::{Error, Problem};

/// The maximum nesting depth of blocks.
pub const MAX_DEPTH: usize = 32;

/// A parsed `keepalived.conf`. `Display` reproduces the input exactly.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Config {
    /// The top-level statements.
    pub nodes: Vec<Node>,
    /// The whitespace and comments after the last statement.
    pub trailing_trivia: String,
}

/// A statement, with its block if it has one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// The 1-based line number of the first word.
    pub line: u32,
    /// The words, each with its original spelling and leading whitespace. Never empty.
    pub tokens: Vec<Word>,
    /// The block that follows the statement, if any.
    pub block: Option<Block>,
}

/// A word with the whitespace and comments before it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Word {
    /// The whitespace, line endings and comments before the word.
    pub leading_trivia: String,
    /// The word as written, with quotes.
    pub raw_text: String,
    /// The word without quotes.
    pub unquoted_text: String,
}

/// The statements between a pair of braces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Block {
    /// The whitespace and comments before the `{`.
    pub leading_trivia: String,
    /// The statements in the block.
    pub nodes: Vec<Node>,
    /// The whitespace and comments before the `}`.
    pub trailing_trivia: String,
}

impl Config {
    /// Parses a file.
    ///
    /// # Errors
    /// Fails at the first unclosed quote or block, at the first unexpected brace, or if blocks are nested
    /// deeper than [`MAX_DEPTH`].
    pub fn parse(config_text: &str) -> Result<Self, Error> {
        let mut parser = Parser { config_text, offset: 0, line: 1 };
        let mut open_blocks: Vec<OpenBlock> = Vec::new();
        let mut nodes: Vec<Node> = Vec::new();
        let mut is_statement_complete = true;
        loop {
            let trivia = parser.consume_trivia();
            is_statement_complete |= trivia.contains('\n');
            let line = parser.line;
            let fail = |problem| Err(Error { line, problem });
            match parser.peek() {
                None => match open_blocks.pop() {
                    Some(block) => return Err(Error { line: block.line, problem: Problem::UnclosedBlock }),
                    None => return Ok(Self { nodes, trailing_trivia: trivia.to_owned() }),
                },
                Some('{') => {
                    if nodes.last().is_none_or(|node| node.block.is_some()) {
                        return fail(Problem::UnexpectedOpenBrace);
                    }
                    if open_blocks.len() == MAX_DEPTH {
                        return fail(Problem::TooDeep);
                    }
                    parser.consume(1);
                    open_blocks.push(OpenBlock {
                        line,
                        leading_trivia: trivia.to_owned(),
                        outer_nodes: std::mem::take(&mut nodes),
                    });
                    is_statement_complete = true;
                }
                Some('}') => {
                    let Some(OpenBlock { leading_trivia, outer_nodes, .. }) = open_blocks.pop() else {
                        return fail(Problem::UnexpectedCloseBrace);
                    };
                    parser.consume(1);
                    let block = Block {
                        leading_trivia,
                        nodes: std::mem::replace(&mut nodes, outer_nodes),
                        trailing_trivia: trivia.to_owned(),
                    };
                    if let Some(owner) = nodes.last_mut() {
                        owner.block = Some(block);
                    }
                    is_statement_complete = true;
                }
                Some(_) => {
                    let word = parser.consume_word(trivia)?;
                    match nodes.last_mut() {
                        Some(node) if !is_statement_complete => node.tokens.push(word),
                        _ => nodes.push(Node { line, tokens: vec![word], block: None }),
                    }
                    is_statement_complete = false;
                }
            }
        }
    }

    /// Returns the top-level statements that start with `keyword`.
    pub fn find<'a>(&'a self, keyword: &'a str) -> impl Iterator<Item = &'a Node> {
        self.nodes.iter().filter(move |node| node.keyword() == keyword)
    }
}

impl Node {
    /// Returns the unquoted words.
    pub fn words(&self) -> impl Iterator<Item = &str> {
        self.tokens.iter().map(|word| word.unquoted_text.as_str())
    }

    /// Returns the unquoted word at `index`, or an empty string if there is none.
    pub fn word(&self, index: usize) -> &str {
        self.tokens.get(index).map_or("", |word| &word.unquoted_text)
    }

    /// Returns the first word.
    pub fn keyword(&self) -> &str {
        self.word(0)
    }

    /// Returns the statements in this node's block, or an empty slice if it has no block.
    pub fn nodes(&self) -> &[Node] {
        self.block.as_ref().map_or(&[], |block| &block.nodes)
    }

    /// Returns the last statement in the block that starts with `keyword`, which is the one that takes
    /// effect.
    pub fn get(&self, keyword: &str) -> Option<&Node> {
        self.nodes().iter().rfind(|node| node.keyword() == keyword)
    }

    /// Returns all statements in the block that start with `keyword`.
    pub fn find<'a>(&'a self, keyword: &'a str) -> impl Iterator<Item = &'a Node> {
        self.nodes().iter().filter(move |node| node.keyword() == keyword)
    }

    /// Returns the words as written, joined by single spaces.
    pub fn statement(&self) -> String {
        self.tokens.iter().map(|word| word.raw_text.as_str()).collect::<Vec<_>>().join(" ")
    }
}

/// A block whose closing brace the parser has not reached yet.
struct OpenBlock {
    line: u32,
    leading_trivia: String,
    outer_nodes: Vec<Node>,
}

struct Parser<'a> {
    config_text: &'a str,
    offset: usize,
    line: u32,
}

impl<'a> Parser<'a> {
    fn remaining_text(&self) -> &'a str {
        &self.config_text[self.offset..]
    }

    fn peek(&self) -> Option<char> {
        self.remaining_text().chars().next()
    }

    fn consume(&mut self, length: usize) -> &'a str {
        let consumed_text = &self.remaining_text()[..length];
        self.offset += length;
        self.line += u32::try_from(consumed_text.matches('\n').count()).unwrap_or(u32::MAX);
        consumed_text
    }

    /// Consumes whitespace and comments.
    fn consume_trivia(&mut self) -> &'a str {
        let mut is_in_comment = false;
        let end = self.remaining_text().find(|character: char| {
            is_in_comment = match character {
                '\n' => false,
                '#' | '!' => true,
                _ => is_in_comment,
            };
            !is_in_comment && !character.is_ascii_whitespace()
        });
        self.consume(end.unwrap_or(self.remaining_text().len()))
    }

    /// Consumes the word at the current offset.
    fn consume_word(&mut self, leading: &str) -> Result<Word, Error> {
        let unread_text = self.remaining_text();
        let (mut unquoted_text, mut is_quoted, mut is_in_variable, mut previous_character) =
            (String::new(), false, false, ' ');
        let mut end = unread_text.len();
        for (offset, character) in unread_text.char_indices() {
            match character {
                '\n' if is_quoted => break,
                '"' => {
                    is_quoted = !is_quoted;
                    previous_character = character;
                    continue;
                }
                _ if is_quoted => {}
                '{' if previous_character == '$' => is_in_variable = true,
                '}' if is_in_variable => is_in_variable = false,
                '{' | '}' | '#' | '!' => {
                    end = offset;
                    break;
                }
                _ if character.is_ascii_whitespace() => {
                    end = offset;
                    break;
                }
                _ => {}
            }
            previous_character = character;
            unquoted_text.push(character);
        }
        if is_quoted {
            return Err(Error { line: self.line, problem: Problem::UnclosedQuote });
        }
        Ok(Word { leading_trivia: leading.to_owned(), raw_text: self.consume(end).to_owned(), unquoted_text })
    }
}

impl Display for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.nodes.iter().try_for_each(|node| write!(f, "{node}"))?;
        f.write_str(&self.trailing_trivia)
    }
}

impl Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.tokens.iter().try_for_each(|word| write!(f, "{}{}", word.leading_trivia, word.raw_text))?;
        let Some(Block { leading_trivia, nodes, trailing_trivia }) = &self.block else { return Ok(()) };
        write!(f, "{leading_trivia}{{")?;
        nodes.iter().try_for_each(|node| write!(f, "{node}"))?;
        write!(f, "{trailing_trivia}}}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn parses_blocks_statements_and_comments() {
        let config_text = "! top\nvrrp_instance A {\n  state BACKUP # not MASTER\n  track_script { chk }\n  virtual_ipaddress\n  {\n    10.0.0.1/32 dev eth0!x\n  }\n}\n";
        let config = Config::parse(config_text).unwrap();
        let instance = config.find("vrrp_instance").next().unwrap();
        assert_eq!((instance.line, instance.word(1)), (2, "A"));
        assert_eq!(instance.get("state").unwrap().statement(), "state BACKUP");
        assert_eq!(instance.get("track_script").unwrap().nodes()[0].keyword(), "chk");
        let address = &instance.get("virtual_ipaddress").unwrap().nodes()[0];
        assert_eq!((address.line, address.statement().as_str()), (7, "10.0.0.1/32 dev eth0"));
        assert_eq!(config.to_string(), config_text);
    }

    #[test]
    fn braces_separate_words_and_end_statements() {
        let config = Config::parse("a{b c}d e{\nf}g").unwrap();
        let statements_and_child_counts: Vec<_> =
            config.nodes.iter().map(|node| (node.statement(), node.nodes().len())).collect();
        assert_eq!(statements_and_child_counts, [("a".into(), 1), ("d e".into(), 1), ("g".into(), 0)]);
    }

    #[test]
    fn quotes_protect_spaces_and_comment_characters() {
        let config = Config::parse("script \"/bin/check -H '#!{}'\"\n$X=${Y}").unwrap();
        assert_eq!(config.nodes[0].word(1), "/bin/check -H '#!{}'");
        assert_eq!(config.nodes[1].keyword(), "$X=${Y}");
    }

    #[test]
    fn reports_syntax_errors_with_line_numbers() {
        let problem = |text: &str| Config::parse(text).map(drop).map_err(|error| (error.line, error.problem));
        assert_eq!(problem("a\nb {\n c\n"), Err((2, Problem::UnclosedBlock)));
        assert_eq!(problem("a\n}\n"), Err((2, Problem::UnexpectedCloseBrace)));
        assert_eq!(problem("a {\n}\n{\n}"), Err((3, Problem::UnexpectedOpenBrace)));
        assert_eq!(problem("a\nb \"c\nd\""), Err((2, Problem::UnclosedQuote)));
        assert_eq!(problem(&"a {".repeat(MAX_DEPTH + 1)), Err((1, Problem::TooDeep)));
    }

    proptest! {
        #[test]
        fn display_reproduces_the_input(text in "([ \t]{0,2}(vrrp_instance|a \\{|\\}|\"[^\"\n]{0,4}\"|\\$\\{V\\}|[a-zé:/.0-9]{1,4}|[#!][^\n]{0,4}|\r?\n)){0,40}") {
            if let Ok(config) = Config::parse(&text) {
                prop_assert_eq!(config.to_string(), text);
            }
        }

        #[test]
        fn accepts_balanced_braces(text in "([ \t]{0,2}(a \\{ b \\}|c \\{\n\"d\\{\\}\"\n\\}|x{1,3}|[#!][^\n]{0,4}\n|\n)){0,30}") {
            prop_assert_eq!(Config::parse(&text).unwrap().to_string(), text);
        }

        #[test]
        fn arbitrary_text_round_trips_or_is_rejected(text in any::<String>()) {
            if let Ok(config) = Config::parse(&text) {
                prop_assert_eq!(config.to_string(), text);
            }
        }
    }
}

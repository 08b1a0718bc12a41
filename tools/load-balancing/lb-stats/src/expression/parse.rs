//! Recursive descent parser for assertions.
//!
//! ```text
//! or         = and { "||" and }
//! and        = unary { "&&" unary }
//! unary      = "!" unary | "(" or ")" | term operator term
//! term       = number | status | function "(" [ backend [ "/" server ] ] ")"
//! operator   = ">=" | "<=" | "==" | "=" | "!=" | ">" | "<"
//! ```

use cluster_records::ServerStatus;

use super::call::{ArgumentKind, Call, FUNCTIONS};
use super::{Node, Operator, Term};

/// Maximum nesting of parentheses and negations, to prevent a stack overflow.
const MAX_DEPTH: u32 = 64;

/// Ordered longest first, so that `>` does not match the start of `>=`.
const COMPARISON_OPERATORS: [(&str, Operator); 7] = [
    (">=", Operator::GreaterOrEqual),
    ("<=", Operator::LessOrEqual),
    ("==", Operator::Equal),
    ("!=", Operator::NotEqual),
    ("=", Operator::Equal),
    (">", Operator::Greater),
    ("<", Operator::Less),
];

const STATUSES: [ServerStatus; 7] = [
    ServerStatus::Up,
    ServerStatus::Down,
    ServerStatus::Drain,
    ServerStatus::Maint,
    ServerStatus::Stopping,
    ServerStatus::Unchecked,
    ServerStatus::Unknown,
];

pub(super) fn parse(source_text: &str) -> Result<Node, String> {
    let mut parser = Parser { source_text, offset: 0, depth: 0 };
    let node = parser.parse_or()?;
    match parser.remaining_text() {
        "" => Ok(node),
        _ => Err(parser.syntax_error("`&&`, `||` or the end")),
    }
}

struct Parser<'a> {
    source_text: &'a str,
    offset: usize,
    depth: u32,
}

impl<'a> Parser<'a> {
    fn parse_or(&mut self) -> Result<Node, String> {
        let mut node = self.parse_and()?;
        while self.eat("||") {
            node = Node::Or(Box::new(node), Box::new(self.parse_and()?));
        }
        Ok(node)
    }

    fn parse_and(&mut self) -> Result<Node, String> {
        let mut node = self.parse_unary()?;
        while self.eat("&&") {
            node = Node::And(Box::new(node), Box::new(self.parse_unary()?));
        }
        Ok(node)
    }

    fn parse_unary(&mut self) -> Result<Node, String> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(format!("nested more than {MAX_DEPTH} levels deep"));
        }

        let node = if self.eat("!") {
            Node::Not(Box::new(self.parse_unary()?))
        } else if self.eat("(") {
            let node = self.parse_or()?;
            self.require(")")?;
            node
        } else {
            self.parse_comparison()?
        };
        self.depth -= 1;
        Ok(node)
    }

    fn parse_comparison(&mut self) -> Result<Node, String> {
        let left = self.parse_term()?;
        let matched_operator = COMPARISON_OPERATORS.iter().find(|(symbol, _)| self.eat(symbol));
        let (symbol, operator) =
            *matched_operator.ok_or_else(|| self.syntax_error("a comparison such as `>=`"))?;
        let right = self.parse_term()?;
        if left.is_status() != right.is_status() {
            return Err("a number is compared with a status".into());
        }

        if left.is_status() && !matches!(operator, Operator::Equal | Operator::NotEqual) {
            return Err(format!("statuses have no order: `{symbol}` compares numbers"));
        }
        Ok(Node::Compare(left, operator, right))
    }

    fn parse_term(&mut self) -> Result<Term, String> {
        let term_text = self.remaining_text();
        let token = self.take_while(|c| c.is_ascii_alphanumeric() || c == '_');
        if token.is_empty() {
            return Err(self.syntax_error("a number, a status or a function"));
        }
        if token.starts_with(|c: char| c.is_ascii_digit()) {
            return token.parse().map(Term::Number).map_err(|_| format!("`{token}` is not a number"));
        }

        if !self.eat("(") {
            let is_status = STATUSES.iter().any(|status| status.as_str() == token);
            return if is_status {
                Ok(Term::Status(token.to_owned()))
            } else {
                Err(unknown_identifier(token))
            };
        }

        let (_, function, argument) =
            *FUNCTIONS.iter().find(|entry| entry.0 == token).ok_or_else(|| unknown_identifier(token))?;
        let backend = self.parse_name();
        let server = if self.eat("/") { self.parse_name() } else { None };

        self.require(")")?;
        let call_text = term_text[..term_text.len() - self.remaining_text().len()].trim_end();
        match (argument, &backend, &server) {
            (ArgumentKind::None, Some(_), _) => Err(format!("`{token}()` takes no argument")),
            (ArgumentKind::Backend, _, Some(_)) => {
                Err(format!("`{call_text}`: `{token}` takes a backend, not a server"))
            }
            (ArgumentKind::Server, _, None) => Err(format!("`{call_text}`: `{token}` takes BACKEND/SERVER")),
            (_, None, Some(_)) => Err(format!("`{call_text}` lacks the backend")),
            _ => Ok(Term::Call(Call { function, backend, server })),
        }
    }

    /// Parses the name of a backend or server, if one follows.
    fn parse_name(&mut self) -> Option<String> {
        let name = self.take_while(|c| c.is_ascii_alphanumeric() || "-_.:".contains(c));
        if name.is_empty() { None } else { Some(name.to_owned()) }
    }

    /// Skips whitespace, and returns the text that is not parsed yet.
    fn remaining_text(&mut self) -> &'a str {
        let unread_text = &self.source_text[self.offset..];
        let trimmed_text = unread_text.trim_start();
        self.offset += unread_text.len() - trimmed_text.len();
        trimmed_text
    }

    fn eat(&mut self, symbol: &str) -> bool {
        let is_match = self.remaining_text().starts_with(symbol);
        self.offset += if is_match { symbol.len() } else { 0 };
        is_match
    }

    fn require(&mut self, symbol: &str) -> Result<(), String> {
        if self.eat(symbol) { Ok(()) } else { Err(self.syntax_error(&format!("`{symbol}`"))) }
    }

    fn take_while(&mut self, predicate: impl Fn(char) -> bool) -> &'a str {
        let unread_text = self.remaining_text();
        let end = unread_text.find(|c| !predicate(c)).unwrap_or(unread_text.len());
        self.offset += end;
        &unread_text[..end]
    }

    fn syntax_error(&mut self, expected: &str) -> String {
        match self.remaining_text() {
            "" => format!("it ends where {expected} is expected"),
            rest => format!("expected {expected} before `{rest}`"),
        }
    }
}

fn unknown_identifier(token: &str) -> String {
    let functions = FUNCTIONS.map(|(name, ..)| name).join(", ");
    format!("`{token}` is neither a status nor one of the functions {functions}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn rejects_invalid_assertions_with_a_reason() {
        for (text, expected) in [
            ("", "it ends where a number"),
            ("up(api)", "it ends where a comparison"),
            ("up(api) >=", "it ends where a number"),
            ("up(api >= 2", "expected `)` before `>= 2`"),
            ("up(api) >= 2 up", "the end before `up`"),
            ("upp(api) >= 2", "`upp` is neither"),
            ("up(api) >= many", "`many` is neither"),
            ("up(api) == up", "a number is compared with a status"),
            ("status(api/cp1) > down", "statuses have no order"),
            ("status(api) == up", "takes BACKEND/SERVER"),
            ("up(api/cp1) == 1", "takes a backend, not a server"),
            ("workers(api) == 1", "takes no argument"),
            ("up(/cp1) == 1", "not a server"),
            ("99999999999999999999 == 1", "is not a number"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }

        assert!(parse(&"(".repeat(100_000)).unwrap_err().contains("levels deep"));
    }

    #[test]
    fn and_binds_tighter_than_or() {
        assert_eq!(parse("up()=1||up()=2&&up()=3"), parse("up()=1 || (up() == 2 && up() == 3)"));
    }

    proptest! {
        #[test]
        fn never_panics(text in "[a-z0-9_()/<>=!&| é]{0,40}") {
            let _ = parse(&text);
        }
    }
}

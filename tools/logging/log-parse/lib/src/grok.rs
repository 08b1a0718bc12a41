//! Grok: named patterns, and their expansion into a regular expression.

use std::collections::BTreeMap;

use fault::{Fault, FaultKind};

/// The size limit of an expanded expression.
const MAX_EXPRESSION_BYTES: usize = 256 << 10;
/// The limit on patterns within patterns. A pattern that contains itself exceeds it.
const MAX_DEPTH: usize = 32;

/// An error in a rule or in a pattern.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RuleError {
    /// The rule is not a valid regular expression.
    #[error("{0}")]
    Regex(String),
    /// The rule uses a pattern that is not defined.
    #[error("unknown pattern %{{{0}}}")]
    UnknownPattern(String),
    /// A pattern contains itself, or grows too large.
    #[error("pattern %{{{0}}} contains itself, or is too large")]
    TooLarge(String),
    /// This line of a pattern file is not a definition.
    #[error("line {0}: expected a name, a space and a pattern")]
    Definition(usize),
    /// The rule has no named group, so it would extract nothing.
    #[error("it has no field; use (?<field>…) or %{{WORD:field}}")]
    NoFields,
}

impl Fault for RuleError {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }

    fn hint(&self) -> Option<String> {
        if !matches!(self, Self::UnknownPattern(_)) {
            return None;
        }
        Some("--list-patterns shows the known ones; --patterns FILE adds your own".to_owned())
    }
}

/// Grok patterns by name. The default has the built-in ones.
#[derive(Clone, Debug)]
pub struct Patterns(BTreeMap<String, String>);

impl Default for Patterns {
    fn default() -> Self {
        let mut patterns = Self(BTreeMap::new());
        let result = patterns.define(include_str!("patterns.grok"));
        debug_assert_eq!(result, Ok(()));
        patterns
    }
}

/// A regular expression whose groups are named `f0`, `f1`, …, since a field may have any name and occur twice.
#[derive(Debug, Default)]
pub(crate) struct Expansion {
    pub(crate) expression: String,
    /// The field of each such group.
    pub(crate) fields: Vec<String>,
}

impl Patterns {
    /// Adds or replaces patterns from lines of the form `NAME PATTERN`, as in Logstash's pattern files.
    ///
    /// # Errors
    /// Fails if a line is neither a definition, a comment nor empty.
    pub fn define(&mut self, text: &str) -> Result<(), RuleError> {
        for (index, line) in text.lines().map(str::trim_start).enumerate() {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let definition = line.split_once([' ', '\t']).filter(|(name, _)| is_pattern_name(name));
            let (name, pattern) = definition.ok_or(RuleError::Definition(index + 1))?;
            self.0.insert(name.to_owned(), pattern.trim_start().to_owned());
        }
        Ok(())
    }

    /// Returns the name and the definition of each pattern.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, pattern)| (name.as_str(), pattern.as_str()))
    }

    pub(crate) fn expand(&self, text: &str) -> Result<Expansion, RuleError> {
        let mut expansion = Expansion::default();
        self.expand_into(text, 0, &mut expansion)?;
        Ok(expansion)
    }

    fn expand_into(&self, mut text: &str, depth: usize, expansion: &mut Expansion) -> Result<(), RuleError> {
        while let Some(start) = text.find(['%', '(', '\\']) {
            expansion.expression.push_str(&text[..start]);
            text = &text[start..];
            if let Some((name, field, rest)) = split_reference(text) {
                let pattern = self.0.get(name).ok_or_else(|| RuleError::UnknownPattern(name.to_owned()))?;
                if depth == MAX_DEPTH || expansion.expression.len() > MAX_EXPRESSION_BYTES {
                    return Err(RuleError::TooLarge(name.to_owned()));
                }
                expansion.open_group(field);
                self.expand_into(pattern, depth + 1, expansion)?;
                expansion.expression.push(')');
                text = rest;
            } else if let Some((field, rest)) = split_named_group(text) {
                expansion.open_group(Some(field));
                text = rest;
            } else {
                // An escaped character starts nothing. In Logstash, `\<` and `\>` are the characters themselves.
                let length =
                    if text.starts_with('\\') { text.ceil_char_boundary(2.min(text.len())) } else { 1 };
                let (literal, rest) = text.split_at(length);
                expansion.expression.push_str(if matches!(literal, r"\<" | r"\>") {
                    &literal[1..]
                } else {
                    literal
                });
                text = rest;
            }
        }

        expansion.expression.push_str(text);
        Ok(())
    }
}

impl Expansion {
    fn open_group(&mut self, field: Option<&str>) {
        match field {
            Some(field) => {
                self.expression.push_str(&format!("(?<f{}>", self.fields.len()));
                self.fields.push(field.to_owned());
            }
            None => self.expression.push_str("(?:"),
        }
    }
}

fn is_pattern_name(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// Splits `%{NAME:field:type}` from the text. The type is ignored, because the index mapping determines types.
fn split_reference(text: &str) -> Option<(&str, Option<&str>, &str)> {
    let (reference, rest) = text.strip_prefix("%{")?.split_once('}')?;
    let mut parts = reference.split(':');
    // `%{2}` repeats a percent sign.
    let name = parts.next().filter(|name| is_pattern_name(name) && name.parse::<u32>().is_err())?;
    Some((name, parts.next().filter(|field| !field.is_empty()), rest))
}

/// Splits `(?<field>` or `(?P<field>` from the text.
fn split_named_group(text: &str) -> Option<(&str, &str)> {
    let group = text.strip_prefix("(?<").or_else(|| text.strip_prefix("(?P<"))?;
    if group.starts_with(['=', '!', '>']) {
        return None;
    }
    let (field, rest) = group.split_once('>')?;
    Some((field.split(':').next()?, rest))
}

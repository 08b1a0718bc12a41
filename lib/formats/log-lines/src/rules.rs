//! User-defined log formats: regular expressions with named groups or grok patterns.

use std::str::FromStr;

use fault::{Fault, FaultKind};
use regex::Regex;

use crate::row;

/// An error from parsing a rule.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RuleError {
    /// The rule is not a valid regular expression.
    #[error("{0}")]
    Regex(String),
    /// The rule uses a grok pattern that is not built in. Custom patterns are not supported.
    #[error("unknown pattern %{{{0}}}; there are: {known}", known = grok_pattern_names())]
    UnknownPattern(String),
    /// The rule has no named group, so it would extract nothing.
    #[error("it has no field; use (?<field>…) or %{{WORD:field}}")]
    NoFields,
}

impl Fault for RuleError {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }
}

/// The regular expression for each grok pattern `%{NAME}`.
const GROK_PATTERNS: &[(&str, &str)] = &[
    ("DATA", r".*?"),
    ("GREEDYDATA", r".*"),
    ("HOSTNAME", r"[0-9A-Za-z][0-9A-Za-z.-]*"),
    ("HTTPDATE", r"\d{2}/\w{3}/\d{4}:\d{2}:\d{2}:\d{2} [+-]\d{4}"),
    ("INT", r"[+-]?\d+"),
    ("IP", r"(?:\d{1,3}(?:\.\d{1,3}){3}|[0-9A-Fa-f:]*:[0-9A-Fa-f:.]+)"),
    ("IPORHOST", r"[0-9A-Za-z:][0-9A-Za-z.:-]*"),
    ("JAVACLASS", r"(?:[a-zA-Z$_][a-zA-Z$_0-9]*\.)*[a-zA-Z$_][a-zA-Z$_0-9]*"),
    (
        "LOGLEVEL",
        r"(?i:trace|debug|info|notice|warn(?:ing)?|err(?:or)?|crit(?:ical)?|fatal|severe|alert|emerg(?:ency)?)",
    ),
    ("NOTSPACE", r"\S+"),
    ("NUMBER", r"[+-]?(?:\d+(?:\.\d+)?|\.\d+)"),
    ("PATH", r"/\S*"),
    ("POSINT", r"[1-9]\d*"),
    ("QS", r#""(?:[^"\\]|\\.)*""#),
    ("SPACE", r"\s*"),
    ("TIMESTAMP_ISO8601", r"\d{4}-\d{2}-\d{2}[T ]\d{2}:\d{2}(?::\d{2}(?:[.,]\d+)?)?(?:Z|[+-]\d{2}:?\d{2})?"),
    ("URI", r"[A-Za-z][A-Za-z0-9+.-]*://\S+"),
    ("URIPATH", r"/[^\s?#]*"),
    ("URIPATHPARAM", r"/\S*"),
    ("USER", r"[a-zA-Z0-9._-]+"),
    ("USERNAME", r"[a-zA-Z0-9._-]+"),
    ("UUID", r"[0-9A-Fa-f]{8}-(?:[0-9A-Fa-f]{4}-){3}[0-9A-Fa-f]{12}"),
    ("WORD", r"\w+"),
];

fn grok_pattern_names() -> String {
    GROK_PATTERNS.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ")
}

/// A user-defined log format, whose named groups become fields.
#[derive(Clone, Debug)]
pub struct Rule {
    expression: Regex,
}

impl FromStr for Rule {
    type Err = RuleError;

    fn from_str(text: &str) -> Result<Self, RuleError> {
        let expression =
            Regex::new(&expand_grok(text)?).map_err(|error| RuleError::Regex(error_summary(&error)))?;
        if expression.capture_names().flatten().next().is_none() {
            return Err(RuleError::NoFields);
        }
        Ok(Self { expression })
    }
}

impl Rule {
    /// Returns the name and value of each captured group, or `None` if the line does not match.
    fn captures<'a>(&self, line: &'a str) -> Option<Vec<(&str, &'a str)>> {
        let groups = self.expression.captures(line)?;
        let names = self.expression.capture_names().enumerate();
        Some(names.filter_map(|(number, name)| Some((name?, groups.get(number)?.as_str()))).collect())
    }
}

/// Returns the last line of the regex crate's multiline error, which holds the description.
fn error_summary(error: &regex::Error) -> String {
    let error_text = error.to_string();
    error_text.lines().last().unwrap_or_default().trim_start_matches("error: ").to_owned()
}

/// Expands `%{NAME:field}` to a named group and `%{NAME}` to a non-capturing group.
fn expand_grok(text: &str) -> Result<String, RuleError> {
    let mut expanded_regex = String::new();
    let mut remaining_pattern = text;
    while let Some((before, after)) = remaining_pattern.split_once("%{") {
        let Some((name, after)) = after.split_once('}') else { break };
        let mut grok_segments = name.split(':');
        let name = grok_segments.next().unwrap_or_default();
        let (_, regex) = GROK_PATTERNS
            .iter()
            .find(|(candidate, _)| *candidate == name)
            .ok_or_else(|| RuleError::UnknownPattern(name.to_owned()))?;
        expanded_regex.push_str(before);
        // Ignore a type suffix such as `:int`, because the index mapping determines types.
        match grok_segments.next() {
            Some(field) => expanded_regex.push_str(&format!("(?<{field}>{regex})")),
            None => expanded_regex.push_str(&format!("(?:{regex})")),
        }
        remaining_pattern = after;
    }
    Ok(expanded_regex + remaining_pattern)
}

/// The user-defined formats and multiline pattern.
#[derive(Clone, Debug, Default)]
pub struct Rules {
    /// The formats, tried in order.
    pub rules: Vec<Rule>,
    /// The pattern for the first line of an event. If set, every other line is a continuation.
    pub multiline_start: Option<Regex>,
}

impl Rules {
    /// Writes the fields of the first rule that matches the line. Returns the rule's index and the captured
    /// timestamp, if any.
    pub(crate) fn apply<'a>(&self, line: &'a str, out: &mut Vec<u8>) -> Option<(usize, Option<&'a str>)> {
        let mut matches = self.rules.iter().map(|rule| rule.captures(line)).enumerate();
        let (index, fields) = matches.find_map(|(index, fields)| Some((index, fields?)))?;
        let captured_value = |field: &str| {
            fields.iter().find(|(name, _)| *name == field).map(|(_, captured_value)| *captured_value)
        };
        if let Some(level) = captured_value("level") {
            row::write_level(level, out);
        }
        // Without a `message` group, keep the entire line so that nothing is lost.
        row::write_string("message", captured_value("message").unwrap_or(line), out);
        let reserved_names = ["time", "timestamp", "level", "message"];
        let mut app_fields = fields.iter().filter(|(name, _)| !reserved_names.contains(name)).peekable();
        if app_fields.peek().is_some() {
            row::write_key("app", out);
            out.push(b'{');
            app_fields.for_each(|(name, captured_value)| row::write_string(name, captured_value, out));
            out.pop();
            out.extend_from_slice(b"},");
        }
        Some((index, captured_value("time").or_else(|| captured_value("timestamp"))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn apply_rule(rule: &str, line: &str) -> Option<(Option<String>, String)> {
        let rules = Rules { rules: vec![rule.parse().unwrap()], multiline_start: None };
        let mut row = Vec::new();
        let (_, time) = rules.apply(line, &mut row)?;
        Some((time.map(str::to_owned), String::from_utf8(row).unwrap()))
    }

    #[test]
    fn groups_become_fields() {
        let line = "2026-01-31 12:00:00 WARN [pay] slow: 17";
        for rule in [
            r"^(?<time>\S+ \S+) (?<level>\w+) \[(?<part>\w+)\] (?<message>.*)$",
            r"^%{TIMESTAMP_ISO8601:timestamp} %{LOGLEVEL:level} \[%{WORD:part}\] %{GREEDYDATA:message}",
        ] {
            let row = r#""log.level":"warning","message":"slow: 17","app":{"part":"pay"},"#;
            assert_eq!(
                apply_rule(rule, line),
                Some((Some("2026-01-31 12:00:00".to_owned()), row.to_owned()))
            );
        }
        // Without a `message` group, the entire line is the message.
        assert_eq!(
            apply_rule("(?<n>[0-9]+)$", "slow: 17"),
            Some((None, r#""message":"slow: 17","app":{"n":"17"},"#.to_owned()))
        );
        assert_eq!(apply_rule("^(?<n>[0-9]+)$", "slow: 17"), None);
    }

    #[test]
    fn rejects_invalid_rules() {
        let error_of = |rule: &str| rule.parse::<Rule>().unwrap_err().to_string();
        assert!(error_of("%{WROD:a}").starts_with("unknown pattern %{WROD}; there are: DATA, "));
        assert!(error_of("(").contains("unclosed group"), "{}", error_of("("));
        assert!(error_of("a+").starts_with("it has no field"));
    }
}

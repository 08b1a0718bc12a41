//! Formats that users describe: expressions with named groups, or the names of grok.

use std::str::FromStr;

use fault::{Fault, FaultKind};
use regex::Regex;

use crate::row;

/// Why a rule makes no sense.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RuleError {
    /// It is no regular expression.
    #[error("{0}")]
    Regex(String),
    /// Grok has patterns of its users' own; we know the usual ones.
    #[error("unknown pattern %{{{0}}}; there are: {known}", known = known())]
    Unknown(String),
    /// It would find nothing to keep.
    #[error("it has no field; use (?<field>…) or %{{WORD:field}}")]
    NoFields,
}

impl Fault for RuleError {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }
}

/// What `%{NAME}` stands for.
const GROK: &[(&str, &str)] = &[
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

fn known() -> String {
    GROK.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ")
}

/// What a line of an own format looks like.
#[derive(Clone, Debug)]
pub struct Rule {
    expression: Regex,
}

impl FromStr for Rule {
    type Err = RuleError;

    fn from_str(text: &str) -> Result<Self, RuleError> {
        let expression = Regex::new(&expanded(text)?).map_err(|error| RuleError::Regex(short(&error)))?;
        if expression.capture_names().flatten().next().is_none() {
            return Err(RuleError::NoFields);
        }
        Ok(Self { expression })
    }
}

impl Rule {
    /// The groups of a line that is like it.
    fn fields<'a>(&self, line: &'a str) -> Option<Vec<(&str, &'a str)>> {
        let groups = self.expression.captures(line)?;
        let names = self.expression.capture_names().enumerate();
        Some(names.filter_map(|(number, name)| Some((name?, groups.get(number)?.as_str()))).collect())
    }
}

/// The last line of what the library draws.
fn short(error: &regex::Error) -> String {
    let text = error.to_string();
    text.lines().last().unwrap_or_default().trim_start_matches("error: ").to_owned()
}

/// `%{NAME:field}` becomes a named group, `%{NAME}` one without a name.
fn expanded(text: &str) -> Result<String, RuleError> {
    let mut expanded = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("%{") {
        let Some((name, after)) = after.split_once('}') else { break };
        let mut parts = name.split(':');
        let name = parts.next().unwrap_or_default();
        let (_, meaning) = GROK
            .iter()
            .find(|(known, _)| *known == name)
            .ok_or_else(|| RuleError::Unknown(name.to_owned()))?;
        expanded.push_str(before);
        // Types, such as :int, are the index's.
        match parts.next() {
            Some(field) => expanded.push_str(&format!("(?<{field}>{meaning})")),
            None => expanded.push_str(&format!("(?:{meaning})")),
        }
        rest = after;
    }
    Ok(expanded + rest)
}

/// Own formats, tried in their order.
#[derive(Clone, Debug, Default)]
pub struct Rules {
    /// What lines look like.
    pub rules: Vec<Rule>,
    /// What an event's first line looks like; all others go on.
    pub begins: Option<Regex>,
}

impl Rules {
    /// Writes the fields of a line that is like a rule. Its number, and its time, if it has one.
    pub(crate) fn read<'a>(&self, line: &'a str, to: &mut Vec<u8>) -> Option<(usize, Option<&'a str>)> {
        let mut found = self.rules.iter().map(|rule| rule.fields(line)).enumerate();
        let (at, fields) = found.find_map(|(at, fields)| Some((at, fields?)))?;
        let value = |wanted: &str| fields.iter().find(|(name, _)| *name == wanted).map(|(_, value)| *value);
        if let Some(level) = value("level") {
            row::text("log.level", level, to);
        }
        // What no group has taken is not lost.
        row::text("message", value("message").unwrap_or(line), to);
        let own = ["time", "timestamp", "level", "message"];
        let mut others = fields.iter().filter(|(name, _)| !own.contains(name)).peekable();
        if others.peek().is_some() {
            row::begin("app", to);
            to.push(b'{');
            others.for_each(|(name, value)| row::text(name, value, to));
            to.pop();
            to.extend_from_slice(b"},");
        }
        Some((at, value("time").or_else(|| value("timestamp"))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(rule: &str, line: &str) -> Option<(Option<String>, String)> {
        let rules = Rules { rules: vec![rule.parse().unwrap()], begins: None };
        let mut row = Vec::new();
        let (_, time) = rules.read(line, &mut row)?;
        Some((time.map(str::to_owned), String::from_utf8(row).unwrap()))
    }

    #[test]
    fn groups_become_fields() {
        let line = "2026-01-31 12:00:00 WARN [pay] slow: 17";
        for rule in [
            r"^(?<time>\S+ \S+) (?<level>\w+) \[(?<part>\w+)\] (?<message>.*)$",
            r"^%{TIMESTAMP_ISO8601:timestamp} %{LOGLEVEL:level} \[%{WORD:part}\] %{GREEDYDATA:message}",
        ] {
            let row = r#""log.level":"WARN","message":"slow: 17","app":{"part":"pay"},"#;
            assert_eq!(told(rule, line), Some((Some("2026-01-31 12:00:00".to_owned()), row.to_owned())));
        }
        // What no group has taken is not lost.
        assert_eq!(
            told("(?<n>[0-9]+)$", "slow: 17"),
            Some((None, r#""message":"slow: 17","app":{"n":"17"},"#.to_owned()))
        );
        assert_eq!(told("^(?<n>[0-9]+)$", "slow: 17"), None);
    }

    #[test]
    fn a_rule_without_sense_is_refused() {
        let why = |rule: &str| rule.parse::<Rule>().unwrap_err().to_string();
        assert!(why("%{WROD:a}").starts_with("unknown pattern %{WROD}; there are: DATA, "));
        assert!(why("(").contains("unclosed group"), "{}", why("("));
        assert!(why("a+").starts_with("it has no field"));
    }
}

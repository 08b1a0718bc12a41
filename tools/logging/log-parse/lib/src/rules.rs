//! User-defined log formats: regular expressions with named groups or grok patterns.

use crate::formats::{Entry, Format};
use crate::grok::{Expansion, Patterns, RuleError};
use crate::row::{self, EventLevel};
use crate::time::{Clock, LineTime};
use crate::{Level, overrides};

/// The size limit of a compiled expression.
const MAX_COMPILED_BYTES: usize = 64 << 20;
/// The fields that become the event's own.
const TIME_FIELDS: [&str; 3] = ["time", "timestamp", "@timestamp"];
const LEVEL_FIELDS: [&str; 2] = ["level", "[log][level]"];
/// Fields of the standard patterns that give the time or the level if no other does. They also stay in `app`.
const OTHER_TIME_FIELDS: [&str; 4] = ["timestamp8601", "syslog5424_ts", "accept_date", "syslog_timestamp"];
const OTHER_LEVEL_FIELDS: [&str; 3] = ["loglevel", "log_level", "severity"];

/// A user-defined log format, whose named groups become fields.
#[derive(Clone, Debug)]
pub struct Rule {
    expression: Expression,
    /// The number of each group that is a field, and the field's name.
    fields: Vec<(usize, String)>,
}

#[derive(Clone, Debug)]
enum Expression {
    Linear(regex::Regex),
    /// For look-around and atomic groups. A line that exceeds the limit on backtracking does not match.
    Backtracking(Box<fancy_regex::Regex>),
}

impl Rule {
    /// Compiles a rule.
    ///
    /// # Errors
    /// Fails if the rule is invalid or has no field.
    pub fn new(text: &str, patterns: &Patterns) -> Result<Self, RuleError> {
        let expansion = patterns.expand(text)?;
        let source = &expansion.expression;
        let linear = regex::RegexBuilder::new(source).size_limit(MAX_COMPILED_BYTES).build();
        // The linear engine reads the possessive `a++` as a repetition of `a+`, which matches the same lines or more.
        let expression = linear.map(Expression::Linear).or_else(|error| {
            let backtracking = fancy_regex::RegexBuilder::new(source).oniguruma_mode(true).build();
            backtracking.map(|regex| Expression::Backtracking(regex.into())).map_err(|_| summarize(&error))
        })?;
        Self::with_fields(expression, &expansion)
    }

    /// Compiles a rule from a source that is not trusted: it is small, and matches in linear time.
    pub(crate) fn linear(text: &str, patterns: &Patterns) -> Result<Self, RuleError> {
        let expansion = patterns.expand(text)?;
        let regex =
            regex::RegexBuilder::new(&expansion.expression).size_limit(overrides::MAX_COMPILED_BYTES).build();
        Self::with_fields(Expression::Linear(regex.map_err(|error| summarize(&error))?), &expansion)
    }

    fn with_fields(expression: Expression, expansion: &Expansion) -> Result<Self, RuleError> {
        let names: Vec<_> = match &expression {
            Expression::Linear(regex) => regex.capture_names().collect(),
            Expression::Backtracking(regex) => regex.capture_names().collect(),
        };
        let field_of =
            |name: &str| expansion.fields.get(name.strip_prefix('f')?.parse::<usize>().ok()?).cloned();
        let fields: Vec<_> = names
            .into_iter()
            .enumerate()
            .filter_map(|(number, name)| Some((number, field_of(name?)?)))
            .collect();
        if fields.is_empty() { Err(RuleError::NoFields) } else { Ok(Self { expression, fields }) }
    }

    /// Returns the name and value of each field, or `None` if the line does not match. Of several groups with one
    /// name, the first that matched counts.
    fn captures<'a>(&self, line: &'a str) -> Option<Vec<(&str, &'a str)>> {
        let mut fields: Vec<(&str, &str)> = Vec::with_capacity(self.fields.len());
        let mut collect = |value_of: &dyn Fn(usize) -> Option<&'a str>| {
            for (number, name) in &self.fields {
                let value =
                    if fields.iter().all(|(other, _)| other != name) { value_of(*number) } else { None };
                fields.extend(value.map(|value| (name.as_str(), value)));
            }
        };

        match &self.expression {
            Expression::Linear(regex) => {
                let groups = regex.captures(line)?;
                collect(&|number| Some(groups.get(number)?.as_str()));
            }
            Expression::Backtracking(regex) => {
                let groups = regex.captures(line).ok()??;
                collect(&|number| Some(groups.get(number)?.as_str()));
            }
        }

        Some(fields)
    }
}

/// Takes the description from the last line of the regex crate's error.
pub(crate) fn summarize(error: &regex::Error) -> RuleError {
    let text = error.to_string();
    RuleError::Regex(text.lines().last().unwrap_or_default().trim_start_matches("error: ").to_owned())
}

/// The fields that a rule has captured from a line.
pub(crate) struct RuleMatch<'r, 'a> {
    index: usize,
    fields: Vec<(&'r str, &'a str)>,
}

impl<'r, 'a> RuleMatch<'r, 'a> {
    /// Applies the first rule that matches.
    pub(crate) fn find(rules: &'r [Rule], line: &'a str) -> Option<Self> {
        rules.iter().enumerate().find_map(|(index, rule)| Some(Self { index, fields: rule.captures(line)? }))
    }

    fn get(&self, names: &[&str]) -> Option<&'a str> {
        names
            .iter()
            .find_map(|name| self.fields.iter().find(|(field, _)| field == name))
            .map(|(_, value)| *value)
    }

    /// Whether the line has a time, and so starts an event whatever it looks like.
    pub(crate) fn has_time(&self) -> bool {
        self.get(&TIME_FIELDS).or_else(|| self.get(&OTHER_TIME_FIELDS)).is_some()
    }

    /// Writes the fields. The time stays among them unless it becomes the event's, for which it needs a `clock`.
    pub(crate) fn write(&self, line: &'a str, clock: Option<&Clock>, out: &mut Vec<u8>) -> Entry<'a> {
        let time_text = self.get(&TIME_FIELDS).or_else(|| self.get(&OTHER_TIME_FIELDS));
        let time = clock.zip(time_text).map_or(LineTime::Absent, |(clock, text)| clock.field(text));
        let is_time_used = matches!((clock, time), (Some(clock), LineTime::Given(stamp)) if clock.unix_seconds(&stamp).is_some());
        let level = match self.get(&LEVEL_FIELDS) {
            Some(value) => row::level_or_write(value, out),
            None => EventLevel::from(self.get(&OTHER_LEVEL_FIELDS).and_then(Level::from_field)),
        };
        let is_own = |name: &str| {
            name == "message" || LEVEL_FIELDS.contains(&name) || is_time_used && TIME_FIELDS.contains(&name)
        };
        let app_fields = self.fields.iter().filter(|(name, _)| !is_own(name));
        let app_fields: Vec<_> = app_fields.map(|(name, value)| (path_of(name), *value)).collect();
        row::write_object("app", out, |out| write_nested(&app_fields.iter().collect::<Vec<_>>(), 0, out));

        // Without a `message` group, keep the entire line so that nothing is lost.
        Entry::new(Format::Rule(self.index), time, level, self.get(&["message"]).unwrap_or(line))
    }
}

/// Splits Logstash's `[client][ip]` into its names.
fn path_of(field: &str) -> Vec<&str> {
    let inner = field.strip_circumfix('[', ']');
    inner.map_or_else(|| vec![field], |inner| inner.split("][").collect())
}

/// Writes fields whose paths agree before `depth`. The value of a name that also has fields becomes its `value`.
fn write_nested(fields: &[&(Vec<&str>, &str)], depth: usize, out: &mut Vec<u8>) {
    let name_of = |field: &(Vec<&'_ str>, &str)| field.0.get(depth).map_or("value", |name| *name).to_owned();
    let mut written = Vec::new();
    for field in fields {
        let name = name_of(field);
        if written.contains(&name) {
            continue;
        }

        let members: Vec<_> = fields.iter().copied().filter(|other| name_of(other) == name).collect();
        if members.iter().any(|(path, _)| path.len() > depth + 1) {
            row::write_object(&name, out, |out| write_nested(&members, depth + 1, out));
        } else {
            ndjson::quote(&name, out);
            out.push(b':');
            ndjson::quote(field.1, out);
            out.push(b',');
        }
        written.push(name);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::{Options, parse_all};

    fn apply(rule: &str, line: &str) -> Value {
        let rules = vec![Rule::new(rule, &Patterns::default()).unwrap()];
        parse_all(Options { rules, ..Options::default() }, line.as_bytes()).0.remove(0)
    }

    #[test]
    fn groups_become_fields() {
        for rule in [
            r"^(?<time>\S+ \S+) (?<level>\w+) \[(?P<part>\w+)\] (?<message>.*)$",
            r"^%{TIMESTAMP_ISO8601:timestamp} %{LOGLEVEL:[log][level]} \[%{WORD:part}\] %{GREEDYDATA:message}",
            r"^(?<time>(?>\S+) \S+) (?!INFO)(?<level>\w+) \[(?<part>\w+)(?<=y)\] (?<message>.*)$",
        ] {
            assert_eq!(
                apply(rule, "2026-01-31 12:00:00 WARN [pay] slow: 17"),
                json!({"@timestamp": "2026-01-31T12:00:00Z", "log.level": "warning", "message": "slow: 17", "app": {"part": "pay"}})
            );
        }

        assert_eq!(apply("(?<n>[0-9]+)$", "slow: 17")["message"], "slow: 17");
    }

    #[test]
    fn fields_nest_and_may_repeat() {
        let rule = "^(?:%{IP:[client][ip]}|%{WORD:[client][ip]}) %{INT:[client][port]:int} %{WORD:client}";
        assert_eq!(
            apply(rule, "::1 80 a")["app"],
            json!({"client": {"ip": "::1", "port": "80", "value": "a"}})
        );
        assert_eq!(apply(rule, "local 80 a")["app"]["client"]["ip"], "local");
    }

    #[test]
    fn a_time_that_is_not_read_stays_in_the_event() {
        assert_eq!(apply(r"^(?<time>\w+) (?<message>.*)", "noon lunch")["app"], json!({"time": "noon"}));
    }

    #[test]
    fn standard_patterns_read_whole_lines() {
        let event = apply(
            "^%{COMBINEDAPACHELOG}$",
            r#"10.0.0.7 - ada [31/Jan/2026:12:00:00 +0100] "GET /a HTTP/1.1" 200 612 "-" "curl/8""#,
        );
        assert_eq!(event["@timestamp"], "2026-01-31T11:00:00Z");
        assert_eq!((&event["app"]["auth"], &event["app"]["response"]), (&json!("ada"), &json!("200")));

        let event = apply(
            "^%{HAPROXYHTTP}$",
            r#"Jan 31 12:00:01 lb1 haproxy[7]: 2001:db8::7:512 [31/Jan/2026:12:00:00.250] web shop/w1 0/0/1/2/3 503 217 - - SC-- 1/1/0/0/0 0/0 {a.lan} "GET /a?b HTTP/1.1""#,
        );
        assert_eq!(event["@timestamp"], "2026-01-31T12:00:00.250Z");
        assert_eq!(
            (&event["app"]["client_ip"], &event["app"]["http_request"]),
            (&json!("2001:db8::7"), &json!("/a?b"))
        );
    }

    #[test]
    fn every_built_in_pattern_compiles_for_the_linear_engine() {
        let patterns = Patterns::default();
        for (name, _) in patterns.iter() {
            let rule = Rule::new(&format!("%{{{name}:field}}"), &patterns);
            assert!(matches!(rule, Ok(Rule { expression: Expression::Linear(_), .. })), "{name}");
        }
    }

    #[test]
    fn rejects_invalid_rules_and_patterns() {
        let mut patterns = Patterns::default();
        patterns.define("# ours\r\nLOOP a%{LOOP}\r\n").unwrap();
        let error_of = |rule: &str| Rule::new(rule, &patterns).unwrap_err();
        assert_eq!(error_of("%{WROD:a}"), RuleError::UnknownPattern("WROD".to_owned()));
        assert_eq!(error_of("%{LOOP:a}"), RuleError::TooLarge("LOOP".to_owned()));
        assert_eq!(error_of("a+"), RuleError::NoFields);
        assert!(error_of("(").to_string().contains("unclosed group"));
        assert_eq!(patterns.define("\nLONELY"), Err(RuleError::Definition(2)));
    }
}

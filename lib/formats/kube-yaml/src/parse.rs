//! Builds JSON values from the events of the YAML parser.

use std::collections::{HashMap, HashSet};

use saphyr_parser::{Event, Marker, ScalarStyle, Tag};
use serde_json::{Map, Value};
use yaml::{MAX_DEPTH, Problem};
use yaml_events::Events;

use crate::scalar;

/// The limit on the approximate memory of the copies that anchors and aliases need.
const MAX_COPIED_BYTES: usize = 64 << 20;

/// A document of a YAML stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Document {
    /// The 1-based line of the document's value.
    pub line: u32,
    /// The 1-based column of the document's value.
    pub column: u32,
    /// The content, with aliases and merge keys expanded.
    pub value: Value,
}

/// Parses all `---`-separated documents of a file. Skips empty ones.
///
/// # Errors
/// Returns all problems found. A syntax error or an exceeded limit stops parsing, so it is the last one.
pub fn parse_all(text: &str) -> Result<Vec<Document>, Vec<Problem>> {
    yaml_events::parse(text, |events| Builder::new(events).run())
}

struct Builder<'a> {
    events: Events<'a>,
    anchors: HashMap<usize, Value>,
    copied_bytes: usize,
    problems: Vec<Problem>,
}

impl<'a> Builder<'a> {
    fn new(events: Events<'a>) -> Self {
        Self { events, anchors: HashMap::new(), copied_bytes: 0, problems: Vec::new() }
    }

    fn run(mut self) -> Result<Vec<Document>, Vec<Problem>> {
        match self.documents() {
            Ok(documents) if self.problems.is_empty() => Ok(documents),
            result => Err(self.problems.into_iter().chain(result.err()).collect()),
        }
    }

    fn documents(&mut self) -> Result<Vec<Document>, Problem> {
        let mut documents = Vec::new();
        loop {
            match self.next_event()?.0 {
                Event::StreamEnd => return Ok(documents),
                Event::DocumentStart(_) => {
                    self.anchors.clear();
                    let (event, start) = self.next_event()?;
                    let value = self.value(event, start, 0)?;
                    let (line, column) = line_and_column(start);
                    documents.extend((!value.is_null()).then_some(Document { line, column, value }));
                }
                _ => {}
            }
        }
    }

    /// Parses the value that starts with `event`.
    fn value(&mut self, event: Event<'a>, start: Marker, depth: usize) -> Result<Value, Problem> {
        let (value, anchor) = match event {
            Event::Alias(anchor) => {
                let value = self.anchors.get(&anchor).cloned();
                let value = value.ok_or_else(|| {
                    problem(start, "the alias is inside its anchor, or in another document")
                })?;
                self.count_copy(&value, start, depth)?;
                return Ok(value);
            }
            Event::Scalar(text, style, anchor, tag) => {
                let value = Self::scalar(&text, style, tag.as_deref());
                (self.or_report(value, start), anchor)
            }
            Event::SequenceStart(..) | Event::MappingStart(..) if depth >= MAX_DEPTH => {
                return Err(too_deep(start));
            }
            Event::SequenceStart(anchor, _) => (self.sequence(depth + 1)?, anchor),
            Event::MappingStart(anchor, _) => (self.mapping(depth + 1)?, anchor),
            _ => return Err(problem(start, "invalid YAML: a value is missing")),
        };
        if anchor > 0 {
            self.count_copy(&value, start, depth)?;
            self.anchors.insert(anchor, value.clone());
        }
        Ok(value)
    }

    fn scalar(text: &str, style: ScalarStyle, tag: Option<&Tag>) -> Result<Value, String> {
        match tag {
            Some(tag) if tag.is_yaml_core_schema() => scalar::resolve_tagged(text, &tag.suffix),
            Some(_) => {
                Err("custom tags (!) are not supported; quote the text if it begins with `!`".to_owned())
            }
            None if style == ScalarStyle::Plain => scalar::resolve_plain(text),
            None => Ok(text.into()),
        }
    }

    fn sequence(&mut self, depth: usize) -> Result<Value, Problem> {
        let mut items = Vec::new();
        loop {
            match self.next_event()? {
                (Event::SequenceEnd, _) => return Ok(items.into()),
                (event, start) => items.push(self.value(event, start, depth)?),
            }
        }
    }

    fn mapping(&mut self, depth: usize) -> Result<Value, Problem> {
        let (mut fields, mut own_keys) = (Map::new(), HashSet::new());
        loop {
            let (event, key_start) = self.next_event()?;
            let key = match event {
                Event::MappingEnd => return Ok(fields.into()),
                Event::Scalar(text, ScalarStyle::Plain, _, None) if text == "<<" => None,
                event => Some(scalar::to_key(self.value(event, key_start, depth)?)),
            };
            let (event, start) = self.next_event()?;
            let value = self.value(event, start, depth)?;
            let result = match key {
                None => merge(&mut fields, value),
                Some(Ok(key)) if own_keys.insert(key.clone()) => {
                    fields.insert(key, value);
                    Ok(())
                }
                Some(key) => key.and_then(|key| Err(format!("the key {key:?} occurs twice"))),
            };
            self.or_report(result, key_start);
        }
    }

    /// Checks that a copy of the value at this depth stays within the limits.
    fn count_copy(&mut self, value: &Value, start: Marker, depth: usize) -> Result<(), Problem> {
        self.copied_bytes += size_of::<Value>();
        match value {
            Value::Array(_) | Value::Object(_) if depth >= MAX_DEPTH => return Err(too_deep(start)),
            Value::Array(items) => {
                items.iter().try_for_each(|item| self.count_copy(item, start, depth + 1))?;
            }
            Value::Object(fields) => {
                self.copied_bytes += fields.keys().map(String::len).sum::<usize>();
                fields.values().try_for_each(|field| self.count_copy(field, start, depth + 1))?;
            }
            Value::String(text) => self.copied_bytes += text.len(),
            _ => {}
        }
        if self.copied_bytes > MAX_COPIED_BYTES {
            Err(problem(start, "the aliases expand to too much data"))
        } else {
            Ok(())
        }
    }

    fn or_report<T: Default>(&mut self, result: Result<T, String>, start: Marker) -> T {
        result.unwrap_or_else(|message| {
            self.problems.push(problem(start, message));
            T::default()
        })
    }

    fn next_event(&mut self) -> Result<(Event<'a>, Marker), Problem> {
        match self.events.next() {
            Some(Ok((event, span))) => Ok((event, span.start)),
            Some(Err(error)) => {
                let reason = error.info().split_whitespace().collect::<Vec<_>>().join(" ");
                let hint = reason.contains("tab").then(|| "indent with spaces".to_owned());
                Err(Problem { hint, ..problem(*error.marker(), format!("invalid YAML: {reason}")) })
            }
            None => Err(problem(Marker::default(), "invalid YAML: the document ends too early")),
        }
    }
}

/// Applies a merge key. Of several mappings the first wins. Unlike in the YAML specification, the merged keys
/// replace those written before `<<`.
fn merge(fields: &mut Map<String, Value>, merged: Value) -> Result<(), String> {
    let mappings = if let Value::Array(items) = merged { items } else { vec![merged] };
    for mapping in mappings.into_iter().rev() {
        let Value::Object(mapping) = mapping else {
            return Err("`<<` needs a mapping, or a list of mappings".to_owned());
        };
        fields.extend(mapping);
    }
    Ok(())
}

fn too_deep(start: Marker) -> Problem {
    problem(start, format!("nested deeper than {MAX_DEPTH} levels"))
}

fn problem(start: Marker, message: impl Into<String>) -> Problem {
    let (line, column) = line_and_column(start);
    Problem { line, column, path: String::new(), message: message.into(), hint: None }
}

/// Returns the 1-based line and column of a marker. The scanner counts columns from 0.
fn line_and_column(marker: Marker) -> (u32, u32) {
    let narrow = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
    (narrow(marker.line()).max(1), narrow(marker.col() + 1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn value(text: &str) -> Value {
        parse_all(text).unwrap().remove(0).value
    }

    #[test]
    fn expands_aliases_and_merge_keys() {
        let document =
            value("a: &a {p: 1, q: 1}\nb: &b {q: 2, r: 2}\nc: {<<: [*a, *b], r: 3}\nd: {p: 4, <<: *a}\n");
        assert_eq!(
            (&document["c"], &document["d"]),
            (&json!({"p": 1, "q": 1, "r": 3}), &json!({"p": 1, "q": 1}))
        );
    }

    #[test]
    fn resolves_keys_and_tags() {
        assert_eq!(
            value("{on: !!str no, 0x10: !!int '7', 'off': , 1.5: a}"),
            json!({"true": "no", "16": 7, "off": null, "1.5": "a"})
        );
    }

    #[test]
    fn reports_every_problem_with_its_line() {
        let problems = parse_all("yes: 1\non: 2\nb: !vault x\n---\n<<: 1\nc: [\n").unwrap_err();
        assert_eq!(problems.iter().map(|problem| problem.line).take(3).collect::<Vec<_>>(), [2, 3, 5]);
        assert!(problems[3].message.starts_with("invalid YAML"));
    }

    #[test]
    fn decodes_surrogate_pairs_only_in_double_quotes() {
        assert_eq!(
            value(r#"["\ud83d\uDE80", '\ud83d\ude80', "\\ud83d"]"#),
            json!(["🚀", r"\ud83d\ude80", r"\ud83d"])
        );
        assert!(parse_all(r#""\ud83d""#).is_err());
    }

    #[test]
    fn aliases_cannot_exceed_the_limits() {
        let chain =
            |item: fn(usize) -> String| "- &a0 x\n".to_owned() + &(1..100).map(item).collect::<String>();
        let message = |text: &str| parse_all(text).unwrap_err().remove(0).message;
        assert!(message(&chain(|n| format!("- &a{n} [*a{0}, *a{0}]\n", n - 1))).contains("too much data"));
        assert!(message(&chain(|n| format!("- &a{n} [*a{}]\n", n - 1))).contains("nested deeper"));
        assert!(message("&a [*a]").contains("inside its anchor"));
    }
}

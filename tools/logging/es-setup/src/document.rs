//! The document of streams.

use std::collections::BTreeMap;

use units::{Size, Span};
use yaml::{Field, Problem, Problems, Value};

/// Data streams that are alike.
#[derive(Debug)]
pub(crate) struct Stream {
    pub(crate) names: Vec<String>,
    pub(crate) keep: Option<Span>,
    pub(crate) size: Size,
    pub(crate) age: Span,
    pub(crate) shards: u16,
    pub(crate) replicas: u16,
    pub(crate) priority: u32,
    /// Types by name.
    pub(crate) fields: BTreeMap<String, String>,
}

const DAY: Span = Span::from_millis(86_400_000);
const SIZE: Size = Size { bytes: 50 << 30 };
/// Above Elasticsearch's own template for logs, which has 100.
const PRIORITY: u32 = 200;
const TYPES: [&str; 7] = ["keyword", "text", "long", "double", "boolean", "date", "ip"];

impl Stream {
    /// Whether `names` match a data stream, or all that a pattern matches.
    pub(crate) fn covers(&self, name: &str) -> bool {
        self.names.iter().any(|pattern| matches(pattern, name))
    }
}

#[derive(Debug, Default)]
pub(crate) struct Document {
    /// Marks the document's objects on the server.
    pub(crate) name: Option<String>,
    /// Streams by name; none where one should not have a template any more.
    pub(crate) streams: BTreeMap<String, Option<Stream>>,
}

impl Document {
    /// The streams that should have a template.
    pub(crate) fn active(&self) -> impl Iterator<Item = (&str, &Stream)> {
        self.streams.iter().filter_map(|(name, stream)| Some((name.as_str(), stream.as_ref()?)))
    }

    /// The stream with the highest priority among those that match a data stream.
    pub(crate) fn stream_for(&self, data_stream: &str) -> Option<(&str, &Stream)> {
        self.active()
            .filter(|(_, stream)| stream.covers(data_stream))
            .max_by_key(|(_, stream)| stream.priority)
    }
}

/// Whether an index pattern, in which only `*` is special, matches a name. If the name is a pattern
/// too: whether the first matches all that the second does.
pub(crate) fn matches(pattern: &str, name: &str) -> bool {
    let Some((prefix, pattern)) = pattern.split_once('*') else { return pattern == name };
    let (middle, suffix) = pattern.rsplit_once('*').unwrap_or(("", pattern));
    let rest = name.strip_prefix(prefix).and_then(|rest| rest.strip_suffix(suffix));
    rest.and_then(|rest| middle.split('*').try_fold(rest, |rest, part| Some(rest.split_once(part)?.1)))
        .is_some()
}

/// Reads the document; everything that is wrong is told in one go.
pub(crate) fn parse(text: &str) -> Result<Document, Vec<Problem>> {
    let tree = yaml::parse(text)?;
    let problems = Problems::default();
    match decode(&Field::root(&tree, &problems)) {
        Some(document) if problems.is_empty() => Ok(document),
        _ => Err(problems.into_sorted()),
    }
}

fn decode(root: &Field) -> Option<Document> {
    let mut keys = root.mapping()?;
    keys.required("version", |field| field.integer(1..=1_u8));
    let name = keys.optional("name", |field| field.text().inspect(|name| check_name(name, field)));
    let streams = keys.required("streams", |field| {
        let all = field.entries()?.into_iter().map(|(name, field)| {
            check_name(name, &field);
            let is_gone = matches!(field.value(), Value::Null);
            Some((name.to_owned(), if is_gone { None } else { Some(stream(&field)?) }))
        });
        Some(all.flatten().collect())
    });
    keys.finish();
    Some(Document { name, streams: streams? })
}

fn check_name(name: &str, field: &Field) {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-_.".contains(c);
    if name.is_empty() || !name.chars().all(is_allowed) {
        field.report("use lower-case letters, digits and dashes");
    }
}

fn stream(field: &Field) -> Option<Stream> {
    let mut keys = field.mapping()?;
    let names = keys.required("names", |field| field.list(Field::text));
    let keep = keys.optional("keep", Field::parse::<Span>);
    let age = if keep.is_some() { DAY } else { Span::from_millis(30 * DAY.ms) };
    let (size, age) = keys.optional_or("rollover", (SIZE, age), |field| {
        let mut keys = field.mapping()?;
        let rollover =
            (keys.optional_or("size", SIZE, Field::parse), keys.optional_or("age", age, Field::parse));
        keys.finish();
        Some(rollover)
    });
    let shards = keys.optional_or("shards", 1, |field| field.integer(1..=1024));
    let replicas = keys.optional_or("replicas", 1, |field| field.integer(0..=100));
    let priority = keys.optional_or("priority", PRIORITY, |field| field.integer(0..=1_000_000));
    let fields = keys.optional_or("fields", BTreeMap::new(), |field| {
        let types = TYPES.map(|word| (word, word.to_owned()));
        let all = field.entries()?.into_iter();
        Some(all.filter_map(|(name, field)| Some((name.to_owned(), field.one_of(&types)?))).collect())
    });
    keys.finish();
    let names = names?;
    if names.is_empty() {
        field.report("`names` has no data stream, such as logs-web-*");
    }
    Some(Stream { names, keep, size, age, shards, replicas, priority, fields })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_index_of_what_is_kept_for_a_time_is_a_day_old_at_most() {
        let streams = parse("version: 1\nstreams:\n  a: {names: [a-*], keep: 7d}\n  b: {names: [b]}\n  c:\n")
            .unwrap()
            .streams;
        let age = |name: &str| streams[name].as_ref().map(|stream| stream.age.to_string());
        assert_eq!((age("a"), age("b"), age("c")), (Some("1d".into()), Some("30d".into()), None));
    }

    #[test]
    fn a_pattern_matches_names_and_narrower_patterns() {
        for (pattern, name) in [("a", "a"), ("*", ""), ("logs-*", "logs-web-*"), ("l*-*-d", "logs-web-d")] {
            assert!(matches(pattern, name), "{pattern} {name}");
        }
        for (pattern, name) in [("a", "ab"), ("a*a", "a"), ("logs-web-*", "logs-*"), ("l*-*-d", "logs-d")] {
            assert!(!matches(pattern, name), "{pattern} {name}");
        }
    }

    #[test]
    fn all_that_is_wrong_is_told_with_its_line() {
        let text =
            "version: 1\nstreams:\n  Web: {names: [a], keep: long}\n  b: {fields: {x: int}, names: []}\n";
        let told: Vec<_> = parse(text).unwrap_err().iter().map(ToString::to_string).collect();
        assert_eq!(told.len(), 4, "{told:?}");
    }
}

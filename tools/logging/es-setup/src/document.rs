//! Parses the YAML document that describes the data streams.

use std::collections::BTreeMap;

use fault::SecretRef;
use values::units::{Size, Span};
use yaml::{Field, Problem, Problems, Value};

/// A group of data streams that share one index template and one lifecycle policy.
#[derive(Debug)]
pub(crate) struct Stream {
    pub(crate) names: Vec<String>,
    pub(crate) keep: Option<Span>,
    pub(crate) rollover_size: Size,
    pub(crate) rollover_age: Span,
    pub(crate) shards: u16,
    pub(crate) replicas: u16,
    pub(crate) priority: u32,
    /// Mapping types by field name.
    pub(crate) fields: BTreeMap<String, String>,
}

const DAY: Span = Span::from_millis(86_400_000);
const DEFAULT_ROLLOVER_SIZE: Size = Size { bytes: 50 << 30 };
/// Higher than the priority of Elasticsearch's built-in template for logs, which is 100.
const DEFAULT_PRIORITY: u32 = 200;
const FIELD_TYPES: [&str; 8] = ["keyword", "text", "long", "double", "boolean", "date", "ip", "flattened"];

impl Stream {
    /// Whether `names` match the data stream `name`. If `name` is a pattern, they must match all that it
    /// matches.
    pub(crate) fn covers(&self, name: &str) -> bool {
        self.names.iter().any(|pattern| matches(pattern, name))
    }
}

#[derive(Debug, Default)]
pub(crate) struct Document {
    /// The document's name, which marks its objects on the server as owned by it.
    pub(crate) name: Option<String>,
    /// Streams by name. `None` means that the stream's template must be removed.
    pub(crate) streams: BTreeMap<String, Option<Stream>>,
    /// The name of the shippers' user, and the location of its password.
    pub(crate) shipper: Option<(String, SecretRef)>,
}

impl Document {
    /// The streams that should have a template.
    pub(crate) fn active_streams(&self) -> impl Iterator<Item = (&str, &Stream)> {
        self.streams.iter().filter_map(|(name, stream)| Some((name.as_str(), stream.as_ref()?)))
    }

    /// The stream with the highest priority among those that match a data stream.
    pub(crate) fn stream_for(&self, data_stream: &str) -> Option<(&str, &Stream)> {
        self.active_streams()
            .filter(|(_, stream)| stream.covers(data_stream))
            .max_by_key(|(_, stream)| stream.priority)
    }
}

/// Whether an index pattern, in which only `*` is special, matches `name`. If `name` is a pattern too,
/// returns whether `pattern` matches every name that it does.
pub(crate) fn matches(pattern: &str, name: &str) -> bool {
    values::wildcard::Syntax::StarOnly.matches(pattern, name)
}

/// Parses the document, and returns all of its problems at once.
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
        let streams = field.entries()?.into_iter().map(|(name, field)| {
            check_name(name, &field);
            let is_removed = matches!(field.value(), Value::Null);
            Some((name.to_owned(), if is_removed { None } else { Some(decode_stream(&field)?) }))
        });
        Some(streams.flatten().collect())
    });

    let shipper = keys.optional("shipper", |field| {
        let mut keys = field.mapping()?;
        let login =
            keys.required("user", Field::text).zip(keys.required("password", decode_secret_reference));
        keys.finish();
        login
    });
    keys.finish();
    Some(Document { name, streams: streams?, shipper })
}

/// The message does not repeat the value, which may be the password itself.
fn decode_secret_reference(field: &Field) -> Option<SecretRef> {
    field.text()?.parse().inspect_err(|_| field.report("expected env:NAME or file:PATH")).ok()
}

fn check_name(name: &str, field: &Field) {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-_.".contains(c);
    if name.is_empty() || !name.chars().all(is_allowed) {
        field.report("use lower-case letters, digits and dashes");
    }
}

fn decode_stream(field: &Field) -> Option<Stream> {
    let mut keys = field.mapping()?;
    let names = keys.required("names", |field| field.list(Field::text));
    let keep = keys.optional("keep", Field::parse::<Span>);
    let age = if keep.is_some() { DAY } else { Span::from_millis(30 * DAY.ms) };
    let (size, age) = keys.optional_or("rollover", (DEFAULT_ROLLOVER_SIZE, age), |field| {
        let mut keys = field.mapping()?;
        let rollover = (
            keys.optional_or("size", DEFAULT_ROLLOVER_SIZE, Field::parse),
            keys.optional_or("age", age, Field::parse),
        );
        keys.finish();
        Some(rollover)
    });

    let shards = keys.optional_or("shards", 1, |field| field.integer(1..=1024));
    let replicas = keys.optional_or("replicas", 1, |field| field.integer(0..=100));
    let priority = keys.optional_or("priority", DEFAULT_PRIORITY, |field| field.integer(0..=1_000_000));
    let fields = keys.optional_or("fields", BTreeMap::new(), |field| {
        let types = FIELD_TYPES.map(|name| (name, name.to_owned()));
        let entries = field.entries()?.into_iter();
        Some(entries.filter_map(|(name, field)| Some((name.to_owned(), field.one_of(&types)?))).collect())
    });

    keys.finish();
    let names = names?;
    if names.is_empty() {
        field.report("`names` has no data stream, such as logs-web-*");
    }
    Some(Stream { names, keep, rollover_size: size, rollover_age: age, shards, replicas, priority, fields })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rollover_age_defaults_to_one_day_with_keep() {
        let streams = parse("version: 1\nstreams:\n  a: {names: [a-*], keep: 7d}\n  b: {names: [b]}\n  c:\n")
            .unwrap()
            .streams;
        let age = |name: &str| streams[name].as_ref().map(|stream| stream.rollover_age.to_string());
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
    fn reports_all_problems_at_once() {
        let document_yaml =
            "version: 1\nstreams:\n  Web: {names: [a], keep: long}\n  b: {fields: {x: int}, names: []}\n";
        let problems: Vec<_> = parse(document_yaml).unwrap_err().iter().map(ToString::to_string).collect();
        assert_eq!(problems.len(), 4, "{problems:?}");
    }
}

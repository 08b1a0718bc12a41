//! The step that captures many tables of a database, and its checks.

use std::collections::BTreeMap;

use serde::Serialize;
use units::Span;
use values::wildcard::{self, Syntax};
use yaml::Field;

use crate::clean::{self, Rule};
use crate::decode::{decode_kafka_config, decode_named_entries, decode_slot_name, names_or_empty};
use crate::model::{Pipeline, Sink, TableFormat};
use crate::{defaults, validators};

/// The length limit of a prefix, which leaves room for a table's name.
const MAX_PREFIX_BYTES: usize = 30;

/// A source that publishes many tables of a database, each to a topic of its own.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Capture {
    /// The step's name: an RFC 1123 label.
    pub name: String,
    /// The name of the database to read.
    pub from: String,
    /// The tables, by name or by a pattern. An entry that starts with `!` excludes tables.
    #[cfg_attr(feature = "schema", schemars(length(min = 1)))]
    pub tables: Vec<String>,
    /// The way in which changes are found.
    #[serde(default)]
    pub mode: CaptureMode,
    /// The interval at which a service copies the tables whose changes it cannot read; null for an hour.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub every: Option<Span>,
    /// The replication slot (`PostgreSQL`); null for one that is named after the step.
    pub slot: Option<String>,
    /// A publication that the user maintains (`PostgreSQL`); null for one that the step maintains.
    pub publication: Option<String>,
    /// The replica server ID (`MySQL`); null for one that is derived from the step's name.
    #[cfg_attr(feature = "schema", schemars(range(min = 1)))]
    pub server_id: Option<u32>,
    /// The start of the names of all topics and copies; null for none.
    pub prefix: Option<String>,
    /// The replication factor of the topics that the step creates; null for 3, or the number of brokers if that is lower.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 100)))]
    pub replicas: Option<u16>,
    /// Settings of the tables' topics when they are created, by Kafka's property names.
    #[serde(default)]
    pub config: BTreeMap<String, String>,
    /// The columns and cleaning rules of single tables, by table name.
    #[serde(default)]
    pub rules: BTreeMap<String, TableRules>,
}

/// The way in which a capture finds changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum CaptureMode {
    /// Reads them from the database's log.
    #[default]
    Cdc,
    /// Copies each table again and again.
    Snapshot,
}

/// What is published of one table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TableRules {
    /// The columns to read; empty for all, also later ones.
    #[serde(default)]
    pub columns: Vec<String>,
    /// The cleaning rules, applied to each row in order.
    #[serde(default)]
    pub clean: Vec<Rule>,
}

impl TableRules {
    /// Whether a rule masks or hashes a column.
    pub fn has_masks(&self) -> bool {
        has_masks(&self.clean)
    }
}

fn has_masks(rules: &[Rule]) -> bool {
    rules.iter().any(|rule| matches!(rule, Rule::Mask(_) | Rule::Hash(_)))
}

impl Capture {
    /// Whether `tables` may select a table, as far as the document alone shows it.
    pub fn may_include(&self, table: &str) -> bool {
        let (excluded, included): (Vec<_>, Vec<_>) =
            self.tables.iter().partition(|entry| entry.starts_with('!'));
        let selects = |entry: &String| {
            let without_schema = entry.split_once('.').map_or(&**entry, |(_, name)| name);
            wildcard::matches(entry, table) || wildcard::matches(without_schema, table)
        };
        included.into_iter().any(selects)
            && !excluded.iter().any(|entry| Syntax::StarOnly.matches(&entry[1..], table))
    }

    /// Returns the interval between the snapshots of a table whose changes cannot be read.
    pub fn snapshot_interval(&self) -> Span {
        self.every.unwrap_or(defaults::snapshot_interval())
    }
}

impl Sink {
    /// Returns the capture whose tables the sink copies, if there is one.
    pub fn capture(&self) -> Option<&str> {
        match self {
            Self::Lake(lake) => lake.capture.as_deref(),
            Self::Warehouse(warehouse) => warehouse.capture.as_deref(),
            Self::Nosql(_) => None,
        }
    }

    /// Returns the longest time for which the sink of a capture collects changes.
    pub fn commit_interval(&self) -> Span {
        if let Self::Lake(lake) = self { lake.roll.age } else { Span::from_millis(2000) }
    }
}

impl Pipeline {
    /// Finds a capture by its name.
    pub fn capture(&self, name: &str) -> Option<&Capture> {
        self.captures.iter().find(|capture| capture.name == name)
    }

    /// Returns the sinks that copy the tables of a capture.
    pub fn sinks_of<'a>(&'a self, capture: &'a Capture) -> impl Iterator<Item = &'a Sink> {
        self.sinks.iter().filter(|sink| sink.capture() == Some(&capture.name))
    }

    /// Returns the path and the description of each setting that cannot work with a capture, or that could publish
    /// a private column.
    pub(crate) fn capture_problems(&self) -> Vec<(String, &'static str)> {
        const NEEDS_COLUMNS: &str =
            "missing: with mask or hash, list the columns, so that a new one is not published";
        let mut problems = Vec::new();
        let mut refuse =
            |is_wrong: bool, path: String, reason| problems.extend(is_wrong.then_some((path, reason)));
        refuse(
            !self.captures.is_empty() && self.kafka.is_none(),
            "kafka".to_owned(),
            "missing: a capture writes to topics",
        );
        for (n, source) in self.sources.iter().enumerate() {
            let may_leak = source.accept_schema && has_masks(&source.clean) && source.columns.is_empty();
            refuse(may_leak, format!("sources[{n}].columns"), NEEDS_COLUMNS);
        }
        for (n, capture) in self.captures.iter().enumerate() {
            let url = self.databases.get(&capture.from).map_or("", |database| &database.url);
            let lacks_log = capture.mode == CaptureMode::Cdc && validators::canonical_scheme(url) == "sqlite";
            refuse(lacks_log, format!("captures[{n}].mode"), "SQLite has no log of changes: use snapshot");
            let is_taken = self.captures[..n].iter().any(|other| other.prefix == capture.prefix);
            refuse(is_taken, format!("captures[{n}].prefix"), "each capture needs a prefix of its own");
            for (table, rules) in &capture.rules {
                let path = format!("captures[{n}].rules.{table}");
                refuse(
                    rules.has_masks() && rules.columns.is_empty(),
                    format!("{path}.columns"),
                    NEEDS_COLUMNS,
                );
                refuse(!capture.may_include(table), path, "`tables` does not include this table");
            }
        }
        for (n, sink) in self.sinks.iter().enumerate().filter(|(_, sink)| sink.capture().is_some()) {
            match sink {
                Sink::Lake(lake) => {
                    refuse(
                        lake.format != TableFormat::Iceberg,
                        format!("sinks[{n}].format"),
                        "a capture needs iceberg",
                    );
                    for (key, is_set) in [
                        ("from", !lake.from.is_empty()),
                        ("key", !lake.key.is_empty()),
                        ("partition", !lake.partition.is_empty()),
                        ("accept_gaps", lake.accept_gaps),
                    ] {
                        refuse(
                            is_set,
                            format!("sinks[{n}].{key}"),
                            "does not apply to the tables of a capture",
                        );
                    }
                }
                Sink::Warehouse(warehouse) => {
                    let is_redshift = validators::canonical_scheme(&warehouse.url).starts_with("redshift");
                    refuse(
                        is_redshift,
                        format!("sinks[{n}].capture"),
                        "Redshift loads single tables from a lake",
                    );
                    for (key, is_set) in [
                        ("from", !warehouse.from.is_empty()),
                        ("table", !warehouse.table.is_empty()),
                        ("key", !warehouse.key.is_empty()),
                        ("topic", warehouse.topic.is_some()),
                        ("on_empty", warehouse.on_empty.is_some()),
                    ] {
                        refuse(
                            is_set,
                            format!("sinks[{n}].{key}"),
                            "does not apply to the tables of a capture",
                        );
                    }
                }
                Sink::Nosql(_) => {}
            }
        }
        problems
    }
}

/// Decodes a capture. Returns an empty one for an invalid entry, so that later ones keep their indexes.
pub(crate) fn decode(field: &Field) -> Capture {
    let Some(mut keys) = field.mapping() else { return Capture::default() };
    let modes = [("cdc", CaptureMode::Cdc), ("snapshot", CaptureMode::Snapshot)];
    let capture = Capture {
        name: keys.required("name", validators::label).unwrap_or_default(),
        from: keys.required("from", validators::name).unwrap_or_default(),
        tables: keys.required("tables", validators::names).unwrap_or_default(),
        mode: keys.optional_or("mode", CaptureMode::default(), |f| f.one_of(&modes)),
        every: keys.optional("every", validators::positive_span),
        slot: keys.optional("slot", decode_slot_name),
        publication: keys.optional("publication", validators::name),
        server_id: keys.optional("server_id", |f| f.integer(1..=u32::MAX)),
        prefix: keys.optional("prefix", decode_prefix),
        replicas: keys.optional("replicas", |f| f.integer(1..=100)),
        config: keys.optional_or("config", BTreeMap::new(), decode_kafka_config),
        rules: keys.optional_or("rules", BTreeMap::new(), |f| {
            decode_named_entries(f, |table, f| Some((table.to_owned(), decode_rules(f)?)))
        }),
    };
    keys.finish();
    capture
}

fn decode_prefix(field: &Field) -> Option<String> {
    let prefix = validators::topic(field)?;
    if prefix.len() > MAX_PREFIX_BYTES || !prefix.starts_with(|c: char| c.is_ascii_alphabetic()) {
        field.report(format!("a prefix starts with a letter, and has at most {MAX_PREFIX_BYTES} characters"));
    }
    Some(prefix)
}

fn decode_rules(field: &Field) -> Option<TableRules> {
    let mut keys = field.mapping()?;
    let rules = TableRules {
        columns: keys.optional_or("columns", Vec::new(), names_or_empty),
        clean: keys.optional_or("clean", Vec::new(), |f| f.list(clean::decode::rule)),
    };
    keys.finish();
    Some(rules)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exclusion_wins_over_any_pattern() {
        let tables = ["!*_old", "sales.x*", "a*b*a", "orders"].map(str::to_owned).into();
        let capture = Capture { tables, ..Capture::default() };
        // Only the database knows whether `sales` is the default schema.
        for name in ["sales.x", "x", "aba", "axbxa", "orders"] {
            assert!(capture.may_include(name), "{name}");
        }
        for name in ["sales.x_old", "a", "aa", "orders2", "Orders"] {
            assert!(!capture.may_include(name), "{name}");
        }
    }

    #[test]
    fn a_mask_needs_a_list_of_columns() {
        let parse = |rules: &str| {
            crate::parse(&format!(
                "{{version: 1, name: a, kafka: {{}}, databases: {{d: {{url: \"postgres://u@h/d\"}}}},
                  captures: [{{name: c, from: d, tables: [t], rules: {{t: {rules}}}}}]}}"
            ))
        };
        assert_eq!(parse("{clean: [{mask: {card: 4}}]}").unwrap_err()[0].path, "captures[0].rules.t.columns");
        parse("{columns: [id, card], clean: [{mask: {card: 4}}]}").unwrap();
    }
}

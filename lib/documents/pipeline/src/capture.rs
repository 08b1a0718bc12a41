//! The step that captures many tables of a database, and its checks.

use std::collections::BTreeMap;

use serde::Serialize;
use values::units::Span;
use values::wildcard::{self, Syntax};
use yaml::Field;

use crate::clean::{self, FieldPath, Rule};
use crate::decode::{decode_kafka_config, decode_named_entries, decode_slot_name, names_or_empty};
use crate::model::{Mode, Pipeline, Sink, Source, SourceEngine, ValueFormat, is_default};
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
    /// The handling of a table that appears after the first run, and of a new column of a table that hides anything.
    #[serde(default, skip_serializing_if = "is_default")]
    pub on_new_table: NewTables,
    /// The continuous comparison of the copies with the database.
    #[serde(default, skip_serializing_if = "is_default")]
    pub verify: Verify,
}

/// The handling of a new table or column.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum NewTables {
    /// Publishes it, unless it looks like a copy of a hidden table.
    Publish,
    /// Waits until the document names it, or a person requests its snapshot.
    #[default]
    Approve,
}

/// The continuous comparison of a capture's copies with their source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Verify {
    /// The share of the time in which it reads the database, through one connection.
    #[serde(default = "crate::defaults::verify_load_percent")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 100)))]
    pub load_percent: u32,
    /// The pause between two comparisons of a table.
    #[serde(default = "crate::defaults::verify_interval")]
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub every: Span,
}

impl Default for Verify {
    fn default() -> Self {
        Self { load_percent: defaults::verify_load_percent(), every: defaults::verify_interval() }
    }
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

    /// Whether they keep any column or row from being published.
    pub fn hides_anything(&self) -> bool {
        let is_hiding = |rule: &Rule| {
            matches!(rule, Rule::Drop(_) | Rule::Keep(_) | Rule::Discard(_) | Rule::Purge(_) | Rule::Jq(_))
        };
        !self.columns.is_empty() || self.has_masks() || self.clean.iter().any(is_hiding)
    }

    /// Whether a column is published, and no rule may change it.
    pub fn keeps_unchanged(&self, column: &String) -> bool {
        let is_column = |path: &FieldPath| path.top_level_name() == column;
        let may_change = |rule: &Rule| match rule {
            Rule::Require(_)
            | Rule::Range(_)
            | Rule::Match(_)
            | Rule::OneOf(_)
            | Rule::Discard(_)
            | Rule::Dedupe(_) => false,
            Rule::Keep(paths) => !paths.iter().any(is_column),
            Rule::Rename(pairs) => pairs.iter().any(|(from, to)| is_column(from) || is_column(to)),
            Rule::Copy(pairs) => pairs.keys().any(is_column),
            Rule::Format(templates) => templates.keys().any(is_column),
            Rule::Jq(_) => true,
            _ => rule.fields().into_iter().any(is_column),
        };
        (self.columns.is_empty() || self.columns.contains(column)) && !self.clean.iter().any(may_change)
    }
}

fn has_masks(rules: &[Rule]) -> bool {
    rules.iter().any(|rule| matches!(rule, Rule::Mask(_) | Rule::Hash(_)))
}

impl Capture {
    /// The size limit of a message in its topics.
    pub const MAX_MESSAGE_BYTES: usize = 16 << 20;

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

    /// Returns the settings with which the topics of its tables are created.
    pub fn topic_config(&self) -> BTreeMap<String, String> {
        let mut config = self.config.clone();
        config.entry("cleanup.policy".to_owned()).or_insert_with(|| "delete".to_owned());
        config.entry("max.message.bytes".to_owned()).or_insert_with(|| Self::MAX_MESSAGE_BYTES.to_string());
        config
    }

    /// Returns the table that a topic would be for.
    pub fn table_of<'a>(&self, topic: &'a str) -> Option<&'a str> {
        topic.strip_prefix(self.prefix.as_deref().unwrap_or_default())
    }

    /// Whether it writes a topic, for a table that it names.
    fn names_table_of(&self, topic: &str) -> bool {
        let Some(table) = self.table_of(topic) else { return false };
        let is_named = self.tables.iter().chain(self.rules.keys()).any(|entry| entry == table);
        is_named && self.may_include(table)
    }

    /// Whether a table that appears now waits for approval.
    pub fn needs_approval(&self, table: &str) -> bool {
        let is_named = self.tables.iter().chain(self.rules.keys()).any(|entry| entry == table);
        self.on_new_table == NewTables::Approve && !is_named
    }

    /// Returns the name under which the comparison runs and reports.
    pub fn verifier_name(&self) -> String {
        format!("verify.{}", self.name)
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
        if let Self::Lake(lake) = self { lake.roll.age } else { Span::from_millis(500) }
    }
}

impl Pipeline {
    /// Finds a capture by its name.
    pub fn capture(&self, name: &str) -> Option<&Capture> {
        self.captures.iter().find(|capture| capture.name == name)
    }

    /// Returns the index of the capture that writes a topic which has no other writer.
    ///
    /// A capture that names the table comes first. A pattern in `tables` also matches the topics of other programs, so
    /// it counts only if a query reads the topic as a table. Of several such captures, the longest prefix wins.
    pub(crate) fn capture_index(&self, topic: &str) -> Option<usize> {
        if let Some(index) = self.captures.iter().position(|capture| capture.names_table_of(topic)) {
            return Some(index);
        }

        let mut inputs = self.queries.iter().flat_map(|query| query.from.values());
        if !inputs.any(|input| input.topic == topic && !input.is_described()) {
            return None;
        }

        let selects =
            |capture: &Capture| capture.table_of(topic).is_some_and(|table| capture.may_include(table));
        let candidates = self.captures.iter().enumerate().filter(|(_, capture)| selects(capture));
        candidates.max_by_key(|(_, capture)| capture.prefix.as_ref().map(String::len)).map(|(index, _)| index)
    }

    /// Returns the sources that db-capture runs, each with the capture of its one table.
    pub fn captured_sources(&self) -> impl Iterator<Item = (&Source, Capture)> {
        let native = self.sources.iter().filter(|source| source.engine == SourceEngine::Native);
        native.map(|source| (source, self.capture_of(source)))
    }

    /// Returns the document's captures, followed by a capture of one table for each source that db-capture runs.
    pub fn all_captures(&self) -> Vec<Capture> {
        self.captures.iter().cloned().chain(self.captured_sources().map(|(_, capture)| capture)).collect()
    }

    fn capture_of(&self, source: &Source) -> Capture {
        let topic = &self.topics[&source.to];
        let mut clean = source.clean.clone();

        // The schema of an Avro or Protobuf topic is checked when the rows are encoded.
        if topic.format == ValueFormat::Json {
            clean.extend(topic.schema.clone().map(Rule::Schema));
        }

        let rules = TableRules { columns: source.columns.clone(), clean };

        Capture {
            name: source.name.clone(),
            from: source.from.clone(),
            tables: vec![source.table.clone()],
            mode: if source.mode == Mode::Cdc { CaptureMode::Cdc } else { CaptureMode::Snapshot },
            every: if source.mode == Mode::Cdc { source.every } else { Some(source.poll_interval()) },
            slot: source.slot.clone(),
            publication: source.publication.clone(),
            server_id: source.server_id,
            replicas: topic.replicas,
            rules: BTreeMap::from([(source.table.clone(), rules)]),
            ..Capture::default()
        }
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
        const NEEDS_NIFI: &str = "a database with a JDBC `driver` is read by sources with engine: nifi";

        let has_driver =
            |name: &String| self.databases.get(name).is_some_and(|database| database.driver.is_some());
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
            let is_native = source.engine == SourceEngine::Native;
            refuse(is_native && has_driver(&source.from), format!("sources[{n}].engine"), NEEDS_NIFI);
        }

        for (n, capture) in self.captures.iter().enumerate() {
            let url = self.databases.get(&capture.from).map_or("", |database| &database.url);
            let reason = if capture.mode == CaptureMode::Cdc { validators::why_no_log(url) } else { None };
            refuse(reason.is_some(), format!("captures[{n}].mode"), reason.unwrap_or_default());
            refuse(has_driver(&capture.from), format!("captures[{n}].from"), NEEDS_NIFI);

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
                    for (key, is_set) in [
                        ("from", !lake.from.is_empty()),
                        ("key", !lake.key.is_empty()),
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
                    refuse(
                        warehouse.is_redshift(),
                        format!("sinks[{n}].capture"),
                        "Redshift loads from a lake: name the lake of this capture in `from`",
                    );

                    for (key, is_set) in [
                        ("from", !warehouse.from.is_empty()),
                        ("results", !warehouse.results.is_empty()),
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
        on_new_table: keys.optional_or("on_new_table", NewTables::default(), |f| {
            f.one_of(&[("publish", NewTables::Publish), ("approve", NewTables::Approve)])
        }),
        verify: keys.optional_or("verify", Verify::default(), decode_verify),
    };
    keys.finish();
    capture
}

fn decode_verify(field: &Field) -> Option<Verify> {
    let mut keys = field.mapping()?;
    let verify = Verify {
        load_percent: keys
            .optional_or("load_percent", defaults::verify_load_percent(), |f| f.integer(1..=100)),
        every: keys.optional_or("every", defaults::verify_interval(), validators::positive_span),
    };
    keys.finish();
    Some(verify)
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

//! What each topic holds, derived from the steps that write it.

use crate::change_conflicts::unnests_changes;
use crate::clean::Rule;
use crate::model::{Emit, Mode, Pipeline, Source, SourceEngine, StateStore};
use crate::query::{Query, QueryEmit, QueryInput};
use crate::step::{Step, StepKind};

/// The meaning of a topic's messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TopicKind {
    /// Each is a row of its own.
    Events,
    /// Rows of a table, by a cursor. An edited one comes again.
    EditedRows,
    /// All rows of a table, again and again.
    Snapshots,
    /// Results, each of which replaces the last one with its key.
    Revisions,
    /// The same, with a tombstone for a result that is gone.
    Results,
    /// Change records.
    Changes,
}

/// The kind of a topic, and the step that decides it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicOrigin<'a> {
    /// What the topic holds.
    pub kind: TopicKind,
    /// The step's name.
    pub step: &'a str,
    /// The path of its key that decides the kind.
    pub path: String,
}

impl Pipeline {
    /// Returns `None` for a topic that no step writes. Of several writers, it takes the one that asks most of a reader.
    pub fn topic_origin(&self, topic: &str) -> Option<TopicOrigin<'_>> {
        let mut origins = Vec::new();
        let mut add = |kind, step, path| origins.push(TopicOrigin { kind, step, path });
        for (n, source) in self.sources.iter().enumerate().filter(|(_, source)| source.to == topic) {
            let kind = match source.mode {
                Mode::Snapshot => TopicKind::Snapshots,
                Mode::Cdc if !unnests_changes(&source.clean) => TopicKind::Changes,
                Mode::Incremental if self.has_id_cursor(source) => TopicKind::Events,
                Mode::Cdc | Mode::Incremental => TopicKind::EditedRows,
            };
            add(kind, &*source.name, format!("sources[{n}].mode"));
        }
        for (n, step) in self.windows.iter().enumerate().filter(|(_, step)| step.to == topic) {
            let has_revisions = step.emit != Emit::Final && step.time.lateness.ms > 0;
            add(
                if has_revisions { TopicKind::Revisions } else { TopicKind::Events },
                &step.name,
                format!("windows[{n}].emit"),
            );
        }
        for (n, query) in self.queries.iter().enumerate().filter(|(_, query)| query.to == topic) {
            let kind = match query.emit {
                _ if self.reads_tables(query) => TopicKind::Results,
                QueryEmit::Update => TopicKind::Revisions,
                QueryEmit::Final => TopicKind::Events,
            };
            add(kind, &query.name, format!("queries[{n}].emit"));
        }
        for step in self.transforms.iter().filter(|step| step.to == topic) {
            origins.extend(self.topic_origin(&step.from).map(|origin| match origin.kind {
                TopicKind::Changes if unnests_changes(&step.clean) => {
                    TopicOrigin { kind: TopicKind::EditedRows, ..origin }
                }
                _ => origin,
            }));
        }
        origins.into_iter().rev().max_by_key(|origin| origin.kind).or_else(|| self.captured_origin(topic))
    }

    /// A pattern also matches the topics of others, so only a table that a capture names counts.
    fn captured_origin(&self, topic: &str) -> Option<TopicOrigin<'_>> {
        self.captures.iter().enumerate().find_map(|(n, capture)| {
            let table = topic.strip_prefix(capture.prefix.as_deref().unwrap_or_default())?;
            let is_named = capture.tables.iter().chain(capture.rules.keys()).any(|entry| entry == table);
            let origin = TopicOrigin {
                kind: TopicKind::Changes,
                step: &capture.name,
                path: format!("captures[{n}].tables"),
            };
            (is_named && capture.may_include(table)).then_some(origin)
        })
    }

    /// Returns what a topic holds. That of another writer is taken for events.
    pub fn topic_kind(&self, topic: &str) -> TopicKind {
        self.topic_origin(topic).map_or(TopicKind::Events, |origin| origin.kind)
    }

    /// Whether a capture writes a topic itself.
    pub fn is_captured(&self, topic: &str) -> bool {
        self.origin_of(topic) == topic
            && self.topic_origin(topic).is_some_and(|origin| self.capture(origin.step).is_some())
    }

    /// Whether a cursor is one column that no edit changes: the topic's key, if that has one.
    fn has_id_cursor(&self, source: &Source) -> bool {
        let key = self.topics.get(&source.to).map(|topic| &topic.key);
        source.cursor.len() == 1 && key.is_none_or(|key| key.is_empty() || *key == source.cursor)
    }

    /// Returns the source whose table an input is: a topic of its own, read without `columns` and `time`.
    pub fn table_source(&self, input: &QueryInput) -> Option<&Source> {
        self.only_source(&input.topic).filter(|_| input.columns.is_empty() && input.time.is_none())
    }

    /// Returns the source of a topic that has no other writer.
    pub fn only_source(&self, topic: &str) -> Option<&Source> {
        match self.writers_of(topic)[..] {
            [Step { kind: StepKind::Source(source), .. }] => Some(source),
            _ => None,
        }
    }

    /// Whether a query takes the columns of a topic from its messages.
    pub fn needs_column_headers(&self, topic: &str) -> bool {
        self.queries
            .iter()
            .flat_map(|query| query.from.values())
            .any(|input| input.topic == topic && input.columns.is_empty())
    }

    /// Returns why the messages of an input do not tell its columns, or which rows its table has.
    pub(crate) fn why_columns_are_unknown(&self, input: &QueryInput) -> Option<&'static str> {
        let is_of_query =
            matches!(self.writers_of(&input.topic)[..], [Step { kind: StepKind::Query(_), .. }]);
        if is_of_query
            || self.is_captured(&input.topic)
            || self.topic_kind(&input.topic) == TopicKind::Results
        {
            return None;
        }
        let Some(source) = self.only_source(&input.topic) else {
            return Some("only a source, a table that a capture names, and a query bring their columns");
        };
        let (is_nifi, topic) = (source.engine == SourceEngine::Nifi, self.topics.get(&input.topic)?);
        let is_table = input.time.is_none();
        match self.topic_kind(&input.topic) {
            _ if source.mode == Mode::Cdc => Some("to follow a table's changes, read it from a capture"),
            _ if !is_nifi && source.state != StateStore::Kafka => {
                Some("the source brings its columns with state: kafka")
            }
            _ if source.clean.iter().any(|rule| matches!(rule, Rule::Jq(_))) => {
                Some("the columns after a rule `jq` are not known")
            }
            TopicKind::Snapshots if is_table && !is_nifi => {
                Some("to read snapshots as a table, use a capture with mode: snapshot")
            }
            TopicKind::Snapshots if is_table && (topic.partitions > 1 || !topic.key.is_empty()) => {
                Some("NiFi publishes a snapshot at once only to a topic with one partition and no key")
            }
            TopicKind::EditedRows if is_table && topic.key.is_empty() => {
                Some("an edited row replaces the earlier one only in a topic with a `key`")
            }
            _ => None,
        }
    }

    /// Whether a query reads rows that change or vanish, and so runs on whole tables instead of streams.
    pub fn reads_tables(&self, query: &Query) -> bool {
        query.from.values().any(|input| match self.topic_kind(&input.topic) {
            TopicKind::Changes => !input.reads_change_records(),
            TopicKind::Revisions => input.columns.is_empty() && input.time.is_none(),
            kind => kind == TopicKind::Results || self.table_source(input).is_some(),
        })
    }
}

#[cfg(test)]
mod tests {
    const SOURCE: &str = "sources: [{name: w, from: d, table: t, to: t";
    const WINDOW: &str =
        "time: {field: at, watermark: 1m, lateness: 1m}, window: {tumbling: 1m}, aggregates: {n: count}";
    const COLUMNS: &str = r#"{columns: "id int"}"#;

    /// Returns the messages about the reader of a topic `t`. Steps of the same kind are joined into one list.
    fn messages(parts: &[&str]) -> Vec<String> {
        let mut lists = std::collections::BTreeMap::<_, Vec<_>>::new();
        for (key, steps) in
            parts.iter().flat_map(|part| part.lines()).filter_map(|line| line.split_once(": ["))
        {
            lists.entry(key).or_default().push(steps.strip_suffix(']').unwrap());
        }
        let steps: Vec<_> =
            lists.iter().map(|(key, steps)| format!("{key}: [{}]", steps.join(", "))).collect();
        let text = format!(
            "version: 1\nname: p\nkafka: {{brokers: ['k:1']}}\ndatabases: {{d: {{url: 'postgres://u@h/d'}}}}\n\
             topics: {{a: {{}}, t: {{key: [id]}}, u: {{key: [id]}}, out: {{key: [id]}}}}\n{}",
            steps.join("\n")
        );
        let pipeline = crate::parse(&text).unwrap_or_else(|error| panic!("{error:?} in {text}"));
        let warnings = pipeline.warnings().into_iter().chain(pipeline.change_conflicts());
        warnings
            .filter(|warning| warning.steps.iter().any(|step| step == "r"))
            .map(|warning| warning.message)
            .collect()
    }

    #[test]
    fn a_query_reads_a_source_as_a_table_or_is_told_how() {
        let outcome = |source: &str, topic: &str| {
            let text = format!(
                "version: 1\nname: p\nkafka: {{}}\ndatabases: {{d: {{url: 'postgres://u@h/d'}}}}\ntopics: {{t: {{{topic}}}, out: {{key: [id]}}}}\n\
                 {SOURCE}, {source}}}]\nqueries: [{{name: r, from: {{t: {{}}}}, to: out, sql: 'SELECT id, sum(n) n FROM t GROUP BY id'}}]"
            );
            match crate::parse(&text) {
                Ok(pipeline) => pipeline.warnings().into_iter().map(|warning| warning.message).collect(),
                Err(problems) => problems[0].message.clone(),
            }
        };
        assert_eq!(outcome("engine: nifi", ""), "");
        assert_eq!(outcome("state: kafka, mode: incremental, cursor: [id]", "key: [id]"), "");
        for (source, topic, advice) in [
            ("engine: nifi", "partitions: 2", "one partition"),
            ("engine: nifi, mode: incremental, cursor: [at]", "key: [id]", "misses deleted rows"),
            ("state: kafka, mode: incremental, cursor: [at, id]", "", "`key`"),
            ("state: kafka", "", "capture"),
            ("state: kafka, mode: cdc", "", "capture"),
            ("mode: incremental, cursor: [id]", "", "state: kafka"),
        ] {
            assert!(outcome(source, topic).contains(advice), "{source}");
        }
    }

    #[test]
    fn each_pair_of_writer_and_reader_is_right_or_named() {
        let readers = [
            format!("windows: [{{name: r, from: [t], to: out, {WINDOW}}}]"),
            format!("windows: [{{name: r, from: [t], to: out, engine: spark, {WINDOW}}}]"),
            format!("queries: [{{name: r, from: {{t: {COLUMNS}}}, to: out, emit: update, sql: 'SELECT id, count(*) n FROM t GROUP BY id'}}]"),
            "sinks: [{kind: lake, name: r, from: [t], url: 'file:l', format: iceberg, key: [id]}]".to_owned(),
            "sinks: [{kind: lake, name: r, from: [t], url: 'file:l', format: iceberg}]".to_owned(),
            "sinks: [{kind: lake, name: l, from: [t], url: 'file:l'}, {kind: warehouse, name: r, from: l, url: 'postgres://u@h/w', table: t}]".to_owned(),
            "sinks: [{kind: nosql, name: r, from: [t], store: redis, table: t, pk: id}]".to_owned(),
        ];
        // `!` is a message, for each reader: directly, and behind a transform. A window may mean to count edits, and a
        // lake without a key or an appending warehouse to keep a history.
        let writers = [
            (format!("{SOURCE}, mode: incremental, cursor: [id]}}]"), "....... ......."),
            (format!("{SOURCE}, mode: incremental, cursor: [at, id]}}]"), "..!.... ..!...."),
            (format!("{SOURCE}}}]"), "!!!..!. !!!..!."),
            (format!("{SOURCE}, mode: cdc}}]"), "!!!.... !!!...."),
            ("captures: [{name: w, from: d, tables: [t]}]".to_owned(), "!!..... !!!...."),
            (format!("windows: [{{name: w, from: [a], to: t, {WINDOW}}}]"), "....... ......."),
            (format!("windows: [{{name: w, from: [a], to: t, emit: update, {WINDOW}}}]"), "!!!.... !!!...."),
            (format!("queries: [{{name: w, from: {{a: {COLUMNS}}}, to: t, sql: 'SELECT id FROM a'}}]"), "!!..... !!....."),
            (format!("queries: [{{name: w, from: {{a: {COLUMNS}}}, to: t, emit: update, sql: 'SELECT id FROM a'}}]"), "!!!.... !!!...."),
            ("captures: [{name: c, from: d, tables: [a]}]\nqueries: [{name: w, from: {a: {}}, to: t, sql: 'SELECT id FROM a'}]".to_owned(), "!!...!. !!..!!."),
        ];
        for (writer, expected) in writers {
            let mark = |parts: &[&str]| if messages(parts).is_empty() { '.' } else { '!' };
            let direct: String = readers.iter().map(|reader| mark(&[&writer, reader])).collect();
            let transform = "transforms: [{name: x, from: t, to: u, clean: [{trim: [note]}]}]";
            let moved =
                readers.iter().map(|reader| reader.replace("[t]", "[u]").replace("{t: {", "{t: {topic: u, "));
            let indirect: String = moved.map(|reader| mark(&[&writer, transform, &reader])).collect();
            assert_eq!(format!("{direct} {indirect}"), expected, "{writer}");
        }
    }
}

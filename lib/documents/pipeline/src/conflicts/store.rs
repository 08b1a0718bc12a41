//! The conflicts of a lake, a warehouse or a key-value store with what its topics hold.

use super::Conflict;
use crate::graph::{Graph, Storage, TopicKind};
use crate::model::{Lake, LoadMode, Nosql, Sink, SourceEngine, Warehouse};
use crate::row_change;
use crate::step::{Step, StepKind};

impl Graph<'_> {
    pub(super) fn store_conflicts(self, step: &Step, sink: &Sink) -> Vec<Conflict> {
        let mut conflicts = Vec::new();
        for topic in sink.topics() {
            conflicts.extend(self.mixed_tables(step, topic));
            let has_key = !matches!(sink, Sink::Lake(lake) if lake.key.is_empty());
            conflicts.extend(self.unmarked_snapshots(step, topic, has_key));
            conflicts.extend(self.unordered_changes(step, topic));
        }
        match sink {
            Sink::Lake(lake) => conflicts.extend(self.lake_conflicts(step, lake)),
            Sink::Warehouse(warehouse) => conflicts.extend(self.mode_conflict(step, warehouse)),
            Sink::Nosql(store) => conflicts.extend(self.version_conflict(step, store)),
        }

        conflicts
    }

    /// Returns a conflict if a table shares its topic with other writers. A snapshot or a truncate removes all rows,
    /// also theirs.
    fn mixed_tables(self, step: &Step, topic: &str) -> Option<Conflict> {
        let holds_table = matches!(self.kind(topic), TopicKind::Snapshots | TopicKind::Changes);
        if !holds_table || self.has_marks(topic) {
            return None;
        }
        Some(Conflict::new(
            step,
            "from",
            format!("several steps write {topic}, and a snapshot of one would remove the rows of the others"),
            "give each its own topic",
        ))
    }

    fn unordered_changes(self, step: &Step, topic: &str) -> Option<Conflict> {
        let origin = self.origin(topic);
        let settings = &self.pipeline.topics[origin];
        let changes_rows = matches!(self.kind(topic), TopicKind::Changes | TopicKind::EditedRows);
        if !changes_rows || settings.partitions == 1 || !settings.key.is_empty() || self.is_captured(origin) {
            return None;
        }

        Some(Conflict {
            path: format!("topics.{origin}.key"),
            message: format!(
                "{} applies changes, but those of one row may be in different partitions",
                step.name
            ),
            hint: "give the topic the key of the table, or one partition".to_owned(),
        })
    }

    fn lake_conflicts(self, step: &Step, lake: &Lake) -> Vec<Conflict> {
        let mut conflicts = Vec::new();
        for topic in &lake.from {
            let lacks_key = self.storage(topic) == Storage::ByKey(Vec::new()) && !self.names_key(topic);
            if lacks_key && lake.key.is_empty() {
                conflicts.push(Conflict::new(
                    step,
                    "key",
                    format!("missing: the rows of {topic} replace earlier ones, and nothing names their key"),
                    format!("give {} the `key` that identifies a row", self.origin(topic)),
                ));
            }
        }

        let only_grows = lake.capture.is_none()
            && lake.key.is_empty()
            && lake.from.iter().all(|topic| self.storage(topic) == Storage::Append);
        if lake.expire_rows.is_some() && !only_grows {
            conflicts.push(Conflict::new(
                step,
                "expire_rows",
                "only appended rows can expire; a table with a key or with snapshots has the rows of its source",
                "store the topics of events in a lake step of their own",
            ));
        }

        conflicts
    }

    /// Whether a topic's messages name the key of their rows.
    fn names_key(self, topic: &str) -> bool {
        let is_json = self.pipeline.topics[topic].format == crate::ValueFormat::Json;
        let is_native = |producer: &Step| match producer.kind {
            StepKind::Source(source) => source.engine == SourceEngine::Native,
            StepKind::Capture(_) => true,
            _ => false,
        };
        is_json && self.producers(topic).iter().all(is_native)
    }

    /// Returns a conflict if `mode` contradicts the lake, whose table decides whether rows are appended or replaced.
    fn mode_conflict(self, step: &Step, warehouse: &Warehouse) -> Option<Conflict> {
        let lake = self.pipeline.lake(&warehouse.from)?;
        let topics = self.pipeline.warehouse_topics(warehouse);
        let is_appended = |topic: &&String| lake.key.is_empty() && self.storage(topic) == Storage::Append;

        match warehouse.mode? {
            LoadMode::Append => {
                let topic = topics.iter().find(|topic| !is_appended(topic))?;
                Some(Conflict::new(
                    step,
                    "mode",
                    format!("the rows of {topic} replace earlier ones, and appending would repeat them"),
                    "remove `mode`: it follows from the topic",
                ))
            }
            LoadMode::Merge if warehouse.key.is_empty() && topics.iter().any(is_appended) => {
                Some(Conflict::new(
                    step,
                    "key",
                    "missing: merging needs key columns",
                    "give the columns that identify a row, or remove `mode`",
                ))
            }
            LoadMode::Merge => None,
        }
    }

    /// Returns a conflict if the store could not tell which of two rows is newer. Without `version_field` it compares
    /// their offsets, which works only within one partition.
    fn version_conflict(self, step: &Step, store: &Nosql) -> Option<Conflict> {
        if let [topic] = &store.from[..] {
            let has_positions = matches!(self.kind(topic), TopicKind::Snapshots | TopicKind::Changes);
            if store.version_field.is_some() || has_positions || self.keeps_key_together(topic, store) {
                return None;
            }
            return Some(Conflict::new(
                step,
                "pk",
                format!(
                    "rows with one key may be in different partitions of {topic}, so an edit could be lost"
                ),
                "give the topic this `key`, or one partition; or name a `version_field`",
            ));
        }

        let holds_table =
            |topic: &&String| matches!(self.kind(topic), TopicKind::Snapshots | TopicKind::Changes);
        if let Some(topic) = store.from.iter().find(holds_table) {
            if row_change::has_field(&store.pk) {
                return None;
            }
            return Some(Conflict::new(
                step,
                "from",
                format!("a snapshot in {topic} would remove the rows of the other topics"),
                "store it by a step of its own, in another `table`",
            ));
        }

        if store.version_field.is_some() {
            return None;
        }

        Some(Conflict::new(
            step,
            "from",
            "the offsets of several topics cannot tell which of two rows is newer",
            "name a `version_field`, or store each topic by a step of its own",
        ))
    }

    /// Whether the rows that have one key in a store are all in one partition.
    fn keeps_key_together(self, topic: &str, store: &Nosql) -> bool {
        let settings = &self.pipeline.topics[self.origin(topic)];
        let message_key = match &self.producers(topic)[..] {
            [Step { kind: StepKind::Windows(windows), .. }] => windows.result_key(),
            _ => settings.key.clone(),
        };
        let is_in_store_key = |field: &String| *field == store.pk || Some(field) == store.sk.as_ref();
        settings.partitions == 1 || !message_key.is_empty() && message_key.iter().all(is_in_store_key)
    }
}

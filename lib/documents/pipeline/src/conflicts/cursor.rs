//! The conflicts of topics in which an edited row appears again, and a deleted row leaves no trace.
//!
//! A source with a cursor writes such a topic. So do cleaning rules that take the rows out of change records.

use super::Conflict;
use crate::graph::{Graph, Storage, TopicKind};
use crate::model::{Mode, Sink, Source, SourceEngine};
use crate::step::{Step, StepKind};
use crate::transform::Transform;
use crate::validators::canonical_scheme;

/// What a reader does with the rows of a table.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Use {
    /// It counts each row as an event, and so counts an edited row again.
    Counts,
    /// It keeps each, and so every version of an edited row.
    Appends,
    /// It keeps the last one of each key.
    Replaces,
}

impl<'a> Graph<'a> {
    pub(super) fn source_conflicts(self, step: &Step, source: &'a Source) -> Vec<Conflict> {
        let mut conflicts = Vec::from_iter(self.unsafe_cursor(step, source));
        let is_native = source.engine == SourceEngine::Native;
        match source.mode {
            Mode::Snapshot => {}
            Mode::Cdc if self.kind(&source.to) != TopicKind::EditedRows => {}
            // db-capture sees whether the cursor is the key, and then finds edits and deletes by itself.
            Mode::Incremental if is_native && source.may_have_key_cursor() => {}
            Mode::Incremental if self.kind(&source.to) == TopicKind::Events && !self.has_copies(source) => {}
            Mode::Cdc | Mode::Incremental => conflicts.extend(self.undeclared_changes(source)),
        }

        conflicts
    }

    /// Returns a conflict if the cursor could pass a row whose transaction commits late. Only db-capture looks for
    /// open transactions, and only some databases show them.
    fn unsafe_cursor(self, step: &Step, source: &Source) -> Option<Conflict> {
        if source.mode != Mode::Incremental || source.is_cursor_declared_safe() {
            return None;
        }

        let blind_part = match canonical_scheme(&self.pipeline.databases[&source.from].url) {
            "sqlite" => return None,
            _ if source.engine == SourceEngine::Nifi => "NiFi does not see",
            "clickhouse" | "redshift" => "this database does not show",
            _ => return None,
        };
        Some(Conflict::new(
            step,
            "cursor",
            format!("{blind_part} open transactions, so the cursor would pass a row that commits late"),
            "give a cursor on a time an `overlap` that outlasts every transaction; or say why rows commit in order, \
             as in safe_because: one job loads this table; or use mode: snapshot",
        ))
    }

    /// Whether a store or a query keeps a copy of a source's table.
    pub fn has_copies(self, source: &'a Source) -> bool {
        self.uses(&source.to).iter().any(|(_, usage)| *usage != Use::Counts)
    }

    /// Returns the conflicts of a source that repeats edited rows and passes on no deletes. There is one if a reader
    /// would misread an edit, and one if a reader would keep a deleted row, unless the source declares `never_edited`
    /// or `never_deleted`.
    pub fn undeclared_changes(self, source: &'a Source) -> Vec<Conflict> {
        let Some(step) = self.pipeline.step(&source.name) else { return Vec::new() };
        let uses = self.uses(&source.to);
        let name = &source.name;
        let mut conflicts = Vec::new();

        let misreads_edits = uses.iter().find(|(_, usage)| *usage != Use::Replaces);
        if let Some((reader, usage)) = misreads_edits
            && !source.never_edited
        {
            let (message, other_way) = if *usage == Use::Counts {
                (
                    format!("{reader} would count a row of {name} again after each edit"),
                    "use a cursor on the key, or a query over the table",
                )
            } else {
                (format!("{reader} cannot apply an edit to a row of {name}"), "use mode: cdc or snapshot")
            };
            let hint = format!("if rows are never edited, add never_edited: true; otherwise {other_way}");
            conflicts.push(Conflict::new(&step, "mode", message, hint));
        }

        let misses_deletes = uses.iter().find(|(_, usage)| *usage != Use::Counts);
        if let Some((reader, _)) = misses_deletes
            && !source.never_deleted
        {
            conflicts.push(Conflict::new(
                &step,
                "mode",
                format!("{name} passes on no deletes, so {reader} would keep deleted rows"),
                "if rows are never deleted, or are to be kept, add never_deleted: true; otherwise use mode: cdc or snapshot",
            ));
        }

        conflicts
    }

    pub(super) fn transform_conflicts(self, step: &Step, transform: &'a Transform) -> Vec<Conflict> {
        let unnests = self.kind(&transform.from) == TopicKind::Changes
            && self.kind(&transform.to) == TopicKind::EditedRows;
        if !unnests {
            return Vec::new();
        }

        let conflict = |(reader, _): (&String, Use)| {
            Conflict::new(
                step,
                "clean",
                format!("these rules drop deletes and repeat edited rows, which {reader} cannot tell"),
                "leave the change records as they are: stores apply them, and a window has skip_changes",
            )
        };
        self.uses(&transform.to).into_iter().map(conflict).collect()
    }

    /// Returns the name of each step that gets a topic's rows, and what it does with them.
    fn uses(self, topic: &'a str) -> Vec<(&'a String, Use)> {
        let usage = |reader: &Step, topic: &str| match reader.kind {
            StepKind::Sink(Sink::Lake(lake)) if !lake.key.is_empty() => Use::Replaces,
            StepKind::Query(query)
                if query.from.values().any(|input| input.topic == topic && !self.is_table(input)) =>
            {
                Use::Counts
            }
            StepKind::Windows(_) => Use::Counts,
            _ if self.storage(topic) == Storage::Append => Use::Appends,
            _ => Use::Replaces,
        };
        self.consumers(topic).iter().map(|(reader, topic)| (reader.name, usage(reader, topic))).collect()
    }
}

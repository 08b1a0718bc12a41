//! Cleans the records of a table, and passes them to its publisher.

use std::rc::Rc;

use cleaner::{Cleaned, ColumnTrace};
use cli::{Context, Error};
use pipeline::Mode;
use streaming_records::{Position, SourceColumns};

use super::snapshot::Snapshot;
use super::{Run, Table};
use crate::publisher::Publisher;

/// Where records come from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// The log. During a snapshot, they wait for its end.
    Log,
    /// A query of the table.
    Table,
}

impl Run<'_> {
    /// Returns the publisher that continues a table's topic with rows of these columns.
    pub(super) fn new_publisher(
        &self,
        name: &str,
        topic: &str,
        columns: &SourceColumns,
        next: Position,
    ) -> cli::Result<Publisher> {
        // A query learns in each run whether a collation has changed.
        let is_queried = self.job.pipeline.graph().is_queried(topic);
        let cleaned_columns = self.announced_columns(name, columns, is_queried)?;
        let stream_name = self.job.stream_name();
        if let Some(one_table) = &self.one_table {
            return Publisher::declared(stream_name, Rc::clone(&one_table.topic), &cleaned_columns, next);
        }

        let mut publisher = Publisher::captured(stream_name, topic, &cleaned_columns, next);
        if is_queried {
            publisher.announce(&cleaned_columns)?;
        }
        Ok(publisher)
    }

    /// Returns the columns that readers are told. Only queries need the collations.
    fn announced_columns(
        &self,
        name: &str,
        columns: &SourceColumns,
        has_collations: bool,
    ) -> cli::Result<SourceColumns> {
        let mut columns = columns.clone();
        if has_collations {
            columns.collations = self.source.collations(name).context(&self.source.context)?;
        }
        self.job.cleaned_columns(self.rules(name), &columns)
    }

    /// Returns the columns for the start of a snapshot, or after a migration. A query may be added later, so a capture
    /// always names the collations. A source would repeat them in each message.
    pub(super) fn new_columns(
        &self,
        name: &str,
        topic: &str,
        columns: &SourceColumns,
    ) -> cli::Result<SourceColumns> {
        self.announced_columns(
            name,
            columns,
            self.one_table.is_none() || self.job.pipeline.graph().is_queried(topic),
        )
    }

    /// Publishes the changes that the log has given, and suspends the tables that it cannot follow further.
    pub(super) fn publish_changes(&mut self) -> cli::Result<()> {
        let mut batches = Vec::new();
        for (name, table) in self.followed.iter_mut().filter(|(_, table)| !table.lines.is_empty()) {
            batches.push((name.clone(), std::mem::take(&mut table.lines), table.bookmark.columns.clone()));
        }

        for (name, lines, columns) in batches {
            let Some(table) = self.tables.get_mut(&name) else { continue };
            // `None` means that the snapshot under way cannot take these changes.
            let lines = match &mut table.snapshot {
                Some(_) if columns != table.state.columns => None,
                Some(Snapshot { chunks: Some(chunks), .. }) => chunks.sort(&lines),
                _ => Some(lines),
            };
            match lines {
                Some(lines) => self.publish(&name, lines, &columns, Origin::Log)?,
                None => self.require_snapshot(&name, "it has changed during its snapshot")?,
            }
        }

        let stale: Vec<_> = self.followed.extract_if(.., |_, table| table.stale.is_some()).collect();
        for (name, followed) in stale {
            let Some(reason) = followed.stale else { continue };
            self.require_snapshot(&name, &reason)?;
            self.table(&name).state.unsupported = if followed.is_unsupported { Some(reason) } else { None };
        }
        Ok(())
    }

    /// Cleans and publishes records that have these columns. If the rules fail, the table stops.
    pub(super) fn publish(
        &mut self,
        name: &str,
        lines: Vec<u8>,
        columns: &SourceColumns,
        origin: Origin,
    ) -> cli::Result<()> {
        let cleaned = match self.clean(name, lines, columns, origin) {
            Ok(cleaned) => cleaned,
            Err(error) => return self.fail_table(name, error),
        };
        self.send(name, cleaned)?;

        // The columns count as published once a message has announced them.
        let table = self.table(name);
        if table.state.columns != *columns && table.publisher.as_ref().is_some_and(Publisher::has_announced) {
            table.state.columns.clone_from(columns);
        }
        Ok(())
    }

    /// Applies the rules, and returns what can be sent now. During a snapshot, the changes from the log are held for
    /// its end instead, and only their rejects are returned.
    fn clean(
        &mut self,
        name: &str,
        lines: Vec<u8>,
        columns: &SourceColumns,
        origin: Origin,
    ) -> cli::Result<Cleaned> {
        if self.tables[name].state.columns != *columns {
            self.take_new_columns(name, columns)?;
        }

        let mut cleaned = self.apply_rules(name, lines, columns)?;

        if let Some(Table { snapshot: Some(snapshot), .. }) = self.tables.get_mut(name)
            && origin == Origin::Log
        {
            snapshot.held.push(&std::mem::take(&mut cleaned.lines), self.broker)?;
        }
        Ok(cleaned)
    }

    fn take_new_columns(&mut self, name: &str, columns: &SourceColumns) -> cli::Result<()> {
        let rules = self.rules(name);
        let earlier = &self.tables[name].state.columns;
        if let Some(change) = self.unaccepted_change(earlier, columns) {
            return Err(Error::invalid(format!("following {name}"), change).hint(self.schema_hint(name)));
        }

        ColumnTrace::check(rules, columns, earlier)?;
        self.approve_columns(name, columns)?;

        let cleaned_columns = self.new_columns(name, &self.tables[name].state.topic, columns)?;
        if let Some(publisher) = &mut self.table(name).publisher {
            publisher.announce(&cleaned_columns)?;
        }
        Ok(())
    }

    pub(super) fn apply_rules(
        &mut self,
        name: &str,
        lines: Vec<u8>,
        columns: &SourceColumns,
    ) -> cli::Result<Cleaned> {
        let job = self.job;
        let rules = self.rules(name);
        if rules.clean.is_empty() || lines.is_empty() {
            return Ok(Cleaned { lines, rejects: Vec::new() });
        }

        let key_prefix = self.key_prefix(name);
        let Some(table) = self.tables.get_mut(name) else { return Ok(Cleaned::default()) };
        let (_, cleaner) = match &mut table.cleaner {
            Some(compiled) if compiled.0 == *columns => compiled,
            slot => {
                let mut cleaner = job.cleaner(rules, columns)?;
                if let Some(prefix) = &key_prefix {
                    self.seen_keys.give_to(prefix, &mut cleaner)?;
                }
                slot.insert((columns.clone(), cleaner))
            }
        };

        let cleaned = cleaner.clean(&lines)?;
        if let Some(prefix) = &key_prefix {
            self.seen_keys.take_from(prefix, cleaner);
        }
        for warning in cleaner.take_warnings() {
            cli::warn_once(format!("{name}: {}", warning.message), warning.hint.unwrap_or_default());
        }
        Ok(cleaned)
    }

    /// Makes `dedupe` start again and `hash` read its keys, since all rows are read again.
    pub(super) fn forget_keys(&mut self, name: &str) {
        self.table(name).cleaner = None;
        self.record_hash_keys(name);
        self.remove_stored_keys(name);
    }

    pub(super) fn remove_stored_keys(&mut self, name: &str) {
        if let Some(prefix) = self.key_prefix(name) {
            self.seen_keys.clear(&prefix);
        }
    }

    /// Returns the prefix of a table's stored keys; `None` for a source whose keys count only within one snapshot.
    fn key_prefix(&self, name: &str) -> Option<String> {
        match self.job.source {
            None => Some(format!("{name}/")),
            Some(source) if source.mode == Mode::Snapshot => None,
            Some(_) => Some(String::new()),
        }
    }

    pub(super) fn send(&mut self, name: &str, cleaned: Cleaned) -> cli::Result<()> {
        let Some(Table { state, publisher: Some(publisher), .. }) = self.tables.get_mut(name) else {
            return Ok(());
        };
        let (published_count, rejected_count) = publisher.publish(self.broker, cleaned)?;
        state.rejected += rejected_count;
        self.published_rows += published_count;
        self.rejected_rows += rejected_count;
        Ok(())
    }
}

//! Keeps the set of tables equal to those that the document selects in the database.

use std::collections::BTreeSet;

use capture_stream::{ColumnTrace, Decision, Entry, Problem, Selection, TableState, cleaned_columns, now_ms};
use cli::{Context, Error};
use database::capture::Followed;
use streaming_records::Relation;

use super::{Failure, Run, Table};
use crate::publisher::Publisher;

/// The positions of all tables are one message.
const MAX_TABLES: usize = 2000;
/// How long a dropped table is named by the health check, and keeps its topic.
const DROPPED_TABLE_RETENTION_MS: u64 = 7 * 86_400_000;

impl Run<'_> {
    fn settings(&self, name: &str) -> cli::Result<String> {
        let settings = serde_json::to_vec(&(self.rules(name), &self.stream.capture.prefix))
            .invalid("reading the rules")?;
        Ok(files::sha256_hex(&settings)[..16].to_owned())
    }

    fn new_table(&self, name: &str, state: TableState) -> cli::Result<Table> {
        Ok(Table { state, settings: self.settings(name)?, ..Table::default() })
    }

    /// Compares the document with the relations, and reports the entries that have begun to match nothing.
    pub(super) fn select(&mut self, relations: Vec<Relation>) {
        let (capture, tables) = (self.stream.capture, &self.reader.state.tables);
        let selection = self
            .source
            .select(relations, |relations| Selection::new(capture, relations, &self.state.hidden, tables));
        for Problem { message, fix, .. } in
            selection.unmatched.iter().filter(|entry| !self.selection.unmatched.contains(entry))
        {
            cli::warn_with_hint(message, fix.as_deref().unwrap_or_default());
        }
        self.state.hidden.clone_from(&selection.hidden);
        self.selection = selection;
    }

    /// Continues the tables of the state. `lost` is the reason why none can be continued.
    pub(super) fn restore_tables(&mut self, lost: Option<&str>) -> cli::Result<()> {
        for (name, state) in self.reader.state.tables.clone() {
            let (rules, mut table) =
                (self.rules(&name), Table { saved: Some(state.clone()), ..self.new_table(&name, state)? });
            let state = &mut table.state;
            // Without a log, a table has neither a bookmark nor a note that says why.
            let has_new_mode = if self.source.log.is_some() {
                state.bookmark.is_none() && state.notes.is_empty()
            } else {
                state.bookmark.is_some()
            };
            // The log may still have changes of a table that is gone.
            let is_selected = match self.selection.tables.get(&name) {
                None | Some(Decision::Missing(_)) => self.stream.capture.may_include(&name),
                Some(decision) => matches!(decision, Decision::Publish(_)),
            };
            let has_changed = state.settings != table.settings
                || has_new_mode
                || !is_selected
                || ColumnTrace::check(rules, &state.columns, &state.columns).is_err();
            state.stale = state
                .stale
                .take()
                .or(lost.or(has_changed.then_some("the document has changed")).map(str::to_owned));
            let partial = state
                .partial
                .take()
                .filter(|partial| partial.settings == table.settings && is_selected && lost.is_none());
            let resumable = state.bookmark.clone().zip(self.state.positions.get(&state.topic));
            if let Some((bookmark, position)) = resumable.filter(|_| state.stale.is_none()) {
                table.publisher = Some(Publisher::new(
                    &state.topic,
                    &cleaned_columns(&rules.clean, &state.columns)?,
                    position.next(),
                ));
                self.followed.insert(
                    name.clone(),
                    Followed { selection: rules.columns.clone(), bookmark, ..Followed::default() },
                );
            }
            self.tables.insert(name.clone(), table);
            partial.map_or(Ok(()), |partial| self.restore_snapshot(&name, partial))?;
        }
        self.restore_topics()
    }

    /// Recreates deleted topics. A sink that has missed messages requests a snapshot.
    fn restore_topics(&mut self) -> cli::Result<()> {
        let existing: BTreeSet<_> = self
            .stream
            .cluster
            .topics()
            .context("listing the topics")?
            .into_iter()
            .map(|topic| topic.name)
            .collect();
        let missing: Vec<_> = self
            .followed
            .keys()
            .filter(|name| !existing.contains(&self.tables[*name].state.topic))
            .cloned()
            .collect();
        for name in missing {
            self.stream
                .create_table_topic(&self.tables[&name].state.topic)
                .or_else(|error| self.fail_table(&name, error))?;
        }
        Ok(())
    }

    pub(super) fn check_catalog(&mut self) -> Result<(), Failure> {
        let relations = self.source.check_catalog(&mut self.followed)?;
        self.select(relations);
        let reason = self.source.log.as_mut().map(|log| log.find_standstill()).transpose()?.flatten();
        let since_ms = self.state.standstill.as_ref().map_or_else(now_ms, |(since_ms, _)| *since_ms);
        self.state.standstill = reason.map(|reason| (since_ms, reason));
        let existing: BTreeSet<_> = self.selection.selected().cloned().collect();
        if existing.len() > MAX_TABLES {
            let reason = format!("{} tables are selected, more than {MAX_TABLES}", existing.len());
            return Err(Error::invalid(&self.source.context, reason)
                .hint("divide them among several captures")
                .into());
        }
        self.publish_changes()?;
        let is_new = !self.tables.is_empty();
        for (name, decision) in self.selection.tables.clone() {
            let Some(table) = self.tables.get(&name) else {
                if !matches!(decision, Decision::LeaveOut(_)) {
                    let state =
                        TableState { stale: Some("it is new".to_owned()), is_new, ..TableState::default() };
                    self.tables.insert(name.clone(), self.new_table(&name, state)?);
                }
                continue;
            };
            let settings = self.settings(&name)?;
            if table.settings != settings || matches!(decision, Decision::Withhold(_)) {
                self.suspend(&name);
                self.tables.entry(name).or_default().settings = settings;
            }
        }
        let mut absent = Vec::new();
        for (name, Table { state, .. }) in &mut self.tables {
            if !existing.contains(name) {
                absent.push(name.clone());
            } else if state.dropped_at_ms.take().is_some() {
                (state.problem, state.stale) = (None, Some("it was created again".to_owned()));
            }
        }
        absent.iter().try_for_each(|name| self.retire(name))?;
        if self.tables.is_empty() {
            return Err(Error::invalid(&self.source.context, "`tables` selects no table")
                .hint("db-extract --describe tables lists them")
                .into());
        }
        Ok(self.restore_topics()?)
    }

    /// Handles a table that is gone, or no longer selected.
    fn retire(&mut self, name: &str) -> Result<(), Failure> {
        let (capture, decision) = (self.stream.capture, self.selection.tables.get(name).cloned());
        let state = self.suspend(name);
        let age_ms = now_ms().saturating_sub(*state.dropped_at_ms.get_or_insert_with(now_ms));
        if let Some(Decision::Missing(problem)) = decision {
            self.stop_table(name, problem);
        } else if decision.is_none()
            && capture.may_include(name)
            && !state.topic.is_empty()
            && age_ms < DROPPED_TABLE_RETENTION_MS
        {
            state.problem = None;
        } else {
            if let Some(Err(error)) = self.source.log.as_mut().map(|log| log.release(name)) {
                cli::warn(format!("{name} stays in the publication: {error}"));
            }
            self.state.positions.remove(&self.tables.remove(name).unwrap_or_default().state.topic);
            self.writer.put(&Entry::Table(name.to_owned(), None))?;
        }
        Ok(())
    }
}

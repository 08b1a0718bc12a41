//! Keeps the set of tables equal to those that the document selects in the database.

use std::collections::BTreeSet;

use capture_stream::{Decision, Entry, Phase, Problem, Selection, TableState, now_ms};
use cleaner::ColumnTrace;
use cli::{Context, Error};
use database::capture::Followed;
use streaming_records::{Bookmark, Relation};

use super::{Failure, Run, Table};

/// The positions of all tables are one message.
pub(super) const MAX_TABLES: usize = 2000;
/// How long a dropped table is named by the health check, and keeps its topic.
const DROPPED_TABLE_RETENTION_MS: u64 = 7 * 86_400_000;
const CHANGED_DOCUMENT: &str = "the document has changed";

impl Run<'_> {
    fn settings(&self, name: &str) -> cli::Result<String> {
        let settings =
            serde_json::to_vec(&(self.rules(name), &self.job.capture.prefix)).invalid("reading the rules")?;
        Ok(files::sha256_hex(&settings)[..16].to_owned())
    }

    pub(super) fn new_table(&self, name: &str, state: TableState) -> cli::Result<Table> {
        Ok(Table { state, settings: self.settings(name)?, ..Table::default() })
    }

    /// Compares the document with the relations, and reports the entries that have begun to match nothing.
    fn select(&mut self, relations: Vec<Relation>) {
        let capture = self.job.capture;
        let tables = &self.broker.state().tables;
        let selection = self
            .source
            .select(relations, |relations| Selection::new(capture, relations, &self.state.hidden, tables));

        for entry in selection.unmatched.iter().filter(|entry| !self.selection.unmatched.contains(entry)) {
            let Problem { message, fix, .. } = entry;
            cli::warn_with_hint(message, fix.as_deref().unwrap_or_default());
        }

        self.state.hidden.clone_from(&selection.hidden);
        self.selection = selection;
    }

    /// Continues the tables of a capture's state. `lost` is the reason why none can be continued.
    pub(super) fn open_tables(&mut self, lost: Option<&str>) -> cli::Result<()> {
        self.select(self.source.relations().context(&self.source.context)?);
        for (name, state) in self.broker.state().tables.clone() {
            let table = Table { saved: Some(state.clone()), ..self.new_table(&name, state)? };
            self.tables.insert(name.clone(), table);
            self.restore_table(&name, lost)?;
        }
        self.restore_topics()
    }

    pub(super) fn restore_table(&mut self, name: &str, lost: Option<&str>) -> cli::Result<()> {
        let Table { state, settings, .. } = &self.tables[name];
        match state.phase.clone() {
            Phase::Copying { reason, partial, .. } => {
                let may_continue = lost.is_none() && self.is_selected(name);
                let is_restored = match partial {
                    Some(partial) if may_continue && partial.settings == *settings => {
                        self.restore_snapshot(name, *partial)?
                    }
                    _ => false,
                };
                if !is_restored {
                    self.require_snapshot(name, &reason)?;
                }
            }
            Phase::Following(bookmark) => match lost.or_else(|| self.find_edit(name)) {
                Some(reason) => self.require_snapshot(name, reason)?,
                None => self.follow_again(name, *bookmark)?,
            },
            Phase::Copied | Phase::Polling { .. } => {
                if let Some(reason) = lost.or_else(|| self.find_edit(name)) {
                    self.require_snapshot(name, reason)?;
                }
            }
            Phase::New { .. }
            | Phase::NeedsSnapshot { .. }
            | Phase::Stopped { .. }
            | Phase::Dropped { .. } => {}
        }

        Ok(())
    }

    /// The log may still have changes of a table that is gone.
    fn is_selected(&self, name: &str) -> bool {
        match self.selection.tables.get(name) {
            None | Some(Decision::Missing(_)) => self.job.capture.may_include(name),
            Some(decision) => matches!(decision, Decision::Publish(_)),
        }
    }

    /// Returns a reason for a snapshot if the document asks for other rows than were published. The rules of a source
    /// apply to its next rows, and its checkpoint knows its other settings.
    fn find_edit(&self, name: &str) -> Option<&'static str> {
        if self.one_table.is_some() {
            return None;
        }

        let Table { state, settings, .. } = &self.tables[name];
        let is_followed = state.phase.bookmark().is_some();

        // A table that the log cannot follow has a note that says why.
        let has_new_mode =
            if self.source.log.is_some() { !is_followed && state.notes.is_empty() } else { is_followed };
        let has_changed = state.settings != *settings
            || has_new_mode
            || !self.is_selected(name)
            || ColumnTrace::check(self.rules(name), &state.columns, &state.columns).is_err();
        if has_changed { Some(CHANGED_DOCUMENT) } else { None }
    }

    fn follow_again(&mut self, name: &str, bookmark: Bookmark) -> cli::Result<()> {
        let state = &self.tables[name].state;
        let Some(position) = self.state.positions.get(&state.topic) else {
            return self.require_snapshot(name, "the position in its topic is lost");
        };

        // A request is also the way on for a source whose next change cannot be published.
        if self.one_table.is_some() && self.request(name) != state.request {
            return self.require_snapshot(name, "on request");
        }

        let publisher = self.new_publisher(name, &state.topic, &state.columns, position.next())?;
        self.table(name).publisher = Some(publisher);
        self.follow(name, bookmark);
        Ok(())
    }

    /// Has the log give a table's changes from a bookmark on.
    pub(super) fn follow(&mut self, name: &str, bookmark: Bookmark) {
        let selection = self.rules(name).columns.clone();
        self.followed.insert(name.to_owned(), Followed { selection, bookmark, ..Followed::default() });
    }

    /// Recreates deleted topics. A sink that has missed messages requests a snapshot.
    fn restore_topics(&mut self) -> cli::Result<()> {
        let existing = self.broker.topic_names()?;
        let is_missing = |name: &&String| !existing.contains(&self.tables[*name].state.topic);
        let missing: Vec<_> = self.followed.keys().filter(is_missing).cloned().collect();
        for name in missing {
            if let Err(error) = self.broker.create_topic(&self.tables[&name].state.topic) {
                self.fail_table(&name, error)?;
            }
        }
        Ok(())
    }

    /// Returns the number of tables that have a position.
    pub(super) fn published_count(&self) -> usize {
        self.tables
            .values()
            .filter(|table| !table.state.topic.is_empty() && !table.state.is_left_over)
            .count()
    }

    pub(super) fn check_catalog(&mut self) -> Result<(), Failure> {
        self.check_hash_keys()?;
        if self.one_table.is_some() && self.source.log.is_none() {
            return Ok(());
        }

        let relations = self.source.check_catalog(&mut self.followed)?;
        self.check_standstill()?;
        if self.one_table.is_some() {
            return Ok(self.publish_changes()?);
        }

        self.select(relations);
        let existing: BTreeSet<_> = self.selection.selected().cloned().collect();
        if self.tables.is_empty() && existing.len() > MAX_TABLES {
            let reason = format!("{} tables are selected, more than {MAX_TABLES}", existing.len());
            return Err(Error::invalid(&self.source.context, reason)
                .hint("divide them among several captures")
                .into());
        }

        self.publish_changes()?;
        self.apply_decisions()?;

        for name in self.tables.keys().cloned().collect::<Vec<_>>() {
            let state = &mut self.table(&name).state;
            if !existing.contains(&name) {
                self.retire(&name)?;
            } else if state.phase.is_dropped() {
                let reason = if state.is_left_over { CHANGED_DOCUMENT } else { "it was created again" };
                state.phase = Phase::NeedsSnapshot { reason: reason.to_owned() };
                state.is_left_over = false;
            }
        }

        if self.tables.values().all(|table| table.state.is_left_over) {
            return Err(Error::invalid(&self.source.context, "`tables` selects no table")
                .hint("db-extract --describe tables lists them")
                .into());
        }
        Ok(self.restore_topics()?)
    }

    fn check_standstill(&mut self) -> database::Result<()> {
        let Some(log) = &mut self.source.log else {
            self.state.standstill = None;
            return Ok(());
        };
        let since_ms = self.state.standstill.as_ref().map_or_else(now_ms, |(since_ms, _)| *since_ms);
        self.state.standstill = log.find_standstill()?.map(|reason| (since_ms, reason));
        Ok(())
    }

    /// Adds the tables that have appeared, and suspends those that the selection decides otherwise now.
    fn apply_decisions(&mut self) -> cli::Result<()> {
        let is_first_run = self.tables.is_empty();
        for (name, decision) in self.selection.tables.clone() {
            if let Some(table) = self.tables.get(&name) {
                let settings = self.settings(&name)?;
                if table.settings != settings || matches!(decision, Decision::Withhold(_)) {
                    self.require_snapshot(&name, CHANGED_DOCUMENT)?;
                    self.table(&name).settings = settings;
                }
            } else if !matches!(decision, Decision::LeaveOut(_)) {
                let phase = if is_first_run {
                    Phase::NeedsSnapshot { reason: "it is new".to_owned() }
                } else {
                    Phase::New { problem: None }
                };
                // A request for an earlier table of this name approves nothing.
                let state = TableState { phase, request: self.request(&name), ..TableState::default() };
                let table = self.new_table(&name, state)?;
                self.tables.insert(name, table);
            }
        }

        Ok(())
    }

    /// Handles a table that is gone, or no longer selected.
    fn retire(&mut self, name: &str) -> cli::Result<()> {
        let phase = self.suspend(name);
        let at_ms = if let Phase::Dropped { at_ms, .. } = phase { *at_ms } else { now_ms() };
        *phase = Phase::Dropped { at_ms, problem: phase.problem().cloned() };

        let topic = self.tables[name].state.topic.clone();
        let is_remembered = self.job.capture.may_include(name)
            && !topic.is_empty()
            && now_ms().saturating_sub(at_ms) < DROPPED_TABLE_RETENTION_MS;
        let decision = self.selection.tables.get(name).cloned();
        match decision {
            Some(Decision::Missing(problem)) => return self.stop_table(name, problem),
            None if is_remembered => {
                self.table(name).state.phase = Phase::Dropped { at_ms, problem: None };
                return Ok(());
            }
            _ => {}
        }

        if !self.tables[name].state.is_left_over
            && let Some(Err(error)) = self.source.log.as_mut().map(|log| log.release(name))
        {
            cli::warn(format!("{name} stays in the publication: {error}"));
        }

        self.state.positions.remove(&topic);

        let is_deselected = decision.is_some() || !self.job.capture.may_include(name);
        if is_deselected && self.broker.topic_names()?.contains(&topic) {
            let table = self.table(name);
            table.publisher = None;
            table.state.is_left_over = true;
            table.state.phase = Phase::Dropped { at_ms, problem: None };
            return Ok(());
        }

        self.tables.remove(name);
        self.broker.put(&Entry::Table(name.to_owned(), None))
    }
}

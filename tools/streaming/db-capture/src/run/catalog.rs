//! Keeps the set of tables equal to those that the document selects in the database.

use std::collections::BTreeSet;

use capture_stream::{Decision, Entry, Phase, Selection, TableState, now_ms};
use cleaner::ColumnTrace;
use cli::{Context, Error};
use database::capture::Followed;
use streaming_records::{Bookmark, Relation};

use super::{Failure, Run, Table};

/// The limit of tables in a capture, since the positions of all of them must fit into one message.
pub(super) const MAX_TABLES: usize = 2000;
/// How long a dropped table is named by the health check, and keeps its topic.
const DROPPED_TABLE_RETENTION_MS: u64 = 7 * 86_400_000;
const CHANGED_DOCUMENT: &str = "the document has changed";

impl Run<'_> {
    /// Returns a hash of the document's settings for a table.
    fn settings(&self, name: &str) -> cli::Result<String> {
        let settings = (self.rules(name), &self.job.capture.prefix);
        let json = serde_json::to_vec(&settings).invalid("reading the rules")?;
        Ok(files::sha256_hex(&json)[..16].to_owned())
    }

    pub(super) fn new_table(&self, name: &str, state: TableState) -> cli::Result<Table> {
        let settings = self.settings(name)?;
        Ok(Table { state, settings, ..Table::default() })
    }

    /// Compares the document with the relations, and reports the entries that have begun to match nothing.
    fn select(&mut self, relations: Vec<Relation>) {
        let capture = self.job.capture;
        let tables = &self.broker.state().tables;
        let selection = self
            .source
            .select(relations, |relations| Selection::new(capture, relations, &self.state.hidden, tables));

        for problem in &selection.unmatched {
            if !self.selection.unmatched.contains(problem) {
                cli::warn_with_hint(&problem.message, problem.fix.as_deref().unwrap_or_default());
            }
        }

        self.state.hidden.clone_from(&selection.hidden);
        self.selection = selection;
    }

    /// Continues the tables of a capture's state. `lost` is the reason why none can be continued.
    pub(super) fn open_tables(&mut self, lost: Option<&str>) -> cli::Result<()> {
        let relations = self.source.relations().context(&self.source.context)?;
        self.select(relations);

        // After the first run, a new table waits for approval, and a renamed one is recognized.
        if self.broker.state().tables.is_empty()
            && let Some(refusal) = &self.selection.refusal
        {
            return Err(refusal.to_error("selecting the tables"));
        }

        for (name, state) in self.broker.state().tables.clone() {
            let mut table = self.new_table(&name, state.clone())?;
            table.saved = Some(state);
            self.tables.insert(name.clone(), table);
            self.restore_table(&name, lost)?;
        }

        self.restore_topics()
    }

    /// Continues a table in its stored phase, or requires a snapshot if that is not possible.
    pub(super) fn restore_table(&mut self, name: &str, lost: Option<&str>) -> cli::Result<()> {
        let Table { state, settings, .. } = &self.tables[name];
        match state.phase.clone() {
            Phase::Copying { reason, partial, .. } => {
                let may_continue = lost.is_none() && self.is_selected(name);
                let mut is_restored = false;
                if may_continue
                    && let Some(partial) = partial
                    && partial.settings == *settings
                {
                    is_restored = self.restore_snapshot(name, *partial)?;
                }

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

    /// Whether the document selects a table. One that the database no longer has counts if its name is included, since
    /// the log may still have changes of it.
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
        let should_be_followed = self.source.log.is_some() && state.notes.is_empty();
        let needs_log = should_be_followed && !is_followed;
        let has_lost_log = is_followed && self.source.log.is_none();

        let has_changed = state.settings != *settings
            || needs_log
            || has_lost_log
            || !self.is_selected(name)
            || ColumnTrace::check(self.rules(name), &state.columns, &state.columns).is_err();
        if has_changed { Some(CHANGED_DOCUMENT) } else { None }
    }

    /// Continues a table that the last run has followed in the log.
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
            let topic = &self.tables[&name].state.topic;
            if let Err(error) = self.broker.create_topic(topic) {
                self.fail_table(&name, error)?;
            }
        }
        Ok(())
    }

    /// Whether one more of the tables may get a position.
    pub(super) fn has_room_for_topic(&self) -> bool {
        let has_position = |table: &&Table| !table.state.topic.is_empty() && !table.state.is_left_over;
        self.tables.len() <= MAX_TABLES || self.tables.values().filter(has_position).count() < MAX_TABLES
    }

    /// Reads the database's catalog, and adds, suspends and retires tables by it.
    pub(super) fn check_catalog(&mut self) -> Result<(), Failure> {
        self.check_hash_keys()?;
        if self.one_table.is_some() && self.source.log.is_none() {
            return Ok(());
        }

        let relations = self.source.check_catalog(&mut self.followed)?;
        self.check_standstill()?;
        if self.one_table.is_some() {
            self.publish_changes()?;
            return Ok(());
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

        let names: Vec<_> = self.tables.keys().cloned().collect();
        for name in names {
            if existing.contains(&name) {
                self.revive_if_dropped(&name);
            } else {
                self.retire(&name)?;
            }
        }

        if self.tables.values().all(|table| table.state.is_left_over) {
            return Err(Error::invalid(&self.source.context, "`tables` selects no table")
                .hint("db-extract --describe tables lists them")
                .into());
        }

        self.restore_topics()?;
        Ok(())
    }

    /// Gives a new snapshot to a table that was retired, and is selected again.
    fn revive_if_dropped(&mut self, name: &str) {
        let state = &mut self.table(name).state;
        if !state.phase.is_dropped() {
            return;
        }

        let reason = if state.is_left_over { CHANGED_DOCUMENT } else { "it was created again" };
        state.phase = Phase::NeedsSnapshot { reason: reason.to_owned() };
        state.is_left_over = false;
    }

    /// Stores why the log stands still, if it does, and the time at which that was first seen.
    fn check_standstill(&mut self) -> database::Result<()> {
        let Some(log) = &mut self.source.log else {
            self.state.standstill = None;
            return Ok(());
        };

        let since_ms = match &self.state.standstill {
            Some((since_ms, _)) => *since_ms,
            None => now_ms(),
        };
        let reason = log.find_standstill()?;
        self.state.standstill = reason.map(|reason| (since_ms, reason));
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
                self.add_table(name, is_first_run)?;
            }
        }

        Ok(())
    }

    fn add_table(&mut self, name: String, is_first_run: bool) -> cli::Result<()> {
        let phase = if is_first_run {
            Phase::NeedsSnapshot { reason: "it is new".to_owned() }
        } else {
            Phase::New { problem: None }
        };

        // A request for an earlier table of this name approves nothing.
        let state = TableState { phase, request: self.request(&name), ..TableState::default() };
        let table = self.new_table(&name, state)?;
        self.tables.insert(name, table);
        Ok(())
    }

    /// Handles a table that is gone, or no longer selected.
    fn retire(&mut self, name: &str) -> cli::Result<()> {
        let phase = self.suspend(name);
        let at_ms = if let Phase::Dropped { at_ms, .. } = phase { *at_ms } else { now_ms() };
        // The problem stays for now, so that `stop_table` does not report it again.
        *phase = Phase::Dropped { at_ms, problem: phase.problem().cloned() };

        let decision = self.selection.tables.get(name).cloned();
        if let Some(Decision::Missing(problem)) = decision {
            return self.stop_table(name, problem);
        }

        // A table that the database has dropped keeps its topic for a while.
        let topic = self.tables[name].state.topic.clone();
        let is_deselected = decision.is_some() || !self.job.capture.may_include(name);
        let is_recent = now_ms().saturating_sub(at_ms) < DROPPED_TABLE_RETENTION_MS;
        if !is_deselected && !topic.is_empty() && is_recent {
            self.table(name).state.phase = Phase::Dropped { at_ms, problem: None };
            return Ok(());
        }

        if !self.tables[name].state.is_left_over {
            self.release(name);
        }
        self.state.positions.remove(&topic);

        // A table that the document no longer has is left over for as long as its topic exists.
        if is_deselected {
            let topics = self.broker.topic_names()?;
            if topics.contains(&topic) {
                let table = self.table(name);
                table.publisher = None;
                table.state.is_left_over = true;
                table.state.phase = Phase::Dropped { at_ms, problem: None };
                return Ok(());
            }
        }

        self.tables.remove(name);
        self.remove_stored_keys(name);
        self.broker.put(&Entry::Table(name.to_owned(), None))
    }

    /// Takes a table out of the publication. A failure is only a warning.
    fn release(&mut self, name: &str) {
        let Some(log) = &mut self.source.log else { return };
        if let Err(error) = log.release(name) {
            cli::warn(format!("{name} stays in the publication: {error}"));
        }
    }
}

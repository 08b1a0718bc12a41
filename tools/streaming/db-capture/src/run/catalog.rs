//! Keeps the set of tables equal to those that the document selects in the database.

use std::collections::BTreeSet;

use capture_stream::{Entry, Problem, TableState, cleaned_columns, now_ms};
use cli::{Context, Error};
use database::capture::Followed;

use super::{Failure, Run, Table};
use crate::publisher::Publisher;

/// The positions of all tables are one message.
const MAX_TABLES: usize = 2000;
/// How long a dropped table is named by the health check, and keeps its topic.
const DROPPED_TABLE_RETENTION_MS: u64 = 7 * 86_400_000;

impl Run<'_> {
    fn new_table(&self, name: &str, state: TableState) -> cli::Result<Table> {
        let settings = serde_json::to_vec(&(self.rules(name), &self.stream.capture.prefix))
            .invalid("reading the rules")?;
        Ok(Table { state, settings: files::sha256_hex(&settings)[..16].to_owned(), ..Table::default() })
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
            let has_changed =
                state.settings != table.settings || has_new_mode || !self.stream.capture.includes(&name);
            state.stale = state
                .stale
                .take()
                .or(lost.or(has_changed.then_some("the document has changed")).map(str::to_owned));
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
            self.tables.insert(name, table);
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
        let capture = self.stream.capture;
        let mut existing: BTreeSet<_> = self.source.check_catalog(&mut self.followed)?.into_iter().collect();
        // Views are not listed.
        let views: Vec<_> = capture
            .named_tables()
            .filter(|name| !existing.contains(*name) && self.source.is_view(name, &existing))
            .cloned()
            .collect();
        existing.extend(views);
        existing.retain(|name| capture.includes(name));
        if existing.len() > MAX_TABLES {
            let reason = format!("{} tables are selected, more than {MAX_TABLES}", existing.len());
            return Err(Error::invalid(&self.source.context, reason)
                .hint("divide them among several captures")
                .into());
        }
        self.publish_changes()?;
        for name in existing.iter().chain(capture.named_tables()) {
            if !self.tables.contains_key(name) {
                let state = TableState { stale: Some("it is new".to_owned()), ..TableState::default() };
                self.tables.insert(name.clone(), self.new_table(name, state)?);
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
        let capture = self.stream.capture;
        let state = self.suspend(name);
        let age_ms = now_ms().saturating_sub(*state.dropped_at_ms.get_or_insert_with(now_ms));
        if capture.named_tables().any(|named| named == name) {
            let (message, fix) =
                ("the document names it, but the database has no such table", "correct `tables` or `rules`");
            self.stop_table(
                name,
                Problem { message: message.to_owned(), fix: Some(fix.to_owned()), transient_since_ms: None },
            );
        } else if capture.includes(name) && !state.topic.is_empty() && age_ms < DROPPED_TABLE_RETENTION_MS {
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

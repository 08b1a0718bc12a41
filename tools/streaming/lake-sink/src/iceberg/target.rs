//! An Iceberg table as the target of a `change_merge::Merger`.
//!
//! Nothing is visible before the commit, which also has the input's offsets. So no change is repeated, and only
//! versions from the source's log are worth storing.

use std::collections::HashMap;

use change_merge::{KeyError, KeyLookup, Line, State, Stored, Target, Version, Write};
use fault::FailureReason;
use lake::iceberg::{ChangeState, Error, Key, KeyWrite, Result, StoredKey, TableWriter};
use message::change::Position;
use records::RowError;

/// The writer of a table, with the state of its changes.
pub(super) struct TableTarget {
    pub(super) table: TableWriter,
    /// The state after the uncommitted changes, and a version as late as all that were written.
    progress: Option<(State, Version)>,
    /// The latest versions of the deleted keys that the waiting changes may precede.
    pub(super) relevant_deletions: Vec<String>,
    /// Whether the input has one order, so that no change from before a truncate can follow it.
    pub(super) is_ordered: bool,
    accepts_gaps: bool,
    /// The records that the merger has rejected, and the caller has not taken yet.
    pub(super) rejected: Vec<(Line, RowError)>,
}

fn damaged(error: impl std::fmt::Display) -> Error {
    FailureReason::invalid("unsupported", error.to_string()).into()
}

pub(super) fn parse_version(text: &str) -> Result<Version> {
    text.parse().map_err(|()| damaged(change_merge::StateError::Damaged))
}

/// Whether a commit may overwrite the `stored` state: it differs from `base`, the state that this writer has read, only
/// in its latest change.
fn may_replace(base: Option<&str>, stored: &str) -> bool {
    let base = base.map_or(Ok(State::default()), State::from_json);
    base.is_ok_and(|base| State::from_json(stored).is_ok_and(|stored| stored.is_equivalent(&base)))
}

impl TableTarget {
    pub(super) fn new(table: TableWriter, accepts_gaps: bool) -> Self {
        Self {
            table,
            progress: None,
            relevant_deletions: Vec::new(),
            is_ordered: true,
            accepts_gaps: accepts_gaps || cli::accepts_gaps(),
            rejected: Vec::new(),
        }
    }

    /// Returns the state and the latest version, and loads them from the table on first use.
    fn progress(&mut self) -> Result<&mut (State, Version)> {
        if let Some(progress) = self.progress.take() {
            return Ok(self.progress.insert(progress));
        }
        let latest = self.table.latest_version().map(parse_version).transpose()?;
        Ok(self.progress.insert((self.stored_state()?, latest.unwrap_or_default())))
    }

    fn stored_state(&self) -> Result<State> {
        if let Some(json) = self.table.change_state() {
            return State::from_json(json).map_err(damaged);
        }
        // A partition may still have to deliver its copy of a truncate that an earlier release has applied.
        let legacy = self
            .table
            .legacy_truncate()
            .and_then(|json| serde_json::from_str::<serde_json::Value>(json).ok());
        let position = legacy.and_then(|json| json["position"].as_str()?.parse::<Position>().ok());
        Ok(position.filter(Position::has_offset).as_ref().map_or_default(State::after_truncate))
    }

    /// Whether the table may have a row that is later than a truncate, but lacks the version that would tell.
    pub(super) fn may_lose_rows(&mut self, truncate: &Position) -> Result<bool> {
        let has_history = self.progress.is_some() || self.table.change_state().is_some();
        let is_latest = has_history && self.progress()?.1.is_all_truncated_by(truncate);
        Ok(!is_latest && self.table.has_unversioned_rows()?)
    }

    fn save_state(&mut self, state: &State) -> Result<()> {
        let progress = self.progress()?;
        progress.0.clone_from(state);
        let latest_version = progress.1.to_string();
        self.table.set_change_state(ChangeState { text: state.to_json(), latest_version, may_replace });
        Ok(())
    }

    /// Forgets the state after a commit, since another writer may change it.
    pub(super) fn after_commit(&mut self) {
        self.progress = None;
    }
}

impl Target for TableTarget {
    type Key = Key;
    type Error = Error;
    const IS_ATOMIC: bool = true;
    const CAN_CONFLICT: bool = false;

    fn read_state(&mut self) -> Result<State> {
        Ok(self.progress()?.0.clone())
    }

    fn fetch(&mut self, keys: &[Key], _base_keys: &[Key]) -> Result<HashMap<Key, Stored>> {
        let found = self
            .table
            .fetch(keys, |latest| self.relevant_deletions.iter().any(|relevant| relevant == latest))?;
        let parse = |(key, StoredKey { version, has_row })| {
            let version = version.as_deref().map(parse_version).transpose()?.unwrap_or_default();
            Ok((key, Stored { version, has_row }))
        };
        found.into_iter().map(parse).collect()
    }

    fn write(&mut self, writes: Vec<Write<Key>>, state: &State) -> Result<bool> {
        let latest = &mut self.progress()?.1;
        let convert = |Write { key, version, row, .. }: Write<Key>| {
            let version = if version.is_from_log() {
                latest.raise_to(&version);
                Some(version.to_string())
            } else {
                None
            };
            let (row, base) = row.map(|row| (row.json, row.base)).unzip();
            KeyWrite { key, version, row, base: base.flatten() }
        };
        let writes = writes.into_iter().map(convert).collect();
        self.table.write(writes)?;
        self.save_state(state).map(|()| true)
    }

    fn truncate(&mut self, position: &Position, state: &State) -> Result<()> {
        if self.progress()?.1.is_all_truncated_by(position) {
            self.table.reset();
        } else {
            let position = position.clone();
            self.table.truncate(move |version| {
                parse_version(version).is_ok_and(|version| version.is_truncated_by(&position))
            });
        }
        self.save_state(state)
    }

    fn reset(&mut self) -> Result<bool> {
        if self.is_ordered {
            self.table.reset();
            self.progress()?.1 = Version::default();
        }
        Ok(self.is_ordered)
    }

    fn reject(&mut self, line: &Line, error: RowError) -> Result<()> {
        self.rejected.push((line.clone(), error));
        Ok(())
    }

    fn check_gap(&mut self, reason: &str, hint: &str) -> Result<()> {
        if self.accepts_gaps {
            cli::warn(reason);
            return Ok(());
        }
        let hint = format!(
            "{hint}; to continue with the rows that the table has, use --accept-gap, or `accept_gaps: true` in the step"
        );
        Err(FailureReason::invalid("gap", reason).hint(hint).into())
    }

    fn warn(&mut self, message: &str, hint: &str) {
        cli::warn_with_hint(message, hint);
    }
}

impl KeyLookup for TableTarget {
    fn find_keys(
        &mut self,
        columns: &[String],
        identities: &[(&str, Option<&Key>)],
    ) -> Result<Vec<(String, Key)>> {
        let rows: Vec<_> = identities.iter().map(|(identity, _)| *identity).collect();
        let assumed =
            || identities.iter().filter_map(|(identity, key)| Some((*identity, (*key)?.clone()))).collect();
        let found = self.table.find_keys(columns, &rows)?.unwrap_or_else(assumed);
        Ok(found.into_iter().map(|(identity, key)| (identity.to_owned(), key)).collect())
    }

    fn refuse(&mut self, line: &Line, error: KeyError) -> Result<()> {
        let location = format!("{}: line {}", self.table.table().name(), line.number);
        if error.blocks_snapshot() && cli::skips_change(&location, &error, true) {
            return Ok(());
        }
        let advice = match &error.source_key[..] {
            [] => "make these columns unique at the source".to_owned(),
            key => format!("a new table needs --key {}", key.join(",")),
        };
        self.reject(line, RowError::whole_row(format!("{error}; {advice}")))
    }
}

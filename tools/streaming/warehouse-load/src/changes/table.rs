//! A warehouse table as the target of changes.
//!
//! The table `LEDGER_keys` has a row for each key that a change has touched: `key` is the table's name, a space
//! and the key as a JSON object. The row whose `key` is only the table's name holds the state.

use std::collections::{BTreeSet, HashMap};

use change_merge::{KeyError, KeyLookup, Line, State, StateError, Stored, Target, Version, Write};
use cli::Error;
use message::change::{Position, json_text};
use records::RowError;
use serde_json::{Value, json};

use super::sql::{COPIED, DELETE, GIVEN, Layout, MISSING, Notation, Statement, UPSERT};
use super::{Database, Failure, key_error, row_key};

/// The number of versions that a truncate reads at a time.
const PAGE_ROWS: usize = 20_000;

pub(super) struct Table<D> {
    pub(super) database: D,
    /// The stored text of the state; empty if there is none.
    state_text: String,
    /// The number of writes so far, which makes each text of the state a new one.
    revision: u64,
    /// An upper bound of the versions of all keys. A truncate that is later than this removes all rows, and so need not
    /// read their versions.
    latest: Version,
    has_written: bool,
}

impl<D: Database> Table<D> {
    pub(super) fn new(database: D) -> Self {
        Self {
            database,
            state_text: String::new(),
            revision: 0,
            latest: Version::default(),
            has_written: false,
        }
    }

    fn layout(&self) -> &Layout {
        self.database.layout()
    }

    pub(super) fn has_written(&self) -> bool {
        self.has_written
    }

    fn unreadable(&self, error: StateError) -> Failure {
        Error::invalid(format!("reading {}", self.layout().versions_name()), error).into()
    }

    fn has_result(&mut self, query: String) -> Result<bool, Failure> {
        Ok(!self.database.query(None, query)?.is_empty())
    }

    /// Whether the table was emptied or created again, while its versions say that it has rows.
    fn was_emptied(&mut self) -> Result<bool, Failure> {
        Ok(self.layout().columns.is_empty()
            || !self.has_result(self.layout().select_any_row())?
                && self.has_result(self.layout().select_any_live_version())?)
    }

    /// Runs statements and stores the state, unless another run has changed that.
    fn commit(
        &mut self,
        staged: Option<&[String]>,
        statements: Vec<Statement>,
        state: &State,
    ) -> Result<(), Failure> {
        self.revision += 1;
        let text =
            json!({"revision": self.revision, "latest": self.latest.to_string(), "state": state.to_json()});
        let layout = self.layout();
        let text = text.to_string();
        let statements =
            [vec![layout.check_state(&self.state_text)], statements, layout.write_state(&text).to_vec()];
        self.database.execute(staged, &statements.concat())?;
        self.state_text = text;
        self.has_written = true;
        Ok(())
    }

    /// Returns the staged rows of the keys that a truncate does not remove.
    fn keys_after(&mut self, position: &Position) -> Result<Vec<String>, Failure> {
        let mut staged = Vec::new();
        let mut last_key = String::new();
        loop {
            let rows = self.database.query(None, self.layout().select_version_page(&last_key, PAGE_ROWS))?;
            let is_last_page = rows.len() < PAGE_ROWS;
            for row in rows {
                let [key, version, action] = texts(row);
                let version: Version = version.parse().map_err(|()| self.unreadable(StateError::Damaged))?;
                if !version.is_truncated_by(position) {
                    let mut row = StagedRow::new(self.layout(), self.unprefixed(&key));
                    row.push_text("action", &action);
                    staged.push(row.finish());
                }
                last_key = key;
            }

            if is_last_page {
                return Ok(staged);
            }
        }
    }

    /// Removes `SCHEMA.TABLE` and the space after it from a stored key.
    fn unprefixed<'a>(&self, stored_key: &'a str) -> &'a str {
        let layout = self.layout();
        stored_key.get(layout.schema.len() + layout.table.len() + 2..).unwrap_or_default()
    }
}

impl<D: Database> Target for Table<D> {
    type Key = String;
    type Error = Failure;
    const IS_ATOMIC: bool = true;

    fn read_state(&mut self) -> Result<State, Failure> {
        let row = self.database.query(None, self.layout().select_state())?.pop();
        [self.state_text] = texts(row.unwrap_or_default());
        self.latest = Version::default();
        if self.state_text.is_empty() {
            return Ok(State::default());
        }

        let stored: Value = serde_json::from_str(&self.state_text).unwrap_or_default();
        let text = |name: &str| stored[name].as_str().unwrap_or_default();
        let state = State::from_json(text("state")).map_err(|error| self.unreadable(error))?;
        self.revision = stored["revision"].as_u64().unwrap_or_default();
        if self.was_emptied()? {
            self.commit(None, vec![self.layout().delete_all_versions()], &State::default())?;
            return Ok(State::default());
        }

        self.latest = text("latest").parse().map_err(|()| self.unreadable(StateError::Damaged))?;
        Ok(state)
    }

    fn fetch(&mut self, keys: &[String], _: &[String]) -> Result<HashMap<String, Stored>, Failure> {
        let staged: Vec<_> = keys.iter().map(|key| StagedRow::new(self.layout(), key).finish()).collect();
        let rows = self.database.query(Some(&staged), self.layout().select_versions())?;
        let stored = |row| {
            let [key, version, has_row] = texts(row);
            let version = if version.is_empty() { Ok(Version::default()) } else { version.parse() };
            let version = version.map_err(|()| self.unreadable(StateError::Damaged))?;
            Ok((self.unprefixed(&key).to_owned(), Stored { version, has_row: has_row == "1" }))
        };
        rows.into_iter().map(stored).collect()
    }

    fn write(&mut self, writes: Vec<Write<String>>, state: &State) -> Result<bool, Failure> {
        let mut staged = Vec::new();
        let mut flag_sets = BTreeSet::new();
        let mut upsert_count = 0;
        for Write { key, version, row, .. } in writes {
            self.latest.raise_to(&version);
            let mut staged_row = StagedRow::new(self.database.layout(), &key);
            staged_row.push_text("version", &version.to_string());
            staged_row.push_text("action", &if row.is_some() { UPSERT } else { DELETE }.to_string());

            if let Some(row) = row {
                staged_row.push_columns(&row.json);
                if let Some((base_key, columns)) = row.base.filter(|(base_key, _)| *base_key != key) {
                    staged_row.push_base(&base_key, &columns);
                }
                let flags = String::from_utf8_lossy(&staged_row.flags).into_owned();
                staged_row.push_text("flags", &flags);
                flag_sets.insert(flags);
                upsert_count += 1;
            }

            staged.push(staged_row.finish());
        }

        if !staged.is_empty() {
            self.commit(Some(&staged), self.layout().write(&flag_sets, upsert_count), state)?;
        }
        Ok(true)
    }

    fn truncate(&mut self, position: &Position, state: &State) -> Result<(), Failure> {
        let kept =
            if self.latest.is_all_truncated_by(position) { Vec::new() } else { self.keys_after(position)? };
        let staged = Some(&kept[..]).filter(|kept| !kept.is_empty());
        self.commit(staged, self.layout().truncate(staged.is_some()), state)
    }

    fn reject(&mut self, line: &Line, error: RowError) -> Result<(), Failure> {
        Ok(self.database.reject(line.number, &line.text, line.text.len() as u64, error)?)
    }

    fn check_gap(&mut self, reason: &str, hint: &str) -> Result<(), Failure> {
        Ok(cli::check_gap("applying changes", reason, hint)?)
    }

    fn warn(&mut self, message: &str, hint: &str) {
        cli::warn_with_hint(message, hint);
    }
}

impl<D: Database> KeyLookup for Table<D> {
    fn find_keys(
        &mut self,
        columns: &[String],
        identities: &[(&str, Option<&String>)],
    ) -> Result<Vec<(String, String)>, Failure> {
        let indices: Option<Vec<_>> = columns.iter().map(|name| self.layout().column_index(name)).collect();
        // If the table is missing or lacks one of the columns, the keys that the caller has supplied are assumed.
        let Some(indices) = indices.filter(|_| !self.layout().columns.is_empty()) else {
            let assumed =
                |(identity, key): &(&str, Option<&String>)| Some(((*identity).to_owned(), (*key)?.clone()));
            return Ok(identities.iter().filter_map(assumed).collect());
        };

        let stage = |(identity, _): &(&str, _)| StagedRow::new(self.layout(), identity).finish();
        let staged: Vec<_> = identities.iter().map(stage).collect();
        let rows = self.database.query(Some(&staged), self.layout().select_keys(&indices))?;
        let layout = self.layout();
        let field = |(index, text): (usize, &Option<String>)| {
            let column = &layout.columns[index];
            let text = text.as_deref()?;
            let value = match column.notation {
                Notation::Bare => text.to_owned(),
                Notation::Timestamp => {
                    Value::from(text.replacen(' ', "T", 1).replace("+00", "Z")).to_string()
                }
                Notation::Text => Value::from(text).to_string(),
            };
            Some(format!("{}:{value}", Value::from(&*column.name)))
        };

        let found = |row: Vec<Option<String>>| {
            let (identity, values) = row.split_first()?;
            let fields = layout.key_indices().zip(values).map(field).collect::<Option<Vec<_>>>()?;
            let key = row_key(layout, [Some(&format!("{{{}}}", fields.join(","))), None]).ok()?;
            Some((self.unprefixed(identity.as_deref()?).to_owned(), key))
        };
        Ok(rows.into_iter().filter_map(found).collect())
    }

    fn refuse(&mut self, line: &Line, error: KeyError) -> Result<(), Failure> {
        let context = format!("{}: line {}", self.layout().context, line.number);
        if error.blocks_snapshot() && cli::skips_change(&context, &error, true) {
            return Ok(());
        }
        Err(key_error(context, &error).into())
    }
}

/// Returns the first values of a row, with null as empty text.
fn texts<const N: usize>(row: Vec<Option<String>>) -> [String; N] {
    let mut values = row.into_iter();
    std::array::from_fn(|_| values.next().flatten().unwrap_or_default())
}

/// A row of the staging table as a JSON object that is being written.
struct StagedRow<'a> {
    layout: &'a Layout,
    json: String,
    flags: Vec<u8>,
}

impl<'a> StagedRow<'a> {
    /// Starts a row with its key.
    fn new(layout: &'a Layout, key: &str) -> Self {
        let json = format!("{{\"key\":{}", Value::from(format!("{} {key}", layout.table_name())));
        let mut row = Self { layout, json, flags: vec![MISSING; layout.columns.len()] };
        row.push_columns(key);
        row
    }

    fn push_text(&mut self, name: &str, text: &str) {
        self.json += &format!(",\"{name}\":{}", Value::from(text));
    }

    /// Adds the fields of a JSON object, except for generated columns and those that the row has already.
    fn push_columns(&mut self, object: &str) {
        let _ = ndjson::for_each_field(object.as_bytes(), |name, value| {
            if let Some(index) =
                self.layout.column_index(&name.decode()).filter(|index| self.flags[*index] == MISSING)
            {
                self.flags[index] = GIVEN;
                self.json.extend([",\"c", &index.to_string(), "\":", json_text(value)]);
            }
        });
    }

    fn push_base(&mut self, key: &str, columns: &[String]) {
        let _ = ndjson::for_each_field(key.as_bytes(), |name, value| {
            if let Some(index) = self.layout.key_index(&name.decode()) {
                self.json += &format!(",\"b{index}\":{}", json_text(value));
            }
        });
        for index in columns.iter().filter_map(|name| self.layout.column_index(name)) {
            if self.flags[index] == MISSING {
                self.flags[index] = COPIED;
            }
        }
    }

    fn finish(self) -> String {
        self.json + "}"
    }
}

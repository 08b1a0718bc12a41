//! Keeps hidden values private while a table changes: new columns wait for approval, and a new hash key is noticed.

use capture_stream::{Entry, WaitingColumns};
use cleaner::ColumnTrace;
use cli::Error;
use pipeline::NewTables;
use streaming_records::SourceColumns;

use super::Run;

impl Run<'_> {
    /// Whether new columns need approval. With a list of `columns`, new ones are never read.
    fn guards_columns(&self, name: &str) -> bool {
        let rules = self.rules(name);
        self.job.capture.on_new_table == NewTables::Approve
            && rules.hides_anything()
            && rules.columns.is_empty()
    }

    /// Returns those of a table's columns that only a person may publish.
    pub(super) fn unapproved_columns(&self, name: &str, columns: &SourceColumns) -> Vec<String> {
        let state = &self.tables[name].state;
        let is_first_read = state.approved_columns.is_empty() && state.columns.columns.is_empty();
        if is_first_read || !self.guards_columns(name) {
            return Vec::new();
        }

        let is_known = |column: &str| {
            state.columns.type_of(column).is_some()
                || state.approved_columns.iter().any(|known| known == column)
        };
        let public = ColumnTrace::new(&self.rules(name).clean, columns).public_columns();
        public.into_iter().filter(|column| !is_known(column)).map(str::to_owned).collect()
    }

    /// Fails if some columns wait for approval. Otherwise records them all as approved.
    pub(super) fn approve_columns(&mut self, name: &str, columns: &SourceColumns) -> cli::Result<()> {
        let unapproved = self.unapproved_columns(name, columns);
        let request = self.request(name);
        let waiting = self.broker.state().waiting.get(name).cloned();

        if !unapproved.is_empty() {
            match &waiting {
                Some(shown) if unapproved.iter().all(|column| shown.names.contains(column)) => {
                    if shown.request == request {
                        return Err(self.approval_error(name, &unapproved));
                    }
                }
                _ => {
                    // A source commits nothing after an error.
                    let columns = WaitingColumns { names: unapproved.clone(), request };
                    self.broker.put_at_once(&Entry::Waiting(name.to_owned(), Some(columns)))?;
                    return Err(self.approval_error(name, &unapproved));
                }
            }
        }

        if waiting.is_some() {
            self.broker.put(&Entry::Waiting(name.to_owned(), None))?;
        }

        let approved =
            if self.guards_columns(name) { columns.names().cloned().collect() } else { Vec::new() };
        self.table(name).state.approved_columns = approved;
        Ok(())
    }

    fn approval_error(&self, name: &str, columns: &[String]) -> Error {
        let reason =
            format!("its rules hide something, so new columns wait for approval: {}", columns.join(", "));
        Error::invalid("applying its rules", reason).hint(format!(
            "give them a rule, or list the `columns` to read; or publish them: {}",
            self.job.resnapshot_command(name)
        ))
    }

    /// Notes the keys with which all rows of a table are hashed from now on.
    pub(super) fn record_hash_keys(&mut self, name: &str) {
        self.table(name).state.hash_keys = self.job.hash_key_digest(self.rules(name));
    }

    /// Has each table copied again whose rows were hashed with other keys: one value would have two hashes.
    pub(super) fn check_hash_keys(&mut self) -> cli::Result<()> {
        for name in self.tables.keys().cloned().collect::<Vec<_>>() {
            let Some(current) = self.job.hash_key_digest(self.rules(&name)) else { continue };
            let recorded = self.table(&name).state.hash_keys.get_or_insert_with(|| current.clone());
            if *recorded != current {
                self.require_snapshot(&name, "the key of its hashes has changed")?;
            }
        }
        Ok(())
    }
}

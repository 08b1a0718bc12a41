//! Continues from the checkpoint of a reader that followed one table, and had no bookmark.

use streaming_records::{Bookmark, Checkpoint, LogPosition};

use super::Binlog;
use crate::mysql::definition::Definition;
use crate::mysql::table;
use crate::{ReadOptions, Result, column_types};

impl Binlog {
    pub(super) fn adopt_table(
        &mut self,
        checkpoint: &Checkpoint,
        stored: &LogPosition,
        options: &ReadOptions,
    ) -> Result<Bookmark> {
        self.router.names.add(&options.table, &self.server, &mut self.log)?;
        let [schema, table] = self.router.names.logged(&options.table);
        let connection = &mut self.log.connection;

        // The first releases stored neither the definition nor the key. The log's reader finds the definition.
        let definition = match &stored.definition {
            Some(stored) => Definition::from_stored(stored),
            None => Definition::new(&table::find_columns(connection, schema, table)?),
        };
        let key = match &checkpoint.key {
            Some(key) => key.clone(),
            None => table::unique_key(connection, schema, table)?,
        };

        let (known, unknown): (Vec<_>, Vec<_>) = checkpoint
            .columns
            .iter()
            .map(|signature| {
                (signature, definition.known_columns().find(|column| column.signature() == *signature))
            })
            .partition(|(_, column)| column.is_some());
        let known = known.into_iter().filter_map(|(_, column)| Some(column?.sink_column()));
        let mut columns = column_types::describe(known, &key);

        // No row can have such a column any more, so the next change makes the table stale.
        columns
            .columns
            .extend(unknown.into_iter().map(|(signature, _)| (signature.clone(), "json".to_owned())));

        let snapshot = LogPosition { definition: stored.definition.clone(), ..LogPosition::default() };
        Ok(Bookmark { columns, snapshot, ..Bookmark::default() })
    }
}

//! Renders the processor that reads a source's table.

use nifi::{Processor, Schedule, component_type};
use pipeline::Source;

use super::{ROWS_PER_FLOW_FILE, collations, has_dedupe, new_processor};
use crate::connection::DatabaseKind;

/// The name of the processor that reads marked snapshots. Its type also takes input, so only this shows it as a reader.
pub(crate) const SNAPSHOT_READER: &str = "Read a snapshot";

/// A table, and the services with which NiFi reads it.
pub(super) struct Table<'a> {
    pub(super) source: &'a Source,
    pub(super) kind: DatabaseKind,
    pub(super) pool_id: &'a str,
    pub(super) record_writer_id: &'a str,
    /// Whether its messages have their schema in a header.
    pub(super) has_schema: bool,
    /// Whether that schema names the collations.
    pub(super) has_collations: bool,
}

impl Table<'_> {
    /// Returns a processor that writes one `FlowFile` for each complete reading of the table, also if it has no rows.
    pub(super) fn snapshot_reader(&self) -> Result<Processor<'static>, String> {
        let columns = self.columns()?.unwrap_or_else(|| "*".to_owned());
        let mut properties = self.common_properties();
        properties.push(("SQL Query", format!("SELECT {columns} FROM {}", self.name()?)));

        // Without input, a failure has no `FlowFile`, and only leaves a bulletin.
        Ok(Processor {
            auto_terminated: &["failure"],
            ..self.scheduled(new_processor(&component_type::EXECUTE_SQL_RECORD, SNAPSHOT_READER, properties))
        })
    }

    /// Returns a processor that reads the rows after its cursor, or all rows if the source has none.
    pub(super) fn row_reader(&self) -> Result<Processor<'static>, String> {
        // With 0, NiFi puts all rows into one `FlowFile`.
        let max_rows = if has_dedupe(self.source) { 0 } else { ROWS_PER_FLOW_FILE };

        let mut properties = self.common_properties();
        properties.push(("Database Type", self.kind.nifi_name().to_owned()));
        properties.push(("Table Name", self.name()?));
        properties.push(("Max Rows Per FlowFile", max_rows.to_string()));
        if let Some(columns) = self.columns()? {
            properties.push(("Columns to Return", columns));
        }
        if let Some(first_column) = self.source.cursor.first() {
            let column = self.kind.quote_identifier(first_column)?;
            properties.push(("Additional WHERE Clause", self.cursor_clause(&column)?));
            properties.push(("Maximum-value Columns", column));
        }

        Ok(self.scheduled(new_processor(&component_type::QUERY_DATABASE_TABLE_RECORD, "Read", properties)))
    }

    fn scheduled(&self, processor: Processor<'static>) -> Processor<'static> {
        Processor {
            schedule: Schedule::Every(self.source.poll_interval().ms),
            primary_node_only: true,
            ..processor
        }
    }

    fn common_properties(&self) -> Vec<(&'static str, String)> {
        let mut properties = vec![
            ("Database Connection Pooling Service", self.pool_id.to_owned()),
            ("Record Writer", self.record_writer_id.to_owned()),
            ("Fetch Size", ROWS_PER_FLOW_FILE.to_string()),
            ("Use Avro Logical Types", "true".to_owned()),
        ];
        if self.has_schema {
            // For a number without declared digits, the schema would otherwise have none after the point.
            properties.push(("Default Decimal Precision", "38".to_owned()));
            properties.push(("Default Decimal Scale", "18".to_owned()));
        }

        if self.kind == DatabaseKind::Postgres {
            // With auto-commit, the PostgreSQL driver holds the whole table in memory.
            properties.push(("Set Auto Commit", "false".to_owned()));
        }
        properties
    }

    fn cursor_clause(&self, first_column: &str) -> Result<String, String> {
        // NiFi continues strictly after the last value, so it waits out the overlap instead of reading it again.
        let condition = match self.source.overlap.ms {
            0 => format!("{first_column} IS NOT NULL"),
            overlap_ms => self.kind.older_than(first_column, overlap_ms),
        };

        // The processor has no setting for the order. But it ends its query with `(CLAUSE)`, so the clause closes that
        // parenthesis itself, and leaves the last one of its `ORDER BY` open.
        let order = self.quote_all(&self.source.cursor)?.join("), (");
        Ok(format!("{condition}) ORDER BY ({order}"))
    }

    fn name(&self) -> Result<String, String> {
        match self.source.table.split_once('.') {
            Some((schema, table)) if self.kind != DatabaseKind::Sqlite => {
                Ok(self.quote_all(&[schema, table])?.join("."))
            }
            _ => self.kind.quote_identifier(&self.source.table),
        }
    }

    /// Returns the list of the columns that are read; `None` for just those of the table.
    fn columns(&self) -> Result<Option<String>, String> {
        let mut columns = self.quote_all(&self.source.columns)?;
        if self.has_collations {
            let table = self.name()?;
            if columns.is_empty() {
                columns.push(format!("{table}.*"));
            }
            columns.insert(0, collations::column(self.kind, self.source, &table));
        }

        Ok(if columns.is_empty() { None } else { Some(columns.join(",")) })
    }

    fn quote_all(&self, names: &[impl AsRef<str>]) -> Result<Vec<String>, String> {
        names.iter().map(|name| self.kind.quote_identifier(name.as_ref())).collect()
    }
}

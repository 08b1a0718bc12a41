//! Makes values fit their columns, and warns about those that change.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use lake::{Schema, SourceTypes, Tolerance};
use message::change::json_text;
use pipeline::PartitionSource;
use streaming_records::SourceColumns;

use crate::job::Job;

/// Rewrites rows that do not fit their table.
pub(crate) struct RowFitter {
    tolerance: Tolerance,
    /// Whether a value may change, because the original row is kept elsewhere.
    pub(crate) may_substitute: bool,
    /// The warnings so far, each of which is printed once.
    warnings: RefCell<BTreeSet<String>>,
    /// The column and the description of the last value that needed a substitute.
    pub(crate) last_substitute: Cell<Option<(String, &'static str)>>,
}

impl RowFitter {
    /// Creates the fitter of a job. `--row-schema` is a check of the rows, so nothing is converted with it.
    pub(crate) fn new(job: &Job) -> Self {
        let may_convert = job.schema.is_none();
        let time_columns = job.partition_dirs.iter().filter_map(|level| match &level.source {
            PartitionSource::Day(field) | PartitionSource::Hour(field) if may_convert => Some(field.clone()),
            _ => None,
        });
        let tolerance =
            Tolerance { may_convert, time_columns: time_columns.collect(), ..Tolerance::default() };

        Self {
            tolerance,
            may_substitute: true,
            warnings: RefCell::default(),
            last_substitute: Cell::default(),
        }
    }

    /// Notes that the rows come from a database table with these columns.
    pub(crate) fn set_database_columns(&mut self, source: &SourceColumns) {
        let types = &mut self.tolerance.database_types;
        for (column, type_name) in &source.columns {
            types.declare(column, type_name);
        }
    }

    /// Returns the row to write in place of an invalid one, if there is one; see [`Tolerance::fit`].
    pub(crate) fn fit<E>(
        &self,
        topic: &str,
        row: &[u8],
        table: (&Schema, &SourceTypes, &[String]),
        is_change: bool,
        widen: impl FnMut(&[u8]) -> Result<bool, E>,
    ) -> Result<Option<Vec<u8>>, E> {
        let Some(fitted) = self.tolerance.fit(row, table, is_change, widen)? else { return Ok(None) };
        for (column, description) in fitted.approximations {
            if !self.may_substitute {
                self.last_substitute.set(Some((column, description)));
                return Ok(None);
            }

            let warning = format!("{topic}: column {column}: {description}");
            if self.warnings.borrow_mut().insert(warning.clone()) {
                cli::warn(warning);
            }
            self.last_substitute.set(Some((column, description)));
        }

        Ok(Some(fitted.row))
    }

    /// Returns the key columns of an old row as the table has them, or `None` if they need no change.
    pub(crate) fn fit_key(&self, row: &[u8], schema: &Schema, key: &[String]) -> Option<Vec<u8>> {
        let mut key_row = Vec::new();
        ndjson::for_each_field(row, |name, value| {
            if key.iter().any(|column| *column == name.decode()) {
                let separator = if key_row.is_empty() { "{" } else { "," };
                key_row.extend(
                    [separator, name.quoted(), ":", json_text(value)].iter().flat_map(|part| part.bytes()),
                );
            }
        })
        .ok()?;

        key_row.push(b'}');

        let table = (schema, &SourceTypes::default(), key);
        let Ok(fitted) = self.tolerance.fit(&key_row, table, true, |_| Ok::<_, !>(false));
        fitted.map(|fitted| fitted.row)
    }
}

//! Derives the columns and the key of a new table from its first rows.

use std::borrow::Cow;

use lake::{Column, ColumnType, Schema, SchemaSampler, SourceTypes};
use message::change::Event;
use pipeline::Partition;
use streaming_records::SourceColumns;

use super::topic_writer::{new_decoder, with_record_types};
use crate::row::SampleRows;

/// The definition that a sample suggests.
pub(super) struct Inferred {
    /// `None` if no row has a value.
    pub(super) schema: Option<Schema>,
    pub(super) source_types: SourceTypes,
}

/// Infers the columns of rows. With `applies_changes`, those of a change record are inside it.
pub(super) fn infer(
    sample: &SampleRows,
    source_types: &SourceTypes,
    partitioning: &[Partition],
    applies_changes: bool,
) -> Result<Inferred, String> {
    let mut decoder = new_decoder(std::iter::empty());
    let mut rows = Vec::new();
    for (_, row) in sample.iter() {
        let line = row.origin.bytes();
        // An invalid row is reported when it is written.
        match decoder.decode(if applies_changes { &line } else { &[] }) {
            Ok(Some(Event::Row(change))) => {
                rows.extend(change.after.map(|after| after.into_owned().into_bytes().into()));
            }
            Ok(None) => {
                let or_value = |unwrapped: Option<String>| {
                    unwrapped.map_or(Cow::Borrowed(row.value), |row| row.into_bytes().into())
                };
                rows.extend(decoder.plain_row(row.value).ok().map(or_value));
            }
            _ => {}
        }
    }

    let mut source_types = with_record_types(source_types, &decoder);
    let mut sampler = SchemaSampler::with_source_types(source_types.clone()).partitioned_by(partitioning);
    for row in &rows {
        let _ = sampler.add_row(row);
        source_types.observe_row(row);
    }
    if sampler.is_empty() {
        return Ok(Inferred { schema: None, source_types });
    }

    let schema = sampler.provisional_schema()?;
    // A column's type cannot change cheaply, so one without values and a declared type is added later.
    let mut columns = schema.columns().to_vec();
    let empty_columns = schema.empty_columns();
    columns
        .retain(|column| !empty_columns.contains(&column.name) || source_types.get(&column.name).is_some());
    Ok(Inferred { schema: Schema::new(columns).ok(), source_types })
}

/// Returns the columns that a source declares, for a table that has no row to show them.
pub(super) fn declared_schema(
    declared: &SourceColumns,
    source_types: &SourceTypes,
    key: &[String],
) -> Option<Schema> {
    let column = |name: &String| Some(Column { name: name.clone(), data_type: source_types.get(name)? });
    let schema = Schema::new(declared.names().filter_map(column).collect()).ok()?;
    if !key.iter().all(|name| schema.position(name).is_some()) {
        return None;
    }
    Some(schema)
}

/// Adds the key columns that have had no value, as text.
pub(super) fn with_key_columns(schema: &Schema, key: &[String]) -> Result<Schema, String> {
    let missing = key.iter().filter(|name| schema.position(name).is_none());
    let missing = missing.map(|name| Column { name: name.clone(), data_type: ColumnType::Text });
    Schema::new(schema.columns().iter().cloned().chain(missing).collect())
}

//! The column types that the source of the rows declares, such as a database or a Parquet file.

use std::collections::BTreeMap;

use crate::iceberg_spec::Field;
use pipeline::{Partition, PartitionSource};

use crate::iceberg_fields::logical_type;
use crate::iceberg_fields::mapping::column_type;
use crate::schema::ColumnType;

/// The type in which a decimal without a declared precision starts.
const UNBOUNDED_DECIMAL: ColumnType = ColumnType::Decimal { precision: 38, scale: 9 };

/// The column types of a source, by name. A type applies only if the values fit it, because a step between
/// the source and the lake may have cast or masked them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceTypes {
    types: BTreeMap<String, ColumnType>,
    /// The finer types that only Iceberg tables have; `None` after a value that does not fit.
    logical_types: BTreeMap<String, Option<Field>>,
}

impl SourceTypes {
    /// Declares a column's type by its name, such as `int` or `decimal(8,2)`. An unknown type is ignored.
    pub fn declare(&mut self, column: &str, type_name: &str) {
        let unbounded = if type_name.starts_with("decimal") { Some(UNBOUNDED_DECIMAL) } else { None };
        if let Some(column_type) = type_name.parse().ok().or(unbounded) {
            self.types.insert(column.to_owned(), column_type);
        }
        self.logical_types.remove(column);
    }

    /// Refines a declared column's type by its entry in `logical_types` of `BAREPLANE_COLUMNS`.
    pub fn declare_logical(&mut self, column: &str, declared: &serde_json::Value) {
        self.logical_types.insert(column.to_owned(), Some(logical_type::declared_field(column, declared)));
    }

    /// Gives up the logical types that a row's values do not fit.
    pub fn observe_row(&mut self, row: &[u8]) {
        if self.logical_types.is_empty() {
            return;
        }
        // An invalid row is reported when it is written.
        let _ = ndjson::for_each_field(row, |name, value| {
            if let Some(declared) = self.logical_types.get_mut(&*name.decode()) {
                declared.take_if(|field| !logical_type::can_store(field, value));
            }
        });
    }

    /// Returns the field, without IDs, for a column's logical type.
    pub(crate) fn logical_field(&self, column: &str) -> Option<&Field> {
        self.logical_types.get(column)?.as_ref().filter(|field| column_type(field) == self.get(column))
    }

    /// Whether the source declares a logical type for a column, even if a value does not fit it.
    pub(crate) fn has_logical_type(&self, column: &str) -> bool {
        self.logical_types.contains_key(column)
    }

    /// Returns the declared type of a column.
    pub fn get(&self, column: &str) -> Option<ColumnType> {
        self.types.get(column).copied()
    }

    /// Drops the types by which `partitioning` cannot partition, so that the values decide. The column of a
    /// `day` or `hour` level counts as a timestamp, even if its source says text or its times have no `T`.
    pub fn adapt_to(&mut self, partitioning: &[Partition]) {
        use ColumnType::{Date, Double, Json, Timestamp};

        self.types.retain(|name, column_type| {
            partitioning.iter().all(|level| match &level.source {
                PartitionSource::Hour(field) if field == name => *column_type == Timestamp,
                PartitionSource::Day(field) if field == name => matches!(column_type, Timestamp | Date),
                PartitionSource::Field(field) if field == name => {
                    !matches!(column_type, Timestamp | Double | Json)
                }
                _ => true,
            })
        });

        for level in partitioning {
            if let PartitionSource::Day(field) | PartitionSource::Hour(field) = &level.source {
                self.types.entry(field.clone()).or_insert(Timestamp);
            }
        }
    }
}

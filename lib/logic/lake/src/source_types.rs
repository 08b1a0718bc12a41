//! The column types that the source of the rows declares, such as a database or a Parquet file.

use std::collections::BTreeMap;

use pipeline::{Partition, PartitionSource};

use crate::schema::ColumnType;

/// The type in which a decimal without a declared precision starts.
const UNBOUNDED_DECIMAL: ColumnType = ColumnType::Decimal { precision: 38, scale: 9 };

/// The column types of a source, by name. A type applies only if the values fit it, because a step between
/// the source and the lake may have cast or masked them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceTypes(BTreeMap<String, ColumnType>);

impl SourceTypes {
    /// Declares a column's type by its name, such as `int` or `decimal(8,2)`. An unknown type is ignored.
    pub fn declare(&mut self, column: &str, type_name: &str) {
        let unbounded = type_name.starts_with("decimal").then_some(UNBOUNDED_DECIMAL);
        if let Some(column_type) = type_name.parse().ok().or(unbounded) {
            self.0.insert(column.to_owned(), column_type);
        }
    }

    /// Returns the declared type of a column.
    pub fn get(&self, column: &str) -> Option<ColumnType> {
        self.0.get(column).copied()
    }

    /// Drops the types by which `partitioning` cannot partition, so that the values decide. The column of a
    /// `day` or `hour` level counts as a timestamp, even if its source says text or its times have no `T`.
    pub fn adapt_to(&mut self, partitioning: &[Partition]) {
        use ColumnType::{Date, Double, Json, Timestamp};
        self.0.retain(|name, column_type| {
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
                self.0.entry(field.clone()).or_insert(Timestamp);
            }
        }
    }
}

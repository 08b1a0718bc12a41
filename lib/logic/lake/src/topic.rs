//! The reader's view of a lake: each topic as a table of committed files.

use std::ops::Range;

use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData};
use parquet::file::statistics::Statistics;
use percent_encoding::percent_decode_str;
use pipeline::{Partition, PartitionSource};

use crate::log::Lake;
use crate::log_entry::{Commit, DataFile};
use crate::schema::{Column, ColumnType, Schema};
use crate::snapshot::Snapshot;
use crate::{Error, Result};

/// The value that Hive uses for null in a directory name.
const NULL_PARTITION: &str = "__HIVE_DEFAULT_PARTITION__";

/// A topic's committed files, and the table that SQL engines see.
#[derive(Clone, Debug)]
pub struct Topic {
    /// The name of the topic, from which [`Topic::table_name`] derives the SQL table name.
    pub name: String,
    /// The schema of the data files.
    pub schema: Schema,
    /// The largest change of the schema since the topic's first commit.
    pub schema_change: SchemaChange,
    /// Whether some files have an earlier type for a column.
    pub has_outdated_files: bool,
    /// The levels of partition directories, outermost first.
    pub partitioning: Vec<Partition>,
    /// The committed files, oldest first.
    pub files: Vec<DataFile>,
    /// The files of the latest commit of each topic partition.
    pub latest_files: Vec<DataFile>,
}

/// The ways in which a schema changes, from the smallest to the largest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum SchemaChange {
    /// The columns are the same.
    #[default]
    None,
    /// There are more columns.
    NewColumns,
    /// A column has another type.
    NewTypes,
}

impl SchemaChange {
    fn between(earlier: &Schema, later: &Schema) -> Self {
        if earlier.is_retyped_in(later) {
            Self::NewTypes
        } else if earlier.columns().len() < later.columns().len() {
            Self::NewColumns
        } else {
            Self::None
        }
    }
}

impl Topic {
    /// Returns the SQL table name: the topic's name with dots and hyphens replaced by underscores.
    pub fn table_name(&self) -> String {
        self.name.replace(['.', '-'], "_")
    }

    /// Returns whether the outermost directory is named after the topic. It is then the table's location
    /// rather than a partition column.
    pub fn has_topic_directory(&self) -> bool {
        self.partitioning.first().is_some_and(|first| first.source == PartitionSource::Topic)
    }

    /// Returns whether other topics may have files in the same directories.
    pub fn shares_directories(&self) -> bool {
        !self.partitioning.iter().any(|level| level.source == PartitionSource::Topic)
    }

    /// Returns the directory levels that are partition columns, outermost first.
    pub fn partition_columns(&self) -> &[Partition] {
        &self.partitioning[usize::from(self.has_topic_directory())..]
    }

    /// Returns the columns that are not also partition columns.
    pub fn data_columns(&self) -> impl Iterator<Item = &Column> {
        let is_partition_column =
            |name: &str| self.partition_columns().iter().any(|level| level.name.eq_ignore_ascii_case(name));
        self.schema.columns().iter().filter(move |column| !is_partition_column(&column.name))
    }

    /// Returns the values in a file's path, one for each of [`Topic::partition_columns`]. `None` stands for
    /// null.
    pub fn partition_values(&self, file: &DataFile) -> Vec<Option<String>> {
        self.partition_values_in(&file.file)
    }

    /// Returns the partition values in the path of a file or directory.
    pub(crate) fn partition_values_in(&self, path: &str) -> Vec<Option<String>> {
        let components = path.split('/').skip(usize::from(self.has_topic_directory()));
        let decode = |value| percent_decode_str(value).decode_utf8_lossy().into_owned();
        let decoded_values =
            components.filter_map(|component| component.split_once('=')).map(|(_, value)| decode(value));
        let decoded_values =
            decoded_values.map(|value| if value == NULL_PARTITION { None } else { Some(value) });
        decoded_values.chain(std::iter::repeat(None)).take(self.partition_columns().len()).collect()
    }
}

impl Lake {
    /// Returns all topics that have a commit, sorted by name.
    ///
    /// # Errors
    /// Fails if the log cannot be read.
    pub fn topics(&self) -> Result<Vec<Topic>> {
        let commits = self.read_all_commits()?;
        let Some(last_commit) = commits.last() else { return Ok(Vec::new()) };
        let snapshot = Snapshot::new(&commits);
        let mut topics = Vec::new();
        for (name, schema) in &last_commit.schemas {
            let topic_commits = || commits.iter().filter(|commit| commit.topic == *name);
            let latest_files = last_commit.held.get(name).into_iter().flatten().flat_map(|(partition, _)| {
                let with_files =
                    |commit: &&Commit| commit.partition == *partition && !commit.files.is_empty();
                topic_commits().rev().find(with_files).into_iter().flat_map(|commit| &commit.files)
            });

            let earlier_schemas = topic_commits().filter_map(|commit| commit.schemas.get(name));
            topics.push(Topic {
                name: name.clone(),
                schema: schema.clone(),
                schema_change: earlier_schemas
                    .map(|earlier| SchemaChange::between(earlier, schema))
                    .max()
                    .unwrap_or_default(),
                has_outdated_files: last_commit.outdated.contains_key(name),
                partitioning: last_commit.partitioning(name)?,
                latest_files: latest_files
                    .filter_map(|file| snapshot.current_file(&file.file))
                    .cloned()
                    .collect(),
                files: snapshot.live_files(name).map(|live| live.file.clone()).collect(),
            });
        }

        Ok(topics)
    }

    /// Returns the maximum of a topic's first timestamp column over the latest commit of each partition, in
    /// microseconds since the Unix epoch. Returns `None` if there is no such value.
    ///
    /// # Errors
    /// Fails if a file cannot be read.
    pub fn latest_timestamp_us(&self, topic: &Topic) -> Result<Option<i64>> {
        let column = topic.schema.columns().iter().find(|column| column.data_type == ColumnType::Timestamp);
        let Some(column) = column else { return Ok(None) };

        // An older file may lack the column.
        let is_timestamp_column =
            |chunk: &&ColumnChunkMetaData| chunk.column_path().parts() == [&*column.name];
        let mut latest_us = None;
        for file in &topic.latest_files {
            let footer = self.read_footer(file)?;
            let groups = footer.iter().flat_map(ParquetMetaData::row_groups);
            let maxima = groups.filter_map(|group| {
                match group.columns().iter().find(is_timestamp_column)?.statistics() {
                    Some(Statistics::Int64(times)) => times.max_opt().copied(),
                    _ => None,
                }
            });
            latest_us = latest_us.max(maxima.max());
        }

        Ok(latest_us)
    }

    /// Reads a byte range of a file.
    ///
    /// # Errors
    /// Fails if the file cannot be read or ends before the range does.
    pub fn read_range(&self, file: &str, range: Range<u64>) -> Result<Vec<u8>> {
        let start = range.start;
        let end = range.end;
        let range_bytes = self.read_data_file(file, |name| self.store.read_range(name, range.clone()))?;
        if range_bytes.len() as u64 == end.saturating_sub(start) {
            return Ok(range_bytes);
        }
        Err(Error::Corrupt { name: file.to_owned(), reason: "it is shorter than its commit says".to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decodes_partition_values_from_paths() {
        let file = |name: &str| DataFile { file: name.to_owned(), rows: 1, bytes: 1 };
        let mut topic = Topic {
            name: "a.b-c".to_owned(),
            schema: serde_json::from_str(r#"{"C":"string","ts":"timestamp","x":"int"}"#).unwrap(),
            partitioning: vec![
                "topic".parse().unwrap(),
                "c=C".parse().unwrap(),
                "dt=day(ts)".parse().unwrap(),
            ],
            schema_change: SchemaChange::None,
            has_outdated_files: false,
            files: Vec::new(),
            latest_files: Vec::new(),
        };

        let partition_values = topic
            .partition_values(&file("topic=P/c=a%2Fb%3Dc%25é/dt=__HIVE_DEFAULT_PARTITION__/P-0-0-4.parquet"));
        assert_eq!(partition_values, [Some("a/b=c%é".to_owned()), None]);
        assert_eq!(topic.data_columns().map(|column| &*column.name).collect::<Vec<_>>(), ["ts", "x"]);
        assert_eq!(topic.table_name(), "a_b_c");
        topic.partitioning.clear();
        assert_eq!(topic.partition_values(&file("P-0-0-4.parquet")), [None; 0]);
    }
}

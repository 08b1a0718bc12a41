//! Topics as tables, for whoever asks what is in a lake.

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData};
use parquet::file::statistics::Statistics;
use percent_encoding::percent_decode_str;
use pipeline::{Partition, PartitionSource};

use crate::log::{Commit, File, Lake};
use crate::schema::{Column, Schema, Type};
use crate::{Error, Result};

/// A topic of a lake: what it holds, and how engines of SQL see it.
#[derive(Clone, Debug)]
pub struct Topic {
    /// Its name.
    pub name: String,
    /// The columns of its files.
    pub schema: Schema,
    /// Its folders, outermost first.
    pub folders: Vec<Partition>,
    /// The files that are committed, oldest first.
    pub files: Vec<File>,
    /// The files of the last commit of each of its partitions.
    pub newest: Vec<File>,
}

impl Topic {
    /// Its name as a table: dots and hyphens are underscores there.
    pub fn table(&self) -> String {
        self.name.replace(['.', '-'], "_")
    }

    /// Whether its outermost folder is the topic's own: the table's place, not a part of its rows.
    pub fn has_own_folder(&self) -> bool {
        self.folders.first().is_some_and(|first| first.source == PartitionSource::Topic)
    }

    /// Whether other topics may have files in its folders.
    pub fn shares_folders(&self) -> bool {
        !self.folders.iter().any(|folder| folder.source == PartitionSource::Topic)
    }

    /// The folders that are columns, outermost first.
    pub fn partitions(&self) -> &[Partition] {
        &self.folders[usize::from(self.has_own_folder())..]
    }

    /// The columns that are no folders as well.
    pub fn columns(&self) -> impl Iterator<Item = &Column> {
        let is_folder =
            |name: &str| self.partitions().iter().any(|folder| folder.name.eq_ignore_ascii_case(name));
        self.schema.columns().iter().filter(move |column| !is_folder(&column.name))
    }

    /// What a file's folders say, one value for each of [`Topic::partitions`]; `None` is null.
    pub fn values(&self, file: &File) -> Vec<Option<String>> {
        self.values_in(&file.file)
    }

    /// The same for a file's name, or its folder's.
    pub(crate) fn values_in(&self, name: &str) -> Vec<Option<String>> {
        let parts = name.split('/').skip(usize::from(self.has_own_folder()));
        let plain = |value| percent_decode_str(value).decode_utf8_lossy().into_owned();
        let values = parts.filter_map(|part| part.split_once('=')).map(|(_, value)| plain(value));
        let values = values.map(|value| (value != crate::table::NULL).then_some(value));
        values.chain(std::iter::repeat(None)).take(self.partitions().len()).collect()
    }
}

impl Lake {
    /// All topics that have something committed, by name.
    ///
    /// # Errors
    /// Fails if the log cannot be read.
    pub fn topics(&self) -> Result<Vec<Topic>> {
        let commits = self.commits()?;
        let Some(last) = commits.last() else { return Ok(Vec::new()) };
        let mut topics = Vec::new();
        for (name, schema) in &last.schemas {
            let wrong = |why: String| Error::Log { name: format!("the log's folders of {name}"), why };
            let folders = last.folders.get(name).into_iter().flatten();
            let folders = folders.map(|text| text.parse()).collect::<std::result::Result<_, _>>();
            let of_topic = || commits.iter().filter(|commit| commit.topic == *name);
            let newest = last.held.get(name).into_iter().flatten().flat_map(|(partition, _)| {
                let with_files =
                    |commit: &&Commit| commit.partition == *partition && !commit.files.is_empty();
                of_topic().rev().find(with_files).into_iter().flat_map(|commit| commit.files.clone())
            });
            topics.push(Topic {
                name: name.clone(),
                schema: schema.clone(),
                folders: folders.map_err(wrong)?,
                newest: newest.collect(),
                files: of_topic().flat_map(|commit| commit.files.clone()).collect(),
            });
        }
        Ok(topics)
    }

    /// The latest time in a topic's first column of times, microseconds since 1970, as far as the
    /// last commit of each partition has it; `None` if there is none.
    ///
    /// # Errors
    /// Fails if a file cannot be read.
    pub fn latest(&self, topic: &Topic) -> Result<Option<i64>> {
        let column = topic.schema.columns().iter().find(|column| column.of == Type::Timestamp);
        let Some(column) = column else { return Ok(None) };
        // An older file may lack it.
        let is_it = |chunk: &&ColumnChunkMetaData| chunk.column_path().parts() == [&*column.name];
        let mut latest = None;
        for file in &topic.newest {
            let footer = self.footer(file)?;
            let groups = footer.iter().flat_map(ParquetMetaData::row_groups);
            let most = groups.filter_map(|group| match group.columns().iter().find(is_it)?.statistics() {
                Some(Statistics::Int64(times)) => times.max_opt().copied(),
                _ => None,
            });
            latest = latest.max(most.max());
        }
        Ok(latest)
    }

    /// The whole log, in order; several entries at a time where each has to be asked for.
    fn commits(&self) -> Result<Vec<Commit>> {
        let numbers = self.numbers()?;
        let next = AtomicUsize::new(0);
        let some = || {
            let mut read = Vec::new();
            while let Some(number) = numbers.get(next.fetch_add(1, Ordering::Relaxed)) {
                read.push(self.entry(*number)?);
            }
            Ok(read)
        };
        let mut commits: Vec<Commit> = thread::scope(|scope| {
            let others: Vec<_> =
                (1..self.store.at_once().min(numbers.len())).map(|_| scope.spawn(some)).collect();
            let mut all: Vec<Result<Vec<Commit>>> = vec![some()];
            all.extend(others.into_iter().filter_map(|other| other.join().ok()));
            all.into_iter().collect::<Result<Vec<_>>>()
        })?
        .into_iter()
        .flatten()
        .collect();
        commits.sort_unstable_by_key(|commit| commit.number);
        if commits.len() < numbers.len() {
            let why = format!("only {} of {} entries could be read", commits.len(), numbers.len());
            return Err(Error::Log { name: "_log".to_owned(), why });
        }
        Ok(commits)
    }

    /// Some bytes of a file.
    ///
    /// # Errors
    /// Fails if it cannot be read, or ends before.
    pub fn part(&self, file: &str, part: Range<u64>) -> Result<Vec<u8>> {
        let (from, to) = (part.start, part.end);
        let bytes = self.store.part(file, part)?;
        if bytes.len() as u64 == to.saturating_sub(from) {
            return Ok(bytes);
        }
        Err(Error::Log { name: file.to_owned(), why: "it is shorter than its commit says".to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folders_say_values_as_they_were() {
        let file = |name: &str| File { file: name.to_owned(), rows: 1, bytes: 1 };
        let mut topic = Topic {
            name: "a.b-c".to_owned(),
            schema: serde_json::from_str(r#"{"C":"string","ts":"timestamp","x":"int"}"#).unwrap(),
            folders: vec!["topic".parse().unwrap(), "c=C".parse().unwrap(), "dt=day(ts)".parse().unwrap()],
            files: Vec::new(),
            newest: Vec::new(),
        };
        let found =
            topic.values(&file("topic=P/c=a%2Fb%3Dc%25é/dt=__HIVE_DEFAULT_PARTITION__/P-0-0-4.parquet"));
        assert_eq!(found, [Some("a/b=c%é".to_owned()), None]);
        assert_eq!(topic.columns().map(|column| &*column.name).collect::<Vec<_>>(), ["ts", "x"]);
        assert_eq!(topic.table(), "a_b_c");
        topic.folders.clear();
        assert_eq!(topic.values(&file("P-0-0-4.parquet")), [None; 0]);
    }
}

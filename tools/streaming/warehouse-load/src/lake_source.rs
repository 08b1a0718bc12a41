//! Opens a lake as the source of loads: its Iceberg tables, and the commits of a Parquet lake at the same URL.

use std::cell::OnceCell;
use std::env;
use std::sync::Arc;

use cli::{Context, Error};
use lake::conversion::Finished;
use lake::iceberg::{Catalog, Table};
use lake::{Commit, Lake};
use lake_options::{Access, Location};
use ndjson::Line;
use process::StopSignal;
use sha2::{Digest, Sha256};
use streaming_records::Load;

use crate::LoadArgs;

pub(crate) struct LakeSource<'a> {
    url: String,
    location: &'a Location,
    access: Access<'a>,
    /// Opened on first use, since a step may need only Kafka.
    catalog: OnceCell<Catalog>,
}

/// A topic of a lake.
pub(crate) struct LakeTopic<'a> {
    pub(crate) lake: &'a LakeSource<'a>,
    pub(crate) topic: String,
    /// Whether snapshots of a source replace its table, so that a copy must have no other rows.
    pub(crate) is_mirror: bool,
}

/// The commits of a topic in a Parquet lake.
pub(crate) struct ParquetTopic {
    pub(crate) lake: Lake,
    pub(crate) url: String,
    topic: String,
    /// The number of the last commit that counts.
    last_commit: u64,
}

/// The numbers of some commits and of their rows, with those that have expired since.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ParquetSize {
    pub(crate) commits: u64,
    pub(crate) rows: u64,
}

impl<'a> LakeSource<'a> {
    pub(crate) fn new(location: &'a Location, args: &'a LoadArgs, stop: &'a Arc<StopSignal>) -> Self {
        let access = Access { aws: &args.aws, catalog: &args.catalog, spool_dir: env::temp_dir(), stop };
        Self { url: location.to_string(), location, access, catalog: OnceCell::new() }
    }

    fn context(&self) -> String {
        format!("reading the lake {}", self.url)
    }

    fn catalog(&self) -> cli::Result<&Catalog> {
        if let Some(catalog) = self.catalog.get() {
            return Ok(catalog);
        }
        let catalog = self.access.open_catalog(self.location)?;
        Ok(self.catalog.get_or_init(|| catalog))
    }

    /// Returns the topics that have an Iceberg table. The name of another program's table stands for its topic.
    pub(crate) fn iceberg_topics(&self) -> cli::Result<Vec<String>> {
        let catalog = self.catalog()?;
        let mut topics = Vec::new();

        // The directories of a Parquet lake have a `=` in their names.
        for name in catalog.table_names().context(self.context())?.iter().filter(|name| !name.contains('=')) {
            if let Some(table) = catalog.table(name).context(self.context())? {
                topics.push(table.topic().unwrap_or(name).to_owned());
            }
        }
        Ok(topics)
    }

    /// Returns the requested topic, or else the lake's only topic.
    pub(crate) fn select_topic(&self, requested: Option<&str>) -> cli::Result<String> {
        if let Some(topic) = requested {
            // A wrong login for the catalog shows before the warehouse is contacted.
            self.catalog()?;
            return Ok(topic.to_owned());
        }

        let mut topics = self.iceberg_topics()?;
        topics.extend(self.access.find_parquet(self.location)?.iter().flat_map(Lake::topic_names));
        topics.sort_unstable();
        topics.dedup();

        match &*topics {
            [only] => Ok(only.clone()),
            [] => Err(Error::invalid(self.context(), "it is empty")),
            several => Err(Error::invalid(self.context(), "it has several topics: --topic is needed")
                .hint(format!("there are: {}", several.join(", ")))),
        }
    }
}

impl LakeTopic<'_> {
    pub(crate) fn url(&self) -> &str {
        &self.lake.url
    }

    pub(crate) fn context(&self) -> String {
        self.lake.context()
    }

    /// Loads the current version of the topic's Iceberg table. This needs no permission to write.
    pub(crate) fn table(&self) -> cli::Result<Option<Table>> {
        let table = self.lake.catalog()?.table(&Catalog::table_name(&self.topic)).context(self.context())?;
        match table.as_ref().and_then(Table::topic) {
            Some(owner) if owner != self.topic => Err(Error::invalid(
                self.context(),
                format!("the table of {} holds the topic {owner}", self.topic),
            )),
            _ => Ok(table),
        }
    }

    /// Returns the topic's commits in a Parquet lake, or those of them that were converted; `None` if it has none.
    pub(crate) fn parquet_commits(&self, converted: Option<&Finished>) -> cli::Result<Option<ParquetTopic>> {
        let topic = converted.map_or(&self.topic, |converted| &converted.topic);
        let last_commit = converted.map_or(u64::MAX, |converted| converted.commit);

        let select = |lake: Lake, url: &str| {
            let has_topic = lake.topic_names().contains(topic);
            if has_topic {
                Some(ParquetTopic { lake, url: url.to_owned(), topic: topic.clone(), last_commit })
            } else {
                None
            }
        };

        // A lake that was converted in place may have moved since.
        let in_place =
            self.lake.access.find_parquet(self.lake.location)?.and_then(|lake| select(lake, self.url()));
        match converted {
            Some(Finished { lake: url, .. }) if in_place.is_none() => {
                Ok(select(self.lake.access.open_parquet(url)?, url))
            }
            _ => Ok(in_place),
        }
    }
}

impl ParquetTopic {
    pub(crate) fn context(&self) -> String {
        format!("reading the lake {}", self.url)
    }

    pub(crate) fn commits(&self) -> impl Iterator<Item = cli::Result<Commit>> {
        let is_own = |commit: &Commit| commit.topic == self.topic && commit.number <= self.last_commit;
        let entries = self.lake.entries().map(|entry| entry.context(self.context()));
        entries.filter(move |entry| entry.as_ref().map_or(true, is_own))
    }

    pub(crate) fn size(&self) -> cli::Result<ParquetSize> {
        let mut size = ParquetSize::default();
        for commit in self.commits() {
            size.commits += 1;
            size.rows += commit?.files.iter().map(|file| file.rows).sum::<u64>();
        }
        Ok(size)
    }
}

/// Returns the load ID of a commit: its topic, partition and offset range.
pub(crate) fn commit_load_id(commit: &Commit) -> String {
    let Commit { topic, partition, from, to, .. } = commit;
    format!("lake:{topic}/{partition}/{from}-{}", to.saturating_sub(1))
}

/// Fails if the ledger has different rows under the commit's load ID, as happens for another lake with the
/// same offsets.
pub(crate) fn require_same_rows(
    commit: &Commit,
    sha256: Option<&str>,
    recorded: &Load,
    context: &str,
) -> cli::Result<()> {
    let rows: u64 = commit.files.iter().map(|file| file.rows).sum();
    if rows == recorded.rows && sha256.is_none_or(|sha256| sha256 == recorded.sha256) {
        return Ok(());
    }
    Err(Error::invalid(
        context,
        format!("load_changed: {} was loaded before with other rows", commit_load_id(commit)),
    )
    .hint("this is another lake, or it was created again; give it its own --ledger"))
}

/// Passes each row of a commit's files to `on_line`, and checks the row count of each file. Returns the
/// commit's hash.
pub(crate) fn read_commit<E: From<Error>>(
    lake: &Lake,
    commit: &Commit,
    context: &str,
    on_line: &mut dyn FnMut(&Line) -> Result<(), E>,
) -> Result<String, E> {
    let mut hasher = Sha256::new();
    let mut line = Vec::new();
    let mut line_number = 0;
    for file in &commit.files {
        let mut rows = lake.open_rows(&commit.topic, file).context(context)?;
        hasher.update(rows.sha256());
        let rows_before = line_number;
        while rows.read_row(&mut line).context(context)? {
            line_number += 1;
            on_line(&Line { bytes: &line, number: line_number, offset: 0, length_bytes: line.len() as u64 })?;
        }
        if line_number - rows_before != file.rows {
            let reason =
                format!("{} has {} rows, and not {}", file.file, line_number - rows_before, file.rows);
            return Err(Error::invalid(context, reason).into());
        }
    }

    Ok(data_encoding::HEXLOWER.encode(&hasher.finalize()))
}

/// Sets the number of deletes of a load from the ledger, which has no column for it.
pub(crate) fn with_deleted(load: Load) -> Load {
    let others = load.inserted + load.updated + load.unchanged + load.superseded + load.rejected;
    Load { deleted: load.rows.saturating_sub(others), ..load }
}

pub(crate) fn add_counts(total: &mut Load, load: &Load) {
    total.already &= load.already;
    total.rows += load.rows;
    total.inserted += load.inserted;
    total.updated += load.updated;
    total.deleted += load.deleted;
    total.unchanged += load.unchanged;
    total.superseded += load.superseded;
    total.rejected += load.rejected;
}

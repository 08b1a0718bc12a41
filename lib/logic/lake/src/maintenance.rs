//! Runs compaction and expiry for a topic, and cleans up after runs that were killed.
//!
//! Each change is a log entry that raises the lake's generation. It is committed only if the generation is
//! still the one that it was planned in, so two runs never replace the same file. A compacted file is named
//! after the generation that it is written for. Once that generation is taken, a file that the log does not
//! list can never be committed, and is removed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use crate::log::{Commit, Lake, Rewrite, parent_directory};
use crate::neighbours::Neighbours;
use crate::snapshot::{FileState, Snapshot};
use crate::table::Table;
use crate::{Error, Result};

/// The end of the name of a compacted file. Other data files have a digit before `.parquet`.
pub(crate) const COMPACTED_SUFFIX: &str = ".compacted.parquet";

/// The changes that compaction and expiry made to a topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MaintenanceReport {
    /// The number of files that compaction replaced.
    pub replaced_files: u64,
    /// The number of files that it wrote in their place.
    pub written_files: u64,
    /// The number of files that were removed for their age.
    pub expired_files: u64,
    /// The number of rows in those files.
    pub expired_rows: u64,
    /// The number of replaced files whose copies were deleted.
    pub purged_files: u64,
}

/// One run of compaction or expiry on a topic.
#[derive(Debug)]
pub struct Maintenance<'a> {
    pub(crate) lake: &'a mut Lake,
    pub(crate) topic: &'a str,
    /// The files at the start of the current step.
    pub(crate) snapshot: Snapshot,
    /// The topic's layout at the start of the current step.
    pub(crate) table: Table,
    pub(crate) spool_dir: PathBuf,
    _lock: files::Lock,
    /// The changes so far.
    pub report: MaintenanceReport,
    /// The errors of files that could not be read. The other files are processed.
    pub skipped: Vec<Error>,
}

impl<'a> Maintenance<'a> {
    /// Starts a run, and removes the files that killed runs have left in the topic's directories.
    ///
    /// # Errors
    /// Fails if another run on this host is active, if the log is incomplete, or if the store fails.
    pub fn start(lake: &'a mut Lake, topic: &'a str) -> Result<Self> {
        // A writer's ID has a hyphen and no plus sign.
        let (spool_dir, lock) = lake.store.lock_spool(&format!("{topic}+maintenance"))?;
        let (snapshot, table) = read_topic(lake, topic)?;
        let (report, skipped) = Default::default();
        let mut maintenance = Self { lake, topic, snapshot, table, spool_dir, _lock: lock, report, skipped };
        maintenance.remove_leftovers()?;
        Ok(maintenance)
    }

    /// Reads the log again, before the next step.
    pub(crate) fn refresh(&mut self) -> Result<()> {
        (self.snapshot, self.table) = read_topic(self.lake, self.topic)?;
        Ok(())
    }

    /// Commits a change, unless another run has committed one since this run's last.
    pub(crate) fn commit(&mut self, rewrite: &Rewrite, edit: impl Fn(&mut Commit)) -> Result<()> {
        if self.lake.commit_rewrite(self.topic, rewrite, edit, |rival| rival.rewrite.is_some())? {
            Ok(())
        } else {
            Err(Error::MaintenanceConflict)
        }
    }

    /// Removes the topic's replaced and expired files, and compacted files that were never committed. The latter are
    /// in directories where the log has files of the topic; another lake may use the same names elsewhere.
    fn remove_leftovers(&mut self) -> Result<()> {
        let stored: BTreeMap<_, _> = self.lake.store.list_data_files()?.into_iter().collect();
        let neighbours = Neighbours::find(stored.keys());
        let topic_files = self.snapshot.files.iter().filter(|logged| logged.topic == self.topic);
        let directories: BTreeSet<_> =
            topic_files.map(|logged| parent_directory(&logged.file.file)).collect();
        let mut leftovers = Vec::new();
        let mut may_be_committed = false;
        for (name, bytes) in &stored {
            match (self.snapshot.logged(name), parse_compacted_name(name)) {
                (Some(logged), _)
                    if logged.state != FileState::Live
                        && logged.topic == self.topic
                        && logged.file.bytes == *bytes =>
                {
                    leftovers.push(name);
                }
                (None, Some((topic, generation)))
                    if topic == self.topic
                        && directories.contains(parent_directory(name))
                        && !neighbours.contains(name) =>
                {
                    may_be_committed |= generation > self.lake.generation();
                    leftovers.push(name);
                }
                _ => {}
            }
        }
        if leftovers.is_empty() {
            return Ok(());
        }
        // If a committed file is lost, a leftover may have the only copy of its rows.
        if let Some(lost) =
            self.snapshot.live_files(self.topic).find(|live| !stored.contains_key(&live.file.file))
        {
            let name = lost.file.file.clone();
            let is_live = self.lake.file_state(&name)? == Some(FileState::Live);
            return Err(if is_live { Error::Missing(name) } else { Error::MaintenanceConflict });
        }
        if may_be_committed {
            self.commit(&Rewrite::default(), |_| ())?;
        }
        leftovers.into_iter().try_for_each(|name| self.lake.store.remove(name))
    }
}

fn read_topic(lake: &mut Lake, topic: &str) -> Result<(Snapshot, Table)> {
    let snapshot = lake.snapshot()?;
    let layout = lake.latest_commit.as_ref().and_then(|latest| Some((latest.schema(topic)?, latest)));
    let Some((schema, latest)) = layout else { return Err(Error::NoSuchTopic(topic.to_owned())) };
    Ok((snapshot, Table::new(schema, latest.partitioning(topic)?)?))
}

/// Returns the topic and generation in the name of a compacted file: `TOPIC-GENERATION-HASH.compacted.parquet`.
pub(crate) fn parse_compacted_name(path: &str) -> Option<(&str, u64)> {
    let (name, hash) = path.rsplit('/').next()?.strip_suffix(COMPACTED_SUFFIX)?.rsplit_once('-')?;
    let (topic, generation) = name.rsplit_once('-')?;
    let is_hash = hash.len() == 16 && hash.bytes().all(|byte| byte.is_ascii_hexdigit());
    Some((topic, generation.parse().ok().filter(|_| is_hash)?))
}

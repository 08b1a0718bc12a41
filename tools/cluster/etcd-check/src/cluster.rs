//! Identifies the cluster of a backup: by an archive's metadata, or else by the snapshot's member IDs.

use std::collections::BTreeSet;
use std::fs::File;

use archive::backup::{Archive, ClusterIdentity};
use etcd::SnapshotFile;
use etcd::bolt::{self, Origin};

/// The facts about its cluster that a backup shows. A damaged one may show none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct BackupOrigin {
    /// The IDs of the cluster's current and former members.
    members: Option<BTreeSet<Vec<u8>>>,
    identity: Option<ClusterIdentity>,
}

impl BackupOrigin {
    /// Reads the origin of a snapshot or an archive; `None` for any other file.
    pub(crate) fn read(file: &File) -> Option<Self> {
        if archive::backup::is_archive(file) {
            let identity = Some(archive::backup::read_metadata(file).ok()?.cluster);
            let snapshot =
                Archive::read(file).ok().map(|archive| SnapshotFile::new(file, archive.snapshot_range));
            let members = match snapshot.map(|snapshot| bolt::read_origin(&snapshot, snapshot.size())) {
                Some(Ok(Origin::Snapshot(members))) => Some(members),
                _ => None,
            };
            return Some(Self { members, identity });
        }

        match bolt::read_origin(file, file.metadata().ok()?.len()) {
            Ok(Origin::Snapshot(members)) => Some(Self { members: Some(members), identity: None }),
            Err(_) if bolt::has_magic(file) => Some(Self::default()),
            _ => None,
        }
    }

    /// Returns whether two backups are of the same cluster; `None` if they show no common fact. etcd remembers
    /// removed members, so snapshots of one cluster have a member in common until it is restored.
    pub(crate) fn is_same_cluster(&self, other: &Self) -> Option<bool> {
        if let (Some(left), Some(right)) = (&self.identity, &other.identity) {
            return Some(left.difference(right).is_none());
        }
        let (left, right) = self.members.as_ref().zip(other.members.as_ref())?;
        Some(left == right || !left.is_disjoint(right))
    }

    /// Adds the facts that only another backup of the same cluster shows.
    pub(crate) fn complete_from(&mut self, other: Self) {
        self.members = self.members.take().or(other.members);
        self.identity = self.identity.take().or(other.identity);
    }
}

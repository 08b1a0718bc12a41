//! Identifies the cluster of a backup by its member IDs.

use std::collections::BTreeSet;
use std::fs::File;

use etcd::bolt::{self, Origin};

/// The IDs of a cluster's current and former members.
pub(crate) type MemberIds = BTreeSet<Vec<u8>>;

/// Returns whether a bbolt file is an etcd snapshot, and of which members; `None` if the file is too damaged
/// to identify.
pub(crate) fn read_origin(file: &File) -> Option<Origin> {
    bolt::read_origin(file, file.metadata().ok()?.len()).ok()
}

/// Returns whether two backups are of the same cluster. etcd remembers removed members, so such backups
/// always have a member in common.
pub(crate) fn is_same_cluster(left: &MemberIds, right: &MemberIds) -> bool {
    left == right || !left.is_disjoint(right)
}

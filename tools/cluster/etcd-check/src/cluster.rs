//! Tells the backups of different clusters apart, by the IDs of their members.

use std::collections::BTreeSet;
use std::fs::File;

use etcd::bolt::{self, Origin};

/// The IDs of a cluster's current and former members.
pub(crate) type Members = BTreeSet<Vec<u8>>;

/// Returns the origin of a bolt file; none if it is too damaged to tell.
pub(crate) fn origin(file: &File) -> Option<Origin> {
    bolt::read_origin(file, file.metadata().ok()?.len()).ok()
}

/// etcd remembers removed members, so two backups of one cluster always have a member in common.
pub(crate) fn is_same(one: &Members, other: &Members) -> bool {
    one == other || !one.is_disjoint(other)
}

//! Describes a backup in the tags of its snapshot, and chooses the snapshots to delete.
//!
//! A snapshot gets its tag `result` only after its source has been checked. One without it is never restored.

use std::collections::BTreeMap;
use std::time::SystemTime;

use cluster_records::volumes::{Content, VolumeBackup};
use serde::Deserialize;

use crate::claims::objects::Claim;

const CONSISTENT: &str = "consistent";
const CHANGED: &str = "changed";

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Snapshot {
    pub(crate) id: String,
    time: String,
    #[serde(default)]
    tags: Vec<String>,
}

/// The owner and mode of a volume's top directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ownership {
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) mode: u32,
}

/// Returns the tags with which a backup starts.
pub(crate) fn first_tags(claim: &Claim, content: Content, root: Ownership) -> Vec<String> {
    let content = match content {
        Content::Files => "files",
        Content::Output => "output",
    };

    // The owner of a claim can write its origin, and a comma would start another tag.
    let origin = claim.origin().replace(',', "-");
    vec![
        format!("claim={}", claim.name()),
        format!("origin={origin}"),
        format!("content={content}"),
        format!("class={}", claim.spec.storage_class_name),
        format!("storage={}", claim.storage()),
        format!("modes={}", claim.spec.access_modes.join("+")),
        format!("root={}:{}:{:o}", root.uid, root.gid, root.mode),
    ]
}

/// Returns the tags that complete a backup.
pub(crate) fn last_tags(is_consistent: bool, size_bytes: u64) -> Vec<String> {
    let result = if is_consistent { CONSISTENT } else { CHANGED };
    vec![format!("bytes={size_bytes}"), format!("result={result}")]
}

impl Snapshot {
    /// Stands for a snapshot of this run, whose ID changed when it got its last tags.
    pub(crate) fn just_saved(tags: Vec<String>) -> Self {
        Self { id: String::new(), time: String::new(), tags }
    }

    pub(crate) fn created_at(&self) -> Option<SystemTime> {
        values::time::parse_system_time(&self.time)
    }

    fn tag(&self, name: &str) -> Option<&str> {
        self.tags.iter().find_map(|tag| tag.strip_prefix(name)?.strip_prefix('='))
    }

    pub(crate) fn root(&self) -> Option<Ownership> {
        let [uid, gid, mode] = self.tag("root")?.split(':').collect::<Vec<_>>()[..] else { return None };
        Some(Ownership {
            uid: uid.parse().ok()?,
            gid: gid.parse().ok()?,
            mode: u32::from_str_radix(mode, 8).ok()?,
        })
    }

    /// Whether restic can skip the files that have not changed since this snapshot.
    pub(crate) fn is_parent_for(&self, claim: &Claim) -> bool {
        self.tag("claim") == Some(&claim.name().to_string())
            && self.tag("content") == Some("files")
            && self.tag("result").is_some()
            && !self.id.is_empty()
    }

    /// Returns `None` for a snapshot that is unfinished, or not ours.
    pub(crate) fn to_backup(&self, repository: &str) -> Option<VolumeBackup> {
        let content = match self.tag("content")? {
            "files" => Content::Files,
            "output" => Content::Output,
            _ => return None,
        };
        Some(VolumeBackup {
            claim: self.tag("claim")?.to_owned(),
            created_at: values::time::format_seconds(self.created_at()?),
            size_bytes: self.tag("bytes")?.parse().ok()?,
            content,
            is_consistent: self.tag("result")? == CONSISTENT,
            repository: repository.to_owned(),
            snapshot: self.id.clone(),
            origin: self.tag("origin")?.to_owned(),
            storage_class: self.tag("class")?.to_owned(),
            storage: self.tag("storage")?.to_owned(),
            access_modes: self.tag("modes")?.split('+').map(str::to_owned).collect(),
        })
    }
}

/// Returns the IDs of the unfinished snapshots, and of those beyond the newest `keep` of their series.
///
/// A claim that was deleted and created again has a series of its own, and so have the backups with changed files.
/// No age counts. So neither an empty successor, nor bad backups, nor time can push out a claim's last good backup.
pub(crate) fn expired(oldest_first: &[Snapshot], keep: usize) -> Vec<&str> {
    let mut counts = BTreeMap::new();
    let mut expired = Vec::new();
    for snapshot in oldest_first.iter().rev() {
        let (Some(claim), Some(origin)) = (snapshot.tag("claim"), snapshot.tag("origin")) else { continue };
        let result = snapshot.tag("result");

        let count = counts.entry((claim, origin, result)).or_insert(0);
        *count += 1;
        if result.is_none() || *count > keep {
            expired.push(snapshot.id.as_str());
        }
    }

    expired
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot(id: &str, tags: &str) -> Snapshot {
        Snapshot {
            id: id.to_owned(),
            time: String::new(),
            tags: tags.split(' ').map(str::to_owned).collect(),
        }
    }

    #[test]
    fn nothing_pushes_out_the_last_good_backup_of_a_claim() {
        let snapshots = [
            snapshot("gone", "claim=a/gone origin=1 result=consistent"),
            snapshot("old", "claim=a/db origin=2 result=consistent"),
            snapshot("before-deletion", "claim=a/db origin=2 result=consistent"),
            snapshot("by-hand", "manual"),
            snapshot("good", "claim=a/db origin=3 result=consistent"),
            snapshot("changed-1", "claim=a/db origin=3 result=changed"),
            snapshot("changed-2", "claim=a/db origin=3 result=changed"),
            snapshot("unfinished", "claim=a/db origin=3"),
        ];

        assert_eq!(expired(&snapshots, 1), ["unfinished", "changed-1", "old"]);
    }

    #[test]
    fn an_unfinished_snapshot_is_no_backup() {
        let tags = "claim=a/db origin=3 content=files class= storage=1Gi modes=ReadWriteOnce";
        let at = |snapshot| Snapshot { time: "2027-01-10T02:00:00.5+01:00".to_owned(), ..snapshot };

        assert!(at(snapshot("id", tags)).to_backup("w1/a").is_none());
        let backup = at(snapshot("id", &format!("{tags} bytes=5 result=changed"))).to_backup("w1/a").unwrap();
        assert_eq!((backup.created_at.as_str(), backup.is_consistent), ("2027-01-10T01:00:00Z", false));
    }
}

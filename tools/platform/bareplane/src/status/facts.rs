//! The records in which a host describes itself.

use std::collections::BTreeMap;

use records::host_files::RollJournal;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A unit of systemd.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(tag = "record", rename = "unit")]
pub(super) struct Unit {
    pub(super) id: String,
    pub(super) state: String,
    pub(super) result: String,
    pub(super) is_missing: bool,
    pub(super) is_oneshot: bool,
    pub(super) restarts: u64,
    /// The time since its main process was started.
    pub(super) running_s: u64,
}

/// The age of the newest file of some kind.
#[derive(Serialize, Deserialize)]
#[serde(tag = "record", rename = "file-age")]
pub(super) struct FileAge {
    pub(super) name: String,
    pub(super) age_s: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "record", rename = "disk")]
pub(super) struct Disk {
    pub(super) mount: String,
    pub(super) space_percent: Option<u8>,
    /// `None` for a file system without a fixed number of inodes.
    pub(super) inodes_percent: Option<u8>,
}

impl Disk {
    /// Parses a line of `df --output=pcent,ipcent,target`. Returns `None` for the header.
    pub(super) fn parse(line: &str) -> Option<Self> {
        let (figures, mount) = line.split_at(line.find('/')?);
        let mut percents = figures.split_whitespace().map(|figure| figure.strip_suffix('%')?.parse().ok());
        Some(Self {
            mount: mount.to_owned(),
            space_percent: percents.next()?,
            inodes_percent: percents.next()?,
        })
    }
}

/// A metric of a log shipper, or the host's time under the name `now`.
#[derive(Serialize, Deserialize)]
#[serde(tag = "record", rename = "sample")]
pub(super) struct Sample {
    pub(super) name: String,
    pub(super) value: u64,
}

impl Sample {
    pub(super) fn parse(line: &str) -> Option<Self> {
        let (name, value) = line.split_once(' ')?;
        Some(Self { name: name.to_owned(), value: value.parse().ok()? })
    }
}

/// A node whose DNS pod accepts no connection from this host.
#[derive(Serialize, Deserialize)]
#[serde(tag = "record", rename = "silent-node")]
pub(super) struct SilentNode {
    pub(super) node: String,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "record", rename = "firewall")]
pub(super) struct Firewall {
    /// Whether it is installed, but not loaded.
    pub(super) is_open: bool,
}

/// The lock of the flows, and the last roll.
#[derive(Default, Serialize, Deserialize)]
#[serde(tag = "record", rename = "operation")]
pub(super) struct OperationState {
    pub(super) is_locked: bool,
    pub(super) roll: Option<Roll>,
}

/// The fields of node-roll's journal that a host sends.
#[derive(Serialize, Deserialize)]
pub(super) struct Roll {
    pub(super) name: String,
    pub(super) is_finished: bool,
    pub(super) active: BTreeMap<String, Value>,
}

impl Roll {
    /// Returns `None` for an empty journal.
    pub(super) fn parse_journal(text: &str) -> serde_json::Result<Option<Self>> {
        if text.is_empty() {
            return Ok(None);
        }

        let journal: Option<RollJournal<Value>> = serde_json::from_str(text)?;
        Ok(journal.map(|RollJournal { name, is_finished, active, .. }| Self { name, is_finished, active }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_journal_has_the_hosts_that_are_out_of_service() {
        let journal = include_str!("../../../../../tests/fixtures/stored/node-roll/journal.json");
        let roll = Roll::parse_journal(journal).unwrap().unwrap();
        assert!(!roll.is_finished && roll.active.contains_key("cp2"));

        assert!(Roll::parse_journal("").unwrap().is_none());
        assert!(Roll::parse_journal("{}").is_err());
    }
}

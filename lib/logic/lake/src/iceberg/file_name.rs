//! The names of a table's files: `[PREFIX-][sSEQUENCE-]OWNER-UUID.EXTENSION`.
//!
//! Tables can share a directory, so only its name proves that a file which no snapshot lists belongs to a table.
//! The UUID is of version 7. It tells the file's age, which listings here do not. A file whose rows come
//! from earlier commits has their times as its prefix: `cFIRST_LAST`.

use std::fmt;

use twox_hash::XxHash64;
use uuid::Uuid;

use super::now_ms;

const UUID_LENGTH: usize = 36;

/// The extension of the files with deleted keys.
pub(super) const KEYS_EXTENSION: &str = "keys.zst";

/// The mark of one table in the names of its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Owner(u64);

impl Owner {
    /// The name counts too, because a copy that was registered from a table's metadata has the same UUID.
    pub(super) fn new(table_uuid: &str, namespace: &str, name: &str) -> Self {
        Self(XxHash64::oneshot(0, format!("{table_uuid}/{namespace}/{name}").as_bytes()))
    }

    /// Returns a new file name, without an extension.
    pub(super) fn file_name(self) -> String {
        let mut random_bytes = [0; 10];
        random_bytes.copy_from_slice(&Uuid::new_v4().as_bytes()[6..]);
        let uuid = uuid::Builder::from_unix_timestamp_millis(now_ms().cast_unsigned(), &random_bytes);
        format!("{self}-{}", uuid.into_uuid())
    }

    /// Whether the file at this URI was written for the table.
    pub(super) fn has_written(self, uri: &str) -> bool {
        FileName::parse(uri).is_some_and(|name| name.owner == Some(self))
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "t{:016x}", self.0)
    }
}

/// The times of the first and the last commit whose rows a file has, in milliseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CommitTimes {
    pub(super) first_ms: i64,
    pub(super) last_ms: i64,
}

impl CommitTimes {
    pub(super) fn at(time_ms: i64) -> Self {
        Self { first_ms: time_ms, last_ms: time_ms }
    }

    pub(super) fn union(self, other: Self) -> Self {
        Self { first_ms: self.first_ms.min(other.first_ms), last_ms: self.last_ms.max(other.last_ms) }
    }

    /// Returns the start of a file's name.
    pub(super) fn prefix(self) -> String {
        format!("c{}_{}-", self.first_ms, self.last_ms)
    }

    fn parse(prefix: &str) -> Option<Self> {
        let (times, _) = prefix.strip_prefix('c')?.split_once('-')?;
        let (first, last) = times.split_once('_')?;
        Some(Self { first_ms: first.parse().ok()?, last_ms: last.parse().ok()? })
    }
}

/// The facts in a file's name.
pub(super) struct FileName {
    /// `None` in the names of earlier releases.
    pub(super) owner: Option<Owner>,
    /// The sequence number of the only snapshot that can introduce the file.
    pub(super) sequence_number: Option<i64>,
    /// The time at which the name was made, in milliseconds since 1970.
    pub(super) created_at_ms: i64,
    /// `None` unless its rows were in other files before.
    pub(super) commit_times: Option<CommitTimes>,
}

impl FileName {
    /// Parses the last part of a URI. Returns `None` for the files of other engines.
    pub(super) fn parse(uri: &str) -> Option<Self> {
        let (stem, extension) = last_part(uri).split_once('.')?;
        let (prefix, uuid) = stem.split_at_checked(stem.len().checked_sub(UUID_LENGTH)?)?;
        let uuid = Uuid::try_parse(uuid).ok().filter(|uuid| uuid.get_version_num() == 7)?;
        let (seconds, nanos) = uuid.get_timestamp()?.to_unix();
        let mark = prefix.rsplit('-').nth(1).and_then(|mark| mark.strip_prefix('t'));

        ["parquet", "avro", "metadata.json", KEYS_EXTENSION].contains(&extension).then_some(Self {
            owner: mark.and_then(|digits| u64::from_str_radix(digits, 16).ok()).map(Owner),
            sequence_number: prefix.rsplit('-').nth(2).and_then(|part| part.strip_prefix('s')?.parse().ok()),
            created_at_ms: i64::try_from(seconds * 1000 + u64::from(nanos / 1_000_000)).ok()?,
            commit_times: CommitTimes::parse(prefix),
        })
    }
}

pub(super) fn last_part(uri: &str) -> &str {
    uri.rsplit('/').next().unwrap_or(uri)
}

//! The version of a key, and the rules by which it admits a change.

mod row_digest;

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use message::change::Position;

pub(crate) use self::row_digest::RowDigest;

/// The positions of the last change and of the last snapshot that wrote a key.
///
/// The two are kept apart because a change that follows a snapshot may have a lower position: its transaction was
/// open when the snapshot started, or the source has failed over since.
///
/// The text form is stored: `[+SECOND_ROW ]CHANGE SNAPSHOT[ COPIED COLUMNS]`, with `-` for a missing position.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Version {
    pub(crate) change: Option<Position>,
    pub(crate) snapshot: Option<Position>,
    /// Set if the last change took columns from the old row, for this key or for a new one.
    pub(crate) copied: Option<Box<Copied>>,
    /// The digest of the key's row, if the transaction of `change` has inserted it over another one. With a deferrable
    /// key, a delete of one of the two follows.
    pub(crate) second_row: Option<RowDigest>,
}

/// The columns that a change omitted, and the last change that is known to have set one of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Copied {
    pub(crate) change: Option<Position>,
    pub(crate) columns: Vec<String>,
}

/// The place of a record relative to a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Age {
    Older,
    Duplicate,
    /// The positions cannot tell. The order of arrival decides, so a replay ends in the same result.
    Tie,
    Newer,
}

impl Version {
    /// Compares a change with this version. `is_unique` tells that no other change has its position.
    pub(crate) fn age_of_change(&self, position: &Position, is_unique: bool) -> Age {
        match self.change.as_ref().map(|change| position.compare(change)) {
            // Debezium continues in the log of another server, or in one that was reset.
            Some(Ordering::Less)
                if !is_unique && self.change.iter().any(|own| position.continues_in_other_log(own)) =>
            {
                Age::Newer
            }
            Some(Ordering::Less) => Age::Older,
            Some(Ordering::Equal) if is_unique => Age::Duplicate,
            Some(Ordering::Equal) => Age::Tie,
            Some(Ordering::Greater) | None => Age::Newer,
        }
    }

    /// Compares a row of a snapshot with this version.
    pub(crate) fn age_of_snapshot(&self, position: &Position) -> Age {
        let order = |other: &Option<Position>| {
            other
                .as_ref()
                .filter(|other| !position.continues_in_other_log(other))
                .map(|other| position.compare(other))
        };
        match (order(&self.snapshot), order(&self.change)) {
            (Some(Ordering::Equal), _) if position.has_offset() => Age::Duplicate,
            (Some(Ordering::Less), _) | (_, Some(Ordering::Less)) => Age::Older,
            _ => Age::Newer,
        }
    }

    /// Compares a truncate with this version, which the last truncate gave to all keys.
    pub(crate) fn age_of_truncate(&self, position: &Position) -> Age {
        if self.change.as_ref().is_some_and(|own| position.is_rewound_from(own)) {
            return Age::Newer;
        }
        self.age_of_change(position, position.has_offset())
    }

    /// Whether the version has a place in the source's log, and not only the offset of a message.
    pub fn is_from_log(&self) -> bool {
        self.change.iter().chain(&self.snapshot).any(|position| position.has_offset() || position.has_time())
    }

    /// Whether a truncate at `position` removes a row of this version, which may be from the log of a former server.
    pub fn is_truncated_by(&self, position: &Position) -> bool {
        let is_former_log = |own: &Position| position.is_rewound_from(own);
        let is_change_removed = |change: &Position| change.compare(position).is_le() || is_former_log(change);
        let is_snapshot_removed =
            |snapshot: &Position| precedes_truncate(snapshot, position) || is_former_log(snapshot);

        self.change.as_ref().is_none_or(is_change_removed)
            && self.snapshot.as_ref().is_none_or(is_snapshot_removed)
    }

    /// Whether a truncate at `position` removes the rows of all versions to which this one was raised.
    pub fn is_all_truncated_by(&self, position: &Position) -> bool {
        self.change.as_ref().is_none_or(|change| change.compare(position).is_le())
            && self.snapshot.as_ref().is_none_or(|snapshot| precedes_truncate(snapshot, position))
    }

    /// Returns the version of this key after a truncate has removed its row.
    #[must_use]
    pub fn truncated(&self, position: &Position) -> Self {
        Self { change: Some(position.clone()), snapshot: self.snapshot.clone(), ..Self::default() }
    }

    /// Raises this version so that it is at least `other`; see [`Self::is_all_truncated_by`].
    pub fn raise_to(&mut self, other: &Self) {
        for (own, other) in [(&mut self.change, &other.change), (&mut self.snapshot, &other.snapshot)] {
            if let Some(other) = other
                && own.as_ref().is_none_or(|own| own.compare(other).is_lt())
            {
                *own = Some(other.clone());
            }
        }
    }
}

/// Whether a snapshot was taken before a truncate. The truncate that announces a snapshot has the same offset. One
/// with a GTID may come from another server, whose offsets cannot be compared with the snapshot's.
pub(crate) fn precedes_truncate(snapshot: &Position, truncate: &Position) -> bool {
    match snapshot.compare(truncate) {
        Ordering::Less => true,
        Ordering::Equal => !truncate.has_offset() || truncate.has_gtid(),
        Ordering::Greater => truncate.has_gtid() && !snapshot.has_gtid(),
    }
}

struct Optional<'a>(&'a Option<Position>);

impl fmt::Display for Optional<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(position) => position.fmt(f),
            None => f.write_str("-"),
        }
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(digest) = self.second_row {
            write!(f, "+{digest} ")?;
        }
        write!(f, "{} {}", Optional(&self.change), Optional(&self.snapshot))?;
        let Some(copied) = &self.copied else { return Ok(()) };
        write!(f, " {} {}", Optional(&copied.change), serde_json::Value::from(&copied.columns[..]))
    }
}

impl FromStr for Version {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let (second_row, text) = match text.strip_prefix('+').and_then(|rest| rest.split_once(' ')) {
            Some((digest, rest)) => (Some(digest.parse()?), rest),
            None => (None, text),
        };

        let position = |text: &str| (text != "-").then(|| text.parse()).transpose();
        let (change, snapshot, copied) = match text.splitn(4, ' ').collect::<Vec<_>>()[..] {
            [change, snapshot] => (change, snapshot, None),
            [change, snapshot, copied, columns] => {
                let columns = serde_json::from_str(columns).map_err(drop)?;
                (change, snapshot, Some(Box::new(Copied { change: position(copied)?, columns })))
            }
            _ => return Err(()),
        };
        Ok(Self { change: position(change)?, snapshot: position(snapshot)?, copied, second_row })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_versions_stay_readable() {
        for text in ["- -", "1a.2/5/0/7 10.0///", r#"1a.2/5// - 10.1/4// ["a b","c"]"#, "+1f.c0 1a.2/5// -"] {
            assert_eq!(text.parse::<Version>().unwrap().to_string(), text);
        }
        assert_eq!("-".parse::<Version>(), Err(()));
    }
}

//! Global transaction IDs (GTIDs), which name a transaction on every server of a replication group.

use std::collections::BTreeMap;
use std::fmt;

use mysql_async::Sid;
use mysql_async::binlog::events::{Event, GtidEvent, PreviousGtidsEvent};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Gtid {
    /// The source, `UUID` or `UUID:TAG`, and the transaction's number there.
    Mysql(String, u64),
    /// The replication domain, the server's ID and the sequence number.
    Mariadb(u32, u32, u64),
}

/// The transactions that a server has executed, or that a stream has read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum GtidSet {
    /// The sorted, disjoint and inclusive ranges of numbers of each source.
    Mysql(BTreeMap<String, Vec<(u64, u64)>>),
    /// The server ID and sequence number of each domain's last transaction.
    Mariadb(BTreeMap<u32, (u32, u64)>),
}

impl From<&GtidEvent> for Gtid {
    fn from(event: &GtidEvent) -> Self {
        Self::Mysql(source_name(event.sid(), event.tag().map(|tag| &**tag)), event.gno())
    }
}

pub(super) const MARIADB_GTID_EVENT: u8 = 162;

/// The event with which `MariaDB` starts each transaction.
pub(super) struct MariadbGtidEvent {
    pub(super) domain: u32,
    pub(super) sequence: u64,
    /// Whether a single statement follows, without BEGIN and COMMIT.
    pub(super) is_standalone: bool,
    /// Whether that statement is the start or the rollback of an ALTER, which `binlog_alter_two_phase` logs.
    pub(super) is_uncommitted_alter: bool,
}

impl MariadbGtidEvent {
    /// Returns `None` for another kind of event. The layout is that of `Gtid_log_event` in the server.
    pub(super) fn parse(event: &Event) -> Option<Self> {
        const STANDALONE: u8 = 1;
        const HAS_COMMIT_ID: u8 = 2;
        const XA: u8 = 64 | 128;
        const START_OR_ROLLBACK_ALTER: u8 = 2 | 8;

        if event.header().event_type_raw() != MARIADB_GTID_EVENT {
            return None;
        }

        let data = event.data();
        let (sequence, data) = data.split_first_chunk()?;
        let (domain, data) = data.split_first_chunk()?;
        let (flags, data) = data.split_first()?;
        // A second byte of flags follows the optional commit ID. An XA transaction has its XID there instead.
        let extra_flags =
            data.get(if flags & HAS_COMMIT_ID == 0 { 0 } else { 8 }).filter(|_| flags & XA == 0);

        Some(Self {
            domain: u32::from_le_bytes(*domain),
            sequence: u64::from_le_bytes(*sequence),
            is_standalone: flags & STANDALONE != 0,
            is_uncommitted_alter: extra_flags.is_some_and(|flags| flags & START_OR_ROLLBACK_ALTER != 0),
        })
    }
}

fn source_name(uuid: [u8; 16], tag: Option<&str>) -> String {
    let groups = [0..4, 4..6, 6..8, 8..10, 10..16].map(|range| data_encoding::HEXLOWER.encode(&uuid[range]));
    groups.join("-") + &tag.map_or_default(|tag| format!(":{tag}"))
}

impl GtidSet {
    /// Parses `UUID[:TAG]:1-5:7,…`, or for `MariaDB` `DOMAIN-SERVER-SEQUENCE,…`.
    pub(super) fn parse(text: &str, is_mariadb: bool) -> Option<Self> {
        let mut set = if is_mariadb { Self::Mariadb(BTreeMap::new()) } else { Self::Mysql(BTreeMap::new()) };
        for entry in text.split(',').map(str::trim).filter(|entry| !entry.is_empty()) {
            if is_mariadb {
                let (domain, rest) = entry.split_once('-')?;
                let (server, sequence) = rest.split_once('-')?;
                set.insert(Gtid::Mariadb(domain.parse().ok()?, server.parse().ok()?, sequence.parse().ok()?));
                continue;
            }

            let (uuid, parts) = entry.split_once(':')?;
            let mut source = uuid.to_owned();
            for part in parts.split(':') {
                if part.starts_with(|c: char| c.is_ascii_digit()) {
                    let (first, last) = part.split_once('-').unwrap_or((part, part));
                    set.insert_range(source.clone(), (first.parse().ok()?, last.parse().ok()?));
                } else {
                    source = format!("{uuid}:{part}");
                }
            }
        }

        Some(set)
    }

    pub(super) fn insert(&mut self, gtid: Gtid) {
        match (self, gtid) {
            (set, Gtid::Mysql(source, number)) => set.insert_range(source, (number, number)),
            (Self::Mariadb(domains), Gtid::Mariadb(domain, server, sequence)) => {
                domains.insert(domain, (server, sequence));
            }
            (Self::Mysql(_), Gtid::Mariadb(..)) => {}
        }
    }

    /// Adds the transactions of all earlier binlog files.
    pub(super) fn insert_previous(&mut self, event: &PreviousGtidsEvent) {
        for sid in event.sids() {
            for interval in sid.intervals() {
                let source = source_name(sid.uuid(), sid.tag().map(|tag| &**tag));
                self.insert_range(source, (interval.start(), interval.end().saturating_sub(1)));
            }
        }
    }

    fn insert_range(&mut self, source: String, (mut first, mut last): (u64, u64)) {
        let Self::Mysql(sources) = self else { return };
        let ranges = sources.entry(source).or_default();
        let start = ranges.partition_point(|range| range.1.saturating_add(1) < first);
        let end = ranges.partition_point(|range| range.0 <= last.saturating_add(1)).max(start);
        for range in ranges.drain(start..end) {
            first = first.min(range.0);
            last = last.max(range.1);
        }
        ranges.insert(start, (first, last));
    }

    pub(super) fn is_empty(&self) -> bool {
        match self {
            Self::Mysql(sources) => sources.is_empty(),
            Self::Mariadb(domains) => domains.is_empty(),
        }
    }

    /// Returns whether this set has all transactions of `other`. For `MariaDB`, it compares only the sequence
    /// numbers; the server checks the rest when the stream starts.
    pub(super) fn contains(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Mysql(own), Self::Mysql(other)) => other.iter().all(|(source, ranges)| {
                let own = own.get(source).map_or(&[][..], Vec::as_slice);
                ranges.iter().all(|range| own.iter().any(|own| own.0 <= range.0 && range.1 <= own.1))
            }),
            (Self::Mariadb(own), Self::Mariadb(other)) => {
                other.iter().all(|(domain, last)| own.get(domain).is_some_and(|own| own.1 >= last.1))
            }
            _ => false,
        }
    }

    /// Converts the set for `MySQL`'s binlog request.
    pub(super) fn to_sids(&self) -> std::io::Result<Vec<Sid<'static>>> {
        self.to_string().split(',').filter(|entry| !entry.is_empty()).map(str::parse).collect()
    }
}

impl fmt::Display for GtidSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let format_source = |(source, ranges): (&String, &Vec<(u64, u64)>)| {
            ranges.iter().fold(source.clone(), |text, (first, last)| format!("{text}:{first}-{last}"))
        };
        let entries: Vec<_> = match self {
            Self::Mysql(sources) => sources.iter().map(format_source).collect(),
            Self::Mariadb(domains) => domains
                .iter()
                .map(|(domain, (server, sequence))| format!("{domain}-{server}-{sequence}"))
                .collect(),
        };
        f.write_str(&entries.join(","))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    const A: &str = "0a0a0a0a-0a0a-0a0a-0a0a-0a0a0a0a0a0a";

    fn mysql(text: &str) -> GtidSet {
        GtidSet::parse(&text.replace('A', A), false).unwrap()
    }

    #[test]
    fn a_tag_applies_to_the_ranges_after_it() {
        let mut set = mysql("A:1-5:7:batch:1-2,\nb:3");
        set.insert(Gtid::Mysql(source_name([10; 16], Some("batch")), 3));
        set.insert(Gtid::Mysql(source_name([10; 16], None), 6));
        assert_eq!(set.to_string(), format!("{A}:1-7,{A}:batch:1-3,b:3-3"));
        assert_eq!(mysql("A:1-7:batch:1-3").to_sids().unwrap().len(), 2);
    }

    #[test]
    fn a_set_with_a_hole_does_not_contain_the_missing_transaction() {
        assert!(mysql("A:1-9").contains(&mysql("A:1-3:5")));
        assert!(!mysql("A:1-3:5-9").contains(&mysql("A:1-5")));
        assert!(!mysql("A:1-9").contains(&mysql("A:batch:1")));
    }

    #[test]
    fn mariadb_keeps_the_last_transaction_of_each_domain() {
        let mariadb = |text| GtidSet::parse(text, true).unwrap();
        let mut set = mariadb("0-1-5,2-1-9");
        set.insert(Gtid::Mariadb(0, 7, 6));
        assert_eq!(set.to_string(), "0-7-6,2-1-9");
        assert!(set.contains(&mariadb("0-1-5")));
        assert!(!set.contains(&mariadb("0-1-7")) && !set.contains(&mariadb("1-1-1")));
    }

    proptest! {
        #[test]
        fn ranges_hold_exactly_the_inserted_numbers(ranges in prop::collection::vec((1..40_u64, 0..5_u64), 1..12)) {
            let (mut set, mut numbers) = (mysql(""), BTreeSet::new());
            for (first, length) in ranges {
                set.insert_range(A.into(), (first, first + length));
                numbers.extend(first..=first + length);
            }
            for number in 1..50 {
                let has_pair = numbers.contains(&number) && numbers.contains(&(number + 1));
                prop_assert_eq!(set.contains(&mysql(&format!("A:{number}"))), numbers.contains(&number));
                prop_assert_eq!(set.contains(&mysql(&format!("A:{number}-{}", number + 1))), has_pair);
            }
        }
    }
}

//! The position of a change in its database's log, which orders changes that arrive by different partitions.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use super::{ObjectFields, json_text};

const MICROS_PER_MINUTE: i64 = 60_000_000;

/// The start of the origin under which a Kafka offset stands in for a GTID.
const PARTITION_ORIGIN: &str = "partition";

/// The position of a change at its source, as far as the record tells it.
///
/// The text form is stored by sinks: `OFFSET/TIME/ORIGIN/NUMBER`, with empty parts where they are unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// The LSN, or the binlog's file number and position, and the number of the change there.
    offset: Option<(u64, u64)>,
    /// The time of the commit or statement, in microseconds since 1970.
    time_us: Option<i64>,
    /// The origin of the GTID (`MySQL`'s server UUID or `MariaDB`'s domain) and its sequence number.
    gtid: Option<Arc<(String, u64)>>,
}

impl Position {
    /// Compares two positions by the best measure that both have. `Equal` also means that there is none.
    ///
    /// GTIDs come first, because binlog positions start anew after a failover. Times come last, because a
    /// statement that waited for a lock has an earlier time than the one that it waited for. So this is no total
    /// order, and `sort_by` must not be used with it.
    pub fn compare(&self, other: &Self) -> Ordering {
        let by_time = self.time_us.zip(other.time_us).map(|(a, b)| a.cmp(&b));
        let by_offset = self.offset.zip(other.offset).map(|(a, b)| a.cmp(&b));
        match (self.gtid.as_deref(), other.gtid.as_deref()) {
            (Some((a, m)), Some((b, n))) if a == b => m.cmp(n).then(by_offset.unwrap_or(Ordering::Equal)),
            (Some(_), Some(_)) => by_time.unwrap_or(Ordering::Equal),
            _ => by_offset.or(by_time).unwrap_or(Ordering::Equal),
        }
    }

    /// Moves on to `other` if that is later in the log. The time never goes back.
    pub fn advance_to(&mut self, other: &Self) {
        if self.compare(other).is_le() {
            *self = Self { time_us: self.time_us.max(other.time_us), ..other.clone() };
        }
    }

    /// Whether this position is before `other` in the log, although its time is more than a minute later.
    pub fn is_rewound_from(&self, other: &Self) -> bool {
        let is_much_later = |(own, other): (i64, i64)| own.saturating_sub(other) > MICROS_PER_MINUTE;
        self.compare(other).is_lt() && self.time_us.zip(other.time_us).is_some_and(is_much_later)
    }

    /// Whether this position of Debezium is before `other` in the log, but is a later change of the same row.
    ///
    /// PostgreSQL's times are those of the commits, so they have the order of a row's changes. `MySQL`'s positions have
    /// a GTID, and the time of a statement that may have waited for a lock.
    pub fn continues_in_other_log(&self, other: &Self) -> bool {
        if self.has_gtid() || other.has_gtid() {
            return self.is_rewound_from(other);
        }
        let is_later = self.time_us.zip(other.time_us).is_some_and(|(own, other)| own > other);
        is_later && self.compare(other).is_lt()
    }

    /// Whether both positions have the same time, as the changes of one transaction do.
    pub fn is_simultaneous(&self, other: &Self) -> bool {
        self.has_time() && self.time_us == other.time_us
    }

    /// Returns a position directly after this one.
    #[must_use]
    pub fn successor(&self) -> Self {
        Self { offset: self.offset.map(|(place, number)| (place, number.saturating_add(1))), ..self.clone() }
    }

    /// Whether the position has a time. Those of db-extract's snapshots have none.
    pub fn has_time(&self) -> bool {
        self.time_us.is_some()
    }

    /// Whether the position has a GTID, so that its offset may be that of another server's log.
    pub fn has_gtid(&self) -> bool {
        self.gtid.is_some()
    }

    /// Whether the position has a place in a log, and not only a time.
    pub fn has_offset(&self) -> bool {
        self.offset.is_some()
    }

    /// Whether this is only the offset of a Kafka message, which orders the changes of one partition.
    pub fn is_message_offset(&self) -> bool {
        self.gtid.as_deref().is_some_and(|(origin, _)| origin.starts_with(PARTITION_ORIGIN))
    }

    /// Returns the offset of the message in a line; the default if the line is no message.
    pub fn from_message(line: &[u8]) -> Self {
        let message = ObjectFields::parse(line).filter(|fields| fields.is_record("message"));
        message.map_or_default(|message| Self::default().or_message_offset(&message))
    }

    /// Reads the `src` of a `row_change`.
    pub(super) fn from_native(source: &ObjectFields) -> Self {
        let place =
            source.get("lsn").text().and_then(|text| parse_lsn(&text).or_else(|| parse_binlog(&text)));
        Self {
            offset: place.map(|place| (place, source.integer("seq").unwrap_or(0))),
            time_us: source.get("ts").text().and_then(|text| values::time::parse_micros(&text)),
            gtid: source.get("tx").text().and_then(|text| parse_gtid(&text)).map(Arc::new),
        }
    }

    /// Reads the `source` of a Debezium envelope.
    pub(super) fn from_debezium(source: &ObjectFields, envelope: &ObjectFields) -> Self {
        let binlog = || binlog_place(&source.get("file").text()?, source.integer("pos")?);
        let place = source.integer("lsn").or_else(binlog);
        let time_us = |fields: &ObjectFields| {
            let micros = fields.integer("ts_us").or_else(|| fields.integer("ts_ms")?.checked_mul(1000));
            micros.and_then(|micros| i64::try_from(micros).ok()).filter(|micros| *micros > 0)
        };

        // Without GTIDs, only the server's ID shows that a binlog position is from the log of another server.
        let server = || Some((format!("server{}", source.integer("server_id").filter(|id| *id > 0)?), 0));
        Self {
            offset: place.map(|place| (place, source.integer("row").unwrap_or(0))),
            time_us: time_us(source).or_else(|| time_us(envelope)),
            gtid: source.get("gtid").text().and_then(|text| parse_gtid(&text)).or_else(server).map(Arc::new),
        }
    }

    /// Falls back on the offset of the Kafka message, which orders the changes of one partition.
    pub(super) fn or_message_offset(self, message: &ObjectFields) -> Self {
        if self != Self::default() {
            return self;
        }
        let origin = format!("{PARTITION_ORIGIN}{}", json_text(message.get("partition")));
        Self { gtid: message.integer("offset").map(|offset| Arc::new((origin, offset))), ..self }
    }
}

/// Parses a PostgreSQL LSN such as `16/B374D848`.
fn parse_lsn(text: &str) -> Option<u64> {
    let (high, low) = text.split_once('/')?;
    let parse = |digits| u32::from_str_radix(digits, 16).ok().map(u64::from);
    Some(parse(high)? << 32 | parse(low)?)
}

/// Parses a binlog position such as `bin.000007:1234`.
fn parse_binlog(text: &str) -> Option<u64> {
    let (file, position) = text.rsplit_once(':')?;
    binlog_place(file, position.parse().ok()?)
}

/// Joins the number of a binlog file, which has 31 bits, and a position in it, which has 32.
fn binlog_place(file: &str, position: u64) -> Option<u64> {
    let number: u32 = file.rsplit_once('.')?.1.parse().ok()?;
    Some(u64::from(number) << 32 | u64::from(u32::try_from(position).ok()?))
}

/// Parses `UUID[:TAG]:NUMBER` of `MySQL`, or `DOMAIN-SERVER-NUMBER` of `MariaDB`.
fn parse_gtid(text: &str) -> Option<(String, u64)> {
    let (origin, number) = match text.rsplit_once(':') {
        Some(parts) => parts,
        None => (text.split_once('-')?.0, text.rsplit_once('-')?.1),
    };
    let is_valid = !origin.is_empty()
        && origin.len() <= 80
        && origin.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b':' | b'_'));
    if !is_valid {
        return None;
    }
    Some((origin.to_owned(), number.parse().ok()?))
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some((place, number)) = self.offset {
            write!(f, "{place:x}.{number:x}")?;
        }

        f.write_str("/")?;
        if let Some(time_us) = self.time_us {
            write!(f, "{time_us}")?;
        }
        match self.gtid.as_deref() {
            Some((origin, number)) => write!(f, "/{origin}/{number}"),
            None => f.write_str("//"),
        }
    }
}

impl FromStr for Position {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let [offset, time_us, origin, number] = text.split('/').collect::<Vec<_>>()[..] else {
            return Err(());
        };

        let hex = |digits| u64::from_str_radix(digits, 16).map_err(drop);
        Ok(Self {
            offset: match offset.split_once('.') {
                Some((place, number)) => Some((hex(place)?, hex(number)?)),
                None if offset.is_empty() => None,
                None => return Err(()),
            },
            time_us: if time_us.is_empty() { None } else { Some(time_us.parse().map_err(drop)?) },
            gtid: match origin {
                "" => None,
                origin => Some(Arc::new((origin.to_owned(), number.parse().map_err(drop)?))),
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn native(lsn: &str, tx: &str, seq: &str, second: u8) -> Position {
        let source = format!(r#"{{"lsn":"{lsn}","tx":{tx},"seq":{seq},"ts":"2026-01-01T00:00:0{second}Z"}}"#);
        Position::from_native(&ObjectFields::parse(source.as_bytes()).unwrap())
    }

    fn assert_ascending(positions: &[Position]) {
        for pair in positions.windows(2) {
            assert_eq!(pair[0].compare(&pair[1]), Ordering::Less, "{} {}", pair[0], pair[1]);
            assert_eq!(pair[1].to_string().parse(), Ok(pair[1].clone()));
        }
    }

    #[test]
    fn log_positions_are_compared_as_numbers_and_before_times() {
        assert_ascending(&[
            native("0/FF", "null", "null", 5),
            native("0/FF", "7", "9", 4),
            native("0/FF", "7", "10", 4),
            native("0/100", "6", "1", 3),
            native("A/0", "8", "1", 2),
        ]);
        assert_ascending(&[
            native("bin.999999:900", "null", "1", 2),
            native("bin.1000000:4", "null", "1", 1),
        ]);
    }

    #[test]
    fn a_change_after_a_failover_is_later_although_its_binlog_position_is_lower() {
        assert_ascending(&[
            native("a.000009:4", r#""0-1-70""#, "1", 1),
            native("b.000001:4", r#""0-2-71""#, "1", 1),
        ]);
        assert_ascending(&[
            native("a.000009:4", r#""aa-1:70""#, "1", 1),
            native("b.000001:4", r#""bb-2:1""#, "1", 2),
        ]);
    }

    #[test]
    fn the_stored_form_is_fixed() {
        assert_eq!(native("1/A", "7", "16", 1).to_string(), "10000000a.10/1767225601000000//");
        assert_eq!("///".parse(), Ok(Position::default()));
        assert_eq!("x///".parse::<Position>(), Err(()));
    }
}

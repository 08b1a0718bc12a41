//! Parses the messages of the `pgoutput` logical decoding plug-in, protocol version 1.

use crate::{Error, Result};

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Message<'a> {
    Begin {
        commit_lsn: u64,
        /// The commit time in microseconds since 2000-01-01.
        commit_time_us: i64,
        xid: u32,
    },
    Commit {
        /// The LSN after the commit record, from which reading resumes.
        end_lsn: u64,
    },
    Relation(Relation),
    Insert(u32, Tuple<'a>),
    Update(u32, Option<OldTuple<'a>>, Tuple<'a>),
    Delete(u32, OldTuple<'a>),
    Truncate(Vec<u32>),
    /// The OID of a domain, and the name of its built-in base type.
    Domain(u32, String),
    /// An origin, another type or a logical decoding message, which is ignored.
    Other,
}

/// The definition of a table, valid for the changes that follow.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Relation {
    pub(crate) oid: u32,
    pub(crate) schema: String,
    pub(crate) name: String,
    /// Whether the replica identity is FULL, so that the log has whole old rows but does not show the key.
    pub(crate) has_full_identity: bool,
    pub(crate) columns: Vec<RelationColumn>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RelationColumn {
    pub(crate) is_key: bool,
    pub(crate) name: String,
    pub(crate) oid: u32,
    /// The type modifier (`atttypmod`), such as an encoded length; -1 if there is none.
    pub(crate) modifier: i32,
}

/// A row before a change: only its key columns, or all columns.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum OldTuple<'a> {
    Key(Tuple<'a>),
    Full(Tuple<'a>),
}

impl<'a> OldTuple<'a> {
    /// Returns the old row, if the message has all of it.
    pub(super) fn full(&self) -> Option<&Tuple<'a>> {
        if let Self::Full(tuple) = self { Some(tuple) } else { None }
    }
}

pub(crate) type Tuple<'a> = Vec<Value<'a>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Value<'a> {
    Null,
    /// A TOAST value that the change did not modify, which the message omits.
    Unchanged,
    Text(&'a [u8]),
}

pub(crate) fn parse(bytes: &[u8]) -> Result<Message<'_>> {
    Decoder(bytes).message().ok_or_else(|| {
        let tag = bytes.first().map_or('?', |byte| char::from(*byte));
        Error::invalid(format!("a message `{tag}` of {} bytes of the slot cannot be read", bytes.len()))
    })
}

struct Decoder<'a>(&'a [u8]);

impl<'a> Decoder<'a> {
    fn message(&mut self) -> Option<Message<'a>> {
        Some(match self.read_u8()? {
            b'B' => Message::Begin {
                commit_lsn: self.read_u64()?,
                commit_time_us: self.read_u64()?.cast_signed(),
                xid: self.read_u32()?,
            },
            b'C' => {
                // Skips the flags and the LSN of the commit record.
                self.take(9)?;
                Message::Commit { end_lsn: self.read_u64()? }
            }
            b'R' => Message::Relation(self.relation()?),
            b'I' => {
                let oid = self.read_u32()?;
                if self.read_u8()? != b'N' {
                    return None;
                }
                Message::Insert(oid, self.tuple()?)
            }
            b'U' => {
                let oid = self.read_u32()?;
                let mut tag = self.read_u8()?;
                let mut old_tuple = None;
                if tag != b'N' {
                    old_tuple = Some(self.old_tuple(tag)?);
                    tag = self.read_u8()?;
                }
                if tag != b'N' {
                    return None;
                }
                Message::Update(oid, old_tuple, self.tuple()?)
            }
            b'D' => {
                let oid = self.read_u32()?;
                let tag = self.read_u8()?;
                Message::Delete(oid, self.old_tuple(tag)?)
            }
            b'T' => {
                let relation_count = self.read_u32()?;
                self.read_u8()?;
                Message::Truncate((0..relation_count).map(|_| self.read_u32()).collect::<Option<_>>()?)
            }
            b'Y' => {
                // For a domain, the names are those of its base type. An empty schema is `pg_catalog`.
                let oid = self.read_u32()?;
                let schema = self.read_cstring()?;
                let name = self.read_cstring()?;
                if schema.is_empty() { Message::Domain(oid, name) } else { Message::Other }
            }
            b'O' | b'M' => Message::Other,
            _ => return None,
        })
    }

    fn relation(&mut self) -> Option<Relation> {
        let oid = self.read_u32()?;
        let schema = self.read_cstring()?;
        let name = self.read_cstring()?;
        let has_full_identity = self.read_u8()? == b'f';
        let read_column = |decoder: &mut Self| {
            let is_key = decoder.read_u8()? & 1 == 1;
            let name = decoder.read_cstring()?;
            let oid = decoder.read_u32()?;
            let modifier = decoder.read_u32()?.cast_signed();
            Some(RelationColumn { is_key, name, oid, modifier })
        };

        let column_count = self.read_u16()?;
        let columns = (0..column_count).map(|_| read_column(self)).collect::<Option<_>>()?;
        Some(Relation { oid, schema, name, has_full_identity, columns })
    }

    fn old_tuple(&mut self, tag: u8) -> Option<OldTuple<'a>> {
        match tag {
            b'K' => Some(OldTuple::Key(self.tuple()?)),
            b'O' => Some(OldTuple::Full(self.tuple()?)),
            _ => None,
        }
    }

    fn tuple(&mut self) -> Option<Tuple<'a>> {
        let column_count = self.read_u16()?;
        let read_value = |decoder: &mut Self| match decoder.read_u8()? {
            b'n' => Some(Value::Null),
            b'u' => Some(Value::Unchanged),
            b't' => {
                let length = usize::try_from(decoder.read_u32()?).ok()?;
                Some(Value::Text(decoder.take(length)?))
            }
            _ => None,
        };
        (0..column_count).map(|_| read_value(self)).collect()
    }

    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let (bytes, rest) = self.0.split_at_checked(count)?;
        self.0 = rest;
        Some(bytes)
    }

    fn read_u8(&mut self) -> Option<u8> {
        self.take(1).map(|bytes| bytes[0])
    }

    fn read_u16(&mut self) -> Option<u16> {
        self.take(2)?.try_into().ok().map(u16::from_be_bytes)
    }

    fn read_u32(&mut self) -> Option<u32> {
        self.take(4)?.try_into().ok().map(u32::from_be_bytes)
    }

    fn read_u64(&mut self) -> Option<u64> {
        self.take(8)?.try_into().ok().map(u64::from_be_bytes)
    }

    fn read_cstring(&mut self) -> Option<String> {
        let end = self.0.iter().position(|byte| *byte == 0)?;
        let cstring_bytes = self.take(end + 1)?;
        String::from_utf8(cstring_bytes[..end].to_vec()).ok()
    }
}

/// Parses an LSN such as `16/B374D848`.
pub(crate) fn parse_lsn(text: &str) -> Option<u64> {
    let (high, low) = text.split_once('/')?;
    let parse_half = |text| u32::from_str_radix(text, 16).ok().map(u64::from);
    Some(parse_half(high)? << 32 | parse_half(low)?)
}

pub(crate) fn format_lsn(lsn: u64) -> String {
    format!("{:X}/{:X}", lsn >> 32, lsn & 0xffff_ffff)
}

/// The transactions visible to a snapshot, parsed from the `xmin:xmax:xip,…` of `pg_current_snapshot`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Snapshot {
    /// The first transaction ID that had not started.
    xmax: u32,
    /// The transactions before `xmax` that were still running.
    in_progress: Vec<u32>,
}

impl Snapshot {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        // The WAL has only the low 32 bits of a transaction ID.
        let parse_low_xid =
            |text: &str| text.parse::<u64>().ok().and_then(|xid| u32::try_from(xid & 0xffff_ffff).ok());
        let mut parts = text.split(':');
        let _xmin = parse_low_xid(parts.next()?)?;
        let xmax = parse_low_xid(parts.next()?)?;
        let in_progress = parts.next()?;
        let in_progress =
            in_progress.split(',').filter(|xid| !xid.is_empty()).map(parse_low_xid).collect::<Option<_>>()?;
        Some(Self { xmax, in_progress })
    }

    pub(crate) fn is_visible(&self, xid: u32) -> bool {
        xid.wrapping_sub(self.xmax).cast_signed() < 0 && !self.in_progress.contains(&xid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn snapshot_sees_only_transactions_completed_before_it() {
        let snapshot = Snapshot::parse("731:736:731,733").unwrap();
        let visible_xids: Vec<_> = (728..740).filter(|xid| snapshot.is_visible(*xid)).collect();
        assert_eq!(visible_xids, [728, 729, 730, 732, 734, 735]);
        assert!(Snapshot::parse("10:10:").unwrap().in_progress.is_empty());

        // Transaction IDs wrap around at 2^32.
        let snapshot = Snapshot::parse("4294967290:4294967298:4294967295").unwrap();
        assert!(
            snapshot.is_visible(0)
                && snapshot.is_visible(1)
                && !snapshot.is_visible(2)
                && !snapshot.is_visible(u32::MAX)
                && snapshot.is_visible(u32::MAX - 1)
        );
        assert_eq!(Snapshot::parse("x"), None);
    }

    #[test]
    fn lsn_round_trips() {
        assert_eq!(parse_lsn("16/B374D848"), Some(0x16_b374_d848));
        assert_eq!(format_lsn(0x16_b374_d848), "16/B374D848");
        assert_eq!(parse_lsn("16"), None);
    }

    #[test]
    fn parses_an_update_with_old_key_and_unchanged_value() {
        let message = b"U\0\0\0\x07K\0\x02t\0\0\0\x01anN\0\x02t\0\0\0\x01bu";
        let old_tuple = OldTuple::Key(vec![Value::Text(b"a"), Value::Null]);
        let new_tuple = vec![Value::Text(b"b"), Value::Unchanged];
        assert_eq!(parse(message).unwrap(), Message::Update(7, Some(old_tuple), new_tuple));
        assert!(parse(&message[..10]).is_err());
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_do_not_panic(bytes: Vec<u8>) {
            let _ = parse(&bytes);
        }
    }
}

//! The messages of a query that one commit applies, reduced to the last result of each key.

use std::collections::BTreeMap;

use serde_json::value::RawValue;
use streaming_records::SourceColumns;

const GENERATION_HEADER: &[u8] = b"bareplane.generation";

/// The header `bareplane.generation`: an ID, the number of results with which it began, and `snapshot` on those.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Generation {
    id: u64,
    count: usize,
    is_snapshot: bool,
}

impl Generation {
    fn parse(bytes: &[u8]) -> Option<Self> {
        let mut words = str::from_utf8(bytes).ok()?.split(' ');
        let id = words.next()?.parse().ok()?;
        let count = words.next()?.parse().ok()?;
        Some(Self { id, count, is_snapshot: words.next() == Some("snapshot") })
    }
}

/// The place and time of a message.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Origin {
    pub(super) partition: i32,
    pub(super) time_ms: i64,
}

#[derive(Debug, Default)]
struct Latest {
    origin: Origin,
    /// `None` for a result that is gone.
    row: Option<String>,
    was_in_snapshot: bool,
}

#[derive(Debug, Default)]
pub(super) struct Batch {
    /// The newest generation; 0 for the results of a query that has never written all of them again.
    pub(super) generation: u64,
    snapshot_count: usize,
    /// Whether it has a result that the query wrote after those with which the generation began.
    has_later_result: bool,
    /// Whether compaction has removed messages between those that were read.
    pub(super) is_compacted: bool,
    /// The newest header with columns, and its time.
    columns: Option<(i64, Vec<u8>)>,
    by_key: BTreeMap<String, Latest>,
    without_key: Vec<String>,
    pub(super) bytes: usize,
    pub(super) message_count: u64,
}

impl Batch {
    pub(super) fn new(generation: u64) -> Self {
        Self { generation, ..Self::default() }
    }

    pub(super) fn push<'a>(
        &mut self,
        origin: Origin,
        (key, value): (Option<&[u8]>, Option<&[u8]>),
        headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    ) {
        let mut generation = Generation::default();
        let mut columns = None;
        for header in headers {
            match header {
                (GENERATION_HEADER, Some(bytes)) => generation = Generation::parse(bytes).unwrap_or_default(),
                (SourceColumns::HEADER, bytes) => columns = bytes,
                _ => {}
            }
        }

        if generation.id < self.generation {
            return;
        } else if generation.id > self.generation {
            *self = Self::new(generation.id);
        }

        self.snapshot_count = generation.count;
        self.has_later_result |= !generation.is_snapshot;
        let is_newer = |columns: &&[u8]| {
            self.columns
                .as_ref()
                .is_none_or(|(time_ms, known)| *time_ms <= origin.time_ms && known != columns)
        };
        if let Some(columns) = columns.filter(is_newer) {
            self.columns = Some((origin.time_ms, columns.to_vec()));
        }

        self.bytes += key.unwrap_or_default().len() + value.unwrap_or_default().len();
        let row = value.map(|value| String::from_utf8_lossy(value).into_owned());
        let Some(key) = key else { return self.without_key.extend(row) };
        let latest = self.by_key.entry(String::from_utf8_lossy(key).into_owned()).or_default();
        latest.was_in_snapshot |= generation.is_snapshot && row.is_some();

        // A key moves when its topic gets more partitions.
        if latest.origin.partition == origin.partition || latest.origin.time_ms <= origin.time_ms {
            latest.origin = origin;
            latest.row = row;
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_key.is_empty() && self.without_key.is_empty()
    }

    /// Whether it has all results with which its generation began.
    pub(super) fn has_snapshot(&self) -> bool {
        // Compaction removes those that a later result has replaced.
        let may_be_replaced = self.is_compacted && self.has_later_result;
        let counts = |latest: &&Latest| latest.was_in_snapshot || may_be_replaced;
        !self.is_empty() && self.by_key.values().filter(counts).count() >= self.snapshot_count
    }

    pub(super) fn columns(&self) -> Option<SourceColumns> {
        serde_json::from_slice(&self.columns.as_ref()?.1).ok()
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = &str> {
        self.by_key
            .values()
            .filter_map(|latest| latest.row.as_deref())
            .chain(self.without_key.iter().map(String::as_str))
    }

    /// Returns the key of each result that is gone, as a row.
    pub(super) fn deleted(&self, columns: &SourceColumns) -> impl Iterator<Item = String> {
        self.by_key
            .iter()
            .filter(|(_, latest)| latest.row.is_none())
            .filter_map(|(key, _)| key_row(key, columns))
    }
}

/// A message's key is the text of one field, or a JSON list of several.
fn key_row(key: &str, columns: &SourceColumns) -> Option<String> {
    let values: Vec<String> = match &columns.key[..] {
        [name] if matches!(columns.type_of(name), Some("string" | "timestamp" | "date")) => {
            vec![serde_json::Value::from(key).to_string()]
        }
        [_] => vec![key.to_owned()],
        _ => serde_json::from_str::<Vec<&RawValue>>(key).ok()?.iter().map(ToString::to_string).collect(),
    };
    let fields = columns
        .key
        .iter()
        .zip(values)
        .map(|(name, value)| format!("{}:{value}", serde_json::Value::from(&**name)));
    Some(format!("{{{}}}", fields.collect::<Vec<_>>().join(",")))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each message is `PARTITION TIME KEY VALUE GENERATION…`; the value `-` is a tombstone.
    fn batch(messages: &[&str]) -> Batch {
        let mut batch = Batch::default();
        for message in messages {
            let words: Vec<_> = message.splitn(5, ' ').collect();
            let origin = Origin { partition: words[0].parse().unwrap(), time_ms: words[1].parse().unwrap() };
            let value = (words[3] != "-").then_some(words[3].as_bytes());
            batch.push(
                origin,
                (Some(words[2].as_bytes()), value),
                [(GENERATION_HEADER, Some(words[4].as_bytes()))].into_iter(),
            );
        }

        batch
    }

    #[test]
    fn a_generation_is_whole_with_all_its_keys_whatever_is_repeated() {
        let start = [
            "0 1 x old 5 1 snapshot",
            "0 2 a 1 7 2 snapshot",
            "0 3 a 1 7 2 snapshot",
            "0 4 c 3 7 2",
            "1 1 y old 5 1",
        ];
        assert!(!batch(&start).has_snapshot());

        let whole = batch(&[&start[..], &["1 2 b 2 7 2 snapshot", "0 5 a - 7 2"]].concat());
        assert!(whole.has_snapshot());
        assert_eq!(whole.rows().collect::<Vec<_>>(), ["2", "3"]);
    }

    #[test]
    fn a_later_result_stands_for_the_one_that_compaction_has_removed() {
        let compacted = |messages: &[&str]| Batch { is_compacted: true, ..batch(messages) };
        assert!(compacted(&["0 2 a 1 7 3 snapshot", "0 4 b 5 7 3", "1 4 c - 7 3"]).has_snapshot());
        assert!(!compacted(&["0 2 a 1 7 3 snapshot", "0 2 b 5 7 3 snapshot"]).has_snapshot());
    }

    #[test]
    fn offsets_order_a_key_within_a_partition_and_times_across_them() {
        assert_eq!(batch(&["0 9 a 1 0 0", "0 8 a 2 0 0"]).rows().collect::<Vec<_>>(), ["2"]);
        assert_eq!(batch(&["1 9 a 2 0 0", "0 8 a 1 0 0"]).rows().collect::<Vec<_>>(), ["2"]);
    }

    #[test]
    fn the_key_of_a_tombstone_becomes_a_row() {
        let row = |key: &str, names: &str| {
            key_row(
                key,
                &SourceColumns::parse(&format!(r#"{{"columns":{{"n":"int","s":"string"}},"key":{names}}}"#))
                    .unwrap(),
            )
        };
        assert_eq!(row("12", r#"["s"]"#).unwrap(), r#"{"s":"12"}"#);
        assert_eq!(row("12", r#"["n"]"#).unwrap(), r#"{"n":12}"#);
        assert_eq!(row(r#"["a,b",1]"#, r#"["s","n"]"#).unwrap(), r#"{"s":"a,b","n":1}"#);
    }
}

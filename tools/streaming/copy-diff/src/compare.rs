//! Compares two sets of rows: by their totals, and then key by key.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fmt;

use capture_stream::Digester;
use copies::OnRow;
use streaming_records::SourceColumns;

const MAX_NAMED_KEYS: usize = 20;

/// Reads all rows of one side, as they are now.
type ReadRows<'a> = &'a dyn Fn(OnRow) -> cli::Result<()>;

/// The verdict, and the description of each side.
pub(crate) struct Outcome {
    pub(crate) is_equal: bool,
    pub(crate) source: String,
    pub(crate) copy: String,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Total {
    rows: u64,
    checksum: u64,
}

impl Total {
    fn add(&mut self, hash: u64) {
        *self = Self { rows: self.rows + 1, checksum: self.checksum.wrapping_add(hash) };
    }
}

impl fmt::Display for Total {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} rows, checksum {:016x}", self.rows, self.checksum)
    }
}

/// The rows of one side, by their keys.
#[derive(Default)]
pub(crate) struct Rows {
    total: Total,
    by_key: BTreeMap<String, Total>,
}

impl Rows {
    pub(crate) fn add(&mut self, (key, hash): (String, u64)) {
        self.total.add(hash);
        self.by_key.entry(key).or_default().add(hash);
    }

    /// Compares these rows with a `copy` of them, apart from the `changing` keys.
    pub(crate) fn compare(&self, copy: &Self, changing: &HashSet<String>) -> Outcome {
        let keys: BTreeSet<_> = self.by_key.keys().chain(copy.by_key.keys()).collect();
        let differs =
            |key: &&String| self.by_key.get(*key) != copy.by_key.get(*key) && !changing.contains(*key);
        let wrong: Vec<_> = keys.into_iter().filter(differs).collect();

        let mut parts = vec![copy.total.to_string()];
        parts.extend(name_keys(&wrong, &self.by_key, &copy.by_key));
        parts.extend(describe_changing(changing.len()));
        Outcome { is_equal: wrong.is_empty(), source: self.total.to_string(), copy: parts.join("; ") }
    }
}

fn name_keys(
    wrong: &[&String],
    source: &BTreeMap<String, Total>,
    copy: &BTreeMap<String, Total>,
) -> Vec<String> {
    let mut parts = Vec::new();
    for (kind, presence) in
        [("missing", [true, false]), ("surplus", [false, true]), ("different", [true, true])]
    {
        let is_of_kind = |key: &&str| [source, copy].map(|side| side.contains_key(*key)) == presence;
        let keys: Vec<_> = wrong.iter().map(|key| key.as_str()).filter(is_of_kind).collect();
        if !keys.is_empty() {
            parts.push(format!(
                "{} {kind}: {}",
                keys.len(),
                keys[..keys.len().min(MAX_NAMED_KEYS)].join(" ")
            ));
        }
    }

    parts
}

fn describe_changing(count: usize) -> Option<String> {
    if count == 0 { None } else { Some(format!("{count} changing, and not compared")) }
}

/// Compares a copy with a source that may change meanwhile.
///
/// If the totals differ, the source is read by key, `pause` lets the copy catch up, and then the copy and once more the
/// source are read. A key is a suspect if its row in the copy matches neither read of the source. A suspect is wrong if
/// it is the same in both reads of the source and in a further read of the copy; otherwise it counts as changing.
pub(crate) fn compare(
    columns: &SourceColumns,
    source: ReadRows,
    copy: ReadRows,
    pause: impl Fn() -> cli::Result<()>,
) -> cli::Result<Outcome> {
    let digester = Digester::new(columns);
    let scan = |read: ReadRows, keeps_keys: bool| {
        let mut total = Total::default();
        let mut by_key = BTreeMap::<_, Total>::new();
        read(&mut |row| {
            let hash = digester.hash(row);
            total.add(hash);
            if keeps_keys {
                by_key.entry(digester.key(row)).or_default().add(hash);
            }
        })
        .map(|()| (total, by_key))
    };

    let (total, _) = scan(source, false)?;
    if scan(copy, false)?.0 == total {
        return Ok(Outcome { is_equal: true, source: total.to_string(), copy: total.to_string() });
    }

    let (_, before) = scan(source, true)?;
    pause()?;
    let (copy_total, copied) = scan(copy, true)?;
    let (source_total, after) = scan(source, true)?;
    let is_suspect =
        |key: &&String| copied.get(*key) != before.get(*key) && copied.get(*key) != after.get(*key);
    let suspects: BTreeSet<_> = before.keys().chain(copied.keys()).filter(is_suspect).collect();
    let mut wrong: Vec<_> =
        suspects.iter().copied().filter(|key| before.get(*key) == after.get(*key)).collect();

    if !wrong.is_empty() {
        // The copy may have shown a row that came and went between the two reads of the source.
        pause()?;
        let (_, later) = scan(copy, true)?;
        wrong.retain(|key| later.get(*key) == copied.get(*key));
    }

    let mut parts = vec![copy_total.to_string()];
    parts.extend(name_keys(&wrong, &before, &copied));
    parts.extend(describe_changing(suspects.len() - wrong.len()));
    Ok(Outcome { is_equal: wrong.is_empty(), source: source_total.to_string(), copy: parts.join("; ") })
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// Each side has its rows, as pairs of key and value, before and after the first pause.
    fn outcome(source: [&[(u8, u8)]; 2], copy: [&[(u8, u8)]; 2]) -> Outcome {
        let time = Cell::new(0);
        let read = |side: [&[(u8, u8)]; 2], on_row: OnRow| {
            for (id, n) in side[time.get()] {
                on_row(format!(r#"{{"id":{id},"n":{n}}}"#).as_bytes());
            }
            Ok(())
        };

        let columns = SourceColumns::parse(r#"{"columns":{"id":"int","n":"int"},"key":["id"]}"#).unwrap();
        let pause = || {
            time.set(1);
            Ok(())
        };
        compare(&columns, &|on_row| read(source, on_row), &|on_row| read(copy, on_row), pause).unwrap()
    }

    #[test]
    fn names_missing_surplus_changed_and_doubled_keys() {
        let found = outcome([&[(1, 0), (2, 0), (3, 0)]; 2], [&[(2, 1), (3, 0), (3, 0), (4, 0)]; 2]);
        assert!(!found.is_equal);
        assert!(
            found
                .copy
                .ends_with(r#"1 missing: {"id":1}; 1 surplus: {"id":4}; 2 different: {"id":2} {"id":3}"#),
            "{}",
            found.copy
        );
    }

    #[test]
    fn a_copy_that_only_lags_is_equal() {
        let found = outcome([&[(1, 1), (2, 1)], &[(1, 1), (2, 3), (3, 0)]], [&[], &[(1, 1), (2, 2)]]);
        assert!(found.is_equal && found.copy.ends_with("1 changing, and not compared"));
    }
}

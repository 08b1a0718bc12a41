//! Compares two sets of rows: by their totals, and then key by key.

use std::collections::{BTreeMap, BTreeSet};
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

/// `pause` lets the copy catch up with the source as it was before.
pub(crate) fn compare(
    columns: &SourceColumns,
    source: ReadRows,
    copy: ReadRows,
    pause: impl Fn() -> cli::Result<()>,
) -> cli::Result<Outcome> {
    let digester = Digester::new(columns);
    let scan = |read: ReadRows, keeps_keys: bool| {
        let (mut total, mut by_key) = (Total::default(), BTreeMap::<_, Total>::new());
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
    let ((copy_total, copied), (source_total, after)) = (scan(copy, true)?, scan(source, true)?);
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
    for (kind, presence) in
        [("missing", [true, false]), ("surplus", [false, true]), ("different", [true, true])]
    {
        let keys: Vec<_> = wrong
            .iter()
            .filter(|key| [&before, &copied].map(|side| side.contains_key(**key)) == presence)
            .map(|key| key.as_str())
            .collect();
        parts.extend(
            (!keys.is_empty()).then(|| {
                format!("{} {kind}: {}", keys.len(), keys[..keys.len().min(MAX_NAMED_KEYS)].join(" "))
            }),
        );
    }
    parts.extend(
        (suspects.len() > wrong.len())
            .then(|| format!("{} changing, and not compared", suspects.len() - wrong.len())),
    );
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
            side[time.get()]
                .iter()
                .for_each(|(id, n)| on_row(format!(r#"{{"id":{id},"n":{n}}}"#).as_bytes()));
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

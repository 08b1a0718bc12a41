//! Deduplicates the rows that an incremental read fetches again when it resumes.

use std::collections::{BTreeMap, HashMap};

use sha2::{Digest, Sha256};

use crate::scalar::Scalar;
use crate::time::{self, TextTimestamp};
use crate::{Error, Result};

const MAX_OVERLAP_ROWS: usize = 1_000_000;

/// A row that was already emitted: its cursor time in microseconds and the first half of its line's SHA-256.
/// Identical rows are listed once per emission.
pub type SeenRow = (i64, String);

/// Remembers the most recently emitted rows, so that a run can start slightly earlier without emitting
/// duplicates.
///
/// It covers either a time window before the newest row, or the rows that share the last cursor value, which
/// later inserts may also have.
#[derive(Clone, Debug, Default)]
pub struct Overlap {
    /// The length of the time window; 0 covers only the last cursor value.
    window_us: i64,
    newest_us: Option<i64>,
    seen_rows: BTreeMap<(i64, u128), RowCounts>,
    /// The number of rows in `seen_rows`, counting repeats.
    row_count: usize,
    /// The rows of the current batch, which move to `seen_rows` when the batch is complete.
    pending_rows: Vec<(i64, u128)>,
    group: CursorGroup,
}

/// Counters for one distinct row.
#[derive(Clone, Copy, Debug, Default)]
struct RowCounts {
    /// The number of times that the row was emitted, over all runs.
    emit_count: u32,
    /// The number of times that this run fetched the row.
    fetch_count: u32,
}

/// The current group of rows with equal cursor values.
#[derive(Clone, Debug, Default)]
struct CursorGroup {
    /// The number of leading cursor columns that define a group.
    column_count: usize,
    /// Whether a unique key after those columns distinguishes the rows of a group.
    has_key: bool,
    /// The previous run's last cursor value, kept until it is compared with the first row.
    resumed_value: Option<Vec<Scalar>>,
    /// The last row's cursor value, in the database's own encoding.
    last_value: Vec<u8>,
    /// A reused buffer for the cursor value of the row that is being checked.
    next_value: Vec<u8>,
    /// The offset of the group's first line in the batch.
    start_offset: usize,
    /// Whether the group began in the current batch, rather than in an earlier batch or run.
    started_in_batch: bool,
    /// Counts, by hash, of the group's already emitted rows that this run has not fetched yet.
    unmatched_rows: HashMap<u128, u32>,
}

/// The lower bound of the query that resumes a run.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum StartBound {
    /// The first sort column is at least this value.
    AtLeast(Scalar),
    /// This many leading sort columns are at least those of the last row.
    LastGroup(usize),
    /// Strictly after the last row.
    AfterLastRow,
}

/// The rows that a query selects, relative to the resume position.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Selection<'a> {
    /// The rows to deliver: those from a bound on, or all.
    From(Option<&'a StartBound>),
    /// The last row, if it follows the position.
    Last,
    /// The first rows up to the position, or the last ones in descending order.
    Sample { is_descending: bool },
}

impl<'a> Selection<'a> {
    /// Returns the comparison operator and the values for the leading sort columns. No values mean no condition.
    pub(crate) fn condition(self, position: &'a [Scalar]) -> (&'static str, &'a [Scalar]) {
        match self {
            Self::From(None) => ("", &[]),
            Self::From(Some(StartBound::AtLeast(first))) => (">=", std::slice::from_ref(first)),
            Self::From(Some(StartBound::LastGroup(columns))) => (">=", &position[..*columns]),
            Self::From(Some(StartBound::AfterLastRow)) | Self::Last => (">", position),
            Self::Sample { .. } => ("<=", position),
        }
    }

    /// Returns the end of the query, for these quoted sort columns.
    pub(crate) fn order_by(self, columns: &[String]) -> String {
        if columns.is_empty() {
            return String::new();
        }

        match self {
            Self::From(_) => format!(" ORDER BY {}", columns.join(",")),
            Self::Last => format!(" ORDER BY {} DESC LIMIT 1", columns.join(" DESC,")),
            Self::Sample { is_descending } => {
                let direction = if is_descending { " DESC" } else { "" };
                let columns: Vec<_> = columns.iter().map(|column| format!("{column}{direction}")).collect();
                format!(" ORDER BY {} LIMIT {}", columns.join(","), crate::sample::SAMPLE_ROWS)
            }
        }
    }
}

/// Access to the sort columns of the row that was just read.
pub(crate) trait SortKey {
    /// Returns the value of the sort column at `index`.
    fn scalar(&self, index: usize) -> Result<Scalar>;
    /// Appends that value in the database's own encoding to `out`.
    fn append_bytes(&self, index: usize, out: &mut Vec<u8>);
}

impl Overlap {
    /// Creates an overlap from the rows that earlier runs emitted. A `window_ms` of 0 covers only the last
    /// cursor value.
    ///
    /// # Errors
    /// Fails if a row's hash is not hexadecimal.
    pub fn new(window_ms: u64, seen: &[SeenRow]) -> Result<Self> {
        let window_us = i64::try_from(window_ms).unwrap_or(i64::MAX).saturating_mul(1000);
        let newest_us = seen.iter().map(|(time_us, _)| *time_us).max();
        let mut overlap = Self { window_us, newest_us, ..Self::default() };
        for (time_us, hash) in seen {
            let hash = u128::from_str_radix(hash, 16);
            let hash = hash.map_err(|_| Error::invalid("an earlier row has no hash"))?;
            if window_us > 0 || Some(*time_us) == newest_us {
                overlap.remember((*time_us, hash), 0);
            }
        }

        Ok(overlap)
    }

    /// Returns the bound for resuming from the position `after`. `group` is the result of [`cursor_group`].
    pub(crate) fn start_bound(
        &mut self,
        after: Option<&[Scalar]>,
        group: (usize, bool),
    ) -> Result<StartBound> {
        (self.group.column_count, self.group.has_key) = group;
        let Some(after) = after else { return Ok(StartBound::AfterLastRow) };
        if self.window_us > 0 {
            return Ok(StartBound::AtLeast(self.window_start(&after[0])?));
        }

        self.group.resumed_value = Some(after[..self.group.column_count].to_vec());
        // The state has no rows of the group if an older version wrote it, or if the group was too large.
        let has_group_rows = self.group.column_count > 0 && !self.seen_rows.is_empty();
        Ok(if has_group_rows {
            StartBound::LastGroup(self.group.column_count)
        } else {
            StartBound::AfterLastRow
        })
    }

    /// Returns the cursor value one window before `position`.
    fn window_start(&self, position: &Scalar) -> Result<Scalar> {
        match position {
            Scalar::Int(number) => {
                let (_, unit) = time::unix_to_micros(*number).ok_or_else(|| not_a_time_error(position))?;
                Ok(Scalar::Int(number.saturating_sub(self.window_us / unit)))
            }
            #[expect(clippy::cast_precision_loss, reason = "a span; the position is no more exact")]
            Scalar::Real(number) => Ok(Scalar::Real(number - self.window_us as f64 / 1e6)),
            Scalar::Text(text) => {
                let timestamp = TextTimestamp::parse(text).ok_or_else(|| not_a_time_error(position))?;
                Ok(Scalar::Text(timestamp.format_earlier(self.window_us)))
            }
            Scalar::Bytes(_) => Err(not_a_time_error(position)),
        }
    }

    /// Returns whether a row has not been emitted before. Its JSON is the last line of `lines`, starting at
    /// `line_start`.
    ///
    /// # Errors
    /// Fails if the cursor is not a time, or if the overlap has too many rows.
    pub(crate) fn is_new(&mut self, row: &dyn SortKey, lines: &[u8], line_start: usize) -> Result<bool> {
        if self.window_us == 0 {
            return self.group.is_new(row, lines, line_start, &self.seen_rows);
        }

        let time_us = cursor_micros(&row.scalar(0)?)?;
        self.newest_us = self.newest_us.max(Some(time_us));
        let row = (time_us, hash_line(&lines[line_start..]));
        let counts = self.seen_rows.entry(row).or_default();
        counts.fetch_count += 1;
        if counts.fetch_count <= counts.emit_count {
            return Ok(false);
        }

        self.pending_rows.push(row);
        if self.row_count + self.pending_rows.len() > MAX_OVERLAP_ROWS {
            return Err(too_many_rows_error("shorten it"));
        }
        Ok(true)
    }

    /// Remembers the rows of a complete batch that ends at `position`.
    ///
    /// # Errors
    /// Fails if there are too many rows and no key distinguishes them.
    pub(crate) fn commit_batch(&mut self, lines: &[u8], position: &[Scalar]) -> Result<()> {
        if self.window_us > 0 {
            for row in std::mem::take(&mut self.pending_rows) {
                self.remember(row, 0);
            }
            let oldest_us = self.newest_us.unwrap_or_default().saturating_sub(self.window_us);
            let retained_rows = self.seen_rows.split_off(&(oldest_us, 0));
            let expired_rows = std::mem::replace(&mut self.seen_rows, retained_rows);
            self.row_count -= expired_rows.values().map(|counts| counts.emit_count as usize).sum::<usize>();
            return Ok(());
        }

        if self.group.column_count == 0 {
            return Ok(());
        }

        if std::mem::take(&mut self.group.started_in_batch) {
            self.seen_rows.clear();
            self.row_count = 0;
            self.newest_us = Some(cursor_micros(&position[0]).unwrap_or_default());
        } else if self.row_count == 0 {
            // The group's earlier rows were not remembered, so the next run resumes after the last row.
            return Ok(());
        }

        let time_us = self.newest_us.unwrap_or_default();
        for line in lines[self.group.start_offset..].split_inclusive(|byte| *byte == b'\n') {
            self.remember((time_us, hash_line(line)), 1);
        }

        self.group.start_offset = 0;
        if self.row_count > MAX_OVERLAP_ROWS {
            if !self.group.has_key {
                return Err(too_many_rows_error("choose cursor columns that are unique"));
            }
            self.seen_rows.clear();
            self.row_count = 0;
        }
        Ok(())
    }

    fn remember(&mut self, row: (i64, u128), fetched: u32) {
        let counts = self.seen_rows.entry(row).or_default();
        counts.emit_count += 1;
        counts.fetch_count += fetched;
        self.row_count += 1;
    }

    /// Returns whether `cursor` is older than the newest row, as it is for rows that were committed late.
    pub(crate) fn is_late(&self, cursor: &Scalar) -> bool {
        self.window_us > 0
            && self
                .newest_us
                .is_some_and(|newest| cursor_micros(cursor).is_ok_and(|time_us| time_us < newest))
    }

    /// Returns whether any rows need to be remembered.
    pub(crate) fn is_needed(&self) -> bool {
        self.window_us > 0 || self.group.column_count > 0
    }

    /// Returns the number of remembered rows.
    pub fn rows(&self) -> usize {
        self.row_count
    }

    /// Returns the remembered rows, which come from complete batches only.
    pub fn seen(&self) -> Vec<SeenRow> {
        let repeat = |((time_us, hash), repeat): (&(i64, u128), &RowCounts)| {
            std::iter::repeat_n((*time_us, format!("{hash:032x}")), repeat.emit_count as usize)
        };
        self.seen_rows.iter().flat_map(repeat).collect()
    }
}

impl CursorGroup {
    fn is_new(
        &mut self,
        row: &dyn SortKey,
        lines: &[u8],
        line_start: usize,
        seen: &BTreeMap<(i64, u128), RowCounts>,
    ) -> Result<bool> {
        self.next_value.clear();
        for index in 0..self.column_count {
            row.append_bytes(index, &mut self.next_value);
            self.next_value.push(0);
        }

        if self.next_value != self.last_value {
            std::mem::swap(&mut self.next_value, &mut self.last_value);
            self.start_offset = line_start;
            self.unmatched_rows.clear();

            // Only the first group of a run can continue the previous run's last group, and repeat its rows.
            let compare = |before: Vec<Scalar>| {
                let is_equal = |(index, value): (usize, &Scalar)| Ok(row.scalar(index)?.may_equal(value));
                before.iter().enumerate().map(is_equal).collect::<Result<Vec<_>>>()
            };
            let comparisons = self.resumed_value.take().map(compare).transpose()?;
            self.started_in_batch =
                !comparisons.is_some_and(|results| results.iter().all(|is_equal| *is_equal));
            if !self.started_in_batch {
                self.unmatched_rows =
                    seen.iter().map(|((_, hash), counts)| (*hash, counts.emit_count)).collect();
            }
        }

        if self.unmatched_rows.is_empty() {
            return Ok(true);
        }

        Ok(match self.unmatched_rows.get_mut(&hash_line(&lines[line_start..])) {
            Some(remaining) if *remaining > 0 => {
                *remaining -= 1;
                false
            }
            _ => true,
        })
    }
}

/// Returns the number of leading cursor columns that rows can share, and whether the table has a unique key.
///
/// Trailing cursor columns that belong to the key tell rows apart, so they are not counted. There are two exceptions.
/// If the cursor is only a part of the key, all its columns count. If it is the whole key, has several columns and
/// starts with a time, that time counts: a later row may have the same time and a lower value in the other columns.
pub(crate) fn cursor_group(cursor: &[String], key: &[String], starts_with_time: bool) -> (usize, bool) {
    if key.is_empty() {
        return (cursor.len(), false);
    }
    let has_whole_key = key.iter().all(|name| cursor.contains(name));
    let shared_column_count = match cursor.iter().rposition(|name| !key.contains(name)) {
        Some(index) => index + 1,
        None if !has_whole_key => cursor.len(),
        None => usize::from(starts_with_time && key.len() > 1),
    };
    (shared_column_count, true)
}

fn hash_line(line: &[u8]) -> u128 {
    Sha256::digest(line).iter().take(16).fold(0, |hash, byte| hash << 8 | u128::from(*byte))
}

fn cursor_micros(cursor: &Scalar) -> Result<i64> {
    match cursor {
        Scalar::Int(number) => {
            time::unix_to_micros(*number).map(|(micros, _)| micros).ok_or_else(|| not_a_time_error(cursor))
        }
        #[expect(clippy::cast_possible_truncation, reason = "saturates")]
        Scalar::Real(number) => Ok((number * 1e6) as i64),
        Scalar::Text(text) => TextTimestamp::parse(text)
            .map(|timestamp| timestamp.micros)
            .ok_or_else(|| not_a_time_error(cursor)),
        Scalar::Bytes(_) => Err(not_a_time_error(cursor)),
    }
}

fn not_a_time_error(cursor: &Scalar) -> Error {
    Error::invalid(format!("an overlap needs a time, but the cursor's first column has `{cursor}`"))
        .with_hint("a time is RFC 3339 text, YYYY-MM-DD HH:MM:SS, or seconds, milliseconds or microseconds since 1970")
}

fn too_many_rows_error(hint: &str) -> Error {
    Error::invalid(format!("more than {MAX_OVERLAP_ROWS} rows are in the overlap")).with_hint(hint)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A row that consists only of its cursor value.
    struct CursorRow(Scalar);

    impl SortKey for CursorRow {
        fn scalar(&self, _: usize) -> Result<Scalar> {
            Ok(self.0.clone())
        }

        fn append_bytes(&self, _: usize, out: &mut Vec<u8>) {
            out.extend_from_slice(self.0.to_string().as_bytes());
        }
    }

    fn row_at(text: &str) -> CursorRow {
        CursorRow(Scalar::Text(text.into()))
    }

    fn read_batch(overlap: &mut Overlap, rows: &[(&str, &str)]) -> Vec<bool> {
        let mut lines = Vec::new();
        let mut verdicts = Vec::new();
        for (time, line) in rows {
            let line_start = lines.len();
            lines.extend_from_slice(format!("{line}\n").as_bytes());
            verdicts.push(overlap.is_new(&row_at(time), &lines, line_start).unwrap());
            if verdicts.last() == Some(&false) {
                lines.truncate(line_start);
            }
        }

        overlap.commit_batch(&lines, &[row_at(rows.last().unwrap().0).0]).unwrap();
        verdicts
    }

    #[test]
    fn emits_a_row_again_only_if_it_changed() {
        let mut overlap = Overlap::new(5000, &[]).unwrap();
        let cursor_time = "2026-01-01 00:00:10";
        assert_eq!(read_batch(&mut overlap, &[(cursor_time, "a"), (cursor_time, "b")]), [true, true]);

        let mut resumed_overlap = Overlap::new(5000, &overlap.seen()).unwrap();
        assert_eq!(
            read_batch(&mut resumed_overlap, &[(cursor_time, "a"), (cursor_time, "c")]),
            [false, true]
        );
        assert!(resumed_overlap.is_late(&row_at("2026-01-01 00:00:09").0));
        let start = resumed_overlap.start_bound(Some(&[row_at(cursor_time).0]), (1, true)).unwrap();
        assert_eq!(start, StartBound::AtLeast(row_at("2026-01-01 00:00:05").0));
    }

    #[test]
    fn counts_identical_rows_across_runs() {
        for window_ms in [0, 5000] {
            let mut overlap = Overlap::new(window_ms, &[]).unwrap();
            let after = [row_at("2026-01-01").0];
            overlap.start_bound(None, (1, false)).unwrap();
            assert_eq!(read_batch(&mut overlap, &[("2026-01-01", "a"); 2]), [true, true]);
            assert_eq!(
                read_batch(&mut overlap, &[("2026-01-01", "a")]),
                [true],
                "another batch of the same run"
            );

            let mut resumed_overlap = Overlap::new(window_ms, &overlap.seen()).unwrap();
            resumed_overlap.start_bound(Some(&after), (1, false)).unwrap();
            let is_new_flags = read_batch(&mut resumed_overlap, &[("2026-01-01", "a"); 4]);
            assert_eq!(is_new_flags, [false, false, false, true], "{window_ms}");

            let mut third_run = Overlap::new(window_ms, &resumed_overlap.seen()).unwrap();
            third_run.start_bound(Some(&after), (1, false)).unwrap();
            assert_eq!(read_batch(&mut third_run, &[("2026-01-01", "a"); 4]), [false; 4], "{window_ms}");
        }
    }

    #[test]
    fn identical_row_with_another_cursor_value_is_new() {
        let mut overlap = Overlap::new(0, &[]).unwrap();
        overlap.start_bound(None, (1, false)).unwrap();
        read_batch(&mut overlap, &[("2026-01-01", "a"), ("2026-01-02", "a")]);
        assert_eq!(overlap.rows(), 1);
        let mut resumed_overlap = Overlap::new(0, &overlap.seen()).unwrap();
        assert_eq!(
            resumed_overlap.start_bound(Some(&[row_at("2026-01-02").0]), (1, false)).unwrap(),
            StartBound::LastGroup(1)
        );
        assert_eq!(read_batch(&mut resumed_overlap, &[("2026-01-03", "a")]), [true]);
    }

    #[test]
    fn trailing_key_columns_do_not_define_a_cursor_group() {
        let names = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        for (cursor, key, expected) in [
            ("at id", "id", (1, true)),
            ("id", "id", (0, true)),
            ("shop id", "shop id", (0, true)),
            ("at", "id", (1, true)),
            ("at id", "id at", (1, true)),
            ("shop", "shop id", (1, true)),
            ("at day", "", (2, false)),
        ] {
            assert_eq!(
                cursor_group(&names(cursor), &names(key), cursor.starts_with("at")),
                expected,
                "{cursor}"
            );
        }

        let start_bound =
            Overlap::new(0, &[]).unwrap().start_bound(Some(&[row_at("2026-01-01").0]), (1, true));
        assert_eq!(start_bound.unwrap(), StartBound::AfterLastRow, "a state that remembers no rows");
    }

    #[test]
    fn forgets_rows_older_than_the_window() {
        let mut overlap = Overlap::new(5000, &[]).unwrap();
        for second in ["01", "02", "07", "20"] {
            assert_eq!(read_batch(&mut overlap, &[(&format!("2026-01-01 00:00:{second}"), "a")]), [true]);
        }
        assert_eq!(overlap.seen().len(), 1);
    }

    #[test]
    fn does_not_remember_rows_of_an_incomplete_batch() {
        let mut overlap = Overlap::new(5000, &[]).unwrap();
        read_batch(&mut overlap, &[("2026-01-01", "a")]);
        assert!(overlap.is_new(&row_at("2026-01-01"), b"b\n", 0).unwrap());
        assert_eq!(overlap.seen().len(), 1);
    }

    #[test]
    fn rejects_a_cursor_that_is_not_a_time() {
        let mut overlap = Overlap::new(5000, &[]).unwrap();
        let error = overlap.is_new(&row_at("yesterday"), b"", 0).unwrap_err();
        assert!(error.to_string().contains("`yesterday`"));
    }
}

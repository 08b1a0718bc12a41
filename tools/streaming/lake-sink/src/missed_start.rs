//! Records that a table with a key was created after messages of its topic had expired, and judges that later.

use cli::Context;
use lake::iceberg::{Table, TableWriter};
use records::{Finding, Rule, Severity, Status};

/// The table property. Its value is `true`, or the number of [`MissedStart::LastSnapshot`].
const PROPERTY: &str = "bareplane.missed-start";
const REASON: &str = "the table was created after messages of its topic had expired, so it may lack rows";
const FIX: &str =
    "have the source send all rows again, as `resnapshot` does; then use `accept_gaps: true` or --accept-gap";
const SNAPSHOT_FIX: &str = "run the source, and then this step";
const INCOMPLETE: Rule = Rule::new("lake-sink", "copy-incomplete", Severity::High, REASON);

/// The messages that had expired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MissedStart {
    /// Rows that the source does not send again.
    Rows,
    /// Earlier snapshots. Nothing shows whether the last one is complete.
    EarlierSnapshots,
    /// All of a partition, and so a part of the last snapshot. The table has a later one once the sum of its offsets
    /// exceeds this.
    LastSnapshot(u64),
}

impl MissedStart {
    /// Classifies the loss of a topic whose partitions have these start and end offsets; `None` if it has lost nothing.
    pub(crate) fn find(ranges: &[(i64, i64)], has_only_snapshots: bool) -> Option<Self> {
        if ranges.iter().all(|(start, _)| *start == 0) {
            None
        } else if !has_only_snapshots {
            Some(Self::Rows)
        } else if ranges.iter().any(|(start, end)| *start > 0 && start == end) {
            let ends = ranges.iter().filter(|(start, end)| start < end).map(|(_, end)| end.unsigned_abs());
            Some(Self::LastSnapshot(ends.sum()))
        } else {
            Some(Self::EarlierSnapshots)
        }
    }

    /// Logs the loss, and adds it to the table's next commit.
    pub(crate) fn record(self, topic: &str, table: &mut TableWriter) {
        let (value, fix) = match self {
            Self::Rows => ("true".to_owned(), FIX),
            Self::LastSnapshot(offset_sum) => (offset_sum.to_string(), SNAPSHOT_FIX),
            Self::EarlierSnapshots => {
                return cli::info(format!(
                    "{topic}: its oldest messages have expired; if rows of the last snapshot were among them, the next one brings them"
                ));
            }
        };
        cli::warn_with_hint(format!("{topic}: {REASON}"), fix);
        table.set_property(PROPERTY, value);
    }
}

/// Returns the finding of a table that may still lack rows.
pub(crate) fn check(name: &str, table: &Table, has_only_snapshots: bool) -> cli::Result<Option<Finding>> {
    let Some(value) = table.metadata().properties.get(PROPERTY) else { return Ok(None) };
    let (is_incomplete, fix) = if let Ok(offset_sum) = value.parse::<u64>() {
        let offsets = table.offsets().context(format!("checking {name}"))?;
        (offsets.values().map(|offsets| offsets.to).sum::<u64>() <= offset_sum, SNAPSHOT_FIX)
    } else {
        // An earlier release has also marked the copies of snapshots in this way.
        (!has_only_snapshots, FIX)
    };
    Ok(is_incomplete.then(|| INCOMPLETE.fix(fix).finding(name, Status::Fail)))
}

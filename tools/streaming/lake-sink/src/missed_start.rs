//! Records that a table was created after messages of its topic had expired, and checks that later.

use cli::Context;
use lake::iceberg::{Table, TableWriter};
use records::{Finding, Rule, Severity, Status};

/// The table property. Its value is `true`. Release 0.3.0 has also stored the sum of the offsets that a table must
/// exceed to have a later snapshot.
pub(crate) const PROPERTY: &str = "bareplane.missed-start";
const REASON: &str = "the table was created after messages of its topic had expired, so it may lack rows";
const FIX: &str =
    "have the source send all rows again, as `resnapshot` does; then use `accept_gaps: true` or --accept-gap";
const SNAPSHOT_FIX: &str = "run the source, and then this step";
const INCOMPLETE: Rule = Rule::new("lake-sink", "copy-incomplete", Severity::High, REASON);

/// Logs the loss, and adds it to the table's next commit.
pub(crate) fn record(topic: &str, table: &mut TableWriter) {
    cli::warn_with_hint(format!("{topic}: {REASON}"), FIX);
    table.set_property(PROPERTY, "true".to_owned());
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
    if !is_incomplete {
        return Ok(None);
    }

    Ok(Some(INCOMPLETE.fix(fix).finding(name, Status::Fail)))
}

//! Reports the warnings and the counts of a run.

use cleaner::{Cleaner, Counts};
use cli::MetricsArgs;

pub(crate) fn log_warnings(cleaner: &mut Cleaner) {
    for warning in cleaner.take_warnings() {
        match warning.hint {
            Some(hint) => cli::warn_with_hint(warning.message, hint),
            None => cli::warn(warning.message),
        }
    }
}

/// Logs the counts. If all rows were written, they appear only with `--verbose`.
pub(crate) fn log_counts(counts: &Counts) {
    if counts.rows_written == counts.rows_read {
        cli::verbose(counts.to_string());
    } else {
        cli::info(counts.to_string());
    }
}

pub(crate) fn write_metrics(metrics: &MetricsArgs, counts: &Counts) -> cli::Result<()> {
    #[expect(clippy::cast_precision_loss, reason = "2^53 rows are enough")]
    let to_f64 = |count: u64| count as f64;
    metrics.write(&[
        ("record_clean_in_total", "Rows read.", to_f64(counts.rows_read)),
        ("record_clean_out_total", "Rows printed.", to_f64(counts.rows_written)),
        (
            "record_clean_filtered_total",
            "Rows taken out by discard, purge, dedupe, jq.",
            to_f64(counts.filtered_rows),
        ),
        ("record_clean_rejected_total", "Rows that broke a rule.", to_f64(counts.rejected_rows)),
    ])
}

//! The row counts of a run, as a summary and as metrics.

use serde::{Deserialize, Serialize};

use crate::side_output::SideOutput;

/// The row counts of a run. `read` is the sum of the next five fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Counts {
    pub(crate) read: u64,
    pub(crate) aggregated: u64,
    pub(crate) late: u64,
    #[serde(default)]
    pub(crate) duplicate: u64,
    /// The number of change records that are no inserts.
    #[serde(default)]
    pub(crate) skipped: u64,
    pub(crate) rejected: u64,
    pub(crate) rows: u64,
    /// The number of result rows for windows that were closed without waiting for an idle source.
    #[serde(default)]
    pub(crate) late_rows: u64,
}

impl Counts {
    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    pub(crate) fn metrics(&self) -> [(&'static str, &'static str, f64); 7] {
        [
            ("stream_agg_in_total", "rows read", self.read as f64),
            ("stream_agg_aggregated_total", "rows in at least one window", self.aggregated as f64),
            ("stream_agg_late_total", "rows whose windows were all closed", self.late as f64),
            ("stream_agg_duplicate_total", "rows that were there before", self.duplicate as f64),
            ("stream_agg_skipped_total", "change records that are no inserts", self.skipped as f64),
            ("stream_agg_rejected_total", "rows rejected", self.rejected as f64),
            ("stream_agg_rows_total", "rows written", self.rows as f64),
        ]
    }

    /// Logs the counts, as a warning if any row was late or rejected. `late_output` is the place that keeps late rows.
    pub(crate) fn log_summary(&self, late_output: Option<&SideOutput>) {
        let Self { read, aggregated, late, duplicate, skipped, rejected, late_rows, .. } = self;
        let duplicates = if *duplicate > 0 { format!(" + {duplicate} duplicate") } else { String::new() };
        let changes = if *skipped > 0 { format!(" + {skipped} skipped") } else { String::new() };
        let message = format!(
            "{read} in = {aggregated} aggregated + {late} late{duplicates}{changes} + {rejected} rejected"
        );
        let late_hint = match late_output {
            Some(SideOutput::File(_)) => None,
            Some(SideOutput::Topic(name)) => Some(format!("late rows are in the topic {name}")),
            None => Some("late rows were dropped; keep them with --late FILE".to_owned()),
        };

        if late + skipped + rejected == 0 {
            cli::verbose(message);
        } else if *late > 0
            && let Some(hint) = &late_hint
        {
            cli::warn_with_hint(message, hint);
        } else {
            cli::warn(message);
        }

        if *late_rows > 0
            && let Some(hint) = late_hint
        {
            let message =
                format!("{late_rows} more rows came from a partition that windows had not waited for");
            cli::warn_with_hint(message, hint);
        }
    }
}

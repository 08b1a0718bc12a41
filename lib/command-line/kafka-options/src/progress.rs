//! Shows the progress of a sink that `capture-stream` drives.

use capture_stream::{Count, Observer};
use cli::MetricsArgs;

/// Writes messages to standard error, and counts to the file of `--metrics`.
pub struct Console<'a> {
    /// `None` if another part of the run writes that file.
    pub metrics: Option<&'a MetricsArgs>,
}

impl Observer for Console<'_> {
    fn info(&self, message: String) {
        cli::info(message);
    }

    fn warn(&self, message: String) {
        cli::warn(message);
    }

    fn publish(&self, counts: &[Count], is_finished: bool) -> cli::Result<()> {
        let Some(metrics) = self.metrics else { return Ok(()) };
        let written = metrics.write(counts);
        if is_finished { written } else { written.or_else(cli::skip_metrics) }
    }
}

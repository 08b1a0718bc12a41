//! Makes `--bump` happen exactly once if a run is killed between two files.
//!
//! Values are written before the chart. In between, a marker beside `Chart.yaml` holds the hash of the
//! unchanged chart, so the next run knows whether the version still has to be raised.

use std::path::{Path, PathBuf};

use cli::Context;

fn marker_path(chart: &str) -> PathBuf {
    let chart = Path::new(chart);
    chart.with_file_name(format!(".{}.helm-bump", chart.file_name().unwrap_or_default().display()))
}

/// Records that the chart with this content needs a new version.
pub(crate) fn record_pending_bump(chart: &str, content: &str) -> cli::Result<()> {
    let path = marker_path(chart);
    let hash = files::sha256_hex(content.as_bytes());
    files::replace(&path, hash.as_bytes(), &files::Attributes::mode(0o644))
        .context(format!("writing {}", path.display()))
}

/// Whether a killed run has left this chart without its new version.
pub(crate) fn has_pending_bump(chart: &str, content: &str) -> bool {
    std::fs::read_to_string(marker_path(chart))
        .is_ok_and(|hash| hash == files::sha256_hex(content.as_bytes()))
}

pub(crate) fn clear_pending_bump(chart: &str) -> cli::Result<()> {
    let path = marker_path(chart);
    if path.exists() { files::remove(&path).context(format!("removing {}", path.display())) } else { Ok(()) }
}

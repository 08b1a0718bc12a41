//! Writes a command's closing counts as a Prometheus textfile.

use std::path::PathBuf;

use fault::FaultKind;

use crate::{Context, Error, Result};

/// Renamed metrics, as (name, former name). Both are written, since dashboards and alerts use the former.
const METRIC_ALIASES: &[(&str, &str)] = &[
    ("bareplane_checks_total", "bareplane_looks_total"),
    ("bareplane_checks_failed_total", "bareplane_looks_no_total"),
    ("bareplane_checks_unanswered_total", "bareplane_looks_unanswered_total"),
    ("bareplane_last_response_timestamp_seconds", "bareplane_look_answered_timestamp_seconds"),
    ("efk_ship_duplicate_total", "efk_ship_same_total"),
    ("efk_ship_retried_total", "efk_ship_again_total"),
    ("efk_ship_stored_total", "efk_ship_put_total"),
    ("fluent_in_duplicate_chunks_total", "fluent_in_again_total"),
    ("fluent_out_retried_total", "fluent_out_again_total"),
    ("hook_recv_duplicate_total", "hook_recv_again_total"),
    ("lake_sink_duplicate_total", "lake_sink_held_total"),
    ("log_parse_unparsed_total", "log_parse_text_total"),
    ("log_tail_truncations_total", "log_tail_cuts_total"),
    ("nosql_put_stale_total", "nosql_put_older_total"),
    ("nosql_put_unchanged_total", "nosql_put_same_total"),
    ("nosql_put_written_total", "nosql_put_put_total"),
    ("vip_status_check_errors_total", "vip_status_blind_total"),
    ("vip_status_checks_total", "vip_status_looks_total"),
    ("zbx_send_accepted_total", "zbx_send_taken_total"),
];

/// The `--metrics FILE` option of long-running commands.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct MetricsArgs {
    /// Write the closing counts to FILE, for Prometheus
    #[arg(id = "metrics", long, value_name = "FILE")]
    file: Option<PathBuf>,
}

/// A metric family: the samples that share one metric name.
#[derive(Clone, Debug)]
pub struct MetricFamily<'a> {
    /// The Prometheus metric name, such as `bareplane_checks_total`.
    pub name: &'a str,
    /// The description of the metric, for its `# HELP` line.
    pub help: &'a str,
    /// The samples, each with its labels as pairs of name and value.
    pub values: Vec<(Vec<(&'a str, String)>, f64)>,
}

impl MetricsArgs {
    /// Atomically writes unlabelled metrics, each given as name, help text and value. Does nothing without
    /// `--metrics`.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn write(&self, counts: &[(&str, &str, f64)]) -> Result<()> {
        let families = counts.iter().map(|&(name, help, value)| MetricFamily {
            name,
            help,
            values: vec![(Vec::new(), value)],
        });
        self.write_families(&families.collect::<Vec<_>>())
    }

    /// Like [`MetricsArgs::write`], but for metrics with labels.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn write_families(&self, families: &[MetricFamily]) -> Result<()> {
        let Some(file) = &self.file else { return Ok(()) };
        let mut page = exposition::MetricsPage::new(exposition::Format::Prometheus);
        for MetricFamily { name, help, values } in families {
            let samples = || values.iter().map(|(labels, value)| (labels.iter().cloned(), *value));
            page.add_family(name, help, samples());
            if let Some((_, alias)) = METRIC_ALIASES.iter().find(|(renamed, _)| renamed == name) {
                page.add_family(alias, &format!("Alias of {name}."), samples());
            }
        }
        files::replace(file, page.finish().as_bytes(), &files::Attributes::mode(0o644))
            .context("writing metrics")
    }
}

/// Handles a failed periodic write of metrics. A full disk only gets a warning, since the command's work may need no disk.
///
/// # Errors
/// Returns an error that no retry can resolve, such as a wrong path.
pub fn skip_metrics(error: Error) -> Result<()> {
    if error.kind() == FaultKind::Invalid {
        return Err(error);
    }
    crate::warn(error.to_string());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_periodic_write_outlasts_a_full_disk_but_not_a_wrong_path() {
        let write = |path: &str| MetricsArgs { file: Some(path.into()) }.write(&[("up", "Up.", 1.0)]);
        assert!(skip_metrics(write("/dev/full").unwrap_err()).is_ok());
        assert!(skip_metrics(write("/dev/full/metrics").unwrap_err()).is_err());
    }

    #[test]
    fn writes_a_renamed_metric_under_both_names() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("metrics");
        let metrics = MetricsArgs { file: Some(file.clone()) };
        for (name, alias) in METRIC_ALIASES {
            metrics.write(&[(name, "Help.", 7.0), ("other", "Other.", 1.0)]).unwrap();
            let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
            let expected = format!(
                "# HELP {name} Help.\n# TYPE {name} {kind}\n{name} 7\n\
                 # HELP {alias} Alias of {name}.\n# TYPE {alias} {kind}\n{alias} 7\n\
                 # HELP other Other.\n# TYPE other gauge\nother 1\n"
            );
            assert_eq!(std::fs::read_to_string(&file).unwrap(), expected);
        }
    }
}

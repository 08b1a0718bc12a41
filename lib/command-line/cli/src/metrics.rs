//! Writes a command's closing counts as a Prometheus textfile.

use std::path::PathBuf;

use fault::FaultKind;

use crate::{Context, Error, Result};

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
        let mut page = crate::exposition::MetricsPage::new(crate::exposition::Format::Prometheus);
        for MetricFamily { name, help, values } in families {
            page.add_family(
                name,
                help,
                values.iter().map(|(labels, value)| (labels.iter().cloned(), *value)),
            );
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
}

//! Output formats for scraped metrics: records, Prometheus or `OpenMetrics`.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use clap::ValueEnum;
use cli::{Context, Out, Result};

use crate::page::PageCache;

/// The options that choose the output format and file.
#[derive(Clone, Debug, clap::Args)]
pub struct MetricOutputArgs {
    /// Output format
    #[arg(id = "format", long, value_name = "FORMAT", default_value = "json")]
    form: OutputFormat,
    /// Write Prometheus metrics to FILE instead of standard output; each run replaces it
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Serve the latest readings to Prometheus at /metrics, without TLS; needs --every
    #[arg(long, value_name = "ADDRESS:PORT", requires = "every")]
    listen: Option<SocketAddr>,
    /// The latest page of each target. It outlives a repetition, for the server.
    #[arg(skip)]
    cache: OnceLock<Arc<PageCache>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum OutputFormat {
    /// One JSON object per line
    Json,
    /// A table for people; scripts must not parse it
    Text,
    /// Prometheus text format
    Prometheus,
    /// OpenMetrics 1.0
    Openmetrics,
}

impl MetricOutputArgs {
    /// Whether the output is a Prometheus or `OpenMetrics` page, which can hold only metrics.
    pub fn is_exposition(&self) -> bool {
        self.exposition_format().is_some()
    }

    /// Removes the group of log entries, with a warning, if the output is a page of metrics. A page cannot
    /// hold them, so they must stay unread for a run that prints records.
    pub fn skip_logs_on_page<G: Ord>(&self, groups: &mut BTreeSet<G>, logs: &G) {
        if self.is_exposition() && groups.remove(logs) {
            let hint = "read them in another run, with --groups logs --format json and without --out";
            cli::warn_with_hint("log entries are not read: a page of metrics cannot hold them", hint);
        }
    }

    /// Returns the exposition format of the output; `None` if the output is records.
    fn exposition_format(&self) -> Option<cli::exposition::Format> {
        match self.form {
            OutputFormat::Openmetrics => Some(cli::exposition::Format::OpenMetrics),
            OutputFormat::Prometheus => Some(cli::exposition::Format::Prometheus),
            OutputFormat::Json | OutputFormat::Text => {
                if self.out.is_some() || self.listen.is_some() {
                    Some(cli::exposition::Format::Prometheus)
                } else {
                    None
                }
            }
        }
    }

    /// Returns the cache for the targets' pages, or `None` if the output is records. The first call starts the
    /// server of `--listen`.
    pub(crate) fn page_cache(&self) -> Result<Option<&PageCache>> {
        let Some(format) = self.exposition_format() else { return Ok(None) };
        let is_first_call = self.cache.get().is_none();
        let cache = self.cache.get_or_init(|| Arc::new(PageCache::new(format)));
        if is_first_call && let Some(address) = self.listen {
            let cache = Arc::clone(cache);
            metrics_server::spawn(address, cache.format, move |target| {
                if target.is_none_or(|name| cache.has_target(name)) {
                    Some(cache.render(target))
                } else {
                    None
                }
            })?;
        }

        Ok(Some(cache))
    }

    /// Writes the page of all targets to `--out`, or to standard output unless it is served.
    pub(crate) fn write_page(&self, cache: &PageCache, out: &mut Out) -> Result<()> {
        match &self.out {
            Some(file) => {
                files::replace(file, cache.render(None).as_bytes(), &files::Attributes::mode(0o644))
                    .context(format!("writing {}", file.display()))
            }
            None if self.listen.is_some() => Ok(()),
            None => out.write(cache.render(None).as_bytes()),
        }
    }
}

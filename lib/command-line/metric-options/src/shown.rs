//! The form the answers take.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use clap::ValueEnum;
use cli::{Context, Out, Result};
use exposition::MetricsPage;
use monitoring_records::{Metric, Scrape};

/// The options of the form.
#[derive(Clone, Debug, clap::Args)]
pub struct Shown {
    /// Output format
    #[arg(id = "format", long, value_name = "FORM", default_value = "json")]
    form: Form,
    /// Write Prometheus metrics to FILE instead of standard output; each run replaces it
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Form {
    /// One JSON object per line
    Json,
    /// A table for people; scripts must not parse it
    Text,
    /// Prometheus text format
    Prometheus,
    /// OpenMetrics 1.0
    Openmetrics,
}

/// What is known of one name.
type Families<'a> = BTreeMap<&'a str, Vec<(Vec<(&'a str, &'a str)>, f64)>>;

impl Shown {
    /// Whether the answers go on a page of numbers, which has no place for anything else.
    pub fn is_page(&self) -> bool {
        self.page().is_some()
    }

    /// Removes the group of log entries if the output is a page of metrics, and says so. A page cannot
    /// hold them, so they must stay unread for a run that prints records.
    pub fn skip_logs_on_page<G: Ord>(&self, groups: &mut BTreeSet<G>, logs: &G) {
        if self.is_page() && groups.remove(logs) {
            let hint = "read them in another run, with --groups logs --format json and without --out";
            cli::warn_with_hint("log entries are not read: a page of metrics cannot hold them", hint);
        }
    }

    /// The form of a page, where the answers go on one.
    pub(crate) fn page(&self) -> Option<exposition::Format> {
        match self.form {
            Form::Openmetrics => Some(exposition::Format::OpenMetrics),
            Form::Prometheus => Some(exposition::Format::Prometheus),
            Form::Json | Form::Text => self.out.is_some().then_some(exposition::Format::Prometheus),
        }
    }

    /// Prints all numbers as one page. What is not known is left out: a missing series says so.
    pub(crate) fn print(
        &self,
        form: exposition::Format,
        help: &[(&str, &str)],
        metrics: &[Metric],
        scrapes: &[Scrape],
        out: &mut Out,
    ) -> Result<()> {
        let mut families = Families::new();
        for metric in metrics {
            let Some(value) = metric.value else { continue };
            let labels = metric.labels.iter().map(|(label, of)| (label.as_str(), of.as_str()));
            let labels = [("target", metric.target.as_str())].into_iter().chain(labels).collect();
            families.entry(&metric.name).or_default().push((labels, value));
        }
        let mut page = MetricsPage::new(form);
        for (name, series) in families {
            let known = help.iter().find(|(of, _)| *of == name);
            let about = known.map_or("What the machine itself measures.", |(_, text)| text);
            page.add_family(&format!("bareplane_{name}"), about, series);
        }
        let each = |value: fn(&Scrape) -> f64| {
            let value = move |scrape| value(scrape);
            scrapes.iter().map(move |one| ([("target", &one.target), ("source", &one.source)], value(one)))
        };
        let complete = each(|scrape| f64::from(u8::from(scrape.complete)));
        page.add_family("bareplane_scrape_complete", "1 if everything was read, else 0.", complete);
        #[expect(clippy::cast_precision_loss, reason = "nobody waits for 2^53 milliseconds")]
        let took = each(|scrape| scrape.elapsed_ms as f64 / 1000.0);
        page.add_family("bareplane_scrape_seconds", "How long the reading took.", took);
        let text = page.finish();
        match &self.out {
            Some(file) => files::replace(file, text.as_bytes(), &files::Attributes::mode(0o644))
                .context(format!("writing {}", file.display())),
            None => out.write(text.as_bytes()),
        }
    }
}

//! Writes metrics in the Prometheus text exposition format or in `OpenMetrics` 1.0.
//!
//! A [`MetricsPage`] collects metric families in one [`Format`]. It escapes help texts and label values, and
//! omits families that have no series. A [`Sample`] is a line of another program's page.
//!
//! ```
//! use cli::exposition::{Format, MetricsPage};
//! let mut page = MetricsPage::new(Format::Prometheus);
//! page.add_family("fan_rpm", "Turns of a fan.", [([("name", "Fan \"1\"")], 4800.0)]);
//! assert_eq!(
//!     page.finish(),
//!     "# HELP fan_rpm Turns of a fan.\n# TYPE fan_rpm gauge\nfan_rpm{name=\"Fan \\\"1\\\"\"} 4800\n"
//! );
//! ```

mod sample;

use std::fmt::Write;

pub use sample::Sample;

/// A metrics exposition format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// The Prometheus text format 0.0.4, also used by the node exporter's textfile collector.
    Prometheus,
    /// `OpenMetrics` 1.0.
    OpenMetrics,
}

/// The text of a metrics page, built one metric family at a time.
#[derive(Clone, Debug)]
pub struct MetricsPage {
    format: Format,
    page_text: String,
}

impl MetricsPage {
    /// Creates an empty page.
    pub fn new(format: Format) -> Self {
        Self { format, page_text: String::new() }
    }

    /// Adds a metric family with the labels and value of each series, or nothing if `series` is empty. A name
    /// that ends in `_total` is a counter; any other is a gauge.
    pub fn add_family<L, K, V>(&mut self, name: &str, help: &str, series: impl IntoIterator<Item = (L, f64)>)
    where
        L: IntoIterator<Item = (K, V)>,
        K: AsRef<str>,
        V: AsRef<str>,
    {
        let mut series = series.into_iter().peekable();
        if series.peek().is_none() {
            return;
        }

        let (family, kind) = match (name.strip_suffix("_total"), self.format) {
            // In OpenMetrics, the family name of a counter omits the `_total` suffix.
            (Some(family), Format::OpenMetrics) => (family, "counter"),
            (Some(_), Format::Prometheus) => (name, "counter"),
            (None, _) => (name, "gauge"),
        };

        let page_text = &mut self.page_text;
        let should_escape_quotes = self.format == Format::OpenMetrics;
        let _ = writeln!(
            page_text,
            "# HELP {family} {}\n# TYPE {family} {kind}",
            escape(help, should_escape_quotes)
        );

        for (labels, value) in series {
            page_text.push_str(name);
            let mut separator = '{';
            for (label, label_value) in labels {
                let _ = write!(
                    page_text,
                    "{separator}{}=\"{}\"",
                    label.as_ref(),
                    escape(label_value.as_ref(), true)
                );
                separator = ',';
            }

            let closing_brace = if separator == '{' { "" } else { "}" };
            let _ = writeln!(page_text, "{closing_brace} {value}");
        }
    }

    /// Returns the finished text, with the `# EOF` line that `OpenMetrics` requires.
    pub fn finish(mut self) -> String {
        if self.format == Format::OpenMetrics {
            self.page_text.push_str("# EOF\n");
        }
        self.page_text
    }
}

fn escape(text: &str, should_escape_quotes: bool) -> String {
    let text = text.replace('\\', "\\\\").replace('\n', "\\n");
    if should_escape_quotes { text.replace('"', "\\\"") } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn openmetrics_counter_has_the_total_suffix_only_on_samples() {
        let mut page = MetricsPage::new(Format::OpenMetrics);
        page.add_family("looks_total", "Looks.", [([("a", "b\\c\n"), ("n", "1")], 2.5)]);
        page.add_family::<[(&str, &str); 0], _, _>("nobody", "No series.", []);
        let expected_page =
            "# HELP looks Looks.\n# TYPE looks counter\nlooks_total{a=\"b\\\\c\\n\",n=\"1\"} 2.5\n# EOF\n";
        assert_eq!(page.finish(), expected_page);
    }
}

//! The page with a pipeline's health and charts.

use serde::Serialize;
use yaml::Field;

use crate::engines::Unsupported;
use crate::model::{Lake, Pipeline, Sink};
use crate::validators;

/// A page that each run of the pipeline refreshes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Page {
    /// The place of the HTML file: `s3://BUCKET/NAME` or `file:PATH`.
    pub url: String,
    /// The charts, in their order.
    #[serde(default)]
    pub charts: Vec<Chart>,
}

/// A chart of the rows of a query on a lake.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Chart {
    /// The heading.
    pub title: String,
    /// The query, in the dialect of lake-query.
    pub sql: String,
    /// The type of chart; null for a table.
    pub plot: Option<ChartStyle>,
    /// The name of the lake; null if the pipeline has only one.
    pub lake: Option<String>,
}

/// A type of chart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ChartStyle {
    /// A line chart.
    Line,
    /// A bar chart.
    Bar,
    /// A heat map.
    Heat,
}

pub(crate) fn decode(field: &Field) -> Option<Page> {
    let mut keys = field.mapping()?;
    let page = Page {
        url: keys.required("url", decode_url).unwrap_or_default(),
        charts: keys.optional_or("charts", Vec::new(), |f| f.list(decode_chart)),
    };
    keys.finish();
    Some(page)
}

fn decode_url(field: &Field) -> Option<String> {
    let url = field.text()?;
    let is_object = url.strip_prefix("s3://").is_some_and(|path| path.contains('/'));
    if !(is_object || url.starts_with("file:")) || url.ends_with(['/', ':']) {
        field.report("expected the URL of a file, such as s3://reports/shop.html or file:/var/www/shop.html");
    }
    Some(url)
}

fn decode_chart(field: &Field) -> Option<Chart> {
    let mut keys = field.mapping()?;
    let styles = [("line", ChartStyle::Line), ("bar", ChartStyle::Bar), ("heat", ChartStyle::Heat)];
    let chart = Chart {
        title: keys.required("title", Field::text).unwrap_or_default(),
        sql: keys.required("sql", Field::text).unwrap_or_default(),
        plot: keys.optional("plot", |f| f.one_of(&styles)),
        lake: keys.optional("lake", validators::label),
    };
    keys.finish();
    Some(chart)
}

impl Pipeline {
    /// Returns the lake that a chart queries.
    pub fn chart_lake(&self, chart: &Chart) -> Option<&Lake> {
        let lakes: Vec<_> =
            self.sinks.iter().filter(|sink| matches!(sink, Sink::Lake(_))).map(Sink::name).collect();
        match (&chart.lake, &lakes[..]) {
            (Some(name), _) => self.lake(name),
            (None, [only]) => self.lake(only),
            (None, _) => None,
        }
    }

    pub(crate) fn page_problems(&self) -> Vec<Unsupported> {
        let charts = self.page.iter().flat_map(|page| &page.charts).enumerate();
        let problem = |(index, chart): (usize, &Chart)| {
            let reason = match &chart.lake {
                Some(name) => format!("no lake `{name}`"),
                None => "missing: the pipeline does not have exactly one lake".to_owned(),
            };
            (format!("page.charts[{index}].lake"), reason)
        };
        charts.filter(|(_, chart)| self.chart_lake(chart).is_none()).map(problem).collect()
    }
}

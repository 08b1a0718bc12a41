//! The page with a pipeline's health and charts.

use serde::Serialize;
use yaml::Field;

use crate::engines::Unsupported;
use crate::model::{Lake, Pipeline, Warehouse};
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

/// A chart of the rows of a query on a lake or a warehouse.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Chart {
    /// The heading.
    pub title: String,
    /// The query, in the dialect of lake-query or of the warehouse.
    pub sql: String,
    /// The type of chart; null for a table.
    pub plot: Option<ChartStyle>,
    /// The name of the lake; null if all lakes have the same place.
    pub lake: Option<String>,
    /// The name of a warehouse in `PostgreSQL`, instead of `lake`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warehouse: Option<String>,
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
        warehouse: keys.optional("warehouse", validators::label),
    };

    keys.finish();
    if chart.lake.is_some() && chart.warehouse.is_some() {
        field.report("give either lake or warehouse");
    }
    Some(chart)
}

impl Pipeline {
    /// Returns the lake that a chart queries.
    pub fn chart_lake(&self, chart: &Chart) -> Option<&Lake> {
        if chart.warehouse.is_some() {
            return None;
        }
        if let Some(name) = &chart.lake {
            return self.lake(name);
        }

        let mut lakes = self.sinks.iter().filter_map(|sink| self.lake(sink.name()));
        let first = lakes.next()?;
        if lakes.all(|lake| lake.has_place_of(first)) { Some(first) } else { None }
    }

    pub(crate) fn page_problems(&self) -> Vec<Unsupported> {
        let mut problems = Vec::new();
        for (index, chart) in self.page.iter().flat_map(|page| &page.charts).enumerate() {
            if let Some(name) = &chart.warehouse {
                if self.warehouse(name).is_none_or(Warehouse::is_redshift) {
                    problems.push((
                        format!("page.charts[{index}].warehouse"),
                        format!("no warehouse `{name}` in PostgreSQL"),
                    ));
                }
            } else if self.chart_lake(chart).is_none() {
                let reason = match &chart.lake {
                    Some(name) => format!("no lake `{name}`"),
                    None => "missing: the pipeline does not have exactly one lake".to_owned(),
                };
                problems.push((format!("page.charts[{index}].lake"), reason));
            }
        }

        problems
    }
}

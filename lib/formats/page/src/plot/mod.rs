//! Renders a table as a line, bar, heat map or timeline chart.
//!
//! [`ChartData`] holds a query result: named [`Column`]s of numbers, times and text. [`ChartData::to_svg`]
//! draws it as a [`ChartType`], and [`ChartData::to_html`] puts the chart and the rows into one page. The
//! output needs no script or network, follows the reader's light or dark mode, and escapes all text from the
//! rows.
//!
//! ```
//! use page::plot::{Column, ColumnKind, ChartData, ChartType, Value};
//! let columns = [("country", ColumnKind::Text), ("n", ColumnKind::Number)].map(|(name, kind)| Column::new(name, kind));
//! let mut rows = ChartData::new("Orders", columns.into());
//! rows.push(vec![Value::Text("SE".into()), Value::Number(3.0)]);
//! assert!(rows.to_svg(ChartType::Bar)?.starts_with("<svg "));
//! # Ok::<(), page::plot::Error>(())
//! ```
//!
//! The role of a column follows from its type. The x axis is the first time column, or else the first text
//! column, or else the first column. Other text columns name the series, and number columns are plotted. In a
//! heat map, the first two columns are the axes and the last number column is the colour. A span runs from
//! the first time column to the second; the first text column names its row and the second selects its
//! colour.

mod bar;
mod frame;
mod heat_map;
mod line;
mod page;
mod scale;
mod series;
mod span;

use std::borrow::Cow;

pub use frame::escape_xml;
pub use page::html_page;
pub use scale::group_thousands;

/// The type of chart to draw.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChartType {
    /// A line chart over times or numbers.
    Line,
    /// A grouped bar chart with a zero baseline.
    Bar,
    /// A heat map, with one coloured cell for each pair of values.
    Heat,
    /// A timeline (Gantt chart) of bars from a start time to an end time.
    Span,
}

/// The type of the values in a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColumnKind {
    /// Numeric values, which are plotted or form a continuous axis.
    Number,
    /// Timestamps, which form a time axis.
    Time,
    /// Values that are neither numbers nor times; they label categories and series.
    Text,
}

/// A column of the data. Its name is used as a label in the chart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    name: String,
    kind: ColumnKind,
}

impl Column {
    /// Creates a column.
    pub fn new(name: impl Into<String>, kind: ColumnKind) -> Self {
        Self { name: name.into(), kind }
    }
}

/// The timestamps of the years 1 to 9999, in microseconds since the Unix epoch.
const SUPPORTED_TIMES_US: std::ops::Range<i64> = -62_135_596_800_000_000..253_402_300_800_000_000;

/// The value of one cell.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// A missing value, drawn as a gap.
    Null,
    /// A numeric value. Infinity and NaN are not plotted.
    Number(f64),
    /// A time, in microseconds since the Unix epoch.
    Time(i64),
    /// A string, shown as the label of a category or series.
    Text(String),
}

impl Value {
    /// Formats the value for display.
    fn label(&self) -> Cow<'_, str> {
        match self {
            Self::Null => "–".into(),
            Self::Number(number) => scale::format_number(*number).into(),
            Self::Time(time) => scale::format_time(*time).into(),
            Self::Text(text) => text.into(),
        }
    }

    /// Returns the value as a number on a continuous axis, or `None` if it cannot be plotted.
    #[expect(clippy::cast_precision_loss, reason = "charts do not need microsecond precision")]
    fn axis_value(&self) -> Option<f64> {
        match self {
            // Clamp so that the difference of two values cannot overflow.
            Self::Number(number) => {
                if number.is_finite() {
                    Some(number.clamp(-1e300, 1e300))
                } else {
                    None
                }
            }
            Self::Time(time) => SUPPORTED_TIMES_US.contains(time).then_some(*time as f64),
            Self::Null | Self::Text(_) => None,
        }
    }
}

/// A titled table to draw as a chart.
/// The role of each column follows from its type.
#[derive(Clone, Debug)]
pub struct ChartData {
    title: String,
    columns: Vec<Column>,
    rows: Vec<Vec<Value>>,
}

/// The reason why the data cannot be drawn.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// There are no rows with values to plot.
    #[error("no rows")]
    Empty,
    /// There is no number column to plot. Holds the names of the axis columns.
    #[error("no column of numbers beside `{0}`")]
    NoNumberColumn(String),
    /// The x axis of a line chart is the named text column.
    #[error("a line needs times or numbers, but `{0}` has texts: use bars")]
    TextAxis(String),
    /// A span chart lacks its two time columns or its text column.
    #[error("a span needs two times and a text")]
    MissingSpanColumns,
    /// Several rows have a value for the same bar or cell.
    #[error("`{0}` occurs several times: sum its rows first, as with GROUP BY")]
    DuplicateValue(String),
    /// There are too many series or categories for a readable chart.
    #[error("{count} {items} are too many for a picture: at most {max}")]
    TooMany {
        /// The name of the items, such as `series`.
        items: &'static str,
        /// The number of items in the data.
        count: usize,
        /// The maximum number of items.
        max: usize,
    },
}

/// The result of rendering a chart.
pub type Result<T> = std::result::Result<T, Error>;

impl ChartData {
    /// Creates a table without rows.
    pub fn new(title: impl Into<String>, columns: Vec<Column>) -> Self {
        Self { title: title.into(), columns, rows: Vec::new() }
    }

    /// Adds a row, which must have one value for each column.
    pub fn push(&mut self, row: Vec<Value>) {
        self.rows.push(row);
    }

    /// Returns the number of rows.
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// Returns whether there are no rows.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Renders the chart as a self-contained SVG document.
    ///
    /// # Errors
    /// Fails if the data does not suit the chart type.
    pub fn to_svg(&self, chart_type: ChartType) -> Result<String> {
        if self.rows.is_empty() {
            return Err(Error::Empty);
        }
        match chart_type {
            ChartType::Line => line::draw(self),
            ChartType::Bar => bar::draw(self),
            ChartType::Heat => heat_map::draw(self),
            ChartType::Span => span::draw(self),
        }
    }

    /// Renders an HTML page with the chart and a collapsed table of the rows.
    ///
    /// # Errors
    /// Same as [`ChartData::to_svg`].
    pub fn to_html(&self, chart_type: ChartType) -> Result<String> {
        Ok(page::chart_page(self, &self.to_svg(chart_type)?))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn arbitrary_value(kind: ColumnKind) -> BoxedStrategy<Value> {
        let non_null_value = match kind {
            ColumnKind::Number => prop_oneof![any::<f64>(), -9.0..9.0].prop_map(Value::Number).boxed(),
            ColumnKind::Time => {
                prop_oneof![any::<i64>(), 0..1_000_000_000_000_i64].prop_map(Value::Time).boxed()
            }
            ColumnKind::Text => prop_oneof![any::<String>(), "[ab]"].prop_map(Value::Text).boxed(),
        };
        prop_oneof![9 => non_null_value, 1 => Just(Value::Null)].boxed()
    }

    fn arbitrary_chart_data() -> impl Strategy<Value = ChartData> {
        let kind = prop_oneof![Just(ColumnKind::Number), Just(ColumnKind::Time), Just(ColumnKind::Text)];
        let columns = prop::collection::vec((any::<String>(), kind), 1..4);
        columns.prop_flat_map(|columns| {
            let row: Vec<_> = columns.iter().map(|(_, kind)| arbitrary_value(*kind)).collect();
            prop::collection::vec(row, 0..12).prop_map(move |generated| {
                let columns = columns.iter().map(|(name, kind)| Column::new(&**name, *kind)).collect();
                let mut chart_data = ChartData::new("<&>", columns);
                for row in generated {
                    chart_data.push(row);
                }
                chart_data
            })
        })
    }

    proptest! {
        #[test]
        fn any_rows_give_a_well_formed_chart_or_an_error(rows in arbitrary_chart_data()) {
            for chart_type in [ChartType::Line, ChartType::Bar, ChartType::Heat, ChartType::Span] {
                let Ok(page) = rows.to_html(chart_type) else { continue };
                let svg = &page[page.find("<svg").unwrap()..page.find("</svg>").unwrap()];
                for attribute in svg.split('"').skip(1).step_by(2) {
                    prop_assert!(!attribute.contains("NaN") && !attribute.contains("inf"), "{attribute}");
                }
                prop_assert!(page.chars().all(|c| c == '\n' || !c.is_control()));
                prop_assert_eq!(page.matches('<').count(), page.matches('>').count());
            }
        }
    }
}

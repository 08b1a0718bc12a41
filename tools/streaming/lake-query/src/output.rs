//! Writes the rows of a query result as JSON lines, CSV, a text table or a chart.

use clap::ValueEnum;
use cli::{Answer, Error, Out};
use page::plot::{ChartType, ColumnKind, Value};
use values::time;

use crate::print::{CsvReader, Printer};
use crate::row::{CellKind, Column, Row};

/// The output format of a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// One JSON object a line.
    Json,
    /// A readable table, not for scripts.
    Text,
    /// CSV with a header line, for programs.
    Csv,
    /// CSV in which no text runs as a formula.
    Spreadsheet,
    /// A page with the chart.
    Html,
}

/// The type of chart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Plot {
    /// A line chart.
    Line,
    /// A bar chart.
    Bar,
    /// A heat map.
    Heat,
}

/// The maximum number of rows in a chart.
const MAX_CHART_ROWS: usize = 500_000;

/// Prints the rows of a result as they arrive, or collects them for a chart.
pub(crate) struct ResultWriter<'a> {
    format: Format,
    plot: Option<Plot>,
    title: String,
    out: &'a mut Out,
    target: Option<Target>,
    row_count: u64,
}

enum Target {
    Lines(Printer),
    Chart(Vec<Column>, page::plot::ChartData),
}

impl<'a> ResultWriter<'a> {
    pub(crate) fn new(
        format: Format,
        plot: Option<Plot>,
        title: String,
        out: &'a mut Out,
    ) -> cli::Result<Self> {
        let reason = match (format, plot) {
            (Format::Html, None) => "--format html needs --plot",
            (Format::Text | Format::Csv | Format::Spreadsheet, Some(_)) => {
                "--plot needs --format svg or html"
            }
            _ => return Ok(Self { format, plot, title, out, target: None, row_count: 0 }),
        };
        Err(Error::invalid("reading arguments", reason)
            .hint("--plot line, bar or heat prints SVG, with --format html a page"))
    }

    /// Sets the columns of the result. Must be called before the first row.
    pub(crate) fn set_columns(&mut self, columns: Vec<Column>) -> cli::Result<()> {
        self.target = Some(match (self.plot, self.format) {
            (Some(_), _) => {
                let kinds =
                    columns.iter().map(|column| page::plot::Column::new(&*column.name, plot_kind(column)));
                let chart_data = page::plot::ChartData::new(&*self.title, kinds.collect());
                Target::Chart(columns, chart_data)
            }
            (None, Format::Csv) => Target::Lines(Printer::csv(&columns, CsvReader::Program, self.out)?),
            (None, Format::Spreadsheet) => {
                Target::Lines(Printer::csv(&columns, CsvReader::Spreadsheet, self.out)?)
            }
            (None, Format::Text) => Target::Lines(Printer::table(columns)),
            (None, _) => Target::Lines(Printer::json(&columns)),
        });
        Ok(())
    }

    /// Writes or collects one row. Returns `false` if the output is closed.
    pub(crate) fn write_row(&mut self, row: &Row) -> cli::Result<bool> {
        self.row_count += 1;
        match &mut self.target {
            Some(Target::Lines(printer)) => printer.write_row(row, self.out)?,
            Some(Target::Chart(columns, rows)) => {
                if rows.len() == MAX_CHART_ROWS {
                    return Err(Error::invalid(
                        "drawing",
                        format!("there are more than {MAX_CHART_ROWS} rows"),
                    )
                    .hint("add GROUP BY, or LIMIT"));
                }

                rows.push(
                    row.cells()
                        .zip(columns)
                        .map(|((cell_kind, text), column)| plot_value(cell_kind, text, column))
                        .collect(),
                );
            }
            None => {}
        }

        Ok(!self.out.is_closed())
    }

    /// Prints the buffered rows or the chart. Returns `Answer::Yes` if the result has at least one row.
    pub(crate) fn finish(self) -> cli::Result {
        match (self.target, self.plot) {
            (Some(Target::Lines(mut printer)), _) => printer.flush(self.out)?,
            (Some(Target::Chart(_, rows)), Some(plot)) if self.row_count > 0 => {
                let chart_type = match plot {
                    Plot::Line => ChartType::Line,
                    Plot::Bar => ChartType::Bar,
                    Plot::Heat => ChartType::Heat,
                };
                let chart = if self.format == Format::Html {
                    rows.to_html(chart_type)
                } else {
                    rows.to_svg(chart_type)
                };
                self.out.write(chart.map_err(|error| Error::invalid("drawing", error))?.as_bytes())?;
            }
            _ => {}
        }

        if self.row_count == 0 {
            cli::info("no rows");
        }
        Ok(Answer::from(self.row_count > 0))
    }
}

fn plot_kind(column: &Column) -> ColumnKind {
    match column {
        Column { is_number: true, .. } => ColumnKind::Number,
        Column { is_time: true, .. } => ColumnKind::Time,
        _ => ColumnKind::Text,
    }
}

fn plot_value(cell_kind: CellKind, text: &str, column: &Column) -> Value {
    match (cell_kind, plot_kind(column)) {
        // The text of a number is NaN or an infinity, which no axis has.
        (CellKind::Null, _) | (CellKind::Text, ColumnKind::Number) => Value::Null,
        (CellKind::Raw, ColumnKind::Number) => text.parse().map_or(Value::Null, Value::Number),
        (_, ColumnKind::Time) => {
            let parse_day_micros =
                || time::parse_days(text).map(|days| i64::from(days) * time::MICROS_PER_DAY);
            time::parse_micros(text).or_else(parse_day_micros).map_or(Value::Null, Value::Time)
        }
        (_, ColumnKind::Text) => Value::Text(text.to_owned()),
    }
}

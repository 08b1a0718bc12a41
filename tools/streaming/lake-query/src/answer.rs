//! Where an answer's rows go: to lines, to a table, or into a picture.

use clap::ValueEnum;
use cli::{Answer, Error, Out};
use plot::{ChartType, ColumnKind, Value};
use values::time;

use crate::print::Printer;
use crate::row::{Column, Form, Row};

/// How an answer is printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// One JSON object a line.
    Json,
    /// A readable table, not for scripts.
    Text,
    /// CSV with a header line.
    Csv,
    /// A page with the chart.
    Html,
}

/// How an answer is drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Plot {
    /// A line chart.
    Line,
    /// A bar chart.
    Bar,
    /// A heat map.
    Heat,
}

/// More rows make no picture.
const ROWS: usize = 500_000;

/// An answer on its way out.
pub(crate) struct Printed<'a> {
    format: Format,
    plot: Option<Plot>,
    title: String,
    out: &'a mut Out,
    to: Option<To>,
    rows: u64,
}

enum To {
    Lines(Printer),
    Picture(Vec<Column>, plot::ChartData),
}

impl<'a> Printed<'a> {
    pub(crate) fn new(
        format: Format,
        plot: Option<Plot>,
        title: String,
        out: &'a mut Out,
    ) -> cli::Result<Self> {
        let wrong = match (format, plot) {
            (Format::Html, None) => "--format html needs --plot",
            (Format::Text | Format::Csv, Some(_)) => "--plot needs --format svg or html",
            _ => return Ok(Self { format, plot, title, out, to: None, rows: 0 }),
        };
        Err(Error::invalid("reading arguments", wrong)
            .hint("--plot line, bar or heat prints SVG, with --format html a page"))
    }

    /// What the rows will have; comes before them.
    pub(crate) fn columns(&mut self, columns: Vec<Column>) -> cli::Result<()> {
        self.to = Some(match (self.plot, self.format) {
            (Some(_), _) => {
                let kinds = columns.iter().map(|column| plot::Column::new(&*column.name, kind(column)));
                let rows = plot::ChartData::new(&*self.title, kinds.collect());
                To::Picture(columns, rows)
            }
            (None, Format::Csv) => To::Lines(Printer::csv(&columns, self.out)?),
            (None, Format::Text) => To::Lines(Printer::table(columns)),
            (None, _) => To::Lines(Printer::json(&columns)),
        });
        Ok(())
    }

    /// Takes a row; whether more are wanted.
    pub(crate) fn row(&mut self, row: &Row) -> cli::Result<bool> {
        self.rows += 1;
        match &mut self.to {
            Some(To::Lines(printer)) => printer.row(row, self.out)?,
            Some(To::Picture(columns, rows)) => {
                if rows.len() == ROWS {
                    return Err(Error::invalid("drawing", format!("there are more than {ROWS} rows"))
                        .hint("add GROUP BY, or LIMIT"));
                }
                rows.push(
                    row.cells()
                        .zip(columns)
                        .map(|((form, text), column)| value(form, text, column))
                        .collect(),
                );
            }
            None => {}
        }
        Ok(!self.out.is_closed())
    }

    /// Prints what is left; yes if there was a row.
    pub(crate) fn finish(self) -> cli::Result {
        match (self.to, self.plot) {
            (Some(To::Lines(mut printer)), _) => printer.finish(self.out)?,
            (Some(To::Picture(_, rows)), Some(plot)) if self.rows > 0 => {
                let shape = match plot {
                    Plot::Line => ChartType::Line,
                    Plot::Bar => ChartType::Bar,
                    Plot::Heat => ChartType::Heat,
                };
                let drawn =
                    if self.format == Format::Html { rows.to_html(shape) } else { rows.to_svg(shape) };
                self.out.write(drawn.map_err(|why| Error::invalid("drawing", why))?.as_bytes())?;
            }
            _ => {}
        }
        if self.rows == 0 {
            cli::info("no rows");
        }
        Ok(Answer::from(self.rows > 0))
    }
}

fn kind(column: &Column) -> ColumnKind {
    match column {
        Column { is_number: true, .. } => ColumnKind::Number,
        Column { is_time: true, .. } => ColumnKind::Time,
        _ => ColumnKind::Text,
    }
}

fn value(form: Form, text: &str, column: &Column) -> Value {
    match (form, kind(column)) {
        (Form::Null, _) => Value::Null,
        (_, ColumnKind::Number) => text.parse().map_or(Value::Null, Value::Number),
        (_, ColumnKind::Time) => {
            let day = || time::parse_days(text).map(|days| i64::from(days) * time::MICROS_PER_DAY);
            time::parse_micros(text).or_else(day).map_or(Value::Null, Value::Time)
        }
        (_, ColumnKind::Text) => Value::Text(text.to_owned()),
    }
}

//! Queries a lake of Parquet files with SQL.
//!
//! Each topic that lake-sink(1) has written is a table. The result is JSON lines, a text table, CSV or a
//! chart.
//!
//! To load some rows, and count them by country:
//!
//! ```console
//! $ lake-sink --topic payments --url file:lake --partition 'dt=day(ts)' --in payments.ndjson >files
//! $ lake-query --lake file:lake --sql 'SELECT country, count(*) AS n, sum(amount) AS total FROM payments GROUP BY country ORDER BY total'
//! {"country":"DE","n":1,"total":7.25}
//! {"country":"SE","n":4,"total":112.79}
//! ```
//!
//! To use parameters in a query, without quoting them yourself:
//!
//! ```console
//! $ lake-query --lake file:lake --sql 'SELECT ts, amount FROM payments WHERE country = $country AND amount > $least' --param country=SE --param least=1
//! {"ts":"2026-01-01T00:01:10Z","amount":12.50}
//! {"ts":"2026-01-01T00:00:58Z","amount":99.99}
//! ```
//!
//! `--sql` takes a query, or the name of a file if it contains no blank. Without it, the query is read from
//! standard input. If no row is found, the exit status is 1.
//!
//! To use a query as a test:
//!
//! ```console
//! $ echo "SELECT * FROM payments WHERE amount < 0" | lake-query --lake file:lake && echo "somebody was paid back"
//! lake-query: no rows
//! ```
//!
//! # Available tables
//! To list all tables:
//!
//! ```console
//! $ lake-query tables --lake file:lake --format text
//! TABLE     ROWS  FILES  MIB  NEWEST                PARTITIONS  COLUMNS
//! payments  5     1      1    2026-01-01T00:01:10Z  dt          ts timestamp, country string, amount decimal(18,2)
//! ```
//!
//! # Pictures
//! `--plot line`, `bar` and `heat` print an SVG image. With `--format html`, you get a page with the image
//! and the rows. Both work offline, without scripts, in light and dark mode. The horizontal axis is the first
//! time column, or else the first column that is not a number. Other text columns name the series, and
//! numbers are the values. For a heat map, give the two axes first and the colour last.
//!
//! To sum by hour, and draw a line for each country:
//!
//! ```sh
//! $ lake-query --lake file:lake --plot line --sql "SELECT date_trunc('hour', ts) AS hour, country, sum(amount) AS total FROM payments GROUP BY 1, 2 ORDER BY 1" >payments.svg
//! ```
//!
//! # Tables
//! The table has the name of the topic, with underscores for dots and hyphens. Names are not case-sensitive.
//! Its columns are the fields of the rows, and the folders, such as `dt`. A condition on a folder column
//! reads only the matching folders. A query sees only committed files, so each row is there once, and it is
//! not affected by later writes.
//!
//! The SQL dialect is that of DataFusion, close to PostgreSQL:
//! <https://datafusion.apache.org/user-guide/sql/>. Statements that write, create or set something are
//! refused. Put text in single quotes: `"DE"` is the name of a column.
//!
//! # Rows
//! Numbers keep all their digits. Times are RFC 3339 in UTC. Nested values and JSON columns are JSON. NaN is
//! null. If two columns have the same name, the second one gets a number. In CSV, null is an empty field, and
//! an empty text is `""`.
//!
//! # Athena
//! With `--athena`, Amazon Athena runs the query. First create the tables there with the statements of
//! `lake-query ddl`:
//!
//! ```sh
//! lake-query ddl --lake s3://data/lake --database lakedb >tables.sql
//! lake-query --athena --database lakedb --workgroup reports --sql report.sql --param since=2026-01-01
//! ```
//!
//! Parameters are numbers or texts; for other types, write `CAST($since AS date)`. The amount of scanned
//! data, which you pay for, is shown on standard error. After a signal or `--timeout`, the query is
//! cancelled. If a run of lake-sink was killed, Athena sees its incomplete files until the next run.
//!
//! # `QuickSight`
//! `lake-query dataset` prints the input for `CreateDataSet`:
//!
//! ```sh
//! lake-query dataset --lake s3://data/lake --database lakedb --table p \
//!   --source arn:aws:quicksight:eu-west-1:123456789012:datasource/athena >p.json
//! aws quicksight create-data-set --cli-input-json file://p.json
//! ```
//!
//! # Limits
//! `--max-memory` limits the memory for sorting, joins and grouping. Beyond it, temporary files in `$TMPDIR`
//! are used if possible; otherwise the query fails.
//!
//! # Exit status
//! 0 rows found; 1 no rows found; 2 invalid query, argument or lake, or not enough memory; 3 interrupted,
//! time limit reached, or the lake or Athena is unavailable: try again.

mod about;
mod answer;
mod athena;
mod engine;
mod exact;
mod parameter;
mod place;
mod print;
mod row;
mod sql;
mod store;
mod tables;
mod tally;
mod texts;

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::{Parser, Subcommand};
use cli::{Context, Error, Out};
use pipeline::{Size, Span};
use process::StopSignal;

use crate::answer::{Format, Plot, Printed};
use crate::sql::{Question, READING};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[derive(Parser)]
#[command(args_conflicts_with_subcommands = true)]
struct Args {
    #[command(subcommand)]
    verb: Option<Verb>,
    #[command(flatten)]
    ask: Ask,
    /// Print rows as JSON lines, a text table, CSV, or a page with a chart
    #[arg(long, value_name = "FORM", default_value = "json", global = true, help_heading = "Common options")]
    format: Format,
}

#[derive(Subcommand)]
enum Verb {
    /// List the tables
    Tables(place::Place),
    /// Print the statements that create the tables in Athena, Glue or Hive
    Ddl(about::Known),
    /// Print the definition of a `QuickSight` data set
    Dataset(about::DataSet),
}

#[derive(clap::Args)]
struct Ask {
    #[command(flatten)]
    place: place::Place,
    /// SQL query, or a file name if it contains no blank; standard input if `-`
    #[arg(long, value_name = "SQL", default_value = "-")]
    sql: String,
    /// Value of `$NAME` in the query; may be repeated
    #[arg(long = "param", value_name = "NAME=VALUE", value_parser = parameter)]
    parameters: Vec<(String, String)>,
    /// Draw a chart of this type
    #[arg(long, value_name = "SHAPE")]
    plot: Option<Plot>,
    /// Title of the chart [default: ""]
    #[arg(long, value_name = "TEXT", requires = "plot", default_value = "", hide_default_value = true)]
    title: String,
    /// Memory limit for sorting, joins and grouping
    #[arg(long, value_name = "SIZE", default_value = "1GiB")]
    max_memory: Size,
    /// Time limit
    #[arg(long, value_name = "TIME")]
    timeout: Option<Span>,
    #[command(flatten)]
    athena: athena::Athena,
}

/// No query is longer.
const SQL_BYTES: u64 = 256 << 10;

fn parameter(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("a parameter is NAME=VALUE")?;
    let name = name.strip_prefix('$').unwrap_or(name);
    let fine = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    fine.then(|| (name.to_owned(), value.to_owned()))
        .ok_or_else(|| "a name is letters, digits and `_`".to_owned())
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let limit = args.ask.timeout.map(|limit| Instant::now() + Duration::from(limit));
    let stop = Arc::new(
        StopSignal::on_signals().and_then(|stop| stop.with_deadline(limit)).context("catching signals")?,
    );
    match &args.verb {
        None => ask(&args.ask, args.format, &stop, out),
        Some(Verb::Tables(place)) => about::tables(place, &stop, out),
        Some(Verb::Ddl(known)) => about::ddl(known, &stop, out),
        Some(Verb::Dataset(asked)) => about::data_set(asked, &stop, out),
    }
}

fn ask(asked: &Ask, format: Format, stop: &Arc<StopSignal>, out: &mut Out) -> cli::Result {
    let question = Question::of(&text(&asked.sql)?)?;
    let mut parameters = BTreeMap::new();
    for (name, value) in &asked.parameters {
        if parameters.insert(name.clone(), value.clone()).is_some() {
            return Err(Error::invalid("reading arguments", format!("--param {name} has two values")));
        }
    }
    fits(&question, &parameters)?;
    let mut printed = Printed::new(format, asked.plot, asked.title.clone(), out)?;
    if asked.athena.athena {
        let service = athena::Service::open(asked.place.aws.connection("ATHENA")?, stop)?;
        let (text, names) = question.by_position();
        let values: Vec<_> = names.iter().map(|name| athena::literal(&parameters[*name])).collect();
        service.ask(&asked.athena, &text, &values, &mut printed)?;
        return printed.finish();
    }
    let url = asked.place.url()?;
    let (lake, topics) = asked.place.open(&url, stop)?;
    let ask = engine::Ask { question, parameters, memory_bytes: asked.max_memory.bytes };
    let (mut row, mut first) = (row::Row::default(), true);
    engine::ask(ask, lake, topics, stop, |batch| {
        if std::mem::take(&mut first) {
            printed.columns(row::columns(&batch.schema()))?;
        }
        row::each(batch, &mut row, |row| printed.row(row))
    })?;
    printed.finish()
}

/// The query's text, wherever it is.
fn text(sql: &str) -> cli::Result<String> {
    if sql.contains(char::is_whitespace) {
        return Ok(sql.to_owned());
    }
    match sql.parse() {
        Ok(input) => cli::Input::read_text(&input, SQL_BYTES),
        Err(never) => match never {},
    }
}

/// Every name has a value, and every value a name.
fn fits(question: &Question, values: &BTreeMap<String, String>) -> cli::Result<()> {
    let names = question.parameters()?;
    if let Some(name) = names.iter().find(|name| !values.contains_key(**name)) {
        return Err(
            Error::invalid(READING, format!("${name} has no value")).hint(format!("--param {name}=VALUE"))
        );
    }
    match values.keys().find(|name| !names.contains(name.as_str())) {
        Some(name) => Err(Error::invalid(READING, format!("there is no ${name} for --param {name}"))),
        None => Ok(()),
    }
}

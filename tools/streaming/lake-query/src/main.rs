//! Queries a lake of Iceberg tables with SQL.
//!
//! Each topic that lake-sink(1) has written is a table. The result is JSON lines, a text table, CSV or a
//! chart.
//!
//! To load some rows, and count them by country:
//!
//! ```console
//! $ lake-sink --topic payments --lake file:lake --partition 'dt=day(ts)' --in payments.ndjson >files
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
//! # The page of a pipeline
//! `lake-query page` writes the `page` of a pipeline document: the health that kafka-lag(1) has found, each chart, and the lag
//! of each step. dag-render(1) runs it after each run, or every five minutes. A chart that fails is named on the page, and the
//! status is 1. With `s3:`, the object has the type text/html; who may read it is up to the bucket.
//!
//! ```sh
//! kafka-lag pipeline.yaml | lake-query page --pipeline pipeline.yaml
//! ```
//!
//! # Tables
//! The table has the name of the topic, with underscores for dots and hyphens. Names are not case-sensitive.
//! Its columns are the fields of the rows. A partition such as `dt` is a column of text for a query that names it. A
//! condition on any column skips the files that cannot match. A query reads the current snapshot, without its deleted
//! rows, and is not affected by later writes or by compaction.
//!
//! The SQL dialect is that of DataFusion, close to PostgreSQL:
//! <https://datafusion.apache.org/user-guide/sql/>. Statements that write, create or set something are
//! refused. Put text in single quotes: `"DE"` is the name of a column.
//!
//! # Iceberg
//! `--lake URL` finds the tables in a folder, and `--catalog` those of Glue or a REST catalog,
//! whichever engine has written them. A struct's member is `address.city`,
//! a list's first element `tags[1]`, and a map's value `prices['EUR']`. A UUID is text in lower case. Columns of
//! the types that format version 3 adds are left out, with a warning. Equality deletes and deletion vectors are
//! refused.
//!
//! ```sh
//! lake-query --catalog glue --namespace shop --sql "SELECT count(*) FROM orders WHERE ts >= '2026-01-01'"
//! ```
//!
//! # Parquet lakes
//! The topics of a Parquet lake, which releases up to 0.3.0 wrote, are tables too. Once `lake-sink --in lake:URL` has
//! converted a topic, only its Iceberg table is read. That is refused while the Parquet lake has later rows.
//!
//! # Rows
//! Numbers keep all their digits. Times are RFC 3339 in UTC. Nested values and JSON columns are JSON, and bytes
//! are Base64. NaN and the infinities are the texts `NaN`, `Infinity` and `-Infinity`; a chart leaves them out.
//! If two columns have the same name, the second one gets a number. In CSV, null is an empty field, and
//! an empty text is `""`. `--format csv` is for programs, and changes no value. `--format spreadsheet` is for people: it has
//! a byte order mark, and an apostrophe before each text that would run as a formula.
//!
//! # Athena
//! With `--athena`, Amazon Athena runs the query. It finds the tables that `lake-sink --catalog glue` writes:
//!
//! ```sh
//! lake-query --athena --database lakedb --workgroup reports --sql report.sql --param since=2026-01-01
//! ```
//!
//! For a Parquet lake, `lake-query ddl --lake s3://data/lake --database lakedb` prints the statements that create its
//! tables there.
//!
//! Parameters are numbers or texts; for other types, write `CAST($since AS date)`. The amount of scanned
//! data, which you pay for, is shown on standard error. After a signal or `--timeout`, the query is
//! cancelled.
//!
//! # `QuickSight`
//! `lake-query dataset` prints the input for `CreateDataSet`:
//!
//! ```sh
//! lake-query dataset --catalog glue --namespace lakedb --database lakedb --table p \
//!   --source arn:aws:quicksight:eu-west-1:123456789012:datasource/athena >p.json
//! aws quicksight create-data-set --cli-input-json file://p.json
//! ```
//!
//! # Limits
//! `--max-memory` limits the memory for sorting, joins and grouping. Beyond it, temporary files in `$TMPDIR`
//! are used if possible; otherwise the query fails. A query has at most 256 KiB, and an expression at most 1,000 operators,
//! with each SELECT, JOIN and UNION counted as one. The items of a list, as after IN, do not add up.
//!
//! # Exit status
//! 0 rows found; 1 no rows found, or a chart of the page has failed; 2 invalid query, argument or lake, or not enough memory; 3 interrupted,
//! time limit reached, or the lake or Athena is unavailable: try again.

// `sql::Query` tokenizes and validates the SQL. `engine` runs it with DataFusion over the lake's committed
// files, or `athena` sends it to Amazon Athena. Both produce `row::Row`s, which `output::ResultWriter` prints
// or plots. `catalog` implements the subcommands.
mod athena;
mod catalog;
mod dictionary_scan;
mod engine;
mod file_filter;
mod iceberg_table;
mod iceberg_types;
mod interner;
mod lake_args;
mod output;
mod overflow;
mod parameter;
mod partial_aggregate;
mod partition_column;
mod pipeline_page;
mod print;
mod row;
mod sources;
mod sql;
mod store;
mod table_provider;

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::{Parser, Subcommand};
use cli::{Context, Error, Out};
use pipeline::{Size, Span};
use process::StopSignal;

use crate::output::{Format, Plot, ResultWriter};
use crate::sql::{PARSE_CONTEXT, Query};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[derive(Parser)]
#[command(args_conflicts_with_subcommands = true)]
struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    query: QueryArgs,
    /// Print rows as JSON lines, a text table, CSV for programs or spreadsheets, or a page with a chart
    #[arg(long, value_name = "FORM", default_value = "json", global = true, help_heading = "Common options")]
    format: Format,
}

#[derive(Subcommand)]
enum Command {
    /// List the tables
    Tables(lake_args::LakeArgs),
    /// Print the statements that create the tables of a Parquet lake in Athena, Glue or Hive
    Ddl(catalog::TableSelection),
    /// Print the definition of a `QuickSight` data set
    Dataset(catalog::DataSetArgs),
    /// Write the page of a pipeline, with its health and its charts
    Page(pipeline_page::PageArgs),
}

#[derive(clap::Args)]
struct QueryArgs {
    #[command(flatten)]
    lake_args: lake_args::LakeArgs,
    /// SQL query, or a file name if it contains no blank; standard input if `-`
    #[arg(long, value_name = "SQL", default_value = "-")]
    sql: String,
    /// Value of `$NAME` in the query; may be repeated
    #[arg(long = "param", value_name = "NAME=VALUE", value_parser = parse_parameter)]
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

/// The maximum size of a query that is read from a file or standard input.
const MAX_SQL_BYTES: u64 = 256 << 10;

fn parse_parameter(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("a parameter is NAME=VALUE")?;
    let name = name.trim_prefix('$');
    let is_valid = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    if !is_valid {
        return Err("a name is letters, digits and `_`".to_owned());
    }
    Ok((name.to_owned(), value.to_owned()))
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let deadline = args.query.timeout.map(|timeout| Instant::now() + Duration::from(timeout));
    let stop = StopSignal::on_signals().and_then(|stop| stop.with_deadline(deadline));
    let stop = Arc::new(stop.context("catching signals")?);

    match &args.command {
        None => run_query(&args.query, args.format, &stop, out),
        Some(Command::Tables(lake_args)) => catalog::list_tables(lake_args, &stop, out),
        Some(Command::Ddl(selection)) => catalog::print_ddl(selection, &stop, out),
        Some(Command::Dataset(data_set)) => catalog::print_data_sets(data_set, &stop, out),
        Some(Command::Page(page)) => pipeline_page::write(page, &stop),
    }
}

fn run_query(args: &QueryArgs, format: Format, stop: &Arc<StopSignal>, out: &mut Out) -> cli::Result {
    let sql = read_sql(&args.sql)?;
    let query = Query::parse(&sql)?;
    let parameters = parameter_values(&args.parameters)?;
    check_parameters(&query, &parameters)?;

    let mut writer = ResultWriter::new(format, args.plot, args.title.clone(), out)?;
    if args.athena.athena {
        run_on_athena(args, &query, &parameters, stop, &mut writer)?;
    } else {
        run_on_lake(args, query, parameters, stop, &mut writer)?;
    }
    writer.finish()
}

fn run_on_athena(
    args: &QueryArgs,
    query: &Query,
    parameters: &BTreeMap<String, String>,
    stop: &Arc<StopSignal>,
    writer: &mut ResultWriter,
) -> cli::Result<()> {
    let connection = args.lake_args.aws.connection(aws::ATHENA)?;
    let client = athena::AthenaClient::new(connection, stop)?;

    let (positional_sql, parameter_names) = query.to_positional();
    let literals: Vec<_> = parameter_names.iter().map(|name| athena::literal(&parameters[*name])).collect();
    client.run_query(&args.athena, &positional_sql, &literals, writer)
}

fn run_on_lake(
    args: &QueryArgs,
    query: Query,
    parameters: BTreeMap<String, String>,
    stop: &Arc<StopSignal>,
    writer: &mut ResultWriter,
) -> cli::Result<()> {
    let location = args.lake_args.location()?;
    let lake = args.lake_args.open(&location, stop)?;
    let sources = sources::Sources::new(lake, &query)?;
    let request = engine::QueryRequest { query, parameters, max_memory_bytes: args.max_memory.bytes };

    let mut row = row::Row::default();
    let mut is_first_batch = true;
    engine::run_query(request, sources, stop, |batch| {
        if is_first_batch {
            is_first_batch = false;
            writer.set_columns(row::columns(&batch.schema()))?;
        }
        row::for_each(batch, &mut row, |row| writer.write_row(row))
    })
}

/// Returns `sql` itself if it contains whitespace. Otherwise reads the file that it names, or standard input
/// for `-`.
fn read_sql(sql: &str) -> cli::Result<String> {
    if sql.contains(char::is_whitespace) {
        return Ok(sql.to_owned());
    }

    let Ok(input) = sql.parse::<cli::Input>();
    input.read_text(MAX_SQL_BYTES)
}

/// Returns the values of `--param` by name. Fails if a name is given twice.
fn parameter_values(parameters: &[(String, String)]) -> cli::Result<BTreeMap<String, String>> {
    let mut values = BTreeMap::new();
    for (name, value) in parameters {
        let earlier_value = values.insert(name.clone(), value.clone());
        if earlier_value.is_some() {
            return Err(Error::invalid("reading arguments", format!("--param {name} has two values")));
        }
    }
    Ok(values)
}

/// Checks that every parameter of the query has a value, and that every value belongs to a parameter.
fn check_parameters(query: &Query, values: &BTreeMap<String, String>) -> cli::Result<()> {
    let parameter_names = query.parameters()?;
    if let Some(name) = parameter_names.iter().find(|name| !values.contains_key(**name)) {
        return Err(Error::invalid(PARSE_CONTEXT, format!("${name} has no value"))
            .hint(format!("--param {name}=VALUE")));
    }
    if let Some(name) = values.keys().find(|name| !parameter_names.contains(name.as_str())) {
        return Err(Error::invalid(PARSE_CONTEXT, format!("there is no ${name} for --param {name}")));
    }
    Ok(())
}

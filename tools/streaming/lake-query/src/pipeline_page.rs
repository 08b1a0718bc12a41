//! Writes the page of a pipeline: its health, its charts, and its steps with their lag.

use std::collections::BTreeMap;
use std::sync::Arc;

use cli::{Answer, Context, Error, Input};
use database::UrlText;
use database::WaitPolicy;
use database::load::Session;
use lake_options::{Access, Location};
use page::Page;
use pipeline::{Chart, ChartStyle, Lake, Pipeline, StepKind, Warehouse};
use process::StopSignal;
use records::Status;
use serde_json::{Value, json};
use streaming_records::{ChartKind, PagePart};

use crate::lake_args::Tables;
use crate::sources::Sources;
use crate::sql::Query;
use crate::{engine, print, row};

const MAX_HEALTH_BYTES: u64 = 16 << 20;
const MAX_CHART_BYTES: usize = 16 << 20;
const MAX_CHART_ROWS: usize = 200_000;
const MAX_MEMORY_BYTES: u64 = 1 << 30;

#[derive(clap::Args)]
pub(crate) struct PageArgs {
    /// Pipeline document
    #[arg(long, value_name = "FILE")]
    pipeline: Input,
    /// Records of kafka-lag; standard input if `-`
    #[arg(long = "in", value_name = "FILE", default_value = "-")]
    health: Input,
    #[command(flatten)]
    aws: aws_options::AwsArgs,
    #[command(flatten)]
    catalog: lake_options::CatalogArgs,
}

/// Writes the page. A chart that fails is named on it, and the exit status is then 1.
pub(crate) fn write(args: &PageArgs, stop: &Arc<StopSignal>) -> cli::Result {
    let pipeline = pipeline_options::read(&args.pipeline)?;
    let Some(settings) = &pipeline.page else {
        return Err(Error::invalid(format!("reading {}", args.pipeline), "it has no `page`")
            .hint("add page: {url: \"file:shop.html\"}"));
    };

    let text = args.health.read_text(MAX_HEALTH_BYTES)?;
    let records = serde_json::Deserializer::from_str(&text)
        .into_iter()
        .collect::<Result<Vec<Value>, _>>()
        .invalid(format!("reading {}", args.health))?;
    let access = Access { aws: &args.aws, catalog: &args.catalog, spool_dir: std::env::temp_dir(), stop };
    let mut page = health(&records)?;
    let mut is_whole = true;

    page.append(steps(&pipeline, &records)?);
    for chart in &settings.charts {
        page.append(match draw(&pipeline, chart, &access) {
            Ok(section) => section,
            Err(error) if stop.is_requested() => return Err(error),
            Err(error) => {
                cli::warn(format!("{}: {error}", chart.title));
                is_whole = false;
                section(
                    &PagePart {
                        title: chart.title.clone(),
                        text: Some(error.to_string()),
                        status: Some(Status::Unknown),
                        draw: None,
                    },
                    "",
                )?
            }
        });
    }

    let context = format!("writing {}", settings.url);
    let html = page
        .render(&format!("Pipeline {}", pipeline.name))
        .map_err(|reason| Error::invalid(&context, reason))?;
    let (directory, name) = settings.url.split_at(settings.url.rfind(['/', ':']).unwrap_or_default() + 1);
    let directory = if directory == "file:" { "file:." } else { directory };
    access.store(directory, &context)?.replace(name, html.as_bytes()).context(context)?;
    Ok(Answer::from(is_whole))
}

fn section(heading: &PagePart, rows: &str) -> cli::Result<Page> {
    Page::read(format!("{}\n{rows}", json!(heading)).as_bytes())
        .map_err(|reason| Error::invalid("drawing", reason))
}

fn lines(rows: impl Iterator<Item = Value>) -> String {
    rows.map(|row| row.to_string() + "\n").collect()
}

fn health(records: &[Value]) -> cli::Result<Page> {
    let problems: Vec<_> =
        records.iter().filter(|record| record["record"] == "finding" && record["status"] != "pass").collect();
    let is_lost = |record: &&Value| record["state"] == "expired" || record["state"] == "ahead";
    let is_unchecked = records.is_empty() || records.iter().any(|record| record["ok"] == false);
    let (status, text) = match () {
        () if is_unchecked => {
            (Status::Unknown, "kafka-lag could not check the pipeline, so the charts may be out of date.")
        }
        () if problems.iter().any(|finding| finding["status"] == "fail") => {
            (Status::Fail, "Results are missing or out of date.")
        }
        () if records.iter().any(|record| is_lost(&record)) => {
            (Status::Fail, "A step has missed messages; see its state below.")
        }
        () if !problems.is_empty() => (Status::Warn, "Something needs attention."),
        () => (Status::Pass, "No step reports a problem."),
    };

    let text = format!(
        "{text} Written at {:.16} UTC.",
        cli::rfc3339(std::time::SystemTime::now()).to_string().replace('T', " ")
    );
    let row = |finding: &&Value| json!({"status": finding["status"], "target": finding["target"], "why": finding["why"], "current": finding["current"], "fix": finding["fix"]});
    section(
        &PagePart { title: "Health".to_owned(), text: Some(text), status: Some(status), draw: None },
        &lines(problems.iter().map(row)),
    )
}

fn steps(pipeline: &Pipeline, records: &[Value]) -> cli::Result<Page> {
    let row = |step: pipeline::Step| {
        let group = format!("{}.{}", pipeline.name, step.name);
        let is_own = |lag: &&Value| {
            lag["group"]
                .as_str()
                .and_then(|name| name.strip_prefix(&group))
                .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        let lags: Vec<_> = records.iter().filter(is_own).collect();

        let reads = match step.kind {
            StepKind::Source(source) => format!("{} of {}", source.table, source.from),
            StepKind::Capture(capture) => capture.from.clone(),
            StepKind::Sink(sink) if step.inputs.is_empty() => sink.capture().unwrap_or("a lake").to_owned(),
            _ => step.inputs.iter().map(|topic| topic.as_str()).collect::<Vec<_>>().join(", "),
        };

        // The worst state among the step's partitions.
        let state = ["expired", "ahead", "behind", "uncommitted", "caught_up"]
            .into_iter()
            .find(|state| lags.iter().any(|lag| lag["state"] == *state));
        json!({
            "step": step.name, "reads": reads, "writes": step.output, "state": state,
            "messages waiting": state.map(|_| lags.iter().filter_map(|lag| lag["lag"].as_u64()).sum::<u64>()),
            "longest wait (s)": lags.iter().filter_map(|lag| lag["age_ms"].as_u64()).max().map(|ms| ms / 1000),
        })
    };
    section(
        &PagePart { title: "Steps".to_owned(), draw: Some(ChartKind::Flow), ..PagePart::default() },
        &lines(pipeline.steps().into_iter().map(row)),
    )
}

/// The rows of a chart, one JSON object a line, and the names of its columns with times.
type ChartRows = (String, Vec<String>);

fn too_many_rows() -> Error {
    Error::invalid("drawing", "there are too many rows; add GROUP BY, or LIMIT")
}

fn query_warehouse(warehouse: &Warehouse, chart: &Chart, access: &Access) -> cli::Result<ChartRows> {
    let context = format!("querying {}", warehouse.name);
    let url = UrlText::read(&warehouse.url)?.parse()?;
    let password = warehouse.password.as_ref().map(cli::read_secret).transpose()?;
    let session =
        Session::open(&url, password.as_deref(), &WaitPolicy::until_stop(access.stop)).context(&context)?;
    let sql = chart.sql.trim_end().trim_end_matches(';');
    session.begin().and_then(|()| session.execute("SET TRANSACTION READ ONLY")).context(&context)?;

    // One row more than fits shows that there are too many.
    let rows_sql =
        format!("SELECT row_to_json(chart.*) FROM ({sql}\n) AS chart LIMIT {}", MAX_CHART_ROWS + 1);
    let rows: Vec<_> = session.query(&rows_sql).context(&context)?.concat().into_iter().flatten().collect();

    // A column of the type json keeps its line ends.
    let text: String = rows.iter().map(|row| row.replace(['\n', '\r'], " ") + "\n").collect();
    if rows.len() > MAX_CHART_ROWS || text.len() > MAX_CHART_BYTES {
        return Err(too_many_rows());
    }

    let first_row: serde_json::Map<_, _> =
        rows.first().and_then(|row| serde_json::from_str(row).ok()).unwrap_or_default();
    let is_time =
        |text: &str| values::time::parse_micros(text).is_some() || values::time::parse_days(text).is_some();
    let time_columns = first_row.into_iter().filter(|(_, value)| value.as_str().is_some_and(is_time));
    Ok((text, time_columns.map(|(name, _)| name).collect()))
}

fn query_lake(lake: &Lake, chart: &Chart, access: &Access) -> cli::Result<ChartRows> {
    let query = Query::parse(&chart.sql)?;
    let sources = Sources::new(Tables::open(access, &Location::of_step(lake)?)?, &query)?;
    let request =
        engine::QueryRequest { query, parameters: BTreeMap::new(), max_memory_bytes: MAX_MEMORY_BYTES };
    let mut buffer = row::Row::default();
    let mut rows = String::new();
    let mut time_columns = Vec::new();
    engine::run_query(request, sources, access.stop, |batch| {
        let columns = row::columns(&batch.schema());
        let prefixes = print::json_prefixes(&columns);
        time_columns =
            columns.iter().filter(|column| column.is_time).map(|column| column.name.clone()).collect();
        row::for_each(batch, &mut buffer, |row| {
            if chart.plot.is_some() {
                print::push_json_row(&row.with_finite_numbers(&columns), &prefixes, &mut rows);
            } else {
                print::push_json_row(row, &prefixes, &mut rows);
            }
            if rows.len() > MAX_CHART_BYTES { Err(too_many_rows()) } else { Ok(true) }
        })
    })?;
    Ok((rows, time_columns))
}

fn draw(pipeline: &Pipeline, chart: &Chart, access: &Access) -> cli::Result<Page> {
    let warehouse = chart.warehouse.as_ref().and_then(|name| pipeline.warehouse(name));
    let (rows, time_columns) = match (warehouse, pipeline.chart_lake(chart)) {
        (Some(warehouse), _) => query_warehouse(warehouse, chart, access)?,
        (None, Some(lake)) => query_lake(lake, chart, access)?,
        (None, None) => return Err(Error::invalid("reading the chart", "it has no lake")),
    };

    let draw = chart.plot.map(|style| match style {
        ChartStyle::Line => ChartKind::Line,
        ChartStyle::Bar => ChartKind::Bar,
        ChartStyle::Heat => ChartKind::Heat,
    });
    let heading = PagePart { title: chart.title.clone(), draw, ..PagePart::default() };
    let section = Page::of_rows(heading, rows.as_bytes(), &time_columns)
        .map_err(|reason| Error::invalid("drawing", reason))?;

    // A chart that does not fit its rows must not fail the whole page.
    section
        .render("")
        .map_err(|reason| Error::invalid("drawing", reason.replacen(&format!("{}: ", chart.title), "", 1)))?;
    Ok(section)
}

//! Has Spark analyse the SQL of new and edited queries, with the columns that their databases have now.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use cli::{Context, Error};
use copies::Login;
use database::{ReadOptions, Reader};
use pipeline::{Pipeline, Query, StepKind, TableRules};
use process::{RunOptions, StopSignal};
use records::{Finding, Rule, Severity, Status};
use serde::Deserialize;
use serde_json::{Value, json};

const RULE: Rule = Rule::new(
    env!("CARGO_PKG_NAME"),
    "query-sql",
    Severity::High,
    "Spark must compute what the query's database would",
);
const TIMEOUT: Duration = Duration::from_mins(5);

/// What the job finds.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
struct Report {
    /// The reason why it refuses the query.
    problem: Option<String>,
    /// The columns of the results; absent if those of a table are unknown, and only the syntax was checked.
    columns: Option<Value>,
    /// The reason why they are unknown.
    #[serde(skip)]
    gap: Option<String>,
}

pub(crate) struct Analyst<'a> {
    pipeline: &'a Pipeline,
    stop: &'a Arc<StopSignal>,
    /// `None` if Spark is not at hand.
    spark_submit: Option<OsString>,
    reports: BTreeMap<String, Report>,
}

fn find_spark_submit() -> Option<OsString> {
    if let Some(program) = std::env::var_os("SPARK_SUBMIT").filter(|program| !program.is_empty()) {
        return Some(program);
    }
    let directories = std::env::var_os("PATH")?;
    let mut candidates = std::env::split_paths(&directories).map(|directory| directory.join("spark-submit"));
    candidates.find(|path| path.is_file()).map(OsString::from)
}

impl<'a> Analyst<'a> {
    pub(crate) fn new(pipeline: &'a Pipeline, stop: &'a Arc<StopSignal>) -> Self {
        Self { pipeline, stop, spark_submit: find_spark_submit(), reports: BTreeMap::new() }
    }

    pub(crate) fn finding(&mut self, query: &Query) -> cli::Result<Finding> {
        let report = self.report(query)?;
        Ok(match (report.problem, report.gap) {
            (Some(problem), _) => RULE.finding(&query.name, Status::Fail).with_current(problem),
            (None, Some(gap)) => {
                RULE.finding(&query.name, Status::Warn).with_current(format!("not analysed: {gap}"))
            }
            (None, None) => RULE.finding(&query.name, Status::Pass).with_current("Spark has analysed it"),
        })
    }

    fn report(&mut self, query: &Query) -> cli::Result<Report> {
        if let Some(report) = self.reports.get(&query.name) {
            return Ok(report.clone());
        }

        let report = match self.analyse(query) {
            Err(error) if !self.stop.is_requested() => {
                Report { gap: Some(error.to_string()), ..Report::default() }
            }
            result => result?,
        };
        self.reports.insert(query.name.clone(), report.clone());
        Ok(report)
    }

    fn analyse(&mut self, query: &Query) -> cli::Result<Report> {
        if self.pipeline.graph().reads_tables(query)
            && let Some(reason) = self.pipeline.why_results_are_not_replaceable(query)
        {
            return Ok(Report {
                problem: Some(format!("it reads a table that changes, but {reason}")),
                ..Report::default()
            });
        }

        let Some(spark_submit) = self.spark_submit.clone() else {
            let gap = "there is neither spark-submit on the PATH, nor SPARK_SUBMIT".to_owned();
            return Ok(Report { gap: Some(gap), ..Report::default() });
        };

        // For each table of the query: its columns, `None` if it does not exist, or the reason why they are unknown.
        let mut found = BTreeMap::new();
        for (name, input) in &query.from {
            match self.topic_columns(&input.topic) {
                // The document declares the columns of this input.
                Err(_) if !input.columns.is_empty() => {}
                result => _ = found.insert(name, result),
            }
        }
        for (name, lookup) in &query.lookups {
            let columns = match &lookup.database {
                Some(database) => self.table_columns(database, &lookup.table, &TableRules::default()),
                None => Err(Error::unavailable(name, "the columns of a lake are not read")),
            };
            found.insert(name, columns);
        }

        let mut tables = BTreeMap::new();
        let mut gap = None;
        for (name, columns) in found {
            match columns {
                Ok(Some(columns)) => _ = tables.insert(name, columns),
                Ok(None) => {
                    return Ok(Report {
                        problem: Some(format!("the database has no table for {name}")),
                        ..Report::default()
                    });
                }
                Err(error) => gap = Some(format!("only its syntax is checked: {error}")),
            }
        }

        Ok(Report { gap, ..self.run_job(query, &json!(tables), &spark_submit)? })
    }

    /// Returns the header that the messages of a topic will have; `None` if its table does not exist.
    fn topic_columns(&mut self, topic: &str) -> cli::Result<Option<Value>> {
        let graph = self.pipeline.graph();
        let unknown = || Error::unavailable(topic, "only its messages tell its columns");
        let steps = if graph.is_captured(topic) { graph.producers(topic) } else { graph.writers(topic) };
        let [step] = &steps[..] else { return Err(unknown()) };

        match step.kind {
            StepKind::Capture(capture) => {
                let table = capture.table_of(topic).ok_or_else(unknown)?;
                self.table_columns(&capture.from, table, &crate::edits::rules_of(capture, table))
            }
            StepKind::Source(source) => {
                let rules = TableRules { columns: source.columns.clone(), clean: source.clean.clone() };
                self.table_columns(&source.from, &source.table, &rules)
            }
            StepKind::Query(query) => self.report(query)?.columns.map(Some).ok_or_else(unknown),
            _ => Err(unknown()),
        }
    }

    fn table_columns(&self, database: &str, table: &str, rules: &TableRules) -> cli::Result<Option<Value>> {
        let settings = &self.pipeline.databases[database];
        let login = Login::new(&settings.url, settings.password.as_ref(), self.stop)?;
        let Login { url, password, wait_policy } = &login;
        let options = ReadOptions {
            table: table.to_owned(),
            columns: rules.columns.clone(),
            wait_policy: wait_policy.clone(),
            ..ReadOptions::default()
        };

        let mut columns = match Reader::open(url, password.as_deref(), options) {
            Err(error) if error.code == Some("no_such_table") => return Ok(None),
            reader => reader.context(login.context())?.typed_columns(),
        };
        let collations = database::collations(url, password.as_deref(), wait_policy, &[table.to_owned()]);
        columns.collations = collations.context(login.context())?.remove(table).unwrap_or_default();
        columns.key.clear();
        Ok(Some(json!(cleaner::cleaned_columns(&rules.clean, &columns)?)))
    }

    fn run_job(&self, query: &Query, tables: &Value, spark_submit: &OsString) -> cli::Result<Report> {
        let context = "preparing the job";
        let directory = tempfile::tempdir().context(context)?;
        let [document_path, job_path, tables_path] =
            ["pipeline.json", "job.py", "tables.json"].map(|name| directory.path().join(name));

        // The job connects to nothing, so it needs no platform document.
        let mut document = json!(self.pipeline);
        document["kafka"]["brokers"] = json!(["localhost:9092"]);
        std::fs::write(&document_path, document.to_string()).context(context)?;
        std::fs::write(&tables_path, tables.to_string()).context(context)?;

        let job = run(Command::new("spark-render")
            .args(["--step", &query.name, "--pipeline"])
            .arg(&document_path))?;
        std::fs::write(&job_path, job).context(context)?;

        let mut submit = Command::new(spark_submit);
        submit
            .args(["--master", "local[1]", "--deploy-mode", "client", "--conf", "spark.ui.enabled=false"])
            .arg(&job_path)
            .arg("--analyse")
            .arg(&tables_path);
        run(&mut submit)?;
        read_report(&tables_path.with_added_extension("report"))
    }
}

fn run(command: &mut Command) -> cli::Result<Vec<u8>> {
    let context = format!("running {}", command.get_program().display());
    let output = process::run(command, &RunOptions::with_timeout(TIMEOUT)).context(&context)?;
    if output.exit.success() {
        return Ok(output.stdout);
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    Err(Error::unavailable(
        context,
        stderr.lines().rfind(|line| !line.trim().is_empty()).unwrap_or("it has failed"),
    ))
}

fn read_report(path: &Path) -> cli::Result<Report> {
    let context = "reading Spark's report";
    serde_json::from_slice(&std::fs::read(path).context(context)?).invalid(context)
}

//! Writes a first pipeline document from the tables of a database.

use std::process::Stdio;
use std::time::Duration;

use cli::{Context, Error, Result};
use process::{ProcessExit, RunOptions};
use records::Finding;
use serde::de::DeserializeOwned;
use serde_json::Value;
use values::quoting::yaml_string;

use crate::catalog;

const TEMPLATE: &str = include_str!("../templates/pipeline.yaml");
const CAPTURE_TEMPLATE: &str = include_str!("../templates/capture.yaml");
const EXAMPLE_URL: &str = "postgres://reader@db.lan/shop";

#[derive(Debug, clap::Args)]
pub(crate) struct PipelineArgs {
    /// Start a pipeline from the tables of this database, as db-extract reaches it
    #[arg(long, value_name = "URL")]
    pub(crate) url: Option<String>,
    /// Its password: `env:NAME` or `file:PATH`
    #[arg(long, value_name = "env:NAME|file:PATH", requires = "url")]
    password: Option<String>,
    /// Only these tables
    #[arg(long, value_name = "TABLE", value_delimiter = ',', requires = "url")]
    table: Vec<String>,
    /// The pipeline's brokers
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', default_value = "kafka1.lan:9092")]
    brokers: Vec<cli::HostPort>,
    /// The pipeline's lake: `file:PATH` or `s3://BUCKET/PREFIX`
    #[arg(long, value_name = "URL", default_value = "file:lake")]
    lake: String,
}

pub(crate) fn render(name: &str, args: &PipelineArgs) -> Result<String> {
    let password = args.password.as_deref().or(args.url.is_none().then_some("env:SHOP_PASSWORD"));
    let password = password.map_or_default(|secret| format!(", password: {}", yaml_string(secret)));
    let fill = |template: &str| {
        template
            .replace("@name@", &yaml_string(name))
            .replace("@brokers@", &list(args.brokers.iter().map(ToString::to_string)))
            .replace("@lake@", &yaml_string(&args.lake))
            .replace(
                "@database@",
                &format!("{{url: {}{password}}}", yaml_string(args.url.as_deref().unwrap_or(EXAMPLE_URL))),
            )
    };

    let Some(url) = &args.url else { return Ok(fill(TEMPLATE)) };
    let tables = list(select_tables(url, args)?);
    let document = |mode, every, tables: &str| {
        fill(&CAPTURE_TEMPLATE.replace("@mode@", mode).replace("@every@", every)).replace("@tables@", tables)
    };
    let scheme = url.trim_start_matches("jdbc:").split(':').next();
    let has_log = !matches!(scheme, Some("sqlite" | "clickhouse" | "redshift"));

    // `select_tables` has read each table already, so the document for the check excludes them all.
    if has_log && allows_capture(&document("cdc", "5m", r#"["!*"]"#))? {
        return Ok(document("cdc", "5m", &tables));
    }

    cli::warn("the document has `mode: snapshot`, which copies all rows every hour");
    Ok(document("snapshot", "1h", &tables))
}

/// Returns the entries of `tables`: those of `--table`, or all that the user can read.
fn select_tables(url: &str, args: &PipelineArgs) -> Result<Vec<String>> {
    let progress = cli::Progress::default();
    let try_reading = |name: &String| {
        progress.update(format!("reading the table {name}"));
        describe::<Value>(url, args, &["--describe", &format!("--table={name}")]).map(drop)
    };
    let names: Vec<String> = describe(url, args, &["--describe=tables"])?;
    if !args.table.is_empty() {
        args.table.iter().try_for_each(try_reading)?;
        // A table in the search path is listed without its schema, and SQLite reads a name in any case.
        let listed = |name: &String| {
            let local_name = name.trim_prefix("public.");
            let is_listed = |name: &&str| names.iter().any(|listed| listed == name);
            let other_case =
                || names.iter().map(String::as_str).find(|listed| listed.eq_ignore_ascii_case(name));
            [name, local_name].into_iter().find(is_listed).or_else(other_case).unwrap_or(name).to_owned()
        };
        return Ok(args.table.iter().map(listed).collect());
    }

    let mut entries = vec!["*".to_owned()];
    for name in &names {
        match try_reading(name) {
            Err(error) if error.status() == 2 => {
                cli::warn(format!("{name} is left out"));
                entries.push(format!("!{name}"));
            }
            result => result?,
        }
    }

    // Each entry after `*` excludes a table.
    let excluded_count = entries.len() - 1;
    if excluded_count == names.len() {
        Err(Error::invalid("reading the database", "the user can read no table"))
    } else {
        Ok(entries)
    }
}

/// Returns whether the database's log can be read. If not, prints what to set.
fn allows_capture(document: &str) -> Result<bool> {
    let context = "checking for change capture";
    let options = RunOptions {
        timeout: Duration::from_mins(2),
        input: document.into(),
        max_output_bytes: 1 << 20,
        must_finish: false,
    };
    let output = process::run(
        catalog::command("db-capture")?.args(["check", "--timeout=1m", "--pipeline=-"]),
        &options,
    )
    .context(context)?;

    let messages = String::from_utf8_lossy(&output.stderr);
    match output.exit {
        ProcessExit::Code(0) => return Ok(true),
        ProcessExit::Code(1) => {}
        ProcessExit::Code(2) => return Err(Error::invalid(context, messages.trim())),
        _ => return Err(Error::unavailable(context, messages.trim())),
    }

    let Finding { current, fix, .. } = serde_json::from_slice(&output.stdout).invalid(context)?;
    let fix = fix.map_or_default(|fix| fix + "; then ");
    cli::warn_with_hint(
        format!("changes cannot be captured: {}", current.unwrap_or_default()),
        format!("{fix}write `mode: cdc`, and run db-capture check"),
    );
    Ok(false)
}

fn describe<T: DeserializeOwned>(url: &str, args: &PipelineArgs, options: &[&str]) -> Result<T> {
    let context = "reading the database";
    let mut command = catalog::command("db-extract")?;
    command
        .args(["--timeout=1m", "--url", url])
        .args(args.password.iter().map(|secret| format!("--password={secret}")));

    let output = command.args(options).stderr(Stdio::inherit()).output().context(context)?;
    match output.status.code() {
        Some(0) => serde_json::from_slice(&output.stdout).invalid(context),
        Some(2) => Err(Error::invalid(context, "db-extract failed")),
        _ => Err(Error::unavailable(context, "db-extract failed")),
    }
}

fn list(items: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    format!("[{}]", items.into_iter().map(|item| yaml_string(item.as_ref())).collect::<Vec<_>>().join(", "))
}

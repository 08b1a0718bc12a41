//! Writes a first pipeline document from the tables of a database.

use std::collections::BTreeSet;
use std::process::Stdio;

use cli::{Context, Error, Result};
use quoting::yaml_string;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::catalog;

const TEMPLATE: &str = include_str!("../templates/pipeline.yaml");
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

/// The output of `db-extract --describe`.
#[derive(Deserialize)]
struct Table {
    columns: Map<String, Value>,
    #[serde(default)]
    key: Vec<String>,
}

impl Table {
    fn columns_of<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a String> {
        self.columns
            .iter()
            .filter(move |(_, found)| found.as_str().is_some_and(|found| found.starts_with(kind)))
            .map(|(name, _)| name)
    }

    /// Finds a time by a part of its name. `SQLite` stores times as text.
    fn time_column(&self, words: &[&str]) -> Option<&String> {
        let mut times = self
            .columns_of("timestamp")
            .chain(self.columns_of("string").filter(|name| name.ends_with("_at")));
        times.find(|name| words.iter().any(|word| name.to_lowercase().contains(word)))
    }
}

pub(crate) fn render(name: &str, args: &PipelineArgs) -> Result<String> {
    let password = args.password.as_deref().or(args.url.is_none().then_some("env:SHOP_PASSWORD"));
    let password = password.map(|secret| format!(", password: {}", yaml_string(secret))).unwrap_or_default();
    let mut text = TEMPLATE.to_owned();
    if let Some(url) = &args.url {
        let (start, end) =
            (text.find("\ntopics:").unwrap_or_default(), text.find("\nschedule:").unwrap_or_default());
        text.replace_range(start..end, &render_steps(&read_tables(url, args)?));
    }
    Ok(text
        .replace("@name@", &yaml_string(name))
        .replace("@brokers@", &list(args.brokers.iter().map(ToString::to_string)))
        .replace("@lake@", &yaml_string(&args.lake))
        .replace(
            "@database@",
            &format!("{{url: {}{password}}}", yaml_string(args.url.as_deref().unwrap_or(EXAMPLE_URL))),
        ))
}

fn read_tables(url: &str, args: &PipelineArgs) -> Result<Vec<(String, Table)>> {
    let names =
        if args.table.is_empty() { describe(url, args, &["--describe=tables"])? } else { args.table.clone() };
    let mut tables = Vec::new();
    for name in names {
        match describe(url, args, &["--describe", &format!("--table={name}")]) {
            Err(error) if error.status() == 2 && args.table.is_empty() => {
                cli::warn(format!("{name} is left out"));
            }
            table => tables.push((name, table?)),
        }
    }
    if tables.is_empty() {
        Err(Error::invalid("reading the database", "the user can read no table"))
    } else {
        Ok(tables)
    }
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

/// Returns the steps that copy each table to the lake, and count its new and changed rows by the hour.
fn render_steps(tables: &[(String, Table)]) -> String {
    let [mut topics, mut sources, mut windows, mut sinks] = Default::default();
    let add = |section: &mut String, line: String| *section += &format!("  {line}\n");
    let mut taken = BTreeSet::new();
    for (table_name, table) in tables {
        let name = step_name(table_name, &mut taken);
        let updated = table.time_column(&["update", "modif", "changed"]);
        let time = updated.or(table.time_column(&["creat", "insert"]));
        let has_serial_key =
            table.key.len() == 1 && table.columns_of("int").any(|column| table.key.contains(column));
        let mode = match time {
            Some(time) => {
                let cursor = list([time].into_iter().chain(table.key.iter().filter(|key| *key != time)));
                format!("incremental, cursor: {cursor}, overlap: 5s")
            }
            None if has_serial_key => format!("incremental, cursor: {}", list(&table.key)),
            None if table.key.is_empty() => {
                cli::warn(format!(
                    "{table_name} is left out: it has neither a key nor a time of creation or change"
                ));
                continue;
            }
            None => "snapshot".to_owned(),
        };
        if updated.is_none() && mode != "snapshot" {
            cli::info(format!("{table_name} has no time of change, so only its new rows are copied"));
        }
        let (key, key_paths) = (list(&table.key), list(table.key.iter().map(|column| field_path(column))));
        add(&mut topics, format!("{name}: {{partitions: 4, key: {key_paths}, partitioner: murmur2}}"));
        add(
            &mut sources,
            format!(
                "- {{name: {name}, from: shop, table: {}, mode: {mode}, to: {name}}}",
                yaml_string(table_name)
            ),
        );
        let lake = "url: @lake@, format: iceberg, roll: {age: 1m}";
        add(&mut sinks, format!("- {{kind: lake, name: {name}-copy, from: [{name}], {lake}, key: {key}}}"));
        if let Some(time) = time {
            add(&mut topics, format!("{name}-hourly: {{}}"));
            add(
                &mut windows,
                format!(
                    "- {{name: {name}-hourly, from: [{name}], to: {name}-hourly, window: {{tumbling: 1h}},"
                ),
            );
            add(
                &mut windows,
                format!(
                    "   time: {{field: {}, watermark: 2m, idle: 10m}}, aggregates: {{n: count}}}}",
                    yaml_string(&field_path(time))
                ),
            );
            add(&mut sinks, format!("- {{kind: lake, name: {name}-results, from: [{name}-hourly], {lake}}}"));
        }
    }
    let no_topics = if topics.is_empty() { " {}" } else { "" };
    format!(
        "\ntopics:{no_topics}\n{topics}\n# Each cursor must grow with every change. To copy deletes too, use mode: cdc.\nsources:\n{sources}\n\
         # The number of new and changed rows in each hour.\nwindows:\n{windows}\nsinks:\n{sinks}"
    )
}

/// Returns a label that is free, also with the suffixes of the table's other steps, and that YAML reads as text.
fn step_name(table: &str, taken: &mut BTreeSet<String>) -> String {
    let letters: String = table
        .chars()
        .take(40)
        .map(|c| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' })
        .collect();
    let base = letters.trim_start_matches(|c: char| !c.is_ascii_lowercase()).trim_end_matches('-');
    let base = if ["", "true", "false", "null"].contains(&base) { "table" } else { base };
    let names = |name: &str| ["", "-copy", "-hourly", "-results"].map(|suffix| format!("{name}{suffix}"));
    let mut candidates =
        [base.to_owned()].into_iter().chain((2..u32::MAX).map(|number| format!("{base}-{number}")));
    let name =
        candidates.find(|name| !names(name).iter().any(|name| taken.contains(name))).unwrap_or_default();
    taken.extend(names(&name));
    name
}

fn field_path(column: &str) -> String {
    if column.contains(['.', '/']) {
        format!("/{}", column.replace('~', "~0").replace('/', "~1"))
    } else {
        column.to_owned()
    }
}

fn list(items: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    format!("[{}]", items.into_iter().map(|item| yaml_string(item.as_ref())).collect::<Vec<_>>().join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_example_is_valid() {
        let args = PipelineArgs {
            url: None,
            password: None,
            table: vec![],
            brokers: vec!["b:1".parse().unwrap()],
            lake: "file:l".into(),
        };
        assert_eq!(pipeline::parse(&render("shop", &args).unwrap()).unwrap().name, "shop");
    }

    #[test]
    fn each_table_gets_the_best_cursor_and_a_name_of_its_own() {
        let tables = [
            (
                "Orders",
                r#"{"columns": {"id": "int", "created": "timestamp", "updated_by": "string", "LastUpdate": "timestamp"}, "key": ["id"]}"#,
            ),
            ("orders_copy", r#"{"columns": {"a.b": "int", "birthday": "timestamp"}, "key": ["a.b"]}"#),
            ("2024 国", r#"{"columns": {"code": "string"}, "key": ["code"]}"#),
            ("notes", r#"{"columns": {"text": "string"}}"#),
        ];
        let steps =
            render_steps(&tables.map(|(name, json)| (name.to_owned(), serde_json::from_str(json).unwrap())));
        let text = format!(
            "version: 1\nname: p\ndatabases: {{shop: {{url: env:U}}}}{}",
            steps.replace("@lake@", "env:L")
        );
        let sources = pipeline::parse(&text).unwrap().sources;
        let cursors: Vec<_> =
            sources.iter().map(|source| format!("{} {}", source.name, source.cursor.join(","))).collect();
        assert_eq!(cursors, ["orders LastUpdate,id", "orders-copy-2 a.b", "table "]);
    }
}

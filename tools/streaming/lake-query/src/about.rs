//! What is in the lake, for people, for Athena and for `QuickSight`.

use std::sync::Arc;

use cli::{Answer, Context, Error, Out};
use lake::{ColumnType, Topic};
use process::StopSignal;
use serde_json::{Value, json};
use streaming_records::{LakeColumn, LakeTable};
use values::time;

use crate::place::Place;

/// Which tables, as whom they are made known.
#[derive(Debug, clap::Args)]
pub(crate) struct Known {
    #[command(flatten)]
    place: Place,
    /// Database of the tables
    #[arg(long, value_name = "NAME", default_value = "default")]
    database: String,
    /// Only this table
    #[arg(long, value_name = "NAME")]
    table: Option<String>,
}

/// The source a data set of `QuickSight` reads from.
#[derive(Debug, clap::Args)]
pub(crate) struct DataSet {
    #[command(flatten)]
    known: Known,
    /// `QuickSight` data source that uses Athena
    #[arg(long, value_name = "ARN")]
    source: String,
    /// Import the rows into `QuickSight` (SPICE) instead of querying Athena each time
    #[arg(long)]
    spice: bool,
}

impl Known {
    fn topics(&self, stop: &Arc<StopSignal>) -> cli::Result<(String, Vec<Topic>)> {
        let url = self.place.url()?;
        let (_, mut topics) = self.place.open(&url, stop)?;
        let shared = topics.len() > 1;
        if let Some(asked) = &self.table {
            let names: Vec<_> = topics.iter().map(Topic::table_name).collect();
            let is_name = topics.iter().any(|topic| topic.name == *asked);
            topics.retain(|topic| {
                if is_name { topic.name == *asked } else { topic.table_name().eq_ignore_ascii_case(asked) }
            });
            if topics.is_empty() {
                let why = format!("there is no table {asked}");
                return Err(Error::invalid(format!("reading the lake {url}"), why)
                    .hint(format!("there are: {}", names.join(", "))));
            }
        }
        if shared && topics.iter().any(Topic::shares_directories) {
            let why = "several topics share its folders, so one table would read them all";
            return Err(Error::invalid(format!("reading the lake {url}"), why)
                .hint("write them with `lake-sink --partition topic`"));
        }
        // To Athena they are one, with the columns of the first and the files of all.
        let mut names: Vec<_> = topics.iter().map(|topic| topic.table_name().to_lowercase()).collect();
        names.sort_unstable();
        if let Some(table) = names.windows(2).find_map(|two| (two[0] == two[1]).then_some(&two[0])) {
            let why = format!("several topics would be the table {table}");
            return Err(Error::invalid(format!("reading the lake {url}"), why)
                .hint("--table TOPIC names one of them; the next needs another --database"));
        }
        Ok((url, topics))
    }
}

/// Prints a record a table.
pub(crate) fn tables(place: &Place, stop: &Arc<StopSignal>, out: &mut Out) -> cli::Result {
    let url = place.url()?;
    let (lake, topics) = place.open(&url, stop)?;
    for topic in topics {
        let newest = lake.latest_timestamp_us(&topic).context(format!("reading the lake {url}"))?;
        let newest = newest.map(|micros| {
            let mut text = String::new();
            time::write_rfc3339(micros, &mut text);
            text
        });
        let columns = topic.schema.columns().iter();
        let table = LakeTable {
            table: topic.table_name(),
            rows: topic.files.iter().map(|file| file.rows).sum(),
            files: topic.files.len() as u64,
            bytes: topic.files.iter().map(|file| file.bytes).sum(),
            newest,
            columns: columns
                .map(|column| LakeColumn {
                    name: column.name.clone(),
                    data_type: column.data_type.to_string(),
                })
                .collect(),
            partitions: topic.partition_columns().iter().map(|folder| folder.name.clone()).collect(),
            topic: topic.name,
        };
        if out.is_json() { out.emit(&table)? } else { out.emit(&for_eyes(&table))? }
    }
    Ok(Answer::Yes)
}

fn for_eyes(table: &LakeTable) -> Value {
    let columns: Vec<_> =
        table.columns.iter().map(|column| format!("{} {}", column.name, column.data_type)).collect();
    json!({
        "table": table.table, "rows": table.rows, "files": table.files, "mib": table.bytes.div_ceil(1 << 20),
        "newest": table.newest, "partitions": table.partitions.join(", "), "columns": columns.join(", "),
    })
}

/// Prints the statements that make tables known to Athena.
pub(crate) fn ddl(known: &Known, stop: &Arc<StopSignal>, out: &mut Out) -> cli::Result {
    let (url, topics) = known.topics(stop)?;
    for topic in topics {
        out.write(topic.athena_ddl(&url, &known.database).as_bytes())?;
    }
    Ok(Answer::Yes)
}

/// Prints what `QuickSight`'s `CreateDataSet` wants, a document a table.
pub(crate) fn data_set(asked: &DataSet, stop: &Arc<StopSignal>, out: &mut Out) -> cli::Result {
    let account = asked
        .source
        .split(':')
        .nth(4)
        .filter(|part| part.len() == 12 && part.bytes().all(|b| b.is_ascii_digit()));
    let account =
        account.filter(|_| asked.source.starts_with("arn:") && asked.source.contains(":datasource/"));
    let Some(account) = account else {
        return Err(Error::invalid("reading arguments", "--source is not a QuickSight data source")
            .hint("arn:aws:quicksight:REGION:ACCOUNT:datasource/ID"));
    };
    let (_, topics) = asked.known.topics(stop)?;
    for topic in topics {
        out.emit(&document(&topic, asked, account))?;
    }
    Ok(Answer::Yes)
}

fn document(topic: &Topic, asked: &DataSet, account: &str) -> Value {
    let columns = topic.data_columns().map(|column| (column.name.clone(), in_quicksight(column.data_type)));
    let folders = topic.partition_columns().iter().map(|folder| (folder.name.clone(), "STRING"));
    // Athena knows small letters alone.
    let columns: Vec<_> =
        columns.chain(folders).map(|(name, of)| json!({"Name": name.to_lowercase(), "Type": of})).collect();
    let table = topic.table_name().to_lowercase();
    json!({
        "AwsAccountId": account,
        "DataSetId": format!("{}-{}", asked.known.database, table).replace('_', "-"),
        "Name": topic.name,
        "PhysicalTableMap": {
            table.replace('_', "-"): {
                "RelationalTable": {
                    "DataSourceArn": asked.source,
                    "Catalog": "AwsDataCatalog",
                    "Schema": asked.known.database,
                    "Name": table,
                    "InputColumns": columns,
                }
            }
        },
        "ImportMode": if asked.spice { "SPICE" } else { "DIRECT_QUERY" },
    })
}

fn in_quicksight(of: ColumnType) -> &'static str {
    match of {
        ColumnType::Bool => "BOOLEAN",
        ColumnType::Int => "INTEGER",
        ColumnType::Double | ColumnType::Decimal { .. } => "DECIMAL",
        ColumnType::Timestamp | ColumnType::Date => "DATETIME",
        ColumnType::Text | ColumnType::Json => "STRING",
    }
}

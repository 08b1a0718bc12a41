//! The `tables`, `ddl` and `dataset` subcommands, which describe the lake's tables to users, Athena and
//! `QuickSight`.

use std::sync::Arc;

use cli::{Answer, Context, Error, Out};
use lake::iceberg::{Catalog, ScanFile, Table, column_type};
use lake::iceberg_spec::Type;
use lake::{ColumnType, Lake, Topic};
use process::StopSignal;
use serde_json::{Value, json};
use streaming_records::{LakeColumn, LakeTable};
use values::time;

use crate::lake_args::{LakeArgs, Tables};

/// Options that select the tables to export and name their database.
#[derive(Debug, clap::Args)]
pub(crate) struct TableSelection {
    #[command(flatten)]
    lake_args: LakeArgs,
    /// Database of the tables
    #[arg(long, value_name = "NAME", default_value = "default")]
    database: String,
    /// Only this table
    #[arg(long, value_name = "NAME")]
    table: Option<String>,
}

/// Options of the `dataset` subcommand.
#[derive(Debug, clap::Args)]
pub(crate) struct DataSetArgs {
    #[command(flatten)]
    selection: TableSelection,
    /// `QuickSight` data source that uses Athena
    #[arg(long, value_name = "ARN")]
    source: String,
    /// Import the rows into `QuickSight` (SPICE) instead of querying Athena each time
    #[arg(long)]
    spice: bool,
}

impl TableSelection {
    fn open(&self, stop: &Arc<StopSignal>) -> cli::Result<(String, Tables)> {
        let location = self.lake_args.location()?;
        Ok((location.to_string(), self.lake_args.open(&location, stop)?))
    }

    /// Returns the selected topics of a Parquet lake. Fails if Athena could not keep their tables apart.
    fn topics(&self, url: &str, tables: Tables) -> cli::Result<Vec<Topic>> {
        let Some((_, mut topics)) = tables.parquet else {
            return Err(Error::invalid(
                format!("reading the lake {url}"),
                "it has Iceberg tables, which need no definition",
            )
            .hint("Athena finds the tables that lake-sink --catalog glue writes"));
        };

        let has_several_topics = topics.len() > 1;
        if let Some(requested) = &self.table {
            let table_names: Vec<_> = topics.iter().map(Topic::table_name).collect();
            let is_topic_name = topics.iter().any(|topic| topic.name == *requested);
            topics.retain(|topic| {
                if is_topic_name {
                    topic.name == *requested
                } else {
                    topic.table_name().eq_ignore_ascii_case(requested)
                }
            });

            if topics.is_empty() {
                let reason = format!("there is no table {requested}");
                return Err(Error::invalid(format!("reading the lake {url}"), reason)
                    .hint(format!("there are: {}", table_names.join(", "))));
            }
        }

        if has_several_topics && topics.iter().any(Topic::shares_directories) {
            let reason = "several topics share its folders, so one table would read them all";
            return Err(Error::invalid(format!("reading the lake {url}"), reason)
                .hint("convert them with lake-sink --in lake:URL --catalog glue"));
        }

        // Athena would merge topics with the same table name, using the columns of the first and the files of
        // all.
        let mut table_names: Vec<_> = topics.iter().map(|topic| topic.table_name().to_lowercase()).collect();
        table_names.sort_unstable();
        if let Some([table, _]) = table_names.array_windows().find(|[name, next]| name == next) {
            let reason = format!("several topics would be the table {table}");
            return Err(Error::invalid(format!("reading the lake {url}"), reason)
                .hint("--table TOPIC names one of them; the next needs another --database"));
        }
        Ok(topics)
    }
}

/// Prints one record for each table.
pub(crate) fn list_tables(lake_args: &LakeArgs, stop: &Arc<StopSignal>, out: &mut Out) -> cli::Result {
    let location = lake_args.location()?;
    let mut emit =
        |table: LakeTable| if out.is_json() { out.emit(&table) } else { out.emit(&text_summary(&table)) };
    let mut tables = lake_args.open(&location, stop)?;

    if let Some((lake, topics)) = tables.parquet.take() {
        for topic in topics {
            emit(topic_record(&lake, topic).context(format!("reading the lake {location}"))?)?;
        }
    }

    let mut last_error = None;
    for name in &tables.names {
        match tables.load(name) {
            Ok(None) => {}
            Ok(Some((table, files))) => emit(iceberg_record(&table, &files))?,
            Err(error) => {
                if let Some(earlier) = last_error.replace(error) {
                    cli::warn(earlier.to_string());
                }
            }
        }
    }

    last_error.map_or(Ok(()), Err)?;
    Ok(Answer::Yes)
}

fn rfc3339(micros: i64) -> String {
    let mut text = String::new();
    time::write_rfc3339(micros, &mut text);
    text
}

fn topic_record(lake: &Lake, topic: Topic) -> lake::Result<LakeTable> {
    let column = |column: &lake::Column| LakeColumn {
        name: column.name.clone(),
        data_type: column.data_type.to_string(),
    };

    Ok(LakeTable {
        table: topic.table_name(),
        rows: topic.files.iter().map(|file| file.rows).sum(),
        files: topic.files.len() as u64,
        bytes: topic.files.iter().map(|file| file.bytes).sum(),
        newest: lake.latest_timestamp_us(&topic)?.map(rfc3339),
        columns: topic.schema.columns().iter().map(column).collect(),
        partitions: topic.partition_columns().iter().map(|partition| partition.name.clone()).collect(),
        topic: topic.name,
    })
}

fn iceberg_record(table: &Table, files: &[ScanFile]) -> LakeTable {
    let column = |field: &lake::iceberg_spec::Field| LakeColumn {
        name: field.name.clone(),
        data_type: match (&field.field_type, column_type(field)) {
            (Type::Time | Type::Uuid | Type::Fixed(_) | Type::Binary, _) | (_, None) => {
                field.field_type.to_string()
            }
            (nested, _) if nested.is_nested() => nested.to_string(),
            (_, Some(known)) => known.to_string(),
        },
    };

    LakeTable {
        table: table.name().to_owned(),
        topic: table.topic().unwrap_or(table.name()).to_owned(),
        rows: files.iter().map(|scan| scan.file.record_count - scan.deleted_rows.len() as u64).sum(),
        files: files.len() as u64,
        bytes: files.iter().map(|scan| scan.file.file_size_in_bytes).sum(),
        newest: table.latest_timestamp_us(files).map(rfc3339),
        columns: table.metadata().schema().fields.iter().map(column).collect(),
        partitions: table.metadata().default_spec().fields.iter().map(|field| field.name.clone()).collect(),
    }
}

/// Flattens a table's record for the text formats.
fn text_summary(table: &LakeTable) -> Value {
    let columns: Vec<_> =
        table.columns.iter().map(|column| format!("{} {}", column.name, column.data_type)).collect();
    json!({
        "table": table.table, "rows": table.rows, "files": table.files, "mib": table.bytes.div_ceil(1 << 20),
        "newest": table.newest, "partitions": table.partitions.join(", "), "columns": columns.join(", "),
    })
}

pub(crate) fn print_ddl(selection: &TableSelection, stop: &Arc<StopSignal>, out: &mut Out) -> cli::Result {
    let (url, tables) = selection.open(stop)?;
    for topic in selection.topics(&url, tables)? {
        if topic.has_outdated_files {
            cli::warn(format!(
                "{}: earlier files have another type for a column, which Athena cannot read; convert the lake with lake-sink --in lake:{url}",
                topic.name
            ));
        }
        out.write(topic.athena_ddl(&url, &selection.database).as_bytes())?;
    }

    Ok(Answer::Yes)
}

/// Prints one request body of `QuickSight`'s `CreateDataSet` for each table.
pub(crate) fn print_data_sets(args: &DataSetArgs, stop: &Arc<StopSignal>, out: &mut Out) -> cli::Result {
    // An ARN is `arn:PARTITION:SERVICE:REGION:ACCOUNT:RESOURCE`, and an account ID has twelve digits.
    let account_id = args
        .source
        .split(':')
        .nth(4)
        .filter(|part| part.len() == 12 && part.bytes().all(|b| b.is_ascii_digit()));
    let account_id = if args.source.starts_with("arn:") && args.source.contains(":datasource/") {
        account_id
    } else {
        None
    };

    let Some(account_id) = account_id else {
        return Err(Error::invalid("reading arguments", "--source is not a QuickSight data source")
            .hint("arn:aws:quicksight:REGION:ACCOUNT:datasource/ID"));
    };

    let (url, tables) = args.selection.open(stop)?;
    let mut data_sets = iceberg_data_sets(&tables, args.selection.table.as_deref())?;
    let has_requested_table = args.selection.table.is_some() && !data_sets.is_empty();
    if tables.parquet.is_some() && !has_requested_table {
        data_sets.extend(args.selection.topics(&url, tables)?.iter().map(DataSet::from_topic));
    }
    if data_sets.is_empty() {
        let table = args.selection.table.as_deref().unwrap_or_default();
        return Err(Error::invalid(format!("reading the lake {url}"), format!("there is no table {table}")));
    }

    for data_set in &data_sets {
        out.emit(&create_data_set_request(data_set, args, account_id))?;
    }
    Ok(Answer::Yes)
}

/// A table as `QuickSight` sees it.
struct DataSet {
    topic: String,
    table: String,
    /// The names and the types of its columns.
    columns: Vec<(String, &'static str)>,
}

impl DataSet {
    fn from_topic(topic: &Topic) -> Self {
        let columns =
            topic.data_columns().map(|column| (column.name.clone(), quicksight_type(column.data_type)));
        let partitions = topic.partition_columns().iter().map(|partition| (partition.name.clone(), "STRING"));
        Self {
            topic: topic.name.clone(),
            table: topic.table_name(),
            columns: columns.chain(partitions).collect(),
        }
    }

    /// Leaves out the nested columns, which `QuickSight` cannot read.
    fn from_table(table: &Table) -> Self {
        let fields = table.metadata().schema().fields.iter().filter(|field| !field.field_type.is_nested());
        let column = |field: &lake::iceberg_spec::Field| {
            Some((field.name.clone(), quicksight_type(column_type(field)?)))
        };
        Self {
            topic: table.topic().unwrap_or(table.name()).to_owned(),
            table: table.name().to_owned(),
            columns: fields.filter_map(column).collect(),
        }
    }
}

fn iceberg_data_sets(tables: &Tables, requested: Option<&str>) -> cli::Result<Vec<DataSet>> {
    let requested = requested.map(Catalog::table_name);
    let mut data_sets = Vec::new();
    for name in
        tables.names.iter().filter(|name| requested.as_ref().is_none_or(|requested| requested == *name))
    {
        data_sets.extend(tables.load(name)?.map(|(table, _)| DataSet::from_table(&table)));
    }
    Ok(data_sets)
}

fn create_data_set_request(data_set: &DataSet, args: &DataSetArgs, account: &str) -> Value {
    // Athena's names are lowercase.
    let column =
        |(name, column_type): &(String, &str)| json!({"Name": name.to_lowercase(), "Type": column_type});
    let columns: Vec<_> = data_set.columns.iter().map(column).collect();
    let table = data_set.table.to_lowercase();

    json!({
        "AwsAccountId": account,
        "DataSetId": format!("{}-{}", args.selection.database, table).replace('_', "-"),
        "Name": data_set.topic,
        "PhysicalTableMap": {
            table.replace('_', "-"): {
                "RelationalTable": {
                    "DataSourceArn": args.source,
                    "Catalog": "AwsDataCatalog",
                    "Schema": args.selection.database,
                    "Name": table,
                    "InputColumns": columns,
                }
            }
        },
        "ImportMode": if args.spice { "SPICE" } else { "DIRECT_QUERY" },
    })
}

fn quicksight_type(column_type: ColumnType) -> &'static str {
    match column_type {
        ColumnType::Bool => "BOOLEAN",
        ColumnType::Int => "INTEGER",
        ColumnType::Double | ColumnType::Decimal { .. } => "DECIMAL",
        ColumnType::Timestamp | ColumnType::Date => "DATETIME",
        ColumnType::Text | ColumnType::Json => "STRING",
    }
}

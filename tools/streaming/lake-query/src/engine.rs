//! Runs a query locally, with DataFusion, over the lake's committed files.

use std::collections::BTreeMap;
use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use cli::{Context, Error};
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{Field, FieldRef, Schema, SchemaRef};
use datafusion::common::parquet_config::RowGroupRangeAssignment;
use datafusion::common::utils::datafusion_strsim::levenshtein;
use datafusion::common::{DataFusionError, SchemaError, TableReference};
use datafusion::execution::SessionStateBuilder;
use datafusion::execution::context::SQLOptions;
use datafusion::execution::memory_pool::FairSpillPool;
use datafusion::execution::runtime_env::RuntimeEnvBuilder;
use datafusion::prelude::{SessionConfig, SessionContext};
use datafusion::sql::parser::Statement;
use fault::{Fault, FaultKind};
use futures_util::StreamExt;
use process::StopSignal;
use tokio::runtime::Builder;
use tokio::sync::mpsc::{Sender, channel};

use crate::sources::{SourceTable, Sources};
use crate::sql::{PARSE_CONTEXT, Query, lowercase_first};
use crate::{overflow, parameter, partial_aggregate};

/// A query with its parameter values and memory limit.
pub(crate) struct QueryRequest {
    pub(crate) query: Query,
    pub(crate) parameters: BTreeMap<String, String>,
    /// The memory limit for sorting, joins and grouping. Beyond it, operators spill to disk or the query
    /// fails.
    pub(crate) max_memory_bytes: u64,
}

/// The stack size of worker threads. Planning recurses on nested queries, and unused stack costs nothing.
const STACK_BYTES: usize = 256 << 20;

/// Runs a query and passes each batch of the result to `on_batch`, which returns `false` to stop early. The
/// first batch is empty and carries the schema.
pub(crate) fn run_query(
    request: QueryRequest,
    sources: Sources,
    stop: &StopSignal,
    mut on_batch: impl FnMut(&RecordBatch) -> cli::Result<bool>,
) -> cli::Result<()> {
    let context = "querying the lake";
    let threads = std::thread::available_parallelism().map_or(1, NonZero::get);
    let runtime = Builder::new_multi_thread()
        .worker_threads(threads)
        .thread_stack_size(STACK_BYTES)
        .enable_time()
        .build();
    let runtime = runtime.map_err(|error| Error::unavailable(context, error))?;

    // The workers may all be blocked in a read, so this thread needs a timer that does not depend on them.
    let timer = Builder::new_current_thread().enable_time().build();
    let timer = timer.map_err(|error| Error::unavailable(context, error))?;

    // The spill directory is owned here, so that it is removed even if the engine does not shut down in time.
    let temp_dir = tempfile::tempdir().ok();
    let spill_dir = temp_dir.as_ref().map(|dir| dir.path().to_owned());
    let (sender, mut receiver) = channel(threads);
    let task = runtime.spawn(async move { execute(request, sources, threads, spill_dir, &sender).await });
    let query_result = loop {
        // The timeout lets the loop notice a signal while no batch arrives.
        let next_batch =
            timer.block_on(async { tokio::time::timeout(Duration::from_millis(50), receiver.recv()).await });
        if stop.is_requested() {
            break Err(Error::unavailable(context, stop.reason()));
        }

        match next_batch {
            Err(_) => {}
            Ok(Some(rows)) => match on_batch(&rows) {
                Ok(true) => {}
                Ok(false) => break Ok(()),
                Err(error) => break Err(error),
            },
            Ok(None) => {
                break runtime.block_on(task).unwrap_or_else(|error| {
                    Err(Error::invalid(context, format!("the query engine failed: {error}")))
                });
            }
        }
    };

    runtime.shutdown_timeout(Duration::from_secs(2));
    drop(temp_dir);
    query_result
}

/// Plans and executes the query, and sends the result batches to `sender`.
async fn execute(
    request: QueryRequest,
    sources: Sources,
    threads: usize,
    spill_dir: Option<PathBuf>,
    sender: &Sender<RecordBatch>,
) -> cli::Result<()> {
    let Sources { store_url, store, tables, table_names } = sources;
    let session = new_session(&request, threads, spill_dir.as_deref())
        .map_err(|error| convert_error(&error, &request))?;
    let first_error = Arc::clone(&store.first_error);
    session.runtime_env().register_object_store(store_url.as_ref(), Arc::new(store));
    register_tables(&session, &tables).map_err(|error| convert_error(&error, &request))?;

    let schemas: Vec<_> = tables.iter().map(|table| table.provider.schema()).collect();
    let columns = schemas.iter().flat_map(|schema| schema.fields()).map(|field| &**field.name());
    let query = request.query.clone().with_columns(columns);
    let aliases = query.aliases.clone();
    let statement = query.into_statement()?;
    check_tables_exist(&session, &statement, &tables, &table_names)?;

    let stream_batches = async {
        let plan = session.state().statement_to_plan(statement).await?;
        let read_only_options =
            SQLOptions::new().with_allow_ddl(false).with_allow_dml(false).with_allow_statements(false);
        read_only_options.verify_plan(&plan)?;
        let plan = parameter::bind(plan, &request.parameters)?;
        let mut batches = session.execute_logical_plan(plan).await?.execute_stream().await?;
        let mut is_receiver_open =
            sender.send(RecordBatch::new_empty(with_aliases(&batches.schema(), &aliases))).await.is_ok();
        while is_receiver_open && let Some(batch) = batches.next().await {
            is_receiver_open = sender.send(batch?).await.is_ok();
        }
        Ok(())
    };
    stream_batches.await.map_err(|error| match first_error.get() {
        Some(lake_error) => lake_read_error(lake_error),
        None => convert_error(&error, &request),
    })
}

/// Restores the spelling that the query gave to its column aliases.
fn with_aliases(schema: &Schema, aliases: &BTreeMap<String, String>) -> SchemaRef {
    let field = |field: &FieldRef| match aliases.get(field.name()) {
        Some(name) => Arc::new(Field::clone(field).with_name(name)),
        None => Arc::clone(field),
    };
    Arc::new(Schema::new(schema.fields().iter().map(field).collect::<Vec<_>>()))
}

/// Converts an error from reading the lake, keeping its kind: a corrupt file is a permanent error.
fn lake_read_error(error: &lake::iceberg::Error) -> Error {
    // Passing the error through `invalid` formats it as the commands format every other error.
    let message = Err::<(), _>(error).invalid("").map_or_else(|error| error.to_string(), |()| String::new());
    match error.kind() {
        FaultKind::Unavailable => Error::unavailable("reading the lake", message),
        FaultKind::Invalid => Error::invalid("reading the lake", message)
            .hint("lake-sink --check lists everything that is wrong"),
    }
}

fn new_session(
    request: &QueryRequest,
    threads: usize,
    spill_dir: Option<&Path>,
) -> datafusion::common::Result<SessionContext> {
    let max_memory_bytes = usize::try_from(request.max_memory_bytes).unwrap_or(usize::MAX);
    let mut runtime =
        RuntimeEnvBuilder::new().with_memory_pool(Arc::new(FairSpillPool::new(max_memory_bytes)));
    if let Some(dir) = spill_dir {
        runtime = runtime.with_temp_file_path(dir);
    }

    let mut config = SessionConfig::new().with_target_partitions(threads).with_information_schema(false);
    config.options_mut().execution.time_zone = Some("UTC".parse()?);
    // Of two threads that share a file, the first would otherwise get every row group on their border.
    config.options_mut().execution.parquet.row_group_range_assignment = RowGroupRangeAssignment::Midpoint;

    let state = SessionStateBuilder::new()
        .with_config(config)
        .with_runtime_env(runtime.build_arc()?)
        .with_default_features()
        .with_physical_optimizer_rule(Arc::new(partial_aggregate::StringAggregateRule))
        .build();
    let mut session = SessionContext::new_with_state(state);
    overflow::register(&mut session)?;
    Ok(session)
}

/// Registers each topic under its own name and under its table name, lowercased like an unquoted identifier.
fn register_tables(session: &SessionContext, tables: &[SourceTable]) -> datafusion::common::Result<()> {
    let mut tables_by_name: BTreeMap<String, Vec<&SourceTable>> = BTreeMap::new();
    for table in tables {
        tables_by_name.entry(table.table_name.to_lowercase()).or_default().push(table);
    }

    // Topics that share a table name are registered only under their own names.
    tables_by_name.retain(|_, tables| tables.len() == 1);
    for table in tables {
        tables_by_name.insert(table.topic.clone(), vec![table]);
    }
    for (name, tables) in tables_by_name {
        for table in tables {
            session.register_table(TableReference::bare(name.clone()), Arc::clone(&table.provider))?;
        }
    }
    Ok(())
}

fn check_tables_exist(
    session: &SessionContext,
    statement: &Statement,
    topics: &[SourceTable],
    table_names: &[String],
) -> cli::Result<()> {
    let tables =
        session.state().resolve_table_references(statement).map_err(|error| root_cause_error(&error))?;
    let is_table_function = |name: &str| session.state().table_functions().contains_key(name);
    for table in tables {
        let is_unqualified = matches!(table, TableReference::Bare { .. });
        let exists = session.table_exist(table.clone()).unwrap_or(false) || is_table_function(table.table());
        if !(is_unqualified && exists) {
            let candidates =
                topics.iter().filter(|topic| topic.table_name.eq_ignore_ascii_case(table.table()));
            let candidates: Vec<_> = candidates.map(|topic| format!("\"{}\"", topic.topic)).collect();
            if candidates.len() > 1 {
                let reason = format!("several topics would be the table {table}");
                return Err(
                    Error::invalid(PARSE_CONTEXT, reason).hint(format!("write {}", candidates.join(" or ")))
                );
            }
            let reason = format!("there is no table `{table}`");
            return Err(Error::invalid(PARSE_CONTEXT, reason)
                .hint(suggest_names(table.table(), table_names.iter().map(|name| &**name))));
        }
    }

    Ok(())
}

/// Returns a hint with the names that are closest to `unknown`, or else with up to 40 of the valid names.
fn suggest_names<'a>(unknown: &str, names: impl Iterator<Item = &'a str>) -> String {
    let mut names: Vec<_> =
        names.map(|name| (levenshtein(&unknown.to_lowercase(), &name.to_lowercase()), name)).collect();
    names.sort_unstable();
    names.dedup();

    let similar_names: Vec<_> = names
        .iter()
        .filter(|(distance, name)| *distance <= name.len().max(3) / 3)
        .map(|(_, name)| *name)
        .collect();
    if !similar_names.is_empty() {
        return format!("did you mean {}?", similar_names.join(" or "));
    }

    let listed_names: Vec<_> = names.iter().map(|(_, name)| *name).take(40).collect();
    format!(
        "there are: {}{}",
        listed_names.join(", "),
        if names.len() > listed_names.len() { ", …" } else { "" }
    )
}

/// Converts a DataFusion error into a user-facing error, with a hint where one helps.
fn convert_error(error: &DataFusionError, request: &QueryRequest) -> Error {
    match error.find_root() {
        DataFusionError::SchemaError(error, _) => match &**error {
            SchemaError::FieldNotFound { field, valid_fields } => {
                Error::invalid(PARSE_CONTEXT, format!("there is no column `{}`", field.flat_name()))
                    .hint(suggest_names(&field.name, valid_fields.iter().map(|column| &*column.name)))
            }
            SchemaError::AmbiguousReference { field } => {
                Error::invalid(PARSE_CONTEXT, format!("several tables have a column `{}`", field.name))
                    .hint("write TABLE.COLUMN")
            }
            other => Error::invalid(PARSE_CONTEXT, lowercase_first(&other.to_string())),
        },
        DataFusionError::ResourcesExhausted(_) => {
            let limit_mib = request.max_memory_bytes >> 20;
            Error::invalid(
                "querying the lake",
                format!("the query needs more than {limit_mib} MiB of memory"),
            )
            .hint("allow more with --max-memory")
        }
        DataFusionError::IoError(error) => Error::unavailable("querying the lake", error),
        _ => root_cause_error(error),
    }
}

/// Converts the first line of the root cause into an error, without DataFusion's prefixes.
fn root_cause_error(error: &DataFusionError) -> Error {
    let root_cause = error.find_root();
    let root_message = root_cause.message();
    let root_message = root_message.lines().next().unwrap_or_default();
    let context = match root_cause {
        DataFusionError::Execution(_) | DataFusionError::ArrowError(..) => "querying the lake",
        _ => PARSE_CONTEXT,
    };
    Error::invalid(context, lowercase_first(root_message.trim_end_matches('.')))
}

//! The engine on this machine: DataFusion over the files that the lake's log names.

use std::collections::BTreeMap;
use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use cli::{Context, Error};
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{Field, FieldRef, Schema, SchemaRef};
use datafusion::common::utils::datafusion_strsim::levenshtein;
use datafusion::common::{DataFusionError, SchemaError, TableReference};
use datafusion::execution::SessionStateBuilder;
use datafusion::execution::context::SQLOptions;
use datafusion::execution::memory_pool::FairSpillPool;
use datafusion::execution::object_store::ObjectStoreUrl;
use datafusion::execution::runtime_env::RuntimeEnvBuilder;
use datafusion::prelude::{SessionConfig, SessionContext};
use datafusion::sql::parser::Statement;
use fault::{Fault, FaultKind};
use futures_util::StreamExt;
use lake::{Lake, Topic};
use process::StopSignal;
use tokio::runtime::Builder;
use tokio::sync::mpsc::{Sender, channel};

use crate::sql::{Question, READING, lower};
use crate::store::{Failed, Files};
use crate::tables::Table;
use crate::{exact, parameter, tally};

/// What is asked, and how much it may take.
pub(crate) struct Ask {
    pub(crate) question: Question,
    /// Values by the names of parameters.
    pub(crate) parameters: BTreeMap<String, String>,
    /// Memory for what is sorted, joined and grouped; more goes to disk, or is refused.
    pub(crate) memory_bytes: u64,
}

/// Deeply nested questions are planned by recursion; what is not used of it costs nothing.
const STACK_BYTES: usize = 64 << 20;

/// Asks the lake, and hands over the answer piece by piece: first an empty one, with the
/// columns. `take` says whether more is wanted.
pub(crate) fn ask(
    ask: Ask,
    lake: Lake,
    topics: Vec<Topic>,
    stop: &StopSignal,
    mut take: impl FnMut(&RecordBatch) -> cli::Result<bool>,
) -> cli::Result<()> {
    let doing = "querying the lake";
    let threads = std::thread::available_parallelism().map_or(1, NonZero::get);
    let runtime = Builder::new_multi_thread()
        .worker_threads(threads)
        .thread_stack_size(STACK_BYTES)
        .enable_time()
        .build();
    let runtime = runtime.map_err(|why| Error::unavailable(doing, why))?;
    // What goes to disk is removed by us: the engine may be busy for longer than anybody waits for it.
    let folder = tempfile::tempdir().ok();
    let spill = folder.as_ref().map(|folder| folder.path().to_owned());
    let (hand, mut taken) = channel(threads);
    let asked = runtime.spawn(async move { answer(ask, lake, topics, threads, spill, &hand).await });
    let done = loop {
        // A signal is looked for even while nothing comes.
        let next =
            runtime.block_on(async { tokio::time::timeout(Duration::from_millis(50), taken.recv()).await });
        if stop.is_requested() {
            break Err(Error::unavailable(doing, stop.reason()));
        }
        match next {
            Err(_) => {}
            Ok(Some(rows)) => match take(&rows) {
                Ok(true) => {}
                Ok(false) => break Ok(()),
                Err(error) => break Err(error),
            },
            Ok(None) => {
                break runtime.block_on(asked).unwrap_or_else(|why| {
                    Err(Error::invalid(doing, format!("the query engine failed: {why}")))
                });
            }
        }
    };
    runtime.shutdown_timeout(Duration::from_secs(2));
    drop(folder);
    done
}

/// Plans and runs the question.
async fn answer(
    ask: Ask,
    lake: Lake,
    topics: Vec<Topic>,
    threads: usize,
    spill: Option<PathBuf>,
    hand: &Sender<RecordBatch>,
) -> cli::Result<()> {
    let place = ObjectStoreUrl::parse("lake://lake").map_err(|error| told(&error, &ask))?;
    let session = session(&ask, threads, spill.as_deref()).map_err(|error| told(&error, &ask))?;
    let failed = Failed::default();
    let files = Files::of(lake, &topics, Arc::clone(&failed));
    session.runtime_env().register_object_store(place.as_ref(), Arc::new(files));
    let tables: Vec<_> = topics.into_iter().map(|topic| Arc::new(Table::of(topic, place.clone()))).collect();
    register(&session, &tables).map_err(|error| told(&error, &ask))?;
    let columns = tables.iter().flat_map(|table| table.names());
    let question = ask.question.clone().with_columns(columns);
    let called = question.called.clone();
    let statement = question.statement()?;
    known(&session, &statement, &tables)?;
    let run = async {
        let plan = session.state().statement_to_plan(statement).await?;
        let nothing =
            SQLOptions::new().with_allow_ddl(false).with_allow_dml(false).with_allow_statements(false);
        nothing.verify_plan(&plan)?;
        let plan = parameter::bind(plan, &ask.parameters)?;
        let mut rows = session.execute_logical_plan(plan).await?.execute_stream().await?;
        let mut more = hand.send(RecordBatch::new_empty(renamed(&rows.schema(), &called))).await.is_ok();
        while more && let Some(batch) = rows.next().await {
            more = hand.send(batch?).await.is_ok();
        }
        Ok(())
    };
    run.await.map_err(|error| match failed.get() {
        Some(lake) => of_lake(lake),
        None => told(&error, &ask),
    })
}

/// The columns as the question calls them.
fn renamed(schema: &Schema, called: &BTreeMap<String, String>) -> SchemaRef {
    let field = |field: &FieldRef| match called.get(field.name()) {
        Some(name) => Arc::new(Field::clone(field).with_name(name)),
        None => Arc::clone(field),
    };
    Arc::new(Schema::new(schema.fields().iter().map(field).collect::<Vec<_>>()))
}

/// The lake's trouble; what is wrong with its files stays so.
fn of_lake(error: &lake::Error) -> Error {
    let told = Err::<(), _>(error).invalid("").map_or_else(|error| error.to_string(), |()| String::new());
    match error.kind() {
        FaultKind::Unavailable => Error::unavailable("reading the lake", told),
        FaultKind::Invalid => {
            Error::invalid("reading the lake", told).hint("lake-sink --check lists everything that is wrong")
        }
    }
}

fn session(ask: &Ask, threads: usize, spill: Option<&Path>) -> datafusion::common::Result<SessionContext> {
    let memory = usize::try_from(ask.memory_bytes).unwrap_or(usize::MAX);
    let mut runtime = RuntimeEnvBuilder::new().with_memory_pool(Arc::new(FairSpillPool::new(memory)));
    if let Some(folder) = spill {
        runtime = runtime.with_temp_file_path(folder);
    }
    let mut config = SessionConfig::new().with_target_partitions(threads).with_information_schema(false);
    config.options_mut().execution.time_zone = Some("UTC".parse()?);
    let state = SessionStateBuilder::new()
        .with_config(config)
        .with_runtime_env(runtime.build_arc()?)
        .with_default_features()
        .with_physical_optimizer_rule(Arc::new(tally::Rule))
        .build();
    let mut session = SessionContext::new_with_state(state);
    exact::make(&mut session)?;
    Ok(session)
}

/// Makes topics known under their names as tables, in small letters as plain words are read, and
/// under their own.
fn register(session: &SessionContext, tables: &[Arc<Table>]) -> datafusion::common::Result<()> {
    let mut known: BTreeMap<String, Vec<&Arc<Table>>> = BTreeMap::new();
    for table in tables {
        known.entry(table.topic().table_name().to_lowercase()).or_default().push(table);
    }
    // Where two would have one name, each keeps its own alone.
    known.retain(|_, tables| tables.len() == 1);
    for table in tables {
        known.insert(table.topic().name.clone(), vec![table]);
    }
    for (name, tables) in known {
        for table in tables {
            session.register_table(TableReference::bare(name.clone()), Arc::clone(table) as Arc<_>)?;
        }
    }
    Ok(())
}

/// Whether all tables of a question are there.
fn known(session: &SessionContext, statement: &Statement, topics: &[Arc<Table>]) -> cli::Result<()> {
    let names: Vec<_> = topics.iter().map(|table| table.topic().table_name()).collect();
    let tables = session.state().resolve_table_references(statement).map_err(|error| plain(&error))?;
    let makes_rows = |name: &str| session.state().table_functions().contains_key(name);
    for table in tables {
        let plain = matches!(table, TableReference::Bare { .. });
        let there = session.table_exist(table.clone()).unwrap_or(false) || makes_rows(table.table());
        if !(plain && there) {
            let so_called =
                topics.iter().zip(&names).filter(|(_, name)| name.eq_ignore_ascii_case(table.table()));
            let so_called: Vec<_> =
                so_called.map(|(topic, _)| format!("\"{}\"", topic.topic().name)).collect();
            if so_called.len() > 1 {
                let why = format!("several topics would be the table {table}");
                return Err(Error::invalid(READING, why).hint(format!("write {}", so_called.join(" or "))));
            }
            let why = format!("there is no table `{table}`");
            return Err(
                Error::invalid(READING, why).hint(near(table.table(), names.iter().map(|name| &**name)))
            );
        }
    }
    Ok(())
}

/// The names that a wrong one was probably meant for, or all of them.
fn near<'a>(wrong: &str, names: impl Iterator<Item = &'a str>) -> String {
    let mut names: Vec<_> =
        names.map(|name| (levenshtein(&wrong.to_lowercase(), &name.to_lowercase()), name)).collect();
    names.sort_unstable();
    names.dedup();
    let close: Vec<_> =
        names.iter().filter(|(far, name)| *far <= name.len().max(3) / 3).map(|(_, name)| *name).collect();
    if !close.is_empty() {
        return format!("did you mean {}?", close.join(" or "));
    }
    let all: Vec<_> = names.iter().map(|(_, name)| *name).take(40).collect();
    format!("there are: {}{}", all.join(", "), if names.len() > all.len() { ", …" } else { "" })
}

/// The engine's trouble in our words.
fn told(error: &DataFusionError, ask: &Ask) -> Error {
    match error.find_root() {
        DataFusionError::SchemaError(error, _) => match &**error {
            SchemaError::FieldNotFound { field, valid_fields } => {
                Error::invalid(READING, format!("there is no column `{}`", field.flat_name()))
                    .hint(near(&field.name, valid_fields.iter().map(|column| &*column.name)))
            }
            SchemaError::AmbiguousReference { field } => {
                Error::invalid(READING, format!("several tables have a column `{}`", field.name))
                    .hint("write TABLE.COLUMN")
            }
            other => Error::invalid(READING, lower(&other.to_string())),
        },
        DataFusionError::ResourcesExhausted(_) => {
            let most = ask.memory_bytes >> 20;
            Error::invalid("querying the lake", format!("the query needs more than {most} MiB of memory"))
                .hint("allow more with --max-memory")
        }
        DataFusionError::IoError(why) => Error::unavailable("querying the lake", why),
        _ => plain(error),
    }
}

/// What is wrong, without the engine's own headings.
fn plain(error: &DataFusionError) -> Error {
    let root = error.find_root();
    let text = root.message();
    let text = text.lines().next().unwrap_or_default();
    let doing = match root {
        DataFusionError::Execution(_) | DataFusionError::ArrowError(..) => "querying the lake",
        _ => READING,
    };
    Error::invalid(doing, lower(text.trim_end_matches('.')))
}

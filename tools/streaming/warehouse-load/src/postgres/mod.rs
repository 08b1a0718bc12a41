//! Loads rows into `PostgreSQL`. This process reads and validates the rows, and sends them with COPY.

pub(crate) mod capture;
mod changes;
mod columns;
mod commits;
mod copier;
mod iceberg;
mod input;
mod lines;
mod loader;
mod loss;
mod row;
mod sample;
mod sql;
mod substitute;
mod value;

use std::sync::Arc;

use cli::{Answer, BatchId, Context, Error, Input, Out};
use database::load::{Session, Target};
use database::{Url, WaitPolicy};
use kafka_options::rejects::SinkRejects;
use process::StopSignal;
use row_options::{RowInputArgs, Rows};
use streaming_records::{Load, SourceColumns};

use self::columns::{Extent, Follower};
use self::loader::{LoadIdentity, Loader, with_db_context};
use crate::LoadArgs;
use crate::changes::Failure;
use crate::config::LoadConfig;
use crate::iceberg::Run;

fn table_context(config: &LoadConfig) -> String {
    match &config.warehouse {
        crate::config::Warehouse::Postgres { url, .. } => format!("reading {} in {url}", config.table),
        crate::config::Warehouse::Redshift(_) => format!("reading {}", config.table),
    }
}

pub(crate) fn connect(
    config: &LoadConfig,
    url: &Url,
    password: Option<&str>,
    stop: &Arc<StopSignal>,
) -> cli::Result<Session> {
    with_db_context(&table_context(config), Session::open(url, password, &WaitPolicy::until_stop(stop)))
}

/// Returns the loader for a table that a lake fills. The table may be missing.
pub(crate) fn open_for_lake<'a>(
    session: Session,
    config: &'a LoadConfig,
    args: &'a LoadArgs,
    rejects: SinkRejects,
    stop: &'a StopSignal,
) -> cli::Result<Loader<'a>> {
    let target = match session.describe_table(&config.table) {
        Err(error) if error.code == Some("no_such_table") && !args.fixed_columns => {
            missing_table(&session, &config.table)
        }
        result => result,
    };
    let target = with_db_context(&table_context(config), target)?;
    Ok(new_loader(session, config, target, args, rejects, stop))
}

fn new_loader<'a>(
    session: Session,
    config: &'a LoadConfig,
    target: Target,
    args: &'a LoadArgs,
    rejects: SinkRejects,
    stop: &'a StopSignal,
) -> Loader<'a> {
    let extent = if args.fixed_columns {
        Extent::Nothing
    } else if args.reject_args.is_enabled() {
        Extent::Add
    } else {
        Extent::AddAndWiden
    };

    Loader {
        session,
        config,
        target,
        follower: Follower::new(extent, None),
        key_columns: config.key_columns.clone(),
        source_key: None,
        json_columns: None,
        has_outdated_key: false,
        batch: None,
        loss: None,
        ledger: &args.ledger,
        rejects,
        reject_args: &args.reject_args,
        stop,
    }
}

/// Runs or plans the load of a file or of standard input.
pub(crate) fn load(
    session: Session,
    config: &LoadConfig,
    input: &Input,
    args: &LoadArgs,
    stop: &Arc<StopSignal>,
    run: &mut Run,
) -> cli::Result {
    let mut declared = declared_columns()?;
    let source_key = declared.as_ref().map(|declared| declared.key.clone());
    let has_outdated_key =
        declared.as_ref().is_some_and(|declared| declared.has_outgrown(&config.key_columns));

    let mut opened_rows = None;
    let target = match session.describe_table(&config.table) {
        Err(error) if error.code == Some("no_such_table") && !args.fixed_columns => {
            // A file's types create a table, but never change one: its header is no schema to follow.
            if declared.is_none() {
                let rows = opened_rows.insert(args.row_input.open(input, stop)?);
                rows.detect()?;
                declared = rows.columns();
            }
            if declared.is_some() { missing_table(&session, &config.table) } else { Err(error) }
        }
        result => result,
    };

    let target = with_db_context(&table_context(config), target)?;

    let rejects = if run.should_apply {
        SinkRejects::open(&args.reject_args, None)?
    } else {
        SinkRejects::discarding(args.reject_args.is_enabled())
    };
    let mut loader =
        Loader { source_key, has_outdated_key, ..new_loader(session, config, target, args, rejects, stop) };
    loader.follower.declared = declared.map(|declared| declared.columns);

    loader.check_key()?;
    if run.should_apply {
        loader.upgrade_ledger()?;
    }

    loader.check_ledger()?;

    // A parent command such as `db-extract --into` resends the entire batch until this command succeeds.
    if *input == Input::Stdin && args.load_id.is_none() {
        loader.batch = BatchId::current()?;
    }

    let load_id =
        args.load_id.clone().or_else(|| loader.batch.as_ref().map(|batch| format!("batch:{batch}")));
    let cell_types = loader.target.columns.iter().filter_map(columns::cell_type).collect();
    let source = InputSource { input, options: &args.row_input, stop, opened_rows, cell_types };

    let (answer, load) = load_input(loader, source, load_id, run.should_apply, run.out)?;
    *run.total = load;
    Ok(answer)
}

/// Returns the column types that the source declares in the environment.
fn declared_columns() -> cli::Result<Option<SourceColumns>> {
    let text = std::env::var(SourceColumns::VARIABLE).ok().filter(|text| !text.is_empty());
    text.map(|text| SourceColumns::parse(&text))
        .transpose()
        .invalid(format!("reading {}", SourceColumns::VARIABLE))
}

/// Describes a table that is yet to be created.
pub(crate) fn missing_table(session: &Session, name: &str) -> database::Result<Target> {
    let (schema, table) = match name.split_once('.') {
        Some((schema, table)) => (Some(schema.to_owned()), table),
        None => (session.query("SELECT pg_catalog.current_schema()")?.concat().pop().flatten(), name),
    };
    let schema = schema.unwrap_or_else(|| "public".to_owned());
    Ok(Target { schema, table: table.to_owned(), columns: Vec::new(), is_partitioned: false })
}

/// A file or standard input.
struct InputSource<'a> {
    input: &'a Input,
    options: &'a RowInputArgs,
    stop: &'a Arc<StopSignal>,
    /// The reader, if it was opened early to learn the types.
    opened_rows: Option<Rows>,
    /// The types as which the cells of a CSV file are read.
    cell_types: Vec<(String, String)>,
}

impl InputSource<'_> {
    /// Returns the rows as JSON lines.
    fn rows(&mut self) -> cli::Result<Rows> {
        self.opened_rows.take().map_or_else(|| self.open(&self.cell_types), Ok)
    }

    fn open(&self, cell_types: &[(String, String)]) -> cli::Result<Rows> {
        Ok(self.options.open(self.input, self.stop)?.with_target(cell_types))
    }

    /// Hashes the rows in a pass of their own, if the input is a regular file and so can be read twice. If
    /// possible, the table's types are left out, so that the hash outlasts a change to them.
    fn hash_file(&self, context: &str) -> cli::Result<Option<String>> {
        if !matches!(self.input, Input::File(path) if path.is_file()) {
            return Ok(None);
        }
        let hash = |cell_types| files::sha256_hex_reader(self.open(cell_types)?.quiet()).context(context);
        hash(&[]).or_else(|_| hash(&self.cell_types)).map(Some)
    }
}

/// Runs or plans the load of one file or of standard input.
fn load_input(
    mut loader: Loader,
    mut source: InputSource,
    id: Option<String>,
    should_apply: bool,
    out: &mut Out,
) -> cli::Result<(Answer, Load)> {
    let input = source.input;
    let mut identity = LoadIdentity { source: input.to_string(), id };
    let context = format!("reading {input}");
    let initial_sha256 = if identity.id.is_none() { source.hash_file(&context)? } else { None };
    identity.id = identity.id.or_else(|| initial_sha256.as_deref().map(input::content_load_id));

    let recorded_load = match &identity.id {
        Some(id) => loader.find_load(&identity.source, id)?,
        None => None,
    };
    let (answer, load) = if let Some(load) = recorded_load {
        let sha256 = match source.hash_file(&context)? {
            // A repeated batch is not compared: upstream commands may turn it into different rows.
            None if loader.batch.is_none() => {
                Some(files::sha256_hex_reader(source.rows()?).context(&context)?)
            }
            sha256 => sha256,
        };
        if let Some(actual_sha256) = sha256.filter(|actual_sha256| *actual_sha256 != load.sha256) {
            let reason = format!("load_changed: {} was loaded before with other rows", load.load_id);
            return Err(
                Error::invalid(context, reason).hint(format!("then {}, now {actual_sha256}", load.sha256))
            );
        }

        (Answer::Yes, load)
    } else {
        let mut read_rows = |on_line: &mut dyn FnMut(&ndjson::Line) -> Result<(), Failure>| {
            let mut rows = source.rows()?;
            let mut actual_sha256 = input::read_lines(&mut rows, &context, on_line)?;
            if rows.is_csv() && initial_sha256.as_ref() != Some(&actual_sha256) {
                // The rows were read with the table's types, but `hash_file` leaves those out if it can.
                actual_sha256 = source.hash_file(&context)?.unwrap_or(actual_sha256);
            }
            Ok(input::require_unchanged(initial_sha256.as_deref(), actual_sha256, &context)?)
        };

        if !should_apply {
            let plan = loader.plan(&identity, &mut read_rows)?;
            out.emit(&plan)?;
            let load = Load { rows: plan.rows, rejected: plan.rejected, ..Load::default() };
            return Ok((Answer::No, load));
        }
        loader.apply(&identity, &mut read_rows)?
    };

    if should_apply && answer == Answer::Yes {
        // Repeating an explicit load ID is deliberate. Rows that merely have the same hash may be new, so
        // warn.
        if load.already && load.rows > 0 && load.load_id == input::content_load_id(&load.sha256) {
            cli::warn_with_hint(
                format!("{context}: nothing was loaded: these {} rows were loaded before", load.rows),
                "if they are new rows that happen to be equal, give this load its own name: --load-id NAME",
            );
        }
        out.emit(&load)?;
    }

    Ok((answer, load))
}

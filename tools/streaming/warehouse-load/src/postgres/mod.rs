//! Loads rows into `PostgreSQL`. This process reads and validates the rows, and sends them with COPY.

mod commits;
mod copier;
mod input;
mod loader;
mod row;
mod sql;

use std::sync::Arc;

use cli::{Answer, BatchId, Context, Error, Input, Out};
use database::load::Session;
use database::{Url, WaitPolicy};
use process::StopSignal;
use streaming_records::Load;

use self::loader::{LoadIdentity, Loader, with_db_context};
use crate::LoadArgs;
use crate::config::{LoadConfig, RowSource};

/// Runs or plans the configured loads. `total` accumulates their counts, up to a failure.
pub(crate) fn load(
    config: &LoadConfig,
    (url, password): (&Url, Option<&str>),
    args: &LoadArgs,
    should_apply: bool,
    stop: &Arc<StopSignal>,
    out: &mut Out,
    total: &mut Load,
) -> cli::Result {
    let context = format!("reading {} in {url}", config.table);
    let session = with_db_context(&context, Session::open(url, password, &wait_policy(stop)))?;
    let target = with_db_context(&context, session.describe_table(&config.table))?;
    let loader = Loader {
        session,
        target,
        key_columns: &config.key_columns,
        ledger: &args.ledger,
        rejects: if should_apply { args.reject_args.open()? } else { None },
        reject_args: &args.reject_args,
        stop,
    };
    loader.check_key()?;
    if should_apply {
        loader.upgrade_ledger()?;
    }
    match &config.source {
        RowSource::Input(input) => {
            // A parent command such as `db-extract --into` resends the entire batch until this command
            // succeeds.
            let batch = if *input == Input::Stdin { BatchId::current()? } else { None };
            let is_batch = batch.is_some() && args.load_id.is_none();
            let load_id = args.load_id.clone().or_else(|| batch.map(|batch| format!("batch:{batch}")));
            let (answer, load) = load_input(loader, input, load_id, is_batch, should_apply, stop, out)?;
            *total = load;
            Ok(answer)
        }
        RowSource::Lake { url, topic } => {
            let lake = crate::lake_source::open(url, &args.aws, stop)?;
            commits::load(loader, &lake, url, topic.as_deref(), should_apply, out, total)
        }
    }
}

/// Returns a policy that waits for the database until a signal arrives or the deadline passes.
fn wait_policy(stop: &Arc<StopSignal>) -> WaitPolicy {
    let stop = Arc::clone(stop);
    WaitPolicy::until(move || match stop.is_requested() {
        true if stop.is_timed_out() => Some("deadline"),
        true => Some("interrupted"),
        false => None,
    })
}

/// Runs or plans the load of one file or of standard input.
fn load_input(
    mut loader: Loader,
    input: &Input,
    id: Option<String>,
    is_batch: bool,
    should_apply: bool,
    stop: &Arc<StopSignal>,
    out: &mut Out,
) -> cli::Result<(Answer, Load)> {
    let mut identity = LoadIdentity { source: input.to_string(), id };
    let context = format!("reading {input}");
    // A regular file can be read twice, so its load ID is computed before the COPY.
    let hash_file = || match input {
        Input::File(path) if path.is_file() => {
            files::sha256_hex_reader(input.rows(stop)?).context(&context).map(Some)
        }
        _ => Ok(None),
    };
    let initial_sha256 = if identity.id.is_none() { hash_file()? } else { None };
    identity.id = identity.id.or_else(|| initial_sha256.as_deref().map(input::content_load_id));
    let recorded_load = match &identity.id {
        Some(id) => loader.find_load(&identity.source, id)?,
        None => None,
    };
    let (answer, load) = if let Some(load) = recorded_load {
        let sha256 = match hash_file()? {
            // A repeated batch is not compared: upstream commands may turn it into different rows.
            None if !is_batch => Some(files::sha256_hex_reader(input.rows(stop)?).context(&context)?),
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
        let mut read_rows = |on_line: &mut dyn FnMut(&ndjson::Line) -> cli::Result<()>| {
            let actual_sha256 = input::read_lines(input.rows(stop)?, &context, on_line)?;
            input::require_unchanged(initial_sha256.as_deref(), actual_sha256, &context)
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

//! Loads into `PostgreSQL`: rows are read, checked and copied by us.

mod commits;
mod input;
mod loader;
mod loading;
mod row;
mod sql;

use std::sync::Arc;

use cli::{Answer, BatchId, Context, Error, Input, Out};
use database::load::Session;
use database::{Url, WaitPolicy};
use process::StopSignal;
use streaming_records::Load;

use self::loader::{Loader, Name, told};
use crate::Asked;
use crate::job::{From, Job};

/// Makes the loads of a job, or tells what they would be; `all` is their sum, as far as it comes.
pub(crate) fn load(
    job: &Job,
    (url, password): (&Url, Option<&str>),
    asked: &Asked,
    applies: bool,
    stop: &Arc<StopSignal>,
    out: &mut Out,
    all: &mut Load,
) -> cli::Result {
    let doing = format!("reading {} in {url}", job.table);
    let session = told(&doing, Session::open(url, password, &patience(stop)))?;
    let target = told(&doing, session.describe_table(&job.table))?;
    let loader = Loader {
        session,
        target,
        key: &job.key,
        ledger: &asked.ledger,
        rejects: if applies { asked.aside.open()? } else { None },
        aside: &asked.aside,
        stop,
    };
    loader.check()?;
    if applies {
        loader.grow_ledger()?;
    }
    match &job.from {
        From::Input(input) => {
            // A source that runs us gives a batch again, whole, until we answer well.
            let batch = if *input == Input::Stdin { BatchId::current()? } else { None };
            let is_batch = batch.is_some() && asked.load_id.is_none();
            let id = asked.load_id.clone().or_else(|| batch.map(|batch| format!("batch:{batch}")));
            let (answer, load) = of_input(loader, input, id, is_batch, applies, stop, out)?;
            *all = load;
            Ok(answer)
        }
        From::Lake { url, topic } => {
            let lake = crate::of_lake::open(url, &asked.aws, stop)?;
            commits::load(loader, &lake, url, topic.as_deref(), applies, out, all)
        }
    }
}

/// The database is waited for until a signal comes or time is up.
fn patience(stop: &Arc<StopSignal>) -> WaitPolicy {
    let stop = Arc::clone(stop);
    WaitPolicy::until(move || match stop.is_requested() {
        true if stop.is_timed_out() => Some("deadline"),
        true => Some("interrupted"),
        false => None,
    })
}

/// A load of one input.
fn of_input(
    mut loader: Loader,
    input: &Input,
    id: Option<String>,
    is_batch: bool,
    applies: bool,
    stop: &Arc<StopSignal>,
    out: &mut Out,
) -> cli::Result<(Answer, Load)> {
    let mut name = Name { source: input.to_string(), id };
    let doing = format!("reading {input}");
    // What can be read twice has its name before it is copied.
    let hashed = || match input {
        Input::File(path) if path.is_file() => {
            files::sha256_hex_reader(input.rows(stop)?).context(&doing).map(Some)
        }
        _ => Ok(None),
    };
    let before = if name.id.is_none() { hashed()? } else { None };
    name.id = name.id.or_else(|| before.as_deref().map(input::by_content));
    let known = match &name.id {
        Some(id) => loader.known(&name.source, id)?,
        None => None,
    };
    let (answer, load) = if let Some(load) = known {
        let sha256 = match hashed()? {
            // The commands before this one may turn a repeated batch into other rows.
            None if !is_batch => Some(files::sha256_hex_reader(input.rows(stop)?).context(&doing)?),
            sha256 => sha256,
        };
        if let Some(ours) = sha256.filter(|ours| *ours != load.sha256) {
            let why = format!("load_changed: {} was loaded before with other rows", load.load_id);
            return Err(Error::invalid(doing, why).hint(format!("then {}, now {ours}", load.sha256)));
        }
        (Answer::Yes, load)
    } else {
        let mut feed = |take: &mut dyn FnMut(&ndjson::Line) -> cli::Result<()>| {
            let now = input::lines(input.rows(stop)?, &doing, take)?;
            input::unchanged(before.as_deref(), now, &doing)
        };
        if !applies {
            let plan = loader.plan(&name, &mut feed)?;
            out.emit(&plan)?;
            let load = Load { rows: plan.rows, rejected: plan.rejected, ..Load::default() };
            return Ok((Answer::No, load));
        }
        loader.apply(&name, &mut feed)?
    };
    if applies && answer == Answer::Yes {
        // Who gave the load a name asks for it again on purpose; equal rows may be new ones.
        if load.already && load.rows > 0 && load.load_id == input::by_content(&load.sha256) {
            cli::warn_with_hint(
                format!("{doing}: nothing was loaded: these {} rows were loaded before", load.rows),
                "if they are new rows that happen to be equal, give this load its own name: --load-id NAME",
            );
        }
        out.emit(&load)?;
    }
    Ok((answer, load))
}

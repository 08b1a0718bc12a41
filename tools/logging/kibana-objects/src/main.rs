//! Keeps Kibana dashboards in line with a document, also those of `OpenSearch` Dashboards.
//!
//! The document describes data views, searches and dashboards. `check` reports differences, `plan`
//! shows what would change, `apply` changes it, `undo` reverts the last apply.
//!
//! To see the objects of a document:
//!
//! ```console
//! $ cat dashboards.yaml
//! version: 1
//! name: shop
//! views: {logs: logs-shop-*}
//! searches:
//!   errors: {title: Errors, query: "log.level:error", columns: [kubernetes.pod.name, message]}
//! dashboards:
//!   overview:
//!     title: Shop
//!     panels:
//!     - {title: Failed requests, show: number, query: "http.response.status_code:>=500"}
//!     - {title: Events by level, show: count, by: log.level}
//!     - {title: Slowest pages, show: top, by: url.original, measure: max(app.took_ms)}
//!     - {show: lines, search: errors}
//! $ kibana-objects render dashboards.yaml | jq -r '"\(.type) \(.id)"'
//! index-pattern bareplane.shop.logs
//! search bareplane.shop.errors
//! visualization bareplane.shop.overview.failed-requests
//! visualization bareplane.shop.overview.events-by-level
//! visualization bareplane.shop.overview.slowest-pages
//! dashboard bareplane.shop.overview
//! ```
//!
//! To apply a document:
//!
//! ```sh
//! $ kibana-objects apply --url https://kibana.lan:5601 --user admin --password file:/etc/bareplane/kibana dashboards.yaml
//! ```
//!
//! # The document
//! - `name`: part of every id; must be different in each document
//! - `views`: data views, such as `logs-*`; `{index: …, time: FIELD}` if the time is not in
//!   `@timestamp`
//! - `searches`: lists of events, with `title`, `query` and `columns` [default: message]
//! - `dashboards`: `title`; `about`, a description; `since`, the time range [default: 24h]; `panels`
//!
//! # Panels
//! `show` is the type of a panel:
//!
//! - `count`: number over time; `by: FIELD` splits it
//! - `top`: most frequent values of the field `by`; `size` is their number [default: 10]
//! - `number`: a single number
//! - `lines`: events of the `search` with this name
//!
//! The first three have a `title`, a `query`, and a `measure`: `count`, or `sum`, `average`, `min`,
//! `max`, `unique` of a field, such as `sum(http.response.body.bytes)`. `width` is quarter, third, half
//! or full.
//!
//! If there are several views, select one with `view`. Queries have the syntax of es-query(1). You can
//! use all fields of the index; parts of `app` need a type in es-setup(1).
//!
//! # Managed objects
//! The description of its objects ends with `Kept as code (shop …)`. Objects without this mark, or
//! changed by others since, are reported and stay as they are (status 1), unless you use `--overwrite`.
//! So are objects that were last written from an export, if you apply a document. Data views have no
//! description: changing an existing one always needs `--overwrite`, and keeps its custom formats and
//! fields. Colours and controls that users add to the objects of a document stay too.
//!
//! An attribute, panel or reference that you take out of the document or the export is removed. An object
//! that is no longer in the document stays, with a warning. `--prune` deletes it, but never a view, a copy
//! that a user saved, or an object that another one still refers to. `undo` does not delete the last
//! either.
//!
//! # Export
//! `export` prints dashboards with all objects they need, in a form that suits version control. `apply`
//! accepts this file instead of a document, also for another server of the same or a later version:
//!
//! ```sh
//! $ kibana-objects export --url https://kibana.lan:5601 'Shop by hand' > shop.ndjson
//! $ kibana-objects apply --url https://kibana-2.lan:5601 shop.ndjson
//! ```
//!
//! # Spaces
//! To use another than the default space, add `--space`. `OpenSearch` Dashboards has tenants instead:
//! `--header securitytenant=NAME`. `undo` refuses another URL, space or tenant than that of the last apply.
//!
//! Kibana takes a copy of an object ("Copy to space", or an import) for the object itself, and would replace
//! it. If the space has such a copy, the object and those that refer to it are reported and not written,
//! even with `--overwrite`.
//!
//! # Exit status
//! 0 everything is in line with the document; 1 something differs or was not changed, or there is no
//! such dashboard; 2 invalid arguments or document, or the server refuses; 3 the server does not
//! answer.

// `document` parses the YAML and `render` turns it into saved objects; `saved` parses an exported file
// instead. The plan/apply engine reads and writes the objects through `store::Store`, which uses `compare` to
// detect differences, `import` to write, and `client` for requests. `object::Mark` records which document
// owns an object.
mod chart;
mod client;
mod compare;
mod document;
mod export;
mod import;
mod measure;
mod object;
mod render;
mod response;
mod saved;
mod store;

use std::cell::RefCell;
use std::process::ExitCode;

use clap::{Args as Group, Parser, Subcommand};
use cli::{Answer, Duration, Error, Input, Out, RunContext};
use http_options::ServerArgs;
use plan_apply::{DesiredObject, DocumentArg, ObjectCommand};
use serde_json::Value;

use crate::client::Client;
use crate::object::Mark;
use crate::store::{Owner, Store};

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Action,
}

#[derive(Subcommand)]
enum Action {
    /// Print the saved objects for a document
    Render {
        #[command(flatten)]
        document: DocumentArg,
        /// Kibana space of the objects [default: the default space]
        #[arg(long, value_name = "NAME")]
        space: Option<String>,
    },
    /// Print existing dashboards with all objects they need
    Export {
        /// Titles of the dashboards [default: all]
        #[arg(value_name = "TITLE")]
        titles: Vec<String>,
        #[command(flatten)]
        target: SpaceOptions,
        /// Time limit for the whole run
        #[arg(long, value_name = "TIME", default_value = "5m")]
        timeout: Duration,
    },
    #[command(flatten)]
    Reconcile(ObjectCommand<ReconcileOptions>),
}

/// Options that select a server and one of its spaces.
#[derive(Clone, Debug, Group)]
struct SpaceOptions {
    /// Kibana space [default: the default space]
    #[arg(long, value_name = "NAME")]
    space: Option<String>,
    #[command(flatten)]
    server: ServerArgs,
}

/// Options of `check`, `plan`, `apply` and `undo`: the server, and whether objects may be overwritten or
/// pruned.
#[derive(Clone, Debug, Group)]
struct ReconcileOptions {
    #[command(flatten)]
    target: SpaceOptions,
    /// Replace objects that others made or changed
    #[arg(long)]
    overwrite: bool,
    /// Delete objects that are no longer in the document
    #[arg(long)]
    prune: bool,
}

/// The saved objects that should exist on the server.
#[derive(Default)]
struct DesiredObjects {
    objects: Vec<Value>,
    /// Identifies the document's objects; `None` if the input is an export file.
    owner: Option<Owner>,
}

/// Maximum size of the input: the import limit of the servers.
const MAX_FILE_BYTES: u64 = 26_214_400;

fn main() -> ExitCode {
    platform_options::main(&cli::tool!(), platform_options::Service::Kibana, run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Action::Render { document, space } => {
            let desired_objects = read_desired_objects(&document.file, space.as_deref())?;
            for object in &desired_objects.objects {
                out.write(format!("{}\n", object::to_wire(object)).as_bytes())?;
            }
            Ok(Answer::Yes)
        }
        Action::Export { titles, target, timeout } => {
            let limits = RunContext::with_timeout(**timeout)?;
            export::run(&target.client(&limits)?, titles, out)
        }
        Action::Reconcile(command) => reconcile(command, out),
    }
}

fn reconcile(command: &ObjectCommand<ReconcileOptions>, out: &mut Out) -> cli::Result {
    let space = match command {
        ObjectCommand::Check(job) | ObjectCommand::Plan(job) | ObjectCommand::Apply { args: job, .. } => {
            job.options().target.space.as_deref()
        }
        ObjectCommand::Undo { .. } => None,
    };

    // The input is read before the store is opened, and the store needs its objects and owner.
    let loaded_objects = RefCell::new(DesiredObjects::default());
    let open_store = |options: &ReconcileOptions, limits: &RunContext| {
        let client = options.target.client(limits)?;
        let DesiredObjects { objects, owner } = loaded_objects.take();
        client.check_version(&objects)?;
        Store::open(client, &objects, owner, options.overwrite, options.prune)
    };
    command.run(env!("CARGO_PKG_NAME"), out, open_store, |input| {
        let desired_objects = read_desired_objects(input, space)?;
        let entries = desired_objects
            .objects
            .iter()
            .map(|object| DesiredObject { name: object::name(object), object: Some(object.clone()) })
            .collect();
        loaded_objects.replace(desired_objects);
        Ok(entries)
    })
}

impl SpaceOptions {
    fn client(&self, limits: &RunContext) -> cli::Result<Client> {
        let tenant =
            ["securitytenant", "security_tenant"].iter().find_map(|name| self.server.plain_header(name));
        Ok(Client {
            api: self.server.client(limits)?,
            space: self.space.clone(),
            tenant: tenant.map(str::to_owned),
        })
    }
}

/// Reads a YAML document or an export file.
fn read_desired_objects(input: &Input, space: Option<&str>) -> cli::Result<DesiredObjects> {
    let desired_objects = input.parse_document_with_limit(MAX_FILE_BYTES, |text| {
        if text.trim_start().starts_with('{') && text.contains("\"attributes\"") {
            let mut objects = saved::parse(text)?;
            objects.iter_mut().for_each(Mark::stamp_exported);
            return Ok(DesiredObjects { objects, owner: None });
        }
        let document = document::parse(text)
            .map_err(|problems| problems.iter().map(ToString::to_string).collect::<Vec<_>>())?;
        Ok(DesiredObjects {
            objects: render::objects(&document, space),
            owner: Some(Owner::new(&document, space)),
        })
    })?;
    if desired_objects.objects.is_empty() {
        return Err(Error::invalid(format!("reading {input}"), "there are no views, searches or dashboards"));
    }

    Ok(desired_objects)
}

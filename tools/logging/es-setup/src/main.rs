//! Keeps data streams for logs in line with a document: their fields, and how long logs are kept.
//!
//! Without a template Elasticsearch keeps logs for ever, and makes a field of everything that programs
//! log, until it refuses events for too many fields or a different type.
//!
//! To see what a document would change (here no server answers):
//!
//! ```console
//! $ cat logs.yaml
//! version: 1
//! streams:
//!   web: {names: [logs-web-*], keep: 30d}
//!   audit:
//!     names: [logs-audit-*]
//!     rollover: {size: 10GiB, age: 7d}
//!     replicas: 2
//!     fields: {app.user: keyword, app.took_ms: long}
//! $ es-setup plan --url http://127.0.0.1:1 --tries 1 logs.yaml || echo "status $?"
//! es-setup: asking http://127.0.0.1:1/_component_template/bareplane-logs: connection refused
//! status 3
//! ```
//!
//! `plan` shows what would change, `apply` changes it, `check` reports differences, `undo` reverts the
//! last apply.
//!
//! To apply the document:
//!
//! ```sh
//! $ es-setup apply --url https://es.lan:9200 --user admin --password file:/etc/bareplane/es logs.yaml
//! ```
//!
//! # Streams
//! - `names`: names of data streams; `*` matches any part
//! - `keep`: delete an index this long after its rollover [default: never]
//! - `rollover`: start a new index at this `size` per shard, or this `age` [default: 50GiB; 1 day with
//!   `keep`, else 30 days]
//! - `shards`, `replicas` [default: 1]
//! - `priority`: the matching template with the highest one is used [default: 200; Elasticsearch's own
//!   have 100]
//! - `fields`: field types by name: keyword, text, long, double, boolean, date, ip, or flattened for a whole object
//!
//! A setting that you take out of the document returns to its default.
//!
//! `NAME: null` removes a template, if no data stream uses it. Its lifecycle policy stays, and gets no new
//! indexes. A stream that is only taken out of the document stays in effect, and is reported.
//!
//! # The shippers' user
//! `shipper: {user: NAME, password: env:NAME}` beside `streams` creates that user in Elasticsearch, with a role that
//! may only add documents to these streams. That needs the privilege `manage_security`. A new password replaces
//! the old one. A user that others created stays as it is, and its password must work. Neither `undo` nor the
//! removal of this key deletes the user.
//!
//! # Fields
//! Templates fit the events of log-parse. `message` is searched by words, and times have nanoseconds.
//! `app` (what programs log) and the labels of pods are one field each, so that no event is refused for
//! a type: `app.order:7` finds a value. A range of numbers needs a type, except in es-query(1) with Elasticsearch.
//! If `fields` gives types to
//! parts of `app`, its other parts are stored but not searchable. All other fields are keywords.
//!
//! The annotations and namespace labels that Fluentd and Fluent Bit add are one field each too. If an earlier release
//! set the server up, add `fields: {kubernetes.namespace_labels: flattened}` for these shippers, and roll over.
//!
//! `OpenSearch` refuses an event with a text of more than 32,766 bytes in `app` (see
//! `efk-ship --reject`), unless a part of `app` has a type.
//!
//! # Existing indexes
//! A new `keep` or `rollover` applies to existing indexes too. `OpenSearch` runs a copy of the policy
//! for each index: `apply` and `undo` switch them, which takes effect with the next run of ISM, usually
//! within minutes. Until then they are reported.
//!
//! A template applies only to new indexes. These differences are findings, with the request that
//! removes them:
//!
//! - `index-policy`: an index has another policy, none, or an earlier version; or its data stream is no
//!   longer in `names`
//! - `index-settings`: an index has other `replicas`, or the write index other `shards`
//! - `index-mapping`: the write index has other field types, until the next rollover
//! - `priority`: another template or ISM policy wins; a warning if only for some names without data yet
//! - `data-stream`: a plain index has one of the names
//! - `ilm-running`: ILM is stopped
//!
//! The login must be allowed to read the metadata of the indexes (`view_index_metadata`). A denied
//! request is a finding with the status `unknown`; data streams that the login cannot see are not checked.
//!
//! # Ownership
//! es-setup manages the component template `bareplane-logs`, and the template and policy
//! `bareplane-NAME` of each stream. Settings, aliases, fields, components, ILM phases and actions that
//! others add to them stay. A delete phase and the conditions of the rollover always follow the document.
//!
//! If several documents share a server, give each a `name` beside `version` (Elasticsearch 7.14 or
//! later). Its streams are then refused to every other document, and one that it no longer has fails the
//! check. Also refused are a template that es-setup did not create, an ISM policy with further states, and
//! a stream without such a name whose data streams are all missing from `names`.
//!
//! `undo` refuses another cluster than that of the last apply. It compares the cluster's UUID, or the URL
//! if the login may not read the UUID.
//!
//! # Exit status
//! 0 everything is in line with the document; 1 something differs (after `apply`: see the findings), or
//! `undo` is refused; 2 invalid arguments or document, or the server refuses; 3 the server does not
//! answer.

// `document` parses the YAML, and `objects` renders it as templates and lifecycle policies. The plan/apply
// engine reads and writes these through `store::Store`, which uses `merge` to keep unmanaged fields and
// `cluster` for requests. `effective` then checks the existing indexes.
mod cluster;
mod document;
mod effective;
mod merge;
mod objects;
mod shipper;
mod store;

use std::cell::RefCell;
use std::process::ExitCode;

use clap::{Args as Group, Parser};
use cli::{Answer, Error, Input, Out, RunContext};
use http_options::ServerArgs;
use plan_apply::ObjectCommand;
use records::{Rule, Severity};

use crate::cluster::Cluster;
use crate::document::Document;
use crate::objects::ServerKind;
use crate::store::Store;

const SHIPPER_RULE: Rule =
    Rule::new(env!("CARGO_PKG_NAME"), "shipper", Severity::High, "the shippers' user must be able to write")
        .fix("es-setup apply");

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: ObjectCommand<ServerOptions>,
}

/// Options that select the server and its type.
#[derive(Clone, Debug, Group)]
struct ServerOptions {
    /// Type of the server
    #[arg(long, value_name = "NAME", default_value = "elasticsearch")]
    kind: ServerKind,
    #[command(flatten)]
    server: ServerArgs,
}

fn main() -> ExitCode {
    platform_options::main(&cli::tool!(), platform_options::Service::Elasticsearch, run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let kind = match &args.command {
        ObjectCommand::Check(job) | ObjectCommand::Plan(job) | ObjectCommand::Apply { args: job, .. } => {
            job.options().kind
        }
        ObjectCommand::Undo { .. } => ServerKind::default(),
    };

    let document = RefCell::new(Document::default());
    let rejection = RefCell::new(None);
    let read_document = |input: &Input| {
        let mut parsed_document = input.parse_document(document::parse)?;
        if let Some((_, password)) = &mut parsed_document.shipper {
            input.locate_secrets(password);
        }
        if parsed_document.streams.is_empty() {
            return Err(Error::invalid(format!("reading {input}"), "no streams"));
        }
        if parsed_document.shipper.is_some() && kind == ServerKind::Opensearch {
            return Err(Error::invalid(format!("reading {input}"), "`shipper` is only for Elasticsearch"));
        }

        let desired_objects = objects::desired_objects(&parsed_document, kind);
        document.replace(parsed_document);
        Ok(desired_objects)
    };

    let user_updates = RefCell::new(None);
    let open_store = |options: &ServerOptions, limits: &RunContext| {
        let admin = options.server.client(limits)?;
        let document = document.take();
        if let Some((user, location)) = &document.shipper {
            let password = cli::read_shared_password(location)?;
            let client = options.server.client_as(user, &password, limits)?;
            user_updates
                .replace(Some((shipper::plan(&admin, &client, &document, user, &password)?, admin.clone())));
        }
        Ok(Store::new(Cluster(admin), kind, document, &rejection))
    };

    let mut answer = args.command.run(env!("CARGO_PKG_NAME"), out, open_store, read_document)?;
    if let Some((updates, admin)) = user_updates.take() {
        for shipper::Update { change, body } in updates {
            match args.command {
                ObjectCommand::Apply { .. } => admin.put(&format!("/{}", change.target), &body)?,
                _ => answer = Answer::No,
            }
            match args.command {
                ObjectCommand::Check(_) => out.emit(&SHIPPER_RULE.pass_if(&change.target, false))?,
                _ => out.emit(&change)?,
            }
        }
    }

    rejection.take().map_or(Ok(answer), Err)
}

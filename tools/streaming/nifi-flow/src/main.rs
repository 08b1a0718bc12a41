//! Runs a pipeline's sources in Apache NiFi.
//!
//! If your team already runs NiFi 2, use this instead of db-extract(1) and record-clean(1). It creates a flow
//! from the sources, cleaning rules and topics of the pipeline document. It takes the sources with
//! `engine: nifi`. The same document always gives the same flow.
//!
//! To see the processors of a source:
//!
//! ```console
//! $ nifi-flow render --pipeline nifi.yaml --step orders | jq -r '.flowContents.processGroups[].processors[].name'
//! Read
//! Check the size
//! Split
//! Key
//! Publish
//! Name the reason
//! Truncate large rows
//! Publish rejected rows
//! ```
//!
//! To install a flow in NiFi, start it and check it:
//!
//! ```sh
//! $ nifi-flow plan --pipeline pipeline.yaml --url https://nifi.lan:8443 --token-file token ||
//!   nifi-flow apply --pipeline pipeline.yaml --url https://nifi.lan:8443 --token-file token
//! $ nifi-flow start shop --url https://nifi.lan:8443 --token-file token
//! $ nifi-flow status shop --url https://nifi.lan:8443 --token-file token
//! ```
//!
//! # The flow
//!
//! The flow is a process group with the name of the pipeline. Each source has a group inside it, which reads,
//! cleans and publishes. Numbers keep all their digits. Rejected rows go to the topic NAME.reject, unchanged,
//! with the reason in the header `error` and the source in `bareplane.step`. So does the first kilobyte of a row that is too large for the topic's
//! `max.message.bytes` in the document, by default 1 MiB. While Kafka is unavailable, rows wait in their order. Those
//! on which another processor fails ten times wait in a queue, and `status` reports them.
//!
//! Properties get the names of the server's release and descriptors.
//!
//! # Login
//!
//! NiFi's tokens last some hours. For scheduled runs, use `--user` and `--password`, or a client certificate.
//!
//! # Reading
//!
//! `snapshot` reads the whole table each time, `incremental` the rows after the last one, at the source's `every`. NiFi
//! compares only the cursor's first column, and cannot see open transactions, so a cursor needs an `overlap` or
//! `safe_because`. With an `overlap`, it reads a row once its time is older than that. A time without a zone must be in
//! NiFi's zone for PostgreSQL, in the server's for `MySQL`, and in UTC for `SQLite`. NiFi does not run `mode: cdc`.
//!
//! Times are RFC 3339 with six decimal places, or nine for a database with a `driver`, in NiFi's time zone. JSON columns become text, and arrays
//! cannot be read.
//!
//! If a query reads a source's topic without `columns`, each message has NiFi's schema in the header `avro.schema`.
//! For PostgreSQL and `MySQL`, its property `collations` tells the query how the database compares each text. That needs
//! `MariaDB` 10.5 or `MySQL` 5.7.22.
//!
//! # Snapshots
//!
//! In a topic with one partition and one writer, each snapshot is between two bare marks: messages with the key
//! `bareplane.mark` and no value. They and the rows have the header `bareplane.position`, by which readers replace their
//! table, also with an empty one. The end follows the last row, and a snapshot that cannot be read or cleaned is not
//! published at all. This needs NiFi 2.2. NiFi cannot mark several partitions.
//!
//! # Databases
//!
//! Database URLs are those of db-extract(1), and become JDBC URLs with the same hosts, TLS mode and options. Files
//! that they name must be on the NiFi machines; PostgreSQL's driver needs `sslkey` as PKCS #8 in DER. Settings that
//! the drivers lack, such as sockets, are refused. The `PG…` variables do not apply.
//!
//! For any other system, give the database a `driver`, and that driver's URL. Names are quoted as in standard SQL, and with an
//! `overlap` the first column of the cursor must be a timestamp.
//!
//! # Cleaning
//!
//! NiFi supports `require`, `drop`, `default`, `one_of` and `discard`, and, if the source lists its
//! `columns`, `keep` and `rename`. A source whose rules hide anything must list its `columns`, or `keep` some, so that no new one is published.
//! A name in `drop` or `discard` must be one of them.
//!
//! For a source with any other rule, or with a check before a `drop` or `keep`, the flow runs record-clean(1), which must be on
//! NiFi's PATH. Rejected rows are then its reject records, without the hidden columns. The rules are in the flow, and the key of `hash`, which must be
//! text, is a secret parameter. With `--record-clean`, all rules and keys are read on the NiFi machines instead.
//!
//! # Running once
//!
//! `run` reads each table once, waits until the rows are in Kafka, and stops the flow; the DAG of dag-render(1) uses
//! it. An error bulletin gives status 1. Queues that stand still for a minute after an error give status 3.
//! The next run sends their rows, also after a restart of NiFi. If NiFi is killed, its last transaction may be repeated.
//!
//! # Names
//!
//! Table and column names may contain letters, digits and `_`. Other names, and texts that NiFi would run as
//! expressions (`${`, `#{`), are refused if they cannot be avoided.
//!
//! # Secrets
//!
//! The flow contains no secrets, only parameters. `apply` sets those that have no value yet, and with
//! `--renew-secrets` all. The secret settings for Kafka are security.protocol, sasl.mechanism, sasl.username
//! and sasl.password.
//!
//! # Changes
//!
//! `plan`, `apply` and `diff` ignore identifiers, positions and whether processors are running. Unchanged
//! processors keep their queues and their progress, and a running source runs on. A queue with rows is never removed: run `stop` first,
//! which waits until all rows are out. Changes are read back, and one that is not in effect is a finding.
//!
//! Parameters that the document no longer needs are deleted. Those that hold a secret stay, with a warning.
//!
//! `undo` restores the flow and the parameters from before the last apply, but not renewed secrets. It
//! refuses if they were changed since, or if `--url` or `--parent-group` differ from those of the apply.
//!
//! # Manual changes
//!
//! Components, labels and parameters that you add stay. So do comments, bulletin levels, disabled processors,
//! and further properties of the Kafka and database connections, such as an SSL context. Removing a source
//! whose group has such components is refused. Other changes to rendered components, and connections that
//! lead into them, are reverted; `plan` shows this.
//!
//! A process group of the pipeline's name that nifi-flow did not create for it is refused. So is overwriting
//! the parameters of another flow: NiFi has one parameter context for each name, whatever `--parent-group`
//! is.
//!
//! # Checking
//!
//! `check` validates the flow without a running NiFi: types, versions, properties and relationships. It needs
//! the extension manifests of your NiFi version, from NiFi's `lib` folder or from the zip file of the
//! release.
//!
//! # Exit status
//! 0 done, no differences, or no problems found; 1 findings, changes pending, or the flow was changed since;
//! 2 invalid document or argument, something NiFi cannot do, or refused by NiFi; 3 NiFi is unavailable, or
//! time limit reached: try again.

// `flow` renders the pipeline document as a NiFi flow snapshot, with one process group from `source` for each
// source. `Reconciler` compares it with the live flow and applies it, and `journal` records the previous
// state for undo. `control` starts, stops and inspects an installed flow, and `run` runs it once.
mod clean;
mod clean_command;
mod connection;
mod control;
mod flow;
mod journal;
mod parameters;
mod reconcile;
mod run;
mod server;
mod source;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args as Group, Parser, Subcommand};
use cli::{Answer, Context, Error, Input, Out};
use nifi::{Catalogue, Version};
use pipeline::Pipeline;
use serde_json::Value;

use crate::parameters::SecretSelection;
use crate::reconcile::Reconciler;
use crate::server::ServerArgs;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print the flow
    Render {
        #[command(flatten)]
        render: RenderArgs,
        /// Version of NiFi
        #[arg(long, value_name = "VERSION", default_value = "2.3.0")]
        nifi: Version,
    },
    /// Validate the flow against NiFi's extensions
    Check {
        #[command(flatten)]
        render: RenderArgs,
        /// Version of NiFi
        #[arg(long, value_name = "VERSION", default_value = "2.3.0")]
        nifi: Version,
        /// Extension manifests: the zip of a release, an archive, or a folder such as NiFi's lib
        #[arg(long, value_name = "PATH")]
        manifests: PathBuf,
    },
    /// Show differences between NiFi and the document
    Diff {
        #[command(flatten)]
        render: RenderArgs,
        #[command(flatten)]
        server: ServerArgs,
    },
    /// Show what would change
    Plan {
        #[command(flatten)]
        render: RenderArgs,
        #[command(flatten)]
        server: ServerArgs,
        /// Set all secrets, even if they have a value
        #[arg(long)]
        renew_secrets: bool,
    },
    /// Apply the changes to a running NiFi
    Apply {
        #[command(flatten)]
        render: RenderArgs,
        #[command(flatten)]
        server: ServerArgs,
        /// Set all secrets, even if they have a value
        #[arg(long)]
        renew_secrets: bool,
        /// Folder to store the previous flow in
        #[arg(long, value_name = "DIR", default_value = DEFAULT_JOURNAL_DIR)]
        keep: PathBuf,
    },
    /// Revert the last apply
    Undo {
        #[command(flatten)]
        render: RenderArgs,
        #[command(flatten)]
        server: ServerArgs,
        /// Folder with the previous flow
        #[arg(long, value_name = "DIR", default_value = DEFAULT_JOURNAL_DIR)]
        keep: PathBuf,
    },
    /// Start the flow
    Start(FlowArgs),
    /// Stop the flow after all rows are out
    Stop {
        #[command(flatten)]
        flow: FlowArgs,
        /// Stop at once; rows stay in NiFi's queues
        #[arg(long)]
        now: bool,
    },
    /// Run the flow once
    Run {
        #[command(flatten)]
        flow: FlowArgs,
        /// Only this source; others may run at the same time
        #[arg(long, value_name = "NAME")]
        step: Option<String>,
    },
    /// Report problems of the flow
    Status(FlowArgs),
}

/// The default directory for the journals that `apply` writes and `undo` reads.
const DEFAULT_JOURNAL_DIR: &str = "/var/lib/bareplane/nifi-flow";

/// The options that identify an installed flow.
#[derive(Group)]
struct FlowArgs {
    /// Name of the pipeline
    #[arg(value_name = "PIPELINE")]
    name: String,
    #[command(flatten)]
    server: ServerArgs,
}

/// The options that select the sources to render, and control the rendering.
#[derive(Group)]
pub(crate) struct RenderArgs {
    /// Pipeline document; standard input if `-`
    #[arg(long, value_name = "FILE")]
    pipeline: Input,
    #[command(flatten)]
    platform: platform_options::PlatformArgs,
    /// Only this source; may be repeated
    #[arg(long, value_name = "NAME")]
    step: Vec<String>,
    /// Use record-clean for all cleaning, at this path on the NiFi machines
    #[arg(long, value_name = "PATH")]
    record_clean: Option<String>,
    /// Path of the document on the NiFi machines [default: /etc/bareplane/PIPELINE.yaml]
    #[arg(long, value_name = "FILE", requires = "record_clean")]
    document: Option<String>,
    /// Folder of the JDBC drivers on the NiFi machines, in place of nifi.drivers [default: /opt/nifi/drivers]
    #[arg(long, value_name = "DIR")]
    drivers: Option<String>,
}

fn main() -> ExitCode {
    platform_options::main(&cli::tool!(), platform_options::Service::Nifi, run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Render { render, nifi } => print_flow(render, nifi, out),
        Command::Check { render, nifi, manifests } => check_flow(render, nifi, manifests, out),
        Command::Diff { render, server } => {
            let reconciler = Reconciler::open(server, render)?;
            reconciler.diff(out)
        }
        Command::Plan { render, server, renew_secrets } => {
            let reconciler = Reconciler::open(server, render)?;
            reconciler.plan(secrets_to_read(*renew_secrets), out)
        }
        Command::Apply { render, server, renew_secrets, keep } => {
            let mut reconciler = Reconciler::open(server, render)?;
            reconciler.apply(secrets_to_read(*renew_secrets), keep, out)
        }
        Command::Undo { render, server, keep } => {
            let mut reconciler = Reconciler::open(server, render)?;
            reconciler.undo(keep, out)
        }
        Command::Start(flow) => control::start(&flow.server, &flow.name, out),
        Command::Stop { flow, now } => control::stop(&flow.server, &flow.name, *now, out),
        Command::Run { flow, step } => run::run(&flow.server, &flow.name, step.as_deref(), out),
        Command::Status(flow) => control::status(&flow.server, &flow.name, out),
    }
}

fn print_flow(options: &RenderArgs, version: &Version, out: &mut Out) -> cli::Result {
    let flow = options.render(version)?;
    let flow_json = serde_json::to_string_pretty(&flow).invalid("writing the flow")?;

    out.write(flow_json.as_bytes())?;
    out.write(b"\n")?;
    Ok(Answer::Yes)
}

/// Validates the flow against the extension manifests of a NiFi release.
fn check_flow(options: &RenderArgs, version: &Version, manifests: &Path, out: &mut Out) -> cli::Result {
    let flow = options.render(version)?;
    let catalogue = Catalogue::read(manifests).context(format!("reading {}", manifests.display()))?;

    let (violations, component_count) = nifi::check(&flow, &catalogue);
    out.emit_findings(control::problem_findings(&violations, component_count))
}

fn secrets_to_read(should_renew: bool) -> SecretSelection {
    if should_renew { SecretSelection::All } else { SecretSelection::Missing }
}

impl RenderArgs {
    /// Reads the pipeline document, and completes its Kafka settings from the platform document.
    fn read_pipeline(&self) -> cli::Result<Pipeline> {
        let mut document = pipeline_options::read(&self.pipeline)?;
        if let Some(kafka) = &mut document.kafka {
            if kafka.takes_platform_login() {
                kafka.login = self.platform.kafka_login(pipeline::KafkaLogin::new)?;
            }
            kafka.brokers = self.platform.kafka_brokers(&kafka.brokers)?;
        }
        Ok(document)
    }

    /// Returns the flow as a snapshot for this version of NiFi.
    fn render(&self, version: &Version) -> cli::Result<Value> {
        let pipeline = self.read_pipeline()?;
        flow::render(&pipeline, self, version)
            .map_err(|errors| Error::invalid_all(format!("rendering {}", self.pipeline), errors))
    }
}

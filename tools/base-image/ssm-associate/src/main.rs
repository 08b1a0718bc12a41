//! Runs a script on AWS machines through Systems Manager.
//!
//! The script runs once or on a schedule, also on machines that are added later. `check` reports differences
//! from the document, `plan` shows what would change, and on how many machines, `apply` makes the changes,
//! and `undo` reverts the last apply. `status` follows the last run to its end.
//!
//! To run a script on all web and database machines:
//!
//! ```sh
//! $ cat base.yaml
//! version: 1
//! name: base-hardening
//! targets: {"tag:Role": [web, db]}
//! schedule: cron(0 2 ? * SUN *)
//! max_concurrency: 10%
//! max_errors: 1
//! $ os-audit | os-harden plan --as shell | ssm-associate apply --script - base.yaml
//! $ ssm-associate status --timeout 30m base.yaml
//! ```
//!
//! # The document
//! - `name`: name of the association, and of the SSM document with the script
//! - `script`: the script, unless you use `--script`
//! - `targets`: `all`; or `tag:KEY` or `instances`, each with its values. A machine must match every line
//! - `schedule`: `cron(…)`, `rate(…)` or `at(…)`, in UTC, at most every 30 minutes. A rate is less than 31
//!   days [default: once]
//! - `now`: also run at once; use `false` to run only on a `cron` schedule [default: true]
//! - `max_concurrency`: number or percentage of machines to run on at a time [default: 100%]
//! - `max_errors`: number or percentage of machines that may fail before no more are started
//! - `severity`: severity of a machine that does not comply: critical, high, medium, low
//! - `output`: where to store the script's output, such as `s3://logs/hardening`
//! - `timeout`: time limit on each machine [default: 1h]
//!
//! A setting of this list that the document omits returns to its default. Other settings of the association,
//! such as parameters, calendars, alarms and tags, are left alone.
//!
//! # Ownership
//! Nothing is changed if the name belongs to an SSM document that ssm-associate did not create, or to an
//! association that runs another document. If either is part of a `CloudFormation` stack, or has a tag such as
//! `ManagedBy=Terraform`, changes need `--adopt`. Reading tags needs `ssm:ListTagsForResource`.
//!
//! # Schedule
//! State Manager runs an association as soon as you create or change it, or its script. With `now: false`, it
//! waits for the schedule.
//!
//! # The script
//! It starts with `#!` and an interpreter; otherwise it runs with `sh`. It must be safe to run again.
//! `render` prints the SSM document. A script that contains `{{…}}` is encoded in Base64, because Systems
//! Manager would replace that.
//!
//! # Undo
//! The journal records account, region and endpoint, and `undo` refuses any other. The account is requested
//! from STS; if that is unreachable, a long-term access key stands in for it. With a journal of an earlier
//! release, `undo` requires that the association was last modified just before the journal was.
//!
//! # Credentials
//! Credentials are found as by the AWS CLI: `AWS_ACCESS_KEY_ID`, `AWS_PROFILE`, the role of a pod or an
//! instance. Sessions are renewed while the command runs.
//!
//! # Exit status
//! 0 done, no differences, or every machine succeeded; 1 differences found, or changes pending, a machine
//! failed, or the name is ambiguous or taken; 2 invalid document or argument, or access denied; 3 the
//! service is unavailable, or machines are still busy after `--timeout`: try again.

// `document` parses the input into a `Spec`, which yields an SSM document and an association. `Store` reads
// and writes both for the plan/apply engine, using the comparison in `settings`. `status` polls the latest
// execution.
mod api;
mod document;
mod schedule;
mod script;
mod settings;
mod status;
mod store;

use std::cell::RefCell;
use std::process::ExitCode;

use aws_options::AccountArgs;
use aws_options::AdoptArgs;
use clap::{Args as Group, Parser, Subcommand};
use cli::{Answer, Duration, Input, Out, RunContext};
use plan_apply::{DesiredObject, DocumentArg, ObjectCommand};

use crate::document::Spec;
use crate::store::Store;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print the SSM document that holds the script
    Render {
        #[command(flatten)]
        document: DocumentArg,
        #[command(flatten)]
        script: ScriptArgs,
    },
    /// Follow the last run to its end, and show the result of each machine
    Status {
        #[command(flatten)]
        document: DocumentArg,
        #[command(flatten)]
        account: AccountArgs,
        /// Time limit for the whole run
        #[arg(long, value_name = "TIME", default_value = "10m")]
        timeout: Duration,
    },
    #[command(flatten)]
    Reconcile(ObjectCommand<ReconcileArgs>),
}

/// The option that names the script file.
#[derive(Clone, Debug, Group)]
struct ScriptArgs {
    /// Script to run; standard input if `-` [default: the one in the document]
    #[arg(long, value_name = "FILE")]
    script: Option<Input>,
}

/// The options of `check`, `plan`, `apply` and `undo`.
#[derive(Clone, Debug, Group)]
struct ReconcileArgs {
    #[command(flatten)]
    script: ScriptArgs,
    #[command(flatten)]
    ownership: AdoptArgs,
    #[command(flatten)]
    account: AccountArgs,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Render { document, script } => {
            let spec = script.read_spec(&document.file)?;
            out.write(format!("{:#}\n", spec.ssm_document()?).as_bytes())?;
            Ok(Answer::Yes)
        }
        Command::Status { document, account, timeout } => {
            let spec = document.file.parse_document(document::parse)?;
            let client = account.client(aws::SSM, &RunContext::with_timeout(**timeout)?)?;
            status::follow(&mut Store::new(client), &spec.name, out)
        }
        Command::Reconcile(command) => reconcile(command, out),
    }
}

fn reconcile(command: &ObjectCommand<ReconcileArgs>, out: &mut Out) -> cli::Result {
    let script = match command {
        ObjectCommand::Check(job) | ObjectCommand::Plan(job) | ObjectCommand::Apply { args: job, .. } => {
            Some(&job.options().script)
        }
        ObjectCommand::Undo { .. } => None,
    };

    let should_warn = matches!(command, ObjectCommand::Plan(_) | ObjectCommand::Apply { .. });
    // The input is parsed before the store is opened, because the store looks up the SSM document version by
    // its content.
    let parsed_document = RefCell::new(None::<(String, serde_json::Value)>);
    let open_store = |options: &ReconcileArgs, run_context: &RunContext| {
        let mut store = Store::new(options.account.client(aws::SSM, run_context)?);
        if let Some((name, content)) = parsed_document.take() {
            store.should_warn = should_warn;
            store.desired_content = Some(content);
            store.find_conflict(&name, options.ownership.adopt)?;
        }
        Ok(store)
    };

    command.run(env!("CARGO_PKG_NAME"), out, open_store, |input| {
        let Some(script) = script else { return Ok(Vec::new()) };
        let spec = script.read_spec(input)?;
        let content = spec.ssm_document()?;
        parsed_document.replace(Some((spec.name.clone(), content.clone())));
        Ok(vec![
            DesiredObject { name: format!("document/{}", spec.name), object: Some(content) },
            DesiredObject { name: format!("association/{}", spec.name), object: Some(spec.association()) },
        ])
    })
}

/// The size limit of a script, which has to fit in an SSM document.
const MAX_SCRIPT_BYTES: u64 = 64 << 10;

impl ScriptArgs {
    /// Parses the input document; `--script` overrides its script.
    fn read_spec(&self, file: &Input) -> cli::Result<Spec> {
        let mut spec = file.parse_document(document::parse)?;
        if let Some(script) = &self.script {
            spec.script = Some(script.read_text(MAX_SCRIPT_BYTES)?);
        }
        Ok(spec)
    }
}

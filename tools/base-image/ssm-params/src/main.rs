//! Keeps AWS Parameter Store in line with a document.
//!
//! `check` and `plan` compare the parameters below a prefix with the document, `apply` writes those that
//! differ, and `undo` reverts the last apply.
//!
//! To preview and apply a document:
//!
//! ```sh
//! $ cat base.yaml
//! version: 1
//! parameters:
//!   sysctl/net.ipv4.ip_forward: 1
//!   ssh/allowed-users: [ops, deploy]
//!   db/password: {secret: env:DB_PASSWORD, key: alias/base}
//!   image: {value: ami-0abcdef1234567890, data: "aws:ec2:image", about: What new machines start from}
//! $ ssm-params plan --prefix /base base.yaml
//! $ ssm-params apply --prefix /base base.yaml
//! ```
//!
//! To copy the parameters of one region to another:
//!
//! ```sh
//! $ ssm-params export --prefix /base --region eu-west-1 | ssm-params apply --prefix /base --region eu-central-1
//! ```
//!
//! # The document
//! `parameters` lists the names below `--prefix`. A text or a number becomes a `String`, a list a
//! `StringList`. For more settings, use a mapping:
//!
//! - `value`: the text or the list
//! - `secret`: where to read the value of a `SecureString`: `env:NAME` or `file:PATH`. Use `kept` if the
//!   secret exists and someone else manages it
//! - `key`: the KMS key that encrypts the secret
//! - `about`: description
//! - `pattern`: regular expression for allowed values
//! - `data`: data type, such as `aws:ec2:image`, for which AWS checks that the image exists
//! - `tier`: standard or advanced [default: standard up to 4 KiB]
//!
//! If you remove a setting from the document, `apply` resets it. Settings that no document has made are left
//! alone, and so are policies and other tags. The tag `bareplane-fields` tells them apart; a parameter of an
//! earlier release gets it with its next change.
//!
//! # Ownership
//! The tag `bareplane-owner` holds the prefix of the document that wrote a parameter. A parameter of another
//! prefix, of a `CloudFormation` stack, or with a tag such as `ManagedBy=Terraform` is never pruned, and is
//! changed only with `--adopt`.
//!
//! # Secrets
//! Secrets are compared in memory. They never appear in records, messages or files. `undo` restores the
//! previous version from AWS. A deleted parameter has no versions left, so `--prune` keeps secrets, unless
//! you add `--prune-secrets`.
//!
//! # What does not change
//! AWS cannot change the type of a parameter, or make an advanced one standard. Such changes are skipped,
//! with status 1, also if the document only stops asking for the advanced tier. Parameters that the document
//! does not name are reported, and kept unless you use `--prune`.
//!
//! # Undo
//! The journal records account, region and endpoint, and `undo` refuses any other. The account is requested
//! from STS; if that is unreachable, a long-term access key stands in for it. With a journal of an earlier
//! release, `undo` requires that each parameter was last modified just before the journal was.
//!
//! # Credentials
//! Credentials are found as by the AWS CLI: `AWS_ACCESS_KEY_ID`, `AWS_PROFILE`, the role of a pod or an
//! instance. They need the rights `ssm:GetParametersByPath`, `ssm:DescribeParameters` and `ssm:PutParameter`.
//! For secrets, add `ssm:GetParameters` and `kms:Decrypt`; for `--prune` and `undo`, add
//! `ssm:DeleteParameter`. Without `ssm:ListTagsForResource`, `ssm:AddTagsToResource` and
//! `ssm:RemoveTagsFromResource`, owners are not recognised and removed settings stay.
//!
//! # Exit status
//! 0 done, or no differences; 1 differences found, changes pending, or a change is impossible; 2 invalid
//! document or argument, or access denied; 3 the service is unavailable, or this machine's clock is wrong:
//! try again.

// `document` parses the input into `Parameter`s and loads their secrets. `Store` caches the parameters below
// the prefix and writes them for the plan/apply engine. `settings` compares and merges them, and `tags`
// records their owner.
mod api;
mod document;
mod export;
mod name;
mod parameter;
mod settings;
mod store;
mod tags;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::process::ExitCode;

use aws_options::AccountArgs;
use aws_options::AdoptArgs;
use clap::{Args as Group, Parser, Subcommand};
use cli::{Answer, Duration, Out, RunContext};
use plan_apply::{DesiredObject, ObjectCommand};

use crate::name::Prefix;
use crate::store::{Mode, Options, Store};

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print existing parameters as a document
    Export {
        #[command(flatten)]
        location: LocationArgs,
        /// Time limit for the whole run
        #[arg(long, value_name = "TIME", default_value = "5m")]
        timeout: Duration,
    },
    #[command(flatten)]
    Reconcile(ObjectCommand<ReconcileArgs>),
}

/// The account and the path prefix of a parameter hierarchy.
#[derive(Clone, Debug, Group)]
struct LocationArgs {
    /// Prefix of all parameter names, such as /base/web
    #[arg(long, value_name = "PATH")]
    prefix: Prefix,
    #[command(flatten)]
    account: AccountArgs,
}

/// The options of `check`, `plan`, `apply` and `undo`.
#[derive(Clone, Debug, Group)]
struct ReconcileArgs {
    /// Delete parameters that the document does not name
    #[arg(long)]
    prune: bool,
    /// Delete secrets, too; undo cannot restore them
    #[arg(long, requires = "prune")]
    prune_secrets: bool,
    #[command(flatten)]
    ownership: AdoptArgs,
    #[command(flatten)]
    location: LocationArgs,
}

/// The size limit of the input document, and of a secret file.
const MAX_DOCUMENT_BYTES: u64 = 16 << 20;

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Export { location, timeout } => {
            let store = location.open_store(&RunContext::with_timeout(**timeout)?, Options::default())?;
            if store.parameters().next().is_none() {
                cli::warn(format!("there is no parameter below {}", location.prefix));
            }
            out.write(export::render_document(&store).as_bytes())?;
            Ok(Answer::Yes)
        }
        Command::Reconcile(command) => reconcile(command, out),
    }
}

fn reconcile(command: &ObjectCommand<ReconcileArgs>, out: &mut Out) -> cli::Result {
    let prefix = match command {
        ObjectCommand::Check(job) | ObjectCommand::Plan(job) | ObjectCommand::Apply { args: job, .. } => {
            Some(&job.options().location.prefix)
        }
        ObjectCommand::Undo { .. } => None,
    };

    let mode = match command {
        ObjectCommand::Check(_) | ObjectCommand::Plan(_) => Mode::Inspect,
        ObjectCommand::Apply { .. } => Mode::Apply,
        ObjectCommand::Undo { .. } => Mode::Undo,
    };

    // The input is parsed before the store is opened, because it determines which secrets are decrypted and
    // compared.
    let parsed_document = RefCell::new((BTreeMap::new(), BTreeMap::new()));
    let open_store = |args: &ReconcileArgs, run_context: &RunContext| {
        let prune = args.prune;
        let prune_secrets = args.prune_secrets;
        let adopt = args.ownership.adopt;
        let mut store =
            args.location.open_store(run_context, Options { mode, prune, prune_secrets, adopt })?;
        let (desired_parameters, secrets) = parsed_document.take();
        store.set_desired(desired_parameters, secrets)?;
        Ok(store)
    };

    command.run(env!("CARGO_PKG_NAME"), out, open_store, |input| {
        let Some(prefix) = prefix else { return Ok(Vec::new()) };
        let parameters =
            input.parse_document_with_limit(MAX_DOCUMENT_BYTES, |text| document::parse(text, prefix))?;
        let objects = parameters.iter().map(|parameter| DesiredObject {
            name: parameter.name.clone(),
            object: Some(parameter.desired_object()),
        });
        let objects = objects.collect();
        let objects_by_name =
            parameters.iter().map(|parameter| (parameter.name.clone(), parameter.desired_object())).collect();
        parsed_document.replace((objects_by_name, document::load_secrets(&parameters, input)?));
        Ok(objects)
    })
}

impl LocationArgs {
    fn open_store(&self, run_context: &RunContext, options: Options) -> cli::Result<Store> {
        Store::open(self.account.client(aws::SSM, run_context)?, self.prefix.clone(), options)
    }
}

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

use aws_change::AdoptArgs;
use aws_options::AccountArgs;
use clap::{Args as Group, Parser, Subcommand};
use cli::{Answer, Duration, Out, RunContext};
use plan_apply::{DesiredObject, ObjectCommand};

use crate::name::Prefix;
use crate::store::{Mode, Options, Store};

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    verb: Job,
}

#[derive(Subcommand)]
enum Job {
    /// Print existing parameters as a document
    Export {
        #[command(flatten)]
        place: Place,
        /// Time limit for the whole run
        #[arg(long, value_name = "TIME", default_value = "5m")]
        timeout: Duration,
    },
    #[command(flatten)]
    Keep(ObjectCommand<Tree>),
}

/// A tree of an account.
#[derive(Clone, Debug, Group)]
struct Place {
    /// Prefix of all parameter names, such as /base/web
    #[arg(long, value_name = "PATH")]
    prefix: Prefix,
    #[command(flatten)]
    account: AccountArgs,
}

/// The tree, and what may be removed there.
#[derive(Clone, Debug, Group)]
struct Tree {
    /// Delete parameters that the document does not name
    #[arg(long)]
    prune: bool,
    /// Delete secrets, too; undo cannot restore them
    #[arg(long, requires = "prune")]
    prune_secrets: bool,
    #[command(flatten)]
    ownership: AdoptArgs,
    #[command(flatten)]
    place: Place,
}

/// No document is longer.
const DOCUMENT_BYTES: u64 = 16 << 20;

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.verb {
        Job::Export { place, timeout } => {
            let store = place.store(&RunContext::with_timeout(**timeout)?, Options::default())?;
            if store.tree().next().is_none() {
                cli::warn(format!("there is no parameter below {}", place.prefix));
            }
            out.write(export::document(&store).as_bytes())?;
            Ok(Answer::Yes)
        }
        Job::Keep(verb) => keep(verb, out),
    }
}

fn keep(verb: &ObjectCommand<Tree>, out: &mut Out) -> cli::Result {
    let prefix = match verb {
        ObjectCommand::Check(job) | ObjectCommand::Plan(job) | ObjectCommand::Apply { args: job, .. } => {
            Some(&job.options().place.prefix)
        }
        ObjectCommand::Undo { .. } => None,
    };
    let mode = match verb {
        ObjectCommand::Check(_) | ObjectCommand::Plan(_) => Mode::Inspect,
        ObjectCommand::Apply { .. } => Mode::Apply,
        ObjectCommand::Undo { .. } => Mode::Undo,
    };
    // The document is read before the service is reached, and says which secrets are compared there.
    let read = RefCell::new((BTreeMap::new(), BTreeMap::new()));
    let open = |tree: &Tree, look: &RunContext| {
        let (prune, prune_secrets, adopt) = (tree.prune, tree.prune_secrets, tree.ownership.adopt);
        let mut store = tree.place.store(look, Options { mode, prune, prune_secrets, adopt })?;
        let (wanted, secrets) = read.take();
        store.compare(wanted, secrets)?;
        Ok(store)
    };
    verb.run(env!("CARGO_PKG_NAME"), out, open, |input| {
        let Some(prefix) = prefix else { return Ok(Vec::new()) };
        let wanted = input.parse_document_with_limit(DOCUMENT_BYTES, |text| document::parse(text, prefix))?;
        let objects =
            wanted.iter().map(|it| DesiredObject { name: it.name.clone(), object: Some(it.object()) });
        let objects = objects.collect();
        let by_name = wanted.iter().map(|it| (it.name.clone(), it.object())).collect();
        read.replace((by_name, document::secrets(&wanted)?));
        Ok(objects)
    })
}

impl Place {
    fn store(&self, look: &RunContext, options: Options) -> cli::Result<Store> {
        Store::open(self.account.client(aws::SSM, look)?, self.prefix.clone(), options)
    }
}

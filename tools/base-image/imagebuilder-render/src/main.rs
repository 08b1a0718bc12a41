//! Creates EC2 Image Builder pipelines from scripts.
//!
//! From one document, it creates the components, recipe, infrastructure, distribution and pipeline.
//!
//! To print the requests for an empty account, without access to AWS:
//!
//! ```console
//! $ cat image.yaml
//! version: 1
//! name: base
//! account: "123456789012"
//! region: us-east-1
//! parent: ssm:/aws/service/debian/release/12/latest/amd64
//! components:
//!   - {name: harden, script: harden.sh}
//! build: {profile: image-builder}
//! schedule: cron(0 4 ? * mon *)
//! $ imagebuilder-render image.yaml | grep -o '"operation":"[^"]*"'
//! "operation":"CreateComponent"
//! "operation":"CreateImageRecipe"
//! "operation":"CreateInfrastructureConfiguration"
//! "operation":"CreateDistributionConfiguration"
//! "operation":"CreateImagePipeline"
//! ```
//!
//! To preview the changes in your account, and apply them:
//!
//! ```sh
//! $ imagebuilder-render plan image.yaml
//! $ imagebuilder-render apply image.yaml
//! ```
//!
//! `check` reports differences between the account and the document. `undo` reverts the last apply.
//!
//! # The document
//! - `name`: name of the recipe, infrastructure, distribution and pipeline
//! - `account`, `region`: where to create them
//! - `parent`: image to start from: `ami-…`, `ssm:PARAMETER`, or an ARN
//! - `components`: a list, in order. Each is an ARN, an `arn` with `parameters`, or a `name` with one of
//!   `script`, `document` or `uri`. `script` is a file that runs on the build machine: with Bash, unless its
//!   `#!` line names another interpreter than a shell. `document` is a component document of your own, `uri`
//!   its place in S3; both take `parameters`, such as `{Version: 1.4}`. `test` is a script that runs on a
//!   machine made from the image. Paths are relative to the document
//! - `disk`: `size`, `type` [default: gp3], `iops` (required for io1 and io2), `throughput` in MiB/s,
//!   `encrypted` [default: true], `kms_key` (an ID, ARN or `alias/NAME`), and `device`, which must be the
//!   parent's root device, or a second disk is added [default: /dev/xvda]
//! - `build`: instance `profile`, `types`, `subnet`, `security_groups`, and the bucket for `logs`
//! - `distribute`: `regions` to copy to, `accounts` that may use the image [default: only this region and
//!   account], and `kms_keys` for the copies, by region. To share an encrypted image, each region needs a
//!   customer managed key that these accounts may use
//! - `schedule`: cron(…) or rate(…) [default: started by hand]
//! - `rebuild`: `always` builds at each scheduled time, `on-updates` only if the parent or a component has a
//!   new version [default: always]
//! - `tags`: for all of them. The tag `bareplane-tags` records them, so that one you remove is removed in AWS
//!
//! Instance types, network, logs, regions, accounts and schedule that the document omits are removed, and so
//! are keys that an earlier document set. Other settings and tags are left alone.
//!
//! # Ownership
//! Without `--adopt`, nothing is changed if one of the names belongs to a `CloudFormation` stack, has a tag such
//! as `ManagedBy=Terraform`, or is a pipeline or configuration that imagebuilder-render did not create. A login
//! for another account or region than the document's is refused.
//!
//! # Versions
//! Changed components and recipes get a new version, and old versions are kept. Names such as
//! `component/harden@3f5a9c1b2d4e` contain a hash of the content.
//!
//! # Undo
//! The journal records account, region and endpoint, and `undo` refuses any other. The account is requested
//! from STS; if that is unreachable, a long-term access key stands in for it. With a journal of an earlier
//! release, `undo` requires that each resource was last modified just before the journal was.
//!
//! # Exit status
//! 0 done, or no differences; 1 differences found, changes pending, or a name is taken; 2 invalid document,
//! argument or credentials, or refused by AWS; 3 AWS is unavailable: try again.

// `document` parses the input into an `Image`, and `desired` turns that into resources that refer to each
// other by name. `request` resolves those references to ARNs. `Store` reads and writes the resources for the
// plan/apply engine.
mod component;
mod desired;
mod disk;
mod document;
mod kind;
mod parameters;
mod request;
mod response;
mod settings;
mod store;

use std::cell::RefCell;
use std::path::Path;
use std::process::ExitCode;

use aws_options::AccountArgs;
use aws_options::AdoptArgs;
use clap::Parser;
use cli::{Answer, Input, Out, RunContext};
use plan_apply::{DesiredObject, ObjectCommand};

use crate::request::AccountRegion;
use crate::store::Store;

#[derive(Parser)]
#[command(args_conflicts_with_subcommands = true)]
struct Args {
    #[command(subcommand)]
    command: Option<ObjectCommand<Options>>,
    /// Document to read; standard input if `-`
    #[arg(value_name = "FILE", default_value = "-")]
    file: Input,
}

#[derive(Clone, Debug, clap::Args)]
struct Options {
    #[command(flatten)]
    ownership: AdoptArgs,
    #[command(flatten)]
    account: AccountArgs,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let Some(command) = &args.command else {
        let (resources, location) = read_document(&args.file)?;
        for request in &request::create_requests(&resources, &location) {
            out.emit(request)?;
        }
        return Ok(Answer::Yes);
    };

    // The input is parsed before the store is opened, because it names the expected account and region.
    let document = RefCell::new(None::<(Vec<DesiredObject>, AccountRegion)>);
    let open_store = |options: &Options, run_context: &RunContext| {
        let (resources, location) = document.take().unzip();
        let mut store = Store::new(options.account.client(aws::IMAGEBUILDER, run_context)?, location);
        store.check_location()?;
        if !options.ownership.adopt {
            store.find_owner(&resources.unwrap_or_default())?;
        }
        Ok(store)
    };

    command.run(env!("CARGO_PKG_NAME"), out, open_store, |input| {
        let (resources, location) = read_document(input)?;
        document.replace(Some((resources.clone(), location)));
        Ok(resources)
    })
}

fn read_document(input: &Input) -> cli::Result<(Vec<DesiredObject>, AccountRegion)> {
    let image = input.parse_document(document::parse)?;
    for (message, hint) in image.warnings() {
        cli::warn_with_hint(message, hint);
    }
    let base_dir = match input {
        Input::File(path) => path.parent().unwrap_or(Path::new("")),
        Input::Stdin => Path::new(""),
    };
    let resources = desired::resources(&image, base_dir)?;
    Ok((resources, AccountRegion { region: image.region, account: image.account }))
}

//! Builds an image with buildah, Docker or BuildKit into an OCI layout or archive.
//!
//! It prints one record with the digest of the image, which is also its digest in a registry. The log
//! of the builder goes to standard error.
//!
//! To build, push and sign an image:
//!
//! ```sh
//! $ img-build --label org.opencontainers.image.revision=$(git rev-parse HEAD) -o oci:build:1 . >image.json
//! $ img-push oci:build:1 registry.lan/team/app:1
//! $ img-sign sign --key cosign.key registry.lan/team/app@$(jq -r .digest image.json)
//! ```
//!
//! A missing secret file is an error before the build starts:
//!
//! ```console
//! $ img-build -o oci:build:1 --secret id=npm,src=nowhere . || echo "status $?"
//! img-build: reading --secret npm: nowhere: no such file or directory
//! status 2
//! ```
//!
//! # Reproducible builds
//! `--source-date-epoch` sets all times in the image, so that equal content has equal digests.
//! `--verify-reproducible` builds twice without a cache. If the results differ, it names the steps and
//! exits with status 1.
//!
//! # Secrets
//! For a secret that must not stay in the image, use `--secret id=NAME,src=FILE`, and
//! `RUN --mount=type=secret,id=NAME` in the build file. Values of `--build-arg` stay in the history of
//! the image.
//!
//! # Base image
//! The image records its base and the base's digest in the annotations `org.opencontainers.image.base.name`
//! and `org.opencontainers.image.base.digest`. With them, base-check finds out when to rebuild.
//! If the builder does not report the digest, it is left out, with a warning.
//!
//! # Registries
//! buildah pulls with the registry options, and with the logins of `buildah login`. It passes the proxy on to
//! the build steps. Without `--proxy` it reads the proxy variables itself, and uses them for private addresses
//! too. It cannot pin a certificate, and mirrors only named registries. The daemons of Docker and BuildKit
//! pull with their own settings, so the options are refused with them.
//!
//! # Interruption
//! On a signal or when `--timeout` is over, the builder is stopped (SIGTERM, some seconds later
//! SIGKILL). The layout never has half an image.
//!
//! # Exit status
//! 0 the image is built; 1 it is not reproducible; 2 invalid arguments, or the build failed: see the
//! log; 3 the builder is missing or does not answer, or the time limit is over.

// `Recipe` turns the options into the command line of the chosen builder, `Builder` runs it in a temporary
// directory, `registries` passes on the registry options, `base` finds the base image, and `output` compares
// builds and writes the image.
mod base;
mod builder;
mod output;
mod recipe;
mod registries;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Instant, SystemTime};

use clap::Parser;
use cli::{Answer, Context, Error, Out};
use oci::ImageLocation;
use process::StopSignal;

use crate::builder::Builder;
use crate::recipe::{Driver, KeyValue, Recipe, Secret};

#[derive(Parser)]
#[command(version)]
struct Args {
    /// Build context: the folder with the files for the build [default: .]
    #[arg(default_value = ".", hide_default_value = true)]
    context: PathBuf,
    /// Build file [default: Containerfile or Dockerfile in the build context]
    #[arg(short, long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Where to save the image: oci:DIR:NAME or oci-archive:FILE:NAME
    #[arg(short, long, value_name = "IMAGE")]
    output: ImageLocation,
    /// Builder to use
    #[arg(long, value_enum, default_value_t)]
    driver: Driver,
    /// Also store the image in the builder under this name
    #[arg(short, long, value_name = "NAME")]
    tag: Vec<String>,
    /// Set a label of the image
    #[arg(long, value_name = "NAME=VALUE")]
    label: Vec<KeyValue>,
    /// Set an ARG of the build file; its value can be read in the image
    #[arg(long, value_name = "NAME=VALUE")]
    build_arg: Vec<KeyValue>,
    /// File that build steps can mount; it is not stored in the image
    #[arg(long, value_name = "id=NAME,src=FILE")]
    secret: Vec<Secret>,
    /// Build stage to stop at [default: the last one]
    #[arg(long, value_name = "STAGE")]
    target: Option<String>,
    /// Time for everything in the image, in seconds since 1970 [default: `SOURCE_DATE_EPOCH` from the environment]
    #[arg(long, value_name = "SECONDS")]
    source_date_epoch: Option<u64>,
    /// Do not use the build cache
    #[arg(long)]
    no_cache: bool,
    /// Build twice without a cache and compare the results
    #[arg(long)]
    verify_reproducible: bool,
    /// Time limit for the whole run
    #[arg(long, value_name = "TIME", default_value = "1h")]
    timeout: cli::Duration,
    /// Further options for the builder
    #[arg(last = true, value_name = "OPTION")]
    more: Vec<String>,
    #[command(flatten)]
    registries: registry_options::RouteArgs,
}

impl Args {
    fn is_cache_disabled(&self) -> bool {
        self.no_cache || self.verify_reproducible
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let started_at = Instant::now();
    let epoch = source_date_epoch(args.source_date_epoch)?;
    for secret in &args.secret {
        secret.check()?;
    }
    for KeyValue { name, .. } in args.build_arg.iter().filter(|pair| pair.looks_secret()) {
        let hint = format!("use --secret id={name},src=FILE instead");
        cli::warn_with_hint(format!("--build-arg {name}: its value stays readable in the image"), hint);
    }
    if args.driver == Driver::Buildkit && !args.tag.is_empty() {
        let reason = "BuildKit keeps no images";
        return Err(Error::invalid("reading --tag", reason).hint("with BuildKit, --output names the image"));
    }
    if args.verify_reproducible && epoch.is_none() {
        let reason = "two builds need the same time";
        let hint = "--source-date-epoch \"$(git log -1 --format=%ct)\"";
        return Err(Error::invalid("reading --verify-reproducible", reason).hint(hint));
    }
    let stop = StopSignal::on_signals().unavailable("waiting for signals")?;
    let recipe = Recipe::new(args, epoch)?;
    if let Some(output) = recipe.output_in_context() {
        let reason = "the previous image is inside the build folder: `COPY .` copies it into the new one";
        cli::warn_with_hint(format!("{output}: {reason}"), format!("add {output} to .dockerignore"));
    }
    let mut builder = Builder::new(&recipe, stop, started_at + *args.timeout)?;
    let first_build = builder.build()?;
    let mut reproducible = None;
    if args.verify_reproducible {
        let differences = output::differences(&first_build, &builder.build()?)?;
        differences.iter().for_each(cli::warn);
        reproducible = Some(differences.is_empty());
    }
    let base = builder.base_image(&first_build)?;
    let image = output::write_image(&first_build, base.as_ref(), &args.output, started_at, reproducible)?;
    out.emit(&image)?;
    Ok(Answer::from(reproducible != Some(false)))
}

/// Returns the timestamp for all times in the image: the option's value, else `SOURCE_DATE_EPOCH`.
fn source_date_epoch(from_option: Option<u64>) -> cli::Result<Option<u64>> {
    let from_env = std::env::var("SOURCE_DATE_EPOCH").ok().filter(|text| !text.is_empty());
    let epoch = match (from_option, from_env) {
        (Some(epoch), _) => epoch,
        (None, Some(text)) => text.trim().parse().invalid("reading $SOURCE_DATE_EPOCH")?,
        (None, None) => return Ok(None),
    };
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    if epoch > now.as_secs() {
        return Err(Error::invalid("reading --source-date-epoch", format!("{epoch} is in the future")));
    }
    Ok(Some(epoch))
}

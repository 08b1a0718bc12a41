//! Builds an image, without privileges if it only copies files.
//!
//! It prints one record with the digest of the image, which is also its digest in a registry. The log
//! of a builder goes to standard error.
//!
//! To build, push and sign an image:
//!
//! ```sh
//! $ img-build --label org.opencontainers.image.revision=$(git rev-parse HEAD) -o registry.lan/team/app:1 . >image.json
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
//! # Without a builder
//! img-build itself builds a file that copies files onto a base and sets metadata, as Docker would. That needs no daemon,
//! root, namespaces or account. It covers `FROM` with `ARG` and stages, `COPY` (with `--from`, `--chown`, `--chmod`,
//! `--link` and `.dockerignore`), `ADD` of local files and of tar files with or without gzip, and all instructions that
//! set metadata. Unlike Docker, it refuses a `COPY` that matches no file, and warns of one that puts several files onto
//! one, or a directory in place of a link. As with buildah, a file of the context loses its set-user-ID bit, and keeps
//! its capabilities; Docker does the opposite.
//!
//! Anything else in a needed stage, such as `RUN`, goes to buildah, and a message names it. So does a build with
//! `--tag` or further options, one whose base is in buildah's store or cannot be pulled, and any pull on a machine
//! whose `registries.conf` or `policy.json` has rules. `--driver builtin` never starts a builder.
//!
//! If the output is in the base's registry, or in that of its mirror, the base's layers are mounted. They are read
//! only for an owner's name, or for a path below a system directory (`/usr`, `/opt`, `/home`, …) or one that the
//! base's configuration or history names. A message lists the other paths, such as `/app`, which the base is assumed
//! not to have. For a layout or an archive nothing is assumed.
//!
//! # Reproducible builds
//! Without a builder, the same input gives the same digest: all times are those of the last Git commit, or 1970.
//! `--source-date-epoch` sets them, also for a builder.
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
//! A name without a registry is one of Docker Hub. buildah pulls with the registry options too, and passes the
//! proxy on to the build steps. Without `--proxy` it reads the proxy variables itself, and uses them for private addresses
//! too. It cannot pin a certificate, and mirrors only named registries. The daemons of Docker and BuildKit
//! pull with their own settings, so with them the options are only for a push.
//!
//! # Interruption
//! On a signal or when `--timeout` is over, the builder is stopped (SIGTERM, some seconds later
//! SIGKILL). The layout never has half an image.
//!
//! # Exit status
//! 0 the image is built; 1 it is not reproducible; 2 invalid arguments, the build failed, or the runner forbids
//! the builder; 3 the builder is missing, it or a registry does not answer, or the time limit is over.

// `builtin` builds without a builder. Otherwise `Recipe` turns the options into the command line of the chosen
// builder, `Builder` runs it, and `registries` passes on the registry options. `output` compares builds and writes
// the image, with its `base`.
mod base;
mod builder;
mod builtin;
mod output;
mod recipe;
mod registries;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Instant, SystemTime};

use clap::Parser;
use cli::{Answer, Context, Error, Out};
use delivery_records::BuiltImage;
use oci::ImageLocation;
use process::StopSignal;

use crate::builder::Builder;
use crate::builtin::Failure;
use crate::output::Build;
use crate::recipe::{Driver, KeyValue, Recipe, Secret};

const MAX_TIMEOUT: std::time::Duration = std::time::Duration::from_hours(24 * 365);

#[derive(Parser)]
#[command(version)]
struct Args {
    /// Build context: the folder with the files for the build [default: .]
    #[arg(default_value = ".", hide_default_value = true)]
    context: PathBuf,
    /// Build file [default: Containerfile or Dockerfile in the build context]
    #[arg(short, long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Where to save the image: oci:DIR:NAME, oci-archive:FILE:NAME or REGISTRY/NAME:TAG
    #[arg(short, long, value_name = "IMAGE")]
    output: ImageLocation,
    /// Builder to use; without this option, only for what img-build cannot build itself [default: buildah]
    #[arg(long, value_enum)]
    driver: Option<Driver>,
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
    /// Further options for the builder
    #[arg(last = true, value_name = "OPTION")]
    more: Vec<String>,
    #[command(flatten)]
    registries: registry_options::RegistryArgs,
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

    if args.driver == Some(Driver::Buildkit) && !args.tag.is_empty() {
        let reason = "BuildKit keeps no images";
        return Err(Error::invalid("reading --tag", reason).hint("with BuildKit, --output names the image"));
    }
    if args.verify_reproducible && epoch.is_none() {
        let reason = "two builds need the same time";
        let hint = "--source-date-epoch \"$(git log -1 --format=%ct)\"";
        return Err(Error::invalid("reading --verify-reproducible", reason).hint(hint));
    }

    let deadline = started_at + (*args.registries.timeout).min(MAX_TIMEOUT);
    let stop = StopSignal::on_signals().and_then(|stop| stop.with_deadline(Some(deadline)));
    let stop = stop.unavailable("waiting for signals")?;
    let recipe = Recipe::new(args, epoch)?;
    if let Some(output) = recipe.output_in_context() {
        let reason = "the previous image is inside the build folder: `COPY .` copies it into the new one";
        cli::warn_with_hint(format!("{output}: {reason}"), format!("add {output} to .dockerignore"));
    }

    let work_dir = output::create_work_dir(args)?;
    let with_builder = || {
        builtin::warn_of_overwrites(&recipe);
        let mut builder = Builder::new(&recipe, &stop, deadline, work_dir.path())?;
        Ok((builder.build()?, args.verify_reproducible.then(|| builder.build()).transpose()?))
    };
    let (first, second) = match args.driver {
        None | Some(Driver::Builtin) => build_or_delegate(&recipe, work_dir.path(), with_builder),
        Some(_) => with_builder(),
    }?;
    let differences = second.map(|second| output::differences(&first.source, &second.source)).transpose()?;
    differences.iter().flatten().for_each(cli::warn);

    let reproducible = differences.map(|differences| differences.is_empty());
    let image = output::write_image(&first, args)?;
    let duration_ms = u64::try_from(started_at.elapsed().as_millis()).unwrap_or(u64::MAX);
    let base = first.base.as_ref().and_then(base::BaseImage::pinned_name);
    out.emit(&BuiltImage { image, duration_ms, reproducible, base })?;
    Ok(Answer::from(reproducible != Some(false)))
}

/// A build, and with `--verify-reproducible` its repetition.
type Builds = (Build, Option<Build>);

/// Builds without a builder. What that cannot do goes to `with_builder`, unless `--driver` forbids it.
fn build_or_delegate(
    recipe: &Recipe,
    work_dir: &Path,
    with_builder: impl FnOnce() -> cli::Result<Builds>,
) -> cli::Result<Builds> {
    let args = recipe.args;
    let may_delegate = recipe.args.driver.is_none();
    let build = || {
        if !args.tag.is_empty() || !args.more.is_empty() {
            return Err(Failure::Unsupported("--tag and the options after -- need a builder".to_owned()));
        }
        builtin::build(recipe, work_dir)
    };

    match build().and_then(|first| Ok((first, args.verify_reproducible.then(build).transpose()?))) {
        Ok(builds) => Ok(builds),
        Err(Failure::Unsupported(reason)) if may_delegate => {
            cli::info(format!("{reason}: starting buildah"));
            with_builder()
        }
        Err(Failure::Unsupported(reason)) => {
            Err(Error::invalid("building without a builder", reason).hint("leave out --driver builtin"))
        }
        // buildah may have the image in its store, or certificates of its own.
        Err(Failure::Pull(error)) if may_delegate && process::requested_reason().is_none() => {
            cli::info(format!("{error}: trying buildah"));
            with_builder().map_err(|_| error)
        }
        Err(Failure::Pull(error) | Failure::Other(error)) => Err(error),
        Err(Failure::NeedsBase) => Err(Error::invalid("building", "the base image was not read")),
    }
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

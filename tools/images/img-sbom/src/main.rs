//! Lists the packages inside an image, each with its location and the layer that added it.
//!
//! Name the image as with `skopeo`: `docker-archive:FILE`, `oci:DIR:NAME`, `oci-archive:FILE` or
//! `docker://REFERENCE`; `tree:DIR` for a root directory; or a path. Nothing is unpacked or run.
//!
//! For each package it prints a record, and at the end a summary:
//!
//! ```console
//! $ img-sbom images/root
//! {"record":"package","purl":"pkg:apk/alpine/musl@1.2.4-r2?arch=x86_64&distro=alpine-3.18.4",[..]
//! {"record":"package","purl":"pkg:npm/lodash@4.17.20",[..]"location":"app/node_modules/lodash/package.json",[..]
//! {"record":"package-list","target":"images/root","digest":null,"distro":"alpine-3.18.4","packages":{"apk":1,"npm":1},"unread":[]}
//! ```
//!
//! To write an SBOM document (the same bytes each time), or to scan the packages:
//!
//! ```sh
//! $ img-sbom --format cyclonedx docker-archive:app.tar >app.cdx.json
//! $ img-sbom app.tar | img-scan --db vuln.db --sbom -
//! ```
//!
//! # What is found
//! - distribution packages: dpkg, apk, rpm (all three databases), also in distroless and chiselled images
//! - Bitnami components
//! - installed packages of Python (also zipped eggs), Node, Ruby, PHP, .NET, R and conda
//! - Java archives of every kind, also nested and inside ZIP files
//! - Node.js, Python, Java, PHP, Ruby, nginx, PostgreSQL and Redis that no package installed, with the type `generic`
//! - modules in Go programs, and in Rust programs built with `cargo auditable`. A Go program without a
//!   version of its own gets the one that was set at link time
//! - packages that only a lock file names, with `"confidence":"low"`: npm, yarn, pnpm, Bun, Poetry, uv,
//!   PDM, Pipenv, pip, Cargo, Go, Gradle, Bundler, Composer, .NET, Julia. A lock file does not count if its
//!   project is installed in the image. A requirement without a version that is not installed gives a warning
//! - Java archives without Maven metadata, guessed by name, manifest and classes, also with
//!   `"confidence":"low"`
//!
//! `unread` in the last record lists package files that could not be read: lock files of other tools,
//! damaged databases, Go programs built without modules, layers that are not stored in the image. Files
//! that could not have named a package only give a warning.
//!
//! A package that is installed twice has two records. `layer` is the layer that brought this version.
//! `owner` is the distribution package that the file belongs to.
//!
//! # Exit status
//! 0 everything was read; 1 some files could not be read: see `unread`; 2 invalid arguments, no such
//! image, a damaged one, or nothing found although the image has a distribution or a package database;
//! 3 a disk or server failed: try again.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use clap::{Parser, ValueEnum};
use cli::{Answer, Context, Error, Out};
use delivery_records::{Package, PackageType};
use oci::{Image, ImageLocation, Platform};
use registry::Registries;
use serde::Serialize;

#[derive(Parser)]
struct Args {
    /// Image to read: an archive, a layout, a root directory, or an image in a registry
    image: ImageLocation,
    /// Platform to read, such as linux/arm64 [default: the only one, or this machine's]
    #[arg(long, value_name = "OS/ARCH")]
    platform: Option<Platform>,
    /// Cache the contents of layers in DIR
    #[arg(long, value_name = "DIR")]
    cache: Option<PathBuf>,
    /// Output format
    #[arg(long, value_enum, value_name = "FORMAT", default_value = "json")]
    format: OutputFormat,
    /// Creation time in the document (RFC 3339) [default: `SOURCE_DATE_EPOCH` from the environment, or none]
    #[arg(long, visible_alias = "at", value_name = "TIME")]
    now: Option<cli::Timestamp>,
    #[command(flatten)]
    registries: registry_options::RegistryArgs,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum OutputFormat {
    /// One JSON object per line
    Json,
    /// A table for people; scripts must not parse it
    Text,
    #[value(help = "CycloneDX 1.6 as JSON")]
    Cyclonedx,
    /// SPDX 2.3 as JSON
    Spdx,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let context = format!("reading {}", args.image);
    let image = open_image(args, &context)?;
    let bom = image_packages::scan_image(&image, &args.image.to_string(), args.cache.as_deref())
        .context(&context)?;
    let created_at = creation_time(args.now)?;
    match args.format {
        OutputFormat::Cyclonedx => out.write(&sbom::cyclonedx(&bom, created_at.as_deref()))?,
        OutputFormat::Spdx => out.write(&sbom::spdx(&bom, created_at.as_deref()))?,
        OutputFormat::Text => {
            for package in &bom.packages {
                out.emit(&Row::from(package))?;
            }
            out.emit(&bom.list)?;
        }
        OutputFormat::Json => {
            for package in &bom.packages {
                out.emit(package)?;
            }
            out.emit(&bom.list)?;
        }
    }

    let unread_messages = bom.list.unread.iter().map(|file| format!("{}: {}", file.location, file.why));
    if bom.packages.is_empty() && !bom.list.unread.is_empty() {
        return Err(Error::invalid_all(context, unread_messages));
    }

    // SBOM documents have no summary record, so report unreadable files as warnings.
    if matches!(args.format, OutputFormat::Cyclonedx | OutputFormat::Spdx) {
        unread_messages.for_each(cli::warn);
    }
    for file in &bom.list.harmless {
        cli::warn(format!("{}: {}", file.location, file.why));
    }
    Ok(Answer::from(bom.list.unread.is_empty()))
}

/// Opens the image. Registry credentials are loaded only for an image in a registry.
fn open_image(args: &Args, context: &str) -> cli::Result<Image> {
    let platform = args.platform.as_ref();
    if registry::parse_reference(&args.image).is_none() {
        return args.image.open_image(platform).context(context);
    }
    let registries = Registries::new(args.registries.access()?).context("reading arguments")?;
    registries
        .image(&args.image, platform)
        .map_err(|error| registry_options::registry_error(context, error.code(), error))
}

/// A row of the `--format text` table.
#[derive(Serialize)]
struct Row<'a> {
    #[serde(rename = "type")]
    kind: PackageType,
    name: &'a str,
    version: &'a str,
    layer: Option<u32>,
    location: &'a str,
}

impl<'a> From<&'a Package> for Row<'a> {
    fn from(package: &'a Package) -> Self {
        Self {
            kind: package.kind,
            name: &package.name,
            version: &package.version,
            layer: package.layer.as_ref().map(|layer| layer.index),
            location: &package.location,
        }
    }
}

/// Returns the document's creation time in whole seconds, from `--now` or `SOURCE_DATE_EPOCH`.
fn creation_time(now: Option<cli::Timestamp>) -> cli::Result<Option<String>> {
    let time = match (now, std::env::var("SOURCE_DATE_EPOCH")) {
        (Some(now), _) => SystemTime::from(now),
        (None, Ok(seconds)) => {
            // A `u32` reaches the year 2106, so every value can be formatted.
            let seconds: u32 = seconds.parse().invalid("reading SOURCE_DATE_EPOCH")?;
            SystemTime::UNIX_EPOCH + Duration::from_secs(seconds.into())
        }
        _ => return Ok(None),
    };
    Ok(Some(format!("{}Z", &cli::rfc3339(time).to_string()[..19])))
}

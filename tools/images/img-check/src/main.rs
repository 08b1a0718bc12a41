//! Checks that an image can start, without running it.
//!
//! It needs no privileges, so a pipeline can refuse an image before it is signed. image-pipeline(1) runs it with
//! `--check` or `--chart`.
//!
//! To check an image against the chart that deploys it:
//!
//! ```sh
//! $ img-check --chart chart oci:build:1
//! ```
//!
//! To see why one cannot start:
//!
//! ```console
//! $ img-check images/app 2>/dev/null | jq -r '"\(.check) \(.status): \(.current)"'
//! entry-point fail: /bin/sh is not in the image
//! ```
//!
//! # Checks
//! - `entry-point`: the program exists, and the user may execute it.
//! - `main-class`: for `java -jar` or `java -cp`, also inside a plain `sh -c`: the user may read the archive, and it has
//!   the class to start.
//! - `java-version`: the image's Java loads that class, those that it uses, and their supertypes. Java 8 also needs a
//!   fraction in `-XX:MaxRAMPercentage`.
//! - `dependencies`: the class path has each class that the main class refers to. If only other classes of the
//!   application lack one, it may be optional: that is a warning, unless the image has no library at all.
//! - `user`: if the chart sets `runAsNonRoot`, the user is a number other than 0, as the kubelet demands.
//! - `port`: the chart declares or probes the application's port. That is the one in the settings of Spring Boot,
//!   Quarkus or Micronaut, or else one of `EXPOSE`.
//!
//! The chart is rendered with `helm template` and its default values. Its first container with a port counts, with its
//! command, user and variables.
//!
//! A warning names what could not be checked: an image without a command, or a port that only the code knows.
//! It cannot know whether the application finds its database or may write its files.
//!
//! # Exit status
//! 0 nothing was found that stops the image; 1 it cannot start, or does not fit the chart; 2 invalid argument, no such
//! image, or a chart that is missing or cannot be rendered; 3 the registry is unavailable.

// `launch` combines the image's configuration with the `chart`'s container. `checks` and `java` test it against the
// `file_system`.
mod chart;
mod checks;
mod file_system;
mod java;
mod launch;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use cli::{Context, Out};
use oci::{ImageLocation, Platform};
use records::Status;
use registry::Registries;

use crate::file_system::FileSystem;
use crate::launch::Launch;

#[derive(Parser)]
struct Args {
    /// Image to check: an archive, a layout, or an image in a registry
    image: ImageLocation,
    /// Directory of the Helm chart that deploys it
    #[arg(long, value_name = "DIR")]
    chart: Option<PathBuf>,
    /// Platform to check, such as linux/arm64 [default: the only one, or this machine's]
    #[arg(long, value_name = "OS/ARCH")]
    platform: Option<Platform>,
    #[command(flatten)]
    registries: registry_options::RegistryArgs,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let target = args.image.to_string();
    let context = format!("reading {}", args.image);
    let source = if registry::parse_reference(&args.image).is_some() {
        let registries = Registries::new(args.registries.access()?).context("reading arguments")?;
        registries
            .source(&args.image)
            .map_err(|error| registry_options::registry_error(&context, error.code(), error))?
    } else {
        args.image.open_source().context(&context)?
    };

    let image = oci::Image::open(&source, args.platform.as_ref()).context(&context)?;
    let manifest =
        image.manifest.as_ref().ok_or_else(|| cli::Error::invalid(&context, "it has no manifest"))?;
    let config = source.read_document(&manifest.config).context(&context)?;
    let container = args.chart.as_deref().map(chart::render).transpose()?;
    let launch = Launch::new(&config, container.as_ref()).invalid(&context)?;
    let files = FileSystem::read(&image).context(&context)?;

    let mut findings = vec![checks::entry_point(&target, &launch, &files)];
    let application = java::check(&target, &launch, &files, &mut findings);
    if let Some(container) = &container {
        findings.push(checks::user(&target, &launch, container));
        findings.push(checks::port(&target, &launch, container, application.as_ref()));
    }
    for finding in findings.iter().filter(|finding| matches!(finding.status, Status::Fail | Status::Warn)) {
        let message = format!("{}: {}", finding.check, finding.current.as_deref().unwrap_or(&finding.why));
        cli::warn_with_hint(message, finding.fix.as_deref().unwrap_or_default());
    }

    out.emit_findings(findings)
}

//! Installs the system of host-image(1) on a machine that has booted it.
//!
//! `plan` shows the real disks and interfaces. `apply` writes the disk of `install.disks`, or the two of a mirror, and
//! reboots. It has succeeded only after a login to the installed system, whose key is then in your `known_hosts`. If it is
//! interrupted, run it again. There is no undo.
//!
//! ```sh
//! $ host-install plan --host w1 platform.yaml
//! $ host-install apply --host w1 platform.yaml
//! $ host-install apply --host w1 --erase S3Z9NB0K123456 platform.yaml
//! ```
//!
//! ```console
//! $ host-install plan --host w1 platform.yaml || echo "status $?"
//! host-install: reading the platform document: w1 has no key install
//! hint: a host to install has install: {macs: [MAC], disks: [SERIAL]}
//! status 2
//! ```
//!
//! # Refusals
//!
//! Nothing is written while there is one of these findings:
//!
//! - `uuid`: the machine does not report the host's `uuid`
//! - `image`: the live system has other network settings than the document, or has not booted with UEFI
//! - `link`: no interface has one of `install.macs`. One without a link is only a warning
//! - `disk`: an entry of `install.disks` is not the serial number or WWN of exactly one local disk of at least 4 GiB
//! - `data`: such a disk has a signature, or other bytes than zeros in one of 33 samples, and `--erase` does not name it. What
//!   an interrupted `apply` has written needs no option
//! - `membership`: with `--erase`, the host is still a node or a member of etcd, or the control planes cannot be asked
//!
//! The disks are identified again just before the first write. All others stay read-only.
//!
//! # The installed system
//!
//! Each disk gets an EFI partition of 512 MiB, and the rest for the root file system, ext4. On two disks both are RAID 1, and
//! each disk has a boot entry. Old data is made unreachable, not overwritten. A host whose installed system answers is left
//! alone; later changes of `install` or `host_image` are reported as a warning, and not applied.
//!
//! # Exit status
//!
//! 0 the host has its system; 1 a plan has changes, or a refusal; 2 the document is invalid; 3 the host does not answer, or a
//! step has failed.

mod guard;
mod steps;
mod survey;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use cli::{Answer, Context, Error, Input, Out};
use host_setup::{Login, Phase, Site, System, membership, settings};
use records::{Action, Change};

use crate::steps::Installer;
use crate::survey::Survey;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Show the machine, and what would be written
    Plan(InstallArgs),
    /// Install, or continue an interrupted run
    Apply(InstallArgs),
}

#[derive(clap::Args)]
struct InstallArgs {
    /// The host's name in the platform document
    #[arg(long, value_name = "NAME")]
    host: String,
    /// Destroy the data on these disks of `install.disks`
    #[arg(long, value_name = "DISK", value_delimiter = ',')]
    erase: Vec<String>,
    /// Time limit for the installation, and for the boot after it
    #[arg(long, value_name = "TIME", default_value = "30m")]
    timeout: cli::Duration,
    /// Read only the host's excerpt of the document, which host-up writes to standard input
    #[arg(long, hide = true)]
    excerpt: bool,
    /// The platform document
    #[arg(value_name = "PLATFORM", default_value = cli::default_platform())]
    file: std::path::PathBuf,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let is_plan = matches!(args.command, Command::Plan(_));
    let (Command::Plan(args) | Command::Apply(args)) = &args.command;
    let platform = if args.excerpt {
        Input::Stdin.parse_document(platform::parse_excerpt)?
    } else {
        Input::File(args.file.clone()).parse_with_secrets(platform::parse)?
    };
    let site = &Site::new(platform, &args.file)?;
    let (host, install) = site.hosts(std::slice::from_ref(&args.host))?[0];
    if let Some(name) = args.erase.iter().find(|name| !install.disks.contains(name)) {
        return Err(Error::invalid(
            "reading --erase",
            format!("{name} is not in install.disks of {}", host.name),
        ));
    }

    let settings_sha256 = &settings::digest(&settings::render(site, host, install)?);
    let image = site.image(host)?;
    let _lock = (image.is_some() && !is_plan)
        .then(|| files::Lock::acquire(&site.path(host, "lock")))
        .transpose()
        .context("waiting for another installation")?;
    let live = Login::new(site, host, System::Live)?;
    let installed = Login::new(site, host, System::Installed)?;

    let earlier = site.installation(host)?;
    let installer = Installer { site, host, live, installed, timeout: *args.timeout };
    let survey = if image.is_some() { Survey::of_live_system(&installer.live)? } else { None };
    let change = |target: String| Change {
        target,
        path: None,
        action: Action::Update,
        before_sha256: None,
        after_sha256: None,
        diff: None,
    };

    // Resume an earlier run that has written the disks, but not booted from them. If the live system is still running,
    // it must show that run's partition tables, and `--erase` asks for a new installation instead.
    let is_written = |installation: &&host_setup::Installation| {
        installation.phase == Phase::Written
            && survey.as_ref().is_none_or(|survey| {
                host.has_uuid(&survey.uuid) && survey.has_tables(&installation.table_ids)
            })
    };
    if let Some(installation) = earlier.as_ref().filter(is_written)
        && (survey.is_none() || args.erase.is_empty())
    {
        out.emit(&change(format!("{}/boot", host.name)))?;
        return if is_plan {
            Ok(Answer::No)
        } else {
            installer.boot(installation.clone(), survey.as_ref(), out)
        };
    }

    // Without a live system nothing can be written, and only an installed system can be checked.
    let Some((survey, image)) = survey.zip(image) else {
        let silent = || {
            Error::unavailable(
                format!("asking {}", host.name),
                "neither its live system nor an installed one accepts the login",
            )
            .hint("boot the image of host-image; -v shows the reasons")
        };
        let system = survey::installed_system(&installer.installed)?.ok_or_else(silent)?;
        return out.emit_findings(guard::check_installed(host, &system, settings_sha256));
    };

    out.emit(&survey.to_record(&host.name))?;
    let own_tables =
        earlier.filter(|earlier| earlier.phase == Phase::Writing).map_or_default(|earlier| earlier.table_ids);
    let (disks, mut findings) = guard::check(
        &guard::Request { host, install, settings_sha256, erase: &args.erase, own_tables: &own_tables },
        &survey,
    );
    if !args.erase.is_empty() {
        findings.extend(membership::check(site, host)?);
    }

    if out.emit_findings(findings)? != Answer::Yes {
        return Ok(Answer::No);
    }
    for disk in &install.disks {
        out.emit(&change(format!("{}/disk/{disk}", host.name)))?;
    }
    if is_plan {
        return Ok(Answer::No);
    }

    let installation = installer.write(&survey, &disks, &image, out)?;
    installer.boot(installation, Some(&survey), out)
}

//! Takes the hosts that have `install` from switched off to a hardened system, side by side.
//!
//! It runs host-image(1), bmc-control(1) and host-install(1), and cluster-up(1) then needs no other preparation. A host whose
//! installed system accepts the login is left alone. If the run is interrupted, or one host fails, run it again.
//!
//! ```sh
//! $ host-up plan platform.yaml
//! $ sudo host-up apply platform.yaml
//! $ host-up apply --host w1 --reboot w1 --erase S3Z9NB0K123456 platform.yaml
//! ```
//!
//! ```console
//! $ host-up plan platform.yaml || echo "status $?"
//! host-up: reading the platform document: no host has the key install
//! hint: a host to install has install: {macs: [MAC], disks: [SERIAL]}
//! status 2
//! ```
//!
//! A plan boots nothing, so it shows the disks only of the hosts that run their live system already. An apply without
//! `install.disks` gets that far, shows the disks, and stops.
//!
//! Without a BMC of the kind redfish, or without `host_image.url`, it prints the file to attach, and waits for you to boot it.
//! A server that is on is booted only if `--reboot` names it, and never while it is a node, a member of etcd, or holds a
//! virtual address. A disk with data is written only if `--erase` names it.
//!
//! # Exit status
//!
//! 0 all hosts have their system; 1 a plan has changes, or a refusal; 2 the document is invalid; 3 a host or BMC does not
//! answer, or a step has failed. The highest of all hosts counts.

// `actions` decides what a host needs. `flow` observes the hosts, and previews or performs those actions. `report`
// collects the output of the hosts' threads.
mod actions;
mod flow;
mod report;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use cli::{Answer, Error, Out};
use host_setup::Site;
use platform::install::Install;
use platform::{Excerpts, Host};

use crate::flow::{Flow, Mode, State};
use crate::report::{Report, in_batches, side_by_side};

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Show what would be done
    Plan(UpArgs),
    /// Install the hosts, or continue an interrupted run
    Apply(UpArgs),
}

#[derive(clap::Args)]
struct UpArgs {
    /// Only these hosts [default: all that have `install`]
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    host: Vec<String>,
    /// Boot these hosts although they are on
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    reboot: Vec<String>,
    /// Destroy the data on these disks of `install.disks`
    #[arg(long, value_name = "DISK", value_delimiter = ',')]
    erase: Vec<String>,
    /// Time limit for each boot, and for the installation
    #[arg(long, value_name = "TIME", default_value = "30m")]
    timeout: cli::Duration,
    /// The platform document
    #[arg(value_name = "PLATFORM", default_value = cli::default_platform())]
    file: std::path::PathBuf,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let (mode, args) = match &args.command {
        Command::Plan(args) => (Mode::Plan, args),
        Command::Apply(args) => (Mode::Apply, args),
    };

    let platform = cli::Input::File(args.file.clone()).parse_with_secrets(platform::parse)?;
    let site = &Site::new(platform, &args.file)?;
    let hosts = site.hosts(&args.host)?;
    let image_settings = site.image_settings()?;
    check_names(args, &hosts)?;

    // Each host has a process with its pipes, and all run at once.
    process::raise_open_file_limit();

    let excerpts = Excerpts::new(&site.platform);
    let flow = Flow { site, excerpts, args, mode, images_url: image_settings.url.as_deref() };
    let mut total = Report::default();
    let pending = side_by_side(hosts, &mut total, out, |(host, _), report| {
        let state = flow.observe(host, report)?;
        Ok(state.map(|state| (host, state)))
    })?;

    let unbooted = pending.iter().filter(|(_, state)| *state == State::Unbooted);
    let unbooted: Vec<&Host> = unbooted.map(|(host, _)| *host).collect();
    if !unbooted.is_empty() {
        let mut report = Report::default();
        let progress = flow.prepare_images(&unbooted, &mut report)?;
        total.print(&report, out)?;
        if progress.is_break() {
            return Ok(Answer::ChildStatus(total.status));
        }
    }

    // No host is written before all have booted, so that each can tell that the control planes have no cluster.
    let booted = in_batches(&pending, mode.batch_size(), &mut total, out, |(host, state), report| {
        if state == State::Unbooted && flow.boot(host, report)?.is_break() {
            return Ok(None);
        }
        Ok(Some(host))
    })?;

    in_batches(&booted, mode.batch_size(), &mut total, out, |host, report| {
        flow.install(host, report).map(Some)
    })?;
    Ok(Answer::ChildStatus(total.status))
}

/// Fails unless each name of `--reboot` and `--erase` belongs to exactly one of the hosts.
fn check_names(args: &UpArgs, hosts: &[(&Host, &Install)]) -> cli::Result<()> {
    let invalid = |name: &str| {
        let reason = format!("{name} does not belong to exactly one of the hosts to install");
        Error::invalid("reading arguments", reason)
    };

    for name in &args.reboot {
        if hosts.iter().all(|(host, _)| host.name != *name) {
            return Err(invalid(name));
        }
    }

    for disk in &args.erase {
        let owners = hosts.iter().filter(|(_, install)| install.disks.contains(disk));
        if owners.count() != 1 {
            return Err(invalid(disk));
        }
    }
    Ok(())
}

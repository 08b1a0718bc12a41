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

mod steps;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use cli::{Answer, Error, Out};
use host_setup::Site;

use crate::steps::{Flow, Report, State};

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

/// Runs a step for all hosts at once, and prints what each has reported. Returns the results of those that go on.
fn side_by_side<T: Send, R: Send>(
    hosts: Vec<T>,
    all: &mut Report,
    out: &mut Out,
    step: impl Fn(T, &mut Report) -> cli::Result<Option<R>> + Sync,
) -> cli::Result<Vec<R>> {
    std::thread::scope(|scope| {
        let run = |host| {
            let step = &step;
            let mut report = Report::default();
            scope.spawn(move || (step(host, &mut report).unwrap_or_else(|error| report.fail(&error)), report))
        };
        let mut results = Vec::new();
        for thread in hosts.into_iter().map(run).collect::<Vec<_>>() {
            let (result, report) = thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            all.print(&report, out)?;
            results.extend(result);
        }
        Ok(results)
    })
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let is_plan = matches!(args.command, Command::Plan(_));
    let (Command::Plan(args) | Command::Apply(args)) = &args.command;
    let platform = cli::Input::File(args.file.clone()).parse_with_secrets(platform::parse)?;
    let site = &Site::new(platform, &args.file)?;
    let hosts = site.hosts(&args.host)?;
    site.image_settings()?;

    let unknown_host = args.reboot.iter().find(|name| hosts.iter().all(|(host, _)| host.name != **name));
    let ambiguous_disk = args
        .erase
        .iter()
        .find(|name| hosts.iter().filter(|(_, install)| install.disks.contains(name)).count() != 1);
    if let Some(name) = unknown_host.or(ambiguous_disk) {
        return Err(Error::invalid(
            "reading arguments",
            format!("{name} does not belong to exactly one of the hosts to install"),
        ));
    }

    let flow = Flow { site, args, is_plan };
    let mut all = Report::default();
    let pending = side_by_side(hosts, &mut all, out, |(host, _), report| {
        Ok(flow.observe(host, report)?.map(|state| (host, state)))
    })?;
    let to_boot: Vec<_> =
        pending.iter().filter(|(_, state)| *state == State::Unbooted).map(|(host, _)| &*host.name).collect();
    if is_plan && !to_boot.is_empty() {
        // An apply gets this from host-image.
        host_setup::network::check(site, to_boot.iter().filter_map(|name| site.platform.host(name)))?;
    }

    if !is_plan && !to_boot.is_empty() {
        cli::info(format!("preparing the images of {}", to_boot.join(", ")));
        let mut report = Report::default();
        let is_built = report.run(&flow.command("host-image", &[], &to_boot.join(",")))?;
        all.print(&report, out)?;
        if !is_built {
            return Ok(Answer::ChildStatus(all.status));
        }
    }

    // No host is written before all have booted, so that each can tell that the control planes have no cluster.
    let booted = side_by_side(pending, &mut all, out, |(host, state), report| {
        Ok((state != State::Unbooted || flow.boot(host, report)?).then_some(host))
    })?;
    side_by_side(booted, &mut all, out, |host, report| flow.install(host, report).map(Some))?;
    Ok(Answer::ChildStatus(all.status))
}

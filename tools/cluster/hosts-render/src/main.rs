//! Keeps the managed block of /etc/hosts.
//!
//! The block has a line for each host of the platform, and one for the API if
//! `network.api_name` is set. With `network.domain`, the full name comes first, so
//! that `hostname -f` prints it. Two markers with the cluster's name enclose the
//! block. Lines outside it are never changed. `render` prints only the block.
//!
//! To check and update the file of an image:
//!
//! ```console
//! $ mkdir -p image/etc && printf '127.0.0.1 localhost\n127.0.1.1 w1\n' > image/etc/hosts
//! $ hosts-render check --root image --host w1 platform.yaml || echo not as it should be
//! {"record":"finding","tool":"hosts-render","target":"w1","check":"hosts-block","status":"fail",[..]
//! {"record":"finding","tool":"hosts-render","target":"w1","check":"hosts-loopback","status":"warn",[..]"line":2,"current":"127.0.1.1 w1",[..]
//! {"record":"finding","tool":"hosts-render","target":"w1","check":"hosts-localhost","status":"pass",[..]
//! not as it should be
//! $ hosts-render apply --root image --host w1 platform.yaml
//! {"record":"change","target":"w1","path":"/etc/hosts","action":"update",[..]
//! $ cat image/etc/hosts
//! 127.0.0.1 localhost
//! 127.0.1.1 w1
//! # BEGIN bareplane lab
//! 10.77.0.11 lb1
//! 10.77.0.12 lb2
//! 10.77.0.21 cp1
//! 10.77.0.22 cp2
//! 10.77.0.23 cp3
//! 10.77.0.31 w1
//! 10.77.0.32 w2
//! # END bareplane lab
//! $ hosts-render apply --root image --host w1 platform.yaml && echo nothing left to do
//! nothing left to do
//! ```
//!
//! To update all nodes of a cluster:
//!
//! ```sh
//! $ inventory nodes platform.yaml | ssh-fan run --stdin platform.yaml --records -- hosts-render apply --host {name}
//! ```
//!
//! # Checks
//!
//! - hosts-marks: a marker of the block is missing, misplaced or duplicated; `plan`
//!   and `apply` then refuse to run
//! - hosts-block: the block does not match the platform document
//! - hosts-conflict: a line outside the block gives a platform name another address; only a
//!   warning for the running host's own name with another of its addresses
//! - hosts-renamed: a block with another cluster name lists this cluster's control plane
//! - hosts-loopback: the host's own name points to 127.*, as Debian's installer
//!   sets it; programs that look up their own address then get that one
//! - hosts-duplicate: a line outside the block repeats the block or another line
//! - hosts-case: a platform name has capital letters; Kubernetes uses only lower
//!   case
//! - hosts-localhost: localhost is missing, or is another machine
//! - hosts-cloud-init: cloud-init rewrites the file at every boot. A drop-in turns that off.
//!   If the instance's data turns it on, as on Proxmox, cloud-init's template gets the block
//!
//! `apply` fixes hosts-block and hosts-cloud-init. It reports the other failures with
//! status 1; change those lines yourself.
//! If the file is missing or empty, `apply` also adds lines for localhost.
//!
//! # Files
//!
//! `/etc/hosts`, `/etc/cloud/cloud.cfg.d/99-zz-hosts-render.cfg` and
//! `/etc/cloud/templates/hosts.FAMILY.tmpl`. Journals are
//! in `/var/lib/bareplane/undo/hosts-render`.
//!
//! # Exit status
//!
//! 0 no problems found (warnings are allowed), or done; 1 findings, changes
//! pending, or `undo` refused because the file was changed since or on another
//! host; 2 invalid
//! arguments or document, or damaged markers; 3 another run is active, or a file
//! cannot be read or written: try again.
//!
//! # Notes
//!
//! Links are followed. Owner, mode and line endings (LF or CRLF) are kept.

// `checks` and `cloud_init` compare the host with the platform document, and return a report
// of findings and desired files. The `plan_apply` crate prints, applies or undoes that report.
mod checks;
mod cloud_init;

use std::net::UdpSocket;
use std::process::ExitCode;

use clap::{Args as Group, Parser, Subcommand};
use cli::{Answer, Context, Error, Input, Out};
use file_transaction::{FileTree, InspectionReport};
use node::Machine;
use plan_apply::{FileUndoArgs, KeepArgs, RootArgs};
use platform::Platform;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print the block
    Render {
        /// The platform document; standard input if `-`
        #[arg(default_value = "-")]
        file: Input,
    },
    /// Check the file against the platform document
    Check(TargetArgs),
    /// Show what would change
    Plan(TargetArgs),
    /// Apply the changes
    Apply {
        #[command(flatten)]
        options: TargetArgs,
        #[command(flatten)]
        keep: KeepArgs,
    },
    /// Undo an apply
    Undo(FileUndoArgs),
}

#[derive(Group)]
struct TargetArgs {
    #[command(flatten)]
    target: RootArgs,
    /// The platform document; standard input if `-`
    #[arg(default_value = "-")]
    file: Input,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Render { file } => render(&file.parse_document(platform::parse)?, out),
        Command::Check(options) => {
            let inspection = options.inspect(&options.platform()?, None)?;
            plan_apply::check(&inspection.tree, &inspection.report, out)
        }
        Command::Plan(options) => {
            let inspection = options.inspect(&options.platform()?, None)?.require_valid_markers()?;
            plan_apply::plan_report(&inspection.tree, &inspection.report, out)
        }
        Command::Apply { options, keep } => {
            let platform = options.platform()?;
            let _lock = options.target.lock_node()?;
            let inspection = options.inspect(&platform, Some(out))?.require_valid_markers()?;
            plan_apply::apply(&inspection.tree, &inspection.report.desired_entries, keep.keep, out)?;
            plan_apply::verify(&inspection.report, &options.inspect(&platform, None)?.report, out)
        }
        Command::Undo(undo) => {
            let _lock = undo.root_args.lock_node()?;
            undo.run(checks::TOOL, out)
        }
    }
}

fn render(platform: &Platform, out: &mut Out) -> cli::Result {
    let block = conf::hosts::render_block(&platform.cluster.name, &checks::block_lines(platform), "\n");
    out.write(block.as_bytes())?;
    Ok(Answer::Yes)
}

/// The findings and desired files for a host, with the file tree to apply them to.
struct Inspection {
    tree: FileTree,
    report: InspectionReport,
}

impl TargetArgs {
    fn platform(&self) -> cli::Result<Platform> {
        self.file.parse_document(platform::parse)
    }

    /// Inspects the host. With `recover`, as in `apply`, first cleans up after a killed run.
    fn inspect(&self, platform: &Platform, recover: Option<&mut Out>) -> cli::Result<Inspection> {
        let host = self.target.find_host(platform)?;
        let tree = self.target.tree(checks::TOOL, &host.name)?;
        if let Some(out) = recover {
            plan_apply::recover(&tree, out)?;
        }
        // A socket can be bound only to an address of this host.
        let is_local: checks::AddressTest =
            if self.target.is_live() { |address| UdpSocket::bind((address, 0)).is_ok() } else { |_| false };
        let report = checks::inspect(&Machine::tree(&self.target.root), platform, host, is_local);
        Ok(Inspection { tree, report: report.context("looking at the machine")? })
    }
}

impl Inspection {
    /// Fails if the block markers are damaged.
    fn require_valid_markers(self) -> cli::Result<Self> {
        let errors: Vec<_> = checks::marker_errors(&self.report).collect();
        if errors.is_empty() {
            return Ok(self);
        }
        let context = format!("reading {}", checks::HOSTS_FILE);
        Err(Error::invalid_all(context, errors)
            .hint("repair the markers, or delete them and the lines between"))
    }
}

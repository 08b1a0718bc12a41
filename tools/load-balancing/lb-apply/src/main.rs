//! Installs load balancer configurations safely, with undo.
//!
//! It reads `file` records, as `lb-render --json` prints them, and installs the
//! files of this node. First, `haproxy -c` and `keepalived -t` must accept the new
//! files. Then `apply` replaces the files, reloads the daemons, and checks that the
//! service still works. If it does not, `apply` restores the old files and reloads
//! again.
//!
//! To see the changes, apply them, and undo them:
//!
//! ```console
//! $ lb-apply plan --root . < lb1-files.ndjson; echo "status $?"
//! {"record":"change","target":"lb1","path":"/etc/sysctl.d/90-lb.conf","action":"create","before_sha256":null,"after_sha256":"[..]","diff":"[..]"}
//! status 1
//! $ lb-apply apply --root . < lb1-files.ndjson | grep -c '"ok":true'
//! 5
//! $ lb-apply apply --root . < lb1-files.ndjson; echo "status $?"
//! status 0
//! $ lb-apply undo --root . > undone.ndjson; echo "status $?"
//! status 0
//! ```
//!
//! On a balancer, with an automatic rollback in case the change cuts you off:
//!
//! ```sh
//! $ lb-render platform.yaml --node lb1 --json | lb-apply apply \
//!     --haproxy-master /run/haproxy-master.sock --keepalived-pid /run/keepalived.pid \
//!     --verify-url https://10.0.0.100:6443/readyz --cacert ca.crt --min-up 2 --confirm-within 60s
//! $ lb-apply confirm
//! ```
//!
//! # Files
//!
//! Files named `haproxy.cfg` and `keepalived.conf` belong to these daemons. Other
//! files are installed without a reload. Existing files keep their owner.
//!
//! Journals are in `/var/lib/bareplane/undo/lb-apply/N`, readable only by their
//! owner. If two balancers share a file system, give each its own `--journal`.
//!
//! # Checks
//!
//! - stale-file: a complete render no longer has a file of an earlier one, as after a
//!   change to `--static-pod`. `apply` installs the others; `--prune` removes it
//! - other-node: an installed file was rendered for another node; `apply` changes
//!   nothing without `--force`
//! - unfinished-change, unconfirmed (`plan`): a run was interrupted, or its change
//!   awaits confirmation
//!
//! # Steps
//!
//! Each step prints a record when it ends: lock, recover (undoes an earlier run
//! that was killed), reach (the daemons answer), stage, validate, diff, guard,
//! install, reload, verify, rollback.
//!
//! haproxy is reloaded through its master socket, and must then have a new worker
//! and no failed reload. keepalived is reloaded with SIGHUP, only if `keepalived
//! -t` accepts the file. Even if no file changes, `apply` reloads after an interrupted
//! run, and if haproxy's worker is older than its file.
//!
//! # `SELinux`
//!
//! The policy of Fedora and RHEL keeps haproxy from the API's port, and keepalived from
//! its track file. `--selinux` turns `haproxy_connect_any` on, and installs the module
//! bareplane-lb: it lets haproxy read /etc/kubernetes, and makes keepalived's domain
//! permissive. The host stays enforcing, and `undo` reverts both. On other hosts the
//! option does nothing.
//!
//! # Confirming
//!
//! With `--confirm-within`, the change is undone unless you run `lb-apply confirm`
//! in time, counted from the end of the verification. A separate process, `lb-apply
//! guard`, does this even if your terminal is closed. If that process is asked to
//! end, it undoes the change at once; if it is killed, the next `lb-apply` does.
//! Its log is `guard.log`, beside the journal.
//!
//! # Exit status
//!
//! 0 applied, or nothing to change; 1 findings, changes pending (`plan`), or one of the cases
//! below; 2 invalid arguments or input, or files that do not validate (`validate`):
//! nothing was changed; 3 another run is active (`locked`), an earlier change is
//! not confirmed yet (`unconfirmed`), or a daemon does not answer (`unreachable`):
//! nothing was changed, try again.
//!
//! Status 1 also means, by the `error` of the last step:
//!
//! - `rolled-back`: the old files are restored and work
//! - `rollback-failed`: the old files could not be restored, or do not work either
//! - `changed-since`: `undo` refused, because a file was changed since
//! - `other-target`: `undo` refused, because the journal is from another host
//! - `verify`: the service does not work after `undo`
//!
//! `confirm` returns 1 if no change is waiting.
//!
//! # Notes
//!
//! If the input ends early between two records, this cannot be detected. Use `set
//! -o pipefail`.
//!
//! A new balancer also needs the cluster's CA file before the first `apply`, and its
//! units enabled afterwards: see "Two balancers for a new cluster" in bareplane-recipes(7).
//!
//! `--root` installs into another directory. The files are still validated by this
//! machine's daemons, with its interfaces and certificates.

// `input` reads a `FileSet` from `file` records. `apply` validates the changed files (`validate`) and
// installs them through a `Job`, which holds the lock and the undo journal. `Service` reloads and verifies
// the daemons; if that fails, the `Job` rolls back. `guard` implements `--confirm-within`.
mod apply;
mod deadline;
mod guard;
mod input;
mod job;
mod pending;
mod rendered;
mod selinux;
mod service;
mod undo;
mod validate;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::rc::Rc;

use clap::{Args, Parser, Subcommand};
use cli::{Answer, Context, Input};
use file_transaction::{DesiredEntry, FileTree, TreeWriter};
use process::StopSignal;

#[derive(Parser)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Show what would change
    Plan {
        #[command(flatten)]
        input: InputArgs,
        #[command(flatten)]
        location: LocationArgs,
    },
    /// Install the files, reload and verify; restore the old files if that fails
    Apply(ApplyArgs),
    /// Undo the last apply, or the one with this number
    Undo {
        /// Number of the journal
        id: Option<u64>,
        /// Require a journal of this node [default: one of this machine]
        #[arg(long, value_name = "NAME")]
        node: Option<String>,
        #[command(flatten)]
        location: LocationArgs,
        #[command(flatten)]
        service: service::Service,
    },
    /// Confirm a change, so that it is kept
    Confirm {
        #[command(flatten)]
        location: LocationArgs,
        /// Keep the undo journals of the last N changes
        #[arg(long, value_name = "N", default_value_t = 5)]
        keep: usize,
    },
    /// Undo a change unless it is confirmed (started by apply)
    #[command(hide = true)]
    Guard {
        /// Number of the journal
        id: u64,
        /// How long to wait for the confirmation
        #[arg(long, value_name = "TIME")]
        confirm_within: cli::Duration,
        #[command(flatten)]
        location: LocationArgs,
        #[command(flatten)]
        service: service::Service,
    },
}

#[derive(Args)]
struct ApplyArgs {
    #[command(flatten)]
    input: InputArgs,
    #[command(flatten)]
    location: LocationArgs,
    #[command(flatten)]
    service: service::Service,
    /// Keep the undo journals of the last N changes
    #[arg(long, value_name = "N", default_value_t = 5)]
    keep: usize,
    /// Undo the change unless you run `lb-apply confirm` within TIME
    #[arg(long, value_name = "TIME")]
    confirm_within: Option<cli::Duration>,
}

#[derive(Args)]
struct InputArgs {
    /// File records to read, `-` for standard input
    #[arg(default_value = "-", value_name = "FILE")]
    input: Input,
    /// Install the files of this node
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// Remove the files of an earlier render that this one does not have
    #[arg(long)]
    prune: bool,
    /// Replace files that were rendered for another node
    #[arg(long)]
    force: bool,
    #[arg(long, conflicts_with = "root", help = "Let haproxy and keepalived work under SELinux")]
    selinux: bool,
}

impl InputArgs {
    /// Returns the settings of the running host that are changed with the files.
    fn settings(&self, location: &LocationArgs) -> Vec<DesiredEntry> {
        if self.selinux {
            return selinux::settings();
        }
        if location.root == Path::new("/") {
            selinux::warn_if_confined();
        }
        Vec::new()
    }
}

/// Locations of the root directory, the undo journals and the lock file.
#[derive(Args, Clone)]
struct LocationArgs {
    /// Use DIR as the root directory
    #[arg(long, value_name = "DIR", default_value = "/")]
    root: PathBuf,
    /// Keep undo journals in DIR, inside the root directory
    #[arg(long, value_name = "DIR", default_value = "/var/lib/bareplane/undo/lb-apply")]
    journal: PathBuf,
    /// Lock file to use instead of the one beside the journals
    #[arg(long, value_name = "FILE")]
    lock: Option<PathBuf>,
}

impl LocationArgs {
    fn tree(&self, node: &str) -> cli::Result<FileTree> {
        let root = self.root.canonicalize().context(format!("opening {}", self.root.display()))?;
        let is_live = root == Path::new("/");
        let tree = FileTree::new(root, "lb-apply", node).with_journal_dir(&self.journal);
        Ok(if is_live { tree.with_live_settings(Rc::new(selinux::Policy)) } else { tree })
    }

    fn open(&self, tree: &FileTree) -> file_transaction::Result<TreeWriter> {
        match &self.lock {
            Some(lock) => tree.open_with_lock(lock),
            None => tree.open(),
        }
    }

    /// Returns these options as command-line arguments for the guard process.
    fn to_args(&self) -> Vec<OsString> {
        let mut args = vec!["--root".into(), self.root.clone().into(), "--journal".into()];
        args.push(self.journal.clone().into());
        args.extend(self.lock.iter().flat_map(|lock| ["--lock".into(), lock.clone().into()]));
        args
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Cli, out: &mut cli::Out) -> cli::Result {
    let stop = StopSignal::on_signals().unavailable("catching signals")?;
    match &args.command {
        Command::Plan { input, location } => plan(input, location, out),
        Command::Apply(args) => apply::run(args, &stop, out),
        Command::Undo { id, node, location, service } => {
            undo::run(*id, node.as_deref(), location, service, &stop, out)
        }
        Command::Confirm { location, keep } => guard::confirm(location, *keep, out),
        Command::Guard { id, confirm_within, location, service } => {
            guard::watch(*id, **confirm_within, location, service, &stop, out)
        }
    }
}

fn plan(input_args: &InputArgs, location: &LocationArgs, out: &mut cli::Out) -> cli::Result {
    let mut file_set = input::read_file_set(&input_args.input, input_args.node.as_deref())?;
    let tree = location.tree(&file_set.node)?;
    let mut findings =
        if input_args.force { Vec::new() } else { rendered::other_node_findings(&tree, &file_set)? };
    findings.extend(rendered::find_stale_files(&tree, &mut file_set, input_args.prune)?);
    findings.extend(pending::findings(&tree, location)?);
    file_set.files.extend(input_args.settings(location));
    let plan_answer = plan_apply::plan(&tree, &file_set.files, out)?;
    Ok(if out.emit_findings(findings)? == Answer::Yes { plan_answer } else { Answer::No })
}

//! Checks or fixes containerd's configuration for Kubernetes.
//!
//! The names of containerd's settings depend on the version of its configuration
//! file, and containerd ignores wrong names without a warning. This command uses
//! the names that the installed version reads. It edits the file in place and keeps
//! comments and order. If there is no file, it creates a minimal one.
//!
//! To check and fix the file of an image:
//!
//! ```console
//! $ mkdir -p image/etc/containerd && printf 'disabled_plugins = ["cri"]\n' > image/etc/containerd/config.toml
//! $ runtime-config check --root image --host w1 platform.yaml > findings || grep -c '"status":"fail"' findings
//! 4
//! $ runtime-config apply --root image --host w1 platform.yaml
//! {"record":"change","target":"w1","path":"/etc/containerd/config.toml","action":"update",[..]
//! $ cat image/etc/containerd/config.toml
//! version = 4
//! disabled_plugins = []
//!
//! [plugins."io.containerd.cri.v1.runtime".containerd.runtimes.runc]
//! runtime_type = "io.containerd.runc.v2"
//!
//! [plugins."io.containerd.cri.v1.runtime".containerd.runtimes.runc.options]
//! SystemdCgroup = true
//!
//! [plugins."io.containerd.cri.v1.images".pinned_images]
//! sandbox = "registry.k8s.io/pause:3.10.2"
//! $ runtime-config apply --root image --host w1 platform.yaml && echo nothing left to do
//! nothing left to do
//! ```
//!
//! # Which containerd
//!
//! The version is taken from the first of these that is known:
//! `--containerd-version`, `containerd --version` (on the running machine), the
//! installed dpkg package, `cluster.runtime.containerd` in the platform document.
//!
//! containerd 1.x reads file version 2, containerd 2.0 to 2.2 versions 2 and 3, and
//! containerd 2.3 and newer versions 2 to 4. A file keeps its version.
//!
//! # Checks
//!
//! - release: Kubernetes supports this containerd version, and it is the platform's
//! - toml: the file is valid TOML
//! - version: the file has a version that this containerd reads
//! - cri-enabled: the CRI plugin is not in `disabled_plugins`
//! - plugin-name: plugins have their full names; otherwise containerd does not
//!   start
//! - runtime-type, systemd-cgroup, systemd-cgroup-old: runc and similar runtimes
//!   use systemd for cgroups
//! - sandbox-image: the pause image is `cluster.runtime.pause`, or kubeadm's
//! - cni-bin: CNI plugins are expected in /opt/cni/bin
//! - registry: `config_path` is not combined with the older `mirrors`, or in 1.x with
//!   `configs.*.tls`
//! - section-ignored: no section has a name from another file version
//! - import: an imported file does not override these settings; in containerd 1.x,
//!   its section replaces the whole section of config.toml
//! - verified (with `--verify`): `containerd config dump` confirms the new
//!   settings; if not, `apply` refuses
//! - restart: on the running machine, containerd has not failed, and was started after
//!   the last change of its files
//!
//! `plan` and `apply` report the failures that `apply` cannot fix, with status 1.
//!
//! # Files
//!
//! `/etc/containerd/config.toml` and the files it imports. Journals are in
//! `/var/lib/bareplane/undo/runtime-config`.
//!
//! # Exit status
//!
//! 0 no problems found (warnings are allowed), or done; 1 findings, changes
//! pending, settings not confirmed (`--verify`), or `undo` refused because the file
//! was changed since or on another host; 2 invalid arguments or document, or a file that cannot be
//! edited (invalid TOML, or sections of version 1); 3 another run is active, or a
//! file cannot be read or written: try again.
//!
//! # Notes
//!
//! containerd reads the file only when it starts. Use `--restart` to restart it
//! after a change; running containers keep running. Until it is restarted, the exit
//! status is 1. It is not restarted while its configuration has other failures.

mod judge;
mod release;
mod service;
mod text;
mod verify;

use std::process::ExitCode;

use clap::{Args as Group, Parser, Subcommand};
use cli::{Answer, Context, Error, Input, Out};
use file_transaction::FileTree;
use node::Machine;
use plan_apply::{FileUndoArgs, KeepArgs, RootArgs};
use platform::{Platform, Role};

use crate::judge::{Judgement, TOOL, Want};
use crate::release::Release;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// Check the configuration
    Check(Job),
    /// Show what would change
    Plan(Job),
    /// Apply the changes
    Apply {
        #[command(flatten)]
        job: Job,
        /// Restart containerd after a change
        #[arg(long)]
        restart: bool,
        #[command(flatten)]
        keep: KeepArgs,
    },
    /// Undo an apply
    Undo(FileUndoArgs),
}

#[derive(Group)]
struct Job {
    #[command(flatten)]
    place: RootArgs,
    /// Version of containerd [default: the installed one]
    #[arg(long, value_name = "VERSION")]
    containerd_version: Option<Release>,
    /// Verify the new configuration with containerd itself
    #[arg(long)]
    verify: bool,
    /// The platform document; standard input if `-`
    #[arg(default_value = "-")]
    file: Input,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.verb {
        Verb::Check(job) => {
            let mut looked = job.look(&job.platform()?, None)?;
            looked.inspect_service();
            plan_apply::check(&looked.tree, &looked.judgement.report, out)
        }
        Verb::Plan(job) => {
            let mut looked = job.look(&job.platform()?, None)?.editable()?;
            looked.inspect_service();
            plan_apply::plan_report(&looked.tree, &looked.judgement.report, out)
        }
        Verb::Apply { job, restart, keep } => apply(job, *restart, keep.keep, out),
        Verb::Undo(undo) => {
            let answer = undo.run(TOOL, out)?;
            if answer == Answer::Yes && undo.root_args.is_live() && service::is_running() {
                cli::warn_with_hint(service::OUTDATED, "`systemctl restart containerd`");
            }
            Ok(answer)
        }
    }
}

fn apply(job: &Job, restart: bool, keep: usize, out: &mut Out) -> cli::Result {
    if restart && !job.place.is_live() {
        return Err(Error::invalid("reading arguments", "--restart is for the running machine"));
    }
    let platform = job.platform()?;
    let before = job.look(&platform, Some(out))?.editable()?;
    let report = &before.judgement.report;
    if !before.agreed {
        return plan_apply::report_remaining(
            0,
            &report.unfixable_failures().cloned().collect::<Vec<_>>(),
            out,
        );
    }
    plan_apply::apply(&before.tree, &report.desired, keep, out)?;
    let mut after = job.look(&platform, None)?;
    // With the other failures containerd may not come up again.
    let can_start = after.judgement.report.unfixable_failures().all(|finding| finding.check == "release");
    let is_due = || !report.desired.is_empty() || service::problem(&after.judgement.files).is_some();
    if restart && after.has_service && can_start && is_due() && service::restart(out)? == Answer::No {
        return Ok(Answer::No);
    }
    after.inspect_service();
    plan_apply::verify(report, &after.judgement.report, out)
}

/// What was found on a machine, and what is wanted of it.
struct Looked {
    tree: FileTree,
    judgement: Judgement,
    /// Whether containerd agrees, as far as it was asked.
    agreed: bool,
    /// Whether this is a running Kubernetes node.
    has_service: bool,
}

impl Job {
    fn platform(&self) -> cli::Result<Platform> {
        self.file.parse_document(platform::parse)
    }

    /// Looks at the machine; who is about to change it clears up after a killed run first.
    fn look(&self, platform: &Platform, recover: Option<&mut Out>) -> cli::Result<Looked> {
        let host = self.place.find_host(platform)?;
        let tree = self.place.tree(TOOL, &host.name)?;
        if let Some(out) = recover {
            plan_apply::recover(&tree, out)?;
        }
        let machine = Machine::tree(&self.place.root);
        let release = match self.containerd_version {
            Some(release) => release,
            None => release::of(&machine, self.place.is_live(), platform)?,
        };
        let want = Want::new(platform, host, release);
        let mut judgement = judge::look(&machine, host, &want).context("looking at the machine")?;
        let ask = self.verify && judgement.refusals.is_empty();
        let agreed = !ask || verify::verify(&mut judgement, self.place.is_live(), host, &want)?;
        let has_service =
            self.place.is_live() && (host.has_role(Role::ControlPlane) || host.has_role(Role::Worker));
        Ok(Looked { tree, judgement, agreed, has_service })
    }
}

impl Looked {
    /// Adds a finding if the files are right, but not in effect.
    fn inspect_service(&mut self) {
        let Judgement { report, files, .. } = &mut self.judgement;
        if self.has_service
            && report.desired.is_empty()
            && let Some(why) = service::problem(files)
        {
            report
                .fail("restart", why)
                .file(judge::FILE)
                .fix("`systemctl restart containerd`, or apply --restart");
        }
    }

    /// Refuses a file that cannot be edited.
    fn editable(self) -> cli::Result<Self> {
        if self.judgement.refusals.is_empty() {
            return Ok(self);
        }
        let doing = format!("reading {}", judge::FILE);
        Err(Error::invalid_all(doing, &self.judgement.refusals)
            .hint("`runtime-config check` shows what to do"))
    }
}

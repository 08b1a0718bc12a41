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
//! 2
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
//! If none is, `plan` assumes 2.3 and warns; `check` and `apply` refuse.
//!
//! containerd 1.x reads file version 2, containerd 2.0 to 2.2 versions 2 and 3, and
//! containerd 2.3 and newer versions 2 to 4. A file keeps its version.
//!
//! # Checks
//!
//! The checks judge the values in effect: config.toml and the files it imports,
//! migrated and merged as that containerd does it. Only config.toml is edited.
//!
//! - release: Kubernetes supports this containerd version, and it is the platform's
//! - toml: the file is valid TOML
//! - version: the file has a version in which this containerd reads its sections
//! - cri-enabled: neither the CRI plugin nor one that it needs is in
//!   `disabled_plugins`
//! - plugin-name: plugins have their full names, and the required ones exist;
//!   otherwise containerd does not start
//! - setting: values have the right types, and pass containerd's own validation
//! - socket: containerd listens where kubeadm, or this node's kubelet, looks for it
//! - default-runtime: `default_runtime_name` names a runtime
//! - runtime-type: each runtime's shim exists; containerd 2.0 removed
//!   `io.containerd.runc.v1` and `io.containerd.runtime.v1.linux`
//! - systemd-cgroup, systemd-cgroup-old: runc and similar runtimes use systemd for
//!   cgroups
//! - sandbox-image: the pause image is `cluster.runtime.pause`, or else kubeadm's,
//!   from `cluster.image_repository`. If the document sets neither, an image from a
//!   mirror is kept, with a warning. On a running node that has joined, `apply` first
//!   pulls a new one, and changes nothing if it cannot
//! - cni-bin, cni-conf: CNI plugins are expected in /opt/cni/bin, and Calico's
//!   configuration in /etc/cni/net.d
//! - registry: `config_path` is not combined with the older `mirrors`, or in 1.x with
//!   `configs.*.tls`. A login in `configs.*.auth` is fine
//! - registry-mirror: each registry of `cluster.registry_mirrors` has its hosts.toml, and
//!   `config_path` names their directory. A file that you wrote is never replaced.
//!   The same holds for the CAs of `cluster.registries`
//! - registry-login: config.toml has the logins of `cluster.registries`
//! - open-files: the unit has `cluster.max_open_files`
//! - proxy: the unit has `network.proxy`, with the cluster's networks and names in
//!   `NO_PROXY`
//! - snapshotter: it is built in, or a proxy plugin. One that needs a file system or
//!   a device, such as zfs, is a warning
//! - section-ignored: no section has a name from another file version
//! - import: an imported file exists, and fails none of these checks; in containerd
//!   1.x, its section replaces the whole section of config.toml
//! - verified (with `--verify`): `containerd config dump` confirms the new
//!   settings; if not, `apply` refuses. The installed containerd must have the same
//!   minor version
//! - restart: on the running machine, containerd has not failed, and was started after
//!   the last change of its files and of its program
//!
//! `plan` and `apply` report the failures that `apply` cannot fix, with status 1.
//!
//! # Private registries
//!
//! The document's passwords and CAs are on the operator's machine, so cluster-up(1) sends
//! them with `--registry-secrets`: `{"registry.lan": {"password": "…", "ca": "PEM"}}`.
//! The logins are a marked block of config.toml, which then has mode 0600 and no diff.
//! Apply a new login before you move the pause image to that registry.
//!
//! # Files
//!
//! - `/etc/containerd/config.toml` and the files it imports
//! - `/etc/containerd/certs.d/REGISTRY/hosts.toml` and `bareplane-ca.pem`, or below another `config_path`
//! - `/etc/systemd/system/containerd.service.d/zz-bareplane-proxy.conf` and `zz-bareplane-limits.conf`
//! - `/var/lib/bareplane/undo/runtime-config`: journals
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
//! status is 1. It is not restarted while its configuration has other failures. A
//! change of a hosts.toml needs no restart.

// `release` detects the containerd version, and `config` computes the settings in effect for it. `checks`
// judges them against `desired`; `evaluation` applies their edits to config.toml through `toml_text`, and the
// `plan_apply` crate prints, applies or undoes the result. `verify` lets containerd confirm the new text, and
// `service` checks and restarts the unit. `managed_files` writes the unit's drop-ins and the registries' files, `logins`
// their passwords, and `pull` gets a new pause image.
mod checks;
mod config;
mod desired;
mod evaluation;
mod logins;
mod managed_files;
mod pull;
mod release;
mod service;
mod toml_text;
mod verify;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args as Group, Parser, Subcommand};
use cli::{Answer, Context, Error, Input, Out};
use file_transaction::{DesiredEntry, FileTree};
use node::Machine;
use plan_apply::{FileUndoArgs, KeepArgs, RootArgs};
use platform::{Host, Platform};
use records::{Finding, Rule, Severity, Status};

use crate::checks::TOOL;
use crate::config::CONFIG_FILE;
use crate::desired::DesiredConfig;
use crate::evaluation::Evaluation;
use crate::release::Release;

const VERSION_HINT: &str =
    "set cluster.runtime.containerd in the platform document, or use --containerd-version";

const MAX_SECRETS_BYTES: u64 = 16 << 20;

/// The checks that may fail while containerd can still start.
const HARMLESS_CHECKS: [&str; 5] = ["release", "registry-mirror", "registry-login", "proxy", "open-files"];

const PULL_RULE: Rule = Rule::new(
    TOOL,
    "sandbox-image",
    Severity::High,
    "the new pause image cannot be pulled; nothing was changed",
)
.fix("correct cluster.image_repository or cluster.runtime.pause, or push the image there");

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Check the configuration
    Check(ConfigArgs),
    /// Show what would change
    Plan(ConfigArgs),
    /// Apply the changes
    Apply {
        #[command(flatten)]
        options: ConfigArgs,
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
struct ConfigArgs {
    #[command(flatten)]
    target: RootArgs,
    /// Version of containerd [default: the installed one]
    #[arg(long, value_name = "VERSION")]
    containerd_version: Option<Release>,
    /// Passwords and CAs for cluster.registries, as JSON [default: keep those of the node]
    #[arg(long, value_name = "FILE")]
    registry_secrets: Option<PathBuf>,
    /// Verify the new configuration with containerd itself
    #[arg(long)]
    verify: bool,
    /// The platform document; standard input if `-`
    #[arg(default_value = "-")]
    file: Input,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!().for_people(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Check(options) => check(options, out),
        Command::Plan(options) => plan(options, out),
        Command::Apply { options, restart, keep } => apply(options, *restart, keep.keep, out),
        Command::Undo(options) => undo(options, out),
    }
}

fn check(options: &ConfigArgs, out: &mut Out) -> cli::Result {
    let platform = options.platform()?;
    let release = options.require_release(&platform)?;

    let mut inspection = options.inspect(&platform, release, None)?;
    inspection.inspect_service();
    plan_apply::check(&inspection.tree, &inspection.evaluation.report, out)
}

fn plan(options: &ConfigArgs, out: &mut Out) -> cli::Result {
    let platform = options.platform()?;

    // The plan for a new machine is made before its packages are installed.
    let known_release = options.release(&platform)?;
    let release = known_release.unwrap_or(Release::NEWEST);
    if known_release.is_none() {
        cli::warn_with_hint(format!("containerd is not installed: planning for {release}"), VERSION_HINT);
    }

    let mut inspection = options.inspect(&platform, release, None)?;
    inspection.require_editable()?;
    inspection.inspect_service();
    plan_apply::plan_report(&inspection.tree, &inspection.evaluation.report, out)
}

fn undo(options: &FileUndoArgs, out: &mut Out) -> cli::Result {
    let _lock = options.root_args.lock_node()?;
    let answer = options.run(TOOL, out)?;

    if answer == Answer::Yes && options.root_args.is_live() && service::is_running() {
        let hint = "`systemctl daemon-reload && systemctl restart containerd`";
        cli::warn_with_hint(service::OUTDATED_MESSAGE, hint);
    }
    Ok(answer)
}

fn apply(options: &ConfigArgs, restart: bool, keep: usize, out: &mut Out) -> cli::Result {
    if restart && !options.target.is_live() {
        return Err(Error::invalid("reading arguments", "--restart is for the running machine"));
    }

    let platform = options.platform()?;
    let _lock = options.target.lock_node()?;
    let release = options.require_release(&platform)?;

    let before = options.inspect(&platform, release, Some(out))?;
    before.require_editable()?;
    let report = &before.evaluation.report;
    if !before.is_confirmed {
        let failures: Vec<_> = report.unfixable_failures().cloned().collect();
        return plan_apply::report_remaining(0, &failures, out);
    }

    let pull_failure = before.pull_pause_image()?;
    if let Some(finding) = pull_failure {
        return plan_apply::report_remaining(0, &[finding], out);
    }

    plan_apply::apply(&before.tree, &report.desired_entries, keep, out)?;
    let changed_paths: Vec<&Path> = report.desired_entries.iter().map(DesiredEntry::path).collect();
    remove_empty_registry_dirs(&before.tree, &changed_paths);

    let mut after = options.inspect(&platform, release, None)?;
    if restart && after.has_service && after.can_start() && after.needs_restart(&changed_paths) {
        let has_unit_changed = changed_paths.iter().any(|path| path.starts_with(managed_files::DROP_IN_DIR));
        let answer = service::restart(has_unit_changed, out)?;
        if answer == Answer::No {
            return Ok(Answer::No);
        }
    }

    after.inspect_service();
    plan_apply::verify(report, &after.evaluation.report, out)
}

/// The directory of a removed hosts.toml would hide the mirrors of `_default`.
fn remove_empty_registry_dirs(tree: &FileTree, changed_paths: &[&Path]) {
    for path in changed_paths {
        if path.ends_with(managed_files::HOSTS_FILE)
            && let Some(directory) = path.parent()
            && let Ok(real_directory) = tree.resolve(directory)
        {
            // This fails for a directory that still has files, which then stays.
            let _ = std::fs::remove_dir(real_directory);
        }
    }
}

/// Whether containerd reads this file at each pull, so that a change of it needs no restart.
fn is_registry_file(path: &Path) -> bool {
    path.ends_with(managed_files::HOSTS_FILE) || path.ends_with(managed_files::CA_FILE)
}

/// The evaluation of a host's configuration, with the file tree to apply it to.
struct Inspection {
    tree: FileTree,
    evaluation: Evaluation,
    desired: DesiredConfig,
    /// False only if `--verify` ran and containerd did not confirm the settings.
    is_confirmed: bool,
    /// Whether this is a running Kubernetes node.
    has_service: bool,
}

impl ConfigArgs {
    fn platform(&self) -> cli::Result<Platform> {
        self.file.parse_document(platform::parse)
    }

    /// Returns the version of containerd; `None` if nothing tells it, and the host needs one.
    fn release(&self, platform: &Platform) -> cli::Result<Option<Release>> {
        if self.containerd_version.is_some() {
            return Ok(self.containerd_version);
        }

        let host = self.target.find_host(platform)?;
        if !evaluation::has_kubelet(host) {
            return Ok(Some(Release::NEWEST));
        }

        release::detect(&Machine::tree(&self.target.root), self.target.is_live(), platform)
    }

    fn require_release(&self, platform: &Platform) -> cli::Result<Release> {
        let reason = "neither the machine nor the platform gives the version";
        self.release(platform)?
            .ok_or_else(|| Error::invalid("looking for containerd", reason).hint(VERSION_HINT))
    }

    /// Inspects the host. With `recover`, as in `apply`, first cleans up after a killed run.
    fn inspect(
        &self,
        platform: &Platform,
        release: Release,
        recover: Option<&mut Out>,
    ) -> cli::Result<Inspection> {
        let host = self.target.find_host(platform)?;
        let tree = self.target.tree(TOOL, &host.name)?;
        if let Some(out) = recover {
            plan_apply::recover(&tree, out)?;
        }

        let machine = Machine::tree(&self.target.root);
        let desired = self.desired_config(platform, host, release)?;
        let mut evaluation =
            evaluation::inspect(&machine, host, &desired).context("looking at the machine")?;

        let is_live = self.target.is_live();
        let has_kubelet = evaluation::has_kubelet(host);
        let is_confirmed = if self.verify && has_kubelet && evaluation.edit_errors.is_empty() {
            verify::verify(&mut evaluation, &machine, is_live, host, &desired)?
        } else {
            true
        };

        Ok(Inspection { tree, evaluation, desired, is_confirmed, has_service: is_live && has_kubelet })
    }

    fn desired_config(
        &self,
        platform: &Platform,
        host: &Host,
        release: Release,
    ) -> cli::Result<DesiredConfig> {
        let mut desired = DesiredConfig::new(platform, host, release);
        if let Some(path) = &self.registry_secrets {
            let text = Input::File(path.clone()).read_text(MAX_SECRETS_BYTES)?;
            desired.registry_secrets = serde_json::from_str(&text).invalid("reading --registry-secrets")?;
            desired.parse_registry_cas().context("reading a CA of --registry-secrets")?;
        }

        Ok(desired)
    }
}

impl Inspection {
    /// Whether none of the remaining failures could keep containerd from starting again.
    fn can_start(&self) -> bool {
        let mut failures = self.evaluation.report.unfixable_failures();
        failures.all(|finding| HARMLESS_CHECKS.contains(&finding.check.as_str()))
    }

    /// Whether this run, or an earlier one, has changed files that containerd reads only when it starts.
    fn needs_restart(&self, changed_paths: &[&Path]) -> bool {
        changed_paths.iter().any(|path| !is_registry_file(path))
            || service::restart_reason(&self.evaluation.files, &self.desired).is_some()
    }

    /// Adds a finding if the files are correct but not yet in effect.
    fn inspect_service(&mut self) {
        let Evaluation { report, files, .. } = &mut self.evaluation;
        if self.has_service
            && report.desired_entries.is_empty()
            && let Some(reason) = service::restart_reason(files, &self.desired)
        {
            report
                .fail("restart", reason)
                .file(CONFIG_FILE)
                .fix("`runtime-config apply --restart`, or `systemctl daemon-reload && systemctl restart containerd`");
        }
    }

    /// Pulls the new pause image of a running node that has joined. Returns a finding if that fails.
    fn pull_pause_image(&self) -> cli::Result<Option<Finding>> {
        let Some(image) = &self.evaluation.new_pause_image else { return Ok(None) };
        if !self.has_service || !Machine::running().has_joined() || service::is_down() {
            return Ok(None);
        }

        let failure = pull::failure(image, &self.evaluation.registry_dir, &self.desired)?;
        let Some(message) = failure else { return Ok(None) };

        let finding = PULL_RULE.finding(self.tree.target(), Status::Fail);
        Ok(Some(finding.with_current(message).with_expected(image)))
    }

    /// Fails if the file cannot be edited.
    fn require_editable(&self) -> cli::Result<()> {
        if self.evaluation.edit_errors.is_empty() {
            return Ok(());
        }

        let context = format!("reading {CONFIG_FILE}");
        Err(Error::invalid_all(context, &self.evaluation.edit_errors)
            .hint("`runtime-config check` shows what to do"))
    }
}

//! Starts a cluster's first control plane.
//!
//! It turns the platform document into a configuration for `kubeadm init` and runs
//! kubeadm. `render` prints that configuration, `check` lists problems on this
//! machine, `plan` shows what would be done, and `apply` does it. `apply` also
//! saves the credentials that other nodes need to join.
//!
//! A running control plane is never changed. `check`, `plan` and `apply` compare it
//! with the documents, and print a finding for each setting that was added, changed
//! or removed. Give them the options that the cluster was created with.
//! kubeadm-reconfigure(1) puts such settings into effect.
//!
//! To print the configuration of a control plane:
//!
//! ```console
//! $ kubeadm-init render --host cp1 platform.yaml | grep -A3 localAPIEndpoint
//! localAPIEndpoint:
//!   advertiseAddress: "10.77.0.21"
//!   bindPort: 6443
//! nodeRegistration:
//! $ kubeadm-init render --host w1 platform.yaml || echo "status $?"
//! kubeadm-init: rendering for w1: w1 is not a control plane; the platform has cp1, cp2, cp3
//! status 2
//! ```
//!
//! On the machine itself, as root; arguments after `--` go to kubeadm:
//!
//! ```sh
//! $ kubeadm-init check platform.yaml && kubeadm-init apply platform.yaml
//! $ kubeadm-init apply platform.yaml -- --ignore-preflight-errors=NumCPU
//! ```
//!
//! # Checks
//!
//! - stage: what kubeadm has already done on this machine
//! - address, interface, vip: this machine has the platform's address on the right
//!   interface, and holds the virtual address only if it is a balancer
//! - kubeadm-version, kubelet-version: the platform's versions are installed
//! - runtime: the container runtime is listening
//! - cluster: no other cluster answers at the cluster's address
//!
//! On a running control plane also:
//!
//! - kubernetes-version: the kubelet and the static pods
//! - membership: the cluster's endpoint and the node's name
//! - kube-apiserver, kube-controller-manager, kube-scheduler, etcd: flags, volumes,
//!   variables and image of each static pod, copies of its manifest, the audit
//!   policy and the OIDC CA
//! - encryption: the keys of Secrets
//! - certificates: their names and key algorithm; missing names of other control
//!   planes are a warning
//! - kubelet-flags, kubelet-config: also where `KUBELET_EXTRA_ARGS` overrides them
//! - kube-proxy, kubeadm-config, node: these `ConfigMaps` and kubelet-config, the
//!   add-ons' images, and the node's taints and labels; read from the node's own API
//!   server (api: it does not answer)
//! - options: `--patches` and skipped add-ons
//!
//! A finding is critical if the version, the cluster's name, endpoint or networks,
//! or the node's name or address differs.
//!
//! An invalid platform document, for example with overlapping networks or an even
//! number of control planes, is refused with status 2. So is `--config-version`
//! v1beta3 from Kubernetes 1.37, and v1beta4 before 1.31.
//!
//! # Files
//!
//! - `/etc/kubernetes`: kubeadm's files, and where the platform document has these
//!   settings `audit/policy.yaml`, `pki/oidc-ca.crt` and `pki/encryption.yaml`. Keys
//!   that are already in the last one are kept
//! - `/var/lib/bareplane/kubeadm/credentials.json`, or `--credentials`: credentials
//!   for `kubeadm-join`, readable only by their owner. The token is valid for one
//!   day, the control plane's uploaded certificates for two hours
//! - `/var/lib/bareplane/kubeadm/init`: exists while a run is unfinished
//! - `/var/lib/bareplane/kubeadm/settings.json`: the settings that the node was set
//!   up with
//!
//! # Exit status
//!
//! 0 the control plane is set up as the documents say; 1 problems found, a setting
//! is not in effect, changes pending (`plan`), or refused by kubeadm's preflight
//! checks; 2 invalid arguments or document; 3 kubeadm failed, or the time limit is
//! reached: try again.
//!
//! # Notes
//!
//! If `apply` is interrupted, `check` fails until you run it again. It continues
//! with the certificates it finds, unless a critical setting has changed. There is
//! no undo; `kubeadm reset` deletes the node's state and, with it, the cluster's
//! data.
//!
//! etcd's data directory may be a new file system, with nothing but `lost+found`.
//!
//! The options, and with `--root` the settings in the API, are compared with
//! `settings.json`. After changing them by hand, record that with `apply --force`.
//! Nodes that were set up without this file are compared with kubeadm's defaults.
//!
//! kubeadm reads its configuration from a pipe, so that no secret appears in
//! arguments or readable files.

// `options` resolves the command line into an `InitContext`, which renders kubeadm's configuration and builds
// its command line. This file has the subcommands, `preflight` the checks before a change, and `init` the change
// itself. The `kubeadm` crate compares a running node with its settings.
mod init;
mod options;
mod preflight;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::{Parser, Subcommand};
use cli::{Answer, Context, Out, StepReporter};
use kubeadm::{InspectionScope, Operation, Stage};
use kubeadm_node::CLUSTER_SCOPE;
use plan_apply::NodeLock;
use records::{Finding, Status};

use crate::options::{InitArgs, InitContext};

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print kubeadm's configuration, without secrets
    Render(InitArgs),
    /// Check this machine for problems
    Check(InitArgs),
    /// Show what would be done
    Plan(InitArgs),
    /// Start the control plane
    Apply {
        #[command(flatten)]
        options: InitArgs,
        /// Save credentials for other nodes in FILE [default: /var/lib/bareplane/kubeadm/credentials.json]
        #[arg(long, value_name = "FILE")]
        credentials: Option<PathBuf>,
        /// Time limit for kubeadm
        #[arg(long, value_name = "TIME", default_value = "15m")]
        timeout: cli::Duration,
        /// Continue even if checks fail
        #[arg(long)]
        force: bool,
    },
}

fn main() -> ExitCode {
    cli::main(&cli::tool!().for_people(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Render(options) => render(&options.resolve()?, out),
        Command::Check(options) => check(&options.resolve()?, out),
        Command::Plan(options) => plan(&options.resolve()?, out),
        Command::Apply { options, credentials, timeout, force } => {
            apply(&options.resolve()?, credentials.as_deref(), **timeout, *force, out)
        }
    }
}

fn render(ctx: &InitContext, out: &mut Out) -> cli::Result {
    let config = ctx.render_config(None)?;
    out.write(config.as_bytes())?;
    Ok(Answer::Yes)
}

fn check(ctx: &InitContext, out: &mut Out) -> cli::Result {
    // Rendering validates the documents.
    ctx.render_config(None)?;

    let stage = ctx.stage()?;
    let mut checker = preflight::run(ctx, stage)?;
    match stage {
        Stage::ControlPlane => {
            let drift = ctx.check_drift(CLUSTER_SCOPE)?;
            checker.findings.extend(drift.findings);
        }
        Stage::Unfinished { operation: Operation::Init, .. } => {
            let reason = "the control plane was not set up completely";
            checker
                .add_finding("unfinished-change", Status::Fail, reason)
                .fix("`kubeadm-init apply` continues");
        }
        _ => {}
    }

    out.emit_findings(checker.findings)
}

fn plan(ctx: &InitContext, out: &mut Out) -> cli::Result {
    let config = ctx.render_config(None)?;
    let stage = ctx.stage()?;
    if stage == Stage::ControlPlane {
        return report_drift(ctx, CLUSTER_SCOPE, out);
    }

    let checker = preflight::run(ctx, stage)?;
    if checker.has_conflicting_state() {
        return report_findings(&checker.findings, out);
    }
    checker.failures_and_warnings().for_each(cli::warn_finding);

    // This is only shown, so it needs neither a configuration nor a time limit.
    let invocation = ctx.kubeadm_invocation(stage, String::new(), Duration::ZERO);
    cli::verbose(format!("would run: {}", invocation.command_line()));
    out.emit(&kubeadm::change_record(ctx.host(), Some(&config)))?;
    Ok(Answer::No)
}

fn apply(
    ctx: &InitContext,
    credentials_path: Option<&Path>,
    timeout: Duration,
    is_forced: bool,
    out: &mut Out,
) -> cli::Result {
    // Rendering validates the documents.
    ctx.render_config(None)?;

    // Locking creates the lock's file, and a run that is refused must leave nothing on the machine. So the checks run
    // under the lock only if that file exists, or if they cannot refuse.
    let root = ctx.node_root.path("/");
    let lock = || NodeLock::acquire(&root, Instant::now() + timeout);
    let _early_lock = if is_forced || NodeLock::exists(&root) { Some(lock()?) } else { None };

    let stage = ctx.stage()?;
    if stage == Stage::ControlPlane {
        if is_forced {
            ctx.desired_settings()?.accept_unobservable(&ctx.node_root).context("recording the settings")?;
        }
        return report_drift(ctx, CLUSTER_SCOPE, out);
    }

    let checker = preflight::run(ctx, stage)?;
    if checker.has_failures() && !is_forced {
        for finding in checker.failures() {
            out.emit(finding)?;
        }
        StepReporter::new(out).failed("check", "guard")?;
        return Ok(Answer::No);
    }
    checker.failures_and_warnings().for_each(cli::warn_finding);

    // If the lock was taken above, this process holds it already, and does not wait.
    let _lock = lock()?;
    if ctx.stage()? != stage {
        return Err(cli::Error::unavailable("beginning", "another run has changed this node"));
    }

    let is_started = init::run(ctx, stage, credentials_path, timeout, out)?;
    if !is_started {
        return Ok(Answer::No);
    }
    report_drift(ctx, InspectionScope::Host, out)
}

/// Compares a running control plane with the documents, and reports the differences.
fn report_drift(ctx: &InitContext, scope: InspectionScope, out: &mut Out) -> cli::Result {
    let checker = ctx.check_drift(scope)?;
    report_findings(&checker.findings, out)
}

/// Prints the findings that apply cannot fix, and warns of the minor ones.
fn report_findings(findings: &[Finding], out: &mut Out) -> cli::Result {
    for warning in findings.iter().filter(|finding| finding.status == Status::Warn) {
        cli::warn_finding(warning);
    }
    let failures: Vec<_> = findings.iter().filter(|finding| finding.is_failing()).cloned().collect();
    plan_apply::report_remaining(0, &failures, out)
}

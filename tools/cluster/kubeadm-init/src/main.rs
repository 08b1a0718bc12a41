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
//!   interface, and does not hold the virtual address
//! - kubeadm-version, kubelet-version: the platform's versions are installed
//! - runtime: the container runtime is listening
//! - cluster: no other cluster answers at the cluster's address
//!
//! On a running control plane also:
//!
//! - kubernetes-version: the kubelet and the static pods
//! - membership: the cluster's endpoint and the node's name
//! - kube-apiserver, kube-controller-manager, kube-scheduler, etcd: flags, volumes,
//!   variables and image of each static pod, and copies of its manifest
//! - certificates: their names and key algorithm; missing names of other control
//!   planes are a warning
//! - kubelet-flags, kubelet-config: also where `KUBELET_EXTRA_ARGS` overrides them
//! - kube-proxy, kubeadm-config, node: these `ConfigMaps`, and the node's taints and
//!   labels; read from the node's own API server (api: it does not answer)
//! - options: `--patches` and skipped add-ons
//!
//! A finding is critical if the version, the cluster's name, endpoint or networks,
//! or the node's name or address differs.
//!
//! An invalid platform document, for example with overlapping networks or an even
//! number of control planes, is refused with status 2.
//!
//! # Files
//!
//! - `/etc/kubernetes`: kubeadm's files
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
//! The options, and with `--root` the settings in the API, are compared with
//! `settings.json`. After changing them by hand, record that with `apply --force`.
//! Nodes that were set up without this file are compared with kubeadm's defaults.
//!
//! kubeadm reads its configuration from a pipe, so that no secret appears in
//! arguments or readable files.

mod options;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime};

use clap::{Parser, Subcommand};
use cli::{Answer, Context, Out, StepReporter};
use kubeadm::{
    CertificateKey, Credentials, InspectionScope, Invocation, NodeChecker, Operation, Stage, Token,
    cluster_info,
};
use records::Status;

use crate::options::{Job, Looked};

/// So long somebody may take to answer at the cluster's address.
const ANSWER: Duration = Duration::from_secs(5);
/// So long kubeadm keeps the certificates it uploads (kubeadm, constants.DefaultCertTokenDuration).
const CERTIFICATES: Duration = Duration::from_hours(2);

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    verb: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print kubeadm's configuration, without secrets
    Render(Job),
    /// Check this machine for problems
    Check(Job),
    /// Show what would be done
    Plan(Job),
    /// Start the control plane
    Apply {
        #[command(flatten)]
        job: Job,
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
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.verb {
        Command::Render(job) => {
            out.write(job.look()?.document(None)?.as_bytes())?;
            Ok(Answer::Yes)
        }
        Command::Check(job) => {
            let looked = job.look()?;
            looked.document(None)?;
            let stage = looked.stage()?;
            let mut judge = judge(&looked, stage)?;
            match stage {
                Stage::ControlPlane => {
                    judge.findings.extend(looked.compare(InspectionScope::Cluster)?.findings)
                }
                Stage::Unfinished { operation: Operation::Init, .. } => {
                    let why = "the control plane was not set up completely";
                    judge
                        .add_finding("unfinished-change", Status::Fail, why)
                        .fix("`kubeadm-init apply` continues");
                }
                _ => {}
            }
            out.emit_findings(judge.findings)
        }
        Command::Plan(job) => {
            let looked = job.look()?;
            let change = kubeadm::change_record(looked.host(), Some(&looked.document(None)?));
            let stage = looked.stage()?;
            if stage == Stage::ControlPlane {
                return report(&looked.compare(InspectionScope::Cluster)?, out);
            }
            let judge = judge(&looked, stage)?;
            if judge.has_conflicting_state() {
                return report(&judge, out);
            }
            judge.failures_and_warnings().for_each(cli::warn_finding);
            cli::verbose(format!("would run: {}", looked.call(stage, String::new(), ANSWER).command_line()));
            out.emit(&change)?;
            Ok(Answer::No)
        }
        Command::Apply { job, credentials, timeout, force } => {
            let looked = job.look()?;
            looked.document(None)?;
            let stage = looked.stage()?;
            if stage == Stage::ControlPlane {
                if *force {
                    looked.desired()?.accept_unobservable(&looked.site).context("recording the settings")?;
                }
                return report(&looked.compare(InspectionScope::Cluster)?, out);
            }
            let judge = judge(&looked, stage)?;
            if judge.has_failures() && !force {
                judge.failures().try_for_each(|one| out.emit(one))?;
                StepReporter::new(out).failed("check", "guard")?;
                return Ok(Answer::No);
            }
            judge.failures_and_warnings().for_each(cli::warn_finding);
            apply(&looked, stage, credentials.clone(), **timeout, out)
        }
    }
}

/// Prints the findings that apply cannot fix, and warns of the minor ones.
fn report(judge: &NodeChecker, out: &mut Out) -> cli::Result {
    judge.findings.iter().filter(|finding| finding.status == Status::Warn).for_each(cli::warn_finding);
    let remaining: Vec<_> = judge.findings.iter().filter(|finding| finding.is_failing()).cloned().collect();
    plan_apply::report_remaining(0, &remaining, out)
}

/// Everything that can be told before anything is changed.
fn judge(looked: &Looked, stage: Stage) -> cli::Result<NodeChecker<'_>> {
    let mut judge = looked.judge();
    let (status, why) = match stage {
        Stage::Uninitialized => (Status::Pass, "no kubeadm files yet"),
        Stage::ControlPlane => (Status::Pass, "this is a control plane already"),
        Stage::Unfinished { operation: Operation::Init, .. } => {
            (Status::Warn, "an unfinished init is here: it will be continued")
        }
        Stage::Unfinished { operation: Operation::Join, .. } => (Status::Fail, "an unfinished join is here"),
        Stage::Worker => (Status::Fail, "this machine is already a worker of a cluster"),
        Stage::Inconsistent => (Status::Fail, "kubeadm files are here that kubeadm-init did not create"),
    };
    let found = judge.add_finding("stage", status, why);
    found.file = Some("/etc/kubernetes".into());
    if status == Status::Fail {
        found.fix = Some("`kubeadm reset` removes them, if they are not needed".into());
    }
    let is_reset = looked.site.is_reset().context("looking at /etc/kubernetes")?;
    if matches!(stage, Stage::Unfinished { operation: Operation::Init, .. }) && !is_reset {
        // kubeadm would continue with the certificates and etcd data of the earlier document.
        judge.findings.extend(looked.compare(InspectionScope::Tree)?.critical_failures().cloned());
    }
    if !looked.live {
        judge.add_finding(
            "machine",
            Status::NotApplicable,
            "an image tree has no addresses, no runtime and no network",
        );
        return Ok(judge);
    }
    judge.check_address();
    judge.check_versions(&looked.kubeadm);
    judge.check_runtime(&looked.init.cri_socket);
    if is_reset {
        cluster(&looked.endpoint()?, &mut judge);
    }
    Ok(judge)
}

/// Whether a cluster is there already. Nobody at all is no fault: balancers
/// hold the address only while they have an API server to send clients to.
fn cluster(endpoint: &str, judge: &mut NodeChecker) {
    let there = cluster_info::fetch(endpoint, Instant::now() + ANSWER)
        .is_ok_and(|info| info.contains("cluster-info"));
    let found = if there {
        let why = "a cluster already answers at this address: a second one would hide it";
        let found = judge.add_finding("cluster", Status::Fail, why);
        found.fix =
            Some("`kubeadm-join renew` on one of its control planes, then `kubeadm-join apply` here".into());
        found
    } else {
        judge.add_finding("cluster", Status::Pass, "no cluster answers at its address yet")
    };
    found.current = Some(endpoint.to_owned());
}

fn apply(
    looked: &Looked,
    stage: Stage,
    kept: Option<PathBuf>,
    timeout: Duration,
    out: &mut Out,
) -> cli::Result {
    let mut credentials = Credentials {
        endpoint: looked.endpoint()?,
        ca_cert_hash: String::new(),
        token: Some(Token::generate().context("creating a token")?),
        token_expires: Some(SystemTime::now() + Duration::from_hours(looked.init.token_ttl_hours.into())),
        certificate_key: Some(CertificateKey::generate().context("creating a certificate key")?),
        certificate_key_expires: None,
    };
    let document = looked.document(Some(&credentials))?;
    let change = kubeadm::change_record(looked.host(), Some(&looked.document(None)?));
    let mut call = looked.call(stage, document, timeout);
    call.secrets = credentials.secrets();
    let desired = looked.desired()?;
    let _lock = looked.site.start_run(Operation::Init).context("beginning")?;
    let mut steps = StepReporter::new(out);
    if let Err(failure) = call.run() {
        looked.site.fail_run(Operation::Init, stage, &failure).context("ending")?;
        steps.failed("kubeadm-init", failure.code())?;
        return refused(failure, &call);
    }
    steps.done("kubeadm-init")?;
    // kubeadm keeps them from now on at the latest.
    credentials.certificate_key_expires = Some(SystemTime::now() + CERTIFICATES);
    let ca = looked.site.path("/etc/kubernetes/pki/ca.crt");
    let ca = files::read(&ca, 1 << 20).context("reading the cluster's CA")?;
    credentials.ca_cert_hash = kubeadm::ca_pin(&ca).context("reading the cluster's CA")?;
    let path = kept.unwrap_or_else(|| looked.site.path("/var/lib/bareplane/kubeadm/credentials.json"));
    credentials.store(&path).context("keeping the credentials")?;
    desired.store_baseline(&looked.judge(), &looked.site).context("recording the settings")?;
    looked.site.finish_run(Operation::Init).context("ending")?;
    out.emit(&change)?;
    out.emit(&credentials.to_record(Some(&path), SystemTime::now()))?;
    report(&looked.compare(InspectionScope::Host)?, out)
}

/// What kubeadm's own checks refuse is an answer; the rest is none.
fn refused(failure: kubeadm::RunError, call: &Invocation) -> cli::Result {
    match failure {
        kubeadm::RunError::Preflight(reasons) => {
            reasons.iter().for_each(|reason| cli::warn(format!("kubeadm's checks: {reason}")));
            Ok(Answer::No)
        }
        failure => Err(failure).context(format!("running {}", call.command_line())),
    }
}

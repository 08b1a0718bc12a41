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
// its command line. This file runs the preflight checks and the subcommands; the `kubeadm` crate compares a
// running node with its settings.
mod options;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime};

use clap::{Parser, Subcommand};
use cli::{Answer, Context, Out, StepReporter};
use kubeadm::encryption::{ENCRYPTION_CONFIG, Keyring};
use kubeadm::{
    CertificateKey, Credentials, InspectionScope, Invocation, NodeChecker, Operation, Stage, Token,
    cluster_info,
};
use kubeadm_node::CLUSTER_SCOPE;
use plan_apply::NodeLock;
use records::Status;

use crate::options::{InitArgs, InitContext};

/// Time limit for the request that detects an existing cluster at the endpoint.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Lifetime of the certificates that kubeadm uploads (`constants.DefaultCertTokenDuration` in kubeadm).
const UPLOADED_CERTS_TTL: Duration = Duration::from_hours(2);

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
        Command::Render(options) => {
            out.write(options.resolve()?.render_config(None)?.as_bytes())?;
            Ok(Answer::Yes)
        }
        Command::Check(options) => {
            let ctx = options.resolve()?;
            ctx.render_config(None)?;
            let stage = ctx.stage()?;
            let mut checker = preflight(&ctx, stage)?;
            match stage {
                Stage::ControlPlane => {
                    checker.findings.extend(ctx.check_drift(CLUSTER_SCOPE)?.findings);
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
        Command::Plan(options) => {
            let ctx = options.resolve()?;
            let change = kubeadm::change_record(ctx.host(), Some(&ctx.render_config(None)?));
            let stage = ctx.stage()?;
            if stage == Stage::ControlPlane {
                return report_findings(&ctx.check_drift(CLUSTER_SCOPE)?, out);
            }

            let checker = preflight(&ctx, stage)?;
            if checker.has_conflicting_state() {
                return report_findings(&checker, out);
            }

            checker.failures_and_warnings().for_each(cli::warn_finding);
            cli::verbose(format!(
                "would run: {}",
                ctx.kubeadm_invocation(stage, String::new(), REQUEST_TIMEOUT).command_line()
            ));
            out.emit(&change)?;
            Ok(Answer::No)
        }
        Command::Apply { options, credentials, timeout, force } => {
            let ctx = options.resolve()?;
            ctx.render_config(None)?;
            let root = ctx.node_root.path("/");
            let lock = || NodeLock::acquire(&root, Instant::now() + **timeout);
            let _early_lock = (*force || NodeLock::exists(&root)).then(lock).transpose()?;
            let stage = ctx.stage()?;
            if stage == Stage::ControlPlane {
                if *force {
                    ctx.desired_settings()?
                        .accept_unobservable(&ctx.node_root)
                        .context("recording the settings")?;
                }
                return report_findings(&ctx.check_drift(CLUSTER_SCOPE)?, out);
            }

            let checker = preflight(&ctx, stage)?;
            if checker.has_failures() && !force {
                for finding in checker.failures() {
                    out.emit(finding)?;
                }
                StepReporter::new(out).failed("check", "guard")?;
                return Ok(Answer::No);
            }

            checker.failures_and_warnings().for_each(cli::warn_finding);
            let _lock = lock()?;
            if ctx.stage()? != stage {
                return Err(cli::Error::unavailable("beginning", "another run has changed this node"));
            }
            apply(&ctx, stage, credentials.clone(), **timeout, out)
        }
    }
}

/// Prints the findings that apply cannot fix, and warns of the minor ones.
fn report_findings(checker: &NodeChecker, out: &mut Out) -> cli::Result {
    checker.findings.iter().filter(|finding| finding.status == Status::Warn).for_each(cli::warn_finding);
    let remaining_failures: Vec<_> =
        checker.findings.iter().filter(|finding| finding.is_failing()).cloned().collect();
    plan_apply::report_remaining(0, &remaining_failures, out)
}

/// Runs the checks that precede any change to the machine.
fn preflight(ctx: &InitContext, stage: Stage) -> cli::Result<NodeChecker<'_>> {
    let mut checker = ctx.new_checker();
    let (status, reason) = match stage {
        Stage::Uninitialized => (Status::Pass, "no kubeadm files yet"),
        Stage::ControlPlane => (Status::Pass, "this is a control plane already"),
        Stage::Unfinished { operation: Operation::Init, .. } => {
            (Status::Warn, "an unfinished init is here: it will be continued")
        }
        Stage::Unfinished { operation: Operation::Join, .. } => (Status::Fail, "an unfinished join is here"),
        Stage::Worker => (Status::Fail, "this machine is already a worker of a cluster"),
        Stage::Inconsistent => (Status::Fail, "kubeadm files are here that kubeadm-init did not create"),
    };

    let finding = checker.add_finding("stage", status, reason);
    finding.file = Some("/etc/kubernetes".into());
    if status == Status::Fail {
        finding.fix = Some("`kubeadm reset` removes them, if they are not needed".into());
    }

    let is_reset = ctx.node_root.is_reset().context("looking at /etc/kubernetes")?;
    if matches!(stage, Stage::Unfinished { operation: Operation::Init, .. }) && !is_reset {
        // kubeadm would continue with the certificates and etcd data of the earlier document.
        checker.findings.extend(ctx.check_drift(InspectionScope::Tree)?.critical_failures().cloned());
    }

    if !ctx.is_live {
        checker.add_finding(
            "machine",
            Status::NotApplicable,
            "an image tree has no addresses, no runtime and no network",
        );
        return Ok(checker);
    }

    checker.check_address();
    checker.check_versions(&ctx.kubeadm_program);
    checker.check_runtime(&ctx.init_options.cri_socket);
    if is_reset {
        check_no_existing_cluster(&ctx.endpoint()?, &mut checker);
    }
    Ok(checker)
}

/// Fails if a cluster already responds at `endpoint`. No response is fine: balancers hold the address only
/// while they have an API server.
fn check_no_existing_cluster(endpoint: &str, checker: &mut NodeChecker) {
    let cluster_exists = cluster_info::fetch(endpoint, Instant::now() + REQUEST_TIMEOUT)
        .is_ok_and(|info| info.contains("cluster-info"));
    let finding = if cluster_exists {
        let reason = "a cluster already answers at this address: a second one would hide it";
        let finding = checker.add_finding("cluster", Status::Fail, reason);
        finding.fix =
            Some("`kubeadm-join renew` on one of its control planes, then `kubeadm-join apply` here".into());
        finding
    } else {
        checker.add_finding("cluster", Status::Pass, "no cluster answers at its address yet")
    };
    finding.current = Some(endpoint.to_owned());
}

fn apply(
    ctx: &InitContext,
    stage: Stage,
    credentials_path: Option<PathBuf>,
    timeout: Duration,
    out: &mut Out,
) -> cli::Result {
    let mut credentials = Credentials {
        endpoint: ctx.endpoint()?,
        ca_cert_hash: String::new(),
        token: Some(Token::generate().context("creating a token")?),
        token_expires: Some(
            SystemTime::now() + Duration::from_hours(ctx.init_options.token_ttl_hours.into()),
        ),
        certificate_key: Some(CertificateKey::generate().context("creating a certificate key")?),
        certificate_key_expires: None,
    };

    let kubeadm_config = ctx.render_config(Some(&credentials))?;
    let change = kubeadm::change_record(ctx.host(), Some(&ctx.render_config(None)?));
    let mut invocation = ctx.kubeadm_invocation(stage, kubeadm_config, timeout);
    invocation.secrets = credentials.secrets();

    let desired_settings = ctx.desired_settings()?;
    let new_keyring = new_keyring(ctx)?;
    ctx.node_root.start_run(Operation::Init).context("beginning")?;

    let mut files = kubeadm::api_server_files(&ctx.platform.cluster).context("reading the platform")?;
    files.extend(new_keyring.map(|keyring| (ENCRYPTION_CONFIG.into(), keyring.to_yaml())));
    for (path, content) in files {
        ctx.node_root.write_text(&path, &content).context("writing the API server's files")?;
    }

    let mut steps = StepReporter::new(out);
    if let Err(failure) = invocation.run() {
        ctx.node_root.fail_run(Operation::Init, stage, &failure).context("ending")?;
        steps.failed("kubeadm-init", failure.code())?;
        return handle_failure(failure, &invocation);
    }

    steps.done("kubeadm-init")?;
    // kubeadm has uploaded the certificates by now, so this is the latest possible expiry.
    credentials.certificate_key_expires = Some(SystemTime::now() + UPLOADED_CERTS_TTL);

    let ca_path = ctx.node_root.path("/etc/kubernetes/pki/ca.crt");
    let ca_pem = files::read(&ca_path, 1 << 20).context("reading the cluster's CA")?;
    credentials.ca_cert_hash = kubeadm::ca_pin(&ca_pem).context("reading the cluster's CA")?;

    let path =
        credentials_path.unwrap_or_else(|| ctx.node_root.path("/var/lib/bareplane/kubeadm/credentials.json"));
    credentials.store(&path).context("keeping the credentials")?;
    desired_settings.store_baseline(&ctx.new_checker(), &ctx.node_root).context("recording the settings")?;
    ctx.node_root.finish_run(Operation::Init).context("ending")?;
    out.emit(&change)?;
    out.emit(&credentials.to_record(Some(&path), SystemTime::now()))?;
    report_findings(&ctx.check_drift(InspectionScope::Host)?, out)
}

/// Generates the first key, unless the node has keys: those of an unfinished run may already be in use.
fn new_keyring(ctx: &InitContext) -> cli::Result<Option<Keyring>> {
    let Some(settings) = ctx.platform.cluster.encryption else { return Ok(None) };
    if ctx.node_root.stored_keyring().context("reading the encryption keys")?.is_some() {
        return Ok(None);
    }

    let keyring = Keyring::generate(settings).context("creating an encryption key")?;
    // A backup without keys has plain Secrets.
    let is_restored = ctx.node_root.path("/var/lib/etcd/member").exists();
    Ok(Some(if is_restored { keyring.with_identity() } else { keyring }))
}

/// Maps a failure of kubeadm's preflight checks to status 1, and any other failure to an error.
fn handle_failure(failure: kubeadm::RunError, call: &Invocation) -> cli::Result {
    match failure {
        kubeadm::RunError::Preflight(reasons) => {
            for reason in &reasons {
                cli::warn(format!("kubeadm's checks: {reason}"));
            }
            Ok(Answer::No)
        }
        failure => Err(failure).context(format!("running {}", call.command_line())),
    }
}

//! Preflight checks for a join, and the `apply` subcommand.

use std::thread;
use std::time::{Duration, Instant, SystemTime};

use cli::{Answer, Context, Out, StepReporter};
use kubeadm::cluster_info::VerifyError;
use kubeadm::encryption::ENCRYPTION_CONFIG;
use kubeadm::{Credentials, NodeChecker, Operation, RunError, Stage, cluster_info};
use plan_apply::NodeLock;
use records::Status;

use crate::options::JoinContext;

/// Time limit for one request to the cluster.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Time to wait for a cluster that is briefly unavailable. While a control plane joins, the only API server
/// may be unready, and then no balancer holds the address. The controllers may also have to elect a leader
/// before they sign cluster-info with a new token, which takes 15 s or more on busy machines.
const CLUSTER_READY_TIMEOUT: Duration = Duration::from_secs(90);
/// Delay between two requests for cluster-info.
const RETRY_INTERVAL: Duration = Duration::from_millis(300);

/// Runs the checks that precede any change to the machine.
pub(crate) fn preflight(ctx: &JoinContext, stage: Stage) -> cli::Result<NodeChecker<'_>> {
    let mut checker = check_machine(ctx, stage)?;
    if let Some(credentials) = ctx.credentials()
        && ctx.is_live
        && !ctx.has_joined(stage)
    {
        check_cluster(credentials, &mut checker);
    }
    Ok(checker)
}

/// Prints the findings that apply cannot fix, and warns of the minor ones.
pub(crate) fn report_findings(checker: &NodeChecker, out: &mut Out) -> cli::Result {
    checker.findings.iter().filter(|finding| finding.status == Status::Warn).for_each(cli::warn_finding);
    plan_apply::report_remaining(0, &checker.failures().cloned().collect::<Vec<_>>(), out)
}

/// Like [`preflight`], but first waits for the cluster's endpoint to accept connections.
fn preflight_with_wait(ctx: &JoinContext, stage: Stage) -> cli::Result<NodeChecker<'_>> {
    let mut checker = check_machine(ctx, stage)?;
    if let Some(credentials) = ctx.credentials()
        && ctx.is_live
    {
        let endpoint = &credentials.endpoint;
        if !checker.has_failures() && kubeadm::wait_for_endpoint(endpoint, REQUEST_TIMEOUT).is_err() {
            cli::verbose(format!(
                "no service listens at {endpoint}: waiting up to {} s",
                CLUSTER_READY_TIMEOUT.as_secs()
            ));
            // `check_cluster` reports the outcome as a finding.
            kubeadm::wait_for_endpoint(endpoint, CLUSTER_READY_TIMEOUT).ok();
        }
        check_cluster(credentials, &mut checker);
    }

    Ok(checker)
}

/// Runs the checks that need no connection to the cluster.
fn check_machine(ctx: &JoinContext, stage: Stage) -> cli::Result<NodeChecker<'_>> {
    let mut checker = ctx.new_checker();
    let (status, reason) = match (stage, ctx.is_control_plane) {
        (Stage::Uninitialized, _) => (Status::Pass, "no kubeadm files yet"),
        (Stage::ControlPlane, true) | (Stage::Worker, false) => (Status::Pass, "this machine has joined"),
        (Stage::Unfinished { operation: Operation::Join, .. }, _) => {
            (Status::Warn, "an unfinished join is here: it will be continued")
        }
        (Stage::Unfinished { operation: Operation::Init, .. }, _) => {
            (Status::Fail, "an unfinished init is here")
        }
        (Stage::ControlPlane, false) => {
            (Status::Fail, "this machine is already a control plane of a cluster")
        }
        (Stage::Worker, true) => (Status::Fail, "this machine is already a worker of a cluster"),
        (Stage::Inconsistent, _) => (Status::Fail, "kubeadm files are here that kubeadm-init did not create"),
    };

    let finding = checker.add_finding("stage", status, reason);
    finding.file = Some("/etc/kubernetes".into());
    if status == Status::Fail {
        finding.fix = Some("`kubeadm reset` removes them, if they are not needed".into());
    }
    if matches!(stage, Stage::Unfinished { operation: Operation::Join, .. })
        && !ctx.node_root.is_reset().context("looking at /etc/kubernetes")?
    {
        // The unfinished join may have been one to another cluster.
        checker.findings.extend(ctx.check_drift()?.critical_failures().cloned());
    }

    let needs_credentials = !ctx.has_joined(stage);
    if let Some(credentials) = ctx.credentials()
        && needs_credentials
    {
        check_credential_expiry(credentials, ctx.is_control_plane, &mut checker);
    } else if needs_credentials {
        let reason = "no credentials given, so they cannot be checked";
        let finding = checker.add_finding("token", Status::Unknown, reason);
        finding.fix = Some("`kubeadm-join renew` on a control plane, then --credentials".into());
    }

    if needs_credentials && ctx.lacks_encryption_keys()? {
        let reason = "cluster.encryption is set, but this machine does not have the cluster's keys";
        checker
            .add_finding("encryption-keys", Status::Fail, reason)
            .file(ENCRYPTION_CONFIG)
            .fix("copy this file from a running control plane, or give it to `kubeadm-join apply --encryption-config FILE`");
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
    checker.check_runtime(&ctx.cri_socket);
    Ok(checker)
}

/// Checks that the token and the certificate key have not expired, if their expiry times are known.
fn check_credential_expiry(credentials: &Credentials, is_control_plane: bool, checker: &mut NodeChecker) {
    let key_expires = if is_control_plane { credentials.certificate_key_expires } else { None };
    for (check, label, expires) in [
        ("token", "the token", credentials.token_expires),
        ("certificate-key", "the certificate key", key_expires),
    ] {
        let Some(expires) = expires else { continue };
        let expires_at = cli::rfc3339(expires).to_string();
        let finding = match expires.duration_since(SystemTime::now()) {
            Ok(remaining) => checker.add_finding(
                check,
                Status::Pass,
                format!("{label} is valid for {}", crate::secrets::format_duration(remaining)),
            ),
            Err(overdue) => {
                let overdue_text = crate::secrets::format_duration(overdue.duration());
                let finding =
                    checker.add_finding(check, Status::Fail, format!("{label} expired {overdue_text} ago"));
                finding.fix = Some("`kubeadm-join renew` on a control plane".into());
                finding
            }
        };
        finding.current = Some(expires_at);
    }
}

/// Checks that the cluster matches the credentials. Retries, because the controllers take a moment to sign
/// with a new token, and the virtual address may be moving between balancers.
fn check_cluster(credentials: &Credentials, checker: &mut NodeChecker) {
    checker.check_endpoint(&credentials.endpoint, REQUEST_TIMEOUT);
    let Some(token) = &credentials.token else { return };

    // Do not wait long if another check has already failed.
    let deadline =
        Instant::now() + if checker.has_failures() { REQUEST_TIMEOUT } else { CLUSTER_READY_TIMEOUT };
    // The outer result is that of the request, and the inner one that of the verification.
    let verdict = loop {
        let verdict = cluster_info::fetch(&credentials.endpoint, Instant::now() + REQUEST_TIMEOUT)
            .map(|info| cluster_info::verify(&info, token, Some(&credentials.ca_cert_hash)));
        let should_retry = matches!(verdict, Ok(Err(VerifyError::Unsigned(_))) | Err(_));
        if !should_retry || Instant::now() + RETRY_INTERVAL > deadline {
            break verdict;
        }
        thread::sleep(RETRY_INTERVAL);
    };

    let finding = match verdict {
        Ok(Ok(_)) => checker.add_finding(
            "cluster-info",
            Status::Pass,
            "the cluster is the one the credentials are for",
        ),
        Ok(Err(error)) => {
            let finding = checker.add_finding("cluster-info", Status::Fail, error.to_string());
            finding.fix = Some("run `kubeadm-join renew` on a control plane, and check the address".into());
            finding
        }
        Err(error) => {
            let finding = checker.add_finding(
                "cluster-info",
                Status::Fail,
                format!("the cluster does not identify itself: {error}"),
            );
            finding.fix = Some("check that its API servers are up: `lb-stats`, `cluster-verify`".into());
            finding
        }
    };
    finding.current = Some(credentials.endpoint.clone());
}

pub(crate) fn apply(ctx: &JoinContext, timeout: Duration, force: bool, out: &mut Out) -> cli::Result {
    let root = ctx.node_root.path("/");
    let lock = || NodeLock::acquire(&root, Instant::now() + timeout);

    // Locking creates the lock's file, and a run that is refused must leave nothing on the machine. So the checks run
    // under the lock only if that file exists, or if they cannot refuse.
    let _early_lock = if force || NodeLock::exists(&root) { Some(lock()?) } else { None };

    let stage = ctx.stage()?;
    let desired_settings = ctx.desired_settings()?;
    if ctx.has_joined(stage) {
        if force {
            desired_settings.accept_unobservable(&ctx.node_root).context("recording the settings")?;
        }
        return report_findings(&ctx.check_drift()?, out);
    }

    let change = kubeadm::change_record(ctx.host(), Some(&ctx.render_config(true)?));
    // Registration is a worker's last step, so a registered worker needs no further kubeadm run.
    let is_done = !ctx.is_control_plane
        && matches!(stage, Stage::Unfinished { operation: Operation::Join, is_registered: true });
    if !is_done || ctx.check_drift()?.critical_failures().next().is_some() {
        let checker = if force { preflight(ctx, stage)? } else { preflight_with_wait(ctx, stage)? };
        if checker.has_failures() && !force {
            for finding in checker.failures() {
                out.emit(finding)?;
            }
            StepReporter::new(out).failed("check", "guard")?;
            return Ok(Answer::No);
        }
        checker.failures_and_warnings().for_each(cli::warn_finding);
    }

    let invocation = ctx.kubeadm_invocation(stage, ctx.render_config(false)?, timeout);
    // If the lock was taken above, this process holds it already, and does not wait.
    let _lock = lock()?;
    if ctx.stage()? != stage {
        return Err(cli::Error::unavailable("beginning", "another run has changed this node"));
    }

    ctx.node_root.start_run(Operation::Join).context("beginning")?;
    ctx.write_api_server_files()?;
    let mut steps = StepReporter::new(out);
    if !is_done && let Err(failure) = invocation.run() {
        ctx.node_root.fail_run(Operation::Join, stage, &failure).context("ending")?;
        steps.failed("kubeadm-join", failure.code())?;
        return match failure {
            // A failure of kubeadm's preflight checks gives status 1; any other failure is an error.
            RunError::Preflight(reasons) => {
                for reason in &reasons {
                    cli::warn(format!("kubeadm's checks: {reason}"));
                }
                Ok(Answer::No)
            }
            failure => Err(failure).context(format!("running {}", invocation.command_line())),
        };
    }

    steps.done("kubeadm-join")?;
    desired_settings.store_baseline(&ctx.new_checker(), &ctx.node_root).context("recording the settings")?;
    ctx.node_root.finish_run(Operation::Join).context("ending")?;
    out.emit(&change)?;
    report_findings(&ctx.check_drift()?, out)
}

//! Joining: what speaks against it, and doing it.

use std::thread;
use std::time::{Duration, Instant, SystemTime};

use cli::{Answer, Context, Out, StepReporter};
use kubeadm::cluster_info::VerifyError;
use kubeadm::{Credentials, NodeChecker, Operation, RunError, Stage, cluster_info};
use records::Status;

use crate::options::Looked;

/// So long the cluster may take to answer.
pub(crate) const ANSWER: Duration = Duration::from_secs(5);
/// So long the cluster may stumble. While a control plane joins, its only API server may not be
/// ready, and then no balancer holds its address. And before its controllers sign with a new
/// token they may have to elect a leader, which takes them 15 s and more where machines are busy.
const STUMBLE: Duration = Duration::from_secs(90);
/// Between two questions.
const PAUSE: Duration = Duration::from_millis(300);

/// Everything that can be told before anything is changed.
pub(crate) fn judge(looked: &Looked, stage: Stage) -> cli::Result<NodeChecker<'_>> {
    let mut judge = machine(looked, stage)?;
    if let Some(known) = looked.known().filter(|_| looked.live && !looked.is_in(stage)) {
        cluster(known, &mut judge);
    }
    Ok(judge)
}

/// Prints the findings that apply cannot fix, and warns of the minor ones.
pub(crate) fn report(judge: &NodeChecker, out: &mut Out) -> cli::Result {
    judge.findings.iter().filter(|finding| finding.status == Status::Warn).for_each(cli::warn_finding);
    plan_apply::report_remaining(0, &judge.failures().cloned().collect::<Vec<_>>(), out)
}

/// The same for somebody who is going to join: a cluster's address is waited for.
fn judge_patiently(looked: &Looked, stage: Stage) -> cli::Result<NodeChecker<'_>> {
    let mut judge = machine(looked, stage)?;
    if let Some(known) = looked.known().filter(|_| looked.live) {
        let endpoint = &known.endpoint;
        if !judge.has_failures() && kubeadm::wait_for_endpoint(endpoint, ANSWER).is_err() {
            cli::verbose(format!("no service listens at {endpoint}: waiting up to {} s", STUMBLE.as_secs()));
            // The finding says what came of it.
            kubeadm::wait_for_endpoint(endpoint, STUMBLE).ok();
        }
        cluster(known, &mut judge);
    }
    Ok(judge)
}

/// What can be told without the cluster.
fn machine(looked: &Looked, stage: Stage) -> cli::Result<NodeChecker<'_>> {
    let mut judge = looked.judge();
    let (status, why) = match (stage, looked.control_plane) {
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
    let found = judge.add_finding("stage", status, why);
    found.file = Some("/etc/kubernetes".into());
    if status == Status::Fail {
        found.fix = Some("`kubeadm reset` removes them, if they are not needed".into());
    }
    if matches!(stage, Stage::Unfinished { operation: Operation::Join, .. })
        && !looked.site.is_reset().context("looking at /etc/kubernetes")?
    {
        // The unfinished join may have been one to another cluster.
        judge.findings.extend(looked.compare()?.critical_failures().cloned());
    }
    let needs_credentials = !looked.is_in(stage);
    if let Some(known) = looked.known().filter(|_| needs_credentials) {
        credentials(known, looked.control_plane, &mut judge);
    } else if needs_credentials {
        let why = "no credentials given, so they cannot be checked";
        let found = judge.add_finding("token", Status::Unknown, why);
        found.fix = Some("`kubeadm-join renew` on a control plane, then --credentials".into());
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
    judge.check_runtime(&looked.socket);
    Ok(judge)
}

/// Whether the token and the key still hold, as far as their times are known.
fn credentials(known: &Credentials, control_plane: bool, judge: &mut NodeChecker) {
    let key = known.certificate_key_expires.filter(|_| control_plane);
    for (check, what, expires) in
        [("token", "the token", known.token_expires), ("certificate-key", "the certificate key", key)]
    {
        let Some(expires) = expires else { continue };
        let at = cli::rfc3339(expires).to_string();
        let found = match expires.duration_since(SystemTime::now()) {
            Ok(left) => judge.add_finding(
                check,
                Status::Pass,
                format!("{what} is valid for {}", crate::secrets::rough(left)),
            ),
            Err(over) => {
                let ago = crate::secrets::rough(over.duration());
                let found = judge.add_finding(check, Status::Fail, format!("{what} expired {ago} ago"));
                found.fix = Some("`kubeadm-join renew` on a control plane".into());
                found
            }
        };
        found.current = Some(at);
    }
}

/// Whether the cluster is the one the credentials are for. A new token takes
/// its controllers a moment to sign with, and so does an address on its way
/// from one balancer to the other.
fn cluster(known: &Credentials, judge: &mut NodeChecker) {
    judge.check_endpoint(&known.endpoint, ANSWER);
    let Some(token) = &known.token else { return };
    // What is refused anyway is not waited for.
    let deadline = Instant::now() + if judge.has_failures() { ANSWER } else { STUMBLE };
    let verdict = loop {
        let verdict = cluster_info::fetch(&known.endpoint, Instant::now() + ANSWER)
            .map(|info| cluster_info::verify(&info, token, Some(&known.ca_cert_hash)));
        let may_change = matches!(verdict, Ok(Err(VerifyError::Unsigned(_))) | Err(_));
        if !may_change || Instant::now() + PAUSE > deadline {
            break verdict;
        }
        thread::sleep(PAUSE);
    };
    let found = match verdict {
        Ok(Ok(_)) => {
            judge.add_finding("cluster-info", Status::Pass, "the cluster is the one the credentials are for")
        }
        Ok(Err(distrust)) => {
            let found = judge.add_finding("cluster-info", Status::Fail, distrust.to_string());
            found.fix = Some("run `kubeadm-join renew` on a control plane, and check the address".into());
            found
        }
        Err(error) => {
            let found = judge.add_finding(
                "cluster-info",
                Status::Fail,
                format!("the cluster does not identify itself: {error}"),
            );
            found.fix = Some("check that its API servers are up: `lb-stats`, `cluster-verify`".into());
            found
        }
    };
    found.current = Some(known.endpoint.clone());
}

pub(crate) fn apply(looked: &Looked, timeout: Duration, force: bool, out: &mut Out) -> cli::Result {
    let stage = looked.stage()?;
    let desired = looked.desired()?;
    if looked.is_in(stage) {
        if force {
            desired.accept_unobservable(&looked.site).context("recording the settings")?;
        }
        return report(&looked.compare()?, out);
    }
    let change = kubeadm::change_record(looked.host(), Some(&looked.document(true)?));
    // Registering is the last thing a worker does.
    let is_done = !looked.control_plane
        && matches!(stage, Stage::Unfinished { operation: Operation::Join, is_registered: true });
    if !is_done || looked.compare()?.critical_failures().next().is_some() {
        let judge = if force { judge(looked, stage)? } else { judge_patiently(looked, stage)? };
        if judge.has_failures() && !force {
            judge.failures().try_for_each(|one| out.emit(one))?;
            StepReporter::new(out).failed("check", "guard")?;
            return Ok(Answer::No);
        }
        judge.failures_and_warnings().for_each(cli::warn_finding);
    }
    let call = looked.call(stage, looked.document(false)?, timeout);
    let _lock = looked.site.start_run(Operation::Join).context("beginning")?;
    let mut steps = StepReporter::new(out);
    if !is_done && let Err(failure) = call.run() {
        looked.site.fail_run(Operation::Join, stage, &failure).context("ending")?;
        steps.failed("kubeadm-join", failure.code())?;
        return match failure {
            // What its own checks refuse is an answer; the rest is none.
            RunError::Preflight(reasons) => {
                reasons.iter().for_each(|reason| cli::warn(format!("kubeadm's checks: {reason}")));
                Ok(Answer::No)
            }
            failure => Err(failure).context(format!("running {}", call.command_line())),
        };
    }
    steps.done("kubeadm-join")?;
    desired.store_baseline(&looked.judge(), &looked.site).context("recording the settings")?;
    looked.site.finish_run(Operation::Join).context("ending")?;
    out.emit(&change)?;
    report(&looked.compare()?, out)
}

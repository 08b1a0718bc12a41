//! Waits for the rollouts of workloads, and reports their results.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use cli::{Answer, Context, Error, Out, Result};
use delivery_records::{Rollout, RunningImage};
use fault::FaultKind;
use kubernetes::Client;
use process::StopSignal;

use crate::Args;
use crate::digests::ImageDigests;
use crate::pods::{Progress, Snapshot, is_checked};
use crate::workload::{Workload, WorkloadKind};

/// The delay between polls of the cluster.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The connections and deadlines that the checks of all workloads share.
pub(crate) struct Checker<'a> {
    args: &'a Args,
    client: &'a Client,
    stop: &'a StopSignal,
    deadline: Instant,
    /// The end of `--wait`, until which a workload may be missing or have another image.
    arrival_deadline: Instant,
    digests: ImageDigests,
    /// The fields that the records of all workloads have in common.
    record: Rollout,
    /// The warnings that were printed, so that polling does not repeat them.
    warnings: BTreeSet<String>,
}

/// The images that run and, if the check failed, an error code and a message.
struct CheckResult {
    images: Vec<RunningImage>,
    /// Containers that run other images.
    unchecked_containers: Vec<String>,
    error: Option<&'static str>,
    reason: String,
}

impl<'a> Checker<'a> {
    pub(crate) fn new(
        args: &'a Args,
        client: &'a Client,
        stop: &'a StopSignal,
        deadline: Instant,
        digests: ImageDigests,
        record: Rollout,
    ) -> Self {
        let arrival_deadline = deadline.min(Instant::now() + *args.wait);
        Self { args, client, stop, deadline, arrival_deadline, digests, record, warnings: BTreeSet::new() }
    }

    /// Waits for one workload, and prints its records.
    pub(crate) fn check(&mut self, workload: (WorkloadKind, &str), out: &mut Out) -> Result {
        let CheckResult { images, unchecked_containers, error, reason } = self.wait_for(workload)?;
        let target = format!("{}/{}", self.args.namespace, workload.1);
        for image in &images {
            out.emit(image)?;
        }
        match error {
            None | Some("timeout") => {}
            Some("not_found") => self.warn_not_found(workload, &target),
            Some(_) => cli::warn(format!("{target}: {reason}")),
        }

        out.emit(&self.to_record(&target, unchecked_containers, error))?;
        if error == Some("timeout") {
            return Err(Error::unavailable(
                format!("waiting for {target}"),
                format!("time limit reached: {reason}"),
            ));
        }
        Ok(Answer::from(error.is_none()))
    }

    /// Checks every workload that has these labels and uses the image's repository. The release may add
    /// workloads, so they are listed again until none is new.
    pub(crate) fn check_selected(&mut self, selector: &str, out: &mut Out) -> Result {
        let mut checked = BTreeSet::new();
        let mut has_failed = false;
        loop {
            let mut workloads = self.select(selector)?;
            workloads.retain(|workload| !checked.contains(workload));
            if workloads.is_empty() && !checked.is_empty() {
                return Ok(Answer::from(!has_failed));
            }

            if workloads.is_empty() && (!self.may_still_arrive() || self.stop.sleep(POLL_INTERVAL)) {
                cli::warn(format!(
                    "{}: no workload with these labels uses the image's repository",
                    self.record.target
                ));
                out.emit(&self.to_record(&self.record.target, Vec::new(), Some("not_found")))?;
                return Ok(Answer::No);
            }

            for (kind, name) in workloads {
                match self.check((kind, &name), out) {
                    Ok(answer) => has_failed |= answer == Answer::No,
                    // Trying again would not undo the failure.
                    Err(error) if has_failed && error.kind() == FaultKind::Unavailable => {
                        cli::warn(error.to_string());
                        return Ok(Answer::No);
                    }
                    Err(error) => return Err(error),
                }
                checked.insert((kind, name));
            }
        }
    }

    /// Lists the workloads to check, and names the others that have these labels.
    fn select(&mut self, selector: &str) -> Result<Vec<(WorkloadKind, String)>> {
        let namespace = &self.args.namespace;
        let mut selected = Vec::new();
        for kind in WorkloadKind::ALL {
            let workloads =
                match Workload::list(self.client, kind, namespace, selector, self.request_deadline()) {
                    Err(error) if error.is_not_found() => continue,
                    // Few accounts have rights to a kind that most clusters lack.
                    Err(error) if error.is_denied() && kind == WorkloadKind::Rollout => {
                        self.warn_once("skipping Argo Rollouts: no permission to list them".to_owned());
                        continue;
                    }
                    workloads => workloads.context(format!("asking {}", self.client.server()))?,
                };

            for (name, Workload { containers, .. }) in workloads {
                let container_name = self.args.container.as_deref();
                if containers.is_empty()
                    || containers
                        .iter()
                        .any(|container| is_checked(container, &self.args.image, container_name))
                {
                    selected.push((kind, name));
                } else {
                    self.warn_once(format!(
                        "skipping the {} {namespace}/{name}: it has other images",
                        kind.name()
                    ));
                }
            }
        }

        Ok(selected)
    }

    /// Polls until the rollout of the image has finished or failed, or a deadline is reached.
    fn wait_for(&mut self, workload: (WorkloadKind, &str)) -> Result<CheckResult> {
        let image = &self.args.image;
        let container = self.args.container.as_deref();
        let mut snapshot = self.poll(workload)?;

        loop {
            let progress = self.progress(&snapshot);
            let should_keep_waiting = match &progress {
                Progress::Pending(_) => Instant::now() + POLL_INTERVAL < self.deadline,
                // During `--wait`, a finished or failed rollout may still be that of the previous release.
                _ if !self.may_still_arrive() => false,
                Progress::Done => self.evaluate(&snapshot, Progress::Done)?.error.is_some(),
                Progress::Failed(..) => !snapshot.is_release_of(image, container, &mut self.digests),
            };
            if !should_keep_waiting {
                return self.evaluate(&snapshot, progress);
            }

            if self.stop.sleep(POLL_INTERVAL) {
                return Err(Error::unavailable(format!("waiting for {}", workload.1), self.stop.reason()));
            }
            match self.poll(workload) {
                Ok(latest) => snapshot = latest,
                // A server that has responded before may be restarting.
                Err(error) if error.kind() == FaultKind::Unavailable => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// During `--wait`, a pod that is stuck with another image says nothing about the image that may still arrive.
    fn progress(&mut self, snapshot: &Snapshot) -> Progress {
        if !self.may_still_arrive() {
            return snapshot.progress();
        }

        let image = &self.args.image;
        let container = self.args.container.as_deref();
        snapshot
            .progress_tolerating(|pod| snapshot.runs_other_image(pod, image, container, &mut self.digests))
    }

    fn evaluate(&mut self, snapshot: &Snapshot, progress: Progress) -> Result<CheckResult> {
        let image = &self.args.image;
        let container = self.args.container.as_deref();
        let images = snapshot.images(image, container, &mut self.digests)?;
        let (error, reason) = match progress {
            Progress::Done if images.is_empty() => (Some("other_image"), snapshot.describe_other_images()),
            Progress::Done if images.iter().any(|image| !image.pass) => {
                (Some("other_image"), "it runs another image".to_owned())
            }
            Progress::Done => (None, String::new()),
            Progress::Failed(error, reason) => (Some(error), reason),
            Progress::Pending(reason) => (Some("timeout"), reason),
        };

        Ok(CheckResult {
            images,
            unchecked_containers: snapshot.unchecked_containers(image, container),
            error,
            reason,
        })
    }

    fn poll(&self, workload: (WorkloadKind, &str)) -> Result<Snapshot> {
        Snapshot::fetch(self.client, workload, &self.args.namespace, self.request_deadline())
            .context(format!("asking {}", self.client.server()))
    }

    fn may_still_arrive(&self) -> bool {
        let now = Instant::now();
        now < self.arrival_deadline && now + POLL_INTERVAL < self.deadline
    }

    fn request_deadline(&self) -> Instant {
        self.deadline.min(Instant::now() + REQUEST_TIMEOUT)
    }

    fn to_record(&self, target: &str, unchecked_containers: Vec<String>, error: Option<&str>) -> Rollout {
        Rollout {
            target: target.to_owned(),
            running: Some(error.is_none()),
            unjudged: Some(unchecked_containers),
            pass: error.is_none(),
            error: error.map(str::to_owned),
            ..self.record.clone()
        }
    }

    fn warn_once(&mut self, message: String) {
        if self.warnings.insert(message.clone()) {
            cli::warn(message);
        }
    }

    /// Warns that the workload does not exist, and suggests workloads of other kinds with the same name.
    fn warn_not_found(&self, (kind, name): (WorkloadKind, &str), target: &str) {
        let other_kinds =
            Workload::kinds_with_name(self.client, kind, &self.args.namespace, name, self.request_deadline());
        let suggestions: Vec<_> =
            other_kinds.iter().map(|other_kind| format!("--{} {name}", other_kind.name())).collect();
        let message = format!("{target}: there is no such {}", kind.name());

        if suggestions.is_empty() {
            cli::warn(message);
        } else {
            cli::warn_with_hint(
                message,
                format!("there is something else of this name: {}", suggestions.join(" or ")),
            );
        }
    }
}

//! Evaluates the progress of a rollout from a workload and its pods.

use std::time::Instant;

use delivery_records::RunningImage;
use kubernetes::{Client, Container, ContainerStatus, Pod};
use oci::Reference;

use crate::digests::{ImageDigests, ImageId};
use crate::workload::{Workload, WorkloadKind, containers};

/// The waiting reasons from which a container does not recover on its own.
const STUCK_REASONS: [&str; 4] =
    ["ImagePullBackOff", "CrashLoopBackOff", "InvalidImageName", "ErrImageNeverPull"];

/// A workload and its pods at one point in time.
#[derive(Debug, Default)]
pub(crate) struct Snapshot {
    /// `None` if the workload does not exist.
    workload: Option<Workload>,
    /// The pods of the newest template, without terminating and finished ones.
    pods: Vec<Pod>,
    old_pods: Vec<Pod>,
}

/// Whether the new pods of a workload are all ready, cannot become ready, or are still starting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// All pods are new, and ready.
    Done,
    /// The rollout cannot finish; holds an error code and a message.
    Failed(&'static str, String),
    /// The rollout has not finished yet, for this reason.
    Pending(String),
}

impl Snapshot {
    pub(crate) fn fetch(
        client: &Client,
        (kind, name): (WorkloadKind, &str),
        namespace: &str,
        deadline: Instant,
    ) -> kubernetes::Result<Self> {
        let workload_and_pods = Workload::find(client, kind, namespace, name, deadline)?;
        Ok(workload_and_pods.map_or_else(Self::default, |(workload, [pods, old_pods])| Self {
            workload: Some(workload),
            pods,
            old_pods,
        }))
    }

    /// Evaluates the rollout. The observed generation is checked first: until the controller has seen the
    /// change, the status describes the previous rollout.
    pub(crate) fn progress(&self) -> Progress {
        self.progress_tolerating(|_| false)
    }

    /// Like [`Self::progress`], but a stuck pod of the newest template is no failure if `is_tolerated` says so.
    pub(crate) fn progress_tolerating(&self, mut is_tolerated: impl FnMut(&Pod) -> bool) -> Progress {
        let Some(workload) = &self.workload else {
            return Progress::Failed("not_found", "not found".to_owned());
        };
        if !workload.is_observed {
            return Progress::Pending("the cluster has not processed the change yet".to_owned());
        }
        if workload.desired_pods == 0 {
            return Progress::Failed("no_pods", "it is scaled to 0".to_owned());
        }

        for pod in &self.pods {
            if let Some(reason) = describe_stuck(pod)
                && !is_tolerated(pod)
            {
                return Progress::Failed("stuck", reason);
            }
        }
        if let Some(reason) = self.old_pods.iter().find_map(describe_stuck)
            && workload.is_ordered
        {
            let reason =
                format!("{reason}; the others wait for this old pod, and it stays until you delete it");
            return Progress::Failed("stuck", reason);
        }

        if let Some(reason) = &workload.failure_reason {
            return Progress::Failed("stuck", reason.clone());
        }

        // An unscheduled pod has no container statuses.
        let is_ready = |pod: &&Pod| {
            let containers = &pod.status.container_statuses;
            !containers.is_empty() && containers.iter().all(|container| container.ready)
        };
        let ready_count = self.pods.iter().filter(is_ready).count();
        if workload.is_complete && ready_count >= workload.desired_pods as usize {
            return Progress::Done;
        }

        let details = workload.hold_reason.clone().into_iter().chain(self.waiting_reason());
        let details: String = details.map(|details| format!("; {details}")).collect();
        let Workload { desired_pods, old_pods, .. } = workload;
        Progress::Pending(format!(
            "{ready_count} of {desired_pods} new pods are ready, {old_pods} old ones are left{details}"
        ))
    }

    /// Returns the first reason why a pod is unscheduled or a container is waiting, or else why pods cannot
    /// be created.
    fn waiting_reason(&self) -> Option<String> {
        let pod_reason = self.pods.iter().find_map(|pod| {
            let is_unscheduled = |condition: &&kubernetes::Condition| {
                condition.kind == "PodScheduled" && condition.status == "False"
            };
            let condition =
                pod.status.conditions.iter().find(is_unscheduled).map(|condition| &condition.message);
            let mut waiting_messages = container_statuses(pod)
                .filter_map(|entry| entry.state.waiting.as_ref())
                .map(|entry| &entry.message);
            let message = condition.or_else(|| waiting_messages.find(|message| !message.is_empty()))?;
            Some(format!("{}: {message}", pod.namespaced_name()))
        });
        pod_reason.or_else(|| self.workload.as_ref()?.replica_failure.clone())
    }

    /// Returns a record for each container that should run `image`, with the digest that it runs.
    pub(crate) fn images(
        &self,
        image: &Reference,
        container: Option<&str>,
        digests: &mut ImageDigests,
    ) -> cli::Result<Vec<RunningImage>> {
        let containers = self.checked_containers(image, container);
        let mut images = Vec::new();
        for pod in &self.pods {
            for status in container_statuses(pod).filter(|status| containers.contains(&status.name)) {
                let image_id = ImageId::parse(&status.image_id);
                images.push(RunningImage {
                    target: pod.namespaced_name(),
                    container: status.name.clone(),
                    ready: status.ready,
                    pass: image_id.as_ref().map_or(Ok(false), |image_id| digests.matches(image_id))?,
                    why: status.state.waiting.as_ref().map(|waiting| waiting.reason.clone()),
                    digest: image_id.map(|id| id.digest.to_string()),
                });
            }
        }

        Ok(images)
    }

    /// Returns the names of the containers that are not checked.
    pub(crate) fn unchecked_containers(
        &self,
        image: &Reference,
        container_name: Option<&str>,
    ) -> Vec<String> {
        let checked_names = self.checked_containers(image, container_name);
        self.all_containers()
            .into_iter()
            .map(|container| container.name)
            .filter(|name| !checked_names.contains(name))
            .collect()
    }

    /// Returns the names of the containers to check: the named one, or those with an image of the same
    /// repository.
    fn checked_containers(&self, image: &Reference, container_name: Option<&str>) -> Vec<String> {
        let containers = self.all_containers().into_iter();
        containers
            .filter(|container| is_checked(container, image, container_name))
            .map(|container| container.name)
            .collect()
    }

    /// Whether the newest template is known to be a release of `image`. The image IDs of its pods decide,
    /// since a tag may have moved; if nothing was pulled yet, the registry resolves the template's reference.
    pub(crate) fn is_release_of(
        &self,
        image: &Reference,
        container: Option<&str>,
        digests: &mut ImageDigests,
    ) -> bool {
        let Ok(mut running_images) = self.images(image, container, digests) else { return false };
        running_images.retain(|running| running.digest.is_some());
        if !running_images.is_empty() {
            return running_images.iter().any(|running| running.pass);
        }
        let containers = self.all_containers();
        let checked = containers.iter().filter(|candidate| is_checked(candidate, image, container));
        checked
            .filter_map(|container| container.image.parse().ok())
            .any(|reference| digests.is_named_by(&reference))
    }

    /// Whether a pod is known to run another image: its checked containers report image IDs, and none is that of `image`.
    pub(crate) fn runs_other_image(
        &self,
        pod: &Pod,
        image: &Reference,
        container: Option<&str>,
        digests: &mut ImageDigests,
    ) -> bool {
        let containers = self.checked_containers(image, container);
        let statuses = container_statuses(pod).filter(|status| containers.contains(&status.name));
        let image_ids: Vec<_> = statuses.filter_map(|status| ImageId::parse(&status.image_id)).collect();

        !image_ids.is_empty() && image_ids.iter().all(|id| matches!(digests.matches(id), Ok(false)))
    }

    /// Returns the containers of the pod template, or those of a pod if another object holds the template.
    fn all_containers(&self) -> Vec<Container> {
        let template =
            self.workload.iter().flat_map(|workload| workload.containers.clone()).collect::<Vec<_>>();
        match self.pods.first() {
            Some(pod) if template.is_empty() => containers(&pod.spec),
            _ => template,
        }
    }

    /// Describes the images of the containers, for when none comes from the expected repository.
    pub(crate) fn describe_other_images(&self) -> String {
        let descriptions: Vec<_> = self
            .all_containers()
            .iter()
            .map(|container| format!("{} runs {}", container.name, container.image))
            .collect();
        format!("no container runs an image of this repository: {}", descriptions.join(", "))
    }
}

/// Whether a container is the named one or, without a name, has an image of the same repository.
pub(crate) fn is_checked(container: &Container, image: &Reference, container_name: Option<&str>) -> bool {
    match container_name {
        Some(name) => container.name == name,
        None => container.image.parse::<Reference>().is_ok_and(|reference| {
            (&reference.registry, &reference.repository) == (&image.registry, &image.repository)
        }),
    }
}

fn container_statuses(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> {
    pod.status.init_container_statuses.iter().chain(&pod.status.container_statuses)
}

/// Describes the first container that is waiting for one of the `STUCK_REASONS`.
fn describe_stuck(pod: &Pod) -> Option<String> {
    let mut waiting_containers =
        container_statuses(pod).filter_map(|status| Some((&status.name, status.state.waiting.as_ref()?)));
    let (name, state) =
        waiting_containers.find(|(_, state)| STUCK_REASONS.contains(&state.reason.as_str()))?;
    Some(format!("{name} of {}: {}: {}", pod.namespaced_name(), state.reason, state.message))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn build_snapshot(generation: u32, status: &Value, container: &Value) -> Snapshot {
        let workload = json!({
            "metadata": {"name": "api", "generation": 2},
            "spec": {"replicas": 1, "template": {"spec": {"containers": [{"name": "c", "image": "registry.lan/shop/api:1.4"}]}}},
            "status": {"observedGeneration": generation, "replicas": 1, "updatedReplicas": 1, "availableReplicas": 1, "conditions": status},
        });

        let pod = json!({"metadata": {"name": "api-1", "namespace": "shop"}, "status": {"containerStatuses": [container]}});
        Snapshot {
            workload: Some(Workload::from_json(WorkloadKind::Deployment, workload)),
            pods: vec![serde_json::from_value(pod).unwrap()],
            old_pods: Vec::new(),
        }
    }

    #[test]
    fn a_rollout_is_done_only_at_the_current_generation() {
        let ready_status = json!({"name": "c", "ready": true});
        assert_eq!(build_snapshot(2, &json!([]), &ready_status).progress(), Progress::Done);
        assert!(matches!(build_snapshot(1, &json!([]), &ready_status).progress(), Progress::Pending(_)));
        assert!(matches!(Snapshot::default().progress(), Progress::Failed("not_found", _)));
    }

    #[test]
    fn fails_immediately_on_unrecoverable_states() {
        for (reason, is_stuck) in
            [("ImagePullBackOff", true), ("CrashLoopBackOff", true), ("ContainerCreating", false)]
        {
            let waiting_status =
                json!({"name": "c", "ready": false, "state": {"waiting": {"reason": reason}}});
            let progress = build_snapshot(2, &json!([]), &waiting_status).progress();
            assert_eq!(matches!(progress, Progress::Failed("stuck", _)), is_stuck, "{progress:?}");
        }

        let deadline_exceeded = json!([{"type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded", "message": "late"}]);
        let progress =
            build_snapshot(2, &deadline_exceeded, &json!({"name": "c", "ready": false})).progress();
        assert_eq!(progress, Progress::Failed("stuck", "late".to_owned()));
    }

    #[test]
    fn only_a_stuck_pod_that_is_not_tolerated_fails_the_rollout() {
        let status =
            json!({"name": "c", "ready": false, "state": {"waiting": {"reason": "CrashLoopBackOff"}}});
        let mut snapshot = build_snapshot(2, &json!([]), &status);
        let is_first = |pod: &Pod| pod.metadata.name == "api-1";
        assert!(matches!(snapshot.progress_tolerating(is_first), Progress::Pending(_)));

        let mut second = snapshot.pods[0].clone();
        second.metadata.name = "api-2".to_owned();
        snapshot.pods.push(second);
        let progress = snapshot.progress_tolerating(is_first);
        assert!(matches!(progress, Progress::Failed("stuck", reason) if reason.contains("shop/api-2")));
    }

    /// kubernetes#67250: the new template has the fix, but its pods are never created.
    #[test]
    fn an_old_pod_that_never_gets_ready_keeps_an_ordered_set_waiting() {
        let status =
            json!({"name": "c", "ready": false, "state": {"waiting": {"reason": "CrashLoopBackOff"}}});
        let mut snapshot = build_snapshot(2, &json!([]), &status);
        snapshot.old_pods = std::mem::take(&mut snapshot.pods);
        assert!(matches!(snapshot.progress(), Progress::Pending(_)));
        snapshot.workload.as_mut().unwrap().is_ordered = true;
        assert!(
            matches!(snapshot.progress(), Progress::Failed("stuck", reason) if reason.contains("until you delete it"))
        );
    }

    /// helm#2426: other tools report only "timed out waiting for the condition".
    #[test]
    fn reports_why_a_rollout_is_pending() {
        let waiting_status = json!({"name": "c", "ready": false, "state": {"waiting": {"reason": "CreateContainerConfigError", "message": "secret \"db\" not found"}}});
        let mut snapshot = build_snapshot(2, &json!([]), &waiting_status);
        let message = |snapshot: &Snapshot| {
            if let Progress::Pending(reason) = snapshot.progress() { reason } else { String::new() }
        };
        assert!(
            message(&snapshot).ends_with("shop/api-1: secret \"db\" not found"),
            "{}",
            message(&snapshot)
        );

        let unscheduled_status = json!({"conditions": [{"type": "PodScheduled", "status": "False", "message": "0/6 nodes are available"}]});
        snapshot.pods[0].status = serde_json::from_value(unscheduled_status).unwrap();
        assert!(
            message(&snapshot).starts_with("0 of 1")
                && message(&snapshot).ends_with("0/6 nodes are available")
        );

        let quota = json!([{"type": "ReplicaFailure", "status": "True", "message": "exceeded quota"}]);
        let snapshot = Snapshot { pods: Vec::new(), ..self::build_snapshot(2, &quota, &json!({})) };
        assert!(message(&snapshot).ends_with("exceeded quota"), "{}", message(&snapshot));
    }

    #[test]
    fn selects_containers_by_repository_or_name() {
        let snapshot = build_snapshot(2, &json!([]), &json!({}));
        let image: Reference = format!("registry.lan/shop/api@sha256:{}", "a".repeat(64)).parse().unwrap();
        let other_image: Reference = "registry.lan/shop/web".parse().unwrap();
        assert_eq!(snapshot.checked_containers(&image, None), ["c"]);
        assert!(snapshot.checked_containers(&other_image, None).is_empty());
        assert_eq!(snapshot.checked_containers(&other_image, Some("c")), ["c"]);
    }
}

//! The pods of a workload, and how far its rollout is.

use std::time::Instant;

use delivery_records::RunningImage;
use kubernetes::{Client, Container, ContainerStatus, Pod};
use oci::Reference;

use crate::family::{Family, Running};
use crate::workload::{Maker, Workload, containers};

/// What does not get better by itself.
const STUCK: [&str; 4] = ["ImagePullBackOff", "CrashLoopBackOff", "InvalidImageName", "ErrImageNeverPull"];

/// What the cluster says.
#[derive(Debug, Default)]
pub(crate) struct Seen {
    /// None if there is no such thing.
    workload: Option<Workload>,
    /// The pods of its newest template, without those that go.
    pods: Vec<Pod>,
    /// Those of older templates.
    old: Vec<Pod>,
}

/// How far a rollout is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// All pods are new, and ready.
    Done,
    /// It will not be: a word and a sentence for why.
    No(&'static str, String),
    /// It may still be.
    Coming(String),
}

impl Seen {
    pub(crate) fn of(
        client: &Client,
        (maker, name): (Maker, &str),
        namespace: &str,
        deadline: Instant,
    ) -> kubernetes::Result<Self> {
        let found = Workload::find(client, maker, namespace, name, deadline)?;
        Ok(found.map_or_else(Self::default, |(workload, [pods, old])| Self {
            workload: Some(workload),
            pods,
            old,
        }))
    }

    /// How far it is. The first rule is the oldest trap: until the controller has seen the change, the
    /// status is that of the rollout before.
    pub(crate) fn judge(&self) -> Standing {
        let Some(workload) = &self.workload else {
            return Standing::No("not_found", "not found".to_owned());
        };
        if !workload.is_seen {
            return Standing::Coming("the cluster has not processed the change yet".to_owned());
        }
        if workload.wanted == 0 {
            return Standing::No("no_pods", "it is scaled to 0".to_owned());
        }
        if let Some(why) = stuck(&self.pods) {
            return Standing::No("stuck", why);
        }
        if let Some(why) = stuck(&self.old).filter(|_| workload.is_ordered) {
            let why = format!("{why}; the others wait for this old pod, and it stays until you delete it");
            return Standing::No("stuck", why);
        }
        if let Some(why) = &workload.given_up {
            return Standing::No("stuck", why.clone());
        }
        // Of a pod that has no node yet nothing is said.
        let is_ready = |pod: &&Pod| {
            let containers = &pod.status.container_statuses;
            !containers.is_empty() && containers.iter().all(|it| it.ready)
        };
        let ready = self.pods.iter().filter(is_ready).count();
        if workload.is_through && ready >= workload.wanted as usize {
            return Standing::Done;
        }
        let why = workload.held.clone().into_iter().chain(self.waits());
        let why: String = why.map(|why| format!("; {why}")).collect();
        let Workload { wanted, old, .. } = workload;
        Standing::Coming(format!("{ready} of {wanted} new pods are ready, {old} old ones are left{why}"))
    }

    /// What the first pod waits for that says so, a node or something a container needs; or why there are none.
    fn waits(&self) -> Option<String> {
        let pods = self.pods.iter().find_map(|pod| {
            let no_node = |it: &&kubernetes::Condition| it.kind == "PodScheduled" && it.status == "False";
            let condition = pod.status.conditions.iter().find(no_node).map(|it| &it.message);
            let mut waiting = statuses(pod).filter_map(|it| it.state.waiting.as_ref()).map(|it| &it.message);
            let why = condition.or_else(|| waiting.find(|message| !message.is_empty()))?;
            Some(format!("{}: {why}", pod.namespaced_name()))
        });
        pods.or_else(|| self.workload.as_ref()?.refused.clone())
    }

    /// What runs in the containers that should run `image`.
    pub(crate) fn images(
        &self,
        image: &Reference,
        container: Option<&str>,
        family: &mut Family,
    ) -> cli::Result<Vec<RunningImage>> {
        let containers = self.containers(image, container);
        let mut found = Vec::new();
        for pod in &self.pods {
            for status in statuses(pod).filter(|it| containers.contains(&it.name)) {
                let running = Running::parse(&status.image_id);
                found.push(RunningImage {
                    target: pod.namespaced_name(),
                    container: status.name.clone(),
                    ready: status.ready,
                    pass: running.as_ref().map_or(Ok(false), |running| family.has(running))?,
                    why: status.state.waiting.as_ref().map(|it| it.reason.clone()),
                    digest: running.map(|it| it.digest.to_string()),
                });
            }
        }
        Ok(found)
    }

    /// The names of those that are not meant.
    pub(crate) fn unjudged(&self, image: &Reference, named: Option<&str>) -> Vec<String> {
        let meant = self.containers(image, named);
        self.all().into_iter().map(|it| it.name).filter(|name| !meant.contains(name)).collect()
    }

    /// The names of those that are meant.
    fn containers(&self, image: &Reference, named: Option<&str>) -> Vec<String> {
        let is_meant = |it: &Container| match named {
            Some(name) => it.name == name,
            None => it
                .image
                .parse::<Reference>()
                .is_ok_and(|it| (&it.registry, &it.repository) == (&image.registry, &image.repository)),
        };
        self.all().into_iter().filter(is_meant).map(|it| it.name).collect()
    }

    /// All containers of its template; of a pod, where another object has the template.
    fn all(&self) -> Vec<Container> {
        let template = self.workload.iter().flat_map(|it| it.containers.clone()).collect::<Vec<_>>();
        match self.pods.first() {
            Some(pod) if template.is_empty() => containers(&pod.spec),
            _ => template,
        }
    }

    /// What its containers run, if none of them runs the image.
    pub(crate) fn others(&self) -> String {
        let all: Vec<_> = self.all().iter().map(|it| format!("{} runs {}", it.name, it.image)).collect();
        format!("no container runs an image of this repository: {}", all.join(", "))
    }
}

fn statuses(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> {
    pod.status.init_container_statuses.iter().chain(&pod.status.container_statuses)
}

/// The first container that does not get any further.
fn stuck(pods: &[Pod]) -> Option<String> {
    pods.iter().find_map(|pod| {
        let mut waiting = statuses(pod).filter_map(|it| Some((&it.name, it.state.waiting.as_ref()?)));
        let (name, why) = waiting.find(|(_, why)| STUCK.contains(&why.reason.as_str()))?;
        Some(format!("{name} of {}: {}: {}", pod.namespaced_name(), why.reason, why.message))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn seen(generation: u32, status: &Value, container: &Value) -> Seen {
        let workload = json!({
            "metadata": {"name": "api", "generation": 2},
            "spec": {"replicas": 1, "template": {"spec": {"containers": [{"name": "c", "image": "registry.lan/shop/api:1.4"}]}}},
            "status": {"observedGeneration": generation, "replicas": 1, "updatedReplicas": 1, "availableReplicas": 1, "conditions": status},
        });
        let pod = json!({"metadata": {"name": "api-1", "namespace": "shop"}, "status": {"containerStatuses": [container]}});
        Seen {
            workload: Some(Workload::read(Maker::Deployment, workload)),
            pods: vec![serde_json::from_value(pod).unwrap()],
            old: Vec::new(),
        }
    }

    #[test]
    fn a_rollout_is_done_when_its_own_status_says_so_and_not_the_one_before() {
        let ready = json!({"name": "c", "ready": true});
        assert_eq!(seen(2, &json!([]), &ready).judge(), Standing::Done);
        assert!(matches!(seen(1, &json!([]), &ready).judge(), Standing::Coming(_)));
        assert!(matches!(Seen::default().judge(), Standing::No("not_found", _)));
    }

    #[test]
    fn what_does_not_get_better_is_a_no_at_once() {
        for (reason, is_no) in
            [("ImagePullBackOff", true), ("CrashLoopBackOff", true), ("ContainerCreating", false)]
        {
            let waits = json!({"name": "c", "ready": false, "state": {"waiting": {"reason": reason}}});
            let standing = seen(2, &json!([]), &waits).judge();
            assert_eq!(matches!(standing, Standing::No("stuck", _)), is_no, "{standing:?}");
        }
        let late = json!([{"type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded", "message": "late"}]);
        let standing = seen(2, &late, &json!({"name": "c", "ready": false})).judge();
        assert_eq!(standing, Standing::No("stuck", "late".to_owned()));
    }

    /// kubernetes#67250: the new template mends it, and its pods never come.
    #[test]
    fn an_old_pod_that_never_gets_ready_keeps_an_ordered_set_waiting() {
        let status =
            json!({"name": "c", "ready": false, "state": {"waiting": {"reason": "CrashLoopBackOff"}}});
        let mut seen = seen(2, &json!([]), &status);
        seen.old = std::mem::take(&mut seen.pods);
        assert!(matches!(seen.judge(), Standing::Coming(_)));
        seen.workload.as_mut().unwrap().is_ordered = true;
        assert!(matches!(seen.judge(), Standing::No("stuck", why) if why.contains("until you delete it")));
    }

    /// helm#2426: "timed out waiting for the condition" is all that others say.
    #[test]
    fn who_waits_is_told_for_what() {
        let waits = json!({"name": "c", "ready": false, "state": {"waiting": {"reason": "CreateContainerConfigError", "message": "secret \"db\" not found"}}});
        let mut seen = seen(2, &json!([]), &waits);
        let told = |seen: &Seen| if let Standing::Coming(why) = seen.judge() { why } else { String::new() };
        assert!(told(&seen).ends_with("shop/api-1: secret \"db\" not found"), "{}", told(&seen));
        let pending = json!({"conditions": [{"type": "PodScheduled", "status": "False", "message": "0/6 nodes are available"}]});
        seen.pods[0].status = serde_json::from_value(pending).unwrap();
        assert!(told(&seen).starts_with("0 of 1") && told(&seen).ends_with("0/6 nodes are available"));
        let quota = json!([{"type": "ReplicaFailure", "status": "True", "message": "exceeded quota"}]);
        let seen = Seen { pods: Vec::new(), ..self::seen(2, &quota, &json!({})) };
        assert!(told(&seen).ends_with("exceeded quota"), "{}", told(&seen));
    }

    #[test]
    fn a_container_is_known_by_its_repository_or_its_name() {
        let seen = seen(2, &json!([]), &json!({}));
        let image: Reference = format!("registry.lan/shop/api@sha256:{}", "a".repeat(64)).parse().unwrap();
        let other: Reference = "registry.lan/shop/web".parse().unwrap();
        assert_eq!(seen.containers(&image, None), ["c"]);
        assert!(seen.containers(&other, None).is_empty());
        assert_eq!(seen.containers(&other, Some("c")), ["c"]);
    }
}

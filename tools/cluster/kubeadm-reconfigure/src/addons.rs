//! Changes the image of kube-proxy and `CoreDNS` and kube-proxy's configuration, and follows their rollout.
//!
//! kubeadm's own phases would replace these objects whole, and with them the user's edits.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use cli::{Context, Error};
use kubeadm::{Addon, Difference, NodeChecker};
use kubernetes::{Client, ObjectMeta};
use process::StopSignal;
use records::Status;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::cluster::REQUEST_TIMEOUT;

/// The field `current` of a finding about a rollout that does not advance.
pub(crate) const STALLED: &str = "stalled";
pub(crate) const STALLED_FIX: &str =
    "bring back or remove the nodes that are not Ready; the rollout then continues";
/// The annotation of a pod template that restarts its pods, and identifies the new ones.
const REVISION_ANNOTATION: &str = "bareplane/settings";
pub(crate) const PROXY_CONFIG_MAP: &str = "/api/v1/namespaces/kube-system/configmaps/kube-proxy";
/// The entries of that `ConfigMap`.
const PROXY_CONFIG: &str = "config.conf";
const PROXY_KUBECONFIG: &str = "kubeconfig.conf";
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Time for which all pods must stay ready. kube-proxy has no probe, so it is Ready until it exits.
const SETTLE_TIME: Duration = Duration::from_secs(6);
const MAX_RESTARTS: u64 = 2;
/// The reasons for which a container waits if its image cannot be pulled.
const IMAGE_FAILURES: [&str; 3] = ["ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull"];

/// The merge patches that change an add-on, and those that restore it.
pub(crate) struct AddonChange {
    pub(crate) addon: Addon,
    pub(crate) has_new_config: bool,
    pub(crate) patches: Vec<(String, Value)>,
    pub(crate) undo: Vec<(String, Value)>,
    revision: String,
    /// False for `CoreDNS` in a cluster without a pod network, whose pods cannot start either way.
    was_running: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Rollout {
    Complete,
    Stalled(String),
    Failed(String),
}

/// A `DaemonSet` or a `Deployment`.
#[derive(Default, Deserialize)]
struct Workload {
    metadata: ObjectMeta,
    spec: WorkloadSpec,
    #[serde(default)]
    status: WorkloadStatus,
}

#[derive(Default, Deserialize)]
struct WorkloadSpec {
    replicas: Option<u64>,
    template: Template,
}

#[derive(Default, Deserialize)]
struct Template {
    #[serde(default)]
    metadata: ObjectMeta,
    spec: TemplateSpec,
}

#[derive(Default, Deserialize)]
struct TemplateSpec {
    /// Unparsed, because a merge patch replaces the whole list.
    containers: Vec<Value>,
}

/// The fields that are read from an item of [`TemplateSpec::containers`].
#[derive(Deserialize)]
struct Container {
    name: String,
    #[serde(default)]
    image: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct WorkloadStatus {
    available_replicas: u64,
    desired_number_scheduled: u64,
    current_number_scheduled: u64,
    updated_number_scheduled: u64,
}

#[derive(Deserialize)]
struct ConfigMap {
    #[serde(default)]
    data: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct Pod {
    metadata: ObjectMeta,
    #[serde(default)]
    status: PodStatus,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct PodStatus {
    container_statuses: Vec<ContainerStatus>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ContainerStatus {
    ready: bool,
    restart_count: u64,
    state: kubernetes::ContainerState,
}

/// Returns the object at a path; `None` if there is none.
fn get<T: DeserializeOwned>(client: &Client, path: &str) -> cli::Result<Option<T>> {
    match client.get(path, Instant::now() + REQUEST_TIMEOUT) {
        Err(error) if error.is_not_found() => Ok(None),
        result => result.map(Some).context(format!("reading {path}")),
    }
}

/// Returns an entry of the `ConfigMap` at a path; `None` if either does not exist.
pub(crate) fn config_map_entry(client: &Client, path: &str, key: &str) -> cli::Result<Option<String>> {
    let config_map: Option<ConfigMap> = get(client, path)?;
    Ok(config_map.and_then(|mut config_map| config_map.data.remove(key)))
}

impl AddonChange {
    /// Compares the add-on with the objects that kubeadm has rendered; `None` if it is absent or would not change.
    pub(crate) fn plan(
        client: &Client,
        addon: Addon,
        rendered: &[Value],
        image_differences: &[&Difference],
        is_config_due: bool,
        moved_kubeconfig: Option<&(String, String)>,
    ) -> cli::Result<Option<Self>> {
        let Some(workload) = get::<Workload>(client, &addon.path())? else { return Ok(None) };
        let template = &workload.spec.template;
        let mut patches = Vec::new();
        let mut undo = Vec::new();

        if is_config_due
            && let Some(config) = rendered_proxy_config(rendered)
            && let Some(config_map) = get::<ConfigMap>(client, PROXY_CONFIG_MAP)?
        {
            let current = config_map.data.get(PROXY_CONFIG).map(String::as_str);
            if current.map(str::trim_end) != Some(config.trim_end()) {
                patches.push(proxy_entry_patch(PROXY_CONFIG, Some(config)));
                undo.push(proxy_entry_patch(PROXY_CONFIG, current));
            }
        }
        let has_new_config = !patches.is_empty();

        if let Some((before, after)) = moved_kubeconfig {
            patches.push(proxy_entry_patch(PROXY_KUBECONFIG, Some(after)));
            undo.push(proxy_entry_patch(PROXY_KUBECONFIG, Some(before)));
        }

        let mut containers = template.spec.containers.clone();
        if !image_differences.is_empty()
            && let Some(image) = rendered_image(rendered)
        {
            let takes_tag = image_differences.iter().any(|difference| difference.name.ends_with(" tag"));
            set_image(&mut containers, addon, image, takes_tag)?;
        }

        if patches.is_empty() && containers == template.spec.containers {
            return Ok(None);
        }

        let change = json!([workload.metadata.generation, patches, containers]);
        let revision = files::sha256_hex(change.to_string().as_bytes())[..12].to_owned();
        let former_revision = template.metadata.annotations.get(REVISION_ANNOTATION).map(String::as_str);
        patches.push(template_patch(addon, Some(&revision), &containers));
        undo.push(template_patch(addon, former_revision, &template.spec.containers));

        let was_running = addon == Addon::KubeProxy || workload.status.available_replicas > 0;
        Ok(Some(Self { addon, has_new_config, patches, undo, revision, was_running }))
    }

    /// Waits until every pod is new and ready, one of them fails, or none has become ready for `timeout`.
    pub(crate) fn wait(&self, client: &Client, timeout: Duration) -> cli::Result<Rollout> {
        if !self.was_running {
            return Ok(Rollout::Complete);
        }

        let context = format!("waiting for {}", self.addon.name());
        let stop = StopSignal::on_signals().context(&context)?;
        let label = if self.addon == Addon::KubeProxy { "kube-proxy" } else { "kube-dns" };
        let selector = format!("labelSelector=k8s-app%3D{label}");
        let mut progress_at = Instant::now();
        let mut most_ready = 0;
        let mut complete_at = None;

        loop {
            stop.sleep(POLL_INTERVAL);
            if stop.is_requested() {
                return Err(Error::unavailable(context, "interrupted"));
            }

            let workload: Workload = get(client, &self.addon.path())?.unwrap_or_default();
            let pods: Vec<Pod> = client
                .list("/api/v1/namespaces/kube-system/pods", &selector, Instant::now() + REQUEST_TIMEOUT)
                .context(&context)?;
            let ready_count = match count_ready(&pods, &self.revision) {
                Ok(count) => count,
                Err(reason) => return Ok(Rollout::Failed(reason)),
            };

            // Only a Deployment has `replicas`.
            let wanted_count = workload.spec.replicas.unwrap_or(workload.status.desired_number_scheduled);
            if ready_count >= wanted_count {
                let complete_since = complete_at.get_or_insert_with(Instant::now);
                if complete_since.elapsed() >= SETTLE_TIME {
                    return Ok(Rollout::Complete);
                }
                continue;
            }

            complete_at = None;
            if ready_count > most_ready {
                progress_at = Instant::now();
                most_ready = ready_count;
            } else if progress_at.elapsed() > timeout {
                return Ok(Rollout::Stalled(format!(
                    "{ready_count} of {wanted_count} pods have the new settings"
                )));
            }
        }
    }
}

/// Returns kube-proxy's configuration from the objects that kubeadm has rendered.
fn rendered_proxy_config(rendered: &[Value]) -> Option<&str> {
    rendered.iter().find_map(|object| object["data"][PROXY_CONFIG].as_str())
}

/// Returns the workload's image from the objects that kubeadm has rendered.
fn rendered_image(rendered: &[Value]) -> Option<&str> {
    rendered.iter().find_map(|object| object["spec"]["template"]["spec"]["containers"][0]["image"].as_str())
}

/// Returns the path and the patch that set an entry of kube-proxy's `ConfigMap`. `None` removes the entry.
fn proxy_entry_patch(key: &str, text: Option<&str>) -> (String, Value) {
    (PROXY_CONFIG_MAP.to_owned(), json!({"data": {key: text}}))
}

/// Returns the path and the patch that set the containers and the revision of an add-on's pod template.
fn template_patch(addon: Addon, revision: Option<&str>, containers: &[Value]) -> (String, Value) {
    let template = json!({
        "metadata": {"annotations": {REVISION_ANNOTATION: revision}},
        "spec": {"containers": containers},
    });
    (addon.path(), json!({"spec": {"template": template}}))
}

/// Gives the add-on's own container its [`new_image`], and leaves all else as it is.
fn set_image(containers: &mut [Value], addon: Addon, rendered: &str, takes_tag: bool) -> cli::Result<()> {
    for json in containers {
        let container = Container::deserialize(&*json).unavailable(format!("reading {}", addon.path()))?;
        if container.name == addon.name() {
            json["image"] = new_image(&container.image, rendered, takes_tag).into();
            break;
        }
    }
    Ok(())
}

/// Returns the rendered image, with the tag of the current one unless `takes_tag`: versions change in upgrades.
fn new_image(current: &str, rendered: &str, takes_tag: bool) -> String {
    if takes_tag {
        return rendered.to_owned();
    }
    let (repository, _) = split_image(rendered);
    let (_, name_and_tag) = split_image(current);
    format!("{repository}{name_and_tag}")
}

/// Splits an image after its last slash.
fn split_image(image: &str) -> (&str, &str) {
    let name_start = image.rfind('/').map_or(0, |slash| slash + 1);
    image.split_at(name_start)
}

/// Counts the ready pods of a revision. Fails with the reason if one of them cannot start.
fn count_ready(pods: &[Pod], revision: &str) -> Result<u64, String> {
    let mut ready_count = 0;
    for pod in pods {
        let is_new = pod.metadata.annotations.get(REVISION_ANNOTATION).is_some_and(|own| own == revision);
        if !is_new {
            continue;
        }

        let statuses = &pod.status.container_statuses;
        for status in statuses.iter().filter(|status| !status.ready) {
            check_can_start(&pod.metadata.name, status)?;
        }
        if !statuses.is_empty() && statuses.iter().all(|status| status.ready) {
            ready_count += 1;
        }
    }
    Ok(ready_count)
}

/// Fails with the reason if waiting for this unready container is of no use.
fn check_can_start(pod: &str, status: &ContainerStatus) -> Result<(), String> {
    if let Some(waiting) = &status.state.waiting
        && IMAGE_FAILURES.contains(&waiting.reason.as_str())
    {
        let reason = if waiting.message.is_empty() { "its image is missing" } else { &waiting.message };
        return Err(format!("{pod}: {reason}"));
    }
    if status.restart_count >= MAX_RESTARTS {
        return Err(format!("{pod} keeps exiting"));
    }
    Ok(())
}

/// Reports a `DaemonSet` whose rollout from an earlier run has not reached all pods.
pub(crate) fn check_rollout(client: &Client, addon: Addon, checker: &mut NodeChecker) -> cli::Result<()> {
    let workload: Workload = get(client, &addon.path())?.unwrap_or_default();
    let status = &workload.status;
    let old_count = status.current_number_scheduled.saturating_sub(status.updated_number_scheduled);
    let is_own_rollout = workload.spec.template.metadata.annotations.contains_key(REVISION_ANNOTATION);
    if is_own_rollout && old_count > 0 {
        let message = format!("the rollout is not complete: {old_count} of its pods have earlier settings");
        checker.add_finding(addon.name(), Status::Fail, message).current(STALLED).fix(STALLED_FIX);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(revision: &str, status: &Value) -> Pod {
        let pod = json!({"metadata": {"name": "p", "annotations": {REVISION_ANNOTATION: revision}}, "status": {"containerStatuses": [status]}});
        serde_json::from_value(pod).unwrap()
    }

    #[test]
    fn judges_only_the_pods_of_the_new_revision() {
        let (ready, crashing) =
            (json!({"ready": true, "restartCount": 5}), json!({"ready": false, "restartCount": 2}));
        let starting =
            json!({"ready": false, "restartCount": 1, "state": {"waiting": {"reason": "ErrImagePull"}}});
        let pods = [pod("old", &ready), pod("old", &crashing), pod("new", &ready), pod("new", &starting)];
        assert_eq!(count_ready(&pods, "new"), Ok(1));
        assert_eq!(count_ready(&pods, "old"), Err("p keeps exiting".to_owned()));
        let missing = json!({"ready": false, "state": {"waiting": {"reason": "ImagePullBackOff", "message": "no image"}}});
        assert_eq!(count_ready(&[pod("new", &missing)], "new"), Err("p: no image".to_owned()));
    }

    #[test]
    fn only_the_image_of_the_own_container_changes() {
        let sidecar = json!({"name": "sidecar", "image": "a.lan/sidecar:1"});
        let mut containers =
            [sidecar.clone(), json!({"name": "coredns", "image": "a.lan/coredns:1", "args": ["-v"]})];
        set_image(&mut containers, Addon::CoreDns, "b.lan/coredns:2", true).unwrap();
        assert_eq!(
            containers,
            [sidecar, json!({"name": "coredns", "image": "b.lan/coredns:2", "args": ["-v"]})]
        );

        assert!(set_image(&mut [json!({"image": "a.lan/coredns:1"})], Addon::CoreDns, "b", true).is_err());
    }

    #[test]
    fn another_repository_keeps_the_running_version() {
        let current = "a.lan/coredns/coredns:v1.11.3";
        let rendered = "b.lan:5000/coredns:v1.12.1";
        assert_eq!(new_image(current, rendered, false), "b.lan:5000/coredns:v1.11.3");
        assert_eq!(new_image(current, rendered, true), rendered);
    }
}

//! The temporary objects of the check: a daemon set, its Service, and a job that owns both.
//!
//! The job has no pods. It expires, and the cluster then deletes all three, also if this process was killed.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use kubernetes::{Client, ContainerStatus, Node, ObjectMeta, Service};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};

pub(super) const PORT: u16 = 8080;
const PODS: &str = "/api/v1/namespaces/kube-system/pods";
const LABEL: &str = "bareplane-verify";
const LIFETIME_S: u32 = 300;
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Pod {
    pub(super) metadata: ObjectMeta,
    pub(super) spec: kubernetes::PodSpec,
    pub(super) status: PodStatus,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct PodStatus {
    #[serde(rename = "podIPs")]
    pub(super) addresses: Vec<PodAddress>,
    pub(super) container_statuses: Vec<ContainerStatus>,
}

#[derive(Deserialize)]
pub(super) struct PodAddress {
    pub(super) ip: IpAddr,
}

impl Pod {
    pub(super) fn is_running(&self) -> bool {
        !self.status.addresses.is_empty()
            && self.status.container_statuses.iter().any(|container| container.ready)
    }

    pub(super) fn waiting_reason(&self) -> &str {
        let waiting =
            self.status.container_statuses.first().and_then(|container| container.state.waiting.as_ref());
        waiting.map_or("Pending", |waiting| &waiting.reason)
    }

    /// Whether the reason is `ErrImagePull`, `ImagePullBackOff` or the like.
    pub(super) fn lacks_image(&self) -> bool {
        self.waiting_reason().contains("Image") || self.waiting_reason() == "RegistryUnavailable"
    }

    fn path(&self) -> String {
        format!("{PODS}/{}", self.metadata.name)
    }
}

/// Removes its objects when it is dropped.
pub(super) struct Workload<'a> {
    client: &'a Client,
    request_timeout: Duration,
    name: String,
    /// The path and UID of each object.
    created: Vec<(String, String)>,
    pub(super) service_addresses: Vec<IpAddr>,
}

impl<'a> Workload<'a> {
    /// Starts a pod on each of these nodes that is ready.
    pub(super) fn create(
        client: &'a Client,
        nodes: &[Node],
        image: &str,
        request_timeout: Duration,
    ) -> kubernetes::Result<Self> {
        let mut workload = Self {
            client,
            request_timeout,
            name: String::new(),
            created: Vec::new(),
            service_addresses: Vec::new(),
        };

        let mut idle_pod = pod_spec(&[], image);
        idle_pod["restartPolicy"] = "Never".into();
        let spec = json!({"parallelism": 0, "completions": 1, "activeDeadlineSeconds": LIFETIME_S,
            "ttlSecondsAfterFinished": 0, "template": {"spec": idle_pod}});
        let job = workload
            .add("/apis/batch/v1", "jobs", &json!({"generateName": format!("{LABEL}-")}), &spec)?
            .metadata;
        let labels = json!({LABEL: job.name});
        let metadata = json!({"name": job.name, "labels": labels,
            "ownerReferences": [{"apiVersion": "batch/v1", "kind": "Job", "name": job.name, "uid": job.uid}]});

        workload.name = job.name;
        let spec =
            json!({"selector": labels, "ports": [{"port": PORT}], "ipFamilyPolicy": "PreferDualStack"});
        let addresses = workload.add("/api/v1", "services", &metadata, &spec)?.spec.cluster_ips;
        workload.service_addresses = addresses.iter().filter_map(|address| address.parse().ok()).collect();

        let spec = json!({"selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": pod_spec(nodes, image)}});
        workload.add("/apis/apps/v1", "daemonsets", &metadata, &spec)?;
        Ok(workload)
    }

    /// Creates an object. Of other kinds than Service, the result has only the metadata.
    fn add(
        &mut self,
        api: &str,
        resource: &str,
        metadata: &Value,
        spec: &Value,
    ) -> kubernetes::Result<Service> {
        let path = format!("{api}/namespaces/kube-system/{resource}");
        let stored = self.client.create_returning(
            &path,
            &json!({"metadata": metadata, "spec": spec}),
            self.deadline(),
        )?;
        let object = Service::deserialize(stored)
            .map_err(|error| http_client::Error::InvalidBody(error.to_string()))?;
        self.created.push((format!("{path}/{}", object.metadata.name), object.metadata.uid.clone()));
        Ok(object)
    }

    fn deadline(&self) -> Instant {
        Instant::now() + self.request_timeout
    }

    pub(super) fn pods(&self) -> kubernetes::Result<Vec<Pod>> {
        self.client.list(PODS, &format!("labelSelector={LABEL}%3D{}", self.name), self.deadline())
    }

    /// Targets and results pass through the kubelet, so that neither depends on the pod network.
    pub(super) fn send_targets(&self, pod: &Pod, lines: &str) -> kubernetes::Result<()> {
        let patch = json!({"metadata": {"annotations": {"targets": lines}}});
        self.client.patch::<IgnoredAny>(&pod.path(), &patch, self.deadline()).map(drop)
    }

    pub(super) fn last_log_line<T: DeserializeOwned>(&self, pod: &Pod) -> kubernetes::Result<T> {
        self.client.get(&format!("{}/log?tailLines=1", pod.path()), self.deadline())
    }
}

impl Drop for Workload<'_> {
    fn drop(&mut self) {
        // The job goes last, and stays if anything else does.
        for (path, uid) in self.created.iter().rev() {
            if let Err(error) = self.client.delete(path, uid, None, self.deadline())
                && !error.is_not_found()
            {
                return cli::warn(format!(
                    "removing {path}: {error}; the cluster does so within {LIFETIME_S} s"
                ));
            }
        }

        let started_at = Instant::now();
        // The pods have no state, so no kubelet needs to confirm their end. That of a failed node never would.
        while let Some(pods) =
            self.pods().ok().filter(|pods| !pods.is_empty() && started_at.elapsed() < REMOVAL_TIMEOUT)
        {
            for pod in pods {
                self.client.delete(&pod.path(), &pod.metadata.uid, Some(0), self.deadline()).ok();
            }
            std::thread::sleep(super::poll_delay(started_at));
        }
    }
}

/// Returns a pod that meets the restricted Pod Security Standard, and avoids the nodes that are not ready.
fn pod_spec(nodes: &[Node], image: &str) -> Value {
    let avoid =
        |node: &Node| json!({"key": "metadata.name", "operator": "NotIn", "values": [node.metadata.name]});
    let term = json!({"matchExpressions": [{"key": "kubernetes.io/os", "operator": "In", "values": ["linux"]}],
        "matchFields": nodes.iter().filter(|node| !node.is_ready()).map(avoid).collect::<Vec<_>>()});

    json!({
        "automountServiceAccountToken": false, "enableServiceLinks": false, "terminationGracePeriodSeconds": 1,
        "tolerations": [{"operator": "Exists"}],
        "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}},
        "securityContext": {"runAsNonRoot": true, "runAsUser": 65534, "seccompProfile": {"type": "RuntimeDefault"}},
        "containers": [{
            "name": "probe", "image": image, "command": ["sh", "-c", include_str!("probe.sh")],
            "resources": {"requests": {"cpu": "10m", "memory": "8Mi"}, "limits": {"memory": "64Mi"}},
            "securityContext": {"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true,
                "capabilities": {"drop": ["ALL"]}},
            "volumeMounts": [{"name": "files", "mountPath": "/srv"}, {"name": "plan", "mountPath": "/plan"}],
        }],
        "volumes": [{"name": "files", "emptyDir": {"medium": "Memory"}}, {"name": "plan", "downwardAPI": {"items": [
            {"path": "targets", "fieldRef": {"fieldPath": "metadata.annotations['targets']"}}]}}],
    })
}

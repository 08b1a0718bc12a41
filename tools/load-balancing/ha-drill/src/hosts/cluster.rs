//! Follows the cluster's reaction to a lost node.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use cli::{Context, Error};
use kubernetes::{Client, Config, EndpointSlice, Pod};
use maintenance::identify;
use maintenance::redundancy::{Kind, Placement, workload_name};
use platform::Platform;
use serde::de::IgnoredAny;
use serde_json::Value;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Cluster {
    config: Config,
}

fn deadline() -> Instant {
    Instant::now() + REQUEST_TIMEOUT
}

impl Cluster {
    pub(super) fn connect(config: Config, platform: &Platform) -> cli::Result<Self> {
        let cluster = Self { config };
        identify::check_same_platform(platform, &cluster.placement()?.nodes)
            .map_err(|refusal| Error::invalid("reading the kubeconfig", refusal.reason))?;
        Ok(cluster)
    }

    /// Returns a new client, because a connection that is kept open might lead through the lost host.
    fn client(&self) -> cli::Result<Client> {
        Client::new(&self.config).context("reading the kubeconfig")
    }

    /// Reads an object from etcd's quorum, on a new connection. Returns the error code of a failure.
    pub(super) fn request(&self, deadline: Instant) -> Option<String> {
        let read = |client: Client| {
            client.without_retries().get::<IgnoredAny>("/api/v1/namespaces/kube-system", deadline)
        };
        Client::new(&self.config).and_then(read).err().map(|error| error.code().to_owned())
    }

    pub(super) fn placement(&self) -> cli::Result<Placement> {
        Placement::fetch(&self.client()?, deadline()).context("listing nodes, pods and volumes")
    }

    fn endpoint_slices(&self) -> cli::Result<Vec<EndpointSlice>> {
        self.client()?
            .list("/apis/discovery.k8s.io/v1/endpointslices", "", deadline())
            .context("listing endpoints")
    }

    /// Whether a Service with a cluster IP, such as that of DNS, sends traffic to this node.
    pub(super) fn has_endpoints_on(&self, node: &str) -> cli::Result<bool> {
        let mut slices = self.endpoint_slices()?;
        slices.retain(|slice| !slice.metadata.labels.contains_key("service.kubernetes.io/headless"));
        let mut endpoints = slices.iter().flat_map(|slice| &slice.endpoints);
        Ok(endpoints.any(|endpoint| {
            endpoint.node_name.as_deref() == Some(node) && endpoint.conditions.ready != Some(false)
        }))
    }

    /// Returns the workloads behind an Ingress.
    pub(super) fn published_workloads(&self, placement: &Placement) -> cli::Result<BTreeSet<String>> {
        let ingresses: Vec<Value> = self
            .client()?
            .list("/apis/networking.k8s.io/v1/ingresses", "", deadline())
            .context("listing ingresses")?;
        let services: BTreeSet<_> = ingresses.iter().flat_map(backend_services).collect();
        let mut slices = self.endpoint_slices()?;
        slices.retain(|slice| {
            let service = slice.metadata.labels.get("kubernetes.io/service-name");
            service.is_some_and(|name| services.contains(&(&*slice.metadata.namespace, name.as_str())))
        });

        let endpoints = slices.iter().flat_map(|slice| &slice.endpoints);
        let uids: BTreeSet<_> =
            endpoints.filter_map(|endpoint| Some(&endpoint.target_ref.as_ref()?.uid)).collect();

        Ok(placement
            .pods
            .iter()
            .filter(|pod| uids.contains(&pod.metadata.uid))
            .filter_map(workload_name)
            .collect())
    }

    /// Evicts one pod of each Deployment that a turn has left on one node, since Kubernetes moves no pod back.
    pub(super) fn spread_again(&self, before: &Placement, node: &str) -> cli::Result<Vec<String>> {
        let moved = movable_workloads(before, node);
        let now = self.placement()?;
        let workloads = now.workloads();
        let mut evicted = Vec::new();
        for point in now.single_points() {
            if point.kind == Kind::AllReplicas && moved.contains_key(&point.target) {
                let pod = workloads[&point.target][0];
                match self.client()?.evict(pod, None, deadline()) {
                    Ok(()) => evicted.push(pod.namespaced_name()),
                    Err(error) => cli::warn(format!("{}; evicting one: {error}", point.description)),
                }
            }
        }

        Ok(evicted)
    }
}

/// Returns the namespace and name of each Service of an Ingress.
fn backend_services(ingress: &Value) -> impl Iterator<Item = (&str, &str)> {
    let rules = ingress["spec"]["rules"].as_array().into_iter().flatten();
    let paths = rules.filter_map(|rule| rule["http"]["paths"].as_array()).flatten();
    let backends = paths.map(|path| &path["backend"]).chain([&ingress["spec"]["defaultBackend"]]);
    backends.filter_map(|backend| {
        ingress["metadata"]["namespace"].as_str().zip(backend["service"]["name"].as_str())
    })
}

/// Returns the number of pods of each Deployment that has one on the node. A `StatefulSet` waits for its node.
fn movable_workloads(placement: &Placement, node: &str) -> BTreeMap<String, usize> {
    let mut workloads = placement.workloads();
    workloads.retain(|name, pods| {
        name.contains("/deployment/") && pods.iter().any(|pod| pod.spec.node_name == node)
    });
    workloads.into_iter().map(|(name, pods)| (name, pods.len())).collect()
}

/// Whether the node had pods of Deployments, and each has a replacement on another node.
pub(super) fn is_rescheduled(before: &Placement, now: &Placement, node: &str) -> bool {
    let expected = movable_workloads(before, node);
    let workloads = now.workloads();
    let elsewhere =
        |name| workloads.get(name).into_iter().flatten().filter(|pod| pod.spec.node_name != node).count();
    !expected.is_empty() && expected.iter().all(|(name, count)| elsewhere(name) >= *count)
}

/// Fails unless all nodes and pods are ready. The pods of Jobs do not count, since they start and end at any time.
pub(super) fn check_ready(placement: &Placement) -> cli::Result<()> {
    if let Some(node) = placement.nodes.iter().find(|node| !node.is_ready()) {
        return Err(Error::unavailable(format!("node {}", node.metadata.name), "not ready"));
    }

    let is_settled = |pod: &Pod| {
        let is_ready = pod
            .status
            .conditions
            .iter()
            .any(|condition| condition.kind == "Ready" && condition.status == "True");
        is_ready && pod.metadata.deletion_timestamp.is_none()
            || pod.metadata.controller().is_some_and(|owner| owner.kind == "Job")
    };

    match placement.pods.iter().find(|pod| !is_settled(pod)) {
        Some(pod) => {
            Err(Error::unavailable(format!("pod {}", pod.namespaced_name()), "not ready, or terminating"))
        }
        None => Ok(()),
    }
}

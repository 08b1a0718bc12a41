//! Reads the cluster's versions and kubeadm's configuration from the API.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use kubernetes::{Client, Config, Error, Pod, PodSpec, PodTemplate, Result};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::versions::{self, Version};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Time limit for one API server, which may be down.
const SERVER_TIMEOUT: Duration = Duration::from_secs(5);

/// Versions by the name of the node.
pub(crate) type VersionsByNode = BTreeMap<String, Version>;

/// The versions in the whole cluster. Nodes that are down are included, with what they last reported.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cluster {
    /// kubeadm's `ClusterConfiguration`.
    pub(crate) config: Value,
    pub(crate) api_servers: VersionsByNode,
    pub(crate) etcd_members: VersionsByNode,
    pub(crate) kubelets: VersionsByNode,
}

impl Cluster {
    /// Returns the version that `kubeadm upgrade node` would install.
    pub(crate) fn configured_version(&self) -> Option<Version> {
        versions::find_in(self.config["kubernetesVersion"].as_str()?)
    }
}

/// What a kubelet last reported about its node.
#[derive(Clone, Debug)]
pub(crate) struct NodeReport {
    pub(crate) kubelet: Option<Version>,
    pub(crate) is_ready: bool,
    pub(crate) heartbeat: Option<String>,
}

#[derive(Deserialize)]
struct ConfigMap {
    data: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct DaemonSet {
    spec: DaemonSetSpec,
}

#[derive(Deserialize)]
struct DaemonSetSpec {
    template: PodTemplate,
}

/// A `Node` with the time of its last report, which [`kubernetes::Node`] lacks.
#[derive(Deserialize)]
struct ReportingNode {
    status: ReportedStatus,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ReportedStatus {
    node_info: kubernetes::NodeInfo,
    conditions: Vec<ReportedCondition>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ReportedCondition {
    #[serde(flatten)]
    condition: kubernetes::Condition,
    last_heartbeat_time: Option<String>,
}

/// The cluster's API, through one kubeconfig.
pub(crate) struct Api {
    config: Config,
    client: Client,
}

impl Api {
    pub(crate) fn new(kubeconfig: &Path) -> Result<Self> {
        let config = Config::load(kubeconfig)?;
        Ok(Self { client: Client::new(&config)?, config })
    }

    /// Needs an administrator's rights.
    pub(crate) fn cluster(&self) -> Result<Cluster> {
        let pods: Vec<Pod> = self.client.list(
            "/api/v1/namespaces/kube-system/pods",
            "labelSelector=tier%3Dcontrol-plane",
            deadline(),
        )?;
        let versions_of = |component: &str| {
            let pods = pods
                .iter()
                .filter(|pod| pod.metadata.labels.get("component").is_some_and(|own| own == component));
            pods.filter_map(|pod| {
                Some((pod.spec.node_name.clone(), container_version(&pod.spec, component)?))
            })
            .collect()
        };

        let nodes: Vec<kubernetes::Node> = self.client.list("/api/v1/nodes", "", deadline())?;
        let kubelets = nodes.into_iter().filter_map(|node| {
            Some((node.metadata.name, versions::find_in(&node.status.node_info.kubelet_version)?))
        });

        Ok(Cluster {
            config: self.cluster_config()?,
            api_servers: versions_of("kube-apiserver"),
            etcd_members: versions_of("etcd"),
            kubelets: kubelets.collect(),
        })
    }

    pub(crate) fn cluster_config(&self) -> Result<Value> {
        self.config_map("kubeadm-config", "ClusterConfiguration")
    }

    pub(crate) fn kubelet_config(&self) -> Result<Value> {
        self.config_map("kubelet-config", "kubelet")
    }

    fn config_map(&self, name: &str, key: &str) -> Result<Value> {
        let config_map: ConfigMap =
            self.client.get(&format!("/api/v1/namespaces/kube-system/configmaps/{name}"), deadline())?;
        let document = config_map.data.get(key).map_or("", String::as_str);
        Ok(yaml::parse(document).map_err(|problems| Error::from_yaml(&problems))?.value.to_json())
    }

    /// Returns the version of kube-proxy's `DaemonSet`; `None` if there is none.
    pub(crate) fn kube_proxy(&self) -> Result<Option<Version>> {
        Ok(self
            .find::<DaemonSet>(&kubeadm::Addon::KubeProxy.path())?
            .and_then(|set| container_version(&set.spec.template.spec, "kube-proxy")))
    }

    /// Returns the object at a path; `None` if there is none.
    pub(crate) fn find<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>> {
        match self.client.get(path, deadline()) {
            Err(error) if error.is_not_found() => Ok(None),
            object => object.map(Some),
        }
    }

    /// Asks one API server for its version, or with `None` the one that the kubeconfig leads to.
    pub(crate) fn server_version(&self, server: Option<SocketAddr>) -> Result<Option<Version>> {
        let response = match server {
            Some(server) => Client::new(&self.config.with_server(&format!("https://{server}")))?
                .version(Instant::now() + SERVER_TIMEOUT)?,
            None => self.client.version(deadline())?,
        };
        Ok(versions::find_in(&response.git_version))
    }

    pub(crate) fn node_report(&self, name: &str) -> Result<NodeReport> {
        let ReportingNode { status } = self.client.get(&kubernetes::Node::path(name), deadline())?;
        let ready = status.conditions.into_iter().find(|reported| reported.condition.kind == "Ready");
        Ok(NodeReport {
            kubelet: versions::find_in(&status.node_info.kubelet_version),
            is_ready: ready.as_ref().is_some_and(|ready| ready.condition.status == "True"),
            heartbeat: ready.and_then(|ready| ready.last_heartbeat_time),
        })
    }
}

fn deadline() -> Instant {
    Instant::now() + REQUEST_TIMEOUT
}

fn container_version(pod: &PodSpec, name: &str) -> Option<Version> {
    versions::from_image(&pod.containers.iter().find(|container| container.name == name)?.image)
}

//! Lets the node's kubeadm render what `kubeadm upgrade` would write, from the cluster's configuration.

use std::net::SocketAddr;

use cli::{Context, Error};
use kubeadm::static_pod::{Manifest, StaticPod};
use kubeadm::{Addon, KUBELET_INSTANCE_CONFIG};
use kubeadm_node::DryRun;
use serde_json::{Value, json};

use crate::installation::{Installation, KUBEADM_FLAGS, SOCKET_FLAG};
use crate::options::UpgradeArgs;
use crate::{kubeadm_run, versions};

/// The annotation of the API server's pod from which kubeadm takes its address.
const ENDPOINT_ANNOTATION: &str = "kubeadm.kubernetes.io/kube-apiserver.advertise-address.endpoint";

/// Runs phases of `kubeadm init`, which render with the same functions as those of `kubeadm upgrade`.
pub(crate) struct Renderer<'a> {
    node: &'a Installation,
    dry_run: DryRun<'a>,
    /// The `InitConfiguration`, and the `ClusterConfiguration` with the node's new version.
    documents: [Value; 2],
}

impl<'a> Renderer<'a> {
    pub(crate) fn new(node: &'a Installation, args: &UpgradeArgs, cluster: &Value) -> cli::Result<Self> {
        let mut cluster = cluster.as_object().cloned().unwrap_or_default();
        cluster.insert("kubernetesVersion".into(), format!("v{}", node.target.kubernetes).into());
        let endpoint = api_endpoint(node)?;
        let mut init = json!({
            "apiVersion": cluster.get("apiVersion"),
            "kind": "InitConfiguration",
            "localAPIEndpoint": {"advertiseAddress": endpoint.ip(), "bindPort": endpoint.port()},
            "nodeRegistration": {"name": node.name()?, "criSocket": cri_socket(node)},
        });

        if let Some(directory) = kubeadm_run::patches_directory(node, args)? {
            init["patches"] = json!({"directory": directory});
        }

        let dry_run = DryRun::new(node, &node.programs.require("kubeadm")?)?;
        Ok(Self { node, dry_run, documents: [init, cluster.into()] })
    }

    /// Returns the manifests of the node's static pods, in the order of starting.
    pub(crate) fn manifests(&self) -> cli::Result<Vec<(StaticPod, String)>> {
        let variables = proxy_variables(self.node, &self.documents[1]);
        self.dry_run.render(&["control-plane", "all"], &self.documents, &variables)?;
        let api_server = yaml::parse(&self.dry_run.read("kube-apiserver.yaml")?).ok();
        let api_server =
            Manifest::new(StaticPod::ApiServer, api_server.map_or_default(|pod| pod.value.to_json()));
        if api_server.image().and_then(versions::from_image).as_ref() != Some(&self.node.target.kubernetes) {
            return Err(Error::invalid("rendering the manifests", "they do not have the new version"));
        }

        let has_etcd = self.node.etcd.is_some() && self.documents[1]["etcd"]["external"].is_null();
        if has_etcd {
            self.dry_run.render(&["etcd", "local"], &self.documents, &variables)?;
        }

        let pods = StaticPod::ALL.into_iter().filter(|pod| has_etcd || *pod != StaticPod::Etcd);
        pods.map(|pod| Ok((pod, self.dry_run.read(&format!("{}.yaml", pod.name()))?))).collect()
    }

    /// Returns the kubelet's configuration file.
    pub(crate) fn kubelet_config(&self, kubelet: &Value) -> cli::Result<String> {
        let [init, mut cluster] = self.documents.clone();
        // A worker has ca.crt without its key, which kubeadm would take for an external CA.
        cluster["certificatesDir"] = self.dry_run.directory.clone().into();
        self.dry_run.render(&["kubelet-start"], &[init, cluster, kubelet.clone()], &[])?;
        self.dry_run.read("config.yaml")
    }

    pub(crate) fn addon(&self, addon: Addon) -> cli::Result<Vec<Value>> {
        self.dry_run.addon(addon.name(), &self.documents)
    }

    /// Pulls the new images of a control plane, and returns the failures.
    pub(crate) fn pull_images(&self) -> cli::Result<Vec<String>> {
        self.dry_run.pull_images(&self.documents)
    }
}

fn api_endpoint(node: &Installation) -> cli::Result<SocketAddr> {
    let pod = node.root.read_yaml(&StaticPod::ApiServer.manifest_path()).context("reading the manifest")?;
    let annotated =
        pod.and_then(|pod| pod["metadata"]["annotations"][ENDPOINT_ANNOTATION].as_str()?.parse().ok());
    if let Some(endpoint) = annotated.or_else(|| node.api_server.as_ref()?.api_address()) {
        return Ok(endpoint);
    }
    let address = kubeadm::node_address(&node.platform, &node.host).context("reading the platform")?;
    Ok(SocketAddr::new(address, node.platform.network.api_port))
}

/// Returns the runtime's socket, which is a flag of the kubelet until 1.33.
pub(crate) fn cri_socket(node: &Installation) -> String {
    let flag =
        kubeadm::environment_flags(&node.text(KUBEADM_FLAGS), "KUBELET_KUBEADM_ARGS").remove(SOCKET_FLAG);
    let instance = node.root.read_yaml(KUBELET_INSTANCE_CONFIG).ok().flatten().unwrap_or_default();
    let field = instance["containerRuntimeEndpoint"].as_str().filter(|socket| !socket.is_empty());
    flag.unwrap_or_else(|| field.unwrap_or("unix:///run/containerd/containerd.sock").to_owned())
}

/// Returns the proxy variables that kubeadm once copied from its environment into all three manifests. It needs
/// them again, or it would drop them.
pub(crate) fn proxy_variables(node: &Installation, cluster: &Value) -> Vec<(String, String)> {
    let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
    let [mut variables, others @ ..] =
        [StaticPod::ApiServer, StaticPod::ControllerManager, StaticPod::Scheduler].map(|pod| {
            let pod = node.root.read_yaml(&pod.manifest_path()).ok().flatten().unwrap_or_default();
            items(&pod["spec"]["containers"][0]["env"])
        });

    let configured = items(&cluster["apiServer"]["extraEnvs"]);
    variables.retain(|variable| {
        others.iter().all(|other| other.contains(variable)) && !configured.contains(variable)
    });

    let pairs =
        variables.iter().filter_map(|variable| variable["name"].as_str().zip(variable["value"].as_str()));
    let proxies = pairs.filter(|(name, _)| name.to_lowercase().ends_with("_proxy"));
    proxies.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

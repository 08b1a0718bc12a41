//! Renders a configuration with which kubeadm signs certificates while the cluster is down.

use pki::x509::Certificate;
use serde_json::json;

use crate::NodeRoot;
use crate::node_root::image_repository_and_tag;
use crate::static_pod::{PodError, StaticPod, StaticPods};

const KEY_ALGORITHMS: [&str; 5] = ["RSA-2048", "RSA-3072", "RSA-4096", "ECDSA-P256", "ECDSA-P384"];
/// The first minor version whose kubeadm reads v1beta4.
const V1BETA4_MINOR: u32 = 31;

/// The settings that a control plane's manifest does not show. Without a configuration and an API server,
/// kubeadm would fall back to RSA keys, and would need a default route.
#[derive(Clone, Copy, Debug)]
pub struct OfflineConfig<'a> {
    /// The node's name in the cluster.
    pub node_name: &'a str,
    /// A certificate of one of the cluster's API servers, for its names and its key algorithm.
    pub api_certificate: Option<&'a Certificate>,
}

impl OfflineConfig<'_> {
    /// Renders the `InitConfiguration` and the `ClusterConfiguration`.
    ///
    /// # Errors
    /// Fails unless the node has a manifest of the API server with a version.
    pub fn render(&self, node: &NodeRoot) -> Result<String, PodError> {
        let pods = StaticPods::new(node);
        let api = pods.manifest(StaticPod::ApiServer)?.ok_or(PodError::NoManifest(StaticPod::ApiServer))?;
        let version = api.image().and_then(image_repository_and_tag).unwrap_or_default().1.replace('_', "+");
        let minor = version.split('.').nth(1).and_then(|minor| minor.parse::<u32>().ok());
        let minor =
            minor.ok_or_else(|| crate::Error::Invalid("the API server's image has no version".into()))?;
        let api_version =
            if minor < V1BETA4_MINOR { "kubeadm.k8s.io/v1beta3" } else { "kubeadm.k8s.io/v1beta4" };
        let init = json!({
            "apiVersion": api_version,
            "kind": "InitConfiguration",
            "localAPIEndpoint": {"advertiseAddress": api.flag("--advertise-address").unwrap_or_default()},
            "nodeRegistration": {"name": self.node_name, "criSocket": "unix:///run/containerd/containerd.sock"},
        });

        let mut cluster = json!({
            "apiVersion": api_version,
            "kind": "ClusterConfiguration",
            "kubernetesVersion": version,
            "certificatesDir": pods.certificates_dir()?,
            "networking": {"serviceSubnet": api.flag("--service-cluster-ip-range").unwrap_or_default()},
        });
        if let Some(certificate) = self.api_certificate {
            let addresses = certificate.ip_addresses.iter().map(ToString::to_string);
            let names: Vec<_> = certificate.dns_names.iter().cloned().chain(addresses).collect();
            cluster["apiServer"] = json!({"certSANs": names});
            let algorithm = certificate.key_type.to_uppercase();
            if minor >= V1BETA4_MINOR && KEY_ALGORITHMS.contains(&algorithm.as_str()) {
                cluster["encryptionAlgorithm"] = algorithm.into();
            }
        }

        // With the leading marker, kubeadm reads the text as YAML documents, not as one JSON value.
        Ok(format!("---\n{init}\n---\n{cluster}\n"))
    }
}

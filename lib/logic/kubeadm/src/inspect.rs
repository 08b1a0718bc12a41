//! Reads a node's CA, name and component versions from its files.

use std::path::Path;

use serde_json::Value;

use crate::node_root::{ADMIN_CONF, KUBELET_CONF, MANIFESTS_DIR, image_repository_and_tag};
use crate::preflight::program_version;
use crate::{Error, NodeRoot, Result};

/// A Kubernetes component that is installed on a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InstalledComponent {
    /// The component's name, such as `kubelet` or `kube-apiserver`.
    pub component: &'static str,
    /// The component's version, such as `1.36.3`.
    pub version: String,
}

impl InstalledComponent {
    /// Returns whether the component has the host's version. Static pods may have the cluster's version
    /// instead, because they are upgraded first.
    pub fn has_expected_version(&self, host_version: &str, cluster_version: &str) -> bool {
        self.version == host_version || (self.component != "kubelet" && self.version == cluster_version)
    }
}

impl NodeRoot {
    /// Returns the versions of the kubelet and the control plane's static pods, where they can be found. Runs
    /// the kubelet on a live host, and falls back to dpkg's database.
    ///
    /// # Errors
    /// Fails if a file cannot be read or parsed.
    pub fn versions(&self, is_live: bool) -> Result<Vec<InstalledComponent>> {
        let reported_version =
            if is_live { program_version(Path::new("kubelet"), &["--version"]) } else { None };
        let kubelet_version = match reported_version {
            Some(version) => Some(version),
            None => conf::dpkg::parse_packages(&self.read_text("/var/lib/dpkg/status")?.unwrap_or_default())
                .find(|package| package.name == "kubelet" && package.is_installed)
                .map(|package| {
                    package.version.rsplit_once('-').map_or(&*package.version, |parts| parts.0).to_owned()
                }),
        };

        let mut components: Vec<_> = kubelet_version
            .map(|version| InstalledComponent { component: "kubelet", version })
            .into_iter()
            .collect();
        for component in ["kube-apiserver", "kube-controller-manager", "kube-scheduler"] {
            let pod = self.read_yaml(&format!("{MANIFESTS_DIR}/{component}.yaml"))?.unwrap_or_default();
            if let Some((_, tag)) =
                pod["spec"]["containers"][0]["image"].as_str().and_then(image_repository_and_tag)
            {
                // A tag cannot contain the `+` of a build suffix.
                components.push(InstalledComponent {
                    component,
                    version: tag.trim_start_matches('v').replace('_', "+"),
                });
            }
        }

        Ok(components)
    }

    /// Returns the pins of the CAs that the node trusts. There are two during a rotation.
    pub fn ca_pins(&self) -> Result<Vec<String>> {
        let Some(pem) = self.read_text("/etc/kubernetes/pki/ca.crt")? else { return Ok(Vec::new()) };
        Ok(pki::x509::parse_certificates(pem.as_bytes())?
            .iter()
            .map(pki::x509::Certificate::public_key_pin)
            .collect())
    }

    /// Returns the cluster's endpoint. admin.conf takes precedence, because a control plane's kubelet may use its
    /// local API server.
    pub fn endpoint(&self) -> Result<Option<String>> {
        for path in [ADMIN_CONF, KUBELET_CONF] {
            let kubeconfig = self.read_yaml(path)?.unwrap_or_default();
            if let Some(server) = kubeconfig["clusters"][0]["cluster"]["server"].as_str() {
                return Ok(Some(server.trim_start_matches("https://").trim_end_matches('/').into()));
            }
        }
        Ok(None)
    }

    /// Returns the node name in the kubelet's client certificate.
    pub fn node_name(&self) -> Result<Option<String>> {
        let kubeconfig = self.read_yaml(KUBELET_CONF)?.unwrap_or_default();
        let user = &kubeconfig["users"][0]["user"];
        let pem = match (user["client-certificate-data"].as_str(), user["client-certificate"].as_str()) {
            (Some(data), _) => data_encoding::BASE64.decode(data.as_bytes()).ok(),
            (None, Some(path)) => self.read_text(path)?.map(String::into_bytes),
            (None, None) => None,
        };
        let certificates = pem.and_then(|pem| pki::x509::parse_certificates(&pem).ok()).unwrap_or_default();
        let name =
            certificates.first().and_then(|certificate| certificate.subject.split_once("CN=system:node:"));
        Ok(name.map(|(_, rest)| rest.split(',').next().unwrap_or(rest).to_owned()))
    }

    /// Returns whether the kubelet has its credentials. kubelet.conf alone is not enough: the kubelet writes
    /// it before it requests the certificate that the file names.
    pub(crate) fn is_registered(&self) -> Result<bool> {
        if !self.exists(KUBELET_CONF)? {
            return Ok(false);
        }
        let kubeconfig = self.read_yaml(KUBELET_CONF).ok().flatten().unwrap_or_default();
        kubeconfig["users"][0]["user"]["client-certificate"]
            .as_str()
            .map_or(Ok(true), |path| self.exists(path))
    }

    /// Reads a YAML file of the node; `None` if it is missing or empty.
    pub fn read_yaml(&self, path: &str) -> Result<Option<Value>> {
        let Some(yaml_text) = self.read_text(path)? else { return Ok(None) };
        match yaml::parse_all(&yaml_text) {
            Ok(documents) => Ok(documents.first().map(|document| document.value.to_json())),
            // The parser's message could quote a private key, so report only the line.
            Err(problems) => {
                let line = problems.first().map_or(1, |problem| problem.line);
                Err(Error::Invalid(format!("{path}: line {line}: invalid YAML")))
            }
        }
    }
}

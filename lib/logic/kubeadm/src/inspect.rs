//! Reads from a node's files which cluster it belongs to, its name and its versions.

use std::path::Path;

use serde_json::Value;

use crate::judge::version;
use crate::site::{KUBELET_CONF, MANIFESTS, image_parts};
use crate::{Error, Result, Site};

/// A component of Kubernetes on a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Installed {
    /// Such as `kubelet` or `kube-apiserver`.
    pub component: &'static str,
    /// Such as `1.36.3`.
    pub version: String,
}

impl Installed {
    /// Whether it has the host's version. Static pods may have the cluster's: they are upgraded first.
    pub fn is_at(&self, host: &str, cluster: &str) -> bool {
        self.version == host || (self.component != "kubelet" && self.version == cluster)
    }
}

impl Site {
    /// The versions of the kubelet and the control plane's static pods, as far as they can be found.
    /// On a live machine the kubelet is run; in a tree dpkg's database is read.
    ///
    /// # Errors
    /// Fails if a file cannot be read or parsed.
    pub fn versions(&self, is_live: bool) -> Result<Vec<Installed>> {
        let reported = if is_live { version(Path::new("kubelet"), &["--version"]) } else { None };
        let kubelet = match reported {
            Some(version) => Some(version),
            None => conf::dpkg::parse_packages(&self.read("/var/lib/dpkg/status")?.unwrap_or_default())
                .find(|package| package.name == "kubelet" && package.is_installed)
                .map(|package| {
                    package.version.rsplit_once('-').map_or(&*package.version, |parts| parts.0).to_owned()
                }),
        };
        let mut found: Vec<_> =
            kubelet.map(|version| Installed { component: "kubelet", version }).into_iter().collect();
        for component in ["kube-apiserver", "kube-controller-manager", "kube-scheduler"] {
            let pod = self.document(&format!("{MANIFESTS}/{component}.yaml"))?.unwrap_or_default();
            if let Some((_, tag)) = pod["spec"]["containers"][0]["image"].as_str().and_then(image_parts) {
                // A tag cannot contain the `+` of a build suffix.
                found.push(Installed { component, version: tag.trim_start_matches('v').replace('_', "+") });
            }
        }
        Ok(found)
    }

    /// The pins of the CAs that the node trusts; there are two during a rotation.
    pub(crate) fn ca_pins(&self) -> Result<Vec<String>> {
        let Some(pem) = self.read("/etc/kubernetes/pki/ca.crt")? else { return Ok(Vec::new()) };
        Ok(x509::parse_certificates(pem.as_bytes())?.iter().map(x509::Certificate::public_key_pin).collect())
    }

    /// The name in the kubelet's client certificate.
    pub(crate) fn node_name(&self) -> Result<Option<String>> {
        let kubeconfig = self.document(KUBELET_CONF)?.unwrap_or_default();
        let user = &kubeconfig["users"][0]["user"];
        let pem = match (user["client-certificate-data"].as_str(), user["client-certificate"].as_str()) {
            (Some(data), _) => data_encoding::BASE64.decode(data.as_bytes()).ok(),
            (None, Some(path)) => self.read(path)?.map(String::into_bytes),
            (None, None) => None,
        };
        let certificates = pem.and_then(|pem| x509::parse_certificates(&pem).ok()).unwrap_or_default();
        let name =
            certificates.first().and_then(|certificate| certificate.subject.split_once("CN=system:node:"));
        Ok(name.map(|(_, rest)| rest.split(',').next().unwrap_or(rest).to_owned()))
    }

    /// Whether the kubelet has its credentials. It writes kubelet.conf before it has requested the
    /// certificate that this file names.
    pub(crate) fn is_registered(&self) -> Result<bool> {
        if !self.has(KUBELET_CONF)? {
            return Ok(false);
        }
        let kubeconfig = self.document(KUBELET_CONF).ok().flatten().unwrap_or_default();
        kubeconfig["users"][0]["user"]["client-certificate"].as_str().map_or(Ok(true), |path| self.has(path))
    }

    /// A YAML file of the machine; `None` if it is missing or empty.
    pub(crate) fn document(&self, path: &str) -> Result<Option<Value>> {
        let Some(text) = self.read(path)? else { return Ok(None) };
        match yaml::parse_all(&text) {
            Ok(documents) => Ok(documents.first().map(|document| document.value.to_json())),
            // The message could quote a key.
            Err(problems) => {
                let line = problems.first().map_or(1, |problem| problem.line);
                Err(Error::Value(format!("{path}: line {line}: invalid YAML")))
            }
        }
    }
}

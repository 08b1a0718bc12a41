//! Lets kubeadm render a node's files into a scratch directory, and runs its other phases.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::symlink;

use cli::Context;
use kubeadm::{DesiredSettings, Difference, NodeRoot, Settings, Source};
use kubeadm_node::DryRun;
use serde_json::{Value, json};

use crate::request::Request;

/// The flags with which an etcd member joined or was restored. `kubeadm init` would describe a new cluster.
const ETCD_MEMBERSHIP_FLAGS: [&str; 4] =
    ["--name", "--initial-cluster", "--initial-cluster-state", "--initial-cluster-token"];

/// A serving certificate whose names the documents specify.
pub(crate) struct ServingCertificate {
    /// The path below the certificates' directory, without the extension.
    pub(crate) stem: &'static str,
    pub(crate) user: Source,
    phase: &'static str,
    ca_stem: &'static str,
    names_field: &'static [&'static str],
}

pub(crate) const CERTIFICATES: [ServingCertificate; 3] = [
    ServingCertificate {
        stem: "apiserver",
        user: Source::ApiServer,
        phase: "apiserver",
        ca_stem: "ca",
        names_field: &["apiServer", "certSANs"],
    },
    ServingCertificate {
        stem: "etcd/server",
        user: Source::Etcd,
        phase: "etcd-server",
        ca_stem: "etcd/ca",
        names_field: &["etcd", "local", "serverCertSANs"],
    },
    ServingCertificate {
        stem: "etcd/peer",
        user: Source::Etcd,
        phase: "etcd-peer",
        ca_stem: "etcd/ca",
        names_field: &["etcd", "local", "peerCertSANs"],
    },
];

/// Runs phases of `kubeadm init` with the documents, for the node's present name and version.
pub(crate) struct Renderer<'a> {
    node: &'a Request,
    desired: &'a DesiredSettings,
    /// kubeadm's configuration. It starts with the `InitConfiguration`, the `ClusterConfiguration` and the
    /// `KubeletConfiguration`, in this order.
    documents: Vec<Value>,
    dry_run: DryRun<'a>,
}

impl<'a> Renderer<'a> {
    pub(crate) fn new(node: &'a Request, view: &NodeRoot, desired: &'a DesiredSettings) -> cli::Result<Self> {
        let mut documents = desired.documents().to_vec();
        documents[0]["nodeRegistration"]["name"] = node.name()?.into();

        // The files are rendered for the installed version. With the document's, they would upgrade the node.
        let versions = |is_live| view.versions(is_live).context("reading the node's versions");
        let mut installed =
            versions(false)?.into_iter().find(|installed| installed.component == "kube-apiserver");

        // The kubelet is run for its version only if no manifest has one, since that takes longer than all else here.
        if installed.is_none() {
            installed = versions(node.is_live)?.into_iter().next();
        }
        if let Some(installed) = installed {
            documents[1]["kubernetesVersion"] = format!("v{}", installed.version).into();
        }
        Ok(Self { node, desired, documents, dry_run: DryRun::new(node, &node.kubeadm)? })
    }

    /// Renders the file of a static pod or the kubelet. Keeps those of its `current` settings that belong to the
    /// node and that no document describes.
    pub(crate) fn file(
        &self,
        source: Source,
        current: &Settings,
        differences: &[Difference],
    ) -> cli::Result<String> {
        let mut documents = self.documents.clone();
        let is_list = documents[0]["nodeRegistration"]["kubeletExtraArgs"].is_array();
        let kept_value =
            |name: &str| current.get(name).filter(|_| self.desired.explicit(source, name).is_none());
        let keep_flag = |extra_args: &mut Value, flag: &str| {
            let Some(value) = kept_value(flag) else { return };
            let name = flag.trim_start_matches('-');
            if is_list {
                append(extra_args, json!({"name": name, "value": value}));
            } else {
                extra_args[name] = json!(value);
            }
        };

        let phase: &[&str] = match source {
            Source::Etcd => {
                let etcd = &mut documents[1]["etcd"]["local"];
                for flag in &ETCD_MEMBERSHIP_FLAGS {
                    keep_flag(&mut etcd["extraArgs"], flag);
                }
                if let Some(tag) = kept_value("image tag") {
                    etcd["imageTag"] = json!(tag);
                }
                &["etcd", "local"]
            }
            Source::KubeletFlags | Source::KubeletConfig => {
                keep_flag(
                    &mut documents[0]["nodeRegistration"]["kubeletExtraArgs"],
                    "--register-with-taints",
                );
                // A worker has ca.crt without its key. kubeadm would take that for an external CA, and demand
                // the certificates of a control plane.
                documents[1]["certificatesDir"] = self.dry_run.directory.clone().into();
                let client_ca = &mut documents[2]["authentication"]["x509"]["clientCAFile"];
                if client_ca.is_null() {
                    *client_ca = format!("{}/ca.crt", self.desired.certificates_dir()).into();
                }
                &["kubelet-start"]
            }
            _ => &["control-plane", "all"],
        };

        let path = source.file().unwrap_or_default();
        self.dry_run.render(phase, &documents, &self.proxy_variables(source, &path, differences)?)?;
        self.dry_run.read(path.rsplit('/').next().unwrap_or_default())
    }

    /// Returns the proxy variables of a manifest. kubeadm copied them from its own environment.
    fn proxy_variables(
        &self,
        source: Source,
        path: &str,
        differences: &[Difference],
    ) -> cli::Result<Vec<(String, String)>> {
        if !Source::STATIC_PODS.contains(&source) {
            return Ok(Vec::new());
        }

        let pod = self.node.root.read_yaml(path).context("reading the manifest")?.unwrap_or_default();
        let variables =
            pod["spec"]["containers"][0]["env"].as_array().into_iter().flatten().filter_map(|variable| {
                let name =
                    variable["name"].as_str().filter(|name| name.to_lowercase().ends_with("_proxy"))?;
                let is_changed =
                    differences.iter().any(|difference| difference.name == format!("env {name}"));
                if is_changed {
                    return None;
                }
                let value = variable["value"].as_str()?;
                Some((name.to_owned(), value.to_owned()))
            });
        Ok(variables.collect())
    }

    /// Issues a certificate for the names of the documents and `kept_names`. Returns it and its key by path.
    pub(crate) fn certificate(
        &self,
        certificate: &ServingCertificate,
        kept_names: &[&str],
    ) -> cli::Result<BTreeMap<String, String>> {
        let pki_dir = self.desired.certificates_dir();
        let mut documents = self.documents.clone();

        // kubeadm never replaces a certificate, so it gets a directory with nothing but the CA.
        documents[1]["certificatesDir"] = format!("{}/{}", self.dry_run.directory, certificate.phase).into();
        let names = certificate.names_field.iter().fold(&mut documents[1], |value, field| &mut value[field]);
        for name in kept_names {
            append(names, json!(name));
        }

        let directory = self.node.root.path(&self.dry_run.directory).join(certificate.phase);
        fs::create_dir_all(directory.join("etcd")).context("creating a directory")?;
        for extension in ["crt", "key"] {
            let name = format!("{}.{extension}", certificate.ca_stem);
            symlink(format!("{pki_dir}/{name}"), directory.join(&name)).context("linking the CA")?;
        }

        self.dry_run.run(&["certs", certificate.phase], &documents, &[])?;
        let read = |extension| {
            let name = format!("{}.{extension}", certificate.stem);
            Ok((format!("{pki_dir}/{name}"), self.dry_run.read(&format!("{}/{name}", certificate.phase))?))
        };
        ["crt", "key"].into_iter().map(read).collect()
    }

    /// Returns the objects that kubeadm would create for an add-on.
    pub(crate) fn addon(&self, name: &str) -> cli::Result<Vec<Value>> {
        self.dry_run.addon(name, &self.documents)
    }

    /// Uploads kubeadm-config and kubelet-config.
    pub(crate) fn upload(&self) -> cli::Result<()> {
        self.dry_run.run(&["upload-config", "all"], &self.documents, &[]).map(drop)
    }

    /// Pulls the images that the node lacks, and returns the failures.
    pub(crate) fn pull_images(&self) -> cli::Result<Vec<String>> {
        self.dry_run.pull_images(&self.documents)
    }
}

/// Appends an item to a list that may be null.
fn append(list: &mut Value, item: Value) {
    match list.as_array_mut() {
        Some(items) => items.push(item),
        None => *list = json!([item]),
    }
}

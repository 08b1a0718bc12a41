//! The options of the commands around kubeadm.
//!
//! The commands that create and reconfigure a cluster share [`ConfigArgs`], so that the same options describe
//! the same cluster to both.

use std::path::Path;

use clap::{Args, ValueEnum};
use cli::{Context, Input};
use kubeadm::{ApiVersion, EtcdTlsFiles, ExtraConfig, InitOptions};
use kubeadm_node::Node;
use plan_apply::RootArgs;

/// Reads the platform document, and finds the host by its name or else by the hostname below `root`.
///
/// # Errors
/// Fails if the document is invalid or lacks the host, or if the node's static pods cannot be read.
pub fn open_node(document: &Input, host: Option<&str>, root: &Path) -> cli::Result<Node> {
    let (platform, text) =
        document.parse_document(|text| platform::parse(text).map(|platform| (platform, text.to_owned())))?;
    let target = RootArgs { root: root.to_owned(), journal: None, host: host.map(str::to_owned) };
    let host = target.find_host(&platform)?.clone();
    Node::open(text, platform, host, root)
}

/// The options that kubeadm's configuration depends on.
#[derive(Args)]
pub struct ConfigArgs {
    /// Version of kubeadm's configuration format
    #[arg(long, value_name = "VERSION", default_value = "v1beta4")]
    config_version: ConfigVersion,
    /// A DNS name for the API instead of the virtual address
    #[arg(long, value_name = "NAME")]
    endpoint: Option<String>,
    /// Extra name or address for the API server's certificate; may be repeated
    #[arg(long, value_name = "NAME")]
    san: Vec<String>,
    /// The container runtime's socket
    #[arg(long, value_name = "URL", default_value = "unix:///run/containerd/containerd.sock")]
    cri_socket: String,
    /// The registry to pull images from [default: the platform's]
    #[arg(long, value_name = "REGISTRY")]
    image_repository: Option<String>,
    /// Key algorithm of the certificates
    #[arg(long, value_name = "KIND", value_parser = ["RSA-2048", "RSA-3072", "RSA-4096", "ECDSA-P256", "ECDSA-P384"])]
    encryption_algorithm: Option<String>,
    /// How long certificates are valid [default: kubeadm's, one year]
    #[arg(long, value_name = "TIME")]
    certificate_validity: Option<cli::Duration>,
    /// How long CA certificates are valid [default: kubeadm's, ten years]
    #[arg(long, value_name = "TIME")]
    ca_validity: Option<cli::Duration>,
    /// Directory with patches for the static pods
    #[arg(long, value_name = "DIR")]
    patches: Option<String>,
    /// Extra kubeadm configuration, such as kube-proxy's: new documents, or more fields for existing ones
    #[arg(long, value_name = "FILE")]
    extra: Vec<Input>,
    /// Skip a phase of kubeadm
    #[arg(long, value_name = "PHASE", value_delimiter = ',')]
    skip_phases: Vec<String>,
    /// CA certificate of an external etcd
    #[arg(long, value_name = "FILE", default_value = "/etc/kubernetes/pki/etcd/ca.crt")]
    etcd_ca: String,
    /// The API server's client certificate for an external etcd
    #[arg(long, value_name = "FILE", default_value = "/etc/kubernetes/pki/apiserver-etcd-client.crt")]
    etcd_cert: String,
    /// The key of that client certificate
    #[arg(long, value_name = "FILE", default_value = "/etc/kubernetes/pki/apiserver-etcd-client.key")]
    etcd_key: String,
}

#[derive(Clone, Copy, ValueEnum)]
enum ConfigVersion {
    V1beta3,
    V1beta4,
}

impl ConfigArgs {
    /// Reads the extra documents, and returns the options for rendering.
    ///
    /// # Errors
    /// Fails if a document or a duration is invalid.
    pub fn resolve(&self) -> cli::Result<InitOptions> {
        Ok(InitOptions {
            api_version: match self.config_version {
                ConfigVersion::V1beta3 => ApiVersion::V1Beta3,
                ConfigVersion::V1beta4 => ApiVersion::V1Beta4,
            },
            endpoint: self.endpoint.clone(),
            extra_sans: self.san.clone(),
            cri_socket: self.cri_socket.clone(),
            image_repository: self.image_repository.clone(),
            key_algorithm: self.encryption_algorithm.clone(),
            certificate_validity_hours: self
                .certificate_validity
                .map(|time| kubeadm::whole_hours(*time).context("reading arguments: --certificate-validity"))
                .transpose()?,
            ca_validity_hours: self
                .ca_validity
                .map(|time| kubeadm::whole_hours(*time).context("reading arguments: --ca-validity"))
                .transpose()?,
            patches: self.patches.clone(),
            skip_phases: self.skip_phases.clone(),
            etcd: EtcdTlsFiles {
                ca: self.etcd_ca.clone(),
                cert: self.etcd_cert.clone(),
                key: self.etcd_key.clone(),
            },
            extra_configs: self
                .extra
                .iter()
                .map(|file| file.parse_document(ExtraConfig::parse))
                .collect::<cli::Result<_>>()?,
            ..InitOptions::default()
        })
    }
}

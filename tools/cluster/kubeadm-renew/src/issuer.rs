//! Has kubeadm sign certificates with the node's CAs.

use std::path::Path;
use std::time::{Duration, Instant};

use cli::{Context, Error};
use kubeadm::{ADMIN_CONF, OfflineConfig};
use kubeadm_node::Node;
use records::host_files::RENEW_DIR;

use crate::certificates::{DueCertificate, read_leaf};

const KUBEADM_TIMEOUT: Duration = Duration::from_mins(2);
const API_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct Issuer<'a> {
    node: &'a Node,
    program: &'a Path,
    /// The node's path of a configuration that needs no cluster.
    offline_config: String,
}

impl<'a> Issuer<'a> {
    /// Writes the offline configuration.
    pub(crate) fn new(node: &'a Node, program: &'a Path) -> cli::Result<Self> {
        let api_certificate = read_leaf(node, &node.pki_path("apiserver.crt"))?;
        let config = OfflineConfig { node_name: &node.host.name, api_certificate: api_certificate.as_ref() };
        let offline_config = format!("{RENEW_DIR}/kubeadm.yaml");
        node.write(
            &offline_config,
            config.render(&node.root).context("configuring kubeadm")?.as_bytes(),
            0o600,
        )?;
        Ok(Self { node, program, offline_config })
    }

    /// Returns the options of `kubeadm certs renew`: with the cluster's configuration if it can be read.
    pub(crate) fn renewal_options(&self) -> [&str; 2] {
        if self.node.is_live {
            match self.fetch_cluster_config() {
                // kubeadm's default for this flag overrides the cluster's certificatesDir.
                Ok(()) => return ["--cert-dir", &self.node.certificates_dir],
                Err(error) => {
                    cli::warn(format!("cannot read kubeadm-config, so certificates get one year: {error}"));
                }
            }
        }
        ["--config", &self.offline_config]
    }

    /// Renews a certificate. kubeadm exits with 0 when it skips one, so the file is read again.
    pub(crate) fn renew(&self, due: &DueCertificate, options: [&str; 2]) -> cli::Result<()> {
        let output = self.run(&["certs", "renew", due.name, options[0], options[1]])?;
        if read_leaf(self.node, &due.path)?.is_none_or(|leaf| leaf.sha256 == due.sha256) {
            let reason = format!("kubeadm did not renew it: {}", output.lines().last().unwrap_or_default());
            return Err(Error::invalid(format!("renewing {}", due.path), reason));
        }
        Ok(())
    }

    /// Returns a new client certificate of the node's kubelet, and its key, in PEM.
    pub(crate) fn issue_kubelet_credentials(&self, node_name: &str) -> cli::Result<Vec<u8>> {
        let user = format!("--client-name=system:node:{node_name}");
        let output =
            self.run(&["kubeconfig", "user", "--org=system:nodes", &user, "--config", &self.offline_config])?;
        let field = |name: &str| {
            let data = output.lines().find_map(|line| line.trim().strip_prefix(name))?;
            data_encoding::BASE64.decode(data.trim().as_bytes()).ok()
        };
        let pem = field("client-certificate-data:").zip(field("client-key-data:"));
        let (certificate, key) =
            pem.ok_or_else(|| Error::unavailable("running kubeadm", "it printed no kubeconfig"))?;
        Ok([certificate, key].concat())
    }

    /// Creates the CAs and a key for tokens, with the cluster's algorithm. Returns their directory.
    pub(crate) fn create_authority(&self) -> cli::Result<String> {
        let directory = format!("{RENEW_DIR}/new");
        let config = format!("{RENEW_DIR}/new/kubeadm.yaml");

        // kubeadm would keep the files of an interrupted run.
        std::fs::remove_dir_all(self.node.root.path(&directory)).ok();
        self.node.create_private_dir(&directory)?;
        let text =
            String::from_utf8_lossy(&self.node.read(&self.offline_config)?.unwrap_or_default()).into_owned();
        let text = text.replace(&format!("{:?}", self.node.certificates_dir), &format!("{directory:?}"));
        self.node.write(&config, text.as_bytes(), 0o600)?;
        for phase in ["ca", "front-proxy-ca", "etcd-ca", "sa"] {
            self.run(&["init", "phase", "certs", phase, "--config", &config])?;
        }
        Ok(directory)
    }

    fn fetch_cluster_config(&self) -> kubernetes::Result<()> {
        let client = kubernetes::Client::new(&kubernetes::Config::load(&self.node.root.path(ADMIN_CONF))?)?;
        let path = "/api/v1/namespaces/kube-system/configmaps/kubeadm-config";
        client.get::<serde_json::Value>(path, Instant::now() + API_TIMEOUT).map(drop)
    }

    fn run(&self, args: &[&str]) -> cli::Result<String> {
        let invocation = self.node.kubeadm(self.program, args, KUBEADM_TIMEOUT);
        invocation.run().context(format!("running {}", invocation.command_line()))
    }
}

//! Command-line options for connecting to a Kubernetes API server. [`ClusterArgs`] builds a client from a
//! kubeconfig, or from the pod's service account.
//!
//! ```no_run
//! # fn example(cluster: &kube_options::ClusterArgs) -> cli::Result<()> {
//! let client = cluster.client()?;
//! println!("{}", client.server());
//! # Ok(())
//! # }
//! ```

use std::env;
use std::path::{Path, PathBuf};

use cli::{Context, Error, Result};
use kubernetes::{Client, Config};
use serde_json::json;

/// The directory in which Kubernetes mounts a pod's service account token and CA certificate.
const SERVICE_ACCOUNT_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// The option that selects the Kubernetes cluster.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct ClusterArgs {
    /// The kubeconfig [default: the pod's service account]
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
}

impl ClusterArgs {
    /// Creates a client for the cluster's API server.
    ///
    /// # Errors
    /// Fails if the kubeconfig is invalid, or if there is none and the command does not run in a pod.
    pub fn client(&self) -> Result<Client> {
        let config = match &self.kubeconfig {
            Some(path) => Config::load(path).context("reading the kubeconfig")?,
            None => in_cluster_config()?,
        };
        Client::new(&config).context("reading the kubeconfig")
    }
}

/// Builds the in-cluster configuration from the pod's environment and service account.
fn in_cluster_config() -> Result<Config> {
    let context = "looking for the API server";
    let non_empty_env = |name: &str| env::var(name).ok().filter(|text| !text.is_empty());
    let (Some(host), Some(port)) =
        (non_empty_env("KUBERNETES_SERVICE_HOST"), non_empty_env("KUBERNETES_SERVICE_PORT"))
    else {
        return Err(Error::invalid(context, "not in a pod").hint("give its address with --kubeconfig"));
    };
    let host = if host.contains(':') { format!("[{host}]") } else { host };
    let config = json!({
        "current-context": "pod",
        "contexts": [{"name": "pod", "context": {"cluster": "pod", "user": "pod"}}],
        "clusters": [{"name": "pod", "cluster": {"server": format!("https://{host}:{port}"), "certificate-authority": "ca.crt"}}],
        "users": [{"name": "pod", "user": {"tokenFile": "token"}}],
    });
    Config::parse(&config.to_string(), Path::new(SERVICE_ACCOUNT_DIR)).context(context)
}

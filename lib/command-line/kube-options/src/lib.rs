//! The options of commands that ask the API server of a cluster.
//!
//! ```no_run
//! # fn look(cluster: &kube_options::Cluster) -> cli::Result<()> {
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

/// Where a pod finds what it is.
const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// The cluster that is asked.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct Cluster {
    /// The kubeconfig [default: the pod's service account]
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
}

impl Cluster {
    /// A client of its API server.
    ///
    /// # Errors
    /// Fails if the kubeconfig is wrong, or there is none and this is no pod.
    pub fn client(&self) -> Result<Client> {
        let config = match &self.kubeconfig {
            Some(path) => Config::load(path).context("reading the kubeconfig")?,
            None => of_a_pod()?,
        };
        Client::new(&config).context("reading the kubeconfig")
    }
}

/// The API server as every pod finds it.
fn of_a_pod() -> Result<Config> {
    let doing = "looking for the API server";
    let variable = |name: &str| env::var(name).ok().filter(|text| !text.is_empty());
    let (Some(host), Some(port)) = (variable("KUBERNETES_SERVICE_HOST"), variable("KUBERNETES_SERVICE_PORT"))
    else {
        return Err(Error::invalid(doing, "not in a pod").hint("give its address with --kubeconfig"));
    };
    let host = if host.contains(':') { format!("[{host}]") } else { host };
    let config = json!({
        "current-context": "pod",
        "contexts": [{"name": "pod", "context": {"cluster": "pod", "user": "pod"}}],
        "clusters": [{"name": "pod", "cluster": {"server": format!("https://{host}:{port}"), "certificate-authority": "ca.crt"}}],
        "users": [{"name": "pod", "user": {"tokenFile": "token"}}],
    });
    Config::parse(&config.to_string(), Path::new(ACCOUNT)).context(doing)
}

//! Command-line options for connecting to a Kubernetes API server. [`KubeconfigArgs`] finds the cluster as
//! kubectl does, and [`ClusterArgs`] adds the common TLS and proxy options.
//!
//! ```no_run
//! # fn example(cluster: &kube_options::ClusterArgs) -> cli::Result<()> {
//! let client = cluster.client()?;
//! println!("{}", client.server());
//! # Ok(())
//! # }
//! ```
//!
//! [`kubeadm`] has the options of the commands that run kubeadm on a node.

pub mod kubeadm;

use std::env;
use std::io::{self, IsTerminal};
use std::path::PathBuf;

use cli::{Context, Error, Result};
use http_options::{ProxyArgs, TlsArgs};
use kubernetes::{Client, Config, Overrides, Source};

/// The directory in which Kubernetes mounts a pod's service account token and CA certificate.
const SERVICE_ACCOUNT_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const SEARCH_CONTEXT: &str = "looking for the API server";

/// The options that select a cluster, with the common TLS and proxy options.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct ClusterArgs {
    #[command(flatten)]
    kubeconfig: KubeconfigArgs,
    #[command(flatten)]
    tls: TlsArgs,
    #[command(flatten)]
    proxy: ProxyArgs,
}

impl ClusterArgs {
    /// Creates a client for the cluster's API server.
    ///
    /// # Errors
    /// As [`KubeconfigArgs::client`].
    pub fn client(&self) -> Result<Client> {
        self.kubeconfig.client(&self.tls, &self.proxy)
    }
}

/// The options that select a cluster.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct KubeconfigArgs {
    /// The kubeconfig [default: $KUBECONFIG, else the pod's service account, else ~/.kube/config]
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// The context of the kubeconfig [default: its current-context]
    #[arg(long, value_name = "NAME")]
    context: Option<String>,
}

impl KubeconfigArgs {
    /// Whether an option names the cluster, so that it does not depend on the environment alone.
    pub fn is_given(&self) -> bool {
        self.kubeconfig.is_some() || self.context.is_some()
    }

    /// Creates a client. The TLS and proxy options take precedence over the kubeconfig.
    ///
    /// # Errors
    /// As [`KubeconfigArgs::config`], or if a certificate or key cannot be used.
    pub fn client(&self, tls: &TlsArgs, proxy: &ProxyArgs) -> Result<Client> {
        let selected_proxy = proxy.proxy()?;
        let overrides = Overrides {
            trust: if tls.has_trust() { Some(tls.trust()?) } else { None },
            identity: tls.identity()?,
            proxy: if proxy.is_given() { Some(selected_proxy.clone()) } else { None },
            default_proxy: selected_proxy,
            ..self.overrides()
        };
        Client::new(&load(&self.source()?, &overrides)?).context("reading the kubeconfig")
    }

    /// Like [`KubeconfigArgs::client`], for a command whose TLS options belong to another server.
    ///
    /// # Errors
    /// As [`KubeconfigArgs::client`].
    pub fn client_with_proxy(&self, proxy: &ProxyArgs) -> Result<Client> {
        self.client(&TlsArgs::default(), proxy)
    }

    /// Returns the settings for a health check, which ignores the proxy variables.
    ///
    /// # Errors
    /// Fails if the kubeconfig is invalid, or if there is none and the command does not run in a pod.
    pub fn config(&self) -> Result<Config> {
        load(&self.source()?, &self.overrides())
    }

    /// Returns the selected context, and whether a credential plugin may prompt.
    pub fn overrides(&self) -> Overrides {
        Overrides {
            context: self.context.clone(),
            is_interactive: io::stdin().is_terminal(),
            ..Overrides::default()
        }
    }

    /// Finds the kubeconfig files or the service account.
    ///
    /// # Errors
    /// Fails if there is neither.
    pub fn source(&self) -> Result<Source> {
        if let Some(path) = &self.kubeconfig {
            return Ok(Source::Files(vec![path.clone()]));
        }

        let listed = env::var_os("KUBECONFIG").unwrap_or_default();
        // Like kubectl, skip the files of the list that do not exist.
        let paths: Vec<_> =
            env::split_paths(&listed).filter(|path| path.try_exists().unwrap_or(true)).collect();
        if !paths.is_empty() {
            return Ok(Source::Files(paths));
        }
        if let Some(account) = service_account()
            && self.context.is_none()
        {
            return Ok(account);
        }

        // Falling back to ~/.kube/config could select another cluster than the one that was meant.
        if !listed.is_empty() {
            let message = format!("no file of KUBECONFIG exists: {}", listed.display());
            return Err(Error::invalid(SEARCH_CONTEXT, message));
        }

        let default = env::home_dir().map(|home| home.join(".kube/config")).filter(|path| path.exists());
        default.map(|path| Source::Files(vec![path])).ok_or_else(|| {
            Error::invalid(SEARCH_CONTEXT, "not in a pod, and there is no ~/.kube/config")
                .hint("name a kubeconfig with --kubeconfig or KUBECONFIG")
        })
    }
}

fn service_account() -> Option<Source> {
    let variable = |name| env::var(name).ok().filter(|text| !text.is_empty());
    let host = variable("KUBERNETES_SERVICE_HOST")?;
    let port = variable("KUBERNETES_SERVICE_PORT")?;
    let host = if host.contains(':') { format!("[{host}]") } else { host };
    let dir = PathBuf::from(SERVICE_ACCOUNT_DIR);
    // A pod may be denied its token (automountServiceAccountToken: false).
    if !dir.join("token").exists() {
        return None;
    }
    Some(Source::ServiceAccount { server: format!("https://{host}:{port}"), dir })
}

/// Reads the settings, and reports each problem on a line of its own.
fn load(source: &Source, overrides: &Overrides) -> Result<Config> {
    match (Config::from_source(source, overrides), source) {
        (Err(kubernetes::Error::Config(problems)), Source::Files(paths)) => {
            let names: Vec<_> = paths.iter().map(|path| path.display().to_string()).collect();
            Err(Error::invalid_all(format!("reading {}", names.join(":")), problems))
        }
        (outcome, Source::Files(_)) => outcome.context("reading the kubeconfig"),
        (outcome, Source::ServiceAccount { .. }) => outcome.context("reading the service account"),
    }
}

//! Queries Kubernetes and etcd for the state of the node, its pods and its etcd member.

use std::time::Instant;

use cli::{Context, Error};
use etcd::Tls;
use kubernetes::{Node, Pod};
use maintenance::survey::{self, EtcdState};
use maintenance::{Refusal, drain, identify, quorum};
use platform::{Host, Platform};

use crate::journal::Journal;
use crate::{ReplaceArgs, guard};

/// The Kubernetes client and etcd endpoints, with the host to be removed.
#[derive(Debug)]
pub(crate) struct ClusterClient<'a> {
    pub(crate) platform: &'a Platform,
    pub(crate) host: &'a Host,
    /// The value of `--node`.
    requested_name: String,
    pub(crate) api: kubernetes::Client,
    /// The address or name of the kubeconfig's API server.
    pub(crate) api_host: String,
    /// The etcd endpoints to query; empty if the host runs no etcd.
    etcd_urls: Vec<String>,
    tls: Tls,
}

/// A snapshot of the cluster, as far as the removal depends on it.
#[derive(Debug, Default)]
pub(crate) struct ClusterState {
    /// The cluster's identity as the journal stores it: the uid of the kube-system namespace, or else the API
    /// server's URL.
    pub(crate) cluster_id: String,
    /// The host's node; `None` if it is not registered.
    pub(crate) node: Option<Node>,
    pub(crate) pods: Vec<Pod>,
    pub(crate) other_ready_control_planes: usize,
    /// The state of etcd; `None` if the host runs no etcd.
    pub(crate) etcd: Option<EtcdState>,
}

impl<'a> ClusterClient<'a> {
    pub(crate) fn new(options: &ReplaceArgs, platform: &'a Platform, host: &'a Host) -> cli::Result<Self> {
        if !options.cluster.is_given() {
            return Err(Error::invalid(
                "reading arguments",
                "a node is not removed from whichever cluster is the current one",
            )
            .hint("name the cluster with --kubeconfig or --context"));
        }

        let config = options.cluster.config()?;
        let api = kubernetes::Client::new(&config).context("reading the kubeconfig")?;
        let cert_and_key = options.cert.as_deref().zip(options.key.as_deref());
        let tls = Tls::from_files(options.ca.as_deref(), cert_and_key).context("reading certificates")?;
        let scheme = if options.ca.is_some() { "https" } else { "http" };
        let etcd_hosts = identify::etcd_hosts(platform);
        // etcd is queried only if the host is one of its members.
        let etcd_urls = match etcd_hosts.iter().any(|member| member.name == host.name) {
            false => Vec::new(),
            true if options.endpoints.is_empty() => {
                etcd_hosts.into_iter().filter_map(survey::client_url).collect()
            }
            true => {
                let has_scheme = |text: &String| text.contains("://");
                let url = |text: &String| {
                    if has_scheme(text) { text.clone() } else { format!("{scheme}://{text}") }
                };
                options.endpoints.iter().map(url).collect()
            }
        };

        let hostname = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        let api_host = guard::api_server_host(&config.host(), &hostname);
        Ok(Self { platform, host, requested_name: options.node.clone(), api, api_host, etcd_urls, tls })
    }

    /// Returns the cluster's identity: the uid of the kube-system namespace, which never changes, or the
    /// server's URL if the user may not read it.
    pub(crate) fn cluster_id(&self, deadline: Instant) -> cli::Result<String> {
        #[derive(serde::Deserialize)]
        struct Namespace {
            metadata: kubernetes::ObjectMeta,
        }
        match self.api.get::<Namespace>("/api/v1/namespaces/kube-system", deadline) {
            Ok(namespace) => Ok(namespace.metadata.uid),
            Err(error) if error.is_not_found() || error.is_denied() => Ok(self.api.server().to_owned()),
            Err(error) => Err(error).context(format!("asking {}", self.api.server())),
        }
    }

    /// Refuses a journal that was written for another cluster.
    pub(crate) fn check_same_cluster(&self, journal: &Journal, cluster: &str) -> Result<(), Refusal> {
        match journal.cluster.as_deref() {
            Some(recorded) if recorded != cluster && recorded != self.api.server() => {
                Err(guard::other_target_refusal(format!(
                    "the journal is about the cluster {recorded}, this one is {cluster}"
                )))
            }
            _ => Ok(()),
        }
    }

    /// Fetches the cluster's state. etcd is checked first, because the API server cannot respond without its
    /// quorum.
    pub(crate) fn fetch_state(&self, deadline: Instant) -> cli::Result<Result<ClusterState, Refusal>> {
        let etcd = if self.etcd_urls.is_empty() { None } else { Some(self.fetch_etcd_state(deadline)?) };
        if let Some(Err(refusal)) = etcd.as_ref().map(quorum::check_majority) {
            return Ok(Err(refusal));
        }

        let context = || format!("asking {}", self.api.server());
        let nodes: Vec<Node> = self.api.list("/api/v1/nodes", "", deadline).context(context())?;
        let cluster = self.cluster_id(deadline)?;
        let node_lookup = identify::check_same_platform(self.platform, &nodes)
            .map_err(|refusal| refusal.with_hint(guard::OTHER_TARGET_HINT))
            .and_then(|()| identify::find_node(self.platform, self.host, &self.requested_name, &nodes));
        let node = match node_lookup {
            Ok(node) => node.cloned(),
            Err(refusal) => return Ok(Err(refusal)),
        };
        let node_name = node.as_ref().map(|node| node.metadata.name.as_str());
        let is_target = |node: &Node| Some(node.metadata.name.as_str()) == node_name;
        let control_planes = nodes
            .iter()
            .filter(|node| !is_target(node) && node.is_control_plane() && node.is_ready())
            .count();

        let pods = node_name
            .map(|node_name| drain::list_pods(&self.api, node_name, deadline))
            .transpose()
            .context(context())?
            .unwrap_or_default();
        Ok(Ok(ClusterState {
            cluster_id: cluster,
            node,
            pods,
            other_ready_control_planes: control_planes,
            etcd,
        }))
    }

    pub(crate) fn etcd_client(&self, url: &str) -> cli::Result<etcd::Client> {
        etcd::Client::new(url, &self.tls).context("reading arguments").map_err(|error| {
            error.hint(
                "etcd of kubeadm: --ca pki/etcd/ca.crt, --cert and --key of pki/etcd/healthcheck-client",
            )
        })
    }

    pub(crate) fn fetch_etcd_state(&self, deadline: Instant) -> cli::Result<EtcdState> {
        // An unusable endpoint is an error of the arguments.
        for url in &self.etcd_urls {
            self.etcd_client(url).map(drop)?;
        }
        survey::fetch_state(&self.etcd_urls, &self.tls, deadline).context("asking for the members of etcd")
    }
}

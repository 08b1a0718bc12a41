//! Queries Kubernetes and etcd for the state of the node, its pods and its etcd member.

use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};

use cli::{Context, Error};
use etcd::{Members, Tls};
use fault::{Fault, FaultKind};
use kubernetes::{Node, Pod};
use platform::{Host, Platform};

use crate::guard::{self, Refusal};
use crate::journal::Journal;
use crate::{ReplaceArgs, identify};

/// etcd's client port.
const ETCD_CLIENT_PORT: u16 = 2379;
/// Time limit for querying the status of all etcd members.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay between two polls during a leader election.
const ELECTION_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Time to wait for a leader election. etcd's default election timeout is one second, and votes may split
/// several times.
const MAX_ELECTION_WAIT: Duration = Duration::from_secs(6);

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
    /// The pods on the node.
    pub(crate) pods: Vec<Pod>,
    /// Number of other control planes that are ready.
    pub(crate) other_ready_control_planes: usize,
    /// The state of etcd; `None` if the host runs no etcd.
    pub(crate) etcd: Option<EtcdState>,
}

/// The etcd members, and which of them follow a leader.
#[derive(Clone, Debug)]
pub(crate) struct EtcdState {
    pub(crate) members: Members,
    pub(crate) alive_ids: Vec<u64>,
    /// Number of members that respond but have no leader.
    pub(crate) leaderless_count: usize,
    /// The ID and client URL of each member that follows a leader.
    pub(crate) urls: Vec<(u64, String)>,
}

impl<'a> ClusterClient<'a> {
    pub(crate) fn new(options: &ReplaceArgs, platform: &'a Platform, host: &'a Host) -> cli::Result<Self> {
        let path = &options.kubeconfig;
        let config = kubernetes::Config::load(path)
            .map_err(|error| Error::invalid_all(format!("reading {}", path.display()), error.messages()))?;
        let api = kubernetes::Client::new(&config).context("reading the kubeconfig")?;
        let cert_and_key = options.cert.as_deref().zip(options.key.as_deref());
        let tls = Tls::from_files(options.ca.as_deref(), cert_and_key).context("reading certificates")?;
        let scheme = if options.ca.is_some() { "https" } else { "http" };
        let etcd_hosts = identify::etcd_hosts(platform);
        let etcd_urls = match etcd_hosts.iter().any(|member| member.name == host.name) {
            false => Vec::new(),
            true if options.endpoints.is_empty() => {
                etcd_hosts.into_iter().filter_map(etcd_client_url).collect()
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
        let api_host = guard::api_server_host(config.host(), &hostname);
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
        if let Some(Err(refusal)) = etcd.as_ref().map(guard::check_majority) {
            return Ok(Err(refusal));
        }
        let context = || format!("asking {}", self.api.server());
        let nodes: Vec<Node> = self.api.list("/api/v1/nodes", "", deadline).context(context())?;
        let cluster = self.cluster_id(deadline)?;
        let node_lookup = identify::check_same_platform(self.platform, &nodes)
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
            .map(|node_name| self.pods(node_name, deadline))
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

    pub(crate) fn pods(&self, node: &str, deadline: Instant) -> kubernetes::Result<Vec<Pod>> {
        let query = format!("fieldSelector=spec.nodeName%3D{node}");
        self.api.list("/api/v1/pods", &query, deadline)
    }

    pub(crate) fn etcd_client(&self, url: &str) -> cli::Result<etcd::Client> {
        etcd::Client::new(url, &self.tls).context("reading arguments").map_err(|error| {
            error.hint(
                "etcd of kubeadm: --ca pki/etcd/ca.crt, --cert and --key of pki/etcd/healthcheck-client",
            )
        })
    }

    /// Fetches the state of etcd, waiting for a running election to end. Removing the leader starts one,
    /// which this run or a resumed run then encounters.
    pub(crate) fn fetch_etcd_state(&self, deadline: Instant) -> cli::Result<EtcdState> {
        let election_deadline = deadline.min(Instant::now() + MAX_ELECTION_WAIT);
        loop {
            let etcd = self.query_all_members(deadline)?;
            if etcd.leaderless_count == 0 || Instant::now() + ELECTION_POLL_INTERVAL >= election_deadline {
                return Ok(etcd);
            }
            thread::sleep(ELECTION_POLL_INTERVAL);
        }
    }

    /// Queries the configured endpoints, then any further members that they list.
    fn query_all_members(&self, deadline: Instant) -> cli::Result<EtcdState> {
        let deadline = deadline.min(Instant::now() + SURVEY_TIMEOUT);
        let first_deadline = Instant::now() + deadline.saturating_duration_since(Instant::now()) / 2;
        let mut responses = self.query_members(&self.etcd_urls, first_deadline)?;
        let newest_member_list = |responses: &[MemberResponse]| {
            let successes = responses.iter().filter_map(|response| response.result.as_ref().ok());
            successes.max_by_key(|(status, _)| status.raft_index).map(|(_, members)| members.clone())
        };
        let Some(members) = newest_member_list(&responses) else { return Err(no_response_error(&responses)) };
        let has_responded = |id: u64| {
            responses.iter().any(|response| response.result.as_ref().is_ok_and(|(s, _)| s.member_id == id))
        };
        let silent_members = members.list.iter().filter(|member| !has_responded(member.id));
        let discovered_urls: Vec<_> = silent_members
            .filter_map(|member| member.client_urls.first())
            .filter(|url| !self.etcd_urls.contains(url))
            .cloned()
            .collect();
        responses.extend(self.query_members(&discovered_urls, deadline)?);
        let members = newest_member_list(&responses).unwrap_or(members);
        let leaderless = responses
            .iter()
            .filter(|response| response.result.as_ref().is_ok_and(|(status, _)| status.leader.is_none()))
            .count();
        let members_with_leader = responses.iter().filter_map(|response| {
            let (status, _) = response.result.as_ref().ok()?;
            status.leader.map(|_| (status.member_id, response.url.clone()))
        });
        let mut urls: Vec<_> = members_with_leader.collect();
        urls.sort();
        urls.dedup_by_key(|(id, _)| *id);
        Ok(EtcdState {
            members,
            alive_ids: urls.iter().map(|(id, _)| *id).collect(),
            leaderless_count: leaderless,
            urls,
        })
    }

    fn query_members(&self, urls: &[String], deadline: Instant) -> cli::Result<Vec<MemberResponse>> {
        let clients: Vec<_> = urls.iter().map(|url| self.etcd_client(url)).collect::<cli::Result<_>>()?;
        Ok(thread::scope(|scope| {
            let query = |client: etcd::Client| {
                let query_result = client.status(deadline).and_then(|status| {
                    // A learner rejects the member-list request.
                    let members = if status.is_learner { None } else { Some(client.members(deadline)?) };
                    Ok((status, members))
                });
                let url = client.url().to_owned();
                match query_result {
                    Ok((status, Some(members))) => {
                        Some(MemberResponse { url, result: Ok((status, members)) })
                    }
                    Ok((_, None)) => None,
                    Err(error) => Some(MemberResponse { url, result: Err(error) }),
                }
            };
            let handles: Vec<_> =
                clients.into_iter().map(|client| scope.spawn(move || query(client))).collect();
            handles.into_iter().filter_map(|handle| handle.join().ok().flatten()).collect()
        }))
    }
}

/// The status and member list that one etcd endpoint returned, or its error.
struct MemberResponse {
    url: String,
    result: etcd::Result<(etcd::Status, Members)>,
}

/// Builds the error for when no etcd member responded.
fn no_response_error(responses: &[MemberResponse]) -> Error {
    let failures: Vec<_> = responses.iter().filter_map(|response| response.result.as_ref().err()).collect();
    let mut reasons: Vec<_> = failures.iter().map(ToString::to_string).collect();
    reasons.sort();
    reasons.dedup();
    let reason = format!("none answers: {}", reasons.join("; "));
    let context = "asking for the members of etcd";
    // A certificate error is permanent, so a retry cannot help even if other members are only down.
    if failures.iter().any(|error| error.kind() == FaultKind::Invalid) {
        return Error::invalid(context, reason);
    }
    Error::unavailable(context, reason)
}

/// Returns a host's client URL. etcd members set up by kubeadm always use TLS.
fn etcd_client_url(host: &Host) -> Option<String> {
    host.addresses().next().map(|address| format!("https://{}", SocketAddr::new(address, ETCD_CLIENT_PORT)))
}

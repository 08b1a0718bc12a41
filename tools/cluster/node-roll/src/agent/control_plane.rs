//! Requests to the host's API server and to etcd, with the credentials that kubeadm left on the host.

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use cli::{Context, Error};
use etcd::Tls;
use kubernetes::{Client, Config, Lease, Node};
use maintenance::drain::{self, Removal};
use maintenance::survey;

use super::host::nft;
use super::pods::Pods;
use super::to_reply;
use crate::failure::{Failure, Result};
use crate::forecast;
use crate::protocol::{ApiRequest, EtcdRequest, NodeState, Reply};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit for a request that lists or evicts many objects.
const BULK_TIMEOUT: Duration = Duration::from_mins(1);
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// The client certificates for etcd: that of a control plane, and that of an etcd host.
const ETCD_IDENTITIES: [&str; 2] = ["apiserver-etcd-client", "etcd/healthcheck-client"];

pub(super) fn answer_api(root: &Path, server: SocketAddr, request: ApiRequest) -> Reply {
    // The file is read for each request, since a step may renew it.
    let path = root.join("etc/kubernetes/admin.conf");
    let config = Config::load(&path).context("reading the kubeconfig")?;
    let api =
        Client::new(&config.with_server(&format!("https://{server}"))).context("reading the kubeconfig")?;
    let context = "asking the API server";
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    let bulk_deadline = Instant::now() + BULK_TIMEOUT;
    let pods = Pods { api: &api, deadline: bulk_deadline };

    match request {
        ApiRequest::Ready => {
            let health = api.health("/readyz", Instant::now() + PROBE_TIMEOUT).context(context)?;
            let message = format!("/readyz fails: {}", health.failed_checks.join(", "));
            to_reply(if health.ok { Ok(()) } else { Err(Failure::unavailable("unavailable", message)) })
        }
        ApiRequest::Nodes => {
            let nodes: Vec<Node> = api.list("/api/v1/nodes", "", bulk_deadline).context(context)?;
            to_reply(Ok(nodes.into_iter().map(identity_of).collect::<Vec<_>>()))
        }
        ApiRequest::Node { name } => to_reply(Ok(node_state(&api, &name, deadline).context(context)?)),
        ApiRequest::CheckEvictable { name, policy } => {
            to_reply(forecast::check(&pods.inspect(&name, policy).context(context)?))
        }
        ApiRequest::Forecast(turns) => to_reply(Ok(pods.forecast(&turns).context(context)?)),
        ApiRequest::Pods { node, workloads, pod_selector } => {
            to_reply(Ok(pods.of_node(&node, workloads, pod_selector.as_deref()).context(context)?))
        }
        ApiRequest::SetSchedulable { name, uid, is_schedulable } => {
            drain::set_schedulable(&api, &name, Some(&uid), is_schedulable, deadline)
                .context(format!("changing node {name}"))?;
            to_reply(Ok(()))
        }
        ApiRequest::Evict { name, only, grace_period_secs } => {
            let request_deadline = || bulk_deadline.min(Instant::now() + REQUEST_TIMEOUT);
            let mut listed = drain::list_pods(&api, &name, deadline).context(context)?;
            listed.retain(|pod| only.as_ref().is_none_or(|uids| uids.contains(&pod.metadata.uid)));
            let round =
                drain::remove_listed(&api, &listed, Removal::Evict { grace_period_secs }, request_deadline);
            to_reply(Ok(round.context(format!("draining {name}"))?))
        }
    }
}

/// Reduces a node to its name and addresses.
fn identity_of(node: Node) -> Node {
    let mut identity = Node::default();
    identity.metadata.name = node.metadata.name;
    identity.status.addresses = node.status.addresses;
    identity
}

fn node_state(api: &Client, name: &str, deadline: Instant) -> kubernetes::Result<Option<NodeState>> {
    let node = match api.get(&Node::path(name), deadline) {
        Err(error) if error.is_not_found() => return Ok(None),
        result => result?,
    };
    let path = format!("/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/{name}");
    let lease_renewed_at = match api.get::<Lease>(&path, deadline) {
        Err(error) if error.is_not_found() => None,
        result => result?.spec.renew_time,
    };
    Ok(Some(NodeState { node, lease_renewed_at }))
}

pub(super) fn answer_etcd(root: &Path, request: EtcdRequest) -> Reply {
    let connect =
        |url: &str| Result::Ok(etcd::Client::new(url, &etcd_tls(root)?).context("connecting to etcd")?);
    match request {
        EtcdRequest::Survey { urls } => {
            let state = survey::fetch_state(&urls, &etcd_tls(root)?, Instant::now() + REQUEST_TIMEOUT);
            to_reply(Ok(state.context("asking for the members of etcd")?))
        }
        EtcdRequest::Read { url } => {
            connect(&url)?.check_quorum(Instant::now() + PROBE_TIMEOUT).context(format!("asking {url}"))?;
            to_reply(Ok(()))
        }
        EtcdRequest::MoveLeader { leader_url, successor_id } => {
            // A retry finds out who leads now.
            let result = connect(&leader_url)?.move_leader(successor_id, Instant::now() + REQUEST_TIMEOUT);
            result.unavailable("moving etcd's leader")?;
            to_reply(Ok(()))
        }
        EtcdRequest::HoldRequests { is_held: true } => {
            to_reply(nft(&kubeadm::hold::etcd_requests(survey::CLIENT_PORT)))
        }
        EtcdRequest::HoldRequests { is_held: false } => to_reply(nft(kubeadm::hold::RELEASE)),
    }
}

fn etcd_tls(root: &Path) -> Result<Tls> {
    let pki = root.join("etc/kubernetes/pki");
    let mut pairs =
        ETCD_IDENTITIES.iter().map(|name| (pki.join(format!("{name}.crt")), pki.join(format!("{name}.key"))));
    let (cert, key) = pairs.find(|(cert, _)| cert.exists()).ok_or_else(|| {
        Error::invalid("reading certificates", format!("{} has none for etcd", pki.display()))
    })?;
    Ok(Tls::from_files(Some(&pki.join("etcd/ca.crt")), Some((&cert, &key)))
        .context("reading certificates")?)
}

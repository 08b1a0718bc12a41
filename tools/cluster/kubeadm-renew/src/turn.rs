//! Lets control planes renew one at a time, without an operator and without ssh between them.
//!
//! A Lease in the API orders the control planes. The flows and node-roll lock a file on every control plane, so holding
//! these locks here keeps them out too.

use std::net::SocketAddr;
use std::time::{Duration, Instant, SystemTime};

use cli::{Context, Error, Result};
use files::Lock;
use kubeadm::{ADMIN_CONF, KUBELET_CONF};
use kubeadm_node::{Node, local_client, poll};
use kubernetes::{Client, Config, Lease};
use serde_json::{Value, json};

const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases";
const LEASE_NAME: &str = "bareplane-renewal";
const CLUSTER_LOCK: &str = "/run/bareplane/cluster.lock";
const ROLL_LOCK: &str = "/run/bareplane/node-roll.lock";
const ROLL_HOLDER: &str = "/run/bareplane/node-roll.holder";
const ROLL_JOURNAL: &str = "/var/lib/bareplane/node-roll/journal.json";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The time in which the balancers take a restarted API server back.
const SETTLE_TIME: Duration = Duration::from_secs(10);
const CONTEXT: &str = "postponing the renewal";

/// The right to restart this node's components. It ends when it is dropped, or else expires.
pub(crate) struct Turn {
    lease: Option<(Client, String)>,
    locks: Vec<Lock>,
    /// Whether another control plane is down.
    pub(crate) lacks_peer: bool,
}

fn request_deadline() -> Instant {
    Instant::now() + REQUEST_TIMEOUT
}

impl Turn {
    /// Waits for the other control planes, each of which may take `timeout`. Only an urgent renewal goes on without one.
    pub(crate) fn take(node: &Node, timeout: Duration, is_urgent: bool) -> Result<Self> {
        let mut turn = Self { lease: None, locks: Vec::new(), lacks_peer: false };
        if node.api_server.is_none() {
            return require_schedulable(node).map(|()| turn);
        }

        turn.locks = lock_out_operations(node)?;
        // Only this run can start the pods that an interrupted one has stopped.
        if node.pods().stopped().context("reading the static pods")?.is_empty() {
            let client = local_client(&node.root)?;
            let deadline = Instant::now() + node.platform.control_planes().map(|_| timeout).sum::<Duration>();
            let uid = poll(deadline, || acquire_lease(&client, &node.host.name, timeout * 2))?;
            turn.lease = Some((client, uid));
            match require_ready_peers(node) {
                Err(_) if is_urgent => turn.lacks_peer = true,
                result => result?,
            }
        }

        Ok(turn)
    }

    /// Ends the turn after a renewal.
    pub(crate) fn finish(self) {
        if self.lease.is_some() {
            std::thread::sleep(SETTLE_TIME);
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let Some((client, uid)) = &self.lease else { return };
        let release = || {
            client
                .delete(&format!("{LEASES}/{LEASE_NAME}"), uid, None, request_deadline())
                .context(format!("releasing the lease {LEASE_NAME}"))
        };
        // The first try may use a connection to the API server from before its restart.
        if let Err(error) = poll(request_deadline(), release) {
            cli::warn(format!("{error}; it expires by itself"));
        }
    }
}

fn lock_out_operations(node: &Node) -> Result<Vec<Lock>> {
    std::fs::create_dir_all(node.root.path("/run/bareplane")).context(CONTEXT)?;
    let mut locks = Vec::new();
    for (lock, holder) in [(CLUSTER_LOCK, CLUSTER_LOCK), (ROLL_LOCK, ROLL_HOLDER)] {
        let holder = node.root.path(holder);
        locks.push(match Lock::acquire(&node.root.path(lock)) {
            Err(files::Error::Locked { .. }) => {
                let name = std::fs::read_to_string(holder).unwrap_or_default();
                return Err(Error::unavailable(
                    CONTEXT,
                    format!("another run is changing the cluster: {}", name.trim()),
                ));
            }
            lock => lock.context(CONTEXT)?,
        });
        std::fs::write(holder, format!("the renewal of certificates on {}", node.host.name))
            .context(CONTEXT)?;
    }

    if node.root.path(cluster_records::rotation::KEYS_FILE).exists() {
        return Err(Error::unavailable(CONTEXT, "a rotation of the CA is unfinished")
            .hint("run `cluster-renew --rotate-ca`"));
    }

    let journal =
        node.read(ROLL_JOURNAL)?.map(|json| serde_json::from_slice::<Value>(&json).unwrap_or_default());
    if journal.is_some_and(|journal| journal["is_finished"] != true) {
        return Err(
            Error::unavailable(CONTEXT, "a roll is unfinished").hint("`node-roll status PLATFORM` shows it")
        );
    }
    Ok(locks)
}

/// Creates the lease, and returns its UID. One that has expired, or that this host has left, is removed first.
fn acquire_lease(client: &Client, host: &str, duration: Duration) -> Result<String> {
    let path = format!("{LEASES}/{LEASE_NAME}");
    match client.get::<Lease>(&path, request_deadline()) {
        Err(error) if error.is_not_found() => {}
        lease => {
            let lease = lease.context(CONTEXT)?;
            let holder = lease.spec.holder_identity.as_deref().unwrap_or_default();
            if holder != host && !lease.is_expired(SystemTime::now()) {
                return Err(Error::unavailable(CONTEXT, format!("{holder} is renewing")));
            }
            client.delete(&path, &lease.metadata.uid, None, request_deadline()).unavailable(CONTEXT)?;
        }
    }

    let now = format!("{:.19}.000000Z", cli::rfc3339(SystemTime::now()).to_string());
    let lease = json!({"metadata": {"name": LEASE_NAME},
        "spec": {"holderIdentity": host, "renewTime": now, "leaseDurationSeconds": duration.as_secs().max(1)}});
    let created = client.create_returning(LEASES, &lease, request_deadline()).unavailable(CONTEXT)?;
    Ok(serde_json::from_value::<Lease>(created).unavailable(CONTEXT)?.metadata.uid)
}

/// An API server is ready only while its member of etcd takes part in the quorum.
fn require_ready_peers(node: &Node) -> Result<()> {
    let config = Config::load(&node.root.path(ADMIN_CONF)).context(CONTEXT)?;
    for peer in node.platform.control_planes().filter(|peer| peer.name != node.host.name) {
        let is_ready = peer.addresses().any(|address| {
            let url = format!("https://{}", SocketAddr::new(address, node.platform.network.api_port));
            let health = Client::new(&config.with_server(&url))
                .and_then(|client| client.health("/readyz", request_deadline()));
            health.is_ok_and(|health| health.ok)
        });
        if !is_ready {
            return Err(Error::unavailable(CONTEXT, format!("the API server of {} is not ready", peer.name)));
        }
    }

    Ok(())
}

/// A kubelet that restarts without the API forgets its pods. A cordon shows that the node is being worked on.
fn require_schedulable(node: &Node) -> Result<()> {
    let client = Config::load(&node.root.path(KUBELET_CONF))
        .and_then(|config| Client::new(&config))
        .context(CONTEXT)?;
    let live: kubernetes::Node =
        client.get(&kubernetes::Node::path(&node.name()?), request_deadline()).context(CONTEXT)?;
    if live.spec.unschedulable { Err(Error::unavailable(CONTEXT, "the node is cordoned")) } else { Ok(()) }
}

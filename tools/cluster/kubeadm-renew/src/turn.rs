//! Lets control planes renew one at a time, without an operator and without ssh between them.
//!
//! A Lease in the API orders the control planes. The flows and node-roll lock a file on every control plane, so holding
//! these locks here keeps them out too.

use std::fs;
use std::net::SocketAddr;
use std::time::{Duration, Instant, SystemTime};

use cli::{Context, Error, Result};
use files::Lock;
use kubeadm::{ADMIN_CONF, KUBELET_CONF};
use kubeadm_node::{Node, local_client, poll};
use kubernetes::{Client, Config, Lease};
use platform::Host;
use records::host_files::{CLUSTER_LOCK, ROLL_HOLDER, ROLL_JOURNAL, ROLL_LOCK, RUN_DIR, RollJournal};
use serde_json::json;

const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases";
const LEASE_NAME: &str = "bareplane-renewal";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The time in which the balancers take a restarted API server back.
const SETTLE_TIME: Duration = Duration::from_secs(10);
const CONTEXT: &str = "postponing the renewal";

/// The right to restart this node's components. It ends when it is dropped, or else expires.
#[derive(Default)]
pub(crate) struct Turn {
    // Fields are dropped in this order, so the lease is released while the locks are still held.
    lease: Option<HeldLease>,
    locks: Vec<Lock>,
    /// Whether another control plane is down.
    pub(crate) lacks_peer: bool,
}

impl Turn {
    /// Waits for the other control planes, each of which may take `timeout`. Only an urgent renewal goes on without one.
    pub(crate) fn take(node: &Node, timeout: Duration, is_urgent: bool) -> Result<Self> {
        let mut turn = Self::default();
        let is_worker = node.api_server.is_none();
        if is_worker {
            require_schedulable(node)?;
            return Ok(turn);
        }

        turn.locks = lock_out_operations(node)?;
        require_no_unfinished_operation(node)?;

        // Only this run can start the pods that an interrupted one has stopped, so it waits for no other node.
        let stopped_pods = node.pods().stopped().context("reading the static pods")?;
        if !stopped_pods.is_empty() {
            return Ok(turn);
        }

        turn.lease = Some(HeldLease::wait_for(node, timeout)?);
        if let Err(error) = require_ready_peers(node) {
            if !is_urgent {
                return Err(error);
            }
            turn.lacks_peer = true;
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

/// The lease while this host has it. Dropping it releases the lease.
struct HeldLease {
    client: Client,
    uid: String,
}

impl HeldLease {
    /// Takes the lease once it is free. Every control plane may have it for `timeout` before that.
    fn wait_for(node: &Node, timeout: Duration) -> Result<Self> {
        let client = local_client(&node.root)?;
        let longest_wait: Duration = node.platform.control_planes().map(|_| timeout).sum();
        let uid = poll(Instant::now() + longest_wait, || {
            remove_stale_lease(&client, &node.host.name)?;
            create_lease(&client, &node.host.name, timeout * 2)
        })?;
        Ok(Self { client, uid })
    }

    fn release(&self) -> Result<()> {
        self.client
            .delete(&lease_path(), &self.uid, None, request_deadline())
            .context(format!("releasing the lease {LEASE_NAME}"))
    }
}

impl Drop for HeldLease {
    fn drop(&mut self) {
        // The first try may use a connection to the API server from before its restart.
        if let Err(error) = poll(request_deadline(), || self.release()) {
            cli::warn(format!("{error}; it expires by itself"));
        }
    }
}

/// Removes a lease that has expired, or that this host has left. Fails while another host has it.
fn remove_stale_lease(client: &Client, host: &str) -> Result<()> {
    let lease: Lease = match client.get(&lease_path(), request_deadline()) {
        Err(error) if error.is_not_found() => return Ok(()),
        result => result.context(CONTEXT)?,
    };

    let holder = lease.spec.holder_identity.as_deref().unwrap_or_default();
    if holder != host && !lease.is_expired(SystemTime::now()) {
        return Err(Error::unavailable(CONTEXT, format!("{holder} is renewing")));
    }
    client.delete(&lease_path(), &lease.metadata.uid, None, request_deadline()).unavailable(CONTEXT)
}

/// Creates the lease, and returns its UID. Fails if another host was faster.
fn create_lease(client: &Client, host: &str, duration: Duration) -> Result<String> {
    // The API requires exactly six digits after the seconds, which end at the 19th character.
    let now = format!("{:.19}.000000Z", cli::rfc3339(SystemTime::now()).to_string());
    let lease = json!({
        "metadata": {"name": LEASE_NAME},
        "spec": {"holderIdentity": host, "renewTime": now, "leaseDurationSeconds": duration.as_secs().max(1)},
    });

    let reply = client.create_returning(LEASES, &lease, request_deadline()).unavailable(CONTEXT)?;
    let created: Lease = serde_json::from_value(reply).unavailable(CONTEXT)?;
    Ok(created.metadata.uid)
}

fn lease_path() -> String {
    format!("{LEASES}/{LEASE_NAME}")
}

fn request_deadline() -> Instant {
    Instant::now() + REQUEST_TIMEOUT
}

/// Takes this host's locks of the flows and of node-roll.
fn lock_out_operations(node: &Node) -> Result<Vec<Lock>> {
    fs::create_dir_all(node.root.path(RUN_DIR)).context(CONTEXT)?;
    // The lock of the flows names its holder itself.
    let cluster_lock = take_lock(node, CLUSTER_LOCK, CLUSTER_LOCK)?;
    let roll_lock = take_lock(node, ROLL_LOCK, ROLL_HOLDER)?;
    Ok(vec![cluster_lock, roll_lock])
}

/// Takes a lock without waiting, and names the renewal as its holder in `holder_file`.
fn take_lock(node: &Node, lock_file: &str, holder_file: &str) -> Result<Lock> {
    let holder_path = node.root.path(holder_file);
    let lock = match Lock::acquire(&node.root.path(lock_file)) {
        Err(files::Error::Locked { .. }) => {
            let holder = fs::read_to_string(holder_path).unwrap_or_default();
            let reason = format!("another run is changing the cluster: {}", holder.trim());
            return Err(Error::unavailable(CONTEXT, reason));
        }
        result => result.context(CONTEXT)?,
    };

    fs::write(holder_path, format!("the renewal of certificates on {}", node.host.name)).context(CONTEXT)?;
    Ok(lock)
}

/// Fails after an interrupted rotation or roll, which holds no lock any more.
fn require_no_unfinished_operation(node: &Node) -> Result<()> {
    if node.root.path(cluster_records::rotation::KEYS_FILE).exists() {
        return Err(Error::unavailable(CONTEXT, "a rotation of the CA is unfinished")
            .hint("run `cluster-renew --rotate-ca`"));
    }

    if let Some(journal) = node.read(ROLL_JOURNAL)?
        && !is_roll_finished(&journal)
    {
        return Err(
            Error::unavailable(CONTEXT, "a roll is unfinished").hint("`node-roll status PLATFORM` shows it")
        );
    }
    Ok(())
}

/// A journal that cannot be read counts as unfinished.
fn is_roll_finished(journal: &[u8]) -> bool {
    serde_json::from_slice::<RollJournal>(journal).is_ok_and(|journal| journal.is_finished)
}

/// An API server is ready only while its member of etcd takes part in the quorum.
fn require_ready_peers(node: &Node) -> Result<()> {
    let config = Config::load(&node.root.path(ADMIN_CONF)).context(CONTEXT)?;
    for peer in node.platform.control_planes().filter(|peer| peer.name != node.host.name) {
        if !is_api_server_ready(&config, peer, node.platform.network.api_port) {
            return Err(Error::unavailable(CONTEXT, format!("the API server of {} is not ready", peer.name)));
        }
    }
    Ok(())
}

/// Whether the host's API server is ready at one of its addresses.
fn is_api_server_ready(config: &Config, host: &Host, port: u16) -> bool {
    host.addresses().any(|address| {
        let url = format!("https://{}", SocketAddr::new(address, port));
        let Ok(client) = Client::new(&config.with_server(&url)) else { return false };
        client.health("/readyz", request_deadline()).is_ok_and(|health| health.ok)
    })
}

/// A kubelet that restarts without the API forgets its pods. A cordon shows that the node is being worked on.
fn require_schedulable(node: &Node) -> Result<()> {
    let config = Config::load(&node.root.path(KUBELET_CONF)).context(CONTEXT)?;
    let client = Client::new(&config).context(CONTEXT)?;

    let path = kubernetes::Node::path(&node.name()?);
    let registered: kubernetes::Node = client.get(&path, request_deadline()).context(CONTEXT)?;
    if registered.spec.unschedulable {
        return Err(Error::unavailable(CONTEXT, "the node is cordoned"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_readable_journal_shows_that_a_roll_is_finished() {
        let journal = |is_finished| {
            serde_json::to_vec(&RollJournal::<()> { is_finished, ..RollJournal::default() }).unwrap()
        };
        assert!(is_roll_finished(&journal(true)));
        assert!(!is_roll_finished(&journal(false)));
        assert!(!is_roll_finished(b"{"));
    }
}

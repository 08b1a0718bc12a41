//! Reports what a control plane knows before a restore.

use std::net::{IpAddr, SocketAddr, TcpStream};
use std::time::{Duration, Instant, SystemTime};

use cli::{Context, Error};
use cluster_records::EtcdRestore;
use etcd::{Client, Tls};
use kubeadm_node::Node;
use platform::Host;

use crate::backup::Backup;
use crate::state::{Phase, State};

const PEER_PORT: u16 = 2380;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Long enough for an election, so that a healthy cluster is not mistaken for a lost one.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) fn report(node: &Node, backup: &Backup) -> cli::Result<EtcdRestore> {
    let state = State::load(node)?;
    let is_running = |host: &&Host| {
        let answers = |address| {
            TcpStream::connect_timeout(&SocketAddr::new(address, PEER_PORT), CONNECT_TIMEOUT).is_ok()
        };
        node.is_live && host.addresses().any(answers)
    };
    Ok(EtcdRestore {
        name: node.host.name.clone(),
        member: member(node)?,
        is_set_up: node.has_static_pods(),
        is_healthy: if node.is_live {
            is_healthy(node, backup)
        } else {
            has_restored_data(node, state.as_ref())
        },
        running: node.platform.control_planes().filter(is_running).map(|host| host.name.clone()).collect(),
        snapshot: backup.snapshot_hash.clone(),
        next_id: SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs(),
        last_id: state.as_ref().map(|state| state.id),
        last_phase: state.as_ref().map(|state| state.phase.name().to_owned()),
        last_snapshot: state.as_ref().map(|state| state.snapshot.clone()),
        last_members: state.map(|state| state.members),
    })
}

/// Returns the member's name and peer URLs: those of its manifest, or those that kubeadm will give it.
pub(crate) fn name_and_peer_urls(node: &Node) -> cli::Result<(String, String)> {
    let flag = |name| node.etcd.as_ref().and_then(|etcd| etcd.flag(name)).map(str::to_owned);
    let urls = match flag("--initial-advertise-peer-urls") {
        Some(urls) => urls,
        None => {
            url(kubeadm::node_address(&node.platform, &node.host).context("reading the platform")?, PEER_PORT)
        }
    };
    Ok((flag("--name").unwrap_or_else(|| node.host.name.clone()), urls))
}

/// Returns a client of the node's own member, with the API server's certificate.
pub(crate) fn local_client(node: &Node) -> cli::Result<Client> {
    let context = "connecting to etcd";
    let access = kubeadm::backup::etcd_access(&node.root).context(context)?;
    let tls = Tls::from_files(access.ca.as_deref(), access.cert.as_deref().zip(access.key.as_deref()))
        .context(context)?;
    let own_url = node.etcd.as_ref().and_then(|etcd| etcd.flag("--advertise-client-urls")?.split(',').next());
    let endpoint = own_url.or(access.endpoints.first().map(String::as_str));
    Client::new(endpoint.ok_or_else(|| Error::invalid(context, "no endpoint"))?, &tls).context(context)
}

fn member(node: &Node) -> cli::Result<String> {
    let (name, urls) = name_and_peer_urls(node)?;
    Ok(urls.split(',').map(|url| format!("{name}={url}")).collect::<Vec<_>>().join(","))
}

/// A member that has lost its data may have started an empty cluster of its own. That has a quorum, but a
/// lower revision than the backup.
fn is_healthy(node: &Node, backup: &Backup) -> bool {
    let deadline = Instant::now() + QUORUM_TIMEOUT;
    match local_client(node) {
        Ok(client) => {
            client.check_quorum(deadline).is_ok()
                && client.status(deadline).is_ok_and(|status| status.revision >= backup.revision)
        }
        // Without a client certificate, etcd's own readiness probe has to do.
        Err(_) => node.pods().check_ready(kubeadm::static_pod::StaticPod::Etcd).is_ok(),
    }
}

/// A tree has no etcd to ask. It counts as healthy while it has the data of a finished restore.
fn has_restored_data(node: &Node, state: Option<&State>) -> bool {
    let data_dir = node.etcd.as_ref().and_then(|etcd| etcd.flag_file("--data-dir"));
    state.is_some_and(|state| state.phase == Phase::Finished)
        && data_dir.is_some_and(|directory| node.root.path(&directory).join("member").exists())
}

fn url(address: IpAddr, port: u16) -> String {
    format!("https://{}", SocketAddr::new(address, port))
}

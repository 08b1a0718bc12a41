//! The subcommand `spread`: moves pods back to the nodes that have returned from an outage or a roll.

use std::fs::{self, File};
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use cli::{Answer, Context, Out};
use kubernetes::{Client, Config, Node, Pod};
use records::host_files::{CLUSTER_LOCK, ROLL_JOURNAL};
use records::{Action, Change};

use crate::journal::Journal;

/// A node that keeps failing gets no pods.
const MIN_READY_TIME: Duration = Duration::from_secs(30);
/// Listing all pods is costly, so it ends some time after a node's return.
const MAX_READY_TIME: Duration = Duration::from_hours(6);
const TIMEOUT: Duration = Duration::from_secs(50);

pub(crate) fn run(out: &mut Out) -> cli::Result {
    if is_operation_running() {
        return Ok(Answer::Yes);
    }

    let client = Config::load(Path::new(kubeadm::ADMIN_CONF))
        .and_then(|config| Client::new(&config))
        .context(format!("reading {}", kubeadm::ADMIN_CONF))?;
    let deadline = Instant::now() + TIMEOUT;
    let nodes: Vec<Node> = client.list("/api/v1/nodes", "", deadline).context("listing the nodes")?;
    let returned = recently_returned(&nodes);
    if returned.is_empty() {
        return Ok(Answer::Yes);
    }

    let pods: Vec<Pod> = client.list("/api/v1/pods", "", deadline).context("listing the pods")?;
    let mut has_evicted_all = true;
    for pod in maintenance::spread::pods_to_evict(&pods, &returned) {
        if let Err(error) = client.evict(pod, None, deadline) {
            cli::warn(format!("evicting {}: {error}", pod.namespaced_name()));
            has_evicted_all = false;
            continue;
        }

        let target = pod.spec.node_name.clone();
        let path = Some(pod.path());
        out.emit(&Change {
            target,
            path,
            action: Action::Delete,
            before_sha256: None,
            after_sha256: None,
            diff: None,
        })?;
    }

    Ok(has_evicted_all.into())
}

/// A drain counts on the replicas that it has seen.
fn is_operation_running() -> bool {
    let journal = fs::read(ROLL_JOURNAL).ok().and_then(|json| serde_json::from_slice::<Journal>(&json).ok());
    journal.is_some_and(|journal| !journal.is_finished)
        || File::open(CLUSTER_LOCK).is_ok_and(|lock| lock.try_lock_shared().is_err())
}

/// A node has no time of its uncordoning, so the end of the last roll counts as a return of all nodes.
fn recently_returned(nodes: &[Node]) -> Vec<(&Node, SystemTime)> {
    let rolled_at =
        fs::metadata(ROLL_JOURNAL).and_then(|file| file.modified()).unwrap_or(SystemTime::UNIX_EPOCH);
    nodes
        .iter()
        .filter(|node| !node.spec.unschedulable)
        .filter_map(|node| Some((node, node.ready_since()?.max(rolled_at))))
        .filter(|(_, since)| {
            since.elapsed().is_ok_and(|time| (MIN_READY_TIME..MAX_READY_TIME).contains(&time))
        })
        .collect()
}

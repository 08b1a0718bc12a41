//! The subcommand `spread`: moves pods back to the nodes that have returned from an outage or a roll.

use std::fs::{self, File};
use std::io::ErrorKind;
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
    if is_operation_running()? {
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
fn is_operation_running() -> cli::Result<bool> {
    if File::open(CLUSTER_LOCK).is_ok_and(|lock| lock.try_lock_shared().is_err()) {
        return Ok(true);
    }
    has_unfinished_roll(Path::new(ROLL_JOURNAL))
}

/// A journal that cannot be read is an error, since it may be that of a running roll.
fn has_unfinished_roll(journal_path: &Path) -> cli::Result<bool> {
    let context = format!("reading {}", journal_path.display());
    let json = match fs::read(journal_path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
        result => result.context(&context)?,
    };

    let journal: Journal = serde_json::from_slice(&json).invalid(&context)?;
    Ok(!journal.is_finished)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_journal_means_that_there_was_no_roll() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("journal.json");
        assert!(!has_unfinished_roll(&path).unwrap());

        let journal = include_str!("../../../../tests/fixtures/stored/node-roll/journal.json");
        fs::write(&path, journal).unwrap();
        assert!(has_unfinished_roll(&path).unwrap());

        fs::write(&path, &journal[..journal.len() / 2]).unwrap();
        assert!(has_unfinished_roll(&path).is_err());
    }
}

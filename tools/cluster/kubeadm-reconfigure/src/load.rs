//! Compares new limits with what the node runs, and checks that the cluster accepts writes.

use std::time::{Duration, Instant, SystemTime};

use cli::Context;
use kubeadm::Source;
use kubeadm_node::{local_client, poll};
use kubernetes::{Client, Config, Pod};
use serde_json::{Value, json};

use crate::request::Request;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const DEFAULT_QUOTA_BYTES: u64 = 2 << 30;
const DEFAULT_MAX_PODS: usize = 110;

/// Returns why the node's present load does not fit a setting's new value; `None` if it does.
pub(crate) fn obstacle(
    node: &Request,
    source: Source,
    (name, before, after): (&str, Option<&str>, Option<&str>),
) -> cli::Result<Option<String>> {
    match (source, name) {
        (Source::Etcd, "--quota-backend-bytes") => {
            let Some(directory) = crate::plan::etcd_data_dir(&node.root)? else { return Ok(None) };
            let database = node.root.path(&format!("{directory}/member/snap/db"));
            Ok(database.metadata().ok().and_then(|file| check_quota(after, file.len())))
        }
        (Source::KubeletConfig, "maxPods") | (Source::KubeletFlags, "--max-pods") => {
            let limit =
                |value: Option<&str>| value.and_then(|text| text.parse().ok()).unwrap_or(DEFAULT_MAX_PODS);
            // Without its flag, the kubelet has the limit of its configuration.
            let is_lowered =
                limit(after) < limit(before) || (before.is_none() && source == Source::KubeletFlags);
            if !node.is_live || !is_lowered {
                return Ok(None);
            }
            let count = count_pods(node)?;
            Ok((count > limit(after))
                .then(|| format!("the node runs {count} pods, and would kill some without a drain")))
        }
        _ => Ok(None),
    }
}

/// The database needs a tenth of its size to grow between two compactions.
fn check_quota(quota: Option<&str>, database_bytes: u64) -> Option<String> {
    let quota =
        quota.and_then(|text| text.parse().ok()).filter(|bytes| *bytes > 0).unwrap_or(DEFAULT_QUOTA_BYTES);
    if quota >= database_bytes + database_bytes / 10 {
        return None;
    }
    Some(format!("the database has {database_bytes} bytes, so etcd would refuse all writes"))
}

fn count_pods(node: &Request) -> cli::Result<usize> {
    let context = "counting the node's pods";
    let config = Config::load(&node.root.path(kubeadm::KUBELET_CONF)).context(context)?;
    let query = format!("fieldSelector=spec.nodeName%3D{}", node.name()?);
    let client = Client::new(&config).context(context)?;
    let pods: Vec<Pod> =
        client.list("/api/v1/pods", &query, Instant::now() + REQUEST_TIMEOUT).context(context)?;
    Ok(pods.iter().filter(|pod| !pod.is_finished()).count())
}

/// Writes through the node's own API server. Webhooks rarely intercept a lease.
pub(crate) fn try_write(node: &Request) -> cli::Result<()> {
    let path = format!("/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/{}", node.name()?);
    let now = cli::rfc3339(SystemTime::now()).to_string();
    let patch = json!({"metadata": {"annotations": {"bareplane/written-at": now}}});
    match local_client(&node.root)?.patch::<Value>(&path, &patch, Instant::now() + REQUEST_TIMEOUT) {
        // A node that is not registered has no lease.
        Err(error) if error.is_not_found() => Ok(()),
        result => result.map(drop).unavailable("the cluster accepts no write"),
    }
}

pub(crate) fn await_write(node: &Request, timeout: Duration) -> cli::Result<()> {
    poll(Instant::now() + timeout.min(Duration::from_mins(1)), || try_write(node))
}

#[cfg(test)]
mod tests {
    use super::check_quota;

    #[test]
    fn a_quota_needs_room_above_the_database() {
        assert!(check_quota(Some("1050000000"), 1_000_000_000).is_some());
        assert_eq!(check_quota(Some("1200000000"), 1_000_000_000), None);
        // Without the flag, etcd allows 2 GiB.
        assert!(check_quota(None, 3 << 30).is_some());
        assert_eq!(check_quota(Some("0"), 1 << 30), None);
    }
}

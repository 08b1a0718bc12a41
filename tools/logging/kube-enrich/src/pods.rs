//! A cache of pod metadata, refreshed from the API server and saved in the state file.

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use cli::{Result, StateArgs};
use kubernetes::{Client, Pod};
use serde::{Deserialize, Serialize};
use serde_json::Map;

use crate::Args;

/// Current format version of the state file.
const STATE_VERSION: u32 = 1;
/// Minimum time between two requests when an event names an unknown pod.
const MIN_REFRESH_INTERVAL_SECS: u64 = 5;
/// Age at which the cache is refreshed, even if all pods are known.
const CACHE_TTL_SECS: u64 = 60;
/// Time for which a deleted pod stays in the cache.
const DELETED_POD_RETENTION_SECS: u64 = 600;

/// Pod metadata by pod UID.
pub(crate) struct PodCache {
    client: Client,
    query: String,
    labels: Vec<String>,
    request_timeout: std::time::Duration,
    state: StateArgs,
    cached_pods: CachedPods,
    pub(crate) counts: Counts,
    /// Set after the first warning, because a run logs only one.
    has_warned: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct CachedPods {
    /// Time of the last request to the API server, in seconds since the Unix epoch.
    #[serde(rename = "asked")]
    refreshed_at: u64,
    /// The `--node` and `--labels` of that request; absent in the states of early releases.
    #[serde(default)]
    selection: Option<(Option<String>, Vec<String>)>,
    pods: BTreeMap<String, CachedPod>,
}

#[derive(Debug, Serialize, Deserialize)]
struct CachedPod {
    /// The fields to add to the pod's events, as JSON without the braces.
    fields: String,
    #[serde(rename = "seen")]
    last_seen_at: u64,
}

/// Numbers of events whose pod was, or was not, in the cache.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    hits: u64,
    misses: u64,
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} events of known pods, {} of unknown pods", self.hits, self.misses)
    }
}

impl PodCache {
    pub(crate) fn new(args: &Args) -> Result<Self> {
        let node_selector = args.node.iter().map(|node_selector| {
            format!("&fieldSelector=spec.nodeName%3D{}", http_client::percent_encode(node_selector, ""))
        });
        let mut cached_pods: CachedPods = args.state.load(STATE_VERSION)?.unwrap_or_default();
        let selection = (args.node.clone(), args.labels.clone());
        let is_other_selection = cached_pods.selection.as_ref().is_some_and(|saved| *saved != selection);
        // After the clock was set back, the age of the cache is unknown.
        if is_other_selection || cached_pods.refreshed_at > unix_time() {
            cached_pods.refreshed_at = 0;
        }
        cached_pods.selection = Some(selection);
        Ok(Self {
            client: args.cluster.client()?,
            // With `resourceVersion=0` the API server responds from its cache, which is recent enough.
            query: format!("resourceVersion=0{}", node_selector.collect::<String>()),
            labels: args.labels.clone(),
            request_timeout: *args.wait,
            state: args.state.clone(),
            cached_pods,
            counts: Counts::default(),
            has_warned: false,
        })
    }

    /// Returns the fields to add to a pod's events, refreshing the cache if needed. Returns `None` for an
    /// unknown pod.
    pub(crate) fn fields_for_pod(&mut self, uid: &str) -> Result<Option<&str>> {
        let age = unix_time().saturating_sub(self.cached_pods.refreshed_at);
        if age >= CACHE_TTL_SECS
            || age >= MIN_REFRESH_INTERVAL_SECS && !self.cached_pods.pods.contains_key(uid)
        {
            self.refresh()?;
        }
        let entry = self.cached_pods.pods.get(uid);
        if entry.is_some() {
            self.counts.hits += 1;
        } else {
            self.counts.misses += 1;
        }
        Ok(entry.map(|entry| entry.fields.as_str()))
    }

    /// Lists all pods and saves the state. If the request fails, logs a warning and keeps the cached pods.
    fn refresh(&mut self) -> Result<()> {
        let pods =
            self.client.list::<Pod>("/api/v1/pods", &self.query, Instant::now() + self.request_timeout);
        self.cached_pods.refreshed_at = unix_time();
        match pods {
            Ok(pods) => self.update(&pods),
            Err(error) => self.warn_once(format!("asking {}: {error}", self.client.server())),
        }
        self.state.save(STATE_VERSION, &self.cached_pods)
    }

    fn update(&mut self, pods: &[Pod]) {
        if pods.is_empty() {
            self.warn_once("the API server has no pods there; is --node the node's name?".to_owned());
        }
        let is_used = |label: &String| pods.iter().any(|pod| pod.metadata.labels.contains_key(label));
        if let Some(label) = self.labels.iter().find(|label| !pods.is_empty() && !is_used(label)) {
            self.warn_once(format!("no pod has the label {label}"));
        }
        let last_seen_at = self.cached_pods.refreshed_at;
        for pod in pods {
            let fields = render_fields(pod, &self.labels);
            // The kubelet uses the hash of the manifest as the UID of a static pod.
            let hash = pod.metadata.annotations.get("kubernetes.io/config.hash");
            for uid in hash.into_iter().chain([&pod.metadata.uid]) {
                self.cached_pods.pods.insert(uid.clone(), CachedPod { fields: fields.clone(), last_seen_at });
            }
        }
        self.cached_pods
            .pods
            .retain(|_, entry| entry.last_seen_at + DELETED_POD_RETENTION_SECS >= last_seen_at);
    }

    fn warn_once(&mut self, message: String) {
        if !std::mem::replace(&mut self.has_warned, true) {
            cli::warn(message);
        }
    }
}

fn unix_time() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

/// Renders the metadata fields of a pod as a JSON object without its braces.
fn render_fields(pod: &Pod, labels: &[String]) -> String {
    let pod_labels = &pod.metadata.labels;
    let mut fields = Map::new();
    fields.insert("kubernetes.node.name".to_owned(), pod.spec.node_name.as_str().into());
    if let Some(owner) = pod.metadata.controller() {
        // The pods of a Deployment belong to a ReplicaSet whose name ends with the pod template hash.
        let hash = pod_labels.get("pod-template-hash").map(|hash| format!("-{hash}"));
        let deployment = hash.and_then(|hash| owner.name.strip_suffix(&hash));
        let (kind, name) = match deployment {
            Some(name) if owner.kind == "ReplicaSet" => ("deployment".to_owned(), name),
            _ => (owner.kind.to_lowercase(), owner.name.as_str()),
        };
        fields.insert(format!("kubernetes.{kind}.name"), name.into());
    }
    let selected_labels = pod_labels.iter().filter(|(label, _)| labels.is_empty() || labels.contains(label));
    let selected_labels: Map<_, _> =
        selected_labels.map(|(label, text)| (label.clone(), text.as_str().into())).collect();
    if !selected_labels.is_empty() {
        fields.insert("kubernetes.labels".to_owned(), selected_labels.into());
    }
    let fields_json = serde_json::Value::from(fields).to_string();
    fields_json[1..fields_json.len() - 1].to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn pod(owner: &str, kind: &str) -> Pod {
        let labels = json!({"app": "web \"1\"", "pod-template-hash": "5d9c"});
        let owners = json!([{"kind": kind, "name": owner, "controller": true}]);
        serde_json::from_value(json!({
            "metadata": {"name": "web-5d9c-x", "uid": "u", "labels": labels, "ownerReferences": owners},
            "spec": {"nodeName": "w1"},
        }))
        .unwrap()
    }

    #[test]
    fn renders_the_owner_and_the_selected_labels() {
        let actual = render_fields(&pod("web-5d9c", "ReplicaSet"), &["app".to_owned()]);
        let expected = r#""kubernetes.deployment.name":"web","kubernetes.labels":{"app":"web \"1\""},"kubernetes.node.name":"w1""#;
        let (actual, expected): (serde_json::Value, serde_json::Value) = (
            serde_json::from_str(&format!("{{{actual}}}")).unwrap(),
            serde_json::from_str(&format!("{{{expected}}}")).unwrap(),
        );
        assert_eq!(actual, expected);
        assert!(
            render_fields(&pod("db", "StatefulSet"), &[]).contains(r#""kubernetes.statefulset.name":"db""#)
        );
    }
}

//! What is known of pods, and who is asked.

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use cli::{Result, StateArgs};
use kubernetes::{Client, Pod};
use serde::{Deserialize, Serialize};
use serde_json::Map;

use crate::Args;

/// The form of the state that is written now.
const VERSION: u32 = 1;
/// In seconds: the same question is not asked again before; what is older is asked for anew; what is
/// gone is forgotten.
const AGAIN: u64 = 5;
const OLD: u64 = 60;
const GONE: u64 = 600;

/// Pods by their numbers.
pub(crate) struct Pods {
    client: Client,
    query: String,
    labels: Vec<String>,
    wait: std::time::Duration,
    state: StateArgs,
    known: Known,
    pub(crate) counts: Counts,
    /// What was told once is not told again.
    told: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Known {
    /// When the API was asked last, in seconds since 1970.
    asked: u64,
    /// The `--node` and `--labels` of that request; absent in the states of early releases.
    #[serde(default)]
    selection: Option<(Option<String>, Vec<String>)>,
    pods: BTreeMap<String, Entry>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Entry {
    /// What is added to events.
    fields: String,
    seen: u64,
}

/// Events of pods.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    known: u64,
    unknown: u64,
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} events of known pods, {} of unknown pods", self.known, self.unknown)
    }
}

impl Pods {
    pub(crate) fn new(args: &Args) -> Result<Self> {
        let node = args
            .node
            .iter()
            .map(|node| format!("&fieldSelector=spec.nodeName%3D{}", http_client::percent_encode(node, "")));
        let mut known: Known = args.state.load(VERSION)?.unwrap_or_default();
        let selection = (args.node.clone(), args.labels.clone());
        let is_other_selection = known.selection.as_ref().is_some_and(|saved| *saved != selection);
        // After the clock was set back, the age of the cache is unknown.
        if is_other_selection || known.asked > now() {
            known.asked = 0;
        }
        known.selection = Some(selection);
        Ok(Self {
            client: args.cluster.client()?,
            // What the server has in memory is new enough.
            query: format!("resourceVersion=0{}", node.collect::<String>()),
            labels: args.labels.clone(),
            wait: *args.wait,
            state: args.state.clone(),
            known,
            counts: Counts::default(),
            told: false,
        })
    }

    /// What is added to events of the pod; none if nobody knows it.
    pub(crate) fn fields(&mut self, uid: &str) -> Result<Option<&str>> {
        let age = now().saturating_sub(self.known.asked);
        if age >= OLD || age >= AGAIN && !self.known.pods.contains_key(uid) {
            self.ask()?;
        }
        let entry = self.known.pods.get(uid);
        if entry.is_some() {
            self.counts.known += 1;
        } else {
            self.counts.unknown += 1;
        }
        Ok(entry.map(|entry| entry.fields.as_str()))
    }

    /// Asks for all pods. Who does not answer holds nobody up: what was known still is.
    fn ask(&mut self) -> Result<()> {
        let pods = self.client.list::<Pod>("/api/v1/pods", &self.query, Instant::now() + self.wait);
        self.known.asked = now();
        match pods {
            Ok(pods) => self.learn(&pods),
            Err(error) => self.tell(format!("asking {}: {error}", self.client.server())),
        }
        self.state.save(VERSION, &self.known)
    }

    fn learn(&mut self, pods: &[Pod]) {
        if pods.is_empty() {
            self.tell("the API server has no pods there; is --node the node's name?".to_owned());
        }
        let has = |label: &String| pods.iter().any(|pod| pod.metadata.labels.contains_key(label));
        if let Some(label) = self.labels.iter().find(|label| !pods.is_empty() && !has(label)) {
            self.tell(format!("no pod has the label {label}"));
        }
        let seen = self.known.asked;
        for pod in pods {
            let fields = fields(pod, &self.labels);
            // The kubelet calls pods that it has from files by the hash of these.
            let hash = pod.metadata.annotations.get("kubernetes.io/config.hash");
            for uid in hash.into_iter().chain([&pod.metadata.uid]) {
                self.known.pods.insert(uid.clone(), Entry { fields: fields.clone(), seen });
            }
        }
        self.known.pods.retain(|_, entry| entry.seen + GONE >= seen);
    }

    fn tell(&mut self, what: String) {
        if !std::mem::replace(&mut self.told, true) {
            cli::warn(what);
        }
    }
}

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

/// Fields of an object, without its braces.
fn fields(pod: &Pod, labels: &[String]) -> String {
    let all = &pod.metadata.labels;
    let mut fields = Map::new();
    fields.insert("kubernetes.node.name".to_owned(), pod.spec.node_name.as_str().into());
    if let Some(owner) = pod.metadata.controller() {
        // A deployment's pods belong to a set whose name ends with the hash of their template.
        let hash = all.get("pod-template-hash").map(|hash| format!("-{hash}"));
        let deployment = hash.and_then(|hash| owner.name.strip_suffix(&hash));
        let (kind, name) = match deployment {
            Some(name) if owner.kind == "ReplicaSet" => ("deployment".to_owned(), name),
            _ => (owner.kind.to_lowercase(), owner.name.as_str()),
        };
        fields.insert(format!("kubernetes.{kind}.name"), name.into());
    }
    let wanted = all.iter().filter(|(label, _)| labels.is_empty() || labels.contains(label));
    let wanted: Map<_, _> = wanted.map(|(label, text)| (label.clone(), text.as_str().into())).collect();
    if !wanted.is_empty() {
        fields.insert("kubernetes.labels".to_owned(), wanted.into());
    }
    let text = serde_json::Value::from(fields).to_string();
    text[1..text.len() - 1].to_owned()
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
    fn a_pod_is_its_deployments_and_has_the_labels_that_are_wanted() {
        let told = fields(&pod("web-5d9c", "ReplicaSet"), &["app".to_owned()]);
        let wanted = r#""kubernetes.deployment.name":"web","kubernetes.labels":{"app":"web \"1\""},"kubernetes.node.name":"w1""#;
        let (told, wanted): (serde_json::Value, serde_json::Value) = (
            serde_json::from_str(&format!("{{{told}}}")).unwrap(),
            serde_json::from_str(&format!("{{{wanted}}}")).unwrap(),
        );
        assert_eq!(told, wanted);
        assert!(fields(&pod("db", "StatefulSet"), &[]).contains(r#""kubernetes.statefulset.name":"db""#));
    }
}

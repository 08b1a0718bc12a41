//! Reads objects from the Kubernetes API, through kubectl on the seed. Each struct has only the fields that decide.

use std::collections::BTreeMap;

use cli::Context;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::outcome::Outcome;
use crate::remote::Remote;
use crate::run::Run;

#[derive(Deserialize)]
pub(super) struct List<T> {
    pub(super) items: Vec<T>,
}

#[derive(Deserialize)]
pub(super) struct Metadata {
    pub(super) name: String,
    #[serde(default)]
    pub(super) annotations: BTreeMap<String, String>,
}

#[derive(Deserialize)]
pub(super) struct ConfigMap {
    #[serde(default)]
    pub(super) data: BTreeMap<String, String>,
}

#[derive(Deserialize)]
pub(super) struct Node {
    pub(super) metadata: Metadata,
    #[serde(default)]
    pub(super) status: NodeStatus,
}

#[derive(Default, Deserialize)]
pub(super) struct NodeStatus {
    #[serde(default)]
    pub(super) addresses: Vec<NodeAddress>,
}

#[derive(Deserialize)]
pub(super) struct NodeAddress {
    pub(super) address: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct StorageClass {
    pub(super) metadata: Metadata,
    #[serde(default)]
    pub(super) allow_volume_expansion: bool,
}

impl StorageClass {
    pub(super) fn is_default(&self) -> bool {
        let annotation = self.metadata.annotations.get("storageclass.kubernetes.io/is-default-class");
        annotation.is_some_and(|value| value == "true")
    }
}

/// Calico's `IPPool`.
#[derive(Deserialize)]
pub(super) struct IpPool {
    #[serde(default)]
    pub(super) spec: IpPoolSpec,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct IpPoolSpec {
    pub(super) block_size: Option<u64>,
}

/// Strimzi's `Kafka`.
#[derive(Deserialize)]
pub(super) struct Kafka {
    pub(super) spec: KafkaSpec,
    #[serde(default)]
    pub(super) status: KafkaStatus,
}

#[derive(Deserialize)]
pub(super) struct KafkaSpec {
    pub(super) kafka: Brokers,
}

#[derive(Deserialize)]
pub(super) struct Brokers {
    pub(super) version: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct KafkaStatus {
    pub(super) kafka_version: Option<String>,
}

/// Strimzi's `KafkaNodePool`.
#[derive(Deserialize)]
pub(super) struct KafkaNodePool {
    pub(super) spec: NodePoolSpec,
}

#[derive(Deserialize)]
pub(super) struct NodePoolSpec {
    pub(super) replicas: u64,
    pub(super) storage: NodePoolStorage,
}

#[derive(Deserialize)]
pub(super) struct NodePoolStorage {
    pub(super) size: Option<Quantity>,
    pub(super) class: Option<String>,
}

/// A size, as a string or a number. It is compared whole with that of the document.
pub(super) type Quantity = Value;

/// The `Elasticsearch` of Elastic's operator.
#[derive(Deserialize)]
pub(super) struct Elasticsearch {
    spec: ElasticsearchSpec,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ElasticsearchSpec {
    node_sets: Vec<NodeSet>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct NodeSet {
    #[serde(default)]
    volume_claim_templates: Vec<Claim>,
}

#[derive(Deserialize)]
struct Claim {
    #[serde(default)]
    spec: ClaimSpec,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ClaimSpec {
    pub(super) resources: ClaimResources,
    pub(super) storage_class_name: Option<String>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct ClaimResources {
    pub(super) requests: BTreeMap<String, Quantity>,
}

impl Elasticsearch {
    /// Returns the template of the claims of the first node set.
    pub(super) fn claim(&self) -> Option<&ClaimSpec> {
        let claim = self.spec.node_sets.first()?.volume_claim_templates.first()?;
        Some(&claim.spec)
    }
}

/// Returns `None` if there is no such object, or if the API does not answer; the part that needs it then fails.
pub(super) fn get<T: DeserializeOwned>(
    run: &mut Run,
    namespace: &str,
    kind: &str,
    name: &str,
) -> Outcome<Option<T>> {
    let command = json_request(&["-n", namespace, "get", "--ignore-not-found", kind, name]);
    read(run, kind, &command)
}

/// Returns all objects of a kind that has no namespace; `None` if the API does not answer.
pub(super) fn list<T: DeserializeOwned>(run: &mut Run, kind: &str) -> Outcome<Option<Vec<T>>> {
    let list: Option<List<T>> = read(run, kind, &list_command(kind))?;
    Ok(list.map(|list| list.items))
}

/// Returns the command of [`list`].
pub(super) fn list_command(kind: &str) -> Remote {
    json_request(&["get", kind])
}

/// Returns the objects of this name in all namespaces; `None` if the API does not answer.
pub(super) fn list_named<T: DeserializeOwned>(
    run: &mut Run,
    kind: &str,
    name: &str,
) -> Outcome<Option<Vec<T>>> {
    let command = json_request(&["get", kind, "-A", "--field-selector", &format!("metadata.name={name}")]);
    let list: Option<List<T>> = read(run, kind, &command)?;
    Ok(list.map(|list| list.items))
}

fn json_request(args: &[&str]) -> Remote {
    Remote::kubectl(args).args(["-o", "json"])
}

fn read<T: DeserializeOwned>(run: &mut Run, kind: &str, command: &Remote) -> Outcome<Option<T>> {
    let Some(output) = run.try_output(&run.seed(), command)? else { return Ok(None) };
    Ok(parse(kind, &output)?)
}

/// Output that is no JSON, such as none, has no object. An object that lacks a required field is an error.
fn parse<T: DeserializeOwned>(kind: &str, output: &str) -> cli::Result<Option<T>> {
    let Ok(object) = serde_json::from_str::<Value>(output) else { return Ok(None) };
    let object = serde_json::from_value(object).unavailable(format!("reading the cluster's {kind}"))?;
    Ok(Some(object))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_output_is_no_object_and_a_missing_field_is_an_error() {
        let pool = |output| parse::<KafkaNodePool>("kafkanodepool", output);
        assert!(pool("").unwrap().is_none());
        assert!(pool(r#"{"spec": {"replicas": 3, "storage": {"type": "ephemeral"}}}"#).unwrap().is_some());
        assert!(pool(r#"{"spec": {"storage": {"type": "ephemeral"}}}"#).is_err());
        assert!(parse::<List<Node>>("nodes", r#"{"items": [{"metadata": {}}]}"#).is_err());
    }
}

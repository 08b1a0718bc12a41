//! Builds a snapshot from saved `kubectl get -o json` output, for a cluster that cannot be reached.

use std::time::SystemTime;

use cli::{Context, Error, Input};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::CheckGroup;
use crate::snapshot::{DNS_SERVICE_NAMES, FetchError, FetchResult, Snapshot};

/// Input size limit; enough for a large cluster with all its services.
const MAX_INPUT_BYTES: u64 = 256 << 20;

/// The check groups that work on saved objects.
pub(crate) const OFFLINE_GROUPS: [CheckGroup; 5] =
    [CheckGroup::Nodes, CheckGroup::Versions, CheckGroup::Addresses, CheckGroup::Coredns, CheckGroup::Calico];

/// Output of `kubectl get … -o json`. A single object has no `items`.
#[derive(Deserialize)]
struct ObjectList {
    #[serde(default)]
    kind: String,
    items: Option<Vec<Value>>,
}

/// Reads a list of objects printed by kubectl.
pub(crate) fn read_snapshot(input: &Input) -> cli::Result<Snapshot> {
    let context = || format!("reading {input}");
    let list_json: Value = input.parse_json(MAX_INPUT_BYTES, |text| serde_json::from_slice(text))?;
    let object_list = ObjectList::deserialize(&list_json).invalid(context())?;
    match object_list.items {
        Some(items) if object_list.kind.ends_with("List") => build_snapshot(&items),
        _ => Err(Error::invalid(context(), "is not what `kubectl get … -o json` prints")),
    }
    .map_err(|error| {
        error.hint("kubectl get -A nodes,deployments,services,endpointslices,daemonsets,ippools -o json")
    })
}

fn build_snapshot(items: &[Value]) -> cli::Result<Snapshot> {
    let is_dns_slice = |value: &Value| {
        DNS_SERVICE_NAMES
            .iter()
            .any(|name| value["metadata"]["labels"]["kubernetes.io/service-name"] == *name)
    };

    let is_calico_node = |value: &Value| value["metadata"]["name"] == "calico-node";
    let in_kube_system = |name: &'static str| {
        move |value: &Value| {
            value["metadata"]["name"] == name && value["metadata"]["namespace"] == "kube-system"
        }
    };
    Ok(Snapshot {
        nodes: find_all(items, "Node", |_| true)?,
        leases: Err(FetchError::default()),
        coredns: find_one(items, "Deployment", in_kube_system("coredns"))?,
        dns_service: find_one(items, "Service", |value| {
            DNS_SERVICE_NAMES.iter().any(|name| in_kube_system(name)(value))
        })?,
        dns_endpoints: find_all(items, "EndpointSlice", is_dns_slice)?,
        calico: find_one(items, "DaemonSet", is_calico_node)?,
        pools: find_all(items, "IPPool", |_| true)?,
        servers: Vec::new(),
        vips: Vec::new(),
        taken_at: SystemTime::now(),
    })
}

/// Returns the objects of `kind` that match `filter`. If the list has none of that kind, the result is
/// unknown, because the user may not have exported them.
fn find_all<T: DeserializeOwned>(
    items: &[Value],
    kind: &str,
    filter: impl Fn(&Value) -> bool,
) -> cli::Result<FetchResult<Vec<T>>> {
    let objects_of_kind: Vec<_> = items.iter().filter(|item| item["kind"] == kind).collect();
    if objects_of_kind.is_empty() {
        return Ok(Err(FetchError {
            message: format!("there is no {kind} among the objects"),
            is_not_found: false,
        }));
    }

    let matching_objects = objects_of_kind.into_iter().filter(|item| filter(item));
    matching_objects
        .map(|item| T::deserialize(item.clone()).invalid(format!("reading a {kind}")))
        .collect::<cli::Result<_>>()
        .map(Ok)
}

fn find_one<T: DeserializeOwned>(
    items: &[Value],
    kind: &str,
    filter: impl Fn(&Value) -> bool,
) -> cli::Result<FetchResult<T>> {
    let not_found = || FetchError { message: format!("no such {kind}"), is_not_found: true };
    Ok(find_all(items, kind, filter)?.and_then(|objects| objects.into_iter().next().ok_or_else(not_found)))
}

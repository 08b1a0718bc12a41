//! Builds a snapshot from saved `kubectl get -o json` output, for a cluster that cannot be reached.

use std::collections::BTreeMap;
use std::time::SystemTime;

use cli::{Context, Error, Input};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::CheckGroup;
use crate::calico_node::CALICO_NODE;
use crate::snapshot::{DNS_SERVICE_NAMES, FetchError, FetchResult, Snapshot};

/// Input size limit; enough for a large cluster with all its services.
const MAX_INPUT_BYTES: u64 = 256 << 20;

const EXPORT_HINT: &str =
    "kubectl get -A nodes,deployments,services,endpointslices,daemonsets,ippools -o json";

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

/// One object of the list. Only those that a check needs are parsed further.
struct Item {
    header: Header,
    json: Value,
}

/// The fields by which objects are selected. The user may have removed any of them from the file.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Header {
    kind: String,
    metadata: Metadata,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Metadata {
    name: String,
    namespace: String,
    labels: Option<BTreeMap<String, String>>,
}

impl Metadata {
    fn is_coredns(&self) -> bool {
        self.namespace == "kube-system" && self.name == "coredns"
    }

    fn is_dns_service(&self) -> bool {
        self.namespace == "kube-system" && DNS_SERVICE_NAMES.contains(&self.name.as_str())
    }

    fn is_dns_slice(&self) -> bool {
        let service = self.labels.as_ref().and_then(|labels| labels.get("kubernetes.io/service-name"));
        service.is_some_and(|service| DNS_SERVICE_NAMES.contains(&service.as_str()))
    }
}

/// Reads a list of objects printed by kubectl.
pub(crate) fn read_snapshot(input: &Input) -> cli::Result<Snapshot> {
    let context = format!("reading {input}");
    let list_json: Value = input.parse_json(MAX_INPUT_BYTES, |text| serde_json::from_slice(text))?;
    let object_list = ObjectList::deserialize(list_json).invalid(&context)?;

    build_snapshot(object_list, &context).map_err(|error| error.hint(EXPORT_HINT))
}

fn build_snapshot(list: ObjectList, context: &str) -> cli::Result<Snapshot> {
    let objects = match list.items {
        Some(objects) if list.kind.ends_with("List") => objects,
        _ => return Err(Error::invalid(context, "is not what `kubectl get … -o json` prints")),
    };

    let mut items = Vec::new();
    for json in objects {
        let header = Header::deserialize(&json).invalid(context)?;
        items.push(Item { header, json });
    }

    Ok(Snapshot {
        nodes: select(&items, "Node", |_| true)?.all(),
        leases: Err(FetchError::default()),
        coredns: select(&items, "Deployment", Metadata::is_coredns)?.first(),
        dns_service: select(&items, "Service", Metadata::is_dns_service)?.first(),
        dns_endpoints: select(&items, "EndpointSlice", Metadata::is_dns_slice)?.all(),
        calico: select(&items, "DaemonSet", |metadata| metadata.name == CALICO_NODE)?.first(),
        pools: select(&items, "IPPool", |_| true)?.all(),
        servers: Vec::new(),
        vips: Vec::new(),
        taken_at: SystemTime::now(),
    })
}

/// The objects of one kind that match a filter.
struct Selection<T> {
    kind: &'static str,
    /// Whether the list has any object of the kind. If not, the user may not have exported them.
    is_exported: bool,
    objects: Vec<T>,
}

fn select<T: DeserializeOwned>(
    items: &[Item],
    kind: &'static str,
    filter: impl Fn(&Metadata) -> bool,
) -> cli::Result<Selection<T>> {
    let mut objects = Vec::new();
    for Item { header, json } in items {
        if header.kind == kind && filter(&header.metadata) {
            let object = T::deserialize(json).invalid(format!("reading a {kind}"))?;
            objects.push(object);
        }
    }

    let is_exported = items.iter().any(|item| item.header.kind == kind);
    Ok(Selection { kind, is_exported, objects })
}

impl<T> Selection<T> {
    /// Returns what a request for the list would have. For a kind that was not exported, that is unknown.
    fn all(self) -> FetchResult<Vec<T>> {
        if !self.is_exported {
            let message = format!("there is no {} among the objects", self.kind);
            return Err(FetchError { message, is_not_found: false });
        }
        Ok(self.objects)
    }

    /// Returns what a request for the one object would have.
    fn first(self) -> FetchResult<T> {
        let not_found = FetchError { message: format!("no such {}", self.kind), is_not_found: true };
        self.all()?.into_iter().next().ok_or(not_found)
    }
}

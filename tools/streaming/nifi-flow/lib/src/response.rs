//! The responses of the REST API, as far as [`Api`](crate::Api) reads them. The types have NiFi's names.
//!
//! NiFi omits the `component` of an entity that the user may not read.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{Bulletin, ConnectionStatusSnapshot, Error, Result};

/// Deserializes the response to a request, which an error names.
pub(crate) fn decode<T: DeserializeOwned>(method: &str, path: &str, response: Value) -> Result<T> {
    serde_json::from_value(response)
        .map_err(|error| Error::MalformedResponse(format!("{method} {path}"), error.to_string()))
}

#[derive(Deserialize)]
pub(crate) struct AboutEntity {
    pub(crate) about: About,
}

#[derive(Deserialize)]
pub(crate) struct About {
    pub(crate) version: String,
}

/// Any object of which only the ID is needed.
#[derive(Deserialize)]
pub(crate) struct Identified {
    pub(crate) id: String,
}

/// Any entity of which only the revision is needed.
#[derive(Deserialize)]
pub(crate) struct Revisioned {
    pub(crate) revision: Revision,
}

/// The revision of an entity, which a request to change it must repeat.
#[derive(Deserialize, Serialize)]
pub(crate) struct Revision {
    pub(crate) version: i64,
    #[serde(flatten)]
    others: Map<String, Value>,
}

/// An asynchronous request: [`SubmittedRequest`] or [`RequestProgress`].
#[derive(Deserialize)]
pub(crate) struct RequestEntity<T> {
    pub(crate) request: T,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SubmittedRequest {
    pub(crate) request_id: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RequestProgress {
    pub(crate) complete: bool,
    pub(crate) failure_reason: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ProcessGroupFlowEntity {
    pub(crate) process_group_flow: Identified,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ProcessGroupsEntity {
    pub(crate) process_groups: Vec<ProcessGroupEntity>,
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct ProcessGroupEntity {
    pub(crate) id: String,
    pub(crate) position: Option<Position>,
    component: Option<ProcessGroupComponent>,
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Position {
    pub(crate) x: f64,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ProcessGroupComponent {
    name: Option<String>,
    /// Absent for the root group.
    parent_group_id: Option<String>,
}

impl ProcessGroupEntity {
    pub(crate) fn name(&self) -> Option<&str> {
        self.component.as_ref()?.name.as_deref()
    }

    pub(crate) fn parent_id(&self) -> Option<&str> {
        self.component.as_ref()?.parent_group_id.as_deref()
    }
}

/// A list of processors, each read as a `T`.
#[derive(Deserialize)]
pub(crate) struct ProcessorsEntity<T> {
    pub(crate) processors: Vec<T>,
}

/// A list of controller services, each read as a `T`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ControllerServicesEntity<T> {
    pub(crate) controller_services: Vec<T>,
}

/// A processor or controller service, with the descriptors of its properties.
#[derive(Deserialize)]
pub(crate) struct DescribedEntity {
    pub(crate) component: Option<DescribedComponent>,
}

#[derive(Deserialize)]
pub(crate) struct DescribedComponent {
    #[serde(rename = "type")]
    pub(crate) class: String,
    /// A processor has its descriptors here.
    config: Option<ProcessorConfig>,
    /// A controller service has them here.
    descriptors: Option<Descriptors>,
}

#[derive(Deserialize)]
struct ProcessorConfig {
    descriptors: Option<Descriptors>,
}

/// The descriptors of a component's properties, by name.
type Descriptors = BTreeMap<String, PropertyDescriptor>;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PropertyDescriptor {
    pub(crate) display_name: Option<String>,
    /// Null if the property has no default.
    #[serde(default)]
    pub(crate) default_value: Value,
}

impl DescribedComponent {
    pub(crate) fn descriptors(&self) -> impl Iterator<Item = (&String, &PropertyDescriptor)> {
        let of_processor = self.config.as_ref().and_then(|config| config.descriptors.as_ref());
        of_processor.or(self.descriptors.as_ref()).into_iter().flatten()
    }
}

/// The definition of a type of processor or controller service.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ComponentDefinition {
    /// A [`PropertyDescriptor`] for each name. This map keeps the server's order.
    pub(crate) property_descriptors: Option<Map<String, Value>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ProcessGroupStatusEntity {
    pub(crate) process_group_status: ProcessGroupStatus,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ProcessGroupStatus {
    pub(crate) aggregate_snapshot: ProcessGroupStatusSnapshot,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ProcessGroupStatusSnapshot {
    connection_status_snapshots: Option<Vec<ConnectionStatusSnapshotEntity>>,
    process_group_status_snapshots: Option<Vec<ProcessGroupStatusSnapshotEntity>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ConnectionStatusSnapshotEntity {
    connection_status_snapshot: ConnectionStatusSnapshot,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ProcessGroupStatusSnapshotEntity {
    process_group_status_snapshot: Option<ProcessGroupStatusSnapshot>,
}

impl ProcessGroupStatusSnapshot {
    /// Returns the queues of the group, followed by those of its descendants.
    pub(crate) fn into_queues(self) -> Vec<ConnectionStatusSnapshot> {
        let connections = self.connection_status_snapshots.into_iter().flatten();
        let mut queues: Vec<_> = connections.map(|entity| entity.connection_status_snapshot).collect();

        for entity in self.process_group_status_snapshots.into_iter().flatten() {
            if let Some(child) = entity.process_group_status_snapshot {
                queues.extend(child.into_queues());
            }
        }
        queues
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BulletinBoardEntity {
    pub(crate) bulletin_board: BulletinBoard,
}

#[derive(Deserialize)]
pub(crate) struct BulletinBoard {
    pub(crate) bulletins: Option<Vec<BulletinEntity>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BulletinEntity {
    /// Absent if the source is in no group, like the controller itself.
    pub(crate) group_id: Option<String>,
    pub(crate) bulletin: Option<Bulletin>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ParameterContextsEntity {
    pub(crate) parameter_contexts: Vec<ParameterContextEntity>,
}

#[derive(Deserialize)]
pub(crate) struct ParameterContextEntity {
    pub(crate) id: String,
    pub(crate) revision: Revision,
    pub(crate) component: Option<ParameterContextComponent>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ParameterContextComponent {
    pub(crate) name: String,
    pub(crate) description: Option<String>,
    pub(crate) parameters: Option<Vec<ParameterEntity>>,
    pub(crate) bound_process_groups: Option<Vec<ProcessGroupEntity>>,
}

#[derive(Deserialize)]
pub(crate) struct ParameterEntity {
    /// It stays JSON, since it is stored in journals and written back.
    #[serde(default)]
    pub(crate) parameter: Value,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_missing_list_or_status_is_an_error_rather_than_empty() {
        assert!(decode::<ProcessGroupsEntity>("GET", "/", json!({})).is_err());
        assert!(decode::<ProcessorsEntity<Identified>>("GET", "/", json!({})).is_err());
        assert!(decode::<ProcessGroupStatusEntity>("GET", "/", json!({"processGroupStatus": {}})).is_err());
    }

    #[test]
    fn the_queues_of_descendants_follow_those_of_the_group() {
        let queues = |count: i64| {
            let queue = json!({"sourceName": "a", "destinationName": "b", "flowFilesQueued": count});
            json!([{"connectionStatusSnapshot": queue}])
        };
        let child = json!({"processGroupStatusSnapshot": {"connectionStatusSnapshots": queues(2)}});
        let group = json!({"processGroupStatusSnapshots": [child], "connectionStatusSnapshots": queues(1)});

        let group = decode::<ProcessGroupStatusSnapshot>("GET", "/", group).unwrap();
        let counts: Vec<_> = group.into_queues().iter().map(|queue| queue.flow_files_queued).collect();
        assert_eq!(counts, [1, 2]);
    }
}

//! The status of components and connections, as the REST API returns it.

use serde::Deserialize;

/// The status fields of a `ProcessorEntity`.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ProcessorEntity {
    /// The processor's UUID.
    pub id: String,
    /// The processor's name, run state and validation status; `None` if the user may not read it.
    pub component: Option<Component>,
    input_requirement: Option<String>,
    status: Option<ProcessorStatus>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ProcessorStatus {
    aggregate_snapshot: Option<ProcessorStatusSnapshot>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ProcessorStatusSnapshot {
    active_thread_count: i64,
}

impl ProcessorEntity {
    /// Whether the processor accepts no incoming connections.
    pub fn is_source(&self) -> bool {
        self.input_requirement.as_deref() == Some("INPUT_FORBIDDEN")
    }

    /// Whether the processor is readable and in this state, such as `RUNNING`.
    pub fn has_state(&self, state: &str) -> bool {
        self.component.as_ref().is_some_and(|component| component.state == state)
    }

    /// Returns the ID of the processor's group; `None` if the user may not read the processor.
    pub fn group_id(&self) -> Option<&str> {
        self.component.as_ref()?.parent_group_id.as_deref()
    }

    /// Returns the number of active threads; `None` if the response has no status.
    pub fn active_threads(&self) -> Option<i64> {
        Some(self.status.as_ref()?.aggregate_snapshot.as_ref()?.active_thread_count)
    }
}

/// The status fields of a `ControllerServiceEntity`.
#[derive(Clone, Debug, Deserialize)]
pub struct ControllerServiceEntity {
    /// The service's name, run state and validation status; `None` if the user may not read it.
    pub component: Option<Component>,
}

/// The status fields that `ProcessorDTO` and `ControllerServiceDTO` share.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Component {
    /// The name shown in the UI.
    pub name: String,
    /// The ID of the process group that it is in.
    pub parent_group_id: Option<String>,
    /// The run state, such as `RUNNING` or `ENABLING`.
    pub state: String,
    /// The component's validation status: `VALID`, `INVALID` or `VALIDATING`.
    pub validation_status: Option<String>,
    /// The reasons why the component is invalid.
    pub validation_errors: Option<Vec<String>>,
}

impl Component {
    /// Whether the result of its validation is not known yet.
    pub fn is_validating(&self) -> bool {
        self.validation_status.as_deref() == Some("VALIDATING")
    }

    /// Whether validation has failed.
    pub fn is_invalid(&self) -> bool {
        self.validation_status.as_deref() == Some("INVALID")
    }
}

/// The queue of a connection: a `ConnectionStatusSnapshotDTO`.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConnectionStatusSnapshot {
    /// The name of the component that fills the queue.
    pub source_name: String,
    /// The name of the component that empties the queue.
    pub destination_name: String,
    /// The number of flow files in the queue.
    pub flow_files_queued: i64,
    /// The percentage of the back pressure object threshold in use, if there is a threshold.
    pub percent_use_count: Option<i64>,
    /// The percentage of the back pressure size threshold in use, if there is a threshold.
    pub percent_use_bytes: Option<i64>,
}

/// A message of a component: a `BulletinDTO`. It has no fields if the user may not read its source.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Bulletin {
    /// A number that is higher for later bulletins.
    pub id: Option<i64>,
    /// The log level, such as `WARNING` or `ERROR`.
    pub level: Option<String>,
    /// The name of the component that it is from.
    pub source_name: Option<String>,
    /// The text, which may have several lines.
    pub message: Option<String>,
    /// The time of day, as NiFi displays it.
    pub timestamp: Option<String>,
}

impl Bulletin {
    /// Whether its level is `ERROR`.
    pub fn is_error(&self) -> bool {
        self.level.as_deref() == Some("ERROR")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::response::decode;
    use fault::{Fault, FaultKind};
    use serde_json::json;

    #[test]
    fn a_queue_without_a_count_is_an_error_rather_than_empty() {
        let queue = json!({"sourceName": "a", "destinationName": "b"});
        let error = decode::<ConnectionStatusSnapshot>("GET", "/status", queue).unwrap_err();
        assert_eq!(error.to_string(), "unexpected response to GET /status: missing field `flowFilesQueued`");
        assert_eq!(error.kind(), FaultKind::Unavailable);
    }

    #[test]
    fn a_processor_that_the_user_may_not_read_is_accepted() {
        let processor = decode::<ProcessorEntity>("GET", "/processors", json!({"id": "p"})).unwrap();
        assert!(!processor.has_state("RUNNING"));
    }
}

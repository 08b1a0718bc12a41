//! Finds the degraded resources of an application by their own status. Argo CD 3 keeps their health in its cache.

use std::collections::BTreeMap;
use std::time::Instant;

use delivery_records::BadResource;
use http_client::percent_encode;
use kubernetes::{Client, Condition};
use serde::Deserialize;

use crate::application::{Application, Resource};
use crate::backend::request_deadline;

/// The conditions of a resource that has failed, each with that status.
const FAILURES: [(&str, &str); 6] = [
    ("Progressing", "False"),
    ("ReplicaFailure", "True"),
    ("Failed", "True"),
    ("Degraded", "True"),
    ("ScalingActive", "False"),
    ("Ready", "False"),
];
const HINT: &str = "Argo CD's server names them: use --url";

#[derive(Default, Deserialize)]
#[serde(default)]
struct Object {
    status: Status,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Status {
    phase: String,
    message: String,
    conditions: Vec<Condition>,
}

#[derive(Deserialize)]
struct ApiResources {
    resources: Vec<ApiResource>,
}

#[derive(Deserialize)]
struct ApiResource {
    name: String,
    kind: String,
}

/// Returns the resources that report a failure. What cannot be read gets a warning.
pub(crate) fn find(client: &Client, app: &Application, deadline: Instant) -> Vec<BadResource> {
    if !app.spec.destination.is_in_cluster() {
        cli::warn_with_hint("the degraded resources are in another cluster", HINT);
        return Vec::new();
    }

    let mut found = Vec::new();
    let mut unread = None;
    let mut apis = BTreeMap::new();
    for resource in app.status.resources.iter().flatten() {
        match read_status(client, resource, &mut apis, request_deadline(deadline)) {
            Ok(status) => {
                if let Some(reason) = status.failure() {
                    found.push(resource.to_bad_resource(reason));
                }
            }
            Err(error) if error.is_not_found() => {}
            Err(error) => unread = Some(format!("reading {} {}: {error}", resource.kind, resource.name)),
        }
    }

    if let Some(message) = unread {
        cli::warn_with_hint(message, HINT);
    } else if found.is_empty() {
        cli::warn_with_hint("no resource reports a failure", HINT);
    }
    found
}

/// Reads a resource only if its kind has a status, so never a Secret. `apis` caches the kinds of each API version.
fn read_status(
    client: &Client,
    resource: &Resource,
    apis: &mut BTreeMap<String, ApiResources>,
    deadline: Instant,
) -> Result<Status, kubernetes::Error> {
    let api = api_path(resource);
    if !apis.contains_key(&api) {
        let kinds = client.get(&api, deadline)?;
        apis.insert(api.clone(), kinds);
    }

    // A kind with a status has the subresource PLURAL/status.
    let mut kinds = apis[&api].resources.iter().filter(|known| known.kind == resource.kind);
    let Some(plural) = kinds.find_map(|known| known.name.strip_suffix("/status")) else {
        return Ok(Status::default());
    };

    let namespace = percent_encode(&resource.namespace, "");
    let name = percent_encode(&resource.name, "");
    let scope = if namespace.is_empty() { String::new() } else { format!("/namespaces/{namespace}") };
    let object: Object = client.get(&format!("{api}{scope}/{plural}/{name}"), deadline)?;
    Ok(object.status)
}

/// Returns the path of the resource's API group and version.
fn api_path(resource: &Resource) -> String {
    let group = percent_encode(&resource.group, "");
    let version = percent_encode(&resource.version, "");
    if group.is_empty() { format!("/api/{version}") } else { format!("/apis/{group}/{version}") }
}

impl Status {
    /// Returns the message of the failure that a condition or the phase reports.
    fn failure(&self) -> Option<&str> {
        if let Some(condition) = self.conditions.iter().find(|condition| is_failure(condition)) {
            return Some(&condition.message);
        }

        let has_failed = ["Failed", "Degraded", "Lost"].contains(&self.phase.as_str());
        if has_failed { Some(&self.message) } else { None }
    }
}

/// A pod that has completed is not ready either, but has not failed.
fn is_failure(condition: &Condition) -> bool {
    FAILURES.contains(&(&condition.kind, &condition.status)) && !condition.reason.ends_with("Completed")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_finished_pod_and_a_slow_rollout_have_not_failed() {
        let has_failed = |kind: &str, status: &str, reason: &str| {
            let conditions = serde_json::json!([{"type": kind, "status": status, "reason": reason}]);
            Status { conditions: serde_json::from_value(conditions).unwrap(), ..Status::default() }
                .failure()
                .is_some()
        };
        assert!(
            has_failed("Progressing", "False", "ProgressDeadlineExceeded")
                && has_failed("Failed", "True", "")
        );
        assert!(!has_failed("Ready", "False", "PodCompleted") && !has_failed("Available", "False", ""));
    }
}

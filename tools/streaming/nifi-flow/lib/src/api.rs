//! A client for the NiFi REST API.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use http_client::{Client, Request};
use process::StopSignal;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::entity::{Bulletin, ConnectionStatusSnapshot, ControllerServiceEntity, ProcessorEntity};
use crate::response::{
    AboutEntity, BulletinBoardEntity, ControllerServicesEntity, Identified, ParameterContextEntity,
    ParameterContextsEntity, ProcessGroupEntity, ProcessGroupFlowEntity, ProcessGroupStatusEntity,
    ProcessGroupsEntity, ProcessorsEntity, RequestEntity, RequestProgress, Revision, Revisioned,
    SubmittedRequest, decode,
};
use crate::{Error, ParameterContext, PropertyDefaults, Result, Version};

/// The size limit for a response. A large flow has a few megabytes.
const MAX_RESPONSE_BYTES: u64 = 256 << 20;
/// The delay between polls of an unfinished operation.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The horizontal distance between groups on the canvas, in pixels.
const GROUP_SPACING: f64 = 440.0;

/// A REST client for one NiFi server. All its requests share one deadline.
#[derive(Debug)]
pub struct Api {
    http: Client,
    base_url: String,
    deadline: Instant,
}

/// The requested state change for the components of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunAction {
    /// Starts or enables all valid components.
    Start,
    /// Stops or disables all components.
    Stop,
}

impl Api {
    /// Creates a client for a server URL such as `https://nifi.lan:8443`.
    pub fn new(http: Client, url: &str, deadline: Instant) -> Self {
        Self { http, base_url: format!("{}/nifi-api", url.trim_end_matches('/')), deadline }
    }

    /// Returns a client whose deadline is earlier by `reserve`, but by at most half of the remaining time.
    #[must_use]
    pub fn with_time_reserved(&self, reserve: Duration) -> Self {
        let now = Instant::now();
        let time_left = self.deadline.saturating_duration_since(now);
        let deadline = now + time_left.saturating_sub(reserve).max(time_left / 2);
        Self { http: self.http.clone(), base_url: self.base_url.clone(), deadline }
    }

    /// Returns a client whose deadline is at most `timeout` from now.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        let deadline = self.deadline.min(Instant::now() + timeout);
        Self { http: self.http.clone(), base_url: self.base_url.clone(), deadline }
    }

    /// Returns a client that sends no more requests once a stop is requested.
    #[must_use]
    pub fn stopped_by(&self, stop: &Arc<StopSignal>) -> Self {
        Self { http: self.http.with_stop(stop), base_url: self.base_url.clone(), deadline: self.deadline }
    }

    /// Logs in with a password, and returns a bearer token.
    ///
    /// # Errors
    /// As [`Api::get`]. NiFi issues tokens only over HTTPS.
    pub fn log_in(&self, user: &str, password: &str) -> Result<String> {
        let user = http_client::percent_encode(user, "");
        let password = http_client::percent_encode(password, "");
        let request = Request::new("POST", &format!("{}/access/token", self.base_url))
            .header("content-type", "application/x-www-form-urlencoded")
            .body(format!("username={user}&password={password}"));

        let token = self.http.send(&request, self.deadline)?.error_for_status()?.bytes(1 << 20)?;
        Ok(String::from_utf8_lossy(&token).trim().to_owned())
    }

    /// Sends a GET request for a path below `/nifi-api`.
    ///
    /// # Errors
    /// Fails unless a successful response arrives by the deadline, and has the fields of a `T`.
    pub fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        let response = self.send("GET", path, None)?;
        decode("GET", path, response)
    }

    fn post<T: DeserializeOwned>(&self, path: &str, body: &Value) -> Result<T> {
        let response = self.send("POST", path, Some(body))?;
        decode("POST", path, response)
    }

    /// Sends a request, and returns the body of the response; null if it is empty.
    fn send(&self, method: &str, path: &str, body: Option<&Value>) -> Result<Value> {
        let mut request = Request::new(method, &format!("{}{path}", self.base_url));
        if let Some(body) = body {
            request = request.header("content-type", "application/json").body(body.to_string());
        }

        let response = match self.http.send(&request, self.deadline)?.error_for_status() {
            // 409: the request conflicts with the current state of the flow.
            Err(http_client::Error::Status { status: 409, text, .. }) => return Err(Error::Rejected(text)),
            response => response?,
        };

        let response_bytes = response.bytes(MAX_RESPONSE_BYTES)?;
        if response_bytes.is_empty() {
            return Ok(Value::Null);
        }
        serde_json::from_slice(&response_bytes).map_err(|error| Error::Unexpected(format!("{path}: {error}")))
    }

    /// Calls `poll` until it returns a value, or fails with `timeout_message` at the deadline.
    fn poll_until<T>(&self, timeout_message: &str, mut poll: impl FnMut() -> Result<Option<T>>) -> Result<T> {
        loop {
            if let Some(value) = poll()? {
                return Ok(value);
            }
            if Instant::now() + POLL_INTERVAL > self.deadline {
                return Err(Error::Deadline(timeout_message.to_owned()));
            }
            sleep(POLL_INTERVAL);
        }
    }

    /// Submits an asynchronous request, polls it below `status_path` until it completes, and deletes it.
    fn run_async_request(&self, path: &str, body: &Value, status_path: &str) -> Result<()> {
        let submitted: RequestEntity<SubmittedRequest> = self.post(path, body)?;
        let request_path = format!("{status_path}/{}", submitted.request.request_id);
        let outcome = self.poll_until("the change is still running", || {
            let RequestEntity::<RequestProgress> { request } = self.get(&request_path)?;
            Ok(if request.complete { Some(request) } else { None })
        });

        // Delete the request whatever its outcome. If that fails, the server expires it later.
        let _ = self.send("DELETE", &request_path, None);
        match outcome?.failure_reason {
            Some(reason) => Err(Error::Rejected(reason)),
            None => Ok(()),
        }
    }

    /// Returns the server's NiFi version.
    ///
    /// # Errors
    /// As [`Api::get`], and if the version is not supported.
    pub fn version(&self) -> Result<Version> {
        let AboutEntity { about } = self.get("/flow/about")?;
        let version = about.version;
        version.parse().map_err(|error| Error::Unexpected(format!("its version is {version}: {error}")))
    }

    /// Looks up a process group by name in `parent`, or in the root group. Returns the parent's ID, and the
    /// group's ID if the group exists.
    ///
    /// # Errors
    /// As [`Api::get`], and if several groups have the name.
    pub fn find_group(&self, parent: Option<&str>, name: &str) -> Result<(String, Option<String>)> {
        let parent = match parent {
            Some(id) => id.to_owned(),
            None => self.root_group()?,
        };
        let mut groups = self.child_groups(&parent)?;
        groups.retain(|group| group.name() == Some(name));

        match &groups[..] {
            [] => Ok((parent, None)),
            [group] => Ok((parent, Some(group.id.clone()))),
            _ => Err(Error::Unexpected(format!("{} groups are named {name}", groups.len()))),
        }
    }

    fn root_group(&self) -> Result<String> {
        let root: ProcessGroupFlowEntity = self.get("/flow/process-groups/root")?;
        Ok(root.process_group_flow.id)
    }

    fn child_groups(&self, parent: &str) -> Result<Vec<ProcessGroupEntity>> {
        let response: ProcessGroupsEntity = self.get(&format!("/process-groups/{parent}/process-groups"))?;
        Ok(response.process_groups)
    }

    /// Downloads the current flow of a group as a `RegisteredFlowSnapshot`.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn snapshot(&self, group: &str) -> Result<Value> {
        self.get(&format!("/process-groups/{group}/download?includeReferencedServices=false"))
    }

    /// Imports a snapshot as a new group, placed to the right of the existing ones, and returns its ID.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn create_group(&self, parent: &str, name: &str, snapshot: &Value) -> Result<String> {
        let siblings = self.child_groups(parent)?;
        let positions = siblings.iter().filter_map(|group| group.position.as_ref());
        let x = match positions.map(|position| position.x).reduce(f64::max) {
            Some(rightmost_x) => rightmost_x + GROUP_SPACING,
            None => 0.0,
        };

        let body = json!({
            "groupId": parent,
            "groupName": name,
            "positionDTO": {"x": x, "y": 0.0},
            "revisionDTO": {"version": 0},
            "flowSnapshot": snapshot,
        });
        let group: Identified =
            self.post(&format!("/process-groups/{parent}/process-groups/import"), &body)?;
        Ok(group.id)
    }

    /// Replaces the contents of a group with a snapshot. Components that exist in both keep their state and
    /// queues, and keep running.
    ///
    /// # Errors
    /// As [`Api::get`]. The server rejects the removal of a queue that is not empty.
    pub fn replace_group(&self, group: &str, snapshot: &Value) -> Result<()> {
        let path = format!("/process-groups/{group}");
        let revision = self.revision(&path)?;
        let body = json!({"processGroupRevision": revision, "versionedFlowSnapshot": snapshot});
        self.run_async_request(&format!("{path}/replace-requests"), &body, "/process-groups/replace-requests")
    }

    /// Returns the current revision of the entity at a path.
    fn revision(&self, path: &str) -> Result<Revision> {
        let entity: Revisioned = self.get(path)?;
        Ok(entity.revision)
    }

    /// Deletes the entity at a path, in its current revision.
    fn delete(&self, path: &str) -> Result<()> {
        let revision = self.revision(path)?;
        self.send("DELETE", &format!("{path}?version={}", revision.version), None)?;
        Ok(())
    }

    /// Deletes a group and its contents.
    ///
    /// # Errors
    /// As [`Api::get`]. The server rejects the request while a component runs or a queue is not empty.
    pub fn delete_group(&self, group: &str) -> Result<()> {
        self.delete(&format!("/process-groups/{group}"))
    }

    /// Starts or stops all processors of a group. After a stop, waits until no thread is active.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn schedule_processors(&self, group: &str, action: RunAction) -> Result<()> {
        let state = if action == RunAction::Start { "RUNNING" } else { "STOPPED" };
        let body = json!({"id": group, "state": state});
        self.send("PUT", &format!("/flow/process-groups/{group}"), Some(&body))?;
        if action == RunAction::Start {
            return Ok(());
        }

        self.wait_until("processors are still at work", || {
            let processors = self.processor_statuses(group)?;
            Ok(processors.iter().all(|processor| processor.active_threads() == Some(0)))
        })
    }

    /// Sets the run status of one processor: `RUN_ONCE`, `RUNNING` or `STOPPED`.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn set_run_status(&self, processor: &ProcessorEntity, state: &str) -> Result<()> {
        let id = &processor.id;
        let revision = self.revision(&format!("/processors/{id}"))?;
        let body = json!({"revision": revision, "state": state});
        self.send("PUT", &format!("/processors/{id}/run-status"), Some(&body))?;
        Ok(())
    }

    /// Enables or disables all controller services of a group and waits for the change. Invalid services keep
    /// their state.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn activate_services(&self, group: &str, action: RunAction) -> Result<()> {
        let state = if action == RunAction::Start { "ENABLED" } else { "DISABLED" };
        let body = json!({"id": group, "state": state});
        self.send("PUT", &format!("/flow/process-groups/{group}/controller-services"), Some(&body))?;

        self.wait_until("services are still changing", || {
            let services = self.service_statuses(group)?;
            Ok(services.iter().all(|service| is_settled(service, state)))
        })
    }

    /// Returns the processors of a group and its descendants.
    fn processors<T: DeserializeOwned>(&self, group: &str) -> Result<Vec<T>> {
        let response: ProcessorsEntity<T> =
            self.get(&format!("/process-groups/{group}/processors?includeDescendantGroups=true"))?;
        Ok(response.processors)
    }

    /// Returns the controller services of a group and its descendants.
    fn services<T: DeserializeOwned>(&self, group: &str) -> Result<Vec<T>> {
        let query = "includeAncestorGroups=false&includeDescendantGroups=true";
        let response: ControllerServicesEntity<T> =
            self.get(&format!("/flow/process-groups/{group}/controller-services?{query}"))?;
        Ok(response.controller_services)
    }

    /// Returns the default values of the properties of all components in a group and its descendants.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn property_defaults(&self, group: &str) -> Result<PropertyDefaults> {
        let processors = self.processors(group)?;
        let services = self.services(group)?;
        Ok(PropertyDefaults::from_components(&processors, &services))
    }

    /// Returns the status of the processors of a group and its descendants.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn processor_statuses(&self, group: &str) -> Result<Vec<ProcessorEntity>> {
        self.processors(group)
    }

    /// Returns the status of the controller services of a group and its descendants.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn service_statuses(&self, group: &str) -> Result<Vec<ControllerServiceEntity>> {
        self.services(group)
    }

    /// Returns the queue status of the connections of a group and its descendants.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn queues(&self, group: &str) -> Result<Vec<ConnectionStatusSnapshot>> {
        let status: ProcessGroupStatusEntity =
            self.get(&format!("/flow/process-groups/{group}/status?recursive=true"))?;
        Ok(status.process_group_status.aggregate_snapshot.into_queues())
    }

    /// Returns the recent bulletins of a group and its descendants, newest last. With `after`, returns only
    /// the bulletins that follow the one with that ID.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn bulletins(&self, group: &str, after: Option<i64>) -> Result<Vec<Bulletin>> {
        let processors = self.processor_statuses(group)?;
        let mut groups: BTreeSet<_> = processors.iter().filter_map(ProcessorEntity::group_id).collect();
        groups.insert(group);

        let path = match after {
            Some(id) => format!("/flow/bulletin-board?after={id}"),
            None => "/flow/bulletin-board".to_owned(),
        };
        let BulletinBoardEntity { bulletin_board } = self.get(&path)?;

        // Filter here, because the server's group filter leaves out descendant groups.
        let mut entities = bulletin_board.bulletins.unwrap_or_default();
        entities.retain(|entity| entity.group_id.as_deref().is_some_and(|id| groups.contains(id)));
        Ok(entities.into_iter().map(|entity| entity.bulletin.unwrap_or_default()).collect())
    }

    /// Returns the parameter context of this name, if there is one.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn parameter_context(&self, name: &str) -> Result<Option<ParameterContext>> {
        let response: ParameterContextsEntity = self.get("/flow/parameter-contexts")?;
        for context in response.parameter_contexts {
            if let Some(component) = context.component
                && component.name == name
            {
                return Ok(Some(ParameterContext::new(context.id, component)));
            }
        }
        Ok(None)
    }

    /// Sets the given parameters and leaves the others unchanged. NiFi restarts the components that use them.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn set_parameters(&self, context: &str, parameters: &[Value]) -> Result<()> {
        let entity: ParameterContextEntity = self.get(&format!("/parameter-contexts/{context}"))?;
        let name = entity.component.map(|component| component.name);

        let parameters: Vec<_> = parameters.iter().map(|parameter| json!({"parameter": parameter})).collect();
        let body = json!({
            "id": context,
            "revision": entity.revision,
            "component": {"id": context, "name": name, "parameters": parameters},
        });
        let path = format!("/parameter-contexts/{context}/update-requests");
        self.run_async_request(&path, &body, &path)
    }

    /// Deletes a parameter context.
    ///
    /// # Errors
    /// As [`Api::get`]. The server rejects the request while a group uses the context.
    pub fn delete_parameter_context(&self, context: &str) -> Result<()> {
        self.delete(&format!("/parameter-contexts/{context}"))
    }

    /// Polls until `condition` returns true.
    ///
    /// # Errors
    /// Fails if `condition` fails, or with `timeout_message` at the deadline.
    pub fn wait_until(
        &self,
        timeout_message: &str,
        mut condition: impl FnMut() -> Result<bool>,
    ) -> Result<()> {
        self.poll_until(timeout_message, || Ok(if condition()? { Some(()) } else { None }))
    }
}

/// Whether a service has reached `state`, or never will because it is invalid.
fn is_settled(service: &ControllerServiceEntity, state: &str) -> bool {
    let Some(component) = &service.component else { return false };
    // The states between the two settled ones are `ENABLING` and `DISABLING`.
    let is_changing = component.state.ends_with("ING");
    component.state == state || (!is_changing && component.is_invalid())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserving_time_and_timeouts_shorten_the_deadline() {
        let client = Client::new(&http_client::Options::default()).unwrap();
        let api = Api::new(client, "http://a", Instant::now() + Duration::from_mins(5));
        let reserved_time = |time| api.deadline - api.with_time_reserved(time).deadline;
        assert_eq!(reserved_time(Duration::from_secs(10)), Duration::from_secs(10));
        assert!(reserved_time(Duration::from_hours(1)) <= Duration::from_secs(150));
        assert!(api.with_timeout(Duration::from_secs(9)).deadline <= Instant::now() + Duration::from_secs(9));
        assert_eq!(api.with_timeout(Duration::from_hours(1)).deadline, api.deadline);
    }
}

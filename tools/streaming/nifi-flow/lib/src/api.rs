//! A client for the NiFi REST API.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use http_client::{Client, Request};
use process::StopSignal;
use serde_json::{Value, json};

use crate::check::array_items;
use crate::entity::{ConnectionStatusSnapshot, ControllerServiceEntity, ProcessorEntity, parse_items};
use crate::{Error, Result, Version};

/// The size limit for a response. A large flow has a few megabytes.
const MAX_RESPONSE_BYTES: u64 = 256 << 20;
/// The delay between polls of an unfinished operation.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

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

/// A `NiFi` parameter context: a named set of parameters that process groups are bound to.
#[derive(Clone, Debug)]
pub struct ParameterContext {
    /// The context's UUID.
    pub id: String,
    /// The free-text description stored with the parameter context.
    pub description: String,
    /// The parameters by name.
    pub parameters: BTreeMap<String, Value>,
    bound_groups: Vec<Value>,
}

impl ParameterContext {
    /// Returns the names of the bound groups, without `group` and the bound groups below it.
    pub fn bound_groups_outside(&self, group: Option<&str>) -> Vec<&str> {
        let is_inside = |bound: &Value| {
            let ancestors = std::iter::successors(Some(bound), |child| {
                self.bound_groups.iter().find(|parent| parent["id"] == child["component"]["parentGroupId"])
            });
            let mut ancestors = ancestors.take(self.bound_groups.len());
            group.is_some_and(|id| {
                ancestors.any(|ancestor| ancestor["id"] == id || ancestor["component"]["parentGroupId"] == id)
            })
        };
        let outside_groups = self.bound_groups.iter().filter(|bound| !is_inside(bound));
        outside_groups.map(|bound| bound["component"]["name"].as_str().unwrap_or_default()).collect()
    }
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
        let [user, password] = [user, password].map(|text| http_client::percent_encode(text, ""));
        let request = Request::new("POST", &format!("{}/access/token", self.base_url))
            .header("content-type", "application/x-www-form-urlencoded")
            .body(format!("username={user}&password={password}"));
        let token = self.http.send(&request, self.deadline)?.error_for_status()?.bytes(1 << 20)?;
        Ok(String::from_utf8_lossy(&token).trim().to_owned())
    }

    /// Sends a GET request for a path below `/nifi-api`.
    ///
    /// # Errors
    /// Fails unless a successful response arrives by the deadline.
    pub fn get(&self, path: &str) -> Result<Value> {
        self.send("GET", path, None)
    }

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
        let submit_response = self.send("POST", path, Some(body))?;
        let request_id = required_string(&submit_response["request"]["requestId"])?;
        let request_path = format!("{status_path}/{request_id}");
        let completed_request = self.poll_until("the change is still running", || {
            let request = self.get(&request_path)?["request"].take();
            Ok(if request["complete"] == true { Some(request) } else { None })
        });

        // Delete the request whatever its outcome. If that fails, the server expires it later.
        let _ = self.send("DELETE", &request_path, None);
        match completed_request?["failureReason"].as_str() {
            Some(reason) => Err(Error::Rejected(reason.to_owned())),
            None => Ok(()),
        }
    }

    /// Returns the server's NiFi version.
    ///
    /// # Errors
    /// As [`Api::get`], and if the version is not supported.
    pub fn version(&self) -> Result<Version> {
        let about = self.get("/flow/about")?;
        let version = required_string(&about["about"]["version"])?;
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
            None => required_string(&self.get("/flow/process-groups/root")?["processGroupFlow"]["id"])?,
        };
        let groups = self.get(&format!("/process-groups/{parent}/process-groups"))?;
        let matching_groups: Vec<_> = array_items(&groups["processGroups"])
            .filter(|group| group["component"]["name"] == name)
            .collect();

        match matching_groups[..] {
            [] => Ok((parent, None)),
            [group] => Ok((parent, Some(required_string(&group["id"])?))),
            _ => Err(Error::Unexpected(format!("{} groups are named {name}", matching_groups.len()))),
        }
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
        let siblings = self.get(&format!("/process-groups/{parent}/process-groups"))?;
        let sibling_xs =
            array_items(&siblings["processGroups"]).filter_map(|group| group["position"]["x"].as_f64());
        let rightmost_x = sibling_xs.fold(None, |max: Option<f64>, rightmost_x| {
            Some(max.map_or(rightmost_x, |max| max.max(rightmost_x)))
        });
        let body = json!({
            "groupId": parent,
            "groupName": name,
            "positionDTO": {"x": rightmost_x.map_or(0.0, |rightmost_x| rightmost_x + 440.0), "y": 0.0},
            "revisionDTO": {"version": 0},
            "flowSnapshot": snapshot,
        });
        required_string(
            &self.send("POST", &format!("/process-groups/{parent}/process-groups/import"), Some(&body))?["id"],
        )
    }

    /// Replaces the contents of a group with a snapshot. Components that exist in both keep their state and
    /// queues, and keep running.
    ///
    /// # Errors
    /// As [`Api::get`]. The server rejects the removal of a queue that is not empty.
    pub fn replace_group(&self, group: &str, snapshot: &Value) -> Result<()> {
        let body = json!({"processGroupRevision": self.revision(group)?, "versionedFlowSnapshot": snapshot});
        self.run_async_request(
            &format!("/process-groups/{group}/replace-requests"),
            &body,
            "/process-groups/replace-requests",
        )
    }

    fn revision(&self, group: &str) -> Result<Value> {
        Ok(self.get(&format!("/process-groups/{group}"))?["revision"].take())
    }

    /// Deletes a group and its contents.
    ///
    /// # Errors
    /// As [`Api::get`]. The server rejects the request while a component runs or a queue is not empty.
    pub fn delete_group(&self, group: &str) -> Result<()> {
        let revision = self.revision(group)?;
        self.send("DELETE", &format!("/process-groups/{group}?version={}", revision["version"]), None)?;
        Ok(())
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
        self.poll_until("processors are still at work", || {
            let processors = self.processor_statuses(group)?;
            Ok(processors.iter().all(|processor| processor.active_threads() == Some(0)).then_some(()))
        })
    }

    /// Sets the run status of one processor: `RUN_ONCE`, `RUNNING` or `STOPPED`.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn set_run_status(&self, processor: &ProcessorEntity, state: &str) -> Result<()> {
        let id = &processor.id;
        let processor_entity = self.get(&format!("/processors/{id}"))?;
        let body = json!({"revision": processor_entity["revision"], "state": state});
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

        self.poll_until("services are still changing", || {
            let is_settled = |service: &ControllerServiceEntity| {
                service.component.as_ref().is_some_and(|component| {
                    component.state == state || (!component.state.ends_with("ING") && component.is_invalid())
                })
            };
            Ok(self.service_statuses(group)?.iter().all(is_settled).then_some(()))
        })
    }

    /// Returns the processors of a group and its descendants.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn processors(&self, group: &str) -> Result<Vec<Value>> {
        let response =
            self.get(&format!("/process-groups/{group}/processors?includeDescendantGroups=true"))?;
        Ok(array_items(&response["processors"]).cloned().collect())
    }

    /// Returns the controller services of a group and its descendants.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn services(&self, group: &str) -> Result<Vec<Value>> {
        let query = "includeAncestorGroups=false&includeDescendantGroups=true";
        let response = self.get(&format!("/flow/process-groups/{group}/controller-services?{query}"))?;
        Ok(array_items(&response["controllerServices"]).cloned().collect())
    }

    /// Returns the status of the processors of a group and its descendants.
    ///
    /// # Errors
    /// As [`Api::get`], and if the response lacks a required field.
    pub fn processor_statuses(&self, group: &str) -> Result<Vec<ProcessorEntity>> {
        parse_items(&format!("/process-groups/{group}/processors"), self.processors(group)?)
    }

    /// Returns the status of the controller services of a group and its descendants.
    ///
    /// # Errors
    /// As [`Api::get`], and if the response lacks a required field.
    pub fn service_statuses(&self, group: &str) -> Result<Vec<ControllerServiceEntity>> {
        parse_items(&format!("/flow/process-groups/{group}/controller-services"), self.services(group)?)
    }

    /// Returns the queue status of the connections of a group and its descendants.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn queues(&self, group: &str) -> Result<Vec<ConnectionStatusSnapshot>> {
        fn collect_queues(status: &Value, queues: &mut Vec<Value>) {
            let entries = |name: &str| array_items(&status[name]).cloned().collect::<Vec<_>>();
            queues.extend(
                entries("connectionStatusSnapshots")
                    .into_iter()
                    .map(|mut entry| entry["connectionStatusSnapshot"].take()),
            );
            for child in entries("processGroupStatusSnapshots") {
                collect_queues(&child["processGroupStatusSnapshot"], queues);
            }
        }

        let path = format!("/flow/process-groups/{group}/status?recursive=true");
        let status = self.get(&path)?;
        let mut queues = Vec::new();
        collect_queues(&status["processGroupStatus"]["aggregateSnapshot"], &mut queues);
        parse_items(&path, queues)
    }

    /// Returns the recent bulletins of a group and its descendants, newest last. With `after`, returns only
    /// the bulletins that follow the one with that ID.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn bulletins(&self, group: &str, after: Option<i64>) -> Result<Vec<Value>> {
        let mut groups: BTreeSet<_> = self
            .processors(group)?
            .iter()
            .filter_map(|processor| processor["component"]["parentGroupId"].as_str().map(str::to_owned))
            .collect();
        groups.insert(group.to_owned());

        // Filter here, because the server's group filter leaves out descendant groups.
        let after_query = after.map_or(String::new(), |id| format!("?after={id}"));
        let bulletin_board = self.get(&format!("/flow/bulletin-board{after_query}"))?;
        let is_in_groups =
            |entry: &&Value| entry["groupId"].as_str().is_some_and(|group| groups.contains(group));
        Ok(array_items(&bulletin_board["bulletinBoard"]["bulletins"])
            .filter(is_in_groups)
            .map(|entry| entry["bulletin"].clone())
            .collect())
    }

    /// Returns the parameter context of this name, if there is one.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn parameter_context(&self, name: &str) -> Result<Option<ParameterContext>> {
        let response = self.get("/flow/parameter-contexts")?;
        let mut matching_contexts = array_items(&response["parameterContexts"])
            .filter(|context| context["component"]["name"] == name);
        let Some(context) = matching_contexts.next() else { return Ok(None) };
        let component = &context["component"];
        let parameters = array_items(&component["parameters"]).map(|entry| entry["parameter"].clone());
        let parameters =
            parameters.filter_map(|parameter| Some((parameter["name"].as_str()?.to_owned(), parameter)));

        Ok(Some(ParameterContext {
            id: required_string(&context["id"])?,
            description: component["description"].as_str().unwrap_or_default().to_owned(),
            parameters: parameters.collect(),
            bound_groups: array_items(&component["boundProcessGroups"]).cloned().collect(),
        }))
    }

    /// Sets the given parameters and leaves the others unchanged. NiFi restarts the components that use them.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn set_parameters(&self, context: &str, parameters: &[Value]) -> Result<()> {
        let context_entity = self.get(&format!("/parameter-contexts/{context}"))?;
        let parameters: Vec<_> = parameters.iter().map(|parameter| json!({"parameter": parameter})).collect();
        let body = json!({
            "id": context,
            "revision": context_entity["revision"],
            "component": {"id": context, "name": context_entity["component"]["name"], "parameters": parameters},
        });
        let path = format!("/parameter-contexts/{context}/update-requests");
        self.run_async_request(&path, &body, &path)
    }

    /// Deletes a parameter context.
    ///
    /// # Errors
    /// As [`Api::get`]. The server rejects the request while a group uses the context.
    pub fn delete_parameter_context(&self, context: &str) -> Result<()> {
        let context_entity = self.get(&format!("/parameter-contexts/{context}"))?;
        let version = &context_entity["revision"]["version"];
        self.send("DELETE", &format!("/parameter-contexts/{context}?version={version}"), None)?;
        Ok(())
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

fn required_string(value: &Value) -> Result<String> {
    value.as_str().map(str::to_owned).ok_or_else(|| Error::Unexpected("an answer without text".into()))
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

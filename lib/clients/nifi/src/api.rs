//! A running NiFi, by its REST API.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use http_client::{Client, Request};
use process::StopSignal;
use serde_json::{Value, json};

use crate::check::list;
use crate::entity::{ConnectionStatusSnapshot, ControllerServiceEntity, ProcessorEntity, parse_items};
use crate::{Error, Result, Version};

/// The longest answer: a large flow has some megabytes.
const ANSWER_BYTES: u64 = 256 << 20;
/// How long we wait between two questions about work that goes on.
const PAUSE: Duration = Duration::from_millis(200);

/// A running NiFi.
#[derive(Debug)]
pub struct Api {
    http: Client,
    base: String,
    deadline: Instant,
}

/// What components run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Run {
    /// All that are valid.
    Start,
    /// None.
    Stop,
}

/// A parameter context.
#[derive(Clone, Debug)]
pub struct ParameterContext {
    /// Its identifier.
    pub id: String,
    /// Its description.
    pub description: String,
    /// Its parameters, by name.
    pub parameters: BTreeMap<String, Value>,
    /// The process groups that are bound to it.
    groups: Vec<Value>,
}

impl ParameterContext {
    /// Returns the names of the bound groups, without `group` and the bound groups below it.
    pub fn users_outside(&self, group: Option<&str>) -> Vec<&str> {
        let is_inside = |one: &Value| {
            let ancestors = std::iter::successors(Some(one), |child| {
                self.groups.iter().find(|it| it["id"] == child["component"]["parentGroupId"])
            });
            let mut ancestors = ancestors.take(self.groups.len());
            group.is_some_and(|id| {
                ancestors.any(|one| one["id"] == id || one["component"]["parentGroupId"] == id)
            })
        };
        let outside = self.groups.iter().filter(|one| !is_inside(one));
        outside.map(|one| one["component"]["name"].as_str().unwrap_or_default()).collect()
    }
}

impl Api {
    /// The API below a URL such as `https://nifi.lan:8443`.
    pub fn new(http: Client, url: &str, deadline: Instant) -> Self {
        Self { http, base: format!("{}/nifi-api", url.trim_end_matches('/')), deadline }
    }

    /// The same server with less time: so much of what is left is kept back, but at most half.
    #[must_use]
    pub fn keeping_back(&self, time: Duration) -> Self {
        let now = Instant::now();
        let left = self.deadline.saturating_duration_since(now);
        let deadline = now + left.saturating_sub(time).max(left / 2);
        Self { http: self.http.clone(), base: self.base.clone(), deadline }
    }

    /// The same server with at most so much time.
    #[must_use]
    pub fn within(&self, time: Duration) -> Self {
        let deadline = self.deadline.min(Instant::now() + time);
        Self { http: self.http.clone(), base: self.base.clone(), deadline }
    }

    /// The same server, which is asked nothing more once the end is asked for.
    #[must_use]
    pub fn stopped_by(&self, stop: &Arc<StopSignal>) -> Self {
        Self { http: self.http.with_stop(stop), base: self.base.clone(), deadline: self.deadline }
    }

    /// Asks for something.
    ///
    /// # Errors
    /// Fails if there is no good answer by the deadline.
    pub fn get(&self, path: &str) -> Result<Value> {
        self.send("GET", path, None)
    }

    fn send(&self, method: &str, path: &str, body: Option<&Value>) -> Result<Value> {
        let mut request = Request::new(method, &format!("{}{path}", self.base));
        if let Some(body) = body {
            request = request.header("content-type", "application/json").body(body.to_string());
        }
        let response = match self.http.send(&request, self.deadline)?.error_for_status() {
            // A conflict: what is asked for does not go with what is there.
            Err(http_client::Error::Status { status: 409, text, .. }) => return Err(Error::Refused(text)),
            response => response?,
        };
        let bytes = response.bytes(ANSWER_BYTES)?;
        if bytes.is_empty() {
            return Ok(Value::Null);
        }
        serde_json::from_slice(&bytes).map_err(|error| Error::Strange(format!("{path}: {error}")))
    }

    /// Asks until an answer is what it should be.
    fn until<T>(&self, what: &str, mut ask: impl FnMut() -> Result<Option<T>>) -> Result<T> {
        loop {
            if let Some(answer) = ask()? {
                return Ok(answer);
            }
            if Instant::now() + PAUSE > self.deadline {
                return Err(Error::Deadline(what.to_owned()));
            }
            sleep(PAUSE);
        }
    }

    /// A task the server works on by itself: asked for, waited for, and put away.
    fn task(&self, path: &str, body: &Value, seen_at: &str) -> Result<()> {
        let begun = self.send("POST", path, Some(body))?;
        let id = text(&begun["request"]["requestId"])?;
        let seen_at = format!("{seen_at}/{id}");
        let done = self.until("the change is still running", || {
            let request = self.get(&seen_at)?["request"].take();
            Ok((request["complete"] == true).then_some(request))
        });
        // Whatever came of it, the server forgets it now; it would do so later by itself.
        let _ = self.send("DELETE", &seen_at, None);
        match done?["failureReason"].as_str() {
            Some(why) => Err(Error::Refused(why.to_owned())),
            None => Ok(()),
        }
    }

    /// Which NiFi it is.
    ///
    /// # Errors
    /// As [`Api::get`], and if it has no version we know.
    pub fn version(&self) -> Result<Version> {
        let about = self.get("/flow/about")?;
        let version = text(&about["about"]["version"])?;
        version.parse().map_err(|why| Error::Strange(format!("its version is {version}: {why}")))
    }

    /// The group of this name within another, or in the outermost one; `None` if there is none.
    ///
    /// # Errors
    /// As [`Api::get`], and if two have the name.
    pub fn find(&self, within: Option<&str>, name: &str) -> Result<(String, Option<String>)> {
        let within = match within {
            Some(id) => id.to_owned(),
            None => text(&self.get("/flow/process-groups/root")?["processGroupFlow"]["id"])?,
        };
        let groups = self.get(&format!("/process-groups/{within}/process-groups"))?;
        let named: Vec<_> =
            list(&groups["processGroups"]).filter(|group| group["component"]["name"] == name).collect();
        match named[..] {
            [] => Ok((within, None)),
            [group] => Ok((within, Some(text(&group["id"])?))),
            _ => Err(Error::Strange(format!("{} groups are named {name}", named.len()))),
        }
    }

    /// The flow in a group, as it is now: a `RegisteredFlowSnapshot`.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn snapshot(&self, group: &str) -> Result<Value> {
        self.get(&format!("/process-groups/{group}/download?includeReferencedServices=false"))
    }

    /// Makes a new group of a snapshot, at a free place to the right of the others.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn create(&self, within: &str, name: &str, snapshot: &Value) -> Result<String> {
        let there = self.get(&format!("/process-groups/{within}/process-groups"))?;
        let x = list(&there["processGroups"]).filter_map(|group| group["position"]["x"].as_f64());
        let x = x.fold(None, |most: Option<f64>, x| Some(most.map_or(x, |most| most.max(x))));
        let body = json!({
            "groupId": within,
            "groupName": name,
            "positionDTO": {"x": x.map_or(0.0, |x| x + 440.0), "y": 0.0},
            "revisionDTO": {"version": 0},
            "flowSnapshot": snapshot,
        });
        text(
            &self.send("POST", &format!("/process-groups/{within}/process-groups/import"), Some(&body))?["id"],
        )
    }

    /// Puts a snapshot in place of what is in a group. What both have keeps its
    /// state and its queue, and runs on if it ran.
    ///
    /// # Errors
    /// As [`Api::get`]; refused if a queue that goes holds something.
    pub fn replace(&self, group: &str, snapshot: &Value) -> Result<()> {
        let body = json!({"processGroupRevision": self.revision(group)?, "versionedFlowSnapshot": snapshot});
        self.task(
            &format!("/process-groups/{group}/replace-requests"),
            &body,
            "/process-groups/replace-requests",
        )
    }

    fn revision(&self, group: &str) -> Result<Value> {
        Ok(self.get(&format!("/process-groups/{group}"))?["revision"].take())
    }

    /// Deletes a group with all in it.
    ///
    /// # Errors
    /// As [`Api::get`]; refused if something runs or a queue holds something.
    pub fn delete(&self, group: &str) -> Result<()> {
        let revision = self.revision(group)?;
        self.send("DELETE", &format!("/process-groups/{group}?version={}", revision["version"]), None)?;
        Ok(())
    }

    /// Starts or stops all processors of a group and waits until none is on its way.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn run(&self, group: &str, run: Run) -> Result<()> {
        let state = if run == Run::Start { "RUNNING" } else { "STOPPED" };
        let body = json!({"id": group, "state": state});
        self.send("PUT", &format!("/flow/process-groups/{group}"), Some(&body))?;
        if run == Run::Start {
            return Ok(());
        }
        self.until("processors are still at work", || {
            let processors = self.processor_statuses(group)?;
            Ok(processors.iter().all(|processor| processor.active_threads() == Some(0)).then_some(()))
        })
    }

    /// Runs one processor once, or starts or stops it: `RUN_ONCE`, `RUNNING`, `STOPPED`.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn run_one(&self, processor: &ProcessorEntity, state: &str) -> Result<()> {
        let id = &processor.id;
        let now = self.get(&format!("/processors/{id}"))?;
        let body = json!({"revision": now["revision"], "state": state});
        self.send("PUT", &format!("/processors/{id}/run-status"), Some(&body))?;
        Ok(())
    }

    /// Enables or disables all services of a group; those that are invalid stay as they are.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn services_run(&self, group: &str, run: Run) -> Result<()> {
        let state = if run == Run::Start { "ENABLED" } else { "DISABLED" };
        let body = json!({"id": group, "state": state});
        self.send("PUT", &format!("/flow/process-groups/{group}/controller-services"), Some(&body))?;
        self.until("services are still changing", || {
            let is_settled = |service: &ControllerServiceEntity| {
                service.component.as_ref().is_some_and(|component| {
                    component.state == state || (!component.state.ends_with("ING") && component.is_invalid())
                })
            };
            Ok(self.service_statuses(group)?.iter().all(is_settled).then_some(()))
        })
    }

    /// The processors of a group and all within it.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn processors(&self, group: &str) -> Result<Vec<Value>> {
        let all = self.get(&format!("/process-groups/{group}/processors?includeDescendantGroups=true"))?;
        Ok(list(&all["processors"]).cloned().collect())
    }

    /// The services of a group and all within it.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn services(&self, group: &str) -> Result<Vec<Value>> {
        let query = "includeAncestorGroups=false&includeDescendantGroups=true";
        let all = self.get(&format!("/flow/process-groups/{group}/controller-services?{query}"))?;
        Ok(list(&all["controllerServices"]).cloned().collect())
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

    /// The queues of a group and all within it: their status as NiFi tells it.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn queues(&self, group: &str) -> Result<Vec<ConnectionStatusSnapshot>> {
        fn collect(status: &Value, queues: &mut Vec<Value>) {
            let of = |name: &str| list(&status[name]).cloned().collect::<Vec<_>>();
            queues.extend(
                of("connectionStatusSnapshots")
                    .into_iter()
                    .map(|mut one| one["connectionStatusSnapshot"].take()),
            );
            for inner in of("processGroupStatusSnapshots") {
                collect(&inner["processGroupStatusSnapshot"], queues);
            }
        }
        let path = format!("/flow/process-groups/{group}/status?recursive=true");
        let status = self.get(&path)?;
        let mut queues = Vec::new();
        collect(&status["processGroupStatus"]["aggregateSnapshot"], &mut queues);
        parse_items(&path, queues)
    }

    /// What components of a group and all within it complained about in the last minutes, the
    /// newest last; with a number, only what came after the complaint `id` of that number.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn bulletins(&self, group: &str, after: Option<i64>) -> Result<Vec<Value>> {
        let mut groups: BTreeSet<_> = self
            .processors(group)?
            .iter()
            .filter_map(|one| one["component"]["parentGroupId"].as_str().map(str::to_owned))
            .collect();
        groups.insert(group.to_owned());
        // Asked by group, the board leaves out the groups within.
        let after = after.map_or(String::new(), |id| format!("?after={id}"));
        let board = self.get(&format!("/flow/bulletin-board{after}"))?;
        let ours = |one: &&Value| one["groupId"].as_str().is_some_and(|group| groups.contains(group));
        Ok(list(&board["bulletinBoard"]["bulletins"])
            .filter(ours)
            .map(|one| one["bulletin"].clone())
            .collect())
    }

    /// Returns the parameter context of this name, if there is one.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn parameter_context(&self, name: &str) -> Result<Option<ParameterContext>> {
        let all = self.get("/flow/parameter-contexts")?;
        let mut named = list(&all["parameterContexts"]).filter(|one| one["component"]["name"] == name);
        let Some(one) = named.next() else { return Ok(None) };
        let component = &one["component"];
        let parameters = list(&component["parameters"]).map(|one| one["parameter"].clone());
        let parameters = parameters.filter_map(|one| Some((one["name"].as_str()?.to_owned(), one)));
        Ok(Some(ParameterContext {
            id: text(&one["id"])?,
            description: component["description"].as_str().unwrap_or_default().to_owned(),
            parameters: parameters.collect(),
            groups: list(&component["boundProcessGroups"]).cloned().collect(),
        }))
    }

    /// Sets parameters; those that are not named stay as they are. What uses them is started anew.
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn set_parameters(&self, context: &str, parameters: &[Value]) -> Result<()> {
        let now = self.get(&format!("/parameter-contexts/{context}"))?;
        let parameters: Vec<_> = parameters.iter().map(|one| json!({"parameter": one})).collect();
        let body = json!({
            "id": context,
            "revision": now["revision"],
            "component": {"id": context, "name": now["component"]["name"], "parameters": parameters},
        });
        let path = format!("/parameter-contexts/{context}/update-requests");
        self.task(&path, &body, &path)
    }

    /// Deletes a parameter context.
    ///
    /// # Errors
    /// As [`Api::get`]; refused if a group still uses it.
    pub fn delete_parameters(&self, context: &str) -> Result<()> {
        let now = self.get(&format!("/parameter-contexts/{context}"))?;
        let version = &now["revision"]["version"];
        self.send("DELETE", &format!("/parameter-contexts/{context}?version={version}"), None)?;
        Ok(())
    }

    /// Waits until `is_so` says yes.
    ///
    /// # Errors
    /// As `is_so`, and if the deadline comes first.
    pub fn wait(&self, what: &str, mut is_so: impl FnMut() -> Result<bool>) -> Result<()> {
        self.until(what, || Ok(is_so()?.then_some(())))
    }
}

fn text(value: &Value) -> Result<String> {
    value.as_str().map(str::to_owned).ok_or_else(|| Error::Strange("an answer without text".into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_is_kept_back_for_what_comes_after_the_work() {
        let client = Client::new(&http_client::Options::default()).unwrap();
        let api = Api::new(client, "http://a", Instant::now() + Duration::from_mins(5));
        let kept = |time| api.deadline - api.keeping_back(time).deadline;
        assert_eq!(kept(Duration::from_secs(10)), Duration::from_secs(10));
        assert!(kept(Duration::from_hours(1)) <= Duration::from_secs(150));
        assert!(api.within(Duration::from_secs(9)).deadline <= Instant::now() + Duration::from_secs(9));
        assert_eq!(api.within(Duration::from_hours(1)).deadline, api.deadline);
    }
}

//! A client for the Jenkins REST API.

use std::time::Duration;

use cli::{Context, Error, Result};
use delivery_records::BuildResult;
use fault::FaultKind;
use http_options::{ApiClient, Request, percent_encode};
use process::{Retry, StopSignal};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::job::{JOB_FIELDS, Job, is_same_job};

/// The initial and the maximum delay between retries while the server is unavailable.
const RETRY_BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(15));

/// The number of failed requests in a row at which an outage gets a warning.
const FAILURES_BEFORE_WARNING: u32 = 4;

pub(crate) struct JenkinsClient<'a> {
    pub(crate) client: ApiClient,
    pub(crate) stop: &'a StopSignal,
    /// The time for which requests to an unavailable server are retried.
    pub(crate) retry_timeout: Duration,
    /// The URL path of the job, such as `/job/shop/job/api`.
    pub(crate) job_path: String,
}

#[derive(Debug, Deserialize)]
struct Parameter {
    name: String,
    value: Option<Value>,
}

#[derive(Debug, Deserialize)]
struct Action {
    parameters: Option<Vec<Parameter>>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct QueueItem {
    pub(crate) cancelled: Option<bool>,
    pub(crate) why: Option<String>,
    pub(crate) executable: Option<Executable>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Executable {
    pub(crate) number: u64,
}

#[derive(Debug, Deserialize)]
struct Queue {
    items: Vec<QueueEntry>,
}

#[derive(Debug, Deserialize)]
struct QueueEntry {
    id: u64,
    task: Option<Task>,
    #[serde(default)]
    actions: Vec<Option<Action>>,
}

#[derive(Debug, Deserialize)]
struct Task {
    url: Option<String>,
}

#[derive(Debug, Deserialize)]
struct BuildList {
    builds: Vec<Build>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Build {
    pub(crate) number: u64,
    pub(crate) url: Option<String>,
    #[serde(rename = "queueId")]
    queue_id: Option<u64>,
    pub(crate) building: Option<bool>,
    result: Option<String>,
    pub(crate) duration: Option<u64>,
    #[serde(default)]
    actions: Vec<Option<Action>>,
}

impl Build {
    /// Returns the result of the build, or `None` while it runs.
    pub(crate) fn result(&self) -> Option<BuildResult> {
        if self.building == Some(true) {
            return None;
        }
        match self.result.as_deref()? {
            "SUCCESS" => Some(BuildResult::Success),
            "UNSTABLE" => Some(BuildResult::Unstable),
            "ABORTED" => Some(BuildResult::Aborted),
            "NOT_BUILT" => Some(BuildResult::NotBuilt),
            _ => Some(BuildResult::Failure),
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum TriggerResponse {
    /// The build is queued with this item ID.
    Queued(u64),
    /// The request was accepted, but the response names no queue item.
    Accepted,
    /// The server redirects to this location instead of a queue item: it has not scheduled a build.
    Redirected(String),
    /// The server responded with status 500, as it does if a plugin rejects the value of this parameter.
    Rejected(String),
    /// The server requires a CSRF crumb.
    NeedsCrumb,
    /// The server accepts no builds at the moment.
    Busy,
}

/// A reference to a queued or started build.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BuildRef {
    /// The ID of a queue item.
    Queued(u64),
    /// The number of a started build.
    Started(u64),
}

/// A build that `--idempotency-param` has found.
#[derive(Debug)]
pub(crate) struct ExistingBuild {
    pub(crate) build_ref: BuildRef,
    actions: Vec<Option<Action>>,
}

impl ExistingBuild {
    /// Returns the name of a parameter for which the build has another value. Passwords and files have none.
    pub(crate) fn differing_parameter<'p>(&self, requested: &'p [(String, String)]) -> Option<&'p str> {
        let differs = |(name, expected): &&(String, String)| {
            let mut same_name = parameters(&self.actions).filter(|parameter| parameter.name == *name);
            same_name.any(|parameter| match &parameter.value {
                // Jenkins may trim a text.
                Some(Value::String(text)) => text.trim() != expected.trim(),
                Some(Value::Bool(value)) => *value != expected.eq_ignore_ascii_case("true"),
                _ => false,
            })
        };
        requested.iter().find(differs).map(|(name, _)| name.as_str())
    }
}

#[derive(Debug, Deserialize)]
struct Crumb {
    crumb: String,
    #[serde(rename = "crumbRequestField")]
    field: String,
}

impl JenkinsClient<'_> {
    /// Retries a request while the server is unavailable, up to the retry timeout.
    pub(crate) fn with_retries<T>(&self, mut request: impl FnMut() -> Result<T>) -> Result<T> {
        let mut retry =
            Retry::new(RETRY_BACKOFF.0, RETRY_BACKOFF.1).stop(self.stop).timeout(self.retry_timeout);
        loop {
            let error = match request() {
                Err(error) if error.kind() == FaultKind::Unavailable => error,
                result => return result,
            };
            let Ok(delay) = retry.next_delay(None) else { return Err(error) };
            if retry.failures() == FAILURES_BEFORE_WARNING {
                cli::warn(format!("{error}; asking again"));
            }
            if self.stop.sleep(delay) {
                return Err(error);
            }
        }
    }

    /// Fetches JSON; returns `None` if it is not found. Old servers repeat fields, so the response is parsed
    /// into a `Value` first, where the last one wins.
    fn find<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>> {
        let response_json: Option<Value> = self.with_retries(|| self.client.find(path))?;
        let deserialize =
            |value| serde_json::from_value(value).invalid(format!("asking {}", self.client.url_of(path)));
        response_json.map(deserialize).transpose()
    }

    fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        self.find(path)?
            .ok_or_else(|| Error::invalid(format!("asking {}", self.client.url_of(path)), "not found"))
    }

    pub(crate) fn job(&self) -> Result<Job> {
        let path = format!("{}/api/json?tree={JOB_FIELDS}", self.job_path);
        let job = self.find(&path)?;
        job.ok_or_else(|| {
            Error::invalid(
                format!("asking {}", self.client.url_of(&self.job_path)),
                "no such job, or no permission to see it",
            )
        })
    }

    /// Requests a build, without retries.
    pub(crate) fn trigger(
        &self,
        parameters: &[(String, String)],
        job: &Job,
        crumb: &[(String, String)],
    ) -> Result<TriggerResponse> {
        let (endpoint, body) = if job.is_parameterized() {
            ("buildWithParameters", encode_form(parameters))
        } else {
            ("build", String::new())
        };
        let mut request = Request::new("POST", &self.client.url_of(&format!("{}/{endpoint}", self.job_path)));
        request = request.header("content-type", "application/x-www-form-urlencoded").body(body);
        for (name, value) in crumb {
            request = request.header(name, value);
        }

        let unvalidated_names = job.unvalidated(parameters);
        self.client.send_once(&request, |response| {
            let item_id = response.header("location").and_then(parse_queue_id);
            match response.status() {
                302 | 303 if item_id.is_none() && job.reports_queue_items() => Ok(
                    TriggerResponse::Redirected(response.header("location").unwrap_or_default().to_owned()),
                ),
                500 if !unvalidated_names.is_empty() => {
                    Ok(TriggerResponse::Rejected(unvalidated_names.join(" or ")))
                }
                200 | 201 | 302 | 303 => {
                    Ok(item_id.map_or(TriggerResponse::Accepted, TriggerResponse::Queued))
                }
                429 | 503 => Ok(TriggerResponse::Busy),
                403 if crumb.is_empty() => match response.error_for_status() {
                    Err(http_client::Error::Status { text, .. }) if text.to_lowercase().contains("crumb") => {
                        Ok(TriggerResponse::NeedsCrumb)
                    }
                    result => result.map(|_| TriggerResponse::Accepted),
                },
                _ => response.error_for_status().map(|_| TriggerResponse::Accepted),
            }
        })
    }

    /// Fetches the CSRF headers that password authentication needs: the crumb, and the cookie of its session.
    pub(crate) fn crumb_headers(&self) -> Result<Vec<(String, String)>> {
        self.with_retries(|| {
            self.client.send_with_retries(
                &Request::get(&self.client.url_of("/crumbIssuer/api/json")),
                |response| {
                    let response = response.error_for_status()?;
                    let cookies =
                        response.headers("set-cookie").filter_map(|cookie| cookie.split(';').next());
                    let cookies = cookies.collect::<Vec<_>>().join("; ");
                    let Crumb { crumb, field } = response.json(64 << 10)?;
                    let session =
                        if cookies.is_empty() { None } else { Some(("cookie".to_owned(), cookies)) };
                    Ok([(field, crumb)].into_iter().chain(session).collect())
                },
            )
        })
    }

    /// Fetches a queue item; returns `None` once the server has dropped it, which happens after some minutes.
    pub(crate) fn queue_item(&self, id: u64) -> Result<Option<QueueItem>> {
        let path = format!("/queue/item/{id}/api/json?tree=cancelled,why,executable[number]");
        self.find(&path)
    }

    /// Fetches the newest builds; Jenkins returns up to 100.
    fn builds(&self) -> Result<Vec<Build>> {
        let tree_fields = "number,url,queueId,building,result,duration,actions[parameters[name,value]]";
        let path = format!("{}/api/json?tree=builds[{tree_fields}]", self.job_path);
        self.get(&path).map(|BuildList { builds }| builds)
    }

    pub(crate) fn build_for_queue_item(&self, id: u64) -> Result<Option<u64>> {
        Ok(self.builds()?.iter().find(|build| build.queue_id == Some(id)).map(|build| build.number))
    }

    /// Returns the number of the newest build; 0 if there is none.
    pub(crate) fn last_build_number(&self) -> Result<u64> {
        Ok(self.builds()?.iter().map(|build| build.number).max().unwrap_or(0))
    }

    /// Finds a build with this parameter value that is queued, or that `is_wanted` accepts.
    pub(crate) fn find_existing(
        &self,
        parameter: &(String, String),
        is_wanted: impl Fn(&Build) -> bool,
    ) -> Result<Option<ExistingBuild>> {
        // Read the queue first: an item that leaves it in the meantime appears among the builds.
        let path = "/queue/api/json?tree=items[id,task[url],actions[parameters[name,value]]]";
        let queue: Queue = self.get(path)?;
        let job_url = self.client.url_of(&self.job_path);
        let is_this_job = |task: &Task| task.url.as_ref().is_some_and(|url| is_same_job(url, &job_url));
        let mut items = queue.items.into_iter();
        if let Some(item) = items.find(|item| {
            item.task.as_ref().is_some_and(is_this_job) && has_parameter(&item.actions, parameter)
        }) {
            return Ok(Some(ExistingBuild { build_ref: BuildRef::Queued(item.id), actions: item.actions }));
        }

        let mut builds = self.builds()?.into_iter();
        let existing_build =
            builds.find(|build| has_parameter(&build.actions, parameter) && is_wanted(build));
        Ok(existing_build.map(|build| ExistingBuild {
            build_ref: BuildRef::Started(build.number),
            actions: build.actions,
        }))
    }

    pub(crate) fn build(&self, number: u64) -> Result<Build> {
        let path =
            format!("{}/{number}/api/json?tree=number,url,queueId,building,result,duration", self.job_path);
        self.get(&path)
    }

    /// Stops a running build, or cancels a queued one.
    pub(crate) fn cancel(&self, build_ref: BuildRef) -> Result<()> {
        let path = match build_ref {
            BuildRef::Queued(id) => format!("/queue/cancelItem?id={id}"),
            BuildRef::Started(number) => format!("{}/{number}/stop", self.job_path),
        };
        // Returns false if the server needs a CSRF crumb.
        let send = |crumb: &[(String, String)]| {
            let mut request = Request::new("POST", &self.client.url_of(&path));
            for (name, value) in crumb {
                request = request.header(name, value);
            }
            // Jenkins redirects to a page that may no longer exist.
            self.client.send_with_retries(&request, |response| match response.status() {
                204 | 302 | 303 | 404 => Ok(true),
                403 if crumb.is_empty() => Ok(false),
                _ => response.error_for_status().map(|_| true),
            })
        };
        if send(&[])? { Ok(()) } else { send(&self.crumb_headers()?).map(drop) }
    }
}

fn parameters(actions: &[Option<Action>]) -> impl Iterator<Item = &Parameter> {
    actions.iter().flatten().filter_map(|action| action.parameters.as_ref()).flatten()
}

/// Whether the actions contain this parameter with this value.
fn has_parameter(actions: &[Option<Action>], (name, value): &(String, String)) -> bool {
    parameters(actions).filter(|parameter| parameter.name == *name).any(|parameter| match &parameter.value {
        Some(Value::String(text)) => text == value,
        Some(other) => *value == format!("{other}"),
        None => false,
    })
}

/// Extracts the ID from `…/queue/item/17/`, ignoring the server's address.
fn parse_queue_id(location: &str) -> Option<u64> {
    location.split("/queue/item/").nth(1)?.split('/').next()?.parse().ok()
}

fn encode_form(parameters: &[(String, String)]) -> String {
    let pairs = parameters
        .iter()
        .map(|(name, value)| format!("{}={}", percent_encode(name, ""), percent_encode(value, "")));
    pairs.collect::<Vec<_>>().join("&")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_the_queue_id_with_any_server_address() {
        for location in ["http://localhost:8080/queue/item/17/", "/ci/queue/item/17"] {
            assert_eq!(parse_queue_id(location), Some(17));
        }
        assert_eq!(parse_queue_id("http://ci.lan/job/api/"), None);
    }

    #[test]
    fn matches_a_build_by_parameter_name_and_value() {
        let build: Build = serde_json::from_str(
            r#"{"number": 3, "building": false, "result": "SUCCESS",
                "actions": [null, {}, {"parameters": [{"name": "RUN", "value": "7"}, {"name": "N", "value": 5}]}]}"#,
        )
        .unwrap();
        let has_value =
            |name: &str, value: &str| has_parameter(&build.actions, &(name.to_owned(), value.to_owned()));
        assert!(
            has_value("RUN", "7") && has_value("N", "5") && !has_value("RUN", "5") && !has_value("WHO", "7")
        );
        assert_eq!(build.result(), Some(BuildResult::Success));
    }

    #[test]
    fn a_build_with_the_key_may_differ_in_other_parameters() {
        let actions = r#"[{"parameters": [{"name": "SHA", "value": "a1"}, {"name": "DRY", "value": true}, {"name": "PASSWORD"}]}]"#;
        let existing_build = ExistingBuild {
            build_ref: BuildRef::Started(1),
            actions: serde_json::from_str(actions).unwrap(),
        };
        let differs = |name: &str, value: &str| {
            existing_build.differing_parameter(&[(name.to_owned(), value.to_owned())]).is_some()
        };
        assert!(differs("SHA", "b2") && differs("DRY", "false"));
        assert!(!differs("SHA", "a1") && !differs("DRY", "True") && !differs("PASSWORD", "x"));
    }

    #[test]
    fn form_values_are_percent_encoded() {
        assert_eq!(encode_form(&[("A".to_owned(), "x&B=1 +%ä".to_owned())]), "A=x%26B%3D1%20%2B%25%C3%A4");
    }
}

//! A client for version 2 of Airflow's REST API.

use std::time::{Duration, Instant};

use fault::{Fault, FaultKind};
use http_client::{Client, Error, Request, Result, percent_encode};
use serde::Deserialize;
use serde_json::{Value, json};

/// The size limit of a response body.
const MAX_RESPONSE_BYTES: u64 = 16 << 20;
/// The number of task instances to request per page.
const PAGE_SIZE: usize = 100;

/// A client for the API endpoints of one DAG.
pub(crate) struct AirflowClient {
    pub(crate) http: Client,
    /// The URL of the API, such as `https://airflow.lan/api/v2`.
    pub(crate) base_url: String,
    pub(crate) dag: String,
    pub(crate) request_timeout: Duration,
    /// The deadline of the whole command, which also cuts requests short.
    pub(crate) deadline: Instant,
}

/// The result of triggering a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TriggerOutcome {
    Created,
    /// A run with this ID existed already.
    AlreadyExists,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub(crate) struct Run {
    pub(crate) state: Option<String>,
    #[serde(flatten)]
    pub(crate) times: Times,
}

/// The start and end time of a run or task; `None` until it has started or ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub(crate) struct Times {
    pub(crate) start_date: Option<String>,
    pub(crate) end_date: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(crate) struct TaskInstance {
    #[serde(rename = "task_id")]
    pub(crate) id: String,
    pub(crate) state: Option<String>,
    #[serde(default)]
    pub(crate) try_number: u32,
    #[serde(default)]
    pub(crate) map_index: i64,
    #[serde(flatten)]
    pub(crate) times: Times,
}

#[derive(Deserialize)]
struct Dag {
    #[serde(default)]
    is_paused: bool,
}

#[derive(Deserialize)]
struct TaskInstancePage {
    task_instances: Vec<TaskInstance>,
    total_entries: usize,
}

impl AirflowClient {
    fn url(&self, path: &str) -> String {
        format!("{}/dags/{}{path}", self.base_url, percent_encode(&self.dag, ""))
    }

    fn request_deadline(&self) -> Instant {
        self.deadline.min(Instant::now() + self.request_timeout)
    }

    pub(crate) fn trigger(&self, run_id: &str, conf: &Value) -> Result<TriggerOutcome> {
        let body = json!({"dag_run_id": run_id, "logical_date": null, "conf": conf}).to_string();
        let response =
            self.http.send(&Request::post_json(&self.url("/dagRuns"), body), self.request_deadline())?;
        if response.status() == 409 {
            return Ok(TriggerOutcome::AlreadyExists);
        }
        response.error_for_status().map(|_| TriggerOutcome::Created)
    }

    /// Whether the DAG is paused, so that Airflow starts none of its tasks.
    pub(crate) fn is_paused(&self) -> Result<bool> {
        let dag: Dag = self
            .http
            .get(&self.url(""), self.request_deadline())?
            .error_for_status()?
            .json(MAX_RESPONSE_BYTES)?;
        Ok(dag.is_paused)
    }

    pub(crate) fn get_run(&self, run_id: &str) -> Result<Run> {
        let url = self.url(&format!("/dagRuns/{}", percent_encode(run_id, "")));
        self.http.get(&url, self.request_deadline())?.error_for_status()?.json(MAX_RESPONSE_BYTES)
    }

    /// Fetches all task instances of a run, page by page.
    pub(crate) fn list_tasks(&self, run_id: &str) -> Result<Vec<TaskInstance>> {
        let mut tasks = Vec::new();
        loop {
            let offset = tasks.len();
            let path = format!(
                "/dagRuns/{}/taskInstances?limit={PAGE_SIZE}&offset={offset}&order_by=id",
                percent_encode(run_id, "")
            );
            let page: TaskInstancePage = self
                .http
                .get(&self.url(&path), self.request_deadline())?
                .error_for_status()?
                .json(MAX_RESPONSE_BYTES)?;

            let is_last_page = page.task_instances.is_empty();
            tasks.extend(page.task_instances);
            if is_last_page || tasks.len() >= page.total_entries {
                return Ok(tasks);
            }
        }
    }

    /// Clears the failed tasks of a run, so that Airflow runs them and their downstream tasks again.
    pub(crate) fn clear_failed_tasks(&self, run_id: &str) -> Result<()> {
        let body =
            json!({"dry_run": false, "dag_run_id": run_id, "only_failed": true, "reset_dag_runs": true});
        let request = Request::post_json(&self.url("/clearTaskInstances"), body.to_string());
        self.http.send(&request, self.request_deadline())?.error_for_status().map(drop)
    }
}

/// Returns the error code to report for a permanent error; `None` if a retry may succeed. `is_run_request`
/// decides whether a 404 refers to the run or to the DAG.
pub(crate) fn permanent_error_code(error: &Error, is_run_request: bool) -> Option<&'static str> {
    match error {
        Error::Status { status: 401 | 403, .. } => Some("auth"),
        Error::Status { status: 404, .. } => Some(if is_run_request { "no_such_run" } else { "no_such_dag" }),
        Error::Status { status: 400 | 405 | 422, .. } => Some("refused"),
        Error::Request(_) | Error::Settings(_) | Error::File(_) | Error::Tls { .. } => Some("invalid"),
        Error::Proxy { .. } | Error::Servers(_) if error.kind() == FaultKind::Invalid => Some("invalid"),
        _ => None,
    }
}

/// Whether a failed request may nevertheless have taken effect on the server.
pub(crate) fn may_have_succeeded(error: &Error) -> bool {
    match error {
        Error::Status { status, .. } => [500, 502, 504].contains(status),
        other => other.may_have_arrived(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_deadline_cuts_a_request_short() {
        // The listener accepts the connection, but never responds.
        let silent_listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let api = AirflowClient {
            http: Client::new(&http_client::Options::default()).unwrap(),
            base_url: format!("http://{}", silent_listener.local_addr().unwrap()),
            dag: "d".into(),
            request_timeout: Duration::from_hours(1),
            deadline: Instant::now() + Duration::from_millis(50),
        };
        assert!(matches!(api.get_run("r"), Err(Error::Timeout)));
    }

    #[test]
    fn only_client_errors_are_permanent() {
        let status = |status| Error::Status { status, retry_after: None, text: String::new() };
        assert_eq!(permanent_error_code(&status(401), false), Some("auth"));
        assert_eq!(permanent_error_code(&status(404), false), Some("no_such_dag"));
        for transient in
            [status(429), status(500), status(503), Error::Timeout, Error::InvalidBody("cut".into())]
        {
            assert_eq!(permanent_error_code(&transient, false), None);
        }
    }
}

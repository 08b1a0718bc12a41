//! Airflow's REST API, version 2.

use std::time::{Duration, Instant};

use http_client::{Client, Error, Request, Result, percent_encode};
use serde::Deserialize;
use serde_json::{Value, json};

/// No answer is longer.
const LIMIT_BYTES: u64 = 16 << 20;
/// As many tasks as are asked for at once.
const PAGE: usize = 100;

/// A DAG, and whom to ask about it.
pub(crate) struct Api {
    pub(crate) http: Client,
    /// `https://airflow.lan/api/v2`
    pub(crate) base: String,
    pub(crate) dag: String,
    /// How long an answer may take.
    pub(crate) attempt: Duration,
    /// When all is over: no answer is waited for any longer.
    pub(crate) end: Instant,
}

/// What became of asking for a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Asked {
    /// There is one now.
    New,
    /// There was one of that id.
    Known,
}

/// A run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub(crate) struct Run {
    pub(crate) state: Option<String>,
    #[serde(flatten)]
    pub(crate) times: Times,
}

/// When something began and ended; none if it has not.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub(crate) struct Times {
    pub(crate) start_date: Option<String>,
    pub(crate) end_date: Option<String>,
}

/// A task of a run.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(crate) struct Task {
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
struct Tasks {
    task_instances: Vec<Task>,
    total_entries: usize,
}

impl Api {
    fn url(&self, rest: &str) -> String {
        format!("{}/dags/{}{rest}", self.base, percent_encode(&self.dag, ""))
    }

    fn until(&self) -> Instant {
        self.end.min(Instant::now() + self.attempt)
    }

    /// Asks for a run of that id.
    pub(crate) fn trigger(&self, run: &str, conf: &Value) -> Result<Asked> {
        let body = json!({"dag_run_id": run, "logical_date": null, "conf": conf}).to_string();
        let answer = self.http.send(&Request::post_json(&self.url("/dagRuns"), body), self.until())?;
        if answer.status() == 409 {
            return Ok(Asked::Known);
        }
        answer.error_for_status().map(|_| Asked::New)
    }

    /// Whether Airflow begins nothing of the DAG until somebody says so.
    pub(crate) fn is_paused(&self) -> Result<bool> {
        let dag: Dag = self.http.get(&self.url(""), self.until())?.error_for_status()?.json(LIMIT_BYTES)?;
        Ok(dag.is_paused)
    }

    /// How a run is.
    pub(crate) fn run(&self, run: &str) -> Result<Run> {
        let url = self.url(&format!("/dagRuns/{}", percent_encode(run, "")));
        self.http.get(&url, self.until())?.error_for_status()?.json(LIMIT_BYTES)
    }

    /// A run's tasks.
    pub(crate) fn tasks(&self, run: &str) -> Result<Vec<Task>> {
        let mut tasks = Vec::new();
        loop {
            let from = tasks.len();
            let rest = format!(
                "/dagRuns/{}/taskInstances?limit={PAGE}&offset={from}&order_by=id",
                percent_encode(run, "")
            );
            let page: Tasks =
                self.http.get(&self.url(&rest), self.until())?.error_for_status()?.json(LIMIT_BYTES)?;
            let last = page.task_instances.is_empty();
            tasks.extend(page.task_instances);
            if last || tasks.len() >= page.total_entries {
                return Ok(tasks);
            }
        }
    }

    /// Has the failed tasks of a run tried again, and what comes after them.
    pub(crate) fn clear(&self, run: &str) -> Result<()> {
        let body = json!({"dry_run": false, "dag_run_id": run, "only_failed": true, "reset_dag_runs": true});
        let request = Request::post_json(&self.url("/clearTaskInstances"), body.to_string());
        self.http.send(&request, self.until())?.error_for_status().map(drop)
    }
}

/// What a refusal means: the word of a record, if trying again changes nothing.
pub(crate) fn final_word(error: &Error, about_run: bool) -> Option<&'static str> {
    match error {
        Error::Status { status: 401 | 403, .. } => Some("auth"),
        Error::Status { status: 404, .. } => Some(if about_run { "no_such_run" } else { "no_such_dag" }),
        Error::Status { status: 400 | 405 | 422, .. } => Some("refused"),
        Error::Request(_) | Error::Certificates(_) | Error::File(_) | Error::Tls { .. } => Some("invalid"),
        _ => None,
    }
}

/// Whether what was asked for may have been done, although nobody said so.
pub(crate) fn may_be_done(error: &Error) -> bool {
    match error {
        Error::Timeout | Error::Status { status: 500 | 502 | 504, .. } => true,
        Error::Connection { code: word, .. } => ["reset", "eof", "other"].contains(word),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_answer_is_waited_for_when_the_time_is_over() {
        // It takes the call, and never says a word.
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let api = Api {
            http: Client::new(&http_client::Options::default()).unwrap(),
            base: format!("http://{}", silent.local_addr().unwrap()),
            dag: "d".into(),
            attempt: Duration::from_hours(1),
            end: Instant::now() + Duration::from_millis(50),
        };
        assert!(matches!(api.run("r"), Err(Error::Timeout)));
    }

    #[test]
    fn only_a_refusal_is_final() {
        let status = |status| Error::Status { status, retry_after: None, text: String::new() };
        assert_eq!(final_word(&status(401), false), Some("auth"));
        assert_eq!(final_word(&status(404), false), Some("no_such_dag"));
        for again in [status(429), status(500), status(503), Error::Timeout, Error::InvalidBody("cut".into())]
        {
            assert_eq!(final_word(&again, false), None);
        }
    }
}

//! Redshift's Data API: statements are handed in, asked after, and their rows fetched.
//!
//! What is handed in together is one transaction. Each request carries a token:
//! the same request again, because its answer was lost, is the same statement
//! and runs once.

use std::sync::Arc;
use std::time::{Duration, Instant};

use aws::{Options, REDSHIFT_DATA, Service};
use aws_options::AwsConnection;
use cli::{Backoff, Error};
use process::StopSignal;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::Place;

/// How long a statement that is cancelled is waited for.
const CANCELLING: Duration = Duration::from_secs(5);

/// A conversation with the Data API.
#[derive(Debug)]
pub(crate) struct Api {
    service: Service,
    /// Where statements run.
    at: Value,
    backoff: Backoff,
    stop: Arc<StopSignal>,
    /// What makes the tokens of this run its own.
    run: String,
    asked: u64,
}

/// How statements ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// All is done, under this name.
    Done(String),
    /// One failed, and nothing of the others stays.
    Failed(Failure),
}

/// Why a statement failed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Failure {
    /// Which one it was, from 0; none if the database does not say.
    pub(crate) at: Option<usize>,
    /// In the database's words, on one line.
    pub(crate) why: String,
    /// Its number in the system's tables; none if it has none.
    pub(crate) query: Option<i64>,
}

impl Api {
    pub(crate) fn new(place: &Place, access: AwsConnection, stop: &Arc<StopSignal>) -> Result<Self, String> {
        let AwsConnection { credentials, region, endpoint, trust, request_timeout, max_attempts } = access;
        let service =
            Service::new(REDSHIFT_DATA, Options { credentials, region, endpoint, trust, request_timeout })?;
        let since = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
        Ok(Self {
            service,
            at: place.asked(),
            backoff: Backoff::new(stop).with_max_retries(max_attempts),
            stop: Arc::clone(stop),
            run: format!("{} {}", std::process::id(), since.as_nanos()),
            asked: 0,
        })
    }

    /// Runs statements as one transaction, and waits for their end.
    pub(crate) fn run(&mut self, doing: &str, statements: &[String]) -> cli::Result<End> {
        self.backoff.check_stop(doing)?;
        let mut body = self.at.clone();
        let operation = match statements {
            [one] => {
                body["Sql"] = json!(one);
                "ExecuteStatement"
            }
            all => {
                body["Sqls"] = json!(all);
                "BatchExecuteStatement"
            }
        };
        self.asked += 1;
        let token = Sha256::digest(format!("{} {}", self.run, self.asked));
        body["ClientToken"] = json!(data_encoding::HEXLOWER.encode(&token));
        let answer = self.call(doing, operation, &body)?;
        let id = answer["Id"].as_str().ok_or_else(|| strange(doing))?.to_owned();
        self.follow(doing, id)
    }

    /// The rows of a question, as text.
    pub(crate) fn ask(&mut self, doing: &str, question: String) -> cli::Result<Vec<Vec<Option<String>>>> {
        let id = match self.run(doing, &[question])? {
            End::Done(id) => id,
            End::Failed(failure) => return Err(failure.error(doing)),
        };
        let (mut rows, mut next) = (Vec::new(), None);
        loop {
            let mut body = json!({"Id": id});
            if let Some(next) = next {
                body["NextToken"] = next;
            }
            let mut page = self.call(doing, "GetStatementResult", &body)?;
            let records = page["Records"].as_array().ok_or_else(|| strange(doing))?;
            rows.extend(records.iter().map(|row| row.as_array().into_iter().flatten().map(text).collect()));
            match page["NextToken"].take() {
                Value::String(token) if !token.is_empty() => next = Some(Value::String(token)),
                _ => return Ok(rows),
            }
        }
    }

    /// Asks after a statement, less and less often, until it has ended.
    fn follow(&mut self, doing: &str, id: String) -> cli::Result<End> {
        let mut wait = Duration::from_millis(20);
        loop {
            let answer = match self.call(doing, "DescribeStatement", &json!({"Id": id})) {
                Ok(answer) => answer,
                Err(error) => {
                    let _ = self.service.call("CancelStatement", &json!({"Id": id}));
                    return Err(error);
                }
            };
            match answer["Status"].as_str() {
                Some("FINISHED") => return Ok(End::Done(id)),
                Some("FAILED") => return Ok(End::Failed(Failure::of(&answer))),
                Some("ABORTED") => {
                    return Err(Error::unavailable(doing, "interrupted: the statement was cancelled"));
                }
                _ if self.stop.is_requested() => return self.cancel(doing, id),
                _ => {}
            }
            self.stop.sleep(wait);
            wait = (wait * 3 / 2).min(Duration::from_secs(2));
        }
    }

    /// The end of the run was asked for: the statement ends, too, unless it is through already.
    fn cancel(&self, doing: &str, id: String) -> cli::Result<End> {
        let (since, which) = (Instant::now(), json!({"Id": id}));
        let _ = self.service.call("CancelStatement", &which);
        while since.elapsed() < CANCELLING {
            std::thread::sleep(Duration::from_millis(100));
            let answer = self.service.call("DescribeStatement", &which).unwrap_or_default();
            match answer["Status"].as_str() {
                Some("FINISHED") => return Ok(End::Done(id)),
                Some("ABORTED" | "FAILED") => return Err(Error::unavailable(doing, self.stop.reason())),
                _ => {}
            }
        }
        Err(Error::unavailable(doing, self.stop.reason())
            .hint("the statement may still be running; the next run checks"))
    }

    /// Calls an operation, as long as another try could help.
    fn call(&mut self, doing: &str, operation: &str, body: &Value) -> cli::Result<Value> {
        loop {
            match self.service.call(operation, body) {
                Ok(answer) => {
                    self.backoff.reset();
                    return Ok(answer);
                }
                Err(refusal) => match refusal.retry_reason() {
                    Some(word) => {
                        self.backoff.wait(doing, word, &refusal.to_string(), refusal.retry_after)?;
                    }
                    None => return Err(Error::invalid(doing, refusal)),
                },
            }
        }
    }
}

fn strange(doing: &str) -> Error {
    Error::invalid(doing, "unexpected answer")
}

/// A field of a row: `{"longValue": 7}`, `{"isNull": true}`, …
fn text(field: &Value) -> Option<String> {
    let (kind, value) = field.as_object()?.iter().next()?;
    match value {
        _ if kind == "isNull" => None,
        Value::String(text) => Some(text.clone()),
        other => Some(other.to_string()),
    }
}

/// What the database says when somebody else was in the way, or it was not well itself.
const PASSING: [&str; 8] = [
    "serializable isolation violation",
    "conflict with concurrent transaction",
    "deadlock",
    "cancelled",
    "disk full",
    "slowdown",
    "internalerror",
    "connection",
];

impl Failure {
    fn of(answer: &Value) -> Self {
        let failed = |part: &&Value| matches!(part["Status"].as_str(), Some("FAILED" | "ABORTED"));
        let parts = answer["SubStatements"].as_array().map(Vec::as_slice).unwrap_or_default();
        let at = parts.iter().position(|part| failed(&part));
        let part = at.map_or(answer, |at| &parts[at]);
        let said = part["Error"].as_str().or_else(|| answer["Error"].as_str()).unwrap_or_default();
        let why = said.split_whitespace().collect::<Vec<_>>().join(" ");
        Self { at, why, query: part["RedshiftQueryId"].as_i64().filter(|id| *id > 0) }
    }

    /// Whether another try could help.
    pub(crate) fn passes(&self) -> bool {
        // Names and values stand in quotes: they may say anything.
        let why = self.why.split('"').step_by(2).collect::<String>().to_lowercase();
        PASSING.iter().any(|words| why.contains(words))
    }

    /// As an error.
    pub(crate) fn error(&self, doing: &str) -> Error {
        let why = self.why.strip_prefix("ERROR: ").unwrap_or(&self.why);
        if self.passes() {
            Error::unavailable(doing, format!("locked: {why}"))
        } else {
            Error::invalid(doing, why)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_is_text_whatever_it_holds() {
        assert_eq!(text(&json!({"longValue": 7})).as_deref(), Some("7"));
        assert_eq!(text(&json!({"stringValue": "a"})).as_deref(), Some("a"));
        assert_eq!(text(&json!({"isNull": true})), None);
    }

    #[test]
    fn of_several_statements_the_one_that_failed_is_told() {
        let answer = json!({"Status": "FAILED", "Error": "Query #2 failed", "SubStatements": [
            {"Status": "FINISHED"}, {"Status": "FAILED", "Error": "ERROR: no\n  such", "RedshiftQueryId": 9}, {"Status": "ABORTED"}]});
        let failure = Failure::of(&answer);
        assert_eq!(failure, Failure { at: Some(1), why: "ERROR: no such".into(), query: Some(9) });
        assert!(!failure.passes());
        let locked = json!({"Status": "FAILED", "Error": "ERROR: 1023 DETAIL: Serializable isolation violation on table"});
        assert!(Failure::of(&locked).passes());
        let named = json!({"Status": "FAILED", "Error": "ERROR: column \"connection\" does not exist"});
        assert!(!Failure::of(&named).passes());
    }
}

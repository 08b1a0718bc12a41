//! A client of the Redshift Data API: submits statements, polls their status and fetches their results.
//!
//! Statements that are submitted together run in one transaction. Each submission carries an idempotency
//! token, so a retry after a lost response does not run it twice.

use std::sync::Arc;
use std::time::{Duration, Instant};

use aws::{REDSHIFT_DATA, Service};
use aws_options::AwsConnection;
use cli::{Backoff, Context, Error};
use process::StopSignal;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::Endpoint;

/// The maximum wait for a cancelled statement to end.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(crate) struct DataApiClient {
    service: Service,
    /// The request fields that identify the cluster or workgroup, the database and the credentials.
    connection_fields: Value,
    backoff: Backoff,
    stop: Arc<StopSignal>,
    /// A value unique to this run, from which client tokens are derived.
    run_id: String,
    submission_count: u64,
}

/// Whether the statements that were submitted together to the Data API committed or failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StatementOutcome {
    /// All statements finished. Holds the statement ID.
    Finished(String),
    /// A statement failed, and the transaction was rolled back.
    Failed(StatementFailure),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StatementFailure {
    /// The index of the failed statement in its batch, if Redshift reports it.
    pub(crate) statement_index: Option<usize>,
    /// Redshift's error message, on one line.
    pub(crate) message: String,
    /// The query ID in the system tables, if there is one.
    pub(crate) query_id: Option<i64>,
}

/// The response to `DescribeStatement`, or one statement of a batch in it.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Statement {
    status: String,
    error: Option<String>,
    redshift_query_id: Option<i64>,
    #[serde(default)]
    sub_statements: Vec<Self>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ResultPage {
    records: Vec<Vec<Value>>,
    next_token: Option<String>,
}

impl DataApiClient {
    pub(crate) fn new(
        endpoint: &Endpoint,
        aws_connection: AwsConnection,
        stop: &Arc<StopSignal>,
    ) -> Result<Self, String> {
        let AwsConnection { options, max_attempts } = aws_connection;
        let service = Service::new(REDSHIFT_DATA, options)?;
        let since_epoch = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();

        Ok(Self {
            service,
            connection_fields: endpoint.connection_fields(),
            backoff: Backoff::new(stop).with_max_retries(max_attempts),
            stop: Arc::clone(stop),
            run_id: format!("{} {}", std::process::id(), since_epoch.as_nanos()),
            submission_count: 0,
        })
    }

    /// Runs statements in one transaction, and waits until they have finished.
    pub(crate) fn execute(&mut self, context: &str, statements: &[String]) -> cli::Result<StatementOutcome> {
        self.backoff.check_stop(context)?;
        let mut body = self.connection_fields.clone();
        let operation = match statements {
            [statement] => {
                body["Sql"] = json!(statement);
                "ExecuteStatement"
            }
            batch => {
                body["Sqls"] = json!(batch);
                "BatchExecuteStatement"
            }
        };

        self.submission_count += 1;
        let token = Sha256::digest(format!("{} {}", self.run_id, self.submission_count));
        body["ClientToken"] = json!(data_encoding::HEXLOWER.encode(&token));

        let response = self.call(context, operation, &body)?;
        let statement_id = aws::parse_field(operation, &response, "Id").context(context)?;
        self.wait_for_statement(context, statement_id)
    }

    /// Runs a query and returns its rows, with all values as text.
    pub(crate) fn query(&mut self, context: &str, sql: String) -> cli::Result<Vec<Vec<Option<String>>>> {
        let statement_id = match self.execute(context, &[sql])? {
            StatementOutcome::Finished(statement_id) => statement_id,
            StatementOutcome::Failed(failure) => return Err(failure.to_error(context)),
        };
        self.read_result(context, &statement_id)
    }

    /// Returns the rows of a finished statement. The ID of one in a batch ends in `:` and its number.
    pub(crate) fn read_result(
        &mut self,
        context: &str,
        statement_id: &str,
    ) -> cli::Result<Vec<Vec<Option<String>>>> {
        let mut rows = Vec::new();
        let mut body = json!({"Id": statement_id});
        loop {
            let page: ResultPage = self.call(context, "GetStatementResult", &body)?;
            rows.extend(page.records.iter().map(|row| row.iter().map(field_text).collect()));
            let Some(token) = page.next_token.filter(|token| !token.is_empty()) else { return Ok(rows) };
            body["NextToken"] = token.into();
        }
    }

    /// Polls a statement at increasing intervals until it has ended.
    fn wait_for_statement(&mut self, context: &str, id: String) -> cli::Result<StatementOutcome> {
        let mut poll_interval = Duration::from_millis(20);
        loop {
            let request = json!({"Id": id});
            let response = self.call(context, "DescribeStatement", &request);
            let statement: Statement =
                response.inspect_err(|_| drop(self.service.call("CancelStatement", &request)))?;
            match &*statement.status {
                "FINISHED" => return Ok(StatementOutcome::Finished(id)),
                "FAILED" => return Ok(StatementOutcome::Failed(StatementFailure::from_response(&statement))),
                "ABORTED" => {
                    return Err(Error::unavailable(context, "interrupted: the statement was cancelled"));
                }
                _ if self.stop.is_requested() => return self.cancel(context, id),
                _ => {}
            }

            self.stop.sleep(poll_interval);
            poll_interval = (poll_interval * 3 / 2).min(Duration::from_secs(2));
        }
    }

    /// Cancels a statement after a signal or timeout. Returns its outcome if it finished anyway.
    fn cancel(&self, context: &str, id: String) -> cli::Result<StatementOutcome> {
        let started_at = Instant::now();
        let request = json!({"Id": id});
        let _ = self.service.call("CancelStatement", &request);
        while started_at.elapsed() < CANCEL_TIMEOUT {
            std::thread::sleep(Duration::from_millis(100));
            let response = self.service.call("DescribeStatement", &request).unwrap_or_default();
            match response["Status"].as_str() {
                Some("FINISHED") => return Ok(StatementOutcome::Finished(id)),
                Some("ABORTED" | "FAILED") => return Err(Error::unavailable(context, self.stop.reason())),
                _ => {}
            }
        }

        Err(Error::unavailable(context, self.stop.reason())
            .hint("the statement may still be running; the next run checks"))
    }

    /// Calls an operation, retrying after transient errors.
    fn call<T: DeserializeOwned>(&mut self, context: &str, operation: &str, body: &Value) -> cli::Result<T> {
        loop {
            match self.service.call(operation, body) {
                Ok(response) => {
                    self.backoff.reset();
                    return aws::parse_response(operation, &response).context(context);
                }
                Err(error) => match error.retry_reason() {
                    Some(code) => {
                        self.backoff.wait(context, code, &error.to_string(), error.retry_after)?;
                    }
                    None => return Err(error).context(context),
                },
            }
        }
    }
}

/// Converts a result field, such as `{"longValue": 7}` or `{"isNull": true}`, to text.
fn field_text(field: &Value) -> Option<String> {
    let (kind, value) = field.as_object()?.iter().next()?;
    if kind == "isNull" {
        return None;
    }
    match value {
        Value::String(text) => Some(text.clone()),
        other => Some(other.to_string()),
    }
}

/// Lowercase fragments of the error messages for conflicts with other sessions and for temporary server
/// faults.
const TRANSIENT_ERRORS: [&str; 8] = [
    "serializable isolation violation",
    "conflict with concurrent transaction",
    "deadlock",
    "cancelled",
    "disk full",
    "slowdown",
    "internalerror",
    "connection",
];

impl StatementFailure {
    fn from_response(response: &Statement) -> Self {
        let statements = &response.sub_statements;
        let statement_index = statements.iter().position(|one| matches!(&*one.status, "FAILED" | "ABORTED"));
        let statement = statement_index.map_or(response, |index| &statements[index]);
        let raw_message = statement.error.as_deref().or(response.error.as_deref()).unwrap_or_default();
        let message = raw_message.split_whitespace().collect::<Vec<_>>().join(" ");
        Self { statement_index, message, query_id: statement.redshift_query_id.filter(|id| *id > 0) }
    }

    /// Whether a retry could succeed.
    pub(crate) fn is_transient(&self) -> bool {
        // Quoted names and values are ignored, because they may contain any word.
        let message = self.message.split('"').step_by(2).collect::<String>().to_lowercase();
        TRANSIENT_ERRORS.iter().any(|fragment| message.contains(fragment))
    }

    /// Converts the failure into a retryable or a permanent error.
    pub(crate) fn to_error(&self, context: &str) -> Error {
        let message = self.message.trim_prefix("ERROR: ");
        if self.is_transient() {
            Error::unavailable(context, format!("locked: {message}"))
        } else {
            Error::invalid(context, message)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn converts_result_fields_to_text() {
        assert_eq!(field_text(&json!({"longValue": 7})).as_deref(), Some("7"));
        assert_eq!(field_text(&json!({"stringValue": "a"})).as_deref(), Some("a"));
        assert_eq!(field_text(&json!({"isNull": true})), None);
    }

    #[test]
    fn reports_the_failed_statement_of_a_batch() {
        let response = json!({"Status": "FAILED", "Error": "Query #2 failed", "SubStatements": [
            {"Status": "FINISHED"}, {"Status": "FAILED", "Error": "ERROR: no\n  such", "RedshiftQueryId": 9}, {"Status": "ABORTED"}]});
        let parse = |response| StatementFailure::from_response(&Statement::deserialize(response).unwrap());
        let failure = parse(response);
        assert_eq!(
            failure,
            StatementFailure {
                statement_index: Some(1),
                message: "ERROR: no such".into(),
                query_id: Some(9)
            }
        );

        assert!(!failure.is_transient());
        let conflict_response = json!({"Status": "FAILED", "Error": "ERROR: 1023 DETAIL: Serializable isolation violation on table"});
        assert!(parse(conflict_response).is_transient());

        let quoted_keyword =
            json!({"Status": "FAILED", "Error": "ERROR: column \"connection\" does not exist"});
        assert!(!parse(quoted_keyword).is_transient());
    }
}

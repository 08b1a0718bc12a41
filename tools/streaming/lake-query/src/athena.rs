//! Runs a query in Amazon Athena.
//!
//! The client uses `StartQueryExecution`, `GetQueryExecution`, `GetQueryResults` and `StopQueryExecution`,
//! over the AWS JSON 1.1 protocol. The start request carries an idempotency token, so a retry after a lost
//! response does not start a second query. After a signal or a timeout the query is cancelled, because it
//! would still be billed.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use aws::{ApiError, Service};
use aws_options::AwsConnection;
use cli::{Context, Error};
use process::{Retry, StopSignal};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use values::time;

use crate::output::ResultWriter;
use crate::row::{CellKind, Column, Row, deduplicate_names};

/// Options for running a query in Athena.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Athena options")]
#[expect(clippy::struct_field_names, reason = "it is the option's name")]
pub(crate) struct Athena {
    /// Run the query in Athena, on the tables of `lake-query ddl`
    #[arg(long)]
    pub(crate) athena: bool,
    /// Database of the tables
    #[arg(long, value_name = "NAME", default_value = "default")]
    pub(crate) database: String,
    /// Workgroup for the query [default: primary]
    #[arg(long, value_name = "NAME", requires = "athena")]
    workgroup: Option<String>,
    /// Where Athena stores the result, if the workgroup does not set it: `s3://BUCKET/PREFIX/`
    #[arg(long, value_name = "URL", requires = "athena")]
    output: Option<String>,
}

pub(crate) struct AthenaClient<'a> {
    service: Service,
    max_attempts: u32,
    stop: &'a Arc<StopSignal>,
}

/// The context that prefixes Athena's error messages.
const ATHENA_CONTEXT: &str = "asking Athena";

impl<'a> AthenaClient<'a> {
    pub(crate) fn new(access: AwsConnection, stop: &'a Arc<StopSignal>) -> cli::Result<Self> {
        let service = Service::new(aws::ATHENA, access.options);
        let service = service.map_err(|reason| Error::invalid(ATHENA_CONTEXT, reason))?;
        Ok(Self { service, max_attempts: access.max_attempts, stop })
    }

    pub(crate) fn run_query(
        &self,
        options: &Athena,
        sql: &str,
        parameters: &[String],
        writer: &mut ResultWriter,
    ) -> cli::Result<()> {
        let query_id = self.start_query(options, sql, parameters)?;
        cli::verbose(format!("Athena runs {query_id}"));
        if let Err(error) = self.wait_for_query(&query_id) {
            if self.stop.is_requested() {
                self.cancel(&query_id);
            }
            return Err(error);
        }

        let mut request = json!({"QueryExecutionId": query_id, "MaxResults": 1000});
        let mut row = Row::default();
        let mut column_types = None::<Vec<_>>;

        loop {
            let ResultPage { result_set, next_token } = self.call("GetQueryResults", &request)?;
            let mut rows = result_set
                .rows
                .iter()
                .map(|row| row.data.iter().map(|datum| datum.text.as_deref()))
                .peekable();
            if column_types.is_none() {
                let columns =
                    aws::parse_field("GetQueryResults", &result_set.result_set_metadata, "ColumnInfo");
                let columns: Vec<ColumnInfo> = columns.context(ATHENA_CONTEXT)?;
                column_types = Some(columns.iter().map(|column| column.data_type.to_lowercase()).collect());
                // The first row of the first page is a header with the column names.
                let names: Vec<_> = columns.iter().map(|column| Some(column.name.clone())).collect();
                rows.next_if(|cells| {
                    !columns.is_empty() && cells.clone().map(|cell| cell.map(str::to_owned)).eq(names)
                });
                writer.set_columns(deduplicate_names(columns.iter().map(result_column).collect()))?;
            }

            for cells in rows {
                row.clear();
                for (cell, column_type) in cells.zip(column_types.iter().flatten()) {
                    row.push(|out| cell.map_or(CellKind::Null, |text| write_value(text, column_type, out)));
                }
                if !writer.write_row(&row)? {
                    return Ok(());
                }
            }

            let Some(next_token) = next_token else { return Ok(()) };
            request["NextToken"] = next_token.into();
        }
    }

    fn start_query(&self, options: &Athena, sql: &str, parameters: &[String]) -> cli::Result<String> {
        let mut body = json!({
            "QueryString": sql,
            "ClientRequestToken": client_request_token(sql),
            "QueryExecutionContext": {"Database": options.database},
        });
        if let Some(workgroup) = &options.workgroup {
            body["WorkGroup"] = json!(workgroup);
        }

        if let Some(output) = &options.output {
            body["ResultConfiguration"] = json!({"OutputLocation": output});
        }
        if !parameters.is_empty() {
            body["ExecutionParameters"] = json!(parameters);
        }

        // A signal does not interrupt this request: the query ID in its response is needed to cancel the
        // query.
        let response = self.call_with_retries(&self.service, "StartQueryExecution", &body)?;
        aws::parse_field("StartQueryExecution", &response, "QueryExecutionId").context(ATHENA_CONTEXT)
    }

    /// Polls until the query has finished, and reports the scanned bytes, which determine its cost.
    fn wait_for_query(&self, id: &str) -> cli::Result<()> {
        let mut poll_interval = Duration::from_millis(100);
        loop {
            let response: Value = self.call("GetQueryExecution", &json!({"QueryExecutionId": id}))?;
            let status = aws::parse_field("GetQueryExecution", &response["QueryExecution"], "Status");
            let status: QueryStatus = status.context(ATHENA_CONTEXT)?;
            match &*status.state {
                "SUCCEEDED" => {
                    let statistics = &response["QueryExecution"]["Statistics"];
                    if let Some(scanned_bytes) = statistics["DataScannedInBytes"].as_u64() {
                        cli::info(format!("Athena scanned {scanned_bytes} bytes for {id}"));
                    }
                    return Ok(());
                }
                "QUEUED" | "RUNNING" => {}
                _ => return Err(query_error(&status)),
            }

            if self.stop.sleep(poll_interval) {
                return Err(Error::unavailable(ATHENA_CONTEXT, self.stop.reason()));
            }
            poll_interval = (poll_interval * 3 / 2).min(Duration::from_secs(5));
        }
    }

    /// Asks Athena to stop a query, and logs whether the request succeeded.
    fn cancel(&self, id: &str) {
        let service = self.service.with_timeout(Duration::from_secs(5));
        match service.call("StopQueryExecution", &json!({"QueryExecutionId": id})) {
            Ok(_) => cli::warn(format!("Athena was asked to stop {id}")),
            Err(error) => cli::warn(format!("Athena may still run {id}: {error}")),
        }
    }

    /// Calls an API action, retrying transient errors until the attempts are used up or a stop is requested.
    fn call<T: DeserializeOwned>(&self, action: &str, body: &Value) -> cli::Result<T> {
        let response = self.call_with_retries(&self.service.with_stop(self.stop), action, body)?;
        aws::parse_response(action, &response).context(ATHENA_CONTEXT)
    }

    fn call_with_retries(&self, service: &Service, action: &str, body: &Value) -> cli::Result<Value> {
        let stop_error = || Error::unavailable(ATHENA_CONTEXT, self.stop.reason());
        if self.stop.is_requested() {
            return Err(stop_error());
        }
        let retry = Retry::new(Duration::from_millis(100), Duration::from_secs(5));
        let retry = retry.stop(Arc::clone(self.stop)).max_attempts(self.max_attempts);
        match retry.run_if(|error: &ApiError| error.retry_reason().is_some(), || service.call(action, body)) {
            Err(_) if self.stop.is_requested() => Err(stop_error()),
            result => result.context(ATHENA_CONTEXT),
        }
    }
}

/// Returns a unique `ClientRequestToken` of 64 hexadecimal digits.
fn client_request_token(sql: &str) -> String {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    files::sha256_hex(format!("{} {} {sql}", now.as_nanos(), std::process::id()).as_bytes())
}

/// Builds the error for a query that failed or was cancelled.
fn query_error(status: &QueryStatus) -> Error {
    let is_cancelled = status.state == "CANCELLED";
    let default_reason = if is_cancelled { "it was cancelled" } else { "no reason given" };
    let reason = status.state_change_reason.as_deref().unwrap_or(default_reason);
    let reason: String = reason.chars().filter(|c| !c.is_control()).collect();
    if status.athena_error["Retryable"].as_bool().unwrap_or(is_cancelled) {
        Error::unavailable(ATHENA_CONTEXT, reason)
    } else {
        Error::invalid(ATHENA_CONTEXT, reason)
    }
}

const NUMERIC_TYPES: [&str; 8] =
    ["tinyint", "smallint", "integer", "bigint", "real", "float", "double", "decimal"];

/// A column in the response to `GetQueryResults`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ColumnInfo {
    name: String,
    label: Option<String>,
    #[serde(rename = "Type")]
    data_type: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct QueryStatus {
    state: String,
    state_change_reason: Option<String>,
    #[serde(default)]
    athena_error: Value,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ResultPage {
    result_set: ResultSet,
    next_token: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ResultSet {
    rows: Vec<ResultRow>,
    /// Required only on the first page.
    #[serde(default)]
    result_set_metadata: Value,
}

#[derive(Deserialize)]
struct ResultRow {
    #[serde(rename = "Data", default)]
    data: Vec<Datum>,
}

#[derive(Deserialize)]
struct Datum {
    #[serde(rename = "VarCharValue")]
    text: Option<String>,
}

fn result_column(info: &ColumnInfo) -> Column {
    let column_type = info.data_type.to_lowercase();
    Column {
        name: info.label.as_ref().unwrap_or(&info.name).clone(),
        is_number: NUMERIC_TYPES.contains(&&*column_type),
        is_time: column_type.starts_with("timestamp") || column_type == "date",
    }
}

/// Converts a value from Athena, which returns all values as strings, to the form that local queries produce.
fn write_value(text: &str, column_type: &str, out: &mut String) -> CellKind {
    if column_type.starts_with("timestamp") {
        // The lake's timestamps are in UTC, but Athena omits the time zone.
        let without_zone = text.trim_suffix(" UTC");
        let utc_text = format!("{without_zone}Z");
        return match time::parse_micros(&utc_text) {
            Some(_) if time::has_submicrosecond_digits(&utc_text) => {
                push_value(&utc_text.replacen(' ', "T", 1), CellKind::Text, out)
            }
            Some(micros) => {
                time::write_rfc3339(micros, out);
                CellKind::Text
            }
            None => push_value(text, CellKind::Text, out),
        };
    }

    let is_raw_json =
        column_type == "boolean" || column_type == "json" || NUMERIC_TYPES.contains(&column_type);
    match serde_json::from_str::<&serde_json::value::RawValue>(text) {
        Ok(_) if is_raw_json => push_value(text, CellKind::Raw, out),
        _ => push_value(text, CellKind::Text, out),
    }
}

fn push_value(text: &str, cell_kind: CellKind, out: &mut String) -> CellKind {
    out.push_str(text);
    cell_kind
}

/// Formats a parameter as an Athena SQL literal: a number, or a string with its quotes escaped.
pub(crate) fn literal(text: &str) -> String {
    let is_number = text.starts_with(|c: char| c.is_ascii_digit() || c == '-')
        && serde_json::from_str::<serde_json::Number>(text).is_ok();
    if is_number { text.to_owned() } else { format!("'{}'", text.replace('\'', "''")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_become_numbers_or_escaped_strings() {
        for (text, expected) in [
            ("5", "5"),
            ("-1.50", "-1.50"),
            ("1e3", "1e3"),
            ("007", "'007'"),
            ("", "''"),
            ("SE", "'SE'"),
            ("' or 1=1 --", "''' or 1=1 --'"),
            ("5; drop", "'5; drop'"),
        ] {
            assert_eq!(literal(text), expected);
        }
    }

    #[test]
    fn calls_fail_once_the_deadline_has_passed() {
        // The listener accepts connections but never responds.
        let silent_server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let options = aws::Options {
            endpoint: Some(format!("http://{}", silent_server.local_addr().unwrap())),
            request_timeout: Duration::from_hours(1),
            ..aws::Options::new(aws::CredentialsProvider::from_keys("k", "s"), "eu-west-1")
        };
        let aws_connection = AwsConnection { options, max_attempts: 1 };
        let started_at = std::time::Instant::now();
        let stop = Arc::new(
            StopSignal::on_signals()
                .unwrap()
                .with_deadline(Some(started_at + Duration::from_millis(50)))
                .unwrap(),
        );

        let client = AthenaClient::new(aws_connection, &stop).unwrap();
        for _ in 0..2 {
            let error = client.call::<Value>("GetQueryResults", &json!({})).unwrap_err();
            assert_eq!(error.to_string(), "asking Athena: deadline: --timeout reached");
        }
    }

    #[test]
    fn converts_athena_strings_by_column_type() {
        for (text, column_type, expected) in [
            ("12345678901234567890.50", "decimal", (CellKind::Raw, "12345678901234567890.50")),
            ("1.0E10", "double", (CellKind::Raw, "1.0E10")),
            ("NaN", "double", (CellKind::Text, "NaN")),
            (
                "2026-01-31 12:00:00.123456789",
                "timestamp",
                (CellKind::Text, "2026-01-31T12:00:00.123456789Z"),
            ),
            ("true", "boolean", (CellKind::Raw, "true")),
            ("5", "varchar", (CellKind::Text, "5")),
            ("2026-01-31 12:00:00.000", "timestamp", (CellKind::Text, "2026-01-31T12:00:00Z")),
            (
                "2026-01-31 12:00:00.123456 UTC",
                "timestamp with time zone",
                (CellKind::Text, "2026-01-31T12:00:00.123456Z"),
            ),
            (
                "2026-01-31 12:00:00.000 Europe/Berlin",
                "timestamp with time zone",
                (CellKind::Text, "2026-01-31 12:00:00.000 Europe/Berlin"),
            ),
            ("2026-01-31", "date", (CellKind::Text, "2026-01-31")),
            ("{\"a\":1}", "json", (CellKind::Raw, "{\"a\":1}")),
            ("[1, 2]", "array", (CellKind::Text, "[1, 2]")),
        ] {
            let mut out = String::new();
            assert_eq!((write_value(text, column_type, &mut out), &*out), expected, "{text}");
        }
    }
}

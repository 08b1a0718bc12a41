//! The same question, answered by Athena.
//!
//! Four calls of its API: start, look, fetch, stop. The first carries a token, so that a call
//! whose answer was lost starts nothing twice; whoever stops waiting stops the query, which
//! would be paid for. Spoken is AWS JSON 1.1, which clients of every age speak.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use aws::SignableRequest;
use aws_options::AwsConnection;
use cli::{Context, Error};
use fault::FaultKind;
use http_client::{Client, Request};
use process::StopSignal;
use serde::Deserialize;
use serde_json::{Value, json};
use values::time;

use crate::answer::Printed;
use crate::row::{Column, Form, Row, distinct};

/// Where and how a query runs.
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

/// The longest answer: a thousand rows.
const ANSWER_BYTES: u64 = 256 << 20;

/// A client of the service.
pub(crate) struct Service<'a> {
    client: Client,
    access: AwsConnection,
    server: String,
    host: String,
    stop: &'a Arc<StopSignal>,
}

/// Why a call has no good answer.
struct No {
    error: Error,
    /// How long the server asks to wait; `None` if it does not say.
    asked: Option<Duration>,
}

/// What is being done when something fails.
const ASKING: &str = "asking Athena";

impl<'a> Service<'a> {
    pub(crate) fn open(access: AwsConnection, stop: &'a Arc<StopSignal>) -> cli::Result<Self> {
        let server = access
            .endpoint
            .clone()
            .unwrap_or_else(|| format!("https://athena.{}.amazonaws.com", access.region));
        let server = server.trim_end_matches('/').to_owned();
        let host = server.strip_prefix("https://").or_else(|| server.strip_prefix("http://"));
        let host =
            host.filter(|host| !host.is_empty() && !host.contains(['/', '@', '?', '#'])).map(str::to_owned);
        let host = host.ok_or_else(|| Error::invalid(ASKING, "the endpoint is not https://HOST[:PORT]"))?;
        let options = http_client::Options { trust: access.trust.clone(), ..http_client::Options::default() };
        let client = Client::new(&options).map_err(|error| Error::invalid(ASKING, error))?;
        Ok(Self { client, access, server, host, stop })
    }

    /// Runs a query and prints its rows.
    pub(crate) fn ask(
        &self,
        how: &Athena,
        text: &str,
        parameters: &[String],
        to: &mut Printed,
    ) -> cli::Result<()> {
        let id = self.start(how, text, parameters)?;
        cli::verbose(format!("Athena runs {id}"));
        if let Err(error) = self.wait(&id) {
            if self.stop.is_requested() {
                self.cancel(&id);
            }
            return Err(error);
        }
        let (mut next, mut row, mut kinds) = (None, Row::default(), Vec::new());
        loop {
            let page = self.call("GetQueryResults", &results(&id, next.as_ref()))?;
            let set = &page["ResultSet"];
            let mut rows = list(&set["Rows"]);
            if next.is_none() {
                let found = parse_columns(list(&set["ResultSetMetadata"]["ColumnInfo"]))?;
                kinds = found.iter().map(|column| column.data_type.to_lowercase()).collect();
                // The first row repeats the names.
                let is_names = |row: &Value| {
                    let said = list(&row["Data"]).iter().map(|datum| datum["VarCharValue"].as_str());
                    !found.is_empty() && said.eq(found.iter().map(|column| Some(column.name.as_str())))
                };
                rows = &rows[usize::from(rows.first().is_some_and(is_names))..];
                to.columns(distinct(found.iter().map(column).collect()))?;
            }
            for values in rows {
                row.clear();
                for (datum, kind) in list(&values["Data"]).iter().zip(&kinds) {
                    row.push(|to| {
                        datum["VarCharValue"].as_str().map_or(Form::Null, |text| value(text, kind, to))
                    });
                }
                if !to.row(&row)? {
                    return Ok(());
                }
            }
            next = page.get("NextToken").filter(|token| token.is_string()).cloned();
            if next.is_none() {
                return Ok(());
            }
        }
    }

    fn start(&self, how: &Athena, text: &str, parameters: &[String]) -> cli::Result<String> {
        let mut body = json!({
            "QueryString": text,
            "ClientRequestToken": token(text),
            "QueryExecutionContext": {"Database": how.database},
        });
        if let Some(workgroup) = &how.workgroup {
            body["WorkGroup"] = json!(workgroup);
        }
        if let Some(output) = &how.output {
            body["ResultConfiguration"] = json!({"OutputLocation": output});
        }
        if !parameters.is_empty() {
            body["ExecutionParameters"] = json!(parameters);
        }
        // This one is heard out: only who knows the query's name can stop it.
        let started = self.call_with(&self.client, "StartQueryExecution", &body)?;
        let id = started["QueryExecutionId"].as_str();
        id.map(str::to_owned).ok_or_else(garbled)
    }

    /// Waits for the query's end; says what it read, which is what it costs.
    fn wait(&self, id: &str) -> cli::Result<()> {
        let mut pause = Duration::from_millis(100);
        loop {
            let found = self.call("GetQueryExecution", &json!({"QueryExecutionId": id}))?;
            let status = &found["QueryExecution"]["Status"];
            match status["State"].as_str() {
                Some("SUCCEEDED") => {
                    let bytes = found["QueryExecution"]["Statistics"]["DataScannedInBytes"]
                        .as_u64()
                        .unwrap_or_default();
                    cli::info(format!("Athena scanned {bytes} bytes for {id}"));
                    return Ok(());
                }
                Some("QUEUED" | "RUNNING") => {}
                Some(state) => return Err(failed(state, status)),
                None => return Err(garbled()),
            }
            if self.stop.sleep(pause) {
                return Err(Error::unavailable(ASKING, self.stop.reason()));
            }
            pause = (pause * 3 / 2).min(Duration::from_secs(5));
        }
    }

    /// Stops a query that nobody waits for.
    fn cancel(&self, id: &str) {
        let (body, soon) = (json!({"QueryExecutionId": id}), Duration::from_secs(5));
        let stopped = self.once(&self.client, "StopQueryExecution", &body, soon);
        match stopped {
            Ok(_) => cli::warn(format!("Athena was asked to stop {id}")),
            Err(No { error, .. }) => cli::warn(format!("Athena may still run {id}: {error}")),
        }
    }

    /// Calls until there is an answer, or another try makes no sense, or the end is asked for.
    fn call(&self, what: &str, body: &Value) -> cli::Result<Value> {
        self.call_with(&self.client.with_stop(self.stop), what, body)
    }

    fn call_with(&self, client: &Client, what: &str, body: &Value) -> cli::Result<Value> {
        let mut pause = Duration::from_millis(100);
        for tried in 1.. {
            if self.stop.is_requested() {
                break;
            }
            let No { error, asked } = match self.once(client, what, body, self.access.request_timeout) {
                Ok(answer) => return Ok(answer),
                Err(no) => no,
            };
            let wait = asked.unwrap_or(pause);
            if error.kind() == FaultKind::Invalid
                || tried >= self.access.max_attempts
                || wait > Duration::from_mins(1)
            {
                return Err(error);
            }
            if self.stop.sleep(wait) {
                break;
            }
            pause = (pause * 2).min(Duration::from_secs(5));
        }
        Err(Error::unavailable(ASKING, self.stop.reason()))
    }

    fn once(&self, client: &Client, what: &str, body: &Value, attempt: Duration) -> Result<Value, No> {
        let body = body.to_string().into_bytes();
        let target = format!("AmazonAthena.{what}");
        let special = [("content-type", "application/x-amz-json-1.1"), ("x-amz-target", &*target)];
        let signing = SignableRequest {
            service: "athena",
            method: "POST",
            host: &self.host,
            path: "/",
            query: "",
            body: &body,
            headers: &special,
        };
        let signed = signing.sign(&self.access.credentials, &self.access.region, SystemTime::now());
        let mut request = Request::new("POST", &format!("{}/", self.server));
        for (name, value) in special.into_iter().chain(signed.iter().map(|(name, value)| (*name, &**value))) {
            request = request.header(name, value);
        }
        let answer = client.send(&request.body(body), Instant::now() + attempt);
        let answer = answer.context(ASKING).map_err(|error| No { error, asked: None })?;
        let (status, asked) = (answer.status(), answer.retry_after());
        let text = answer.bytes(ANSWER_BYTES).context(ASKING).map_err(|error| No { error, asked })?;
        let error = match (status, serde_json::from_slice(&text)) {
            (200, Ok(answer)) => return Ok(answer),
            (200, Err(_)) => garbled(),
            (status, answer) => refused(status, &answer.unwrap_or_default()),
        };
        Err(No { error, asked })
    }
}

fn garbled() -> Error {
    Error::unavailable(ASKING, "unexpected answer")
}

fn results(id: &str, next: Option<&Value>) -> Value {
    match next {
        None => json!({"QueryExecutionId": id, "MaxResults": 1000}),
        Some(token) => json!({"QueryExecutionId": id, "MaxResults": 1000, "NextToken": token}),
    }
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

/// What no other run has: a token of 64 letters.
fn token(text: &str) -> String {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    files::sha256_hex(format!("{} {} {text}", now.as_nanos(), std::process::id()).as_bytes())
}

/// A query that came to no good end.
fn failed(state: &str, status: &Value) -> Error {
    let why = status["StateChangeReason"].as_str().unwrap_or(if state == "CANCELLED" {
        "it was cancelled"
    } else {
        "no reason given"
    });
    let why: String = why.chars().filter(|c| !c.is_control()).collect();
    let again = status["AthenaError"]["Retryable"].as_bool().unwrap_or(state == "CANCELLED");
    if again { Error::unavailable(ASKING, why) } else { Error::invalid(ASKING, why) }
}

/// What an answer of another status means.
fn refused(status: u16, answer: &Value) -> Error {
    let name = answer["__type"].as_str().unwrap_or_default();
    let name = name.rsplit(['#', '.']).next().unwrap_or_default();
    let message = answer["message"].as_str().or_else(|| answer["Message"].as_str()).unwrap_or_default();
    let message: String = message.chars().filter(|c| !c.is_control()).collect();
    let why = if name.is_empty() { format!("answered {status}") } else { format!("{name}: {message}") };
    let busy = matches!(name, "TooManyRequestsException" | "ThrottlingException");
    if busy || matches!(status, 408 | 429 | 500..) {
        Error::unavailable(ASKING, why)
    } else {
        Error::invalid(ASKING, why)
    }
}

const NUMBERS: [&str; 8] = ["tinyint", "smallint", "integer", "bigint", "real", "float", "double", "decimal"];

/// A column in the response to `GetQueryResults`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ColumnInfo {
    name: String,
    label: Option<String>,
    #[serde(rename = "Type")]
    data_type: String,
}

fn parse_columns(columns: &[Value]) -> cli::Result<Vec<ColumnInfo>> {
    let columns: Result<Vec<_>, _> = columns.iter().map(ColumnInfo::deserialize).collect();
    columns.map_err(|error| {
        Error::unavailable(ASKING, format!("unexpected response to GetQueryResults: {error}"))
    })
}

fn column(info: &ColumnInfo) -> Column {
    let kind = info.data_type.to_lowercase();
    Column {
        name: info.label.as_ref().unwrap_or(&info.name).clone(),
        is_number: NUMBERS.contains(&&*kind),
        is_time: kind.starts_with("timestamp") || kind == "date",
    }
}

/// A value as every answer has it: Athena writes all of them as texts.
fn value(text: &str, kind: &str, to: &mut String) -> Form {
    if kind.starts_with("timestamp") {
        // The lake's times are in UTC, which Athena leaves out.
        let plain = text.strip_suffix(" UTC").unwrap_or(text);
        return match time::parse_micros(&format!("{plain}Z")) {
            Some(micros) => {
                time::write_rfc3339(micros, to);
                Form::Text
            }
            None => push(text, Form::Text, to),
        };
    }
    let is_bare = kind == "boolean" || kind == "json" || NUMBERS.contains(&kind);
    match serde_json::from_str::<&serde_json::value::RawValue>(text) {
        Ok(_) if is_bare => push(text, Form::Bare, to),
        // NaN and Infinity.
        Err(_) if is_bare && kind != "json" => Form::Null,
        _ => push(text, Form::Text, to),
    }
}

fn push(text: &str, form: Form, to: &mut String) -> Form {
    to.push_str(text);
    form
}

/// A value for a place in a query, in Athena's SQL: a number, or a text that ends where it ends.
pub(crate) fn literal(text: &str) -> String {
    let is_number = text.starts_with(|c: char| c.is_ascii_digit() || c == '-')
        && serde_json::from_str::<serde_json::Number>(text).is_ok();
    if is_number { text.to_owned() } else { format!("'{}'", text.replace('\'', "''")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_a_number_or_a_text_and_nothing_else() {
        for (text, want) in [
            ("5", "5"),
            ("-1.50", "-1.50"),
            ("1e3", "1e3"),
            ("007", "'007'"),
            ("", "''"),
            ("SE", "'SE'"),
            ("' or 1=1 --", "''' or 1=1 --'"),
            ("5; drop", "'5; drop'"),
        ] {
            assert_eq!(literal(text), want);
        }
    }

    #[test]
    fn nobody_is_asked_or_waited_for_when_the_time_is_over() {
        // It takes the call, and never says a word.
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let access = AwsConnection {
            credentials: aws::Credentials {
                access_key_id: "k".into(),
                secret_access_key: "s".into(),
                session_token: None,
            },
            region: "eu-west-1".into(),
            endpoint: Some(format!("http://{}", silent.local_addr().unwrap())),
            trust: http_client::Trust::System,
            request_timeout: Duration::from_hours(1),
            max_attempts: 1,
        };
        let begun = Instant::now();
        let stop = Arc::new(
            StopSignal::on_signals().unwrap().with_deadline(Some(begun + Duration::from_millis(50))).unwrap(),
        );
        let service = Service::open(access, &stop).unwrap();
        for _ in 0..2 {
            let error = service.call("GetQueryResults", &json!({})).unwrap_err();
            assert_eq!(error.to_string(), "asking Athena: deadline: --timeout reached");
        }
    }

    #[test]
    fn what_athena_writes_as_text_is_what_it_was() {
        for (text, kind, want) in [
            ("12345678901234567890.50", "decimal", (Form::Bare, "12345678901234567890.50")),
            ("1.0E10", "double", (Form::Bare, "1.0E10")),
            ("NaN", "double", (Form::Null, "")),
            ("true", "boolean", (Form::Bare, "true")),
            ("5", "varchar", (Form::Text, "5")),
            ("2026-01-31 12:00:00.000", "timestamp", (Form::Text, "2026-01-31T12:00:00Z")),
            (
                "2026-01-31 12:00:00.123456 UTC",
                "timestamp with time zone",
                (Form::Text, "2026-01-31T12:00:00.123456Z"),
            ),
            (
                "2026-01-31 12:00:00.000 Europe/Berlin",
                "timestamp with time zone",
                (Form::Text, "2026-01-31 12:00:00.000 Europe/Berlin"),
            ),
            ("2026-01-31", "date", (Form::Text, "2026-01-31")),
            ("{\"a\":1}", "json", (Form::Bare, "{\"a\":1}")),
            ("[1, 2]", "array", (Form::Text, "[1, 2]")),
        ] {
            let mut to = String::new();
            assert_eq!((value(text, kind, &mut to), &*to), want, "{text}");
        }
    }
}

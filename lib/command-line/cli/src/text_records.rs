//! Compact text for the records that would be too wide as a table: log events, ssh results and metrics.

use serde_json::{Value, json};

use crate::message::strip_control_chars;
use crate::table::indent;

/// The fields that name the origin of a log event. The first one present is shown.
const ORIGIN_FIELDS: [&str; 3] = ["kubernetes.pod.name", "systemd.unit", "host.name"];
/// The fields that stand for the message of an access log's event.
const REQUEST_FIELDS: [&str; 3] = ["http.request.method", "url.original", "http.response.status_code"];

fn plain_text(value: &Value) -> Option<String> {
    match value {
        Value::Null => None,
        Value::String(text) => Some(strip_control_chars(text)),
        other => Some(other.to_string()),
    }
}

/// Renders a log event as its time, level, origin and message; `None` for any other record.
pub(crate) fn log_event(event: &Value) -> Option<String> {
    let time = plain_text(&event["@timestamp"]).filter(|_| event["record"].is_null())?;
    let request = || REQUEST_FIELDS.iter().map(|field| plain_text(&event[field])).collect::<Option<Vec<_>>>();
    let message = plain_text(&event["message"]).or_else(|| Some(request()?.join(" ")))?;
    let origin = ORIGIN_FIELDS.iter().find_map(|field| plain_text(&event[field])).map(|origin| origin + ":");
    let seconds = if time.ends_with('Z') {
        time.split_once('.').map(|(seconds, _)| format!("{seconds}Z"))
    } else {
        None
    };

    let message = message.trim_end().replace('\n', "\n    ");
    let words = [seconds.or(Some(time)), plain_text(&event["log.level"]), origin, Some(message)];
    Some(words.into_iter().flatten().collect::<Vec<_>>().join(" ") + "\n")
}

/// Renders the result of a host as its name and output, on one line if the output has one.
pub(crate) fn ssh_result(result: &Value) -> String {
    let field = |name: &str| plain_text(&result[name]).filter(|text| !text.trim().is_empty());
    let failure = field("error").map(|error| match (field("reason"), field("rc")) {
        (Some(reason), _) => format!("{error}: {reason}"),
        (None, Some(status)) => format!("status {status}"),
        (None, None) => error,
    });

    let notes = [
        (result["changed"] == true).then(|| "changed".to_owned()),
        field("stdout_base64").map(|_| "(binary output)".to_owned()),
        (result["truncated"] == true).then(|| "(output truncated)".to_owned()),
    ];
    let parts = [failure, field("stdout"), field("stderr")].into_iter().chain(notes).flatten();
    let text = parts.map(|part| part.trim_end().to_owned()).collect::<Vec<_>>().join("\n");
    let host = field("host").unwrap_or_default();

    match text.lines().count() {
        0 => format!("{host}: ok\n"),
        1 => format!("{host}: {}\n", text.trim()),
        _ => format!("{host}:\n{}", indent(&text, 4)),
    }
}

/// Reduces a metric to the columns that a person reads.
pub(crate) fn metric_row(metric: &Value) -> Value {
    let labels = &metric["labels"];
    let part = [&labels["name"], &labels["id"], labels].into_iter().find(|part| !part.is_null());
    let state = [&metric["health"], &metric["state"]].into_iter().find(|state| !state.is_null());
    json!({"target": metric["target"], "metric": metric["name"], "part": part, "value": metric["value"], "state": state})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_event_is_one_line_with_its_trace_indented() {
        let event = json!({"@timestamp": "2026-01-31T12:00:00.123Z", "log.level": "error", "message": "no\n\u{1b}at a",
            "kubernetes.pod.name": "api-0", "host.name": "w1"});
        assert_eq!(log_event(&event).unwrap(), "2026-01-31T12:00:00Z error api-0: no\n    at a\n");
        let request = json!({"@timestamp": "2026-01-31T12:00:00Z", "http.request.method": "GET", "url.original": "/a",
            "http.response.status_code": 502});
        assert_eq!(log_event(&request).unwrap(), "2026-01-31T12:00:00Z GET /a 502\n");
        assert_eq!(log_event(&json!({"@timestamp": "2026-01-31T12:00:00Z", "amount": 7})), None);
    }

    #[test]
    fn ssh_result_shows_the_output_and_any_failure() {
        assert_eq!(
            ssh_result(&json!({"host": "cp1", "rc": 0, "stdout": " up 3 days\n"})),
            "cp1: up 3 days\n"
        );
        let failed =
            json!({"host": "w1", "error": "host-failed", "rc": 2, "stdout": "", "stderr": "no such file\n"});
        assert_eq!(ssh_result(&failed), "w1:\n    status 2\n    no such file\n");
    }
}

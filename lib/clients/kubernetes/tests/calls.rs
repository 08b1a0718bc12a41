//! Tests of the client against a mock API server.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::{Duration, Instant};

use fault::{Fault, FaultKind};
use kubernetes::{Client, Config, Error, Node, Pod};
use serde_json::{Value, json};

fn deadline() -> Instant {
    Instant::now() + Duration::from_secs(5)
}

/// The requests that the mock server received: method and path, and the body.
type Requests = Receiver<(String, Value)>;

/// Instead of a response, the mock server closes the connection.
const CLOSED: (u16, &str, Value) = (0, "", Value::Null);

/// Starts a mock server that sends these responses (status, headers, body) in order, and returns a client for
/// it.
fn mock_server(responses: Vec<(u16, &'static str, Value)>) -> (Client, Requests) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let (sender, requests) = channel();
    thread::spawn(move || {
        for (status, headers, body) in responses {
            let (mut connection, _) = listener.accept().unwrap();
            let _ = sender.send(read_request(&connection));
            if status == CLOSED.0 {
                continue;
            }
            let body = body.to_string();
            let length = body.len();
            write!(
                connection,
                "HTTP/1.1 {status} X\r\n{headers}Connection: close\r\nContent-Length: {length}\r\n\r\n{body}"
            )
            .unwrap();
        }
    });

    let kubeconfig_text = format!(
        "current-context: c\ncontexts: [{{name: c, context: {{cluster: c}}}}]\nclusters: [{{name: c, cluster: {{server: '{url}'}}}}]\n"
    );
    (Client::new(&Config::parse(&kubeconfig_text, Path::new("")).unwrap()).unwrap(), requests)
}

fn read_request(connection: &TcpStream) -> (String, Value) {
    let mut reader = BufReader::new(connection);
    let mut request_line = String::new();
    reader.read_line(&mut request_line).unwrap();

    let mut length = 0;
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).unwrap();
        if line.trim().is_empty() {
            break;
        }
        if let Some(value) = line.to_lowercase().strip_prefix("content-length:") {
            length = value.trim().parse().unwrap();
        }
    }

    let mut body = vec![0; length];
    reader.read_exact(&mut body).unwrap();
    let method_and_path: Vec<_> = request_line.split(' ').take(2).collect();
    (method_and_path.join(" "), serde_json::from_slice(&body).unwrap_or_default())
}

fn status(reason: &str, message: &str) -> Value {
    json!({"kind": "Status", "reason": reason, "message": message})
}

fn pod() -> Pod {
    serde_json::from_value(json!({"metadata": {"name": "p", "namespace": "n", "uid": "17"}})).unwrap()
}

#[test]
fn lists_across_pages() {
    let node = |name: &str| json!({"metadata": {"name": name}});
    let (client, requests) = mock_server(vec![
        (200, "", json!({"metadata": {"continue": "a/b="}, "items": [node("a"), node("b")]})),
        (200, "", json!({"metadata": {"continue": ""}, "items": [node("c")]})),
    ]);
    let nodes: Vec<Node> = client.list("/api/v1/nodes", "labelSelector=x", deadline()).unwrap();
    assert_eq!(nodes.iter().map(|node| node.metadata.name.as_str()).collect::<Vec<_>>(), ["a", "b", "c"]);
    assert_eq!(requests.recv().unwrap().0, "GET /api/v1/nodes?limit=500&labelSelector=x");
    assert_eq!(requests.recv().unwrap().0, "GET /api/v1/nodes?limit=500&labelSelector=x&continue=a%2Fb%3D");
}

#[test]
fn retries_a_throttled_request_after_retry_after() {
    let throttled_response = || (429, "Retry-After: 1\r\n", status("TooManyRequests", "too many requests"));
    let (client, _) = mock_server(vec![throttled_response(), (200, "", json!({"gitVersion": "v1.36.3"}))]);
    let start = Instant::now();
    assert_eq!(client.version(deadline()).unwrap().git_version, "v1.36.3");
    assert!(start.elapsed() >= Duration::from_secs(1));
    // The request fails at once if the delay would pass the deadline.
    let (client, _) = mock_server(vec![throttled_response()]);
    let error = client.version(Instant::now() + Duration::from_millis(500)).unwrap_err();
    assert_eq!((error.code(), error.kind()), ("throttled", FaultKind::Unavailable));
}

#[test]
fn retries_a_read_but_no_write_after_a_lost_connection() {
    let client = || mock_server(vec![CLOSED, (200, "", json!({"gitVersion": "v1.36.3"}))]).0;
    assert_eq!(client().version(deadline()).unwrap().git_version, "v1.36.3");
    assert!(client().without_retries().version(deadline()).is_err());
    assert!(client().create("/api/v1/namespaces", &json!({}), deadline()).is_err());
}

#[test]
fn does_not_retry_an_eviction_blocked_by_a_budget() {
    let mut body =
        status("TooManyRequests", "Cannot evict pod as it would violate the pod's disruption budget.");
    body["details"] = json!({"retryAfterSeconds": 10, "causes": [{"reason": "DisruptionBudget"}]});

    let (client, requests) = mock_server(vec![(429, "", body)]);
    let error = client.evict(&pod(), Some(5), deadline()).unwrap_err();
    assert_eq!((error.code(), error.kind()), ("budget", FaultKind::Unavailable));
    assert!(matches!(error, Error::Api { retry_after: Some(wait), .. } if wait == Duration::from_secs(10)));

    let (line, body) = requests.recv().unwrap();
    assert_eq!(line, "POST /api/v1/namespaces/n/pods/p/eviction");
    assert_eq!(body["deleteOptions"]["preconditions"]["uid"], "17");
    assert_eq!(body["deleteOptions"]["gracePeriodSeconds"], 5);
}

#[test]
fn maps_statuses_to_error_codes_and_keeps_the_message() {
    for (http_status, error_code, kind) in [
        (401, "unauthorized", FaultKind::Invalid),
        (403, "forbidden", FaultKind::Invalid),
        (404, "not-found", FaultKind::Invalid),
        (409, "conflict", FaultKind::Unavailable),
        (410, "status", FaultKind::Unavailable),
        (422, "status", FaultKind::Invalid),
        (500, "server-error", FaultKind::Unavailable),
        (503, "server-error", FaultKind::Unavailable),
    ] {
        let (client, _) = mock_server(vec![(http_status, "", status("Reason", "because\nof this"))]);
        let error = client.get::<Node>("/api/v1/nodes/w1", deadline()).unwrap_err();
        assert_eq!((error.code(), error.kind()), (error_code, kind), "{http_status}");
        assert_eq!(error.to_string(), format!("answered {http_status}: because of this"));
    }
}

#[test]
fn rejects_a_response_that_is_not_an_object() {
    let (client, _) = mock_server(vec![(200, "", json!("text"))]);
    let error = client.get::<Node>("/x", deadline()).unwrap_err();
    assert_eq!((error.code(), error.kind()), ("garbled", FaultKind::Invalid));
}

#[test]
fn an_unready_server_is_a_result_not_an_error() {
    let (client, requests) = mock_server(vec![(500, "Date: Sun, 06 Nov 1994 08:49:37 GMT\r\n", json!("x"))]);
    let health = client.health("/readyz", deadline()).unwrap();
    assert!(!health.ok && health.status == 500);
    assert_eq!(requests.recv().unwrap().0, "GET /readyz?verbose");
}

#[test]
fn sends_a_merge_patch_and_deletes_by_uid() {
    let (client, requests) = mock_server(vec![
        (200, "", json!({"metadata": {"name": "w1"}})),
        (200, "", json!({"kind": "Status", "status": "Success"})),
    ]);
    let node: Node =
        client.patch(&Node::path("w1"), &json!({"spec": {"unschedulable": true}}), deadline()).unwrap();
    assert_eq!(node.metadata.name, "w1");
    client.delete(&Node::path("w1"), "17", None, deadline()).unwrap();
    assert_eq!(requests.recv().unwrap().0, "PATCH /api/v1/nodes/w1");
    assert_eq!(requests.recv().unwrap().1["preconditions"]["uid"], "17");
}

//! A stub AWS endpoint that replays the recorded responses in `tests/fixtures/answers.ndjson`.
//!
//! Each line holds a request and its response, recorded from moto and the stub next to it
//! (tests/servers/amazon.sh). Any other request is rejected. The end-to-end tests use moto itself.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;

use serde_json::{Value, json};

/// Starts the stub on a loopback port, and returns its URL.
pub(crate) fn serve(file: &Path) -> String {
    let recordings_ndjson = std::fs::read_to_string(file).expect("the recordings are readable");
    let recordings: Vec<Value> = recordings_ndjson
        .lines()
        .map(|line| serde_json::from_str(line).expect("each line is JSON"))
        .collect();
    let listener = TcpListener::bind("127.0.0.1:0").expect("loopback has a free port");
    let url = format!("http://{}", listener.local_addr().expect("the listener has an address"));
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            // A command may exit before it reads the response, so I/O errors are ignored.
            let _ = handle_request(stream, &recordings);
        }
    });
    url
}

fn handle_request(stream: TcpStream, recordings: &[Value]) -> std::io::Result<()> {
    let mut reader = BufReader::new(stream);
    let mut target = String::new();
    let mut content_length = 0;
    loop {
        let mut line = String::new();
        reader.read_line(&mut line)?;
        if line.trim().is_empty() {
            break;
        }
        let (name, value) = line.split_once(':').unwrap_or_default();
        match name.to_ascii_lowercase().as_str() {
            "x-amz-target" => value.trim().clone_into(&mut target),
            "content-length" => content_length = value.trim().parse().unwrap_or(0),
            _ => {}
        }
    }

    let mut body = vec![0; content_length];
    reader.read_exact(&mut body)?;
    let request_body: Value = serde_json::from_slice(&body).unwrap_or_default();
    let recording =
        recordings.iter().find(|entry| entry["target"] == *target && entry["input"] == request_body);
    let rejection = json!({"status": 400, "answer": {"__type": "ValidationException", "message": format!("no recorded response for: {target} {request_body}")}});
    let recording = recording.unwrap_or(&rejection);
    let response_body = recording["answer"].to_string();
    let response_head = format!(
        "HTTP/1.1 {} -\r\ncontent-length: {}\r\nconnection: close\r\n\r\n",
        recording["status"],
        response_body.len()
    );
    reader.get_mut().write_all((response_head + &response_body).as_bytes())
}

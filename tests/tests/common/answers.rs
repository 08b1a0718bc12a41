//! A service of Amazon's that answers what it was once asked: `tests/fixtures/answers.ndjson`.
//!
//! A line is a question and its answer, as moto and the stand-in beside it gave them (tests/servers/amazon.sh);
//! whatever else is asked is refused. The stories ask moto itself.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;

use serde_json::{Value, json};

/// Begins to answer, and tells where.
pub(crate) fn serve(file: &Path) -> String {
    let text = std::fs::read_to_string(file).expect("the answers are readable");
    let known: Vec<Value> =
        text.lines().map(|line| serde_json::from_str(line).expect("each line is JSON")).collect();
    let listener = TcpListener::bind("127.0.0.1:0").expect("loopback has a free port");
    let url = format!("http://{}", listener.local_addr().expect("it has an address"));
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            // A command that ends early is no fault of this one.
            let _ = answer(stream, &known);
        }
    });
    url
}

fn answer(stream: TcpStream, known: &[Value]) -> std::io::Result<()> {
    let mut reader = BufReader::new(stream);
    let (mut target, mut length) = (String::new(), 0);
    loop {
        let mut line = String::new();
        reader.read_line(&mut line)?;
        if line.trim().is_empty() {
            break;
        }
        let (name, value) = line.split_once(':').unwrap_or_default();
        match name.to_ascii_lowercase().as_str() {
            "x-amz-target" => value.trim().clone_into(&mut target),
            "content-length" => length = value.trim().parse().unwrap_or(0),
            _ => {}
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body)?;
    let input: Value = serde_json::from_slice(&body).unwrap_or_default();
    let found = known.iter().find(|one| one["target"] == *target && one["input"] == input);
    let refused = json!({"status": 400, "answer": {"__type": "ValidationException", "message": format!("nobody asked so before: {target} {input}")}});
    let found = found.unwrap_or(&refused);
    let text = found["answer"].to_string();
    let head = format!(
        "HTTP/1.1 {} -\r\ncontent-length: {}\r\nconnection: close\r\n\r\n",
        found["status"],
        text.len()
    );
    reader.get_mut().write_all((head + &text).as_bytes())
}

//! Runs the table of the keys that the flows read; `tests/keys/run.py` describes its lines.

use serde_json::Value;

use super::hosts::Response;
use super::site::read;
use super::{DOCUMENT, Lab};

pub(super) fn parse(text: &str) -> Value {
    yaml::parse(text).unwrap().value.to_json()
}

pub(super) fn repository_file(path: &str) -> String {
    read(&format!("{}/../../../{path}", std::env::var("CARGO_MANIFEST_DIR").unwrap()))
}

pub(super) fn with_value(mut document: Value, assignment: &str) -> Value {
    let (path, value) = assignment.split_once(' ').unwrap();
    *path.split('.').fold(&mut document, |parent, step| match step.parse::<usize>() {
        Ok(index) => &mut parent[index],
        Err(_) => &mut parent[step],
    }) = parse(&format!("value: {value}"))["value"].take();
    document
}

#[test]
fn each_key_has_its_effect() {
    let lab = Lab::running();
    for host in ["lb1", "cp1", "cp2", "cp3", "w1", "w2"] {
        let responses = ["node-agents", "test"].map(|name| (format!("{host}: {name}"), Response::default()));
        lab.site.borrow_mut().responses.extend(responses);
    }

    let output_of = |command: &str, document: &Value| {
        let lab = lab.fork();
        lab.site.borrow_mut().transcript = Some(String::new());
        let messages = lab.run(&document.to_string(), command).output.messages;
        messages + lab.site.take().transcript.as_deref().unwrap()
    };

    let table = repository_file("tests/keys/platform-flows.txt");
    let mut command = String::new();
    let mut document = Value::Null;

    for line in table
        .replace("FILE", &lab.path("file"))
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
    {
        match line.split_at(2) {
            ("$ ", line) => (command, document) = (line.to_owned(), parse(DOCUMENT)),
            ("+ ", assignment) => document = with_value(document, assignment),
            _ => {
                let (assignment, text) = line.split_once(" => ").unwrap();
                let changed = with_value(document.clone(), assignment);
                platform::parse(&changed.to_string()).unwrap();
                assert_eq!(
                    [&document, &changed].map(|version| output_of(&command, version).contains(text)),
                    [false, true],
                    "{line}"
                );
            }
        }
    }
}

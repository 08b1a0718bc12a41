//! Versions of Debian and Red Hat, judged by dpkg and rpm themselves.

use std::cmp::Ordering;
use std::io::Write;
use std::process::{Command, Stdio};

use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use version::Scheme;

/// Pairs that begin alike, so that their ends decide.
fn pairs(count: usize, start: &'static str, end: &'static str) -> Vec<(String, String)> {
    let pair = (start, end, end).prop_map(|(start, a, b)| (format!("{start}{a}"), format!("{start}{b}")));
    let mut runner = TestRunner::deterministic();
    (0..count).map(|_| pair.new_tree(&mut runner).expect("a pair").current()).collect()
}

/// What a judge prints of the pairs, which it reads one a line.
fn judged(program: &str, args: &[&str], pairs: &[(String, String)]) -> Option<Vec<String>> {
    let mut judge =
        Command::new(program).args(args).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().ok()?;
    let lines: String = pairs.iter().map(|(a, b)| format!("{a} {b}\n")).collect();
    let mut input = judge.stdin.take().expect("it is piped");
    let writer = std::thread::spawn(move || input.write_all(lines.as_bytes()));
    let output = judge.wait_with_output().expect("the judge ends");
    writer.join().expect("the writer ends").expect("the judge reads all");
    Some(
        String::from_utf8(output.stdout)
            .expect("it prints text")
            .split_whitespace()
            .map(ToOwned::to_owned)
            .collect(),
    )
}

fn agrees(scheme: Scheme, pairs: &[(String, String)], verdicts: &[String]) {
    assert_eq!(pairs.len(), verdicts.len());
    for ((a, b), verdict) in pairs.iter().zip(verdicts) {
        let want = match verdict.as_str() {
            "-1" => Ordering::Less,
            "0" => Ordering::Equal,
            _ => Ordering::Greater,
        };
        assert_eq!(scheme.compare(a, b), Ok(want), "{a} {b}");
    }
}

#[test]
fn debian_versions_stand_as_dpkg_says() {
    let script = r#"while read -r a b; do
        if dpkg --compare-versions "$a" lt "$b"; then echo -1
        elif dpkg --compare-versions "$a" eq "$b"; then echo 0
        else echo 1; fi; done"#;
    let pairs = pairs(300, "([01]:)?[0-2]", "([.+~a-c-][0-2~+Z]){0,3}(-[0-2](~a|[+]b)?[0-2])?");
    match judged("sh", &["-c", script], &pairs)
        .filter(|_| Command::new("dpkg").arg("--version").output().is_ok())
    {
        Some(verdicts) => agrees(Scheme::Deb, &pairs, &verdicts),
        None => test_support::skip("dpkg is missing"),
    }
}

#[test]
fn red_hat_versions_stand_as_rpm_says() {
    let script = r#"%{lua:for line in io.lines("/dev/stdin") do
        local a, b = line:match("^(%S+) (%S+)$") print(rpm.vercmp(a, b) .. " ") end}"#;
    let pairs = pairs(3000, "([01]:)?[0-2a]", "([.~^_]?[0-2ab]{1,2}){0,4}(-[0-2a][.]?[0-2]?)?");
    match judged("rpm", &["--eval", script], &pairs) {
        Some(verdicts) => agrees(Scheme::Rpm, &pairs, &verdicts),
        None => test_support::skip("rpm is missing"),
    }
}

//! Tests Debian and Red Hat version comparison with dpkg and rpm as oracles.

use std::cmp::Ordering;
use std::io::Write;
use std::process::{Command, Stdio};

use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use version::Scheme;

/// Generates pairs of versions with a common prefix, so that their suffixes decide the order.
fn version_pairs(count: usize, prefix: &'static str, suffix: &'static str) -> Vec<(String, String)> {
    let pair =
        (prefix, suffix, suffix).prop_map(|(prefix, a, b)| (format!("{prefix}{a}"), format!("{prefix}{b}")));
    let mut runner = TestRunner::deterministic();
    (0..count).map(|_| pair.new_tree(&mut runner).expect("a pair").current()).collect()
}

/// Pipes the pairs to a program, one per line, and returns the words that it prints. Returns `None` if it
/// does not start.
fn run_oracle(program: &str, args: &[&str], pairs: &[(String, String)]) -> Option<Vec<String>> {
    let mut oracle =
        Command::new(program).args(args).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().ok()?;
    let lines: String = pairs.iter().map(|(a, b)| format!("{a} {b}\n")).collect();
    let mut stdin = oracle.stdin.take().expect("stdin is piped");
    let writer = std::thread::spawn(move || stdin.write_all(lines.as_bytes()));
    let output = oracle.wait_with_output().expect("the oracle exits");
    writer.join().expect("the writer ends").expect("the oracle reads all input");

    Some(
        String::from_utf8(output.stdout)
            .expect("the output is UTF-8")
            .split_whitespace()
            .map(ToOwned::to_owned)
            .collect(),
    )
}

fn assert_same_order(scheme: Scheme, pairs: &[(String, String)], verdicts: &[String]) {
    assert_eq!(pairs.len(), verdicts.len());
    for ((a, b), verdict) in pairs.iter().zip(verdicts) {
        let expected = match verdict.as_str() {
            "-1" => Ordering::Less,
            "0" => Ordering::Equal,
            _ => Ordering::Greater,
        };
        assert_eq!(scheme.compare(a, b), Ok(expected), "{a} {b}");
    }
}

#[test]
fn debian_versions_compare_as_in_dpkg() {
    let script = r#"while read -r a b; do
        if dpkg --compare-versions "$a" lt "$b"; then echo -1
        elif dpkg --compare-versions "$a" eq "$b"; then echo 0
        else echo 1; fi; done"#;
    let pairs = version_pairs(300, "([01]:)?[0-2]", "([.+~a-c-][0-2~+Z]){0,3}(-[0-2](~a|[+]b)?[0-2])?");

    match run_oracle("sh", &["-c", script], &pairs)
        .filter(|_| Command::new("dpkg").arg("--version").output().is_ok())
    {
        Some(verdicts) => assert_same_order(Scheme::Deb, &pairs, &verdicts),
        None => test_support::skip("dpkg is missing"),
    }
}

#[test]
fn red_hat_versions_compare_as_in_rpm() {
    let script = r#"%{lua:for line in io.lines("/dev/stdin") do
        local a, b = line:match("^(%S+) (%S+)$") print(rpm.vercmp(a, b) .. " ") end}"#;
    let pairs = version_pairs(3000, "([01]:)?[0-2a]", "([.~^_]?[0-2ab]{1,2}){0,4}(-[0-2a][.]?[0-2]?)?");
    match run_oracle("rpm", &["--eval", script], &pairs) {
        Some(verdicts) => assert_same_order(Scheme::Rpm, &pairs, &verdicts),
        None => test_support::skip("rpm is missing"),
    }
}

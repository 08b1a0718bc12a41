//! Tests of complete runs against a local server that fails while a marker file exists.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::path::Path;

use connection::probe::{Target, Trust};
use process::StopSignal;
use tempfile::TempDir;

use super::*;
use crate::holder::Node;

/// Starts an HTTP server that responds with 200 unless the file `broken` exists in `dir`.
fn start_server(dir: &Path) -> Target {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/livez", listener.local_addr().unwrap());
    let broken_marker = dir.join("broken");
    thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            let _ = stream.read(&mut [0; 4096]);
            if !broken_marker.exists() {
                let _ = stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n");
            }
        }
    });
    Target::new(&url, &Trust::Insecure, None, Instant::now()).unwrap()
}

fn shell(script: &str, dir: &Path) -> Vec<String> {
    ["sh", "-c", script, "sh", &dir.display().to_string()].map(str::to_owned).to_vec()
}

/// Builds a drill whose only node, `lb1`, holds the VIP.
fn drill(dir: &TempDir, inject: &str, heal: &str) -> Drill {
    let dir = dir.path();
    let addresses = r#"[{"addr_info":[{"local":"127.0.0.1"}]}]"#;
    let address_command = ["echo", addresses].map(str::to_owned).to_vec();
    let lab: Lab = serde_json::from_str(r#"{"nodes":{"lb1":["env"]}}"#).unwrap();

    Drill {
        scenario: "custom".into(),
        commands: Commands { prepare: None, inject: Some(shell(inject, dir)), heal: Some(shell(heal, dir)) },
        lab,
        node: None,
        health: HealthCheck {
            target: start_server(dir),
            expected_statuses: vec![200],
            request_timeout: Duration::from_millis(200),
            vip: "127.0.0.1".parse().unwrap(),
            nodes: vec![Node { name: "lb1".into(), address_command }],
            ready_command: None,
        },
        cancellation: Cancellation {
            stop: StopSignal::on_signals().unwrap(),
            deadline: Instant::now() + Duration::from_mins(1),
        },
        settle_timeout: Duration::from_secs(5),
        load_config: LoadConfig {
            rate: 50,
            timeout: Duration::from_millis(200),
            expected_statuses: vec![200],
        },
        inject_after: Duration::from_millis(300),
        duration: Duration::from_millis(1500),
        holder_poll_interval: Duration::from_millis(50),
        long_lived_connections: 0,
        stress_threads: 0,
    }
}

const INJECT_SCRIPT: &str = r#"touch "$1/broken""#;
const HEAL_SCRIPT: &str = r#"rm -f "$1/broken""#;

/// Asserts that the outage covers the requests that the server has dropped, whose times depend on the load.
fn assert_outage_covers_failures(run: &DrillRun, samples: &[Sample]) {
    let mut dropped = samples.iter().filter(|sample| sample.error == Some("eof"));
    let first = dropped.next().unwrap();
    let last = dropped.next_back().unwrap();
    assert!(run.outage_ms >= ms_since(last.started_at, first.finished_at), "{run:?}");
}

#[test]
fn measures_a_temporary_outage() {
    let dir = tempfile::tempdir().unwrap();
    let down_for_half_a_second = r#"touch "$1/broken"; (sleep 0.5; rm -f "$1/broken") >/dev/null 2>&1 &"#;
    let outcome = drill(&dir, down_for_half_a_second, HEAL_SCRIPT).run_once(1);
    let (run, samples) = outcome.measurement.unwrap();
    assert_outage_covers_failures(&run, &samples);
    assert!(run.recover_ms.is_some() && run.errors.contains_key("eof"), "{run:?}");
    assert_eq!(run.failed_before, 0);
    assert_eq!((run.moves, run.duplicate_ms), (Some(0), Some(0.0)));
    assert_eq!(run.holders_before, Some(vec!["lb1".to_owned()]));
    assert_eq!(samples.len() as u64, run.requests);
    assert_eq!(outcome.repair, Ok(()));
}

#[test]
fn observes_a_fault_whose_command_outlasts_the_duration() {
    let dir = tempfile::tempdir().unwrap();
    let outcome = drill(&dir, &format!("sleep 2; {INJECT_SCRIPT}"), HEAL_SCRIPT).run_once(1);
    let (run, samples) = outcome.measurement.unwrap();
    let last_start = samples.iter().map(|sample| sample.started_at).max().unwrap();
    assert!(last_start > Duration::from_millis(2500) && run.errors.contains_key("eof"), "{run:?}");
}

#[test]
fn repairs_a_lasting_fault_after_the_run() {
    let dir = tempfile::tempdir().unwrap();
    let outcome = drill(&dir, INJECT_SCRIPT, HEAL_SCRIPT).run_once(1);
    let (run, samples) = outcome.measurement.unwrap();
    assert_eq!(run.recover_ms, None);
    assert_outage_covers_failures(&run, &samples);
    assert!(run.healed && !dir.path().join("broken").exists());
}

#[test]
fn detects_an_ineffective_repair() {
    let dir = tempfile::tempdir().unwrap();
    let mut drill = drill(&dir, INJECT_SCRIPT, "true");
    drill.settle_timeout = Duration::from_secs(2);
    let outcome = drill.run_once(1);
    assert!(!outcome.measurement.unwrap().0.healed);
    assert!(outcome.repair.unwrap_err().contains("bad: eof"));
}

#[test]
fn repairs_after_a_failed_injection() {
    let dir = tempfile::tempdir().unwrap();
    let outcome = drill(&dir, r#"touch "$1/broken"; echo no such unit >&2; exit 5"#, HEAL_SCRIPT).run_once(1);
    assert!(
        matches!(&outcome.measurement, Err(RunError::NotInjected(reason)) if reason.ends_with("status 5: no such unit"))
    );
    assert_eq!(outcome.repair, Ok(()));
}

#[test]
fn repairs_and_stops_at_the_timeout() {
    let dir = tempfile::tempdir().unwrap();
    let mut drill = drill(&dir, INJECT_SCRIPT, HEAL_SCRIPT);
    drill.duration = Duration::from_mins(1);
    drill.cancellation.deadline = Instant::now() + Duration::from_millis(2500);
    let outcome = drill.run_once(1);
    assert_eq!(outcome.measurement.unwrap_err(), RunError::Interrupted);
    assert_eq!(outcome.repair, Ok(()));
    assert!(!dir.path().join("broken").exists());
}

#[test]
fn does_not_inject_while_unhealthy() {
    let dir = tempfile::tempdir().unwrap();
    let mut drill = drill(&dir, r#"touch "$1/injected""#, HEAL_SCRIPT);
    drill.health.nodes[0].address_command = ["echo", "[]"].map(str::to_owned).to_vec();
    drill.settle_timeout = Duration::from_secs(2);
    let outcome = drill.run_once(1);
    assert_eq!(
        outcome.measurement.unwrap_err(),
        RunError::NotSettled("0 nodes hold 127.0.0.1, not one".into())
    );
    assert!(!dir.path().join("injected").exists());
}

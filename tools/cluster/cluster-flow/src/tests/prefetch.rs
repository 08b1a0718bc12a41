//! A plan that runs its commands ahead of their turn, beside one that does not.

use serde_json::Value;

use super::hosts::Response;
use super::{DOCUMENT, Finished, Lab, change};

const PLAN: &str = "cluster-up plan --key FILE --extra FILE";

fn status_and_records(finished: &Finished) -> (u8, Vec<Value>) {
    let records = finished.output.text.lines().map(|line| serde_json::from_str(line).unwrap());
    (finished.status, records.collect())
}

#[test]
fn a_plan_that_finds_nothing_sends_each_host_its_commands_in_one_request() {
    let lab = Lab::running();
    lab.run(DOCUMENT, "cluster-up --key FILE");
    lab.site.borrow_mut().log.clear();
    lab.site.borrow_mut().transcript = Some(String::new());
    assert_eq!(lab.run(DOCUMENT, PLAN).summary(), "0");

    let transcript = lab.site.borrow_mut().transcript.take().unwrap();
    assert!(!transcript.contains("ssh-fan copy"));
    // The second request to cp1 is the verification, which needs the balancers' records.
    let requests = lab.ran(": batch");
    let mut hosts: Vec<_> = requests.split(' ').collect();
    hosts.sort_unstable();
    assert_eq!(hosts, ["cp1", "cp1", "cp2", "cp3", "lb1", "w1", "w2"]);

    for command in ["hosts-render", "node-prep"] {
        assert_eq!(lab.ran(command).split(' ').count(), 6, "{command} runs twice on a host");
    }
}

#[test]
fn a_plan_prints_the_same_with_prefetched_outputs_as_without() {
    let running = Lab::running();
    let pending = Response::records(1, &[change("w1", "/etc/hosts")]);
    let disturbances = [
        ("w1: hosts-render", pending),
        ("w1: node-prep", Response::records(3, &[])),
        ("cp2: kubeadm-upgrade", Response::records(2, &[])),
        ("cp2: batch", Response::records(255, &[])),
        ("w2: batch", Response::text("[]")),
    ];

    for document in
        [DOCUMENT, &DOCUMENT.replace("1.35.3", "1.36.3"), &DOCUMENT.replace("pods: 100", "pods: 7")]
    {
        for (start, response) in &disturbances {
            let lab = running.fork().respond_with(start, response.clone());
            let ahead = lab.fork().run(document, PLAN);
            let in_turn = lab.run(document, &format!("{PLAN} -v"));

            assert_eq!(lab.ran(": batch"), "");
            assert_eq!(status_and_records(&ahead), status_and_records(&in_turn), "{start}");
        }
    }
}

#[test]
fn an_apply_runs_each_command_in_its_turn() {
    let lab = Lab::running();
    assert_eq!([lab.up(""), lab.ran(": batch")], ["0", ""]);
}

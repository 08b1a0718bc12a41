//! Tests for false positives: no file-based check fails on a working cluster. The fixtures are a cluster
//! built by kubeadm's guides, one with kubespray's names and settings, and one that this project's commands
//! prepared.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::common;

/// The commands that check a node's file tree against the platform document.
const TREE_CHECKERS: [&str; 4] = ["node-prep", "runtime-config", "hosts-render", "repo-setup"];

#[test]
fn a_cluster_built_by_kubeadms_guides_passes() {
    let cluster = cluster_fixtures().join("kubeadm");
    let document = cluster.join("platform.yaml");
    for command in TREE_CHECKERS {
        assert_no_failures(&check_tree(command, &cluster.join("k8s-cp1"), "k8s-cp1", &document));
    }

    assert_no_failures(&collect_records("net-plan", &["check"], &[&document]));
    assert_no_failures(&verify_cluster(&cluster));
    let guide = common::root().join("tests/fixtures/kubeadm-guide");
    let files = ["haproxy.cfg", "keepalived.conf", "keepalived-backup.conf", "check_apiserver.sh"];
    assert_no_failures(&collect_records(
        "lb-render",
        &["lint"],
        &files.map(|name| guide.join(name)).iter().collect::<Vec<_>>(),
    ));
}

#[test]
fn a_cluster_with_kubespray_defaults_passes() {
    let cluster = cluster_fixtures().join("kubespray");
    let document = cluster.join("platform.yaml");
    for command in TREE_CHECKERS {
        assert_no_failures(&check_tree(command, &cluster.join("node1"), "node1", &document));
    }

    assert_no_failures(&collect_records("net-plan", &["check"], &[&document]));
    assert_no_failures(&verify_cluster(&cluster));
    let args = ["check", "--platform", document.to_str().expect("a plain path")];
    assert_no_failures(&collect_records("calico-cidr", &args, &[&cluster.join("calico-node.yml")]));
    assert_no_failures(&collect_records(
        "lb-render",
        &["lint"],
        &[&cluster.join("node1/etc/haproxy/haproxy.cfg")],
    ));
}

#[test]
fn a_cluster_prepared_by_our_commands_passes() {
    let dir = tempfile::tempdir().expect("a folder for the node");
    let document = common::root().join("tests/fixtures/examples/platform.yaml");
    let node = dir.path().join("cp1");

    // Simulate a fresh host by removing the files that the guide adds to the distribution.
    copy_tree(&cluster_fixtures().join("kubeadm/k8s-cp1"), &node);
    for guide_file in ["etc/hosts", "etc/hostname", "etc/modules-load.d/k8s.conf", "etc/sysctl.d/k8s.conf"] {
        std::fs::remove_file(node.join(guide_file)).expect("the guide's file is there");
    }

    std::fs::remove_dir_all(node.join("etc/containerd")).expect("the guide's folder is there");
    for command in TREE_CHECKERS {
        let root = node.to_str().expect("a plain path");
        let apply_output = run_command(command, &["apply", "--root", root, "--host", "cp1"], &[&document]);
        assert!(apply_output.status.success(), "{command}: {apply_output:?}");
        assert_no_failures(&check_tree(command, &node, "cp1", &document));
    }

    assert_no_failures(&collect_records("net-plan", &["check"], &[&document]));
    let out = dir.path().join("balancers");
    let render_output =
        run_command("lb-render", &["--out", out.to_str().expect("a plain path")], &[&document]);
    assert!(render_output.status.success(), "{render_output:?}");

    let files =
        ["haproxy/haproxy.cfg", "keepalived/keepalived.conf", "systemd/system/bareplane-vipcheck.service"];
    let files: Vec<_> = ["lb1", "lb2"]
        .iter()
        .flat_map(|node| files.map(|file| out.join(node).join("etc").join(file)))
        .collect();
    assert_no_failures(&collect_records("lb-render", &["lint"], &files.iter().collect::<Vec<_>>()));
}

fn cluster_fixtures() -> PathBuf {
    common::root().join("tests/fixtures/clusters")
}

fn run_command(command: &str, args: &[&str], files: &[&PathBuf]) -> std::process::Output {
    Command::new(common::binary(command)).args(args).args(files).output().expect("the command starts")
}

/// Runs a command, and returns its name and records. Asserts exit status 0, so `unknown` findings fail too.
fn collect_records(command: &str, args: &[&str], files: &[&PathBuf]) -> (String, Vec<Value>) {
    let output = run_command(command, args, files);
    let lines = String::from_utf8(output.stdout).expect("records are text");
    let records: Vec<_> = lines.lines().map(|line| serde_json::from_str(line).expect("a record")).collect();
    assert!(output.status.success(), "{command}: {}{lines}", String::from_utf8_lossy(&output.stderr));
    (command.to_owned(), records)
}

/// Runs cluster-verify on the recorded Kubernetes objects of a cluster.
fn verify_cluster(cluster: &Path) -> (String, Vec<Value>) {
    let objects = cluster.join("objects.json");
    collect_records(
        "cluster-verify",
        &["run", "--objects", objects.to_str().expect("a plain path")],
        &[&cluster.join("platform.yaml")],
    )
}

fn check_tree(command: &str, root: &Path, host: &str, document: &PathBuf) -> (String, Vec<Value>) {
    let root = root.to_str().expect("a plain path");
    collect_records(command, &["check", "--root", root, "--host", host], &[document])
}

fn assert_no_failures((command, records): &(String, Vec<Value>)) {
    let failed_findings: Vec<_> = records.iter().filter(|record| record["status"] == "fail").collect();
    assert!(failed_findings.is_empty(), "{command}: {failed_findings:#?}");
}

fn copy_tree(from: &Path, to: &Path) {
    let copy_status = Command::new("cp").arg("-a").args([from, to]).status().expect("cp starts");
    assert!(copy_status.success());
}

//! Clusters that work get no failure from any check that can judge files:
//! one as kubeadm's guides make it, one with kubespray's names and settings,
//! and one that our own commands have prepared.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::common;

/// The checks that judge a node's tree by the document.
const OF_A_TREE: [&str; 4] = ["node-prep", "runtime-config", "hosts-render", "repo-setup"];

#[test]
fn a_cluster_by_kubeadms_guides_is_well() {
    let cluster = clusters().join("kubeadm");
    let document = cluster.join("platform.yaml");
    for command in OF_A_TREE {
        is_well(&judged(command, &cluster.join("k8s-cp1"), "k8s-cp1", &document));
    }
    is_well(&run("net-plan", &["check"], &[&document]));
    is_well(&verified(&cluster));
    let guide = common::root().join("tests/fixtures/kubeadm-guide");
    let files = ["haproxy.cfg", "keepalived.conf", "keepalived-backup.conf", "check_apiserver.sh"];
    is_well(&run("lb-render", &["lint"], &files.map(|name| guide.join(name)).iter().collect::<Vec<_>>()));
}

#[test]
fn a_cluster_with_kubesprays_defaults_is_well() {
    let cluster = clusters().join("kubespray");
    let document = cluster.join("platform.yaml");
    for command in OF_A_TREE {
        is_well(&judged(command, &cluster.join("node1"), "node1", &document));
    }
    is_well(&run("net-plan", &["check"], &[&document]));
    is_well(&verified(&cluster));
    let given = ["check", "--platform", document.to_str().expect("a plain path")];
    is_well(&run("calico-cidr", &given, &[&cluster.join("calico-node.yml")]));
    is_well(&run("lb-render", &["lint"], &[&cluster.join("node1/etc/haproxy/haproxy.cfg")]));
}

#[test]
fn a_cluster_of_our_own_is_well() {
    let work = tempfile::tempdir().expect("a folder for the node");
    let document = common::root().join("tests/fixtures/examples/platform.yaml");
    let node = work.path().join("cp1");
    // A fresh machine: what a distribution brings, and nothing else.
    copy(&clusters().join("kubeadm/k8s-cp1"), &node);
    for ours in ["etc/hosts", "etc/hostname", "etc/modules-load.d/k8s.conf", "etc/sysctl.d/k8s.conf"] {
        std::fs::remove_file(node.join(ours)).expect("the guide's file is there");
    }
    std::fs::remove_dir_all(node.join("etc/containerd")).expect("the guide's folder is there");
    for command in OF_A_TREE {
        let root = node.to_str().expect("a plain path");
        let applied = start(command, &["apply", "--root", root, "--host", "cp1"], &[&document]);
        assert!(applied.status.success(), "{command}: {applied:?}");
        is_well(&judged(command, &node, "cp1", &document));
    }
    is_well(&run("net-plan", &["check"], &[&document]));
    let out = work.path().join("balancers");
    let rendered = start("lb-render", &["--out", out.to_str().expect("a plain path")], &[&document]);
    assert!(rendered.status.success(), "{rendered:?}");
    let files =
        ["haproxy/haproxy.cfg", "keepalived/keepalived.conf", "systemd/system/bareplane-vipcheck.service"];
    let files: Vec<_> = ["lb1", "lb2"]
        .iter()
        .flat_map(|node| files.map(|file| out.join(node).join("etc").join(file)))
        .collect();
    is_well(&run("lb-render", &["lint"], &files.iter().collect::<Vec<_>>()));
}

fn clusters() -> PathBuf {
    common::root().join("tests/fixtures/clusters")
}

fn start(command: &str, words: &[&str], files: &[&PathBuf]) -> std::process::Output {
    Command::new(common::binary(command)).args(words).args(files).output().expect("it starts")
}

/// The records a command prints, with its name. It says yes: what is unknown is not well either.
fn run(command: &str, words: &[&str], files: &[&PathBuf]) -> (String, Vec<Value>) {
    let output = start(command, words, files);
    let lines = String::from_utf8(output.stdout).expect("records are text");
    let records: Vec<_> = lines.lines().map(|line| serde_json::from_str(line).expect("a record")).collect();
    assert!(output.status.success(), "{command}: {}{lines}", String::from_utf8_lossy(&output.stderr));
    (command.to_owned(), records)
}

/// What a running cluster's objects say.
fn verified(cluster: &Path) -> (String, Vec<Value>) {
    let objects = cluster.join("objects.json");
    run(
        "cluster-verify",
        &["run", "--objects", objects.to_str().expect("a plain path")],
        &[&cluster.join("platform.yaml")],
    )
}

fn judged(command: &str, root: &Path, host: &str, document: &PathBuf) -> (String, Vec<Value>) {
    let root = root.to_str().expect("a plain path");
    run(command, &["check", "--root", root, "--host", host], &[document])
}

fn is_well((command, records): &(String, Vec<Value>)) {
    let failed: Vec<_> = records.iter().filter(|record| record["status"] == "fail").collect();
    assert!(failed.is_empty(), "{command}: {failed:#?}");
}

fn copy(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-a").args([from, to]).status().expect("cp starts");
    assert!(copied.success());
}

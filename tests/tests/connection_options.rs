//! Every command that contains the HTTP client offers the same connection options.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::common;

const OPTIONS: [&str; 6] =
    ["--proxy", "--ca-file", "--cert-file", "--key-file", "--fingerprint", "--insecure"];

/// Commands that contain the client but lack some of the options, with the reason.
const EXCEPTIONS: &[(&[&str], &str)] = &[
    (&["bareplane"], "takes the proxy and the CAs of its watchdog from the document"),
    (&["bmc-control"], "takes each BMC's certificate from the document, and reaches it without a proxy"),
    (&["fluent-out"], "speaks the forward protocol, which has TLS but no HTTP proxy"),
    (
        &["db-capture", "kafka-lag", "kafka-relay", "record-clean", "stream-agg"],
        "connects with librdkafka and its properties",
    ),
    (
        &["kubeadm-init", "repo-setup", "zbx-lld"],
        "uses only the offline part of a library that has the client",
    ),
    (
        &["cert-expiry", "cluster-verify", "etcd-check", "ha-drill"],
        "is a health check, which must reach each server directly",
    ),
    (
        &[
            "kubeadm-join",
            "kubeadm-reconfigure",
            "kubeadm-renew",
            "kubeadm-restore",
            "kubeadm-upgrade",
            "node-replace",
            "node-roll",
        ],
        "reaches the cluster's own hosts, with the cluster's PKI or kubeconfig",
    ),
];

/// Whether a crate depends on `http-client`, directly or through libraries.
fn has_http_client(directory: &Path, root: &Path) -> bool {
    let manifest = fs::read_to_string(directory.join("Cargo.toml")).expect("a crate has a manifest");
    let section = manifest.lines().skip_while(|line| *line != "[dependencies]").skip(1);
    let mut names =
        section.take_while(|line| !line.starts_with('[')).filter_map(|line| line.split(['.', ' ']).next());
    let layers: Vec<_> = fs::read_dir(root.join("lib"))
        .expect("lib/ can be read")
        .map(|layer| layer.expect("lib/ can be read").path())
        .collect();
    names.any(|name| {
        let mut libraries = layers.iter().map(|layer| layer.join(name));
        name == "http-client"
            || libraries.any(|path| path.join("Cargo.toml").exists() && has_http_client(&path, root))
    })
}

/// Returns the command line and the help of a command and of each of its subcommands.
fn help_texts(command_line: &[&str]) -> Vec<(String, String)> {
    let output = Command::new(common::binary(command_line[0]))
        .args(&command_line[1..])
        .arg("--help")
        .output()
        .expect("a built command starts");
    assert!(output.status.success(), "{command_line:?}: {}", String::from_utf8_lossy(&output.stderr));

    let help = String::from_utf8(output.stdout).expect("the help is UTF-8");
    let listed =
        help.lines().skip_while(|line| *line != "Commands:").skip(1).take_while(|line| !line.is_empty());
    let names = listed.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let names = names.filter(|name| !["", "help"].contains(name));
    let mut texts: Vec<_> = names.flat_map(|name| help_texts(&[command_line, &[name]].concat())).collect();
    texts.push((command_line.join(" "), help));
    texts
}

fn missing_options(help: &str) -> Vec<&'static str> {
    let is_offered = |option| {
        help.lines()
            .any(|line| line.split_whitespace().next() == Some(option) && line.starts_with("      --"))
    };
    OPTIONS.into_iter().filter(|option| !is_offered(*option)).collect()
}

#[test]
fn every_http_command_offers_all_connection_options() {
    let root = common::root();
    let mut violations = Vec::new();
    for tool in common::tools().iter().filter(|tool| has_http_client(&tool.path, &root)) {
        // A subcommand that does not connect has none of the options.
        let mut connecting: Vec<_> = help_texts(&[&tool.name])
            .into_iter()
            .map(|(line, help)| (line, missing_options(&help)))
            .collect();
        connecting.retain(|(_, missing)| missing.len() < OPTIONS.len());

        let is_complete = !connecting.is_empty() && connecting.iter().all(|(_, missing)| missing.is_empty());
        match EXCEPTIONS.iter().find(|(names, _)| names.contains(&tool.name.as_str())) {
            Some((_, reason)) if is_complete => {
                violations.push(format!("{} is no exception any more: {reason}", tool.name));
            }
            None if !is_complete => violations.push(format!("{} lacks options: {connecting:?}", tool.name)),
            _ => {}
        }
    }

    assert!(
        violations.is_empty(),
        "flatten http_options::{{TlsArgs, ProxyArgs}}:\n{}",
        violations.join("\n")
    );
}

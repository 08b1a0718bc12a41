//! Checks the daemon's directories, its socket, and the CRI's streaming server.

use std::path::Path;

use super::Checker;
use crate::config::{GRPC_PLUGIN, Node};

const DEFAULT_SOCKET: &str = "/run/containerd/containerd.sock";
/// The files in which kubeadm gives the kubelet its runtime's socket.
const KUBELET_FILES: [&str; 3] = [
    "/var/lib/kubelet/kubeadm-flags.env",
    "/var/lib/kubelet/config.yaml",
    "/var/lib/kubelet/instance-config.yaml",
];
const LOG_LEVELS: [&str; 8] = ["trace", "debug", "info", "warn", "warning", "error", "fatal", "panic"];

pub(super) fn check(checker: &mut Checker) {
    let daemon = &checker.config.daemon;
    let root = daemon.nonempty_string(&["root"]).unwrap_or("/var/lib/containerd");
    if root == daemon.nonempty_string(&["state"]).unwrap_or("/run/containerd") {
        let node = daemon.get(&["state"]).or(daemon.get(&["root"]));
        checker.fail("setting", "containerd does not start: root and state must differ", node);
    }

    if daemon
        .nonempty_string(&["debug", "level"])
        .is_some_and(|level| !LOG_LEVELS.contains(&level.to_lowercase().as_str()))
    {
        let finding = checker.fail(
            "setting",
            "containerd does not start: no such log level",
            daemon.get(&["debug", "level"]),
        );
        finding.want(LOG_LEVELS.join(", "));
    }

    check_socket(checker);
    check_streaming(checker);
}

fn check_socket(checker: &mut Checker) {
    let config = checker.config;
    let in_plugin = config.plugins.get(&["io.containerd.server.v1.grpc", "address"]);
    let in_plugin = in_plugin.filter(|_| checker.release.newest_config_version() >= 4);
    let is_read =
        |node: &&Node| checker.release.major < 2 || config.files[node.file].version().unwrap_or(1) < 4;
    let node = in_plugin.or(config.daemon.get(&["grpc", "address"]).filter(is_read));
    let Some(address) = node.and_then(|node| node.nonempty_string(&[])) else { return };
    let is_default = Path::new(address.trim_prefix("/var")) == Path::new(DEFAULT_SOCKET);

    let is_named = |path: &&str| {
        checker.machine.read_text(path).ok().flatten().is_some_and(|text| text.contains(address))
    };
    if !is_default && !KUBELET_FILES.iter().any(is_named) {
        let finding =
            checker.fail("socket", "kubeadm and the kubelet look for containerd at another socket", node);
        finding.want(DEFAULT_SOCKET).fix("remove the line");
    }
}

/// Checks the certificate of the server for `kubectl exec` (`getStreamListenerMode` in containerd).
fn check_streaming(checker: &mut Checker) {
    const PAIR: &str = "x509_key_pair_streaming";

    let server = checker.config.cri(GRPC_PLUGIN);
    let files: Vec<&str> = ["tls_cert_file", "tls_key_file"]
        .iter()
        .filter_map(|key| server.nonempty_string(&[PAIR, key]))
        .collect();
    let problem = match files.len() {
        0 => return,
        _ if !server.is_true(&["enable_tls_streaming"]) => "its files need enable_tls_streaming",
        1 => "it needs both a certificate and a key",
        _ if !files.iter().all(|file| checker.machine.exists(file)) => "one of its files is missing",
        _ => return,
    };

    checker.fail(
        "setting",
        &format!("the CRI plugin does not load with {PAIR}: {problem}"),
        server.get(&[PAIR]),
    );
}

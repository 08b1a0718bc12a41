//! Tests the configurations that kubeadm-init and kubeadm-join render, with kubeadm as the oracle.
//!
//! `BAREPLANE_KUBEADM` is the path of a real kubeadm (tests/servers/kubernetes.sh provides it). Every
//! document must validate, and dry runs of `init` and `join` must succeed.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use crate::common;

const EXAMPLE_PLATFORM: &str = include_str!("../fixtures/examples/platform.yaml");
/// The token of the fake cluster in a dry run of `join` (kubeadm, app/util/apiclient/dryrun.go).
const BOOTSTRAP_TOKEN: &str = "abcdef.abcdef0123456789";
/// The CA hash of the fake cluster in a dry run of `join`.
const CA_CERT_HASH: &str = "sha256:3b793efefe27a19f93b0fbe6e637e9c41d0dde8a377d6ab1c0f656bf1136dd8a";

/// Variants of the example platform: a name, and the text replacements that produce the variant.
const PLATFORM_VARIANTS: [(&str, &[(&str, &str)]); 9] = [
    ("as it is", &[]),
    (
        "one control plane",
        &[
            (
                "  - {name: cp2, roles: [control-plane, etcd], ip: 10.77.0.22, bmc: {address: 10.78.0.22}, labels: {zone: b}}\n",
                "",
            ),
            (
                "  - {name: cp3, roles: [control-plane, etcd], ip: 10.77.0.23, bmc: {address: 10.78.0.23}, labels: {zone: c}}\n",
                "",
            ),
        ],
    ),
    (
        "etcd apart",
        &[
            ("roles: [control-plane, etcd]", "roles: [control-plane]"),
            ("endpoints:\n", "  - {name: e1, roles: [etcd], ip: 10.77.0.41}\nendpoints:\n"),
        ],
    ),
    ("control planes that work", &[("roles: [control-plane, etcd]", "roles: [control-plane, etcd, worker]")]),
    ("swap", &[("  kubernetes:", "  swap: limited-swap\n  kubernetes:")]),
    ("another port", &[("  vrid: 51", "  port: 8443\n  vrid: 51")]),
    ("narrow nodes", &[("  pod_cidr:", "  node_mask: 26\n  pod_cidr:")]),
    (
        "both families",
        &[
            ("  node_cidrs: [10.77.0.0/24]", "  node_cidrs: [10.77.0.0/24, 'fd77::/64']"),
            (
                "  pod_cidr:",
                "  pod_cidr6: 'fd00:10:244::/56'\n  service_cidr6: 'fd00:10:96::/112'\n  pod_cidr:",
            ),
            ("ip: 10.77.0.", "ip6: 'fd77::XX', ip: 10.77.0."),
        ],
    ),
    ("the oldest minor", &[("1.36.3", "1.35.0")]),
];

fn find_kubeadm() -> Option<PathBuf> {
    let binary = std::env::var_os("BAREPLANE_KUBEADM").map(PathBuf::from).filter(|path| path.exists());
    if binary.is_none() {
        test_support::skip("BAREPLANE_KUBEADM names no kubeadm");
    }
    binary
}

/// Returns the example platform with the replacements applied. `XX` becomes the last octet of the host's IPv4
/// address.
fn platform(changes: &[(&str, &str)]) -> String {
    let platform_yaml = changes.iter().fold(EXAMPLE_PLATFORM.to_owned(), |platform_yaml, (from, to)| {
        assert!(platform_yaml.contains(from), "{from}");
        platform_yaml.replace(from, to)
    });
    let fill_address = |line: &str| {
        let last_octet =
            line.split("10.77.0.").nth(1).and_then(|rest| rest.split(['}', ',']).next()).unwrap_or_default();
        line.replace("XX", last_octet)
    };
    platform_yaml.lines().map(fill_address).collect::<Vec<_>>().join("\n") + "\n"
}

fn run_tool(name: &str, args: &[&str], dir: &Path) -> String {
    let output =
        Command::new(common::binary(name)).args(args).current_dir(dir).output().expect("the command starts");
    assert!(output.status.success(), "{name} {args:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("a document is text")
}

/// Runs the real kubeadm. A dry run writes its files to a separate temporary directory.
fn run_kubeadm(kubeadm: &Path, args: &[&str], dir: &Path) -> Output {
    let mut command = Command::new(kubeadm);
    let dry_run_dir = tempfile::tempdir().expect("a folder");
    command.args(args).current_dir(dir);
    command
        .env("KUBEADM_INIT_DRYRUN_DIR", dry_run_dir.path())
        .env("KUBEADM_JOIN_DRYRUN_DIR", dry_run_dir.path());
    command.output().expect("kubeadm starts")
}

fn create_work_dir(changes: &[(&str, &str)]) -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("a folder");
    std::fs::write(dir.path().join("platform.yaml"), platform(changes)).expect("the file is written");
    let credentials = serde_json::json!({
        "endpoint": "10.77.0.100:6443", "ca_cert_hash": CA_CERT_HASH, "token": BOOTSTRAP_TOKEN, "token_expires": null,
        "certificate_key": "ab".repeat(32), "certificate_key_expires": null,
    });
    std::fs::write(dir.path().join("credentials.json"), credentials.to_string())
        .expect("the file is written");
    dir
}

/// Restores the token and the certificate key, which `render` redacts.
fn unredact(document: &str) -> String {
    document.replace("abcdef.****************", BOOTSTRAP_TOKEN).replace(&"*".repeat(64), &"ab".repeat(32))
}

#[test]
fn kubeadm_accepts_every_document() {
    let Some(kubeadm) = find_kubeadm() else { return };
    let mut checked_count = 0;
    for (variant, changes) in PLATFORM_VARIANTS {
        let dir = create_work_dir(changes);
        for version in ["v1beta4", "v1beta3"] {
            let init_config = run_tool(
                "kubeadm-init",
                &["render", "--host", "cp1", "--config-version", version, "platform.yaml"],
                dir.path(),
            );
            let mut documents = vec![("cp1", init_config)];
            let joining_hosts = if variant == "one control plane" { &["w1"][..] } else { &["cp2", "w1"] };

            for host in joining_hosts {
                let args = [
                    "render",
                    "--host",
                    host,
                    "--config-version",
                    version,
                    "--credentials",
                    "credentials.json",
                    "platform.yaml",
                ];
                documents.push((host, unredact(&run_tool("kubeadm-join", &args, dir.path()))));
            }

            for (host, document) in documents {
                std::fs::write(dir.path().join("kubeadm.yaml"), &document).expect("the file is written");
                let output =
                    run_kubeadm(&kubeadm, &["config", "validate", "--config", "kubeadm.yaml"], dir.path());
                let stderr = String::from_utf8_lossy(&output.stderr);
                assert!(
                    output.status.success() && !stderr.contains("unknown field"),
                    "{variant}, {version}, {host}: {stderr}\n{document}"
                );
                checked_count += 1;
            }
        }
    }

    assert_eq!(checked_count, 2 * (3 * PLATFORM_VARIANTS.len() - 1));
}

#[test]
fn kubeadm_accepts_extra_documents() {
    let Some(kubeadm) = find_kubeadm() else { return };
    let dir = create_work_dir(&[]);
    let extra_documents = [
        (
            "proxy",
            "apiVersion: kubeproxy.config.k8s.io/v1alpha1\nkind: KubeProxyConfiguration\nmode: nftables\n",
        ),
        (
            "kubelet",
            "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nserializeImagePulls: false\n",
        ),
    ];

    for (name, text) in extra_documents {
        std::fs::write(dir.path().join(name), text).expect("the file is written");
    }

    let args = ["render", "--host", "cp1", "--extra", "proxy", "--extra", "kubelet", "platform.yaml"];
    std::fs::write(dir.path().join("kubeadm.yaml"), run_tool("kubeadm-init", &args, dir.path()))
        .expect("the file is written");

    let args = ["init", "--dry-run", "--config", "kubeadm.yaml", "--ignore-preflight-errors=all"];
    let output = run_kubeadm(&kubeadm, &args, dir.path());
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert!(stdout.contains("mode: nftables") && stdout.contains("serializeImagePulls: false"), "{stdout}");
}

#[test]
fn init_and_both_kinds_of_join_pass_a_dry_run() {
    let Some(kubeadm) = find_kubeadm() else { return };
    for (variant, changes) in PLATFORM_VARIANTS
        .iter()
        .filter(|(variant, _)| ["as it is", "both families", "swap"].contains(variant))
    {
        let dir = create_work_dir(changes);
        let init_config = run_tool("kubeadm-init", &["render", "--host", "cp1", "platform.yaml"], dir.path());
        std::fs::write(dir.path().join("kubeadm.yaml"), init_config).expect("the file is written");

        let args = ["--dry-run", "--config", "kubeadm.yaml", "--ignore-preflight-errors=all"];
        let dry_run = |subcommand: &str| {
            let output = run_kubeadm(&kubeadm, &[&[subcommand], &args[..]].concat(), dir.path());
            let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
            assert!(output.status.success(), "{variant}, {subcommand}: {stderr}");
            String::from_utf8_lossy(&output.stdout).into_owned()
        };
        let stdout = dry_run("init");
        assert!(stdout.contains("kubeadm join 10.77.0.100:6443"), "{variant}: {stdout}");

        let has_address = stdout.contains("--advertise-address=10.77.0.21");
        assert!(has_address, "{variant}: the API server advertises another address");

        // For a join, only the exit status of the dry run can be checked.
        for host in ["w1", "cp2"] {
            let args = ["render", "--host", host, "--credentials", "credentials.json", "platform.yaml"];
            let join_config = unredact(&run_tool("kubeadm-join", &args, dir.path()));
            std::fs::write(dir.path().join("kubeadm.yaml"), join_config).expect("the file is written");
            dry_run("join");
        }
    }
}

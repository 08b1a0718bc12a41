//! Tests lb-render's output with `haproxy -c` and `keepalived -t` as oracles.
//!
//! keepalived requires the configured interface to exist, so it runs in its own network namespace, which has
//! one.

use std::path::Path;
use std::process::{Command, Output};

use crate::common;

const EXAMPLE_PLATFORM: &str = include_str!("../fixtures/examples/platform.yaml");

const DUAL_STACK_CIDRS: (&str, &str) =
    ("node_cidrs: [10.77.0.0/24]", "node_cidrs: [10.77.0.0/24, \"fd77::/64\"]");
const LB1_IPV6: (&str, &str) = ("ip: 10.77.0.11}", "ip: 10.77.0.11, ip6: \"fd77::11\"}");
const LB2_IPV6: (&str, &str) = ("ip: 10.77.0.12}", "ip: 10.77.0.12, ip6: \"fd77::12\"}");

#[test]
fn ipv4_is_accepted() {
    assert_accepted(&[]);
}

#[test]
fn ipv6_is_accepted() {
    assert_accepted(&[
        DUAL_STACK_CIDRS,
        LB1_IPV6,
        LB2_IPV6,
        ("vips: [10.77.0.100]", "vips: [\"fd77::100\"]"),
    ]);
}

#[test]
fn both_families_are_accepted() {
    assert_accepted(&[
        DUAL_STACK_CIDRS,
        LB1_IPV6,
        LB2_IPV6,
        ("vips: [10.77.0.100]", "vips: [10.77.0.100, \"fd77::100\"]"),
    ]);
}

#[test]
fn three_balancers_are_accepted() {
    assert_accepted(&[("  - {name: cp1", "  - {name: lb3, roles: [lb], ip: 10.77.0.13}\n  - {name: cp1")]);
}

#[test]
fn script_mode_is_accepted() {
    assert_accepted(&[(
        "  interface: eth0",
        "  interface: eth0\n  check: {mode: script, interval_ms: 1000}",
    )]);
}

#[test]
fn short_adverts_and_preemption_are_accepted() {
    assert_accepted(&[("advert_ms: 100", "advert_ms: 30\n  preempt: true")]);
}

#[test]
fn the_daemons_reject_an_invalid_configuration() {
    if should_skip() {
        return;
    }

    let dir = create_work_dir(&[]);
    let invalid_config =
        render(dir.path(), "lb1", "haproxy").replace("balance leastconn", "balance nonsense");
    assert_ne!(run_config_check(dir.path(), "haproxy", &invalid_config).status.code(), Some(0));
    if !can_run_keepalived() {
        return;
    }

    let invalid_config =
        render(dir.path(), "lb1", "keepalived").replace("advert_int 0.1", "advert_int nonsense");
    assert_ne!(run_config_check(dir.path(), "keepalived", &invalid_config).status.code(), Some(0));
}

/// Whether keepalived's check can run, which needs root. keepalived rejects a track script below a directory
/// that root does not own, and in an ordinary user's namespace that includes `/`.
fn can_run_keepalived() -> bool {
    let is_root = test_support::is_root();
    if !is_root {
        test_support::skip("keepalived's check of script ownership needs root");
    }
    is_root
}

/// Asserts that both daemons accept the configuration of every load balancer in the changed example.
fn assert_accepted(changes: &[(&str, &str)]) {
    if should_skip() {
        return;
    }

    let dir = create_work_dir(changes);
    let document =
        std::fs::read_to_string(dir.path().join("platform.yaml")).expect("the document was written");

    for node in ["lb1", "lb2", "lb3"].into_iter().filter(|node| document.contains(&format!("name: {node}"))) {
        for kind in ["haproxy", "keepalived"] {
            if kind == "keepalived" && !can_run_keepalived() {
                continue;
            }
            let output = run_config_check(dir.path(), kind, &render(dir.path(), node, kind));
            let messages = [output.stdout, output.stderr].concat();
            assert_eq!(
                output.status.code(),
                Some(0),
                "{kind} of {node}: {}",
                String::from_utf8_lossy(&messages)
            );
        }
    }
}

/// Returns a PATH for the daemons. They are in sbin or, without root, unpacked into a directory on the PATH.
fn daemon_path() -> String {
    format!("/usr/sbin:/sbin:{}", std::env::var("PATH").expect("PATH is set"))
}

/// Whether a daemon, openssl or a user namespace is unavailable. Reports a skip if so.
fn should_skip() -> bool {
    let is_missing =
        |name: &str| !std::env::split_paths(&daemon_path()).any(|directory| directory.join(name).exists());
    let missing_daemons: Vec<_> =
        ["haproxy", "keepalived"].into_iter().filter(|name| is_missing(name)).collect();
    if !missing_daemons.is_empty() {
        test_support::skip(&format!("missing: {}", missing_daemons.join(", ")));
    }

    let probe = "PATH=/usr/sbin:/usr/bin:/sbin:/bin ip link add eth0 type veth peer name eth1";
    !missing_daemons.is_empty()
        || !test_support::has_programs(&["openssl"])
        || !test_support::can_run(
            "unshare",
            &["--user", "--map-root-user", "--net", "sh", "-c", probe],
            "cannot create a veth pair in a user namespace",
        )
}

/// Creates a directory with the changed example, a CA and a stub for ha-vipcheck.
fn create_work_dir(changes: &[(&str, &str)]) -> tempfile::TempDir {
    use std::os::unix::fs::PermissionsExt;

    let dir = tempfile::tempdir().expect("a temporary folder");
    let path = |name: &str| dir.path().join(name);
    let document = changes.iter().fold(EXAMPLE_PLATFORM.to_owned(), |text, (from, to)| {
        assert!(text.contains(from), "the example has no `{from}`");
        text.replace(from, to)
    });
    let ca_file_setting = format!("  vrid: 51\n  ca_file: {}", path("ca.crt").display());
    std::fs::write(path("platform.yaml"), document.replace("  vrid: 51", &ca_file_setting))
        .expect("a document is written");

    std::fs::create_dir_all(path("run/haproxy")).expect("a folder is made");
    std::fs::write(path("ha-vipcheck"), "#!/bin/sh\n").expect("a script is written");
    std::fs::set_permissions(path("ha-vipcheck"), std::fs::Permissions::from_mode(0o755))
        .expect("the script is made executable");

    let output = Command::new("openssl")
        .args([
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:P-256",
            "-nodes",
            "-days",
            "2",
        ])
        .args(["-subj", "/CN=ca", "-keyout", "/dev/null", "-out"])
        .arg(path("ca.crt"))
        .output()
        .expect("openssl is installed");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    dir
}

/// Returns the configuration that lb-render prints for one node and daemon.
fn render(dir: &Path, node: &str, kind: &str) -> String {
    let render_output = Command::new(common::binary("lb-render"))
        .args(["--node", node, "--file", kind, "--tools-dir"])
        .arg(dir)
        .arg("--run-dir")
        .arg(dir.join("run"))
        .arg(dir.join("platform.yaml"))
        .output()
        .expect("lb-render starts");
    assert!(render_output.status.success(), "{}", String::from_utf8_lossy(&render_output.stderr));
    String::from_utf8(render_output.stdout).expect("a configuration is text")
}

fn run_config_check(dir: &Path, kind: &str, text: &str) -> Output {
    let file = dir.join(format!("{kind}.conf"));
    std::fs::write(&file, text).expect("a file is written");
    let script = match kind {
        "haproxy" => "exec haproxy -c -f \"$1\"",
        _ => "ip link add eth0 type veth peer name eth1 && exec keepalived -t -f \"$1\"",
    };

    Command::new("unshare")
        .args(["--user", "--map-root-user", "--net", "sh", "-c", script, "sh"])
        .arg(file)
        .env("PATH", daemon_path())
        .output()
        .expect("unshare starts")
}

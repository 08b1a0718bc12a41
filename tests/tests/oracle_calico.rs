//! Tests calico-cidr on real and fixture manifests with `PyYAML` as the oracle: `set` changes only the
//! intended values.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::common;

/// Python script that prints, by path, each scalar that only one of two YAML streams has. Environment
/// variables are identified by name, not by index.
const DIFF_SCRIPT: &str = r#"
import sys, yaml
def flat(value, path, out):
    if isinstance(value, dict):
        for key, below in value.items(): flat(below, f"{path}.{key}", out)
    elif isinstance(value, list):
        for n, below in enumerate(value):
            name = below.get("name", n) if isinstance(below, dict) and path.endswith(".env") else n
            flat(below, f"{path}[{name}]", out)
    else:
        out.append(f"{path}={value!r}")
def read(file):
    out = []
    for n, document in enumerate(yaml.load_all(open(file), Loader=getattr(yaml, "CSafeLoader", yaml.SafeLoader))): flat(document, str(n), out)
    return out
before, after = read(sys.argv[1]), read(sys.argv[2])
for line in before:
    if line in after: after.remove(line)
    else: print("-" + line)
for line in after: print("+" + line)
"#;

const FIXTURES: [&str; 3] = ["calico.yaml", "custom-resources.yaml", "canal.yaml"];

/// The paths of all values that `set` may change, as `DIFF_SCRIPT` prints them.
const ALLOWED_CHANGES: [&str; 11] = [
    ".env[CALICO_IPV4POOL_CIDR].name=",
    ".env[CALICO_IPV4POOL_CIDR].value=",
    ".env[CALICO_IPV4POOL_IPIP].value=",
    ".env[CALICO_IPV4POOL_VXLAN].value=",
    ".env[CALICO_IPV4POOL_BLOCK_SIZE].",
    ".env[IP_AUTODETECTION_METHOD].",
    ".ipPools[0].cidr=",
    ".ipPools[0].encapsulation=",
    ".ipPools[0].blockSize=",
    ".nodeAddressAutodetectionV4.kubernetes=",
    ".net-conf.json=",
];

#[test]
fn set_changes_only_the_intended_values() {
    for manifest in fixtures().chain(corpus()) {
        let copy = WorkingCopy::new(&manifest);
        let name = manifest.display();
        let changed_values = WorkingCopy::run_set(&copy.original_path, &copy.edited_path);
        if !has_pyyaml() {
            return;
        }
        for line in &changed_values {
            assert!(ALLOWED_CHANGES.iter().any(|allowed| line.contains(allowed)), "{name}: {line}");
        }

        let values = ["10.10.0.0/16", "20", "kubernetes-internal-ip", "NodeInternalIP", "VXLAN"];
        let added_values = changed_values.iter().filter(|line| line.starts_with('+'));
        let added_values: BTreeSet<_> = added_values
            .flat_map(|line| values.iter().filter(|value| line.contains(**value)))
            .copied()
            .collect();
        assert!(
            added_values.len() >= if name.to_string().ends_with("canal.yaml") { 1 } else { 4 },
            "{name}: {added_values:?}"
        );
    }
}

#[test]
fn set_changes_only_the_intended_lines_and_is_idempotent() {
    for manifest in fixtures().chain(corpus()) {
        let copy = WorkingCopy::new(&manifest);
        WorkingCopy::run_set(&copy.original_path, &copy.edited_path);
        let read_file = |path: &Path| std::fs::read_to_string(path).expect("the file exists");
        let original_text = read_file(&copy.original_path);
        let edited_text = read_file(&copy.edited_path);
        let old_lines: BTreeSet<_> = original_text.lines().collect();
        let new_lines: BTreeSet<_> = edited_text.lines().collect();
        let expected_fragments = [
            "CALICO_IPV4POOL",
            "IP_AUTODETECTION_METHOD",
            "value:",
            "cidr:",
            "encapsulation:",
            "blockSize:",
            "Network",
            "nodeAddress",
            "kubernetes:",
        ];

        for line in old_lines.symmetric_difference(&new_lines) {
            assert!(
                expected_fragments.iter().any(|word| line.contains(word)),
                "{}: {line}",
                manifest.display()
            );
        }

        let line_count = |text: &str| text.lines().count();
        assert!(line_count(&edited_text) - line_count(&original_text) <= 4, "{}", manifest.display());

        // A second `set` changes nothing, and `get` reports the new value.
        WorkingCopy::run_set(&copy.edited_path, &copy.original_path);
        assert_eq!(read_file(&copy.original_path), edited_text, "{}", manifest.display());
        let output = Command::new(common::binary("calico-cidr"))
            .arg("get")
            .arg(&copy.edited_path)
            .output()
            .expect("calico-cidr starts");
        let output = String::from_utf8(output.stdout).expect("records are UTF-8");
        assert!(output.contains(r#""state":"active","value":"10.10.0.0/16""#), "{output}");
    }
}

#[test]
fn keeps_crlf_and_a_missing_final_newline() {
    for name in FIXTURES {
        let crlf_text =
            std::fs::read_to_string(fixture(name)).expect("the fixture exists").replace('\n', "\r\n");
        let copy = WorkingCopy::new(&fixture(name));
        std::fs::write(&copy.original_path, crlf_text.trim_end()).expect("the file is written");
        WorkingCopy::run_set(&copy.original_path, &copy.edited_path);
        let edited_text = std::fs::read_to_string(&copy.edited_path).expect("the file exists");
        assert!(!edited_text.ends_with('\n') && !edited_text.replace("\r\n", "").contains('\n'), "{name}");
    }
}

struct WorkingCopy {
    _dir: tempfile::TempDir,
    original_path: PathBuf,
    edited_path: PathBuf,
}

impl WorkingCopy {
    fn new(manifest: &Path) -> Self {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let before = dir.path().join("before");
        let after = dir.path().join("after");
        std::fs::copy(manifest, &before).expect("the manifest is copied");
        Self { _dir: dir, original_path: before, edited_path: after }
    }

    /// Runs `set` with all applicable options. Returns the differences that `PyYAML` sees, or none if it is
    /// not installed.
    fn run_set(from: &Path, to: &Path) -> Vec<String> {
        let is_canal = std::fs::read_to_string(from).expect("the file exists").contains("kube-flannel");
        let mut command = Command::new(common::binary("calico-cidr"));
        command.args(["set", "--cidr", "10.10.0.0/16"]);
        if !is_canal {
            command.args(["--encap", "vxlan", "--block-size", "20"]);
            command.args(["--autodetect", "kubernetes-internal-ip"]);
        }

        let output = command.arg(from).output().expect("calico-cidr starts");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        std::fs::write(to, output.stdout).expect("the file is written");
        if !has_pyyaml() {
            return Vec::new();
        }

        let diff = Command::new("python3")
            .args(["-c", DIFF_SCRIPT])
            .args([from, to])
            .output()
            .expect("python3 starts");
        assert!(diff.status.success(), "{}", String::from_utf8_lossy(&diff.stderr));
        String::from_utf8_lossy(&diff.stdout).lines().map(str::to_owned).collect()
    }
}

fn fixture(name: &str) -> PathBuf {
    common::root().join("tests/fixtures/examples").join(name)
}

fn fixtures() -> impl Iterator<Item = PathBuf> {
    FIXTURES.into_iter().map(fixture)
}

/// Returns the real manifests in `BAREPLANE_CORPUS`.
fn corpus() -> Vec<PathBuf> {
    let Some(corpus) = test_support::corpus() else { return Vec::new() };
    let releases = std::fs::read_dir(corpus.join("calico")).expect("the corpus has manifests");
    let files =
        releases.flatten().flat_map(|release| std::fs::read_dir(release.path()).into_iter().flatten());
    let manifests: Vec<_> = files.flatten().map(|file| file.path()).collect();
    assert!(manifests.len() > 5, "the corpus holds {} manifests", manifests.len());
    manifests
}

fn has_pyyaml() -> bool {
    let is_installed = Command::new("python3")
        .args(["-c", "import yaml"])
        .output()
        .is_ok_and(|output| output.status.success());
    if !is_installed {
        test_support::skip("PyYAML is missing");
    }
    is_installed
}

//! Tests repo-setup with apt as the oracle: the URLs that apt would fetch, whether it trusts the key, and the
//! version it would install. No test uses the network.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};

use crate::common;

const EXAMPLE_PLATFORM: &str = include_str!("../fixtures/examples/platform.yaml");
const KUBERNETES_SIGNING_KEY: &[u8] = include_bytes!("../fixtures/examples/kubernetes.asc");
const EXPECTED_REPOSITORY: &str = "https://pkgs.k8s.io/core:/stable:/v1.36/deb/";

/// Realistic lines of a `sources.list`. apt accepts each of them.
const SOURCES_LIST_LINES: [&str; 11] = [
    "# deb https://pkgs.k8s.io/core:/stable:/v1.30/deb/ /\n",
    "deb http://deb.example/debian bookworm main # main\n",
    "deb [arch=amd64] http://deb.example/security bookworm/updates main contrib\r\n",
    "deb-src http://deb.example/debian bookworm main\n",
    "\n",
    "deb https://apt.kubernetes.io/ kubernetes-xenial main\n",
    "  deb [ signed-by=/etc/apt/keyrings/kubernetes.gpg ] https://pkgs.k8s.io/core:/stable:/v1.35/deb/ /\n",
    "deb [trusted=yes] https://pkgs.k8s.io/core:/stable:/v1.34/deb/ / #x\n",
    "deb https://packages.cloud.google.com/apt cloud-sdk main\n",
    "deb https://pkgs.k8s.io/addons:/cri-o:/stable:/v1.36/deb/ /\n",
    "deb https://mirrors.example/kubernetes/apt kubernetes-xenial main\n",
];

const DEB822_STANZAS: [&str; 6] = [
    "Types: deb deb-src\nURIs: http://deb.example/one http://deb.example/two\nSuites: bookworm\nComponents: main\n\n",
    "# ours\ntypes: deb\nuris: https://pkgs.k8s.io/core:/stable:/v1.35/deb/\n# between\nsuites: /\nSigned-By: /etc/apt/keyrings/old.gpg\n\n",
    "Enabled: no\nTypes: deb\nURIs: https://pkgs.k8s.io/core:/stable:/v1.33/deb/\nSuites: /\n\n",
    "Types: deb\nURIs: https://pkgs.k8s.io/core:/stable:/v1.36/deb\nSuites: /\nTrusted: yes\n\n",
    "Types: deb\nURIs:\n https://apt.kubernetes.io\nSuites: kubernetes-xenial\nComponents: main\n\n",
    "\n# nothing\n\n",
];

#[test]
fn apt_fetches_the_repository_once_and_other_sources_as_before() {
    if !has_apt_and_gpg() {
        return;
    }

    let sources_list = prop::sample::subsequence(SOURCES_LIST_LINES.to_vec(), 0..=SOURCES_LIST_LINES.len())
        .prop_map(|lines| lines.concat());
    let extra_list = sources_list.clone();
    let stanzas = prop::sample::subsequence(DEB822_STANZAS.to_vec(), 0..=DEB822_STANZAS.len())
        .prop_map(|stanzas| stanzas.concat());
    let mut runner = TestRunner::new(Config { cases: 60, failure_persistence: None, ..Config::default() });
    let outcome = runner.run(&(sources_list, extra_list, stanzas), |(sources_list, extra_list, stanzas)| {
        let tree = DebianTree::new();
        tree.write("etc/apt/sources.list", sources_list.as_bytes());
        tree.write("etc/apt/sources.list.d/b.list", extra_list.as_bytes());
        tree.write("etc/apt/sources.list.d/c.sources", stanzas.trim_end_matches('\n').as_bytes());

        let urls_before = tree.index_urls();
        let files_before = tree.files();
        let apply_output = tree.run("apply", &["--key", "key.asc"]);
        prop_assert_eq!(
            apply_output.status.code(),
            Some(0),
            "{}",
            String::from_utf8_lossy(&apply_output.stderr)
        );

        let is_kubernetes = |url: &String| url.contains("core:/stable:") || url.contains("kubernetes-xenial");
        let urls_after = tree.index_urls().expect("apt accepts the new sources");
        let other_urls: BTreeSet<String> =
            urls_after.iter().filter(|url| !is_kubernetes(url)).cloned().collect();

        // If the original sources conflict, apt rejects them all, so there is nothing to compare with.
        let urls_before = urls_before.map_or(other_urls.clone(), |urls_before| {
            urls_before.into_iter().filter(|url| !is_kubernetes(url)).collect()
        });
        prop_assert_eq!(&other_urls, &urls_before);

        let kubernetes_urls: Vec<_> = urls_after.iter().filter(|url| is_kubernetes(url)).collect();
        prop_assert_eq!(kubernetes_urls, [&format!("{EXPECTED_REPOSITORY}InRelease")]);
        let second_apply = tree.run("apply", &[]);
        prop_assert_eq!((second_apply.status.code(), second_apply.stdout.as_slice()), (Some(0), &b""[..]));
        prop_assert_eq!(tree.run("undo", &[]).status.code(), Some(0));
        prop_assert_eq!(tree.files(), files_before);
        Ok(())
    });
    if let Err(error) = outcome {
        panic!("{error}");
    }
}

#[test]
fn apt_trusts_the_key_and_pins_the_platform_version() {
    if !has_apt_and_gpg() {
        return;
    }

    let mirror = Mirror::new();
    let keys = Keyring::new();
    let valid_key = keys.generate("good@example.org", "20250101T000000", "never");
    mirror.sign(&keys, "good@example.org");

    let tree = DebianTree::new();
    tree.write("good.gpg", &valid_key);
    let apply_output = tree.run("apply", &["--key", "good.gpg", "--mirror", &mirror.url()]);
    assert_eq!(apply_output.status.code(), Some(0), "{}", String::from_utf8_lossy(&apply_output.stderr));

    let update_output = tree.with_host_keyring_paths().apt("apt-get", &["update"]);
    assert!(is_trusted(&update_output), "{}", combined_output(&update_output));
    let policy = combined_output(&tree.apt("apt-cache", &["policy", "kubelet"]));
    assert!(policy.contains("Candidate: 1.36.3-1.1"), "{policy}");
}

#[test]
fn apt_rejects_the_keys_that_check_reports() {
    if !has_apt_and_gpg() {
        return;
    }

    let mirror = Mirror::new();
    let keys = Keyring::new();
    let expired_key = keys.generate("expired@example.org", "20221102T000000", "2024-11-02");
    let unarmored_key = keys.generate("other@example.org", "20250101T000000", "never");
    let stanza = format!(
        "Types: deb\nURIs: {}/core:/stable:/v1.36/deb/\nSuites: /\nSigned-By: /etc/apt/keyrings/k",
        mirror.url()
    );

    let cases = [
        ("expired@example.org", "gpg", expired_key, "key-expired"),
        ("other@example.org", "asc", unarmored_key, "key-form"),
    ];
    for (signer, extension, key, check) in cases {
        mirror.sign(&keys, signer);
        let tree = DebianTree::new();
        tree.write("etc/apt/sources.list.d/k.sources", format!("{stanza}.{extension}\n").as_bytes());
        tree.write(&format!("etc/apt/keyrings/k.{extension}"), &key);
        let findings = combined_output(&tree.run("check", &[]));
        assert!(findings.contains(&format!("\"check\":\"{check}\",\"status\":\"fail\"")), "{findings}");
        let update_output = tree.with_host_keyring_paths().apt("apt-get", &["update"]);
        assert!(!is_trusted(&update_output), "{check}: {}", combined_output(&update_output));
    }

    // After `apply` has fixed the key's format, apt trusts it.
    let tree = DebianTree::new();
    tree.write("etc/apt/sources.list.d/k.sources", format!("{stanza}.asc\n").as_bytes());
    tree.write("etc/apt/keyrings/k.asc", &keys.export("other@example.org"));
    assert_eq!(tree.run("apply", &[]).status.code(), Some(0));
    let update_output = tree.with_host_keyring_paths().apt("apt-get", &["update"]);
    assert!(is_trusted(&update_output), "{}", combined_output(&update_output));
}

fn is_trusted(updated: &Output) -> bool {
    let apt_messages = combined_output(updated);
    updated.status.success() && !apt_messages.contains("W: ") && !apt_messages.contains("E: ")
}

fn combined_output(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

/// A temporary Debian tree with only the files that apt needs.
struct DebianTree(tempfile::TempDir);

impl DebianTree {
    fn new() -> Self {
        let tree = Self(tempfile::tempdir().expect("a temporary folder"));
        for dir in ["etc/apt/preferences.d", "var/lib/apt/lists/partial", "var/cache/apt/archives/partial"] {
            std::fs::create_dir_all(tree.0.path().join(dir)).expect("folders are made");
        }
        tree.write("etc/os-release", b"ID=debian\nVERSION_ID=\"12\"\nVERSION_CODENAME=bookworm\n");
        tree.write("var/lib/dpkg/status", b"");
        tree.write("platform.yaml", EXAMPLE_PLATFORM.as_bytes());
        tree.write("key.asc", KUBERNETES_SIGNING_KEY);
        tree
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn write(&self, name: &str, content: &[u8]) {
        let path = self.path(name);
        std::fs::create_dir_all(path.parent().expect("a folder")).expect("folders are made");
        std::fs::write(path, content).expect("a file is written");
    }

    fn run(&self, subcommand: &str, extra_args: &[&str]) -> Output {
        let mut command = Command::new(common::binary("repo-setup"));
        command
            .current_dir(self.0.path())
            .args([subcommand, "--root", ".", "--host", "cp1"])
            .args(extra_args);
        if subcommand != "undo" {
            command.arg("platform.yaml");
        }
        command.output().expect("repo-setup runs")
    }

    fn apt(&self, program: &str, args: &[&str]) -> Output {
        let dir = format!("Dir={}", self.0.path().display());
        let status = format!("Dir::State::status={}", self.path("var/lib/dpkg/status").display());
        let mut command = Command::new(program);
        command.env("LC_ALL", "C").args(args);
        for option in
            [&dir, &status, "APT::Sandbox::User=root", "APT::Architecture=amd64", "Acquire::Languages=none"]
        {
            command.args(["-o", option]);
        }
        command.output().expect("apt runs")
    }

    /// Returns the `InRelease` URLs that apt would fetch, or `None` if it rejects the sources.
    fn index_urls(&self) -> Option<BTreeSet<String>> {
        let print_uris_output = self.apt("apt-get", &["update", "--print-uris"]);
        if !print_uris_output.status.success() {
            return None;
        }
        let uri_listing = String::from_utf8_lossy(&print_uris_output.stdout).into_owned();
        let urls = uri_listing
            .lines()
            .filter_map(|line| line.split('\'').nth(1))
            .filter(|url| url.ends_with("/InRelease"));
        Some(urls.map(str::to_owned).collect())
    }

    /// Returns apt's configuration files with their contents.
    fn files(&self) -> Vec<(PathBuf, Vec<u8>)> {
        let mut files = Vec::new();
        for dir in ["etc/apt", "etc/apt/sources.list.d", "etc/apt/preferences.d", "etc/apt/keyrings"] {
            for entry in std::fs::read_dir(self.path(dir)).into_iter().flatten().flatten() {
                if let Ok(content) = std::fs::read(entry.path()) {
                    files.push((entry.path(), content));
                }
            }
        }
        files.sort();
        files
    }

    /// Prefixes keyring paths with the tree's path, because apt resolves them from the real root.
    fn with_host_keyring_paths(&self) -> &Self {
        for entry in
            std::fs::read_dir(self.path("etc/apt/sources.list.d")).expect("the directory exists").flatten()
        {
            let sources_text = std::fs::read_to_string(entry.path()).expect("sources are read");
            let keyrings = format!("Signed-By: {}", self.path("etc/apt/keyrings").display());
            std::fs::write(entry.path(), sources_text.replace("Signed-By: /etc/apt/keyrings", &keyrings))
                .expect("written");
        }
        self
    }
}

/// A package mirror in a temporary directory, with two versions of kubelet.
struct Mirror(tempfile::TempDir);

impl Mirror {
    fn new() -> Self {
        let mirror = Self(tempfile::tempdir().expect("a temporary folder"));
        std::fs::create_dir_all(mirror.repository_dir()).expect("folders are made");
        let package = |version: &str| {
            format!(
                "Package: kubelet\nVersion: {version}\nArchitecture: amd64\nFilename: ./k.deb\nSize: 1\nSHA256: {}\n\n",
                "0".repeat(64)
            )
        };

        let packages = [package("1.36.3-1.1"), package("1.36.9-1.1")].concat();
        std::fs::write(mirror.repository_dir().join("Packages"), &packages).expect("an index is written");
        let sha256 = Command::new("sha256sum")
            .arg(mirror.repository_dir().join("Packages"))
            .output()
            .expect("sha256sum runs");
        let sha256 = String::from_utf8_lossy(&sha256.stdout).split(' ').next().unwrap_or_default().to_owned();
        let release =
            format!("Date: Thu, 01 Jan 2026 00:00:00 UTC\nSHA256:\n {sha256} {} Packages\n", packages.len());
        std::fs::write(mirror.repository_dir().join("Release"), release).expect("a release is written");
        mirror
    }

    fn repository_dir(&self) -> PathBuf {
        self.0.path().join("core:/stable:/v1.36/deb")
    }

    fn url(&self) -> String {
        format!("file:{}", self.0.path().display())
    }

    fn sign(&self, keys: &Keyring, signer: &str) {
        let release = self.repository_dir().join("Release");
        let in_release = self.repository_dir().join("InRelease");
        // Sign at a faked time at which the signer's key is valid.
        let time = if signer.starts_with("expired") { "20231001T000000" } else { "20260101T000000" };
        let paths = [in_release.display().to_string(), release.display().to_string()];
        keys.gpg(time, &["--yes", "--local-user", signer, "--clearsign", "--output", &paths[0], &paths[1]]);
    }
}

/// A temporary gpg home with keys generated for the test.
struct Keyring(tempfile::TempDir);

impl Keyring {
    fn new() -> Self {
        Self(tempfile::Builder::new().prefix("k").tempdir().expect("a temporary folder"))
    }

    /// Generates a key, and returns its public part in binary form. The tests rely on the missing armor.
    fn generate(&self, user_id: &str, time: &str, expires: &str) -> Vec<u8> {
        self.gpg(time, &["--quick-gen-key", user_id, "ed25519", "sign", expires]);
        self.export(user_id)
    }

    fn export(&self, user_id: &str) -> Vec<u8> {
        self.gpg("20260101T000000", &["--export", user_id]).stdout
    }

    fn gpg(&self, time: &str, args: &[&str]) -> Output {
        let mut command = Command::new("gpg");
        command.arg("--homedir").arg(self.0.path()).args(["--batch", "--quiet", "--passphrase", ""]);
        command.args(["--pinentry-mode", "loopback", "--faked-system-time", time]);
        let output = command.args(args).output().expect("gpg runs");
        assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
        output
    }
}

impl Drop for Keyring {
    fn drop(&mut self) {
        let _ = Command::new("gpgconf").arg("--homedir").arg(self.0.path()).args(["--kill", "all"]).output();
    }
}

/// Whether apt and gpg are installed. Reports a skip if not.
fn has_apt_and_gpg() -> bool {
    let is_installed = Path::new("/usr/bin/apt-get").exists() && Path::new("/usr/bin/gpg").exists();
    if !is_installed {
        test_support::skip("apt or gpg is missing");
    }
    is_installed
}

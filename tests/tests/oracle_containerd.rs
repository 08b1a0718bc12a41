//! Tests runtime-config with containerd as the oracle: `containerd config dump` must show the desired
//! settings. The tests use Debian's 1.x, and the 2.x in `BAREPLANE_CONTAINERD2`.

use std::path::Path;
use std::process::{Command, Output};

use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};

use crate::common;

const EXAMPLE_PLATFORM: &str = include_str!("../fixtures/examples/platform.yaml");
const PAUSE_IMAGE: &str = "registry.k8s.io/pause:3.10.2";
const CONFIG_PATH: &str = "etc/containerd/config.toml";

/// Realistic configurations, from distributions and written by users.
const CONTAINERD_CONFIGS: [&str; 9] = [
    "",
    "disabled_plugins = [\"cri\"]\n",
    "version = 3\n",
    "# hand-made\r\nversion = 2\r\n",
    "version = 2\n[plugins]\n  [plugins.\"io.containerd.grpc.v1.cri\"]\n    [plugins.\"io.containerd.grpc.v1.cri\".cni]\n      bin_dir = \"/usr/lib/cni\"\n      conf_dir = \"/etc/cni/net.d\"\n",
    "version = 2\nplugins.\"io.containerd.grpc.v1.cri\".containerd.runtimes.runc.options.SystemdCgroup = false\n",
    "version = 2\n[plugins.\"io.containerd.grpc.v1.cri\".containerd.runtimes]\nrunc = { runtime_type = \"io.containerd.runc.v2\", options = {} }\n",
    "version = 2\n[plugins.'io.containerd.grpc.v1.cri'.containerd]\n  default_runtime_name = \"nvidia\"\n  [plugins.'io.containerd.grpc.v1.cri'.containerd.runtimes.nvidia]\n    runtime_type = \"io.containerd.runc.v2\"",
    "version = 2\n[plugins.\"io.containerd.cri.v1.runtime\".containerd.runtimes.runc.options]\nSystemdCgroup = true\n",
];

#[test]
fn containerd_reads_the_desired_settings() {
    let Some(version) = containerd_1_version() else { return };
    for config_text in CONTAINERD_CONFIGS {
        assert_apply_and_undo(config_text.as_bytes(), &version, config_text);
    }
}

#[test]
fn containerd_reads_the_desired_settings_from_every_corpus_file() {
    let Some(corpus) = test_support::corpus() else { return };
    let Some(version) = containerd_1_version() else { return };
    let files = std::fs::read_dir(corpus.join("containerd")).expect("the corpus has configurations");
    let mut checked_count = 0;
    for file in files.flatten() {
        let bytes = std::fs::read(file.path()).expect("a configuration is read");
        assert_apply_and_undo(&bytes, &version, &file.path().display().to_string());
        checked_count += 1;
    }
    assert!(checked_count > 1, "the corpus holds {checked_count} configurations");
}

#[test]
fn containerd_reads_the_desired_settings_from_generated_files() {
    let Some(version) = containerd_1_version() else { return };
    let cri = "plugins.\"io.containerd.grpc.v1.cri\"";
    let fragments = [
        format!("[{cri}]\n"),
        "  sandbox_image = 'x' # ours\n".to_owned(),
        "  enable_selinux = true\n".to_owned(),
        format!("  [{cri}.cni]\n    bin_dir = \"/usr/lib/cni\"\n"),
        format!("  [{cri}.containerd]\n    snapshotter = \"overlayfs\"\n"),
        format!("    [{cri}.containerd.runtimes.runc]\n"),
        "      runtime_type = \"io.containerd.runc.v2\"\n".to_owned(),
        format!("      [{cri}.containerd.runtimes.runc.options]\n"),
        "        SystemdCgroup = false".to_owned(),
        "\n# end\n".to_owned(),
    ];

    let fragment_count = fragments.len();
    let body = prop::sample::subsequence(fragments.to_vec(), 0..=fragment_count)
        .prop_map(|fragments| fragments.concat());
    let head = prop::sample::select(vec![
        "",
        "version = 2\n",
        "version = 3\n",
        "version = 2\ndisabled_plugins = [\"io.containerd.grpc.v1.cri\"]\n",
    ]);

    let mut runner = TestRunner::new(Config { cases: 40, failure_persistence: None, ..Config::default() });
    let outcome = runner.run(&(head, body, any::<bool>()), |(head, body, crlf)| {
        let config_text = format!("{head}{body}");
        let config_text = if crlf { config_text.replace('\n', "\r\n") } else { config_text };
        // Skip files that containerd cannot parse; runtime-config rejects them too.
        if dump_config(config_text.as_bytes()).status.success() || config_text.contains("version = 3") {
            assert_apply_and_undo(config_text.as_bytes(), &version, &config_text);
        }
        Ok(())
    });
    if let Err(error) = outcome {
        panic!("{error}");
    }
}

#[test]
fn apply_fails_if_containerd_reads_other_settings() {
    let Some(version) = containerd_1_version() else { return };
    // A fake containerd whose dump ignores the configuration.
    let dir = tempfile::tempdir().expect("a temporary folder");
    let fake_containerd = dir.path().join("containerd");
    let script = format!(
        "#!/bin/sh\ncase $1 in --version) echo containerd x {version};; *) echo version = 2;; esac\n"
    );
    std::fs::write(&fake_containerd, script).expect("a script is written");

    let executable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    std::fs::set_permissions(&fake_containerd, executable).expect("the script is made executable");
    let tree = ImageTree::new(b"version = 2\n");
    let path = format!("{}:{}", dir.path().display(), std::env::var("PATH").unwrap_or_default());
    let output =
        tree.command("apply", &version).arg("--verify").arg(tree.platform()).env("PATH", path).output();
    let output = output.expect("runtime-config runs");
    assert_eq!(output.status.code(), Some(1), "{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(tree.config(), b"version = 2\n");
}

/// Runs `apply`, checks containerd's dump of the result, then checks that a second `apply` does nothing and
/// that `undo` restores the file.
fn assert_apply_and_undo(text: &[u8], version: &str, name: &str) {
    let tree = ImageTree::new(text);
    let output = tree.run("apply", version, &["--verify"]);
    assert_eq!(output.status.code(), Some(0), "{name}: {}", String::from_utf8_lossy(&output.stderr));

    let applied_config = tree.config();
    let config_dump = String::from_utf8(dump_config(&applied_config).stdout).expect("a dump is UTF-8");
    for line in [&format!("sandbox_image = \"{PAUSE_IMAGE}\""), "bin_dir = \"/opt/cni/bin\"", "version = 2"] {
        assert!(
            config_dump.lines().any(|actual| actual.trim() == line),
            "{name}: no {line} in {config_dump}"
        );
    }

    let options: Vec<_> =
        config_dump.lines().filter(|line| line.trim().starts_with("SystemdCgroup = ")).collect();
    assert!(!options.is_empty() && options.iter().all(|line| line.ends_with("true")), "{name}: {options:?}");
    assert!(!config_dump.contains("disabled_plugins = [\"io.containerd.grpc.v1.cri\""), "{name}");

    let second_apply = tree.run("apply", version, &[]);
    assert_eq!((second_apply.status.code(), second_apply.stdout.as_slice()), (Some(0), &b""[..]), "{name}");
    assert_eq!(tree.undo().status.code(), Some(0), "{name}");
    assert_eq!(tree.config(), text, "{name}");
}

/// A temporary image tree with a containerd configuration.
struct ImageTree(tempfile::TempDir);

impl ImageTree {
    fn new(text: &[u8]) -> Self {
        let tree = tempfile::tempdir().expect("a temporary folder");
        std::fs::create_dir_all(tree.path().join("etc/containerd")).expect("folders are made");
        std::fs::write(tree.path().join(CONFIG_PATH), text).expect("a configuration is written");
        let platform = EXAMPLE_PLATFORM
            .replace("kubernetes: \"1.36.3\"", "kubernetes: \"1.35.2\"")
            .replace("\"2.3\"", "\"1.6\"");
        std::fs::write(tree.path().join("platform.yaml"), platform).expect("a document is written");
        Self(tree)
    }

    fn platform(&self) -> std::path::PathBuf {
        self.0.path().join("platform.yaml")
    }

    fn config(&self) -> Vec<u8> {
        std::fs::read(self.0.path().join(CONFIG_PATH)).expect("the configuration exists")
    }

    fn command(&self, subcommand: &str, version: &str) -> Command {
        let mut command = Command::new(common::binary("runtime-config"));
        command.arg(subcommand).arg("--root").arg(self.0.path()).args([
            "--host",
            "w1",
            "--containerd-version",
            version,
        ]);
        command
    }

    fn run(&self, subcommand: &str, version: &str, extra_args: &[&str]) -> Output {
        self.command(subcommand, version)
            .args(extra_args)
            .arg(self.platform())
            .output()
            .expect("runtime-config runs")
    }

    fn undo(&self) -> Output {
        let mut command = Command::new(common::binary("runtime-config"));
        command.arg("undo").arg("--root").arg(self.0.path()).args(["--host", "w1"]);
        command.output().expect("runtime-config runs")
    }
}

/// Configurations for containerd 2: one of every format version, and some without a version.
const CONFIGS_FOR_V2: [&str; 7] = [
    "",
    "#   Copyright Docker Inc.\ndisabled_plugins = [\"cri\"]\n",
    "version = 2\n[plugins.\"io.containerd.grpc.v1.cri\"]\n  sandbox_image = \"x\"\n  [plugins.\"io.containerd.grpc.v1.cri\".cni]\n    bin_dir = \"/usr/lib/cni\"\n",
    "version = 3\n[plugins.'io.containerd.cri.v1.runtime'.cni]\n  bin_dirs = ['/usr/lib/cni']\n[plugins.'io.containerd.cri.v1.images'.pinned_images]\n  sandbox = 'x' # ours\n",
    "version = 3\n[plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runc.options]\n  SystemdCgroup = false\n",
    "version = 4\ndisabled_plugins = ['io.containerd.cri.v1.images', 'io.containerd.grpc.v1.cri']\n",
    "version = 5\r\n",
];

#[test]
fn containerd_2_reads_the_desired_settings() {
    let program = std::env::var_os("BAREPLANE_CONTAINERD2").filter(|path| Path::new(path).exists());
    let Some(program) = program else {
        test_support::skip("BAREPLANE_CONTAINERD2 names no containerd");
        return;
    };
    let version_output = Command::new(&program).arg("--version").output().expect("containerd runs");
    let version_output = String::from_utf8_lossy(&version_output.stdout).into_owned();
    let version = version_output.split_whitespace().nth(2).expect("containerd prints its version").to_owned();

    for config_text in CONFIGS_FOR_V2 {
        let tree = ImageTree::new(config_text.as_bytes());
        let output = tree.run("apply", &version, &[]);
        assert_eq!(
            output.status.code(),
            Some(0),
            "{config_text}: {}",
            String::from_utf8_lossy(&output.stderr)
        );

        let config_dump = dump_config_with(&program, &tree.config());
        let errors = String::from_utf8_lossy(&config_dump.stderr).into_owned();
        assert!(
            config_dump.status.success() && !errors.contains("Ignoring unknown key"),
            "{config_text}: {errors}"
        );

        let config_dump = String::from_utf8(config_dump.stdout).expect("a dump is UTF-8");
        for line in [&format!("sandbox = '{PAUSE_IMAGE}'"), "SystemdCgroup = true", "disabled_plugins = []"] {
            assert!(
                config_dump.lines().any(|actual| actual.trim() == line),
                "{config_text}: no {line} in {config_dump}"
            );
        }

        let bin_dir_lines: Vec<_> = config_dump.lines().filter(|line| line.contains("bin_dir")).collect();
        assert!(
            bin_dir_lines.iter().any(|line| line.contains("/opt/cni/bin")),
            "{config_text}: {bin_dir_lines:?}"
        );
    }
}

fn dump_config(text: &[u8]) -> Output {
    dump_config_with("containerd".as_ref(), text)
}

fn dump_config_with(program: &std::ffi::OsStr, text: &[u8]) -> Output {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let file = dir.path().join("config.toml");
    std::fs::write(&file, text).expect("a configuration is written");
    Command::new(program).arg("-c").arg(file).args(["config", "dump"]).output().expect("containerd runs")
}

/// Returns the version of the installed containerd if it is a 1.x, and reports a skip if not.
fn containerd_1_version() -> Option<String> {
    let output = Command::new("containerd").arg("--version").output().ok();
    let output = output.map_or_default(|output| String::from_utf8_lossy(&output.stdout).into_owned());
    let version =
        output.split_whitespace().nth(2).map(str::to_owned).filter(|version| version.starts_with("1."));
    if version.is_none() {
        test_support::skip("there is no containerd 1.x here");
    }
    version
}

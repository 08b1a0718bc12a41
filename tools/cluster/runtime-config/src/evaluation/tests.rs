//! Tests of the checks and fixes across containerd releases and config versions.
use super::*;
use proptest::prelude::*;

use crate::config::{GRPC_PLUGIN, RUNTIME_PLUGIN};

const PLATFORM: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/platform.yaml"));

const OLD_SECTION: &str = "plugins.\"io.containerd.grpc.v1.cri\"";
const NEW_SECTION: &str = "plugins.\"io.containerd.cri.v1.runtime\"";

/// Evaluates a text in a tree with these files, after `adjust` has changed the requirements.
fn evaluate_in(
    release: &str,
    text: Option<&str>,
    files: &[(&str, &str)],
    adjust: impl FnOnce(&mut DesiredConfig),
) -> Evaluation {
    let tree = tempfile::tempdir().unwrap();
    for (path, content) in files {
        let path = tree.path().join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, content).unwrap();
    }

    let platform = platform::parse(PLATFORM).unwrap();
    let host = platform.host("w1").unwrap();
    let mut desired_config = DesiredConfig::new(&platform, host, release.parse().unwrap());
    desired_config.kubernetes_minor = 35;
    desired_config.pause = Some("registry.k8s.io/pause:3.10.2".to_owned());
    adjust(&mut desired_config);
    evaluate(text, &Machine::tree(tree.path()), host, &desired_config).unwrap()
}

fn evaluate_for(release: &str, text: Option<&str>) -> Evaluation {
    evaluate_in(release, text, &[], |_| ())
}

/// Returns the status of a check's first finding.
fn status_of(evaluation: &Evaluation, check: &str) -> Option<Status> {
    let mut findings = evaluation.report.findings.iter().map(|item| &item.finding);
    findings.find(|finding| finding.check == check).map(|finding| finding.status)
}

fn runtime(section: &str, name: &str, runtime_type: &str) -> String {
    format!(
        "[{section}.containerd.runtimes.{name}]\nruntime_type = \"{runtime_type}\"\noptions = {{SystemdCgroup = true}}\n"
    )
}

/// Returns the names of the checks that do not pass, except for `release`.
fn failed_checks(release: &str, text: &str) -> Vec<String> {
    let report = evaluate_for(release, Some(text)).report;
    let findings = report.findings.into_iter().map(|item| item.finding);
    findings.filter(|f| f.status != Status::Pass && f.check != "release").map(|f| f.check).collect()
}

fn fixed_text(release: &str, text: &str) -> String {
    let evaluation = evaluate_for(release, Some(text));
    assert_eq!(evaluation.edit_errors, [""; 0], "{text}");
    evaluation.config_text.as_str().to_owned()
}

#[test]
fn creates_a_file_in_the_newest_version_of_each_release() {
    assert_eq!(
        evaluate_for("1.7", None).config_text.as_str(),
        "version = 2\n\n[plugins.\"io.containerd.grpc.v1.cri\".containerd.runtimes.runc]\n\
         runtime_type = \"io.containerd.runc.v2\"\n\n\
         [plugins.\"io.containerd.grpc.v1.cri\".containerd.runtimes.runc.options]\nSystemdCgroup = true\n\n\
         [plugins.\"io.containerd.grpc.v1.cri\"]\nsandbox_image = \"registry.k8s.io/pause:3.10.2\"\n"
    );

    for (release, version) in [("2.0", 3), ("2.2", 3), ("2.3", 4)] {
        assert_eq!(
            evaluate_for(release, None).config_text.as_str(),
            format!(
                "version = {version}\n\n[plugins.\"io.containerd.cri.v1.runtime\".containerd.runtimes.runc]\n\
                 runtime_type = \"io.containerd.runc.v2\"\n\n\
                 [plugins.\"io.containerd.cri.v1.runtime\".containerd.runtimes.runc.options]\nSystemdCgroup = true\n\n\
                 [plugins.\"io.containerd.cri.v1.images\".pinned_images]\nsandbox = \"registry.k8s.io/pause:3.10.2\"\n"
            )
        );
    }
}

#[test]
fn lowers_a_version_that_the_release_cannot_read() {
    assert!(fixed_text("1.6", "version = 3\n").starts_with("version = 2\n"));
    assert!(fixed_text("2.1", "version = 4 # new\n").starts_with("version = 3 # new\n"));
    assert!(failed_checks("2.1", "version = 4\n").contains(&"version".to_owned()));
}

#[test]
fn keeps_the_layout_of_an_older_version() {
    let fixed_config = fixed_text("2.3", "version = 2\n");
    assert!(
        fixed_config.contains("grpc.v1.cri\".containerd.runtimes.runc.options]\nSystemdCgroup = true"),
        "{fixed_config}"
    );
    assert!(!fixed_config.contains("cri.v1.runtime"));
}

#[test]
fn prepends_a_missing_version_and_refuses_version_1() {
    let full_names = "# ours\n[plugins.\"io.containerd.grpc.v1.cri\".cni]\nbin_dir = \"/opt/cni/bin\"\n";
    assert!(fixed_text("1.7", full_names).starts_with("version = 2\n# ours\n"));
    assert!(fixed_text("2.3", full_names).starts_with("version = 2\n# ours\n"));
    assert!(fixed_text("2.3", "oom_score = 0\n").starts_with("version = 4\noom_score = 0\n"));
    let docker_config = "disabled_plugins = [\"cri\"]\n";
    assert!(fixed_text("1.7", docker_config).starts_with("version = 2\ndisabled_plugins = []\n"));
    for old in ["[plugins.cri]\nsandbox_image = \"x\"\n", "disabled_plugins = [\"cri\", \"aufs\"]\n"] {
        assert_eq!(evaluate_for("1.7", Some(old)).edit_errors.len(), 1, "{old}");
    }
}

#[test]
fn reports_short_plugin_names() {
    let has_short_name = |text: &str| failed_checks("1.7", text).contains(&"plugin-name".to_owned());
    for text in [
        "disabled_plugins = [\"aufs\"]",
        "required_plugins = [\"cri\"]",
        "[plugins.opt]\npath = \"/opt\"",
        "[plugins.io.containerd.grpc.v1.cri]\nsandbox_image = \"x\"",
    ] {
        assert!(has_short_name(&format!("version = 2\n{text}\n")), "{text}");
    }

    assert!(!has_short_name(
        "version = 2\ndisabled_plugins = [\"cri\"]\n[plugins.\"io.containerd.internal.v1.opt\"]"
    ));
}

#[test]
fn sets_systemd_cgroup_only_on_runc_type_runtimes() {
    let table = "plugins.\"io.containerd.cri.v1.runtime\".containerd.runtimes";
    let config_text = format!(
        "version = 3\n[{table}.runc]\n[{table}.nvidia]\nruntime_type = \"io.containerd.runc.v2\"\n\
         options = {{ BinaryName = \"n\" }}\n[{table}.kata]\nruntime_type = \"io.containerd.kata.v2\"\n"
    );
    let fixed_config = fixed_text("2.0", &config_text);
    assert!(
        fixed_config.contains("options = { BinaryName = \"n\", SystemdCgroup = true }"),
        "{fixed_config}"
    );

    assert_eq!(fixed_config.matches("SystemdCgroup").count(), 2);
    let legacy_config =
        config_text.replace("cri.v1.runtime", "grpc.v1.cri").replace("version = 3", "version = 2");
    let legacy_config =
        self::fixed_text("1.7", &legacy_config.replace("io.containerd.runc.v2", "io.containerd.runc.v1"));
    assert!(legacy_config.contains(".runc]\nruntime_type = \"io.containerd.runc.v2\"\n"), "{legacy_config}");
    assert_eq!(legacy_config.matches("SystemdCgroup").count(), 2, "{legacy_config}");
}

#[test]
fn fixes_the_cni_directory_in_the_key_that_the_release_reads() {
    let v2_config =
        "version = 2\n[plugins.\"io.containerd.grpc.v1.cri\".cni]\n  bin_dir = \"/usr/lib/cni\"\n";
    assert!(fixed_text("1.6", v2_config).contains("  bin_dir = \"/opt/cni/bin\"\n"));
    let v3_config =
        "version = 3\n[plugins.'io.containerd.cri.v1.runtime'.cni]\nbin_dirs = ['/usr/lib/cni']\n";
    assert!(fixed_text("2.1", v3_config).contains("bin_dirs = ['/usr/lib/cni', \"/opt/cni/bin\"]"));
    assert!(!failed_checks("1.6", "version = 2\n").contains(&"cni-bin".to_owned()), "the default is right");
}

#[test]
fn mirrors_fail_with_config_path_and_warn_without_it() {
    let registry = "version = 2\n[plugins.\"io.containerd.grpc.v1.cri\".registry]\n";
    let mirror = "[plugins.\"io.containerd.grpc.v1.cri\".registry.mirrors.\"docker.io\"]\nendpoint = []\n";
    let path = "config_path = \"/etc/containerd/certs.d\"\n";
    let status = |text: &str| {
        let findings = evaluate_for("1.7", Some(text)).report.findings;
        findings.into_iter().find(|item| item.finding.check == "registry").unwrap().finding.status
    };
    assert_eq!(status(&format!("{registry}{path}{mirror}")), Status::Fail);
    assert_eq!(status(&format!("{registry}{mirror}")), Status::Warn);
    assert_eq!(status(&format!("{registry}{path}")), Status::Pass);
}

#[test]
fn reports_sections_of_another_version() {
    let documented_config = "version = 3\n[plugins.\"io.containerd.grpc.v1.cri\"]\nsandbox_image = \"x\"\n";
    assert!(failed_checks("2.0", documented_config).contains(&"section-ignored".to_owned()));
}

#[test]
fn an_import_may_set_the_pause_image_if_the_document_names_none() {
    let import = (
        "etc/containerd/extra.toml",
        "[plugins.\"io.containerd.cri.v1.images\".pinned_images]\nsandbox = \"x\"\n",
    );
    let status = |pause: Option<&str>| {
        let config_text = Some("version = 3\nimports = ['extra.toml']\n");
        let evaluation =
            evaluate_in("2.0", config_text, &[import], |desired| desired.pause = pause.map(str::to_owned));
        status_of(&evaluation, "import").unwrap()
    };
    assert_eq!(
        (status(None), status(Some("x")), status(Some("y"))),
        (Status::Pass, Status::Pass, Status::Fail)
    );
}

#[test]
fn containerd_1_is_a_warning_from_kubernetes_1_36_and_a_failure_from_1_38() {
    for (minor, status) in [(36, Status::Warn), (37, Status::Warn), (38, Status::Fail)] {
        let evaluation = evaluate_in("1.7", None, &[], |desired| desired.kubernetes_minor = minor);
        assert_eq!(status_of(&evaluation, "release"), Some(status), "{minor}");
    }
}

#[test]
fn the_image_repository_decides_the_pause_image_and_a_mirror_is_never_given_up() {
    let pause_after_fix = |current: &str, repository: Option<&str>, minor| {
        let config_text = format!("version = 2\n[{OLD_SECTION}]\nsandbox_image = \"{current}\"\n");
        let evaluation = evaluate_in("1.7", Some(&config_text), &[], |desired| {
            desired.pause = None;
            desired.image_repository = repository.map(str::to_owned);
            desired.kubernetes_minor = minor;
        });
        let item = evaluation.config_text.get(&["plugins", GRPC_PLUGIN, "sandbox_image"]);
        item.unwrap().as_str().unwrap().to_owned()
    };
    assert_eq!(pause_after_fix("m.lan:5000/k8s/pause:3.8", None, 34), "m.lan:5000/k8s/pause:3.8");
    assert_eq!(pause_after_fix("k8s.gcr.io/pause:3.6", None, 34), "registry.k8s.io/pause:3.10.1");
    assert_eq!(pause_after_fix("m.lan/pause:3.8", Some("n.lan/k8s"), 36), "n.lan/k8s/pause:3.10.2");
    assert_eq!(pause_after_fix("m.lan/pause:3.12", Some("n.lan"), 50), "n.lan/pause:3.12");
}

#[test]
fn the_shims_of_version_1_fail_from_2_0_on() {
    for shim in ["io.containerd.runc.v1", "io.containerd.runtime.v1.linux"] {
        let config_text = format!("version = 2\n{}", runtime(OLD_SECTION, "old", shim));
        let status = |release| status_of(&evaluate_for(release, Some(&config_text)), "runtime-type");
        assert_eq!((status("1.7"), status("2.0")), (Some(Status::Warn), Some(Status::Fail)), "{shim}");
        assert!(!fixed_text("2.1", &config_text).contains(shim));
        let with_program = config_text.replace("SystemdCgroup = true", "Runtime = 'runsc'");
        assert!(fixed_text("2.1", &with_program).contains(shim), "another program would be lost");
    }
}

#[test]
fn a_missing_shim_fails_the_default_runtime_once_containerd_is_installed() {
    let kata = runtime(NEW_SECTION, "kata", "io.containerd.kata.v2");
    let status = |default: &str, programs: &[(&str, &str)]| {
        let config_text =
            format!("version = 3\n[{NEW_SECTION}.containerd]\ndefault_runtime_name = '{default}'\n{kata}");
        status_of(&evaluate_in("2.2", Some(&config_text), programs, |_| ()), "runtime-type")
    };

    let programs = [("usr/bin/containerd-shim-runc-v2", ""), ("usr/local/bin/containerd-shim-kata-v2", "")];
    assert_eq!(
        (status("kata", &programs[..1]), status("runc", &programs[..1])),
        (Some(Status::Fail), Some(Status::Warn))
    );
    assert_eq!((status("kata", &programs), status("kata", &[])), (None, None));
}

#[test]
fn only_containerd_1_loses_its_built_in_runtime() {
    let config_text = format!("version = 2\n{}", runtime(OLD_SECTION, "crun", "io.containerd.runc.v2"));
    assert!(failed_checks("1.7", &config_text).contains(&"default-runtime".to_owned()));
    assert!(!failed_checks("2.0", &config_text).contains(&"default-runtime".to_owned()));
    assert_eq!(failed_checks("1.7", &fixed_text("1.7", &config_text)), [""; 0]);
}

#[test]
fn the_section_of_version_2_counts_in_version_3_from_2_3_on() {
    let config_text = format!("version = 3\n{}", runtime(OLD_SECTION, "runc", "io.containerd.runc.v2"));
    let status = |release| status_of(&evaluate_for(release, Some(&config_text)), "systemd-cgroup");
    assert_eq!((status("2.2"), status("2.3")), (Some(Status::Fail), Some(Status::Pass)));
}

#[test]
fn another_socket_is_right_if_the_kubelet_uses_it() {
    let config_text = Some("version = 2\n[grpc]\naddress = '/run/k/c.sock'\n");
    let kubelet = ("var/lib/kubelet/config.yaml", "containerRuntimeEndpoint: unix:///run/k/c.sock\n");
    assert_eq!(status_of(&evaluate_for("1.7", config_text), "socket"), Some(Status::Fail));
    assert_eq!(status_of(&evaluate_in("1.7", config_text, &[kubelet], |_| ()), "socket"), None);
}

#[test]
fn a_failure_that_only_the_fixed_file_has_is_reported() {
    let config_text = format!("[{OLD_SECTION}.containerd]\nsnapshotter = 'none'\n");
    let evaluation = evaluate_for("1.7", Some(&config_text));
    let remaining: Vec<_> = evaluation.report.unfixable_failures().map(|finding| &finding.check).collect();
    assert_eq!(remaining, ["snapshotter"]);
}

#[test]
fn findings_show_no_credentials() {
    let config_text = format!(
        "version = 2\n[{OLD_SECTION}]\nregistry = {{config_path = '/c', configs = {{r = {{tls = {{}}, auth = {{password = 'hunter2'}}}}}}}}\n"
    );
    let evaluation = evaluate_for("1.7", Some(&config_text));
    assert_eq!(status_of(&evaluation, "registry"), Some(Status::Fail));
    assert!(!format!("{:?}", evaluation.report.findings).contains("hunter2"));
}

#[test]
fn allows_registry_credentials_with_config_path() {
    let fails = |release: &str, table: &str| {
        let registry = "plugins.\"io.containerd.grpc.v1.cri\".registry";
        let config_text =
            format!("version = 2\n[{registry}]\nconfig_path = '/c'\n[{registry}.configs.r.{table}]\n");
        failed_checks(release, &config_text).contains(&"registry".to_owned())
    };
    assert!(!fails("1.7", "auth") && !fails("2.1", "auth"));
    assert!(fails("1.7", "tls"));
}

proptest! {
    /// For any input file, the fix leaves nothing to fix, is idempotent, and keeps comments and line endings.
    #[test]
    fn fix_is_complete_idempotent_and_preserves_formatting(
        release in prop::sample::select(vec!["1.6", "1.7", "2.0", "2.1", "2.3"]),
        version in prop::sample::select(vec!["", "version = 2\n", "version = 3\n", "version = 4\n"]),
        head in prop::sample::select(vec!["", "# ours\n", "oom_score = 0\n", "disabled_plugins = [\n  \"cri\", # no\n  \"io.containerd.grpc.v1.cri\",\n]\n"]),
        quote in prop::sample::select(vec!["'", "\""]),
        body in prop::sample::subsequence(vec![
            "[plugins.@]\n  # inner\n", "sandbox_image = 'x'\n", "[plugins.@.cni]\n  bin_dir = \"/usr/lib/cni\" # debian\n",
            "[plugins.@.containerd]\n", "default_runtime_name = \"runc\"\n", "  [plugins.@.containerd.runtimes.runc]\n",
            "    runtime_type = \"io.containerd.runc.v2\"\n", "    [plugins.@.containerd.runtimes.runc.options]\n",
            "      SystemdCgroup = false\n", "      BinaryName = \"\"", "\n\n# end\n",
        ], 0..11),
        crlf in any::<bool>(),
    ) {
        let plugin = if version == "version = 2\n" || version.is_empty() { GRPC_PLUGIN } else { RUNTIME_PLUGIN };
        let body = body.concat().replace('@', &format!("{quote}{plugin}{quote}"));
        let text = format!("{version}{head}{body}");
        let text = if crlf { text.replace('\n', "\r\n") } else { text };
        if TomlText::parse(text.as_str()).is_ok() {
            let first = evaluate_for(release, Some(&text));
            prop_assert!(first.edit_errors.is_empty(), "{:?} of {text:?}", first.edit_errors);
            let second = evaluate_for(release, Some(first.config_text.as_str()));
            prop_assert_eq!(first.config_text.as_str(), second.config_text.as_str());
            let fixable_findings: Vec<_> = second.report.findings.iter().filter(|item| item.is_fixable).collect();
            prop_assert!(fixable_findings.is_empty(), "{fixable_findings:?}");
            prop_assert_eq!(first.config_text.as_str().contains('\r'), text.contains('\r'));
            for comment in ["# ours", "# inner", "# debian", "# end"] {
                prop_assert_eq!(first.config_text.as_str().contains(comment), text.contains(comment));
            }
        }
    }
}

#[test]
fn version_1_fails_only_on_releases_that_ignore_its_sections() {
    let config_text = "[plugins.cri]\nsandbox_image = \"registry.k8s.io/pause:3.10.1\"\n[plugins.cri.containerd.runtimes.runc]\nruntime_type = \"io.containerd.runc.v2\"\noptions = {SystemdCgroup = true}\n";
    let fails = |release: &str| {
        let findings = evaluate_for(release, Some(config_text)).report.findings;
        findings
            .into_iter()
            .any(|item| item.finding.check == "version" && item.finding.status == Status::Fail)
    };
    assert!(!fails("1.7") && !fails("2.3") && fails("2.1"), "only 2.0 to 2.2 ignore its sections");
}

#[test]
fn mirrors_fail_on_2_2_0_and_2_2_1() {
    let config_text = "version = 2\n[plugins.\"io.containerd.grpc.v1.cri\".registry.mirrors.\"docker.io\"]\nendpoint = [\"https://m\"]\n";
    let fails = |release: &str| {
        let findings = evaluate_for(release, Some(config_text)).report.findings;
        findings
            .into_iter()
            .any(|item| item.finding.check == "registry" && item.finding.status == Status::Fail)
    };
    assert!(fails("2.2.0") && fails("2.2.1") && !fails("2.2.2") && !fails("2.1.9"));
}

//! Tests of the checks and fixes across containerd releases and config versions.
use super::*;
use proptest::prelude::*;
use records::Status;

const PLATFORM: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/platform.yaml"));

fn evaluate_for(release: &str, text: Option<&str>) -> Evaluation {
    let platform = platform::parse(PLATFORM).unwrap();
    let host = platform.host("w1").unwrap();
    let mut desired_config = DesiredConfig::new(&platform, host, release.parse().unwrap());
    desired_config.kubernetes_minor = 35;
    evaluate(text, host, &desired_config)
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
    assert!(
        fixed_config.contains(&format!("[{table}.runc]\nruntime_type = \"io.containerd.runc.v2\"\n")),
        "{fixed_config}"
    );
    assert_eq!(fixed_config.matches("SystemdCgroup").count(), 2);
    let legacy_config =
        config_text.replace("cri.v1.runtime", "grpc.v1.cri").replace("version = 3", "version = 2");
    let legacy_config =
        self::fixed_text("1.7", &legacy_config.replace("io.containerd.runc.v2", "io.containerd.runc.v1"));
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
fn an_import_may_set_the_pause_image_if_the_expected_one_is_unknown() {
    let mut evaluation = evaluate_for("1.7", None);
    let imported_config = "[plugins.\"io.containerd.cri.v1.images\".pinned_images]\nsandbox = \"x\"\n";
    let imported_config = TomlText::parse(imported_config).unwrap();
    let platform = platform::parse(PLATFORM).unwrap();
    let mut desired_config =
        DesiredConfig::new(&platform, platform.host("w1").unwrap(), "2.0".parse().unwrap());
    let mut status = |pause: Option<&str>| {
        desired_config.pause_image = pause.map(str::to_owned);
        check_import(
            "extra.toml",
            &imported_config,
            3,
            &desired_config,
            &TomlText::parse("").unwrap(),
            &mut evaluation.report,
        );
        evaluation.report.findings.last().unwrap().finding.status
    };
    assert_eq!((status(None), status(Some("x"))), (Status::Pass, Status::Pass));
    assert_eq!(status(Some("y")), Status::Fail);
}

#[test]
fn containerd_1_is_a_warning_from_kubernetes_1_36_and_a_failure_from_1_38() {
    let platform = platform::parse(PLATFORM).unwrap();
    let host = platform.host("w1").unwrap();
    for (minor, status) in [(36, Status::Warn), (37, Status::Warn), (38, Status::Fail)] {
        let desired_config = DesiredConfig {
            kubernetes_minor: minor,
            ..DesiredConfig::new(&platform, host, "1.7".parse().unwrap())
        };
        let finding = evaluate(None, host, &desired_config).report.findings.remove(0).finding;
        assert_eq!((finding.check.as_str(), finding.status), ("release", status), "{minor}");
    }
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

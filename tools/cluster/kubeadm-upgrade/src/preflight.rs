//! Checks what on this node would make the upgrade fail, or lose a setting.

use std::fs;
use std::path::Path;

use cli::Context;
use node::ContainerdSupport;
use process::ProcessExit;
use records::{Finding, Status};
use serde_json::Value;

use crate::edits::{self, Comparison};
use crate::installation::{self, Installation, KUBEADM_FLAGS, NodeState, PAUSE_FLAG};
use crate::options::UpgradeArgs;
use crate::progress::Progress;
use crate::versions::{self, Version, minor, series};
use crate::work::{Phase, REMOVES_PAUSE_FLAG, Work};
use crate::{kubeadm_run, programs, refusal, warning};

/// Flags of the kubelet, and the first minor version that does not start with them.
const REMOVED_KUBELET_FLAGS: [(&str, u64); 21] = [
    ("--cloud-config", 34),
    ("--register-schedulable", 34),
    (PAUSE_FLAG, 35),
    ("--application-metrics-count-limit", 37),
    ("--boot-id-file", 37),
    ("--container-hints", 37),
    ("--containerd", 37),
    ("--containerd-namespace", 37),
    ("--enable-load-reader", 37),
    ("--event-storage-age-limit", 37),
    ("--event-storage-event-limit", 37),
    ("--global-housekeeping-interval", 37),
    ("--log-cadvisor-usage", 37),
    ("--machine-id-file", 37),
    ("--storage-driver-buffer-duration", 37),
    ("--storage-driver-db", 37),
    ("--storage-driver-host", 37),
    ("--storage-driver-password", 37),
    ("--storage-driver-secure", 37),
    ("--storage-driver-table", 37),
    ("--storage-driver-user", 37),
];
const REJECTS_CGROUP_V1: u64 = 35;

/// Returns the findings for a node on which `work` is due. An upgrade that has begun is not checked again: its
/// files are half rewritten, and only finishing it helps.
pub(crate) fn check(
    node: &Installation,
    args: &UpgradeArgs,
    state: &NodeState,
    work: &Work,
    progress: Option<&Progress>,
) -> cli::Result<Vec<Finding>> {
    let mut findings = Vec::new();
    if work.kubeadm_stage.is_some() {
        findings.extend(check_patches(node, args)?);
    }
    if work.phase != Phase::NotStarted {
        return Ok(findings);
    }

    let host = &node.host.name;
    let wanted = &node.target.kubernetes;
    if work.kubeadm_stage.is_some() {
        findings.extend(check_kubelet_flags(host, &kubelet_flag_files(node), wanted));
        findings.extend(check_containerd_minimum(host, state.containerd.in_effect(), wanted));
        findings.extend(check_disk_space(node));
        findings.extend(check_configuration(node, args, state, progress)?);
    }

    if let Some((current, wanted)) = state.containerd.in_effect().zip(work.containerd.as_ref()) {
        findings.extend(check_containerd_path(host, current, wanted));
        findings.extend(check_containerd_config(node, wanted)?);
    }
    Ok(findings)
}

fn check_patches(node: &Installation, args: &UpgradeArgs) -> cli::Result<Option<Finding>> {
    let recorded = node.root.recorded_patches().context("reading the node's settings")?.unwrap_or_default();
    let why = match kubeadm_run::patches_directory(node, args)? {
        Some(directory) if !node.root.path(&directory).is_dir() => {
            format!("the directory {directory} is missing")
        }
        Some(directory) if node.list(&directory).is_empty() && !recorded.is_empty() => {
            format!("the node was set up with patches, but {directory} is empty")
        }
        None if !recorded.is_empty() => {
            "the node was set up with patches, which kubeadm would drop".to_owned()
        }
        _ => return Ok(None),
    };

    let fix = "name the directory with the patches in --patches, or give the same --extra as when the node was set up";
    let want = Some(recorded.join(", ")).filter(|names| !names.is_empty());
    Ok(Some(Finding { want, ..refusal(&node.host.name, "patches", why, fix) }))
}

/// Returns the path and text of each file that can give the kubelet flags.
fn kubelet_flag_files(node: &Installation) -> Vec<(String, String)> {
    let mut paths =
        vec![KUBEADM_FLAGS.to_owned(), "/etc/default/kubelet".into(), "/etc/sysconfig/kubelet".into()];
    for units in ["/etc/systemd/system", "/usr/lib/systemd/system"] {
        let drop_ins = format!("{units}/kubelet.service.d");
        let names = node
            .list(&drop_ins)
            .into_iter()
            .filter(|name| Path::new(name).extension() == Some("conf".as_ref()));
        paths.extend(
            names.map(|name| format!("{drop_ins}/{name}")).chain([format!("{units}/kubelet.service")]),
        );
    }

    paths.iter().map(|path| (path.clone(), node.text(path))).collect()
}

fn uncommented_lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter(|line| !line.trim_start().starts_with(['#', ';']))
}

fn check_kubelet_flags(host: &str, files: &[(String, String)], wanted: &Version) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (path, text) in files {
        let lines = uncommented_lines(text);
        let words: Vec<_> = lines.flat_map(|line| line.split([' ', '\t', '=', '"', '\''])).collect();
        for (flag, removed_in) in REMOVED_KUBELET_FLAGS {
            let is_removed_by_kubeadm =
                path == KUBEADM_FLAGS && flag == PAUSE_FLAG && minor(wanted) == REMOVES_PAUSE_FLAG;
            if minor(wanted) >= removed_in && words.contains(&flag) && !is_removed_by_kubeadm {
                let why = format!("the kubelet of 1.{removed_in} and later does not start with {flag}");
                let finding = refusal(host, "kubelet-flags", why, "remove the flag from the file");
                findings.push(Finding { file: Some(path.clone()), ..finding });
            }
        }
    }

    findings
}

/// Compares the node's files with the configuration in the cluster, from which kubeadm writes them again.
fn check_configuration(
    node: &Installation,
    args: &UpgradeArgs,
    state: &NodeState,
    progress: Option<&Progress>,
) -> cli::Result<Vec<Finding>> {
    let host = &node.host.name;
    let configs = node.api().and_then(|api| {
        api.cluster_config()
            .and_then(|cluster| Ok((cluster, api.kubelet_config()?)))
            .context("reading the cluster's configuration")
    });
    let (cluster, kubelet) = match configs {
        Ok(configs) => configs,
        Err(error) => {
            let finding =
                warning(host, "api", "the cluster's configuration cannot be read, which kubeadm needs too");
            return Ok(vec![Finding { status: Status::Unknown, ..finding.with_current(error) }]);
        }
    };

    let has_passed =
        progress.and_then(|progress| progress.checked_files.as_ref()) == Some(&edits::digest(node, args)?);
    let mut findings =
        Comparison { node, args, state, cluster: &cluster, kubelet: &kubelet, has_passed }.findings()?;
    findings.extend(check_cgroup(node, &kubelet));
    Ok(findings)
}

fn check_cgroup(node: &Installation, cluster_kubelet_config: &Value) -> Option<Finding> {
    let has = |name: &str| node.root.path("/sys/fs/cgroup").join(name).exists();
    let is_v1 = !has("cgroup.controllers") && has("memory");

    // A patch may set the field on this node alone.
    let own_config =
        yaml::parse(&node.text("/var/lib/kubelet/config.yaml")).map(|config| config.value.to_json());
    let is_allowed = [cluster_kubelet_config, &own_config.unwrap_or_default()]
        .iter()
        .any(|config| config["failCgroupV1"] == false)
        || kubelet_flag_files(node)
            .iter()
            .any(|(_, text)| uncommented_lines(text).any(|line| line.contains("--fail-cgroupv1=false")));

    if is_v1 && !is_allowed && minor(&node.target.kubernetes) >= REJECTS_CGROUP_V1 {
        let fix = "boot with systemd.unified_cgroup_hierarchy=1; or roll out `failCgroupV1: false` first, and give kubeadm --ignore-preflight-errors=SystemVerification";
        let why = "the kubelet of 1.35 and later does not start on cgroup v1";
        Some(refusal(&node.host.name, "cgroup", why, fix).with_current("v1").with_expected("v2"))
    } else {
        None
    }
}

fn check_disk_space(node: &Installation) -> Option<Finding> {
    let manifest = node.etcd.as_ref()?;
    let needed_bytes = size_of(&node.root.path(&manifest.flag_file("--data-dir")?));
    let statistics = nix::sys::statvfs::statvfs(&node.root.path("/etc/kubernetes")).ok()?;
    let free_bytes = u128::from(statistics.blocks_available()) * u128::from(statistics.fragment_size());

    if free_bytes < u128::from(needed_bytes) {
        let why = "there is no room for kubeadm's copy of etcd's data in /etc/kubernetes/tmp";
        Some(
            refusal(
                &node.host.name,
                "disk-space",
                why,
                "free some space; earlier upgrades may have left copies there",
            )
            .with_current(format!("{} MiB", free_bytes >> 20))
            .with_expected(format!("{} MiB", needed_bytes >> 20)),
        )
    } else {
        None
    }
}

fn size_of(directory: &Path) -> u64 {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let sizes = entries.filter_map(|entry| {
        let metadata = entry.metadata().ok()?;
        Some(if metadata.is_dir() { size_of(&entry.path()) } else { metadata.len() })
    });
    sizes.sum()
}

/// A control plane's `kubeadm upgrade` runs before its containerd is replaced, so that takes a run of its own.
fn check_containerd_minimum(host: &str, current: Option<&Version>, kubernetes: &Version) -> Option<Finding> {
    let current = current.filter(|current| {
        ContainerdSupport::of(current.numbers[0], minor(kubernetes)) == ContainerdSupport::Removed
    })?;
    let fix = "raise cluster.runtime.containerd and roll that out before you raise cluster.kubernetes";
    let why = "Kubernetes 1.38 and later do not support containerd 1.x";
    Some(refusal(host, "containerd", why, fix).with_current(current).with_expected("2.0"))
}

/// containerd tests upgrades to the next minor version, from 1.6 and 1.7 to 2.0, and between consecutive
/// releases with long-term support (its RELEASES.md). Others usually work on a drained node.
fn check_containerd_path(host: &str, from: &Version, to: &Version) -> Option<Finding> {
    let is_tested = match (series(from), series(to)) {
        ((1, 6 | 7), (2, 0)) | ((1, 7), (2, 3)) => true,
        (from, to) => from.0 == to.0 && to.1 <= from.1 + 1,
    };
    let why = "containerd does not test upgrades that skip releases";
    if is_tested {
        return None;
    }
    Some(warning(host, "containerd", why).with_current(from).with_expected(versions::as_written(to)))
}

/// Asks runtime-config whether it can make the configuration fit the new containerd.
fn check_containerd_config(node: &Installation, wanted: &Version) -> cli::Result<Vec<Finding>> {
    let version = versions::as_written(wanted);
    let output =
        node.run_command("runtime-config", &["plan", "--containerd-version", &version].map(Into::into))?;
    let why = |reason: &str| format!("containerd {version} cannot use the configuration: {reason}");
    if !matches!(output.exit, ProcessExit::Code(0 | 1)) {
        let fix = format!("see `runtime-config check --containerd-version {version}`");
        return Ok(vec![refusal(
            &node.host.name,
            "containerd",
            why(&programs::failure_reason(&output)),
            fix,
        )]);
    }

    let findings = installation::records::<Finding>(&output, "finding").into_iter();
    let failures = findings.filter(|finding| finding.status == Status::Fail && finding.check != "restart");
    let refusals = failures.map(|failure| Finding {
        fix: failure.fix,
        file: failure.file,
        line: failure.line,
        current: failure.current,
        ..refusal(&node.host.name, "containerd", why(&failure.why), "")
    });
    Ok(refusals.collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::versions::v;

    fn is_refused(path: &str, text: &str, version: &str) -> bool {
        !check_kubelet_flags("w1", &[(path.into(), text.into())], &v(version)).is_empty()
    }

    #[test]
    fn only_kubeadm_1_35_removes_the_pause_flag_and_only_from_its_own_file() {
        let flags = "ARGS=\"--v=2 --pod-infra-container-image=mirror.test/pause:3.10\"\n";
        assert!(!is_refused(KUBEADM_FLAGS, flags, "1.35.4"));
        assert!(is_refused(KUBEADM_FLAGS, flags, "1.36.3"));
        assert!(is_refused("/etc/default/kubelet", flags, "1.35.4"));
        assert!(!is_refused("/etc/default/kubelet", flags, "1.34.3"));
    }

    #[test]
    fn finds_removed_flags_in_units_but_not_in_comments_or_longer_names() {
        let unit = "/etc/systemd/system/kubelet.service.d/site.conf";
        assert!(is_refused(unit, "Environment='EXTRA=--cloud-config /etc/cloud.conf'\n", "1.34.3"));
        assert!(is_refused(
            unit,
            "ExecStart=/usr/bin/kubelet \\\n\t--register-schedulable=false\n",
            "1.34.3"
        ));
        assert!(!is_refused(
            unit,
            "  # --cloud-config=x\n; --cloud-config=x\nA=--cloud-config-dir=x\n",
            "1.34.3"
        ));
    }

    #[test]
    fn containerd_1_is_refused_from_kubernetes_1_38() {
        for (containerd, kubernetes, is_refused) in
            [("1.7.28", "1.37.2", false), ("1.7.28", "1.38.0", true), ("2.0.0", "1.38.0", false)]
        {
            let finding = check_containerd_minimum("w1", Some(&v(containerd)), &v(kubernetes));
            assert_eq!(finding.is_some(), is_refused, "{containerd} {kubernetes}");
        }
    }

    #[test]
    fn warns_of_containerd_upgrades_that_skip_releases() {
        for (from, to) in [("1.6.20", "1.7"), ("1.6.20", "2.0"), ("1.7.28", "2.3"), ("2.2.1", "2.2.3")] {
            assert!(check_containerd_path("w1", &v(from), &v(to)).is_none(), "{from} {to}");
        }
        for (from, to) in [("1.6.20", "2.3"), ("2.0.7", "2.2")] {
            assert_eq!(check_containerd_path("w1", &v(from), &v(to)).unwrap().status, Status::Warn);
        }
    }
}

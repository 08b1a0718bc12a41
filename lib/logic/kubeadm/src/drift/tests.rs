//! Drift checks on small directory trees. The conformance plug-ins cover the files that kubeadm itself
//! writes.

use std::fs;

use platform::Platform;
use records::Status;

use super::{DesiredSettings, InspectionScope};
use crate::{ExtraConfig, InitOptions, NodeChecker, NodeRoot};

const EXAMPLE_PLATFORM: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/platform.yaml"));
const SCHEDULER_MANIFEST: &str = "/etc/kubernetes/manifests/kube-scheduler.yaml";

/// The tests write the scheduler's manifest, with the flags that they are about.
fn example_without_scheduler_flags() -> platform::Platform {
    let mut platform = platform::parse(EXAMPLE_PLATFORM).unwrap();
    platform.cluster.scheduler.flags.clear();
    platform.cluster.kubelet_certificates = None;
    platform
}

struct TestNode {
    _dir: tempfile::TempDir,
    root: NodeRoot,
    platform: Platform,
    options: InitOptions,
}

impl TestNode {
    /// Creates the node cp1 with only a scheduler manifest.
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let root = NodeRoot::new(dir.path());
        let node = Self {
            _dir: dir,
            root,
            platform: example_without_scheduler_flags(),
            options: InitOptions::default(),
        };
        node.write("/var/lib/bareplane/kubeadm/lock", "");
        node.write(SCHEDULER_MANIFEST, &scheduler_manifest("--leader-elect=true"));
        node
    }

    fn write(&self, path: &str, content: &str) {
        let path = self.root.path(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }

    fn checker_and_desired(&self) -> (NodeChecker<'_>, DesiredSettings) {
        let host = self.platform.host("cp1").unwrap();
        let desired = DesiredSettings::for_init(&self.platform, host, &self.options, &self.root).unwrap();
        (NodeChecker::new("test", &self.platform, host), desired)
    }

    fn store_baseline(&self) {
        let (checker, desired) = self.checker_and_desired();
        desired.store_baseline(&checker, &self.root).unwrap();
    }

    fn messages(&self, status: Status) -> Vec<String> {
        let (mut checker, desired) = self.checker_and_desired();
        checker.check_drift(&self.root, &desired, InspectionScope::Tree).unwrap();
        checker
            .findings
            .into_iter()
            .filter(|finding| finding.status == status)
            .map(|finding| finding.why)
            .collect()
    }

    fn failures(&self) -> Vec<String> {
        self.messages(Status::Fail)
    }
}

fn scheduler_manifest(flags: &str) -> String {
    format!(
        "metadata: {{name: kube-scheduler}}\nspec: {{containers: [{{name: kube-scheduler, command: [kube-scheduler, {flags}]}}]}}"
    )
}

#[test]
fn reports_a_deleted_default_flag_or_manifest() {
    let node = TestNode::new();
    node.store_baseline();
    assert!(node.failures().is_empty());
    node.write(SCHEDULER_MANIFEST, &scheduler_manifest(""));
    assert_eq!(node.failures(), ["--leader-elect is in the documents, but not in effect"]);
    fs::remove_file(node.root.path(SCHEDULER_MANIFEST)).unwrap();
    assert_eq!(node.failures(), ["a file that kubeadm writes is missing or empty"]);
}

#[test]
fn accepts_an_unknown_flag_that_kubeadm_wrote() {
    let node = TestNode::new();
    node.write(SCHEDULER_MANIFEST, &scheduler_manifest("--new-default=1"));
    assert_eq!(node.failures(), ["--new-default is in effect, but not in the documents"]);
    node.store_baseline();
    assert!(node.failures().is_empty());
}

#[test]
fn accepts_a_document_change_that_was_applied_by_hand() {
    let mut node = TestNode::new();
    node.store_baseline();
    let extra_config_yaml = "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\nscheduler: {extraArgs: [{name: v, value: '4'}]}";
    node.options.extra_configs.push(ExtraConfig::parse(extra_config_yaml).unwrap());
    assert_eq!(node.failures(), ["--v is in the documents, but not in effect"]);
    node.write(SCHEDULER_MANIFEST, &scheduler_manifest("--leader-elect=true, --v=4"));
    assert!(node.failures().is_empty());
}

#[test]
fn reports_a_manifest_backup_unless_it_is_hidden() {
    let node = TestNode::new();
    node.write("/etc/kubernetes/manifests/.kube-scheduler.yaml", &scheduler_manifest(""));
    assert!(node.failures().is_empty());
    node.write(&format!("{SCHEDULER_MANIFEST}.bak"), &scheduler_manifest(""));
    assert_eq!(
        node.failures(),
        ["second manifest kube-scheduler.yaml.bak is in effect, but not in the documents"]
    );
}

#[test]
fn reports_a_changed_patch_until_it_is_accepted() {
    let mut node = TestNode::new();
    node.options.patches = Some("/patches".into());
    node.write("/patches/etcd.yaml", "old");
    node.store_baseline();
    node.write("/patches/etcd.yaml", "new");
    assert_eq!(node.failures(), ["patch etcd.yaml has another value than in the documents"]);
    node.checker_and_desired().1.accept_unobservable(&node.root).unwrap();
    assert!(node.failures().is_empty());
}

#[test]
fn a_joined_node_takes_the_patches_of_a_join_configuration_if_it_has_them() {
    let mut node = TestNode::new();
    let extra =
        "{apiVersion: kubeadm.k8s.io/v1beta4, kind: JoinConfiguration, patches: {directory: /patches}}";
    node.options.extra_configs.push(ExtraConfig::parse(extra).unwrap());

    let has_patches = || {
        let host = node.platform.host("w1").unwrap();
        DesiredSettings::for_join(&node.platform, host, &node.options, None, &node.root).unwrap().has_patches
    };
    assert!(!has_patches());
    node.write("/patches/kubeletconfiguration.yaml", "maxPods: 50");
    assert!(has_patches());
}

#[test]
fn kubelet_extra_args_override_its_config_file() {
    let node = TestNode::new();
    node.write("/var/lib/kubelet/config.yaml", "cgroupDriver: systemd\nmaxPods: 110\n");
    assert!(node.failures().is_empty());
    node.write("/etc/sysconfig/kubelet", "KUBELET_EXTRA_ARGS=--v=2 --max-pods 30\n");
    assert_eq!(node.failures(), ["maxPods has another value than in the documents"]);
}

#[test]
fn certificate_needs_the_vip_but_not_the_names_of_new_control_planes() {
    let node = TestNode::new();
    let issue_certificate = |names: &[&str]| {
        let names: Vec<_> = names.iter().map(ToString::to_string).collect();
        node.write(
            "/etc/kubernetes/pki/apiserver.crt",
            &rcgen::generate_simple_self_signed(names).unwrap().cert.pem(),
        );
    };

    issue_certificate(&["10.77.0.100", "cp1", "10.77.0.21", "cp2", "10.77.0.22"]);
    assert!(node.failures().is_empty());
    assert_eq!(node.messages(Status::Warn), ["apiserver.crt lacks names of control planes: cp3, 10.77.0.23"]);
    issue_certificate(&["cp1", "10.77.0.21"]);
    assert_eq!(node.failures(), ["apiserver.crt name 10.77.0.100 is in the documents, but not in effect"]);
}

#[test]
fn proxy_mode_is_unknown_in_a_tree_without_a_baseline() {
    let mut node = TestNode::new();
    assert!(node.messages(Status::Unknown).is_empty());
    node.options
        .extra_configs
        .push(ExtraConfig::parse("apiVersion: v1alpha1\nkind: KubeProxyConfiguration\nmode: ipvs").unwrap());
    assert_eq!(node.messages(Status::Unknown).len(), 1);
    node.store_baseline();
    assert!(node.messages(Status::Unknown).is_empty());
}

#[test]
fn tells_a_flag_of_earlier_documents_from_one_added_by_hand() {
    let mut node = TestNode::new();
    node.platform.cluster.scheduler.flags.insert("v".into(), "4".into());
    node.write(SCHEDULER_MANIFEST, &scheduler_manifest("--leader-elect=true, --v=4"));
    node.store_baseline();
    node.platform.cluster.scheduler.flags.clear();
    node.write(SCHEDULER_MANIFEST, &scheduler_manifest("--leader-elect=true, --profiling=false, --v=4"));

    let (mut checker, desired) = node.checker_and_desired();
    let differences = checker.compare_settings(&node.root, &desired, InspectionScope::Tree).unwrap();
    let origins: Vec<_> =
        differences[&super::Source::Scheduler].iter().map(|d| (d.name.as_str(), d.is_manual)).collect();
    assert_eq!(origins, [("--profiling", true), ("--v", false)]);
}

#[test]
fn joined_control_plane_notices_a_removed_certificate_name() {
    let mut node = TestNode::new();
    node.platform.cluster.api_server.extra_names.push("old.example".into());
    let names = ["10.77.0.100", "10.77.0.21", "cp1", "old.example"].map(str::to_owned);
    node.write(
        "/etc/kubernetes/pki/apiserver.crt",
        &rcgen::generate_simple_self_signed(names).unwrap().cert.pem(),
    );

    let host = node.platform.host("cp1").unwrap();
    let joined = DesiredSettings::for_join(&node.platform, host, &node.options, None, &node.root).unwrap();
    joined.store_baseline(&node.checker_and_desired().0, &node.root).unwrap();
    assert!(node.failures().is_empty());
    node.platform.cluster.api_server.extra_names.clear();
    assert_eq!(node.failures(), ["apiserver.crt name old.example is in effect, but not in the documents"]);
}

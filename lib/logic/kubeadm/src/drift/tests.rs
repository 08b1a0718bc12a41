//! Comparisons on small trees. The conformance plug-ins compare the files that kubeadm itself writes.

use std::fs;

use platform::Platform;
use records::Status;

use super::{Access, Desired};
use crate::{Extra, Init, Judge, Site};

const EXAMPLE: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/platform.yaml"));
const SCHEDULER: &str = "/etc/kubernetes/manifests/kube-scheduler.yaml";

struct Node {
    _dir: tempfile::TempDir,
    site: Site,
    platform: Platform,
    options: Init,
}

impl Node {
    /// cp1, with a scheduler and nothing else.
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let site = Site::new(dir.path());
        let node =
            Self { _dir: dir, site, platform: platform::parse(EXAMPLE).unwrap(), options: Init::default() };
        node.write("/var/lib/bareplane/kubeadm/lock", "");
        node.write(SCHEDULER, &scheduler("--leader-elect=true"));
        node
    }

    fn write(&self, path: &str, content: &str) {
        let path = self.site.path(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }

    fn judge(&self) -> (Judge<'_>, Desired) {
        let host = self.platform.host("cp1").unwrap();
        let desired = Desired::of_init(&self.platform, host, &self.options, &self.site).unwrap();
        (Judge::new("test", &self.platform, host), desired)
    }

    fn record(&self) {
        let (judge, desired) = self.judge();
        desired.record(&judge, &self.site).unwrap();
    }

    fn found(&self, status: Status) -> Vec<String> {
        let (mut judge, desired) = self.judge();
        judge.compare(&self.site, &desired, Access::Tree).unwrap();
        judge
            .findings
            .into_iter()
            .filter(|finding| finding.status == status)
            .map(|finding| finding.why)
            .collect()
    }

    fn failures(&self) -> Vec<String> {
        self.found(Status::Fail)
    }
}

fn scheduler(flags: &str) -> String {
    format!(
        "metadata: {{name: kube-scheduler}}\nspec: {{containers: [{{name: kube-scheduler, command: [kube-scheduler, {flags}]}}]}}"
    )
}

#[test]
fn a_default_flag_or_a_manifest_that_was_deleted_is_missed() {
    let node = Node::new();
    node.record();
    assert!(node.failures().is_empty());
    node.write(SCHEDULER, &scheduler(""));
    assert_eq!(node.failures(), ["--leader-elect is in the documents, but not in effect"]);
    fs::remove_file(node.site.path(SCHEDULER)).unwrap();
    assert_eq!(node.failures(), ["a file that kubeadm writes is missing or empty"]);
}

#[test]
fn a_flag_that_kubeadm_wrote_is_accepted_though_the_table_lacks_it() {
    let node = Node::new();
    node.write(SCHEDULER, &scheduler("--new-default=1"));
    assert_eq!(node.failures(), ["--new-default is in effect, but not in the documents"]);
    node.record();
    assert!(node.failures().is_empty());
}

#[test]
fn a_change_that_was_made_by_hand_too_passes() {
    let mut node = Node::new();
    node.record();
    let extra = "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\nscheduler: {extraArgs: [{name: v, value: '4'}]}";
    node.options.extra.push(Extra::parse(extra).unwrap());
    assert_eq!(node.failures(), ["--v is in the documents, but not in effect"]);
    node.write(SCHEDULER, &scheduler("--leader-elect=true, --v=4"));
    assert!(node.failures().is_empty());
}

#[test]
fn a_backup_beside_a_manifest_is_reported_unless_it_is_hidden() {
    let node = Node::new();
    node.write("/etc/kubernetes/manifests/.kube-scheduler.yaml", &scheduler(""));
    assert!(node.failures().is_empty());
    node.write(&format!("{SCHEDULER}.bak"), &scheduler(""));
    assert_eq!(
        node.failures(),
        ["second manifest kube-scheduler.yaml.bak is in effect, but not in the documents"]
    );
}

#[test]
fn a_changed_patch_is_reported_until_it_is_accepted() {
    let mut node = Node::new();
    node.options.patches = Some("/patches".into());
    node.write("/patches/etcd.yaml", "old");
    node.record();
    node.write("/patches/etcd.yaml", "new");
    assert_eq!(node.failures(), ["patch etcd.yaml has another value than in the documents"]);
    node.judge().1.accept_untraceable(&node.site).unwrap();
    assert!(node.failures().is_empty());
}

#[test]
fn extra_arguments_of_the_kubelet_override_its_configuration() {
    let node = Node::new();
    node.write("/var/lib/kubelet/config.yaml", "cgroupDriver: systemd\nmaxPods: 110\n");
    assert!(node.failures().is_empty());
    node.write("/etc/sysconfig/kubelet", "KUBELET_EXTRA_ARGS=--v=2 --max-pods 30\n");
    assert_eq!(node.failures(), ["maxPods has another value than in the documents"]);
}

#[test]
fn a_certificate_needs_the_virtual_address_but_not_the_names_of_new_control_planes() {
    let node = Node::new();
    let issue = |names: &[&str]| {
        let names: Vec<_> = names.iter().map(ToString::to_string).collect();
        node.write(
            "/etc/kubernetes/pki/apiserver.crt",
            &rcgen::generate_simple_self_signed(names).unwrap().cert.pem(),
        );
    };
    issue(&["10.77.0.100", "cp1", "10.77.0.21", "cp2", "10.77.0.22"]);
    assert!(node.failures().is_empty());
    assert_eq!(node.found(Status::Warn), ["apiserver.crt lacks names of control planes: cp3, 10.77.0.23"]);
    issue(&["cp1", "10.77.0.21"]);
    assert_eq!(node.failures(), ["apiserver.crt name 10.77.0.100 is in the documents, but not in effect"]);
}

#[test]
fn the_proxy_mode_is_unknown_in_a_tree_without_a_record() {
    let mut node = Node::new();
    assert!(node.found(Status::Unknown).is_empty());
    node.options
        .extra
        .push(Extra::parse("apiVersion: v1alpha1\nkind: KubeProxyConfiguration\nmode: ipvs").unwrap());
    assert_eq!(node.found(Status::Unknown).len(), 1);
    node.record();
    assert!(node.found(Status::Unknown).is_empty());
}

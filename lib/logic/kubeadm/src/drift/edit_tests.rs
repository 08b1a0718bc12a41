//! Edits by hand, judged without a kubeadm that renders. The test `cluster/upgrade-back` uses the real one.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{Addon, Edit, Rewrite, Source};
use crate::NodeRoot;

const EXAMPLE_PLATFORM: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/platform.yaml"));
const KUBELET: &str = "cgroupDriver: systemd\nsyncFrequency: 0s\nlogging: {verbosity: 0}\n";

fn rewrite<'a>(config: &'a Value, patches: &[&str]) -> Rewrite<'a> {
    Rewrite {
        cluster: config,
        kubelet: &config["kubelet"],
        patches: patches.iter().map(ToString::to_string).collect(),
        proxy_variables: Vec::new(),
        rendered: BTreeMap::new(),
        is_same_version: true,
    }
}

fn config() -> Value {
    json!({"imageRepository": "a.test", "kubelet": {"cgroupDriver": "systemd"}})
}

fn node_with(source: Source, content: &str) -> NodeRoot {
    NodeRoot::new("/nonexistent").with_files([(source.file().unwrap(), Some(content.to_owned()))])
}

fn file_edits(source: Source, content: &str, patches: &[&str]) -> Vec<Edit> {
    let platform = platform::parse(EXAMPLE_PLATFORM).unwrap();
    let config = config();
    let node = node_with(source, content);
    let edits =
        node.edits_lost_by_upgrade(&platform, platform.host("cp1").unwrap(), &rewrite(&config, patches));
    edits.unwrap().into_iter().map(|(_, edit)| edit).collect()
}

fn etcd(container: &str, spec: &str, data: &str) -> String {
    format!(
        "spec: {{{spec} volumes: [{{name: etcd-data, hostPath: {{path: {data}}}}}], containers: [{{{container} name: etcd, \
         image: 'a.test/etcd:3.6.5-0', command: [etcd], volumeMounts: [{{name: etcd-data, mountPath: /var/lib/etcd}}]}}]}}"
    )
}

fn names(edits: &[Edit]) -> Vec<&str> {
    edits.iter().map(|edit| edit.name.as_str()).collect()
}

#[test]
fn names_each_kind_of_edit_in_a_manifest() {
    for (container, spec, data, expected) in [
        ("resources: {requests: {cpu: 100m}},", "hostNetwork: true,", "/var/lib/etcd", &[][..]),
        ("", "", "/srv/restored", &["volume etcd-data"]),
        ("resources: {requests: {cpu: 2}},", "", "/var/lib/etcd", &["container.resources.requests.cpu"]),
        (
            "startupProbe: {failureThreshold: 90},",
            "",
            "/var/lib/etcd",
            &["container.startupProbe.failureThreshold"],
        ),
        ("env: [{name: HTTPS_PROXY, value: p}],", "", "/var/lib/etcd", &["env HTTPS_PROXY"]),
        ("", "initContainers: [{name: tune, image: i}],", "/var/lib/etcd", &["spec.initContainers[tune]"]),
    ] {
        assert_eq!(names(&file_edits(Source::Etcd, &etcd(container, spec, data), &[])), expected);
    }
}

#[test]
fn only_a_patch_of_the_same_pod_may_explain_a_field() {
    let manifest = etcd("resources: {limits: {memory: 4Gi}},", "", "/var/lib/etcd");
    assert!(!file_edits(Source::Etcd, &manifest, &["etcd+merge.yaml"])[0].is_certain);
    assert!(file_edits(Source::Etcd, &manifest, &["kube-scheduler.yaml"])[0].is_certain);
}

#[test]
fn a_zero_or_a_resolver_in_the_kubelets_configuration_is_an_edit() {
    assert!(file_edits(Source::KubeletConfig, KUBELET, &[]).is_empty());
    let edited = format!("{KUBELET}resolvConf: /etc/site.conf\nregistryPullQPS: 0\n");
    assert_eq!(names(&file_edits(Source::KubeletConfig, &edited, &[])), ["registryPullQPS", "resolvConf"]);
    let staged = node_with(Source::KubeletConfig, KUBELET);
    let edits = node_with(Source::KubeletConfig, &edited).unreported_edits(Source::KubeletConfig, &staged);
    assert_eq!(edits.unwrap().len(), 2);
}

#[test]
fn a_new_manifest_must_keep_a_removed_probe_away() {
    let node = |container| node_with(Source::Etcd, &etcd(container, "", "/var/lib/etcd"));
    let edits =
        node("").unreported_edits(Source::Etcd, &node("livenessProbe: {periodSeconds: 10},")).unwrap();
    assert_eq!(edits, [Edit::new("container.livenessProbe.periodSeconds", None)]);
}

#[test]
fn an_addon_may_be_scaled_and_restarted_but_not_moved() {
    let config = config();
    let edits = |selector: Value| {
        let template = json!({
            "metadata": {"annotations": {"kubectl.kubernetes.io/restartedAt": "today"}},
            "spec": {"nodeSelector": selector, "containers": [{"name": "coredns", "image": "a.test/coredns:v1"}]},
        });
        let deployment = json!({"spec": {"replicas": 5, "template": template}});
        Addon::CoreDns.edits("Deployment", &deployment, None, &rewrite(&config, &[]))
    };
    assert!(edits(json!({"kubernetes.io/os": "linux"})).is_empty());
    assert_eq!(names(&edits(json!({"pool": "dns"}))), ["spec.template.spec.nodeSelector.pool"]);
}

#[test]
fn a_corefile_is_lost_if_only_its_upstream_server_was_changed() {
    let config = config();
    let is_lost = |lines: &str| {
        let config_map = json!({"data": {"Corefile": format!(".:53 {{\n  errors\n  {lines}\n}}\n")}});
        !Addon::CoreDns.edits("ConfigMap", &config_map, None, &rewrite(&config, &[])).is_empty()
    };
    assert!(is_lost("forward . 192.0.2.53"));
    assert!(!is_lost("forward . /etc/resolv.conf") && !is_lost("forward . 192.0.2.53\n  log"));
}

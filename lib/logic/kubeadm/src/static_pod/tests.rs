use super::*;

const UID: &str = "0123456789abcdef0123456789abcdef";
const BOOTED_AT_SECONDS: u64 = 1_800_000_000;
const ETCD_MANIFEST: &str = "
spec:
  containers:
  - name: etcd
    command: [etcd, --data-dir=/old, --data-dir, /var/lib/etcd, --data-dir-mode=1, --key-file=/pki/etcd/a.key]
    volumeMounts:
    - {name: data, mountPath: /var/lib/etcd}
    - {name: pki, mountPath: /pki}
    - {name: etcd-pki, mountPath: /pki/etcd, subPath: own}
  volumes:
  - {name: data, hostPath: {path: /srv/etcd}}
  - {name: pki, hostPath: {path: /etc/kubernetes/pki}}
  - {name: etcd-pki, hostPath: {path: /etc/etcd}}
";

fn node_with(files: &[(&str, &str)]) -> (tempfile::TempDir, NodeRoot) {
    let dir = tempfile::tempdir().unwrap();
    let node = NodeRoot::new(dir.path());
    write(&node, "/proc/stat", &format!("cpu 1 2\nbtime {BOOTED_AT_SECONDS}\n"));
    for (path, content) in files {
        write(&node, path, content);
    }
    (dir, node)
}

fn write(node: &NodeRoot, path: &str, content: &str) {
    fs::create_dir_all(node.path(path).parent().unwrap()).unwrap();
    fs::write(node.path(path), content).unwrap();
}

/// Adds a process that started 50 s after the boot.
fn add_process(node: &NodeRoot, pid: u32, args: &[&str], cgroup: &str) {
    write(node, &format!("/proc/{pid}/cmdline"), &format!("{}\0", args.join("\0")));
    write(node, &format!("/proc/{pid}/cgroup"), &format!("0::{cgroup}\n"));
    write(node, &format!("/proc/{pid}/stat"), &format!("{pid} (a) b) S {}5000 7 7", "0 ".repeat(18)));
}

#[test]
fn finds_the_static_pod_but_no_workload_or_service_of_the_same_name() {
    let (_dir, node) = node_with(&[]);
    let workload = "/kubepods.slice/kubepods-pod01234567_89ab_cdef_0123_456789abcdef.slice/cri.scope";
    add_process(&node, 5, &["etcd"], workload);
    add_process(&node, 6, &["/usr/bin/etcd"], "/system.slice/etcd.service");
    assert_eq!(StaticPods::new(&node).process(StaticPod::Etcd), None);

    for cgroup in [format!("/kubepods/burstable/pod{UID}/1f"), format!("/kubepods-pod{UID}.slice/cri.scope")]
    {
        add_process(&node, 7, &["/usr/local/bin/etcd", "--name", "cp1"], &cgroup);
        let process = StaticPods::new(&node).process(StaticPod::Etcd).unwrap();
        assert_eq!((process.pid, process.flag("--name")), (7, Some("cp1")));
        assert_eq!(process.started_at, SystemTime::UNIX_EPOCH + Duration::from_secs(BOOTED_AT_SECONDS + 51));
    }
}

#[test]
fn stop_and_start_finish_when_repeated_and_keep_the_manifest() {
    let path = StaticPod::Etcd.manifest_path();
    let (_dir, node) = node_with(&[(&path, ETCD_MANIFEST)]);
    let pods = StaticPods::new(&node);
    for _ in 0..2 {
        pods.stop(&[StaticPod::Etcd], Instant::now()).unwrap();
        assert!(!node.path(&path).exists());
        assert_eq!(pods.stopped().unwrap(), [StaticPod::Etcd]);
        assert_eq!(pods.installed().unwrap(), [StaticPod::Etcd]);
    }

    for _ in 0..2 {
        pods.request_start(StaticPod::Etcd).unwrap();
        assert_eq!(fs::read_to_string(node.path(&path)).unwrap(), ETCD_MANIFEST);
        assert_eq!(node.list_directory(MANIFESTS_DIR).unwrap(), ["etcd.yaml"]);
    }
    assert!(matches!(pods.request_stop(StaticPod::Scheduler), Err(PodError::NoManifest(_))));
}

#[test]
fn a_manifest_written_during_the_stop_wins() {
    let path = StaticPod::Etcd.manifest_path();
    let (_dir, node) = node_with(&[(&path, "old"), (&StaticPod::Etcd.stopped_path(), "older")]);
    StaticPods::new(&node).request_start(StaticPod::Etcd).unwrap();
    assert_eq!(fs::read_to_string(node.path(&path)).unwrap(), "old");
    assert_eq!(node.list_directory(MANIFESTS_DIR).unwrap(), ["etcd.yaml"]);
}

#[test]
fn restart_restores_the_manifest_if_the_sandbox_stays() {
    let log = format!("/var/log/pods/kube-system_etcd-cp1_{UID}/etcd/0.log");
    let (_dir, node) = node_with(&[(&StaticPod::Etcd.manifest_path(), ETCD_MANIFEST), (&log, "")]);
    add_process(&node, 7, &["/pause"], &format!("/kubepods/pod{UID}/1f"));
    let pods = StaticPods::new(&node);
    assert!(matches!(pods.restart(&[StaticPod::Etcd], Instant::now()), Err(PodError::StillRunning(_))));
    assert_eq!(pods.stopped().unwrap(), []);
}

#[test]
fn the_process_of_a_former_manifest_is_not_ready() {
    let manifest = "spec: {containers: [{name: etcd, command: [etcd, --a=2, '--b=$(IP)']}]}";
    let (_dir, node) = node_with(&[(&StaticPod::Etcd.manifest_path(), manifest)]);
    for (flag, is_ready) in [("--a=1", false), ("--a=2", true)] {
        add_process(&node, 7, &["etcd", flag, "--b=10.0.0.1"], &format!("/kubepods/pod{UID}/1f"));
        assert_eq!(StaticPods::new(&node).check_ready(StaticPod::Etcd).is_ok(), is_ready, "{flag}");
    }
}

#[test]
fn maps_flags_to_the_paths_of_the_node() {
    let (_dir, node) = node_with(&[(&StaticPod::Etcd.manifest_path(), ETCD_MANIFEST)]);
    let manifest = StaticPods::new(&node).manifest(StaticPod::Etcd).unwrap().unwrap();
    assert_eq!(manifest.flag_file("--data-dir").as_deref(), Some("/srv/etcd"));
    assert_eq!(manifest.flag_file("--key-file").as_deref(), Some("/etc/etcd/own/a.key"));
    assert_eq!(manifest.host_path("/pki2/a"), None);
}

#[test]
fn probes_the_readiness_endpoint_by_its_named_port() {
    let document = serde_json::json!({"spec": {"containers": [{
        "name": "kube-apiserver",
        "ports": [{"name": "probe-port", "containerPort": 6443}],
        "livenessProbe": {"httpGet": {"host": "fd00::1", "port": 1, "path": "/livez"}},
        "readinessProbe": {"httpGet": {"host": "fd00::1", "port": "probe-port", "path": "/readyz", "scheme": "HTTPS"}},
    }]}});
    let url = Manifest::new(StaticPod::ApiServer, document).probe_url();
    assert_eq!(url.as_deref(), Some("https://[fd00::1]:6443/readyz"));
}

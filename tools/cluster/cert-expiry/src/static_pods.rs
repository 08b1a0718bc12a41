//! Relates the scanned files to the static pods of their node.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use kubeadm::NodeRoot;
use kubeadm::static_pod::{StaticPod, StaticPods};

use crate::source::{ChainEntry, Origin};

/// A scanned certificate file or kubeconfig that a static pod presents.
#[derive(Debug)]
pub(crate) struct FileInUse {
    pub(crate) pod: StaticPod,
    /// The file, as shown in records.
    pub(crate) source: String,
    /// The start of the pod's process, if the file was modified after it.
    pub(crate) outdated_since: Option<SystemTime>,
}

/// Finds the scanned files that manifests name. The node is this machine, or the tree in which a file's
/// `etc/kubernetes` is, as for a pod that mounts its host at /host. Unreadable manifests name no files.
pub(crate) fn files_in_use(chains: &[ChainEntry]) -> Vec<FileInUse> {
    let scanned_files: BTreeSet<_> = chains
        .iter()
        .filter_map(|entry| match &entry.origin {
            Origin::File { path, .. } | Origin::Kubeconfig { path, .. } => {
                Some((fs::canonicalize(path).ok()?, &entry.source))
            }
            Origin::Server(_) => None,
        })
        .collect();

    let mut roots: BTreeSet<_> = scanned_files.iter().filter_map(|(path, _)| node_root(path)).collect();
    roots.insert(PathBuf::from("/"));
    let mut in_use = Vec::new();
    for node in roots.into_iter().map(NodeRoot::new) {
        let pods = StaticPods::new(&node);
        for pod in StaticPod::ALL {
            let files = pods.certificate_files(pod).unwrap_or_default();
            let process = if files.is_empty() { None } else { pods.process(pod) };
            let modified =
                process.as_ref().map_or_default(|process| pods.modified_since_start(process, &files));

            for file in &files {
                let location = fs::canonicalize(node.path(file)).ok();
                let outdated_since = if modified.contains(file) {
                    process.as_ref().map(|process| process.started_at)
                } else {
                    None
                };
                let scanned = scanned_files.iter().filter(|(path, _)| Some(path) == location.as_ref());
                in_use.extend(scanned.map(|(_, source)| FileInUse {
                    pod,
                    source: (*source).clone(),
                    outdated_since,
                }));
            }
        }
    }

    in_use
}

fn node_root(file: &Path) -> Option<PathBuf> {
    let kubernetes_dir = file.ancestors().find(|directory| directory.ends_with("etc/kubernetes"))?;
    Some(kubernetes_dir.parent()?.parent()?.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn a_pod_is_outdated_only_if_its_file_changed_after_its_start() {
        let dir = tempfile::tempdir().unwrap();
        let manifest = "spec:
  containers:
  - name: kube-scheduler
    command: [kube-scheduler, --kubeconfig=/conf]
    volumeMounts: [{name: conf, mountPath: /conf}]
  volumes: [{name: conf, hostPath: {path: /etc/kubernetes/scheduler.conf}}]";
        for (path, content) in [
            ("etc/kubernetes/manifests/kube-scheduler.yaml", manifest),
            ("etc/kubernetes/scheduler.conf", ""),
            ("proc/stat", "btime 1000\n"),
            ("proc/9/cmdline", "kube-scheduler\0"),
            ("proc/9/cgroup", "0::/kubepods/pod00112233445566778899aabbccddeeff/1\n"),
            ("proc/9/stat", "9 (kube-scheduler) S 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 10000 0"),
        ] {
            fs::create_dir_all(dir.path().join(path).parent().unwrap()).unwrap();
            fs::write(dir.path().join(path), content).unwrap();
        }

        let path = dir.path().join("etc/kubernetes/scheduler.conf");
        let origin = Origin::Kubeconfig { path: path.clone(), field: String::new(), line: 1 };
        let chains =
            [ChainEntry { source: "scheduler.conf".into(), origin, source_index: 0, chain: Vec::new() }];

        // The process started 100 s after the boot.
        for (modified_at_secs, is_outdated) in [(1099, false), (1102, true)] {
            let modified_at = SystemTime::UNIX_EPOCH + Duration::from_secs(modified_at_secs);
            fs::File::options().append(true).open(&path).unwrap().set_modified(modified_at).unwrap();
            let in_use = files_in_use(&chains);
            assert_eq!((in_use.len(), in_use[0].outdated_since.is_some()), (1, is_outdated));
        }
    }
}

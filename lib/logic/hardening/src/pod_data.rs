//! Finds the directories whose files belong to containers and pods, and not to the host.
//!
//! The sources are the configuration files, units and command lines of runtimes and kubelets, the
//! volumes of static pods and of existing containers, and bind mounts.

mod options;

use std::collections::BTreeSet;

use conf::fstab::Fstab;

use crate::{Files, is_within};

/// The default storage directories of container runtimes and volume provisioners.
const DEFAULT_STORES: [&str; 20] = [
    "/opt/local-path-provisioner",
    "/run/containerd",
    "/run/containers",
    "/run/crio",
    "/run/docker",
    "/run/k0s/containerd",
    "/run/k3s/containerd",
    "/var/lib/containerd",
    "/var/lib/containers",
    "/var/lib/docker",
    "/var/lib/longhorn",
    "/var/lib/rook",
    "/var/local-path-provisioner",
    "/var/openebs",
    "/var/snap/docker/common/var-lib-docker",
    "/var/snap/microk8s/common/default-storage",
    "/var/snap/microk8s/common/run/containerd",
    "/var/snap/microk8s/common/var/lib/containerd",
    "/home/*/.local/share/containers",
    "/home/*/.local/share/docker",
];
const DEFAULT_KUBELET_ROOTS: [&str; 2] = ["/var/lib/kubelet", "/var/snap/microk8s/common/var/lib/kubelet"];
const DEFAULT_DATA_DIRS: [&str; 3] = ["/var/lib/rancher/k3s", "/var/lib/rancher/rke2", "/var/lib/k0s"];
/// Storage directories relative to the data directory of k3s, RKE2 and k0s.
const DISTRIBUTION_STORES: [&str; 3] = ["storage", "agent/containerd", "containerd"];
const DISTRIBUTION_KUBELET_ROOTS: [&str; 2] = ["kubelet", "agent/kubelet"];
/// Options of containerd, CRI-O, containers-storage, Docker and k3s that name a directory of containers.
const STORE_OPTIONS: [&str; 13] = [
    "root",
    "state",
    "root_path",
    "runroot",
    "graphroot",
    "imagestore",
    "additionalimagestores",
    "rootless_storage_path",
    "data-root",
    "exec-root",
    "graph",
    "g",
    "default-local-storage-path",
];
/// Pods mount these to inspect the host; the files in them remain the host's.
const SYSTEM_TREES: [&str; 13] = [
    "/bin",
    "/boot",
    "/dev",
    "/etc",
    "/lib",
    "/lib64",
    "/opt/cni",
    "/proc",
    "/root",
    "/sbin",
    "/sys",
    "/usr",
    "/var/spool",
];
/// Directories that the host uses too. Only their subdirectories can belong to pods. The empty path is `/`.
const SHARED_DIRECTORIES: [&str; 10] =
    ["", "/home", "/opt", "/run", "/tmp", "/var", "/var/lib", "/var/log", "/var/run", "/var/tmp"];

/// The existing directories that hold container data, with symbolic links resolved.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct PodData {
    /// Images, container file systems and managed volumes. Nothing in them belongs to the host.
    pub stores: BTreeSet<String>,
    /// Host paths that containers mount. Pods choose the modes and owners in them.
    pub volumes: BTreeSet<String>,
}

impl PodData {
    /// Reads the configuration of a system. Unreadable files are skipped.
    pub fn find<F: Files + ?Sized>(system: &F) -> Self {
        let runtime_config = options::read_runtime_config(system);
        let configured_paths = |key, defaults: &[&str]| -> Vec<String> {
            defaults
                .iter()
                .map(|&path| path.to_owned())
                .chain(options::paths_for_key(&runtime_config, key))
                .collect()
        };

        let data_dirs = configured_paths("data-dir", &DEFAULT_DATA_DIRS);
        let kubelet_roots = [
            configured_paths("root-dir", &DEFAULT_KUBELET_ROOTS),
            configured_paths("kubelet-root-dir", &[]),
            join_paths(&data_dirs, &DISTRIBUTION_KUBELET_ROOTS),
        ];

        let mut stores: Vec<_> = DEFAULT_STORES.iter().flat_map(|pattern| system.glob(pattern)).collect();
        stores.extend(join_paths(&data_dirs, &DISTRIBUTION_STORES));
        stores.extend(join_paths(&kubelet_roots.concat(), &["pods", "plugins"]));

        let containerd_config =
            options::read_matching(system, &join_paths(&data_dirs, &["agent/etc/containerd/config*.toml"]));
        for key in STORE_OPTIONS {
            stores.extend(
                options::paths_for_key(&runtime_config, key)
                    .into_iter()
                    .chain(options::paths_for_key(&containerd_config, key)),
            );
        }

        let manifest_directories = [
            configured_paths("staticPodPath", &["/etc/kubernetes/manifests"]),
            configured_paths("pod-manifest-path", &[]),
            join_paths(&data_dirs, &["agent/pod-manifests", "server/manifests"]),
        ];
        let manifests = options::read_matching(system, &join_paths(&manifest_directories.concat(), &["*"]));
        let mut volumes = options::volume_paths(&manifests);

        // The `nodePathMap` of local-path-provisioner.
        volumes.extend(options::paths_for_key(&manifests, "paths"));
        let bundles = [
            "io.containerd.runtime.v2.task/*/*/config.json",
            "overlay-containers/*/userdata/config.json",
            "storage/overlay-containers/*/userdata/config.json",
            "containers/*/config.v2.json",
        ];
        let specifications = options::read_matching(system, &join_paths(&stores, &bundles));
        volumes
            .extend(["source", "Source"].iter().flat_map(|key| options::paths_for_key(&specifications, key)));

        let mut pod_data = Self { stores: resolve_non_host_paths(system, &stores), volumes: BTreeSet::new() };
        volumes.extend(pod_data.bind_sources(system));
        pod_data.volumes = resolve_non_host_paths(system, &volumes);
        pod_data
    }

    /// Whether a path belongs to containers. Its symbolic links must already be resolved.
    pub fn contains(&self, path: &str) -> bool {
        self.stores.iter().chain(&self.volumes).any(|directory| is_within(path, directory))
    }

    /// Lists the directories that are, or will be, bind-mounted onto or into a store.
    fn bind_sources<F: Files + ?Sized>(&self, system: &F) -> Vec<String> {
        // The positions in each element of `mounts`.
        const DEVICE: usize = 0;
        const ROOT: usize = 1;
        const MOUNT_POINT: usize = 2;

        let read_file = |path| system.read_text(path).ok().flatten().unwrap_or_default();
        let lossy_string = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let mut binds: Vec<(String, String)> = Fstab::new(read_file("/etc/fstab"))
            .entries()
            .filter(|entry| {
                lossy_string(&entry.options).split(',').any(|option| ["bind", "rbind"].contains(&option))
            })
            .map(|entry| (lossy_string(&entry.source), lossy_string(&entry.target)))
            .collect();

        // proc_pid_mountinfo(5): device, root within its file system, mount point.
        let mountinfo = read_file("/proc/self/mountinfo");
        let mounts: Vec<Vec<String>> = mountinfo
            .lines()
            .map(|line| {
                line.split(' ').skip(2).take(3).map(|field| field.replace("\\040", " ")).collect::<Vec<_>>()
            })
            .filter(|fields| fields.len() == 3)
            .collect();

        let relative_to =
            |path: &str, directory: &str| path[directory.trim_end_matches('/').len()..].to_owned();
        // A mount is a bind of another mount of the same device if its root lies within the other's root.
        for mount in &mounts {
            let origins = mounts.iter().filter(|other| {
                other[DEVICE] == mount[DEVICE]
                    && other[MOUNT_POINT] != mount[MOUNT_POINT]
                    && is_within(&mount[ROOT], &other[ROOT])
            });
            binds.extend(origins.map(|origin| {
                let subdirectory = relative_to(&mount[ROOT], &origin[ROOT]);
                let source = origin[MOUNT_POINT].trim_end_matches('/').to_owned() + &subdirectory;
                (source, mount[MOUNT_POINT].clone())
            }));
        }

        let mut sources = Vec::new();
        for (source, target) in &binds {
            for store in &self.stores {
                if is_within(target, store) {
                    sources.push(source.clone());
                } else if is_within(store, target) {
                    sources.push(source.trim_end_matches('/').to_owned() + &relative_to(store, target));
                }
            }
        }

        sources
    }
}

/// Whether a directory has a name that containerd, the kubelet or a volume provisioner gives to pod data.
/// This finds data whose location is configured only in the cluster, or is no longer configured.
pub fn is_store_name(path: &str) -> bool {
    let (parent, name) = path.rsplit_once('/').unwrap_or(("", path));
    let is_uid = |text: &str| {
        text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
            && text.chars().all(|c| c == '-' || c.is_ascii_hexdigit())
    };
    let volume = name.split_once("pvc-").and_then(|(_, rest)| rest.get(..36));
    name.starts_with("io.containerd.")
        || name.starts_with("kubernetes.io~")
        || volume.is_some_and(is_uid)
        || (parent.ends_with("/pods") && is_uid(name))
}

fn join_paths(directories: &[String], names: &[&str]) -> Vec<String> {
    let paths = directories.iter().map(|directory| directory.trim_end_matches('/'));
    paths.flat_map(|directory| names.iter().map(move |name| format!("{directory}/{name}"))).collect()
}

fn resolve_non_host_paths<F: Files + ?Sized>(system: &F, paths: &[String]) -> BTreeSet<String> {
    let is_host_path = |path: &str| {
        SHARED_DIRECTORIES.contains(&path.trim_end_matches('/'))
            || (SYSTEM_TREES.iter().any(|tree| is_within(path, tree)) && !is_local_data(path))
    };
    let paths: BTreeSet<_> = paths.iter().collect();
    paths.into_iter().filter_map(|path| system.resolve(path)).filter(|path| !is_host_path(path)).collect()
}

/// Whether a path is in a directory that an administrator added to `/usr/local` or `/root`, as opposed to
/// those for programs and keys.
fn is_local_data(path: &str) -> bool {
    let name = path
        .strip_prefix("/usr/local/")
        .or_else(|| path.strip_prefix("/root/"))
        .and_then(|rest| rest.split('/').next());
    name.is_some_and(|name| {
        !name.starts_with('.') && !["bin", "etc", "lib", "libexec", "sbin", "share"].contains(&name)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_pod_data(path: &str, configuration: &[(&str, &str)]) -> bool {
        PodData::find([configuration, &[(path, "")]].concat().as_slice()).contains(path)
    }

    #[test]
    fn configured_directories_are_found() {
        let unit = "[Service]\nEnvironmentFile=-/etc/node.env\nExecStart=/bin/kubelet --root-dir ${DISK}/k\n";
        let pod = "volumes:\n- hostPath:\n    type: Directory\n    path: /d/shared\n";
        let mounts = "1 0 8:2 / /d rw\n2 0 8:2 /pv1 /var/lib/kubelet/pods/a/v rw\n";
        let cases: [(&str, &[(&str, &str)]); 13] = [
            (
                "/d/c/f",
                &[
                    ("/etc/containerd/config.toml", "imports = [\"/etc/c/*.toml\"]"),
                    ("/etc/c/a.toml", "root='/d/c'"),
                ],
            ),
            (
                "/d/my docker/f",
                &[("/etc/docker/daemon.json", r#"{"debug":true,"data-root": "/d/my docker"}"#)],
            ),
            ("/d/o/f", &[("/etc/containers/storage.conf", "[storage]\ngraphroot = \"/d/o\"")]),
            ("/d/o/f", &[("/etc/crio/crio.conf.d/10-disk", "[crio]\nroot = \"/d/o\"")]),
            (
                "/d/k/pods/f",
                &[("/etc/systemd/system/kubelet.service.d/9.conf", unit), ("/etc/node.env", "DISK=/d")],
            ),
            ("/d/k3s/storage/f", &[("/etc/rancher/k3s/config.yaml", "data-dir: /d/k3s")]),
            ("/d/k/pods/f", &[("/etc/rancher/rke2/config.yaml.d/a.yaml", "kubelet-arg:\n- root-dir=/d/k")]),
            (
                "/d/s/f",
                &[(
                    "/etc/systemd/system/k3s.service",
                    "ExecStart=k3s \\\n\t'--default-local-storage-path' \\\n\t'/d/s' \\\n",
                )],
            ),
            (
                "/d/k/pods/f",
                &[("/proc/7/comm", "kubelet\n"), ("/proc/7/cmdline", "kubelet\0--root-dir\0/d/k\0")],
            ),
            ("/d/shared/f", &[("/etc/kubernetes/manifests/a.yaml", pod)]),
            (
                "/d/v/f",
                &[(
                    "/run/containerd/io.containerd.runtime.v2.task/k8s.io/1/config.json",
                    r#"{"mounts":[{"source":"/d/v"}]}"#,
                )],
            ),
            (
                "/d/k/pods/f",
                &[("/etc/fstab", "/d/k /var/lib/kubelet none bind"), ("/var/lib/kubelet/pods/f", "")],
            ),
            ("/d/pv1/f", &[("/proc/self/mountinfo", mounts), ("/var/lib/kubelet/pods/a/v/f", "")]),
        ];
        for (path, configuration) in cases {
            assert!(is_pod_data(path, configuration), "{configuration:?}");
            assert!(!is_pod_data("/d/other/f", configuration), "{configuration:?}");
        }
    }

    #[test]
    fn the_files_of_the_host_are_not_pod_data() {
        let pod = "- hostPath: {path: /}\n- hostPath: {path: /etc/ssl}\n- hostPath: {path: /var/log/}\n- httpGet: {path: /srv}\n";
        let files =
            [("/etc/kubernetes/manifests/a.yaml", pod), ("/etc/containerd/config.toml", "# root = \"/srv\"")];
        for path in ["/etc/ssl/key", "/var/log/syslog", "/srv/f", "/var/lib/kubelet/config.yaml"] {
            assert!(!is_pod_data(path, &files), "{path}");
        }
    }

    #[test]
    fn recognizes_claim_and_pod_directories_by_uid() {
        let uid = "9f1c22aa-17b0-4c3e-8d55-0123456789ab";
        assert!(
            is_store_name(&format!("srv/shop-db-pvc-{uid}")) && is_store_name(&format!("old/pods/{uid}"))
        );
        assert!(!is_store_name("srv/pvc-notes") && !is_store_name(&format!("mnt/{uid}")));
    }
}

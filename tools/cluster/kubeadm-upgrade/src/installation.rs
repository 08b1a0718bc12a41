//! The programs of the node that is upgraded, and the versions that are installed and running.

use std::ffi::OsString;
use std::fs;
use std::ops::Deref;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use cli::Context;
use kubeadm::static_pod::StaticPod;
use kubeadm::{ADMIN_CONF, KUBELET_CONF, Stage};
use kubeadm_node::Node;
use platform::Role;
use process::{RunOptions, RunOutput};

use crate::cluster::Api;
use crate::programs::{self, Programs};
use crate::versions::{self, Version};
use crate::work::Target;

pub(crate) const KUBEADM_FLAGS: &str = "/var/lib/kubelet/kubeadm-flags.env";
/// The flag that kubeadm wrote until 1.34, and with which the kubelet of 1.35 does not start.
pub(crate) const PAUSE_FLAG: &str = "--pod-infra-container-image";
/// The flag that kubeadm 1.34 replaces with a field of the kubelet's instance configuration.
pub(crate) const SOCKET_FLAG: &str = "--container-runtime-endpoint";
const READING_FILES: &str = "reading the node's files";
const COMMAND_TIMEOUT: Duration = Duration::from_mins(5);

/// The programs on a node, and the versions that they should have.
pub(crate) struct Installation {
    pub(crate) node: Node,
    pub(crate) target: Target,
    pub(crate) programs: Programs,
}

impl Deref for Installation {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

/// The versions of a daemon. They differ after a package upgrade without a restart.
#[derive(Clone, Debug, Default)]
pub(crate) struct Daemon {
    pub(crate) installed: Option<Version>,
    pub(crate) running: Option<Version>,
}

impl Daemon {
    pub(crate) fn versions(&self) -> impl Iterator<Item = &Version> {
        self.running.iter().chain(&self.installed)
    }

    /// Returns the running version, or the one that would start.
    pub(crate) fn in_effect(&self) -> Option<&Version> {
        self.versions().next()
    }
}

/// The versions of everything that runs on a node.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeState {
    pub(crate) is_control_plane: bool,
    /// API server, controller manager and scheduler, if their manifests name a version.
    pub(crate) static_pods: Vec<(StaticPod, Version)>,
    pub(crate) etcd: Option<Version>,
    pub(crate) kubelet: Daemon,
    /// kubeadm's version, if there is no kubelet to tell the version that the node joined with.
    pub(crate) joined_with: Option<Version>,
    pub(crate) containerd: Daemon,
    /// Whether kubeadm's flags for the kubelet include [`PAUSE_FLAG`].
    pub(crate) has_pause_flag: bool,
    /// Whether the kubelet is newer than the API server, which has the wanted version, as after a restore.
    pub(crate) is_going_back: bool,
}

/// The versions of the programs that do not run all the time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tools {
    pub(crate) kubeadm: Option<Version>,
    pub(crate) kubectl: Option<Version>,
}

impl Installation {
    pub(crate) fn has_joined(&self) -> cli::Result<bool> {
        let stage = self.root.stage().context(READING_FILES)?;
        Ok(!matches!(stage, Stage::Unfinished { .. }) && self.root.path(KUBELET_CONF).exists())
    }

    /// The API server's manifest alone does not tell: an interrupted kubeadm may have moved it away.
    pub(crate) fn is_control_plane(&self) -> cli::Result<bool> {
        let pods = self.pods().installed().context(READING_FILES)?;
        Ok(pods.contains(&StaticPod::ApiServer)
            || (self.host.has_role(Role::ControlPlane) && self.root.path(ADMIN_CONF).exists()))
    }

    pub(crate) fn state(&self) -> cli::Result<NodeState> {
        let mut static_pods = Vec::new();
        for pod in StaticPod::ALL {
            let manifest = self.pods().manifest(pod).context(READING_FILES)?;
            let version = manifest.and_then(|manifest| versions::from_image(manifest.image()?));
            static_pods.extend(version.map(|version| (pod, version)));
        }

        let etcd =
            static_pods.first().filter(|(pod, _)| *pod == StaticPod::Etcd).map(|(_, etcd)| etcd.clone());
        static_pods.retain(|(pod, _)| *pod != StaticPod::Etcd);

        let kubelet = self.daemon("kubelet");
        let wanted = &self.target.kubernetes;
        let server_version = || self.api().ok()?.server_version(None).ok().flatten();

        Ok(NodeState {
            is_going_back: kubelet.versions().any(|version| version > wanted)
                && server_version().as_ref() == Some(wanted),
            is_control_plane: self.is_control_plane()?,
            static_pods,
            etcd,
            joined_with: if kubelet.in_effect().is_none() { self.installed_version("kubeadm") } else { None },
            kubelet,
            containerd: self.daemon("containerd"),
            has_pause_flag: self.has_pause_flag(),
        })
    }

    pub(crate) fn tools(&self) -> Tools {
        Tools { kubeadm: self.installed_version("kubeadm"), kubectl: self.installed_version("kubectl") }
    }

    pub(crate) fn has_pause_flag(&self) -> bool {
        kubeadm::environment_flags(&self.text(KUBEADM_FLAGS), "KUBELET_KUBEADM_ARGS").contains_key(PAUSE_FLAG)
    }

    /// Asks the program for its version. In a tree, reads dpkg's database instead.
    pub(crate) fn installed_version(&self, name: &str) -> Option<Version> {
        if self.programs.can_run() {
            return programs::version_of(name, &self.programs.find(name)?);
        }
        let status = self.text("/var/lib/dpkg/status");
        let mut packages = conf::dpkg::parse_packages(&status).filter(|package| package.is_installed);
        node::package_manager::output::upstream_version(
            &packages.find(|package| package.name.trim_end_matches(".io") == name)?.version,
        )
    }

    /// `/proc/PID/exe` is the running program even after its file was replaced.
    pub(crate) fn daemon(&self, name: &str) -> Daemon {
        let installed = self.installed_version(name);
        let pid = self.programs.query("systemctl", &["show", "--property=MainPID", "--value", name]);
        let running = pid.and_then(|pid| {
            let exe = self.root.path(&format!("/proc/{}/exe", pid.trim().parse::<u32>().ok()?));
            // The unit's main process may be a wrapper.
            let program = fs::read_link(&exe).ok()?;
            if !program.file_name()?.to_str()?.starts_with(name) {
                return None;
            }

            if self.programs.find(name).is_some_and(|path| is_same_file(&path, &exe)) {
                installed.clone()
            } else {
                programs::version_of(name, &exe)
            }
        });
        Daemon { installed, running }
    }

    /// Connects to the API as kubeadm does: as administrator on a control plane, else as the kubelet.
    pub(crate) fn api(&self) -> cli::Result<Api> {
        let kubeconfig = if self.is_control_plane()? { ADMIN_CONF } else { KUBELET_CONF };
        Api::new(&self.root.path(kubeconfig)).context(format!("reading {kubeconfig}"))
    }

    /// Reads a file of the node; empty if it cannot be read.
    pub(crate) fn text(&self, path: &str) -> String {
        fs::read(self.root.path(path)).map_or_default(|bytes| String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Returns the names in a directory of the node; none if it cannot be read.
    pub(crate) fn list(&self, directory: &str) -> Vec<String> {
        let entries = fs::read_dir(self.root.path(directory)).into_iter().flatten().flatten();
        entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
    }

    /// Runs another of Bareplane's commands for this host and document.
    pub(crate) fn run_command(&self, name: &str, args: &[OsString]) -> cli::Result<RunOutput> {
        let mut command = Command::new(self.programs.sibling(name)?);
        command.args(args).args(["--host", &self.host.name, "--root"]).arg(self.root.path("/")).arg("-");
        let input = self.document.clone().into_bytes();
        programs::run(&mut command, &RunOptions { input, ..RunOptions::with_timeout(COMMAND_TIMEOUT) })
    }
}

/// Parses the records of one type that a command printed.
pub(crate) fn records<T: serde::de::DeserializeOwned>(output: &RunOutput, record: &str) -> Vec<T> {
    let lines = output.stdout.split(|byte| *byte == b'\n');
    let values = lines.filter_map(|line| serde_json::from_slice::<serde_json::Value>(line).ok());
    values
        .filter(|value| value["record"] == record)
        .filter_map(|value| serde_json::from_value(value).ok())
        .collect()
}

fn is_same_file(a: &Path, b: &Path) -> bool {
    let identity = |path: &Path| fs::metadata(path).ok().map(|metadata| (metadata.dev(), metadata.ino()));
    identity(a).is_some_and(|a| Some(a) == identity(b))
}

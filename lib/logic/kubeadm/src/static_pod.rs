//! Stops, starts and restarts the static pods of a control plane through their manifests.
//!
//! The kubelet ignores hidden files, so [`StaticPods::stop`] renames `NAME.yaml` to `.NAME.yaml.stopped` in
//! the same directory. The rename is atomic, the kubelet terminates the pod gracefully, and `kubeadm reset`
//! removes the file like any manifest. After a kill at any point the manifest exists under one of its two
//! names, and every operation here finishes when it is called again.
//!
//! Processes are found in `/proc`, so this needs neither crictl nor an API server.

mod manifest;
mod processes;
#[cfg(test)]
mod tests;

use std::fs;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use fault::{Fault, FaultKind};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use process::{RunOptions, StopSignal};

pub use manifest::Manifest;
pub use processes::PodProcess;

use crate::NodeRoot;
use crate::node_root::MANIFESTS_DIR;

const DEFAULT_CERTIFICATES_DIR: &str = "/etc/kubernetes/pki";
const KUBELET_PODS_DIR: &str = "/var/lib/kubelet/pods";
const API_GRACE_PERIOD: Duration = Duration::from_secs(10);
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// A static pod that kubeadm writes. The order is the order of starting: each needs only earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StaticPod {
    /// `etcd`; absent with an external etcd.
    Etcd,
    /// `kube-apiserver`
    ApiServer,
    /// `kube-controller-manager`
    ControllerManager,
    /// `kube-scheduler`
    Scheduler,
}

impl StaticPod {
    /// All four, in the order of starting.
    pub const ALL: [Self; 4] = [Self::Etcd, Self::ApiServer, Self::ControllerManager, Self::Scheduler];

    /// Returns the name of the manifest, the container and the program.
    pub fn name(self) -> &'static str {
        match self {
            Self::Etcd => "etcd",
            Self::ApiServer => "kube-apiserver",
            Self::ControllerManager => "kube-controller-manager",
            Self::Scheduler => "kube-scheduler",
        }
    }

    /// Returns the manifest's path on the node.
    pub fn manifest_path(self) -> String {
        format!("{MANIFESTS_DIR}/{}.yaml", self.name())
    }

    /// Returns the flags that name the pod's own certificates, or the kubeconfigs that embed them.
    fn certificate_flags(self) -> &'static [&'static str] {
        match self {
            Self::Etcd => &["--cert-file", "--peer-cert-file"],
            Self::ApiServer => &[
                "--tls-cert-file",
                "--etcd-certfile",
                "--kubelet-client-certificate",
                "--proxy-client-cert-file",
            ],
            Self::ControllerManager | Self::Scheduler => &[
                "--kubeconfig",
                "--authentication-kubeconfig",
                "--authorization-kubeconfig",
                "--tls-cert-file",
            ],
        }
    }

    /// Returns the manifest's path while the pod is stopped.
    pub fn stopped_path(self) -> String {
        format!("{MANIFESTS_DIR}/.{}.yaml.stopped", self.name())
    }
}

/// The reason why a static pod was not stopped or started.
#[derive(Debug, thiserror::Error)]
pub enum PodError {
    /// A file of the node cannot be read or renamed.
    #[error(transparent)]
    Node(#[from] crate::Error),
    /// The node has no manifest for the pod.
    #[error("{} is missing", .0.manifest_path())]
    NoManifest(StaticPod),
    /// The pod's processes did not exit in time.
    #[error("{} still runs after its manifest was removed", .0.name())]
    StillRunning(StaticPod),
    /// The pod did not become ready in time. Holds the last reason.
    #[error("{} is not ready: {}", .0.name(), .1)]
    NotReady(StaticPod, String),
    /// systemd did not restart the kubelet. Holds its message.
    #[error("systemctl restart kubelet failed: {0}")]
    Kubelet(String),
    /// A termination signal arrived.
    #[error("interrupted")]
    Interrupted,
}

impl Fault for PodError {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Node(error) => error.kind(),
            Self::NoManifest(_) => FaultKind::Invalid,
            _ => FaultKind::Unavailable,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::Node(error) => error.hint(),
            Self::StillRunning(_) => Some(format!(
                "check that the kubelet runs, and that {MANIFESTS_DIR} has no copy of the manifest"
            )),
            Self::NotReady(pod, _) => {
                Some(format!("see /var/log/pods/kube-system_{}-*/ and `journalctl -u kubelet`", pod.name()))
            }
            Self::Kubelet(_) => Some("see `journalctl -u kubelet`".into()),
            Self::NoManifest(_) | Self::Interrupted => None,
        }
    }
}

type Result<T> = std::result::Result<T, PodError>;

/// The static pods of one node. Below another root than `/`, processes are read from its `proc` directory.
#[derive(Clone, Copy, Debug)]
pub struct StaticPods<'a> {
    node: &'a NodeRoot,
}

impl<'a> StaticPods<'a> {
    /// Creates a view of the node's static pods.
    pub fn new(node: &'a NodeRoot) -> Self {
        Self { node }
    }

    /// Returns the pods that have a manifest, stopped or not.
    pub fn installed(&self) -> Result<Vec<StaticPod>> {
        filter_pods(|pod| Ok(self.manifest_location(pod)?.is_some()))
    }

    /// Returns the pods that were stopped and not started again, as after an interrupted restart.
    pub fn stopped(&self) -> Result<Vec<StaticPod>> {
        filter_pods(|pod| Ok(self.manifest_location(pod)? == Some(pod.stopped_path())))
    }

    /// Reads the pod's manifest, stopped or not; `None` if it has none.
    pub fn manifest(&self, pod: StaticPod) -> Result<Option<Manifest>> {
        let Some(path) = self.manifest_location(pod)? else { return Ok(None) };
        Ok(self.node.read_yaml(&path)?.map(|document| Manifest::new(pod, document)))
    }

    /// Reads the text of the pod's manifest, stopped or not.
    pub fn manifest_text(&self, pod: StaticPod) -> Result<String> {
        let path = self.manifest_location(pod)?.ok_or(PodError::NoManifest(pod))?;
        Ok(self.node.read_text(&path)?.unwrap_or_default())
    }

    /// Returns the pod's main process; the oldest if one is still terminating. `None` if it does not run.
    pub fn process(&self, pod: StaticPod) -> Option<PodProcess> {
        processes::find(&self.node.path("/proc"), pod.name()).into_iter().min_by_key(|found| found.started_at)
    }

    /// Stops the pods and waits until they have exited. etcd stops last, so that the API server can finish
    /// its requests.
    pub fn stop(&self, pods: &[StaticPod], deadline: Instant) -> Result<()> {
        let directories: Vec<_> = pods
            .iter()
            .filter_map(|pod| Some(self.node.path(KUBELET_PODS_DIR).join(self.process(*pod)?.pod_uid)))
            .collect();
        let api_address =
            if pods.contains(&StaticPod::ApiServer) { self.listening_api_address() } else { None };
        let (etcd, others): (Vec<_>, Vec<_>) = pods.iter().partition(|pod| **pod == StaticPod::Etcd);
        for pod in &others {
            self.request_stop(*pod)?;
        }

        if let Some(address) = api_address {
            self.end_watches(address, deadline)?;
        }
        for pod in &others {
            self.wait_until_exited(*pod, deadline)?;
        }
        for pod in etcd {
            self.request_stop(pod)?;
            self.wait_until_exited(pod, deadline)?;
        }

        // The kubelet delays a new pod by ten seconds if it has not yet cleaned up after the former one.
        let cleanup_deadline = deadline.min(Instant::now() + CLEANUP_TIMEOUT);
        while directories.iter().any(|directory| directory.exists()) && Instant::now() < cleanup_deadline {
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// Returns the address of this machine's API server, if it accepts connections there.
    fn listening_api_address(self) -> Option<SocketAddr> {
        // The processes of another root are not this machine's.
        let is_live = self.node.path("/proc") == Path::new("/proc");
        let address = self.manifest(StaticPod::ApiServer).ok()??.api_address()?;
        if is_live && TcpStream::connect_timeout(&address, PROBE_TIMEOUT).is_ok() {
            Some(address)
        } else {
            None
        }
    }

    /// Kills a terminating API server once it has had time for its last requests. It would go on waiting for watches,
    /// which never end, until the kubelet kills it after 30 s.
    fn end_watches(self, address: SocketAddr, deadline: Instant) -> Result<()> {
        let pod = StaticPod::ApiServer;
        // The server closes its port when it starts to terminate.
        poll(deadline, || match TcpStream::connect_timeout(&address, PROBE_TIMEOUT) {
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => Ok(()),
            _ => Err(PodError::StillRunning(pod)),
        })?;

        match self.wait_until_exited(pod, deadline.min(Instant::now() + API_GRACE_PERIOD)) {
            Err(PodError::StillRunning(_)) => {
                if let Some(pid) = self.process(pod).and_then(|process| i32::try_from(process.pid).ok()) {
                    let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
                }
                Ok(())
            }
            result => result,
        }
    }

    /// Hides the pod's manifest from the kubelet, without waiting.
    pub fn request_stop(&self, pod: StaticPod) -> Result<()> {
        let path = self.manifest_location(pod)?.ok_or(PodError::NoManifest(pod))?;
        self.rename(&path, &pod.stopped_path())
    }

    /// Waits until neither the pod's program nor its sandbox runs. While the sandbox exists, the kubelet may
    /// still restart a container that has crashed.
    pub fn wait_until_exited(&self, pod: StaticPod, deadline: Instant) -> Result<()> {
        let proc_dir = self.node.path("/proc");
        let mut pod_uids = processes::logged_pod_uids(&self.node.path("/var/log/pods"), pod.name());
        poll(deadline, || {
            pod_uids.extend(processes::find(&proc_dir, pod.name()).into_iter().map(|found| found.pod_uid));
            if processes::has_any(&proc_dir, &pod_uids) { Err(PodError::StillRunning(pod)) } else { Ok(()) }
        })
    }

    /// Starts the pods in order, and waits for each to be ready. After a failure the remaining manifests are
    /// restored too, so that no pod stays stopped.
    pub fn start(&self, pods: &[StaticPod], deadline: Instant) -> Result<()> {
        let started = StaticPod::ALL.iter().filter(|pod| pods.contains(pod)).try_for_each(|pod| {
            self.request_start(*pod)?;
            self.wait_until_ready(*pod, deadline)
        });
        if started.is_err() {
            self.restore_manifests(pods);
        }
        started
    }

    /// Shows the pod's manifest to the kubelet again, without waiting. A manifest that was written while the
    /// pod was stopped replaces the old one.
    pub fn request_start(&self, pod: StaticPod) -> Result<()> {
        let path = self.manifest_location(pod)?.ok_or(PodError::NoManifest(pod))?;
        self.rename(&path, &pod.manifest_path())?;
        Ok(files::remove(&self.node.path(&pod.stopped_path())).map_err(crate::Error::from)?)
    }

    /// Stops the pods and starts them again. If they do not stop, their manifests are restored.
    pub fn restart(&self, pods: &[StaticPod], deadline: Instant) -> Result<()> {
        if let Err(error) = self.stop(pods, deadline) {
            self.restore_manifests(pods);
            return Err(error);
        }
        self.start(pods, deadline)
    }

    /// Waits until the pod runs the command of its manifest, and answers the manifest's readiness probe. Call
    /// it after replacing a manifest: the process of the former one does not count if its flags differ.
    pub fn wait_until_ready(&self, pod: StaticPod, deadline: Instant) -> Result<()> {
        poll(deadline, || self.check_ready(pod))
    }

    /// Checks once what [`Self::wait_until_ready`] waits for.
    pub fn check_ready(&self, pod: StaticPod) -> Result<()> {
        let not_ready = |reason: &str| PodError::NotReady(pod, reason.to_owned());
        let manifest = self.manifest(pod)?.ok_or(PodError::NoManifest(pod))?;
        let process = self.process(pod).ok_or_else(|| not_ready("it does not run"))?;
        if !manifest.has_command(&process.args) {
            return Err(not_ready("it runs with other flags than its manifest has"));
        }

        let Some(url) = manifest.probe_url() else { return Ok(()) };
        // Like the kubelet's probe, this request sends no credentials and does not verify the server.
        let options = http_client::Options { trust: http_client::Trust::Insecure, ..Default::default() };
        let response = http_client::Client::new(&options)
            .and_then(|client| client.get(&url, Instant::now() + PROBE_TIMEOUT))
            .map_err(|error| not_ready(&error.to_string()))?;
        match response.status() {
            200..400 => Ok(()),
            status => Err(not_ready(&format!("{url}: status {status}"))),
        }
    }

    /// Returns those of the node's `files` that were modified after the pod's process started.
    pub fn modified_since_start(&self, process: &PodProcess, files: &[String]) -> Vec<String> {
        let is_newer = |file: &&String| modified_at(&self.node.path(file)) > Some(process.started_at);
        files.iter().filter(is_newer).cloned().collect()
    }

    /// Returns the node's paths of the certificates and kubeconfigs that the pod presents.
    pub fn certificate_files(&self, pod: StaticPod) -> Result<Vec<String>> {
        let Some(manifest) = self.manifest(pod)? else { return Ok(Vec::new()) };
        let mut paths: Vec<_> =
            pod.certificate_flags().iter().filter_map(|flag| manifest.flag_file(flag)).collect();
        paths.sort();
        paths.dedup();
        Ok(paths)
    }

    /// Returns the directory of kubeadm's certificates: that of the API server's client CA, or the default.
    pub fn certificates_dir(&self) -> Result<String> {
        let ca_file = self.manifest(StaticPod::ApiServer)?.and_then(|api| api.flag_file("--client-ca-file"));
        Ok(ca_file
            .as_deref()
            .and_then(|path| path.strip_suffix("/ca.crt"))
            .unwrap_or(DEFAULT_CERTIFICATES_DIR)
            .to_owned())
    }

    /// Shows the manifests to the kubelet again. Failures are ignored, because the caller is reporting another error.
    fn restore_manifests(self, pods: &[StaticPod]) {
        for pod in pods {
            let _ = self.request_start(*pod);
        }
    }

    fn manifest_location(self, pod: StaticPod) -> Result<Option<String>> {
        for path in [pod.manifest_path(), pod.stopped_path()] {
            if self.node.exists(&path)? {
                return Ok(Some(path));
            }
        }
        Ok(None)
    }

    fn rename(self, from: &str, to: &str) -> Result<()> {
        if from == to {
            return Ok(());
        }
        let from = self.node.path(from);
        let to = self.node.path(to);
        fs::rename(&from, &to).map_err(|source| io_error(from, source))?;
        Ok(files::sync_directory(&to).map_err(crate::Error::from)?)
    }
}

/// Restarts the kubelet's service. The pods keep running.
pub fn restart_kubelet(deadline: Instant) -> Result<()> {
    let options = RunOptions::with_timeout(deadline.saturating_duration_since(Instant::now()));
    let output = process::run(Command::new("systemctl").args(["restart", "kubelet"]), &options)
        .map_err(|error| PodError::Kubelet(error.to_string()))?;
    if output.exit.success() {
        return Ok(());
    }
    Err(PodError::Kubelet(String::from_utf8_lossy(&output.stderr).trim().to_owned()))
}

fn filter_pods(mut predicate: impl FnMut(StaticPod) -> Result<bool>) -> Result<Vec<StaticPod>> {
    let mut pods = Vec::new();
    for pod in StaticPod::ALL {
        if predicate(pod)? {
            pods.push(pod);
        }
    }
    Ok(pods)
}

/// Repeats `check` until it passes, fails permanently, or the deadline or a termination signal arrives.
fn poll(deadline: Instant, mut check: impl FnMut() -> Result<()>) -> Result<()> {
    let stop = StopSignal::on_signals().map_err(|source| io_error("signal handler".into(), source))?;
    loop {
        match check() {
            Err(PodError::StillRunning(_) | PodError::NotReady(..)) if Instant::now() < deadline => {}
            result => return result,
        }
        stop.sleep(POLL_INTERVAL);
        if stop.is_requested() {
            return Err(PodError::Interrupted);
        }
    }
}

fn modified_at(path: &Path) -> Option<SystemTime> {
    fs::metadata(path).and_then(|metadata| metadata.modified()).ok()
}

fn io_error(path: PathBuf, source: std::io::Error) -> PodError {
    PodError::Node(files::Error::Io { path, source }.into())
}

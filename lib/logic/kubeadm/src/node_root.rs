//! Reads a node's files to determine how far kubeadm has progressed, and marks runs in progress.

use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use files::Attributes;
use records::host_files::KUBEADM_DIR;

use crate::static_pod::StaticPod;
use crate::{Error, Result, RunError};

pub(crate) const MANIFESTS_DIR: &str = "/etc/kubernetes/manifests";
/// The kubelet's kubeconfig.
pub const KUBELET_CONF: &str = "/etc/kubernetes/kubelet.conf";
/// All kubeconfigs that kubeadm writes.
pub const KUBECONFIGS: [&str; 5] = [
    ADMIN_CONF,
    "/etc/kubernetes/super-admin.conf",
    "/etc/kubernetes/controller-manager.conf",
    "/etc/kubernetes/scheduler.conf",
    KUBELET_CONF,
];
/// The administrator's kubeconfig on a control plane.
pub const ADMIN_CONF: &str = "/etc/kubernetes/admin.conf";
/// Maximum size of a file that is read. It is far above any file of kubeadm, and dpkg's database.
const MAX_FILE_BYTES: u64 = 64 << 20;

/// A kubeadm subcommand that sets up a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// `kubeadm init`
    Init,
    /// `kubeadm join`
    Join,
}

impl Operation {
    /// Returns the name used on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::Init => "init",
            Self::Join => "join",
        }
    }
}

/// The state of kubeadm's setup on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// kubeadm has not run.
    Uninitialized,
    /// A run of kubeadm-init or kubeadm-join started but did not finish.
    Unfinished {
        /// The operation of that run.
        operation: Operation,
        /// Whether the kubelet has its kubeconfig and its certificate.
        is_registered: bool,
    },
    /// The node is a control plane.
    ControlPlane,
    /// The node is a worker.
    Worker,
    /// The node has only some of kubeadm's files, for example after an interrupted reset or init.
    Inconsistent,
}

/// The file system of a node: `/` on a live host, or a directory tree.
#[derive(Clone)]
pub struct NodeRoot {
    root: PathBuf,
    /// Contents that replace those on the disk, by absolute path; `None` hides a file. They may be secret.
    overlay: BTreeMap<String, Option<String>>,
}

impl fmt::Debug for NodeRoot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeRoot").field("root", &self.root).finish_non_exhaustive()
    }
}

impl NodeRoot {
    /// Creates a view of the node whose files are under `root`.
    pub fn new(root: impl Into<PathBuf>) -> Self {
        Self { root: root.into(), overlay: BTreeMap::new() }
    }

    /// Returns a view in which these files have other contents, or are missing. Nothing is written.
    #[must_use]
    pub fn with_files(&self, files: impl IntoIterator<Item = (String, Option<String>)>) -> Self {
        let mut view = self.clone();
        view.overlay.extend(files);
        view
    }

    /// Determines the node's stage from its files.
    ///
    /// # Errors
    /// Fails if the node's directories cannot be read.
    pub fn stage(&self) -> Result<Stage> {
        let is_registered = self.is_registered()?;
        for operation in [Operation::Init, Operation::Join] {
            if self.exists(&marker_path(operation))? {
                return Ok(Stage::Unfinished { operation, is_registered });
            }
        }

        // An interrupted restart leaves the manifest under another name, which is no reason to reset the node.
        let has_api_server = self.exists(&StaticPod::ApiServer.manifest_path())?
            || self.exists(&StaticPod::ApiServer.stopped_path())?;
        let has_admin_conf = self.exists(ADMIN_CONF)?;

        Ok(match (is_registered, has_api_server && has_admin_conf) {
            (true, true) => Stage::ControlPlane,
            (true, false) if !has_api_server && !has_admin_conf => Stage::Worker,
            (false, false) if !has_api_server && !has_admin_conf && !self.exists(KUBELET_CONF)? => {
                Stage::Uninitialized
            }
            _ => Stage::Inconsistent,
        })
    }

    /// Determines the stage for a run of `operation`. The marker of the other operation is ignored once
    /// `kubeadm reset` has removed that run's files.
    ///
    /// # Errors
    /// Fails if the node's directories cannot be read.
    pub fn stage_for(&self, operation: Operation) -> Result<Stage> {
        Ok(match self.stage()? {
            Stage::Unfinished { operation: unfinished, .. }
                if unfinished != operation && self.is_reset()? =>
            {
                Stage::Uninitialized
            }
            stage => stage,
        })
    }

    /// Returns whether the node has neither kubeadm's kubeconfigs nor an API server manifest.
    ///
    /// # Errors
    /// Fails if the node's directories cannot be read.
    pub fn is_reset(&self) -> Result<bool> {
        let api_server = format!("{MANIFESTS_DIR}/kube-apiserver.yaml");
        for path in [KUBELET_CONF, ADMIN_CONF, "/etc/kubernetes/bootstrap-kubelet.conf", &api_server] {
            if self.exists(path)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Resolves a path of the node against the root directory.
    pub fn path(&self, path: &str) -> PathBuf {
        self.root.join(path.trim_start_matches('/'))
    }

    /// Writes the marker of an unfinished run, and removes that of the other operation. The caller holds the node's
    /// lock, then runs kubeadm, and ends with [`Self::finish_run`] or [`Self::fail_run`]. A marker that remains makes
    /// the stage [`Stage::Unfinished`].
    ///
    /// # Errors
    /// Fails if the marker cannot be written.
    pub fn start_run(&self, operation: Operation) -> Result<()> {
        self.write_text(&marker_path(operation), "")?;
        let other_operation = if operation == Operation::Init { Operation::Join } else { Operation::Init };
        if self.exists(&marker_path(other_operation))? {
            self.finish_run(other_operation)?;
        }
        Ok(())
    }

    /// Replaces a file of the node atomically, and creates its directory. A new file is readable only by its
    /// owner; an existing one keeps its mode and owner.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn write_text(&self, path: &str, content: &str) -> Result<()> {
        let path = files::resolve_in_root(&self.root, Path::new(path))?;
        if let Some(directory) = path.parent() {
            fs::create_dir_all(directory).map_err(|source| io_error(directory, source))?;
        }
        let attributes = if path.exists() { Attributes::from_path(&path)? } else { Attributes::mode(0o600) };
        Ok(files::replace(&path, content.as_bytes(), &attributes)?)
    }

    /// Removes the marker of a completed run.
    ///
    /// # Errors
    /// Fails if the marker cannot be removed.
    pub fn finish_run(&self, operation: Operation) -> Result<()> {
        Ok(files::remove(&self.path(&marker_path(operation)))?)
    }

    /// Removes the marker if the failed run changed nothing and `stage` shows no earlier unfinished run. The
    /// next run then starts from scratch, with all of kubeadm's preflight checks.
    ///
    /// # Errors
    /// Fails if the marker cannot be removed.
    pub fn fail_run(&self, operation: Operation, stage: Stage, failure: &RunError) -> Result<()> {
        let was_unfinished = matches!(stage, Stage::Unfinished { .. });
        if failure.has_changed_nothing() && !was_unfinished { self.finish_run(operation) } else { Ok(()) }
    }

    /// Reads a text file of the node, resolving symbolic links within the root; `None` if it is missing or
    /// empty.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn read_text(&self, path: &str) -> Result<Option<String>> {
        if let Some(content) = self.overlay.get(path) {
            return Ok(content.clone());
        }
        Ok(self.read_bytes(path)?.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    /// Like [`Self::read_text`], for any file on the disk.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn read_bytes(&self, path: &str) -> Result<Option<Vec<u8>>> {
        let path = files::resolve_in_root(&self.root, Path::new(path))?;
        match files::read(&path, MAX_FILE_BYTES) {
            Ok(bytes) if bytes.is_empty() => Ok(None),
            Ok(bytes) => Ok(Some(bytes)),
            Err(files::Error::Io { source, .. })
                if matches!(source.kind(), ErrorKind::NotFound | ErrorKind::IsADirectory) =>
            {
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the sorted names in a directory of the node; empty if the directory is missing.
    pub fn list_directory(&self, directory: &str) -> Result<Vec<String>> {
        let path = files::resolve_in_root(&self.root, Path::new(directory))?;
        let entries = match fs::read_dir(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            entries => Some(entries.map_err(|source| io_error(&path, source))?),
        };
        let names =
            entries.into_iter().flatten().map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
        let mut names =
            names.collect::<std::io::Result<Vec<_>>>().map_err(|source| io_error(&path, source))?;

        for (staged, content) in &self.overlay {
            if let Some((_, name)) = staged.rsplit_once('/').filter(|(parent, _)| *parent == directory) {
                names.retain(|other| other != name);
                names.extend(content.as_ref().map(|_| name.to_owned()));
            }
        }

        names.sort();
        Ok(names)
    }

    pub(crate) fn exists(&self, path: &str) -> Result<bool> {
        if let Some(content) = self.overlay.get(path) {
            return Ok(content.is_some());
        }
        let path = self.path(path);
        match fs::symlink_metadata(&path) {
            Ok(_) => Ok(true),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            Err(source) => Err(io_error(&path, source)),
        }
    }
}

/// Returns the repository and the tag of an image, such as `registry.k8s.io` and `v1.36.3`.
pub(crate) fn image_repository_and_tag(image: &str) -> Option<(&str, &str)> {
    let without_digest = image.split('@').next()?;
    let (repository, name) = without_digest.rsplit_once('/').unwrap_or(("", without_digest));
    Some((repository, name.split_once(':')?.1))
}

fn marker_path(operation: Operation) -> String {
    format!("{KUBEADM_DIR}/{}", operation.name())
}

fn io_error(path: &Path, source: std::io::Error) -> Error {
    files::Error::Io { path: path.to_owned(), source }.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stage_with_files(paths: &[&str]) -> Stage {
        let dir = tempfile::tempdir().unwrap();
        for path in paths {
            let path = dir.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
        }
        NodeRoot::new(dir.path()).stage().unwrap()
    }

    const KUBELET_KUBECONFIG: &str = "etc/kubernetes/kubelet.conf";
    const ADMIN_KUBECONFIG: &str = "etc/kubernetes/admin.conf";
    const API_MANIFEST: &str = "etc/kubernetes/manifests/kube-apiserver.yaml";

    #[test]
    fn derives_the_stage_from_the_files() {
        assert_eq!(stage_with_files(&[]), Stage::Uninitialized);
        assert_eq!(
            stage_with_files(&["etc/kubernetes/pki/ca.crt"]),
            Stage::Uninitialized,
            "a custom CA is installed before kubeadm runs"
        );
        assert_eq!(stage_with_files(&[KUBELET_KUBECONFIG]), Stage::Worker);
        assert_eq!(
            stage_with_files(&[KUBELET_KUBECONFIG, ADMIN_KUBECONFIG, API_MANIFEST]),
            Stage::ControlPlane
        );

        let stopped_manifest = "etc/kubernetes/manifests/.kube-apiserver.yaml.stopped";
        assert_eq!(
            stage_with_files(&[KUBELET_KUBECONFIG, ADMIN_KUBECONFIG, stopped_manifest]),
            Stage::ControlPlane
        );

        for paths in [
            &[ADMIN_KUBECONFIG][..],
            &[API_MANIFEST],
            &[KUBELET_KUBECONFIG, ADMIN_KUBECONFIG],
            &[KUBELET_KUBECONFIG, API_MANIFEST],
            &[ADMIN_KUBECONFIG, API_MANIFEST],
        ] {
            assert_eq!(stage_with_files(paths), Stage::Inconsistent, "{paths:?}");
        }
    }

    #[test]
    fn kubelet_is_registered_once_its_client_certificate_exists() {
        let dir = tempfile::tempdir().unwrap();
        let node = NodeRoot::new(dir.path());
        fs::create_dir_all(node.path("/etc/kubernetes")).unwrap();
        fs::write(node.path(KUBELET_KUBECONFIG), "users: [{user: {client-certificate: /current.pem}}]")
            .unwrap();
        assert_eq!(node.stage().unwrap(), Stage::Inconsistent);
        node.start_run(Operation::Join).unwrap();
        assert_eq!(
            node.stage().unwrap(),
            Stage::Unfinished { operation: Operation::Join, is_registered: false }
        );

        fs::write(node.path("/current.pem"), "").unwrap();
        assert_eq!(
            node.stage().unwrap(),
            Stage::Unfinished { operation: Operation::Join, is_registered: true }
        );
    }

    #[test]
    fn allows_a_join_after_an_unfinished_init_was_reset() {
        let dir = tempfile::tempdir().unwrap();
        let node = NodeRoot::new(dir.path());
        node.start_run(Operation::Init).unwrap();
        fs::create_dir_all(node.path("/etc/kubernetes")).unwrap();
        fs::write(node.path(ADMIN_KUBECONFIG), "").unwrap();
        assert_eq!(
            node.stage_for(Operation::Join).unwrap(),
            Stage::Unfinished { operation: Operation::Init, is_registered: false }
        );

        fs::remove_file(node.path(ADMIN_KUBECONFIG)).unwrap();
        assert_eq!(node.stage_for(Operation::Join).unwrap(), Stage::Uninitialized);
        node.start_run(Operation::Join).unwrap();
        node.finish_run(Operation::Join).unwrap();
        assert_eq!(node.stage().unwrap(), Stage::Uninitialized);
    }

    #[test]
    fn run_is_unfinished_until_its_marker_is_removed() {
        let dir = tempfile::tempdir().unwrap();
        let node = NodeRoot::new(dir.path());
        node.start_run(Operation::Join).unwrap();
        assert_eq!(
            node.stage().unwrap(),
            Stage::Unfinished { operation: Operation::Join, is_registered: false }
        );
        node.finish_run(Operation::Join).unwrap();
        assert_eq!(node.stage().unwrap(), Stage::Uninitialized);
    }

    #[test]
    fn keeps_the_marker_only_if_a_failed_run_may_have_changed_the_node() {
        let unfinished_stage = Stage::Unfinished { operation: Operation::Init, is_registered: false };
        let preflight_error = RunError::Preflight(vec!["Port-6443: Port 6443 is in use".into()]);
        let phase_error = RunError::Failed(vec!["no API server".into()]);

        for (stage, failure, expected) in [
            (Stage::Uninitialized, &preflight_error, Stage::Uninitialized),
            (Stage::Uninitialized, &phase_error, unfinished_stage),
            (unfinished_stage, &preflight_error, unfinished_stage),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let node = NodeRoot::new(dir.path());
            node.start_run(Operation::Init).unwrap();
            node.fail_run(Operation::Init, stage, failure).unwrap();
            assert_eq!(node.stage().unwrap(), expected, "{failure}");
        }
    }
}

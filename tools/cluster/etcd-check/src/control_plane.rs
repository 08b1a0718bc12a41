//! The options of the `backup` subcommand, and the control plane's files that go into its archive.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use archive::backup::{Metadata, NodeFile};
use cli::{Context, Error};
use cluster_records::{AppliedDirectory, AppliedDocument, zabbix};
use kubeadm::NodeRoot;

use crate::connect::ConnectArgs;

const READING_NODE: &str = "reading this control plane's files";

/// The files that cluster-up leaves, and may replace at any time.
const RECORDS: [&str; 4] =
    [AppliedDocument::PATH, AppliedDirectory::PATH, zabbix::Secrets::PATH, zabbix::DUMP_PATH];

#[derive(clap::Args)]
pub(crate) struct BackupArgs {
    /// Write a new file into DIR, named by the time and the host
    #[arg(long, value_name = "DIR", default_value = "/var/backups/bareplane")]
    pub(crate) dir: PathBuf,
    /// Start the file's name with this word, such as before-upgrade
    #[arg(long, value_name = "WORD", value_parser = parse_label)]
    label: Option<String>,
    /// Then delete all but the newest COUNT backups in DIR
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) keep: Option<u32>,
    /// Write the backup to FILE instead, replacing an existing one
    #[arg(long, value_name = "FILE", conflicts_with_all = ["dir", "label", "keep"])]
    out: Option<PathBuf>,
    /// Use DIR as the root directory of the control plane
    #[arg(long, value_name = "DIR", default_value = "/")]
    root: PathBuf,
}

fn parse_label(text: &str) -> Result<String, &'static str> {
    let is_valid = text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
    if is_valid { Ok(text.to_owned()) } else { Err("expected letters, digits, dots and dashes") }
}

/// The parts of a backup that come from the control plane.
#[derive(Debug)]
pub(crate) struct ControlPlane {
    node: NodeRoot,
    pub(crate) metadata: Metadata,
    pub(crate) files: Vec<NodeFile>,
}

impl BackupArgs {
    pub(crate) fn read_control_plane(&self) -> cli::Result<ControlPlane> {
        let node = NodeRoot::new(&self.root);
        let metadata = kubeadm::backup::metadata(&node).context(READING_NODE).map_err(|error| {
            error.hint("run it as root on a control plane; `etcd-check save` works anywhere")
        })?;
        let metadata = Metadata {
            created_at: cli::rfc3339(SystemTime::now()).to_string(),
            host: cli::host_name(None)?,
            ..metadata
        };

        let mut files = kubeadm::backup::read_files(&node, &metadata).context(READING_NODE)?;
        for path in RECORDS {
            if let Some(content) = node.read_bytes(path).context(READING_NODE)? {
                files.push(NodeFile { path: path.into(), mode: 0o600, content });
            }
        }
        Ok(ControlPlane { node, metadata, files })
    }

    /// Returns the path of the new archive, and creates `--dir`.
    pub(crate) fn prepare_target(&self, metadata: &Metadata) -> cli::Result<PathBuf> {
        if let Some(path) = &self.out {
            return Ok(path.clone());
        }
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.dir)
            .context(format!("creating {}", self.dir.display()))?;
        Ok(self.dir.join(file_name(self.label.as_deref(), metadata)))
    }
}

impl ControlPlane {
    pub(crate) fn etcd_options(&self) -> cli::Result<ConnectArgs> {
        let access = kubeadm::backup::etcd_access(&self.node).context(READING_NODE)?;
        if access.endpoints.is_empty() {
            return Err(Error::invalid(READING_NODE, "the API server has no --etcd-servers"));
        }
        Ok(access.into())
    }

    /// Fails if a file has changed since it was read: the snapshot may need a key that the archive lacks.
    pub(crate) fn ensure_unchanged(&self, target: &Path) -> cli::Result<()> {
        let metadata = kubeadm::backup::metadata(&self.node).context(READING_NODE)?;
        let keys = self.files.iter().filter(|file| !RECORDS.contains(&file.path.as_str()));
        if kubeadm::backup::read_files(&self.node, &metadata).context(READING_NODE)?.iter().eq(keys) {
            return Ok(());
        }
        Err(Error::unavailable(format!("writing {}", target.display()), "keys changed during the snapshot"))
    }
}

/// The host is part of the name, because control planes may share a directory.
fn file_name(label: Option<&str>, metadata: &Metadata) -> String {
    let whole_seconds = metadata.created_at.split(['.', 'Z']).next().unwrap_or_default();
    let time = whole_seconds.replace(['-', ':'], "");
    format!("{}{time}Z-{}.tar", label.map_or_default(|label| format!("{label}-")), metadata.host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_sort_by_time() {
        let metadata = Metadata {
            created_at: "2027-01-02T03:04:05.678Z".into(),
            host: "cp1".into(),
            ..Metadata::default()
        };
        assert_eq!(file_name(None, &metadata), "20270102T030405Z-cp1.tar");
        assert_eq!(file_name(Some("before-upgrade"), &metadata), "before-upgrade-20270102T030405Z-cp1.tar");
        assert!(parse_label("../x").is_err() && parse_label(".hidden").is_err());
    }
}

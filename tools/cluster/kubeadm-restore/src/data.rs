//! Builds etcd's new data, and swaps it for the old.
//!
//! The data directory may be a mount point, so everything happens inside it: etcdutl writes
//! `bareplane-restore-ID/data/member`, and two renames make that `member`, and the old one `member.before-ID`.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Instant;

use cli::{Context, Error};
use files::Lock;
use kubeadm_node::Node;

use crate::agreement::Restore;
use crate::backup::Backup;
use crate::{image, survey};

const STAGING_PREFIX: &str = "bareplane-restore-";

pub(crate) struct DataDir<'a> {
    node: &'a Node,
    restore: &'a Restore,
    /// The directory's path on the node.
    path: String,
}

impl<'a> DataDir<'a> {
    pub(crate) fn new(node: &'a Node, backup: &Backup, restore: &'a Restore) -> cli::Result<Self> {
        let path = match &node.etcd {
            Some(etcd) => etcd.flag_file("--data-dir"),
            None => backup.metadata().and_then(|metadata| metadata.etcd_data_dir.clone()),
        };
        let path = path.ok_or_else(|| {
            Error::invalid("looking for etcd's data", "etcd has no --data-dir on this host")
        })?;
        Ok(Self { node, restore, path })
    }

    /// Returns the node's path of the data in use.
    pub(crate) fn member_path(&self) -> String {
        format!("{}/member", self.path)
    }

    pub(crate) fn is_staged(&self) -> bool {
        self.staged_member().is_dir()
    }

    /// Builds the new data, after removing what earlier runs have staged.
    pub(crate) fn stage(
        &self,
        backup: &Backup,
        program: Option<&Path>,
        deadline: Instant,
    ) -> cli::Result<()> {
        let context = || format!("writing into {}", self.path);
        self.node.create_private_dir(&self.path)?;
        self.remove_staged().context(context())?;

        let staging = self.staging();
        fs::create_dir(&staging).context(context())?;
        let snapshot_path = staging.join("snapshot.db");
        let mut snapshot = backup.snapshot().context("reading the backup")?;
        File::create(&snapshot_path)
            .and_then(|mut file| io::copy(&mut snapshot, &mut file))
            .context(context())?;

        let (name, peer_urls) = survey::name_and_peer_urls(self.node)?;
        let mut args: Vec<OsString> = vec![
            "snapshot".into(),
            "restore".into(),
            snapshot_path.clone().into(),
            "--data-dir".into(),
            staging.join("data").into(),
        ];

        args.extend(
            [
                format!("--name={name}"),
                format!("--initial-advertise-peer-urls={peer_urls}"),
                format!("--initial-cluster={}", self.restore.members),
                format!("--initial-cluster-token={}", self.restore.token()),
                format!("--bump-revision={}", self.restore.revision_bump(backup.revision)),
                "--mark-compacted".to_owned(),
            ]
            .map(OsString::from),
        );

        let own_image = self.node.etcd.as_ref().and_then(|etcd| etcd.image());
        let image = own_image.or_else(|| backup.metadata()?.etcd_image.as_deref());
        let result = image::run_etcdutl(program, image.filter(|_| self.node.is_live), &args, deadline);
        if result.is_err() {
            // The old etcd may still need the space.
            self.remove_staged().context(context())?;
            return result;
        }

        fs::remove_file(&snapshot_path).context(context())?;
        nix::unistd::syncfs(File::open(&staging).context(context())?).unavailable(context())
    }

    /// Puts the staged data in place. After an interruption, it finishes when it is called again.
    pub(crate) fn swap(&self) -> cli::Result<()> {
        let context = || format!("replacing {}", self.member_path());
        let member = self.node.root.path(&self.member_path());
        if self.is_staged() {
            if member.exists() {
                // etcd holds this lock while it runs, however it was started.
                let database = member.join("snap/db");
                let _lock =
                    database.exists().then(|| Lock::acquire(&database)).transpose().context(context())?;
                fs::rename(&member, self.unused_name(&member)).context(context())?;
            }
            fs::rename(self.staged_member(), &member).context(context())?;
        }

        files::sync_directory(&member).context(context())?;
        self.remove_staged().context(context())
    }

    fn unused_name(&self, member: &Path) -> PathBuf {
        let mut path = member.with_file_name(format!("member.before-{}", self.restore.id));
        while path.exists() {
            path.as_mut_os_string().push("+");
        }
        path
    }

    fn staging(&self) -> PathBuf {
        self.node.root.path(&self.path).join(format!("{STAGING_PREFIX}{}", self.restore.id))
    }

    fn staged_member(&self) -> PathBuf {
        self.staging().join("data/member")
    }

    fn remove_staged(&self) -> io::Result<()> {
        for entry in fs::read_dir(self.node.root.path(&self.path))? {
            let path = entry?.path();
            if path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(STAGING_PREFIX)) {
                fs::remove_dir_all(path)?;
            }
        }
        Ok(())
    }
}

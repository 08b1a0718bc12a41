//! The node that a command upgrades, reconfigures, renews or restores.

use std::fs::{self, DirBuilder};
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use fault::{Context, Error};
use file_transaction::NodeLock;
use files::Attributes;
use kubeadm::static_pod::{Manifest, StaticPod, StaticPods};
use kubeadm::{ADMIN_CONF, Invocation, NodeRoot};
use kubernetes::{Client, Config};
use platform::{Host, Platform};
use process::{Retry, StopSignal};
use records::{Action, Change};

/// Size limit for a file. The largest are the records that a backup has beside the keys.
const MAX_FILE_BYTES: u64 = 64 << 20;
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A host of the platform, with its files. The static pods are those at the time of opening or locking.
#[derive(Debug)]
pub struct Node {
    /// The text of the platform document, which may have come from a pipe.
    pub document: String,
    /// The platform document.
    pub platform: Platform,
    /// This machine in the platform document.
    pub host: Host,
    /// The node's files.
    pub root: NodeRoot,
    /// Whether this is the running machine, not a directory tree.
    pub is_live: bool,
    /// The static pods that have a manifest, stopped or not.
    pub installed_pods: Vec<StaticPod>,
    /// etcd's manifest.
    pub etcd: Option<Manifest>,
    /// The API server's manifest.
    pub api_server: Option<Manifest>,
    /// The directory of kubeadm's certificates.
    pub certificates_dir: String,
}

impl Node {
    /// Reads the static pods of `host`, whose files are below `root`. `document` is the text of `platform`.
    pub fn open(document: String, platform: Platform, host: Host, root: &Path) -> fault::Result<Self> {
        let root = root.canonicalize().context(format!("opening {}", root.display()))?;
        let mut node = Self {
            document,
            platform,
            host,
            is_live: root == Path::new("/"),
            root: NodeRoot::new(root),
            installed_pods: Vec::new(),
            etcd: None,
            api_server: None,
            certificates_dir: String::new(),
        };
        node.read_static_pods()?;
        Ok(node)
    }

    /// Waits for the lock that every change of a node holds, and reads the static pods again, since the former
    /// holder may have changed them.
    pub fn lock(&mut self, deadline: Instant) -> fault::Result<NodeLock> {
        let lock = NodeLock::acquire(&self.root.path("/"), deadline)?;
        self.read_static_pods()?;
        Ok(lock)
    }

    fn read_static_pods(&mut self) -> fault::Result<()> {
        let (pods, context) = (StaticPods::new(&self.root), "reading the static pods");
        self.installed_pods = pods.installed().context(context)?;
        self.etcd = pods.manifest(StaticPod::Etcd).context(context)?;
        self.api_server = pods.manifest(StaticPod::ApiServer).context(context)?;
        self.certificates_dir = pods.certificates_dir().context(context)?;
        Ok(())
    }

    /// Returns the static pods as they are now.
    pub fn pods(&self) -> StaticPods<'_> {
        StaticPods::new(&self.root)
    }

    /// Returns whether kubeadm has written static pods here.
    pub fn has_static_pods(&self) -> bool {
        !self.installed_pods.is_empty()
    }

    /// Returns the name under which the node is registered.
    pub fn name(&self) -> fault::Result<String> {
        let name = self.root.node_name().context("reading the kubelet's certificate")?;
        Ok(name.unwrap_or_else(|| self.host.name.clone()))
    }

    /// Returns the node's path of a file in kubeadm's certificates directory.
    pub fn pki_path(&self, name: &str) -> String {
        format!("{}/{name}", self.certificates_dir)
    }

    /// Reads a file of the node; `None` if it is missing.
    pub fn read(&self, path: &str) -> fault::Result<Option<Vec<u8>>> {
        match self.resolve(path).and_then(|location| files::read(&location, MAX_FILE_BYTES)) {
            Err(files::Error::Io { source, .. }) if source.kind() == ErrorKind::NotFound => Ok(None),
            content => content.map(Some).context("reading a file"),
        }
    }

    /// Writes a file atomically, and creates its directory.
    pub fn write(&self, path: &str, content: &[u8], mode: u32) -> fault::Result<()> {
        let context = format!("writing {path}");
        let location = self.resolve(path).context(&context)?;
        location.parent().map(fs::create_dir_all).transpose().context(&context)?;
        files::replace(&location, content, &Attributes::mode(mode)).context(context)
    }

    /// Removes a file, if it exists.
    pub fn remove(&self, path: &str) -> fault::Result<()> {
        if self.root.path(path).symlink_metadata().is_err() {
            return Ok(());
        }
        files::remove(&self.root.path(path)).context(format!("removing {path}"))
    }

    /// Restarts Bareplane's services that keep a kubeconfig in memory, if they run.
    pub fn restart_agents(&self) {
        // A pattern matches only the units that exist.
        let mut command = std::process::Command::new("systemctl");
        command.args([
            "try-restart",
            "bareplane-approver*",
            "bareplane-logs-metadata*",
            "bareplane-logs-pods*",
        ]);

        let options = process::RunOptions::with_timeout(Duration::from_mins(2));
        if self.is_live && !process::run(&mut command, &options).is_ok_and(|output| output.exit.success()) {
            fault::log::warn("restarting Bareplane's services has failed: see `systemctl --failed`");
        }
    }

    /// Creates a directory that only root can enter.
    pub fn create_private_dir(&self, path: &str) -> fault::Result<()> {
        let location = self.root.path(path);
        let context = format!("creating {path}");
        location.parent().map(fs::create_dir_all).transpose().context(&context)?;
        DirBuilder::new().recursive(true).mode(0o700).create(&location).context(context)
    }

    fn resolve(&self, path: &str) -> files::Result<PathBuf> {
        files::resolve_in_root(&self.root.path("/"), Path::new(path))
    }

    /// Returns a call of kubeadm on this node.
    pub fn kubeadm(&self, program: &Path, args: &[impl AsRef<str>], timeout: Duration) -> Invocation {
        let mut args: Vec<_> = args.iter().map(|arg| arg.as_ref().to_owned()).collect();
        if !self.is_live {
            args.extend([
                "--rootfs".to_owned(),
                self.root.path("/").components().as_path().display().to_string(),
            ]);
        }
        Invocation { program: program.to_owned(), args, config: String::new(), secrets: Vec::new(), timeout }
    }

    /// Returns the record of a change to this path, without checksums or a diff.
    pub fn change(&self, path: &str, action: Action) -> Change {
        Change {
            target: self.host.name.clone(),
            path: Some(path.to_owned()),
            action,
            before_sha256: None,
            after_sha256: None,
            diff: None,
        }
    }
}

/// Connects to a control plane's own API server, which answers without the balancers.
pub fn local_client(root: &NodeRoot) -> fault::Result<Client> {
    let manifest =
        StaticPods::new(root).manifest(StaticPod::ApiServer).context("reading the API server's manifest")?;
    let server = manifest.as_ref().and_then(Manifest::api_address);
    let server =
        server.ok_or_else(|| Error::invalid("connecting to the API server", "this machine has none"))?;
    Config::load(&root.path(ADMIN_CONF))
        .and_then(|config| Client::new(&config.with_server(&format!("https://{server}"))))
        .context(format!("reading {ADMIN_CONF}"))
}

/// Repeats `attempt` while it fails as unavailable (exit status 3), until the deadline or a termination signal.
pub fn poll<T>(deadline: Instant, attempt: impl FnMut() -> fault::Result<T>) -> fault::Result<T> {
    let stop = StopSignal::on_signals().unavailable("catching signals")?;
    Retry::new(POLL_INTERVAL, POLL_INTERVAL).deadline(deadline).stop(&stop).run(attempt)
}

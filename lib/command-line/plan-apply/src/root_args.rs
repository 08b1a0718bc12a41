//! The options that select the host or image whose files a command changes.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use file_transaction::FileTree;
use platform::{Host, Platform};

use cli::{Context, Error, Out, Result};

use crate::NodeLock;

/// The options that select the file tree to read or change: this host, or an image.
#[derive(clap::Args, Clone, Debug)]
pub struct RootArgs {
    /// Use DIR as the root directory, such as a mounted image
    #[arg(long, value_name = "DIR", default_value = "/")]
    pub root: PathBuf,
    /// Keep undo journals in DIR, inside the root directory [default: below /var/lib/bareplane/undo]
    #[arg(long, value_name = "DIR")]
    pub journal: Option<PathBuf>,
    /// This machine's name in the platform document [default: its hostname]
    #[arg(long, value_name = "NAME")]
    pub host: Option<String>,
}

/// The `--keep` option, which limits how many applies can be undone.
#[derive(clap::Args, Clone, Copy, Debug)]
pub struct KeepArgs {
    /// Keep the undo journals of the last N changes
    #[arg(long, value_name = "N", default_value_t = 10)]
    pub keep: usize,
}

/// The arguments of `undo`: the file tree and the journal number.
#[derive(clap::Args, Clone, Debug)]
pub struct FileUndoArgs {
    /// The options that select the file tree.
    #[command(flatten)]
    pub root_args: RootArgs,
    /// Number of the journal to undo [default: the newest]
    #[arg(value_parser = parse_journal_id)]
    pub id: Option<u64>,
}

fn parse_journal_id(text: &str) -> std::result::Result<u64, &'static str> {
    text.parse().map_err(|_| "undo takes the number of a journal, not a document")
}

impl FileUndoArgs {
    /// Reverts an apply of the command `tool`.
    ///
    /// # Errors
    /// As [`undo`](crate::undo).
    pub fn run(&self, tool: &str, out: &mut Out) -> Result {
        crate::undo(&self.root_args.tree(tool, &self.root_args.host_name()?)?, self.id, out)
    }
}

/// The maximum size of /etc/hostname, far above any name (hostname(7): 64 bytes, or 253 with a domain).
const MAX_HOSTNAME_FILE_BYTES: u64 = 4096;

impl RootArgs {
    /// Whether the tree is the running host, rather than an image.
    pub fn is_live(&self) -> bool {
        self.root == Path::new("/")
    }

    /// Waits up to five minutes for the node's lock. An image has none.
    ///
    /// # Errors
    /// As [`NodeLock::acquire`].
    pub fn lock_node(&self) -> Result<Option<NodeLock>> {
        self.is_live()
            .then(|| NodeLock::acquire(&self.root, Instant::now() + Duration::from_mins(5)))
            .transpose()
    }

    /// Returns the host's name: `--host`, or else /etc/hostname of an image, or the kernel's hostname of the
    /// running host.
    ///
    /// # Errors
    /// Fails if none of these gives a name.
    pub fn host_name(&self) -> Result<String> {
        if let Some(name) = &self.host {
            return Ok(name.clone());
        }

        let hint = "choose it with --host";
        if self.is_live() {
            let name = nix::unistd::gethostname().unavailable("asking for the hostname")?;
            return Ok(name.to_string_lossy().into_owned());
        }

        let path = self.resolve(Path::new("/etc/hostname"))?;
        let hostname_content = files::read(&path, MAX_HOSTNAME_FILE_BYTES)
            .context("looking for the hostname")
            .map_err(|error| error.hint(hint))?;
        let hostname_content = String::from_utf8_lossy(&hostname_content);
        let name =
            hostname_content.lines().map(str::trim).find(|line| !line.is_empty() && !line.starts_with('#'));
        name.map(str::to_owned).ok_or_else(|| {
            Error::invalid("looking for the hostname", format!("{} is empty", path.display())).hint(hint)
        })
    }

    /// Finds this host in the platform document. A fully qualified hostname also matches by its first label.
    ///
    /// # Errors
    /// Fails if the platform has no such host.
    pub fn find_host<'a>(&self, platform: &'a Platform) -> Result<&'a Host> {
        let name = self.host_name()?;
        let label = name.split('.').next().unwrap_or_default().to_lowercase();
        platform.host(&name).or_else(|| platform.host(&label)).ok_or_else(|| {
            let names: Vec<_> = platform.hosts.iter().map(|host| host.name.as_str()).collect();
            Error::invalid("looking for this host", format!("{name} is not a host of the platform"))
                .hint(format!("choose one with --host; the platform has {}", names.join(", ")))
        })
    }

    /// Builds the file tree that `tool` changes; `host` names it in change records.
    ///
    /// # Errors
    /// Fails if the root cannot be opened.
    pub fn tree(&self, tool: &str, host: &str) -> Result<FileTree> {
        let root = self.root.canonicalize().context(format!("opening {}", self.root.display()))?;
        let tree = FileTree::new(root, tool, host);
        let tree = if self.host.is_some() { tree.explicit_target() } else { tree };
        Ok(match &self.journal {
            Some(journal) => tree.with_journal_dir(journal),
            None => tree,
        })
    }

    /// Resolves a path inside the root directory, following symbolic links as in a chroot.
    ///
    /// # Errors
    /// Fails if the path contains a symbolic link loop.
    pub fn resolve(&self, path: &Path) -> Result<PathBuf> {
        files::resolve_in_root(&self.root, path).context(format!("reading {}", path.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    const EXAMPLE_PLATFORM: &str =
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/platform.yaml"));

    fn image_with_hostname(hostname: &str) -> (tempfile::TempDir, RootArgs) {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("etc")).unwrap();
        fs::write(dir.path().join("etc/hostname"), hostname).unwrap();
        let args = RootArgs { root: dir.path().to_owned(), journal: None, host: None };
        (dir, args)
    }

    #[test]
    fn reads_the_hostname_of_an_image_and_ignores_the_domain() {
        let platform = platform::parse(EXAMPLE_PLATFORM).unwrap();
        for name in ["cp1\n", "# ours\nCP1.example.org\n"] {
            let (_dir, args) = image_with_hostname(name);
            assert_eq!(args.find_host(&platform).unwrap().name, "cp1");
        }
    }

    #[test]
    fn unknown_host_error_lists_the_platform_hosts() {
        let platform = platform::parse(EXAMPLE_PLATFORM).unwrap();
        let (_dir, args) = image_with_hostname("debian\n");
        let error = args.find_host(&platform).unwrap_err();
        assert_eq!(error.status(), 2);
        assert!(error.hint_text().unwrap().contains("lb1, lb2, cp1"), "{error:?}");
    }

    #[test]
    fn empty_hostname_file_suggests_the_host_option() {
        for name in ["", "\n# nothing\n"] {
            let (_dir, args) = image_with_hostname(name);
            assert_eq!(args.host_name().unwrap_err().hint_text(), Some("choose it with --host"));
        }
    }
}

//! The state of a stage: its configuration, its files, and the steps that it adds to its base.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use app_files::dockerfile::Variables;
use cli::{Context, Error};
use conf::accounts::{parse_group, parse_passwd};

use super::config::Config;
use super::layer::Contents;
use super::store::Base;
use super::tree::{Files, Kind, Node, Owner, Tree};
use super::{Failure, Result};

/// The top directories of distributions, where a base may have links, or directories with special rights.
const SYSTEM_DIRECTORIES: [&str; 21] = [
    "bin", "boot", "dev", "etc", "home", "lib", "lib32", "lib64", "libx32", "media", "mnt", "opt", "proc",
    "root", "run", "sbin", "srv", "sys", "tmp", "usr", "var",
];
const MAX_ACCOUNTS_BYTES: u64 = 16 << 20;

#[derive(Clone)]
pub(super) struct Stage {
    pub(super) base: Option<Rc<Base>>,
    pub(super) config: Config,
    /// The build arguments that the stage has declared, and no later `ENV` has replaced.
    pub(super) arguments: Variables,
    pub(super) steps: Vec<Step>,
    /// The top-level paths that an unread base is taken not to have.
    pub(super) assumed_absent: BTreeSet<String>,
    base_files: BaseFiles,
    tree: Tree,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum BaseFiles {
    /// They are in the tree, or there is no base.
    Read,
    /// They are read at the first step that needs them.
    Pending,
    /// They are not to be read.
    Skipped,
}

/// An instruction, with the entries of its layer if it has one.
#[derive(Clone)]
pub(super) struct Step {
    pub(super) instruction: String,
    pub(super) entries: BTreeMap<PathBuf, Node>,
}

impl Stage {
    pub(super) fn new(base: Option<Rc<Base>>, mut config: Config, reads_base: bool) -> Self {
        config.complete();
        let base_files = match (&base, reads_base) {
            (None, _) => BaseFiles::Read,
            (_, true) => BaseFiles::Pending,
            (_, false) => BaseFiles::Skipped,
        };
        let (arguments, steps, assumed_absent, tree) = Default::default();
        Self { base, config, arguments, steps, assumed_absent, base_files, tree }
    }

    /// Returns the variables in effect: of an `ENV` and an `ARG`, the later one.
    pub(super) fn variables(&self) -> Variables {
        let environment = self.config.environment().map(|(name, value)| (name.to_owned(), value.to_owned()));
        environment.chain(self.arguments.clone()).collect()
    }

    /// Creates what is missing of the working directory, for the current user.
    pub(super) fn create_working_dir(&mut self, work_dir: &Path) -> Result<()> {
        let path = self.config.settings.working_dir.clone();
        let user = self.config.settings.user.clone();
        let owner = match (!user.is_empty()).then(|| self.find_owner(&user, work_dir)) {
            Some(Err(Failure::Other(error))) if self.base_files == BaseFiles::Read => {
                cli::warn(format!("{error}: a new {path} belongs to root"));
                None
            }
            owner => owner.transpose()?,
        };
        self.create_directory(Path::new(&path), owner.unwrap_or_default()).map(drop)
    }

    /// Returns an empty stage with the same working directory, for `COPY --link`.
    pub(super) fn detached(&self) -> Self {
        let step = Step { instruction: String::new(), entries: BTreeMap::new() };
        Self { steps: vec![step], ..Self::new(None, self.config.clone(), true) }
    }

    /// Returns all files, those of the base included.
    pub(super) fn files(&mut self) -> Result<&Tree> {
        match (&self.base, self.base_files) {
            (_, BaseFiles::Skipped) => return Err(Failure::NeedsBase),
            (Some(base), BaseFiles::Pending) => self.tree = base.files()?,
            _ => {}
        }
        self.base_files = BaseFiles::Read;
        Ok(&self.tree)
    }

    /// Makes sure that the tree has what the base holds at a path, by reading the base's files.
    ///
    /// If those are not to be read, the base is assumed to lack the path's top-level directory. For a system
    /// directory, or one that the base's configuration or history mentions, this fails with `NeedsBase` instead.
    fn prepare(&mut self, path: &Path) -> Result<()> {
        if self.base_files != BaseFiles::Skipped {
            return self.files().map(drop);
        }

        let Some(base) = self.base.as_ref() else {
            return self.files().map(drop);
        };

        let Some(top) = path.iter().nth(1).map(|name| name.to_string_lossy()) else { return Ok(()) };
        let top_path = format!("/{top}");
        if !self.assumed_absent.contains(&top_path) {
            if SYSTEM_DIRECTORIES.contains(&&*top) || base.mentions(&top_path) {
                return Err(Failure::NeedsBase);
            }
            self.assumed_absent.insert(top_path);
        }
        Ok(())
    }

    /// Whether a path leads to an existing directory.
    pub(super) fn is_directory(&mut self, path: &Path) -> Result<bool> {
        // A path such as `/server` may be a directory of the base, which a wrong guess would replace by a file.
        let is_top_level = path.iter().count() == 2;
        if is_top_level && path.extension().is_none() {
            self.files()?;
        }
        self.prepare(path)?;
        Ok(self.tree.get(&self.tree.resolve(path)?)?.is_some_and(|node| node.is_directory()))
    }

    /// Creates a directory with its parents, and returns its path without links.
    pub(super) fn create_directory(&mut self, path: &Path, owner: Owner) -> Result<PathBuf> {
        self.prepare(path)?;
        let directory = self.tree.resolve(path)?;
        self.prepare(&directory)?;

        let missing = self.tree.missing_directories(&directory);
        let existing = directory.ancestors().nth(missing.len()).unwrap_or(&directory);
        if !self.tree.get(existing)?.is_some_and(|node| node.is_directory()) {
            let reason = format!("{} is no directory", existing.display());
            return Err(Error::invalid(format!("creating {}", path.display()), reason).into());
        }
        for path in &missing {
            self.add(path, Node::directory(owner))?;
        }
        Ok(directory)
    }

    /// Adds an entry to the current step's layer. Its parents go there too: overlay file systems would otherwise
    /// reset their owners and modes.
    pub(super) fn add(&mut self, path: &Path, node: Node) -> Result<()> {
        self.prepare(path)?;
        let is_whiteout = path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b".wh."));
        if is_whiteout || matches!(node.kind, Kind::Special) {
            return Err(Failure::Unsupported(format!("{} is a special file", path.display())));
        }

        if node.is_directory()
            && let Some(Node { kind: Kind::Symlink(target), .. }) = self.tree.get(path)?
        {
            cli::warn_with_hint(
                format!(
                    "a directory replaces the link {}, and hides the files of {}",
                    path.display(),
                    target.display()
                ),
                "copy to the link's target instead",
            );
        }

        let Some(Step { entries, .. }) = self.steps.last_mut() else { return Ok(()) };
        if !node.is_directory() && entries.get(path).is_some_and(Node::is_directory) {
            entries.retain(|other, _| !other.starts_with(path));
        }
        for parent in path.ancestors().skip(1).filter(|parent| parent.parent().is_some()) {
            if entries.contains_key(parent) {
                break;
            }
            entries.extend(self.tree.get(parent)?.map(|node| (parent.to_owned(), node)));
        }

        entries.insert(path.to_owned(), node.clone());
        self.tree.insert(path.to_owned(), node);
        Ok(())
    }

    /// Resolves `USER[:GROUP]` in the stage's accounts. Without a group, a name has its primary group, and a
    /// number the same number.
    pub(super) fn find_owner(&mut self, text: &str, work_dir: &Path) -> Result<Owner> {
        let (user, group) = text.split_once(':').unwrap_or((text, ""));
        let unknown =
            |name, file| Error::invalid(format!("finding the owner {text}"), format!("{file} has no {name}"));
        let (uid, gid) = if let Ok(uid) = user.parse() {
            (uid, uid)
        } else {
            let users = parse_passwd(&self.read_text("/etc/passwd", work_dir)?);
            let account = users.iter().find(|account| account.name == user);
            account.map(|account| (account.uid, account.gid)).ok_or_else(|| unknown(user, "/etc/passwd"))?
        };

        if group.is_empty() {
            return Ok((uid, gid));
        }
        if let Ok(gid) = group.parse() {
            return Ok((uid, gid));
        }

        let groups = parse_group(&self.read_text("/etc/group", work_dir)?);
        let account = groups.iter().find(|account| account.name == group);
        Ok((uid, account.ok_or_else(|| unknown(group, "/etc/group"))?.gid))
    }

    /// Returns the text of a file; empty if there is none.
    fn read_text(&mut self, path: &str, work_dir: &Path) -> Result<String> {
        let files = self.files()?;
        let mut bytes = Vec::new();
        if let Some(Node { kind: Kind::File(file), .. }) = files.get(&files.resolve(Path::new(path))?)? {
            let contents = Contents::extract([&file].into_iter(), work_dir)?;
            let content = contents.open(&file);
            let read = content.and_then(|content| content.take(MAX_ACCOUNTS_BYTES).read_to_end(&mut bytes));
            read.context(format!("reading {path}"))?;
        }
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }
}

//! An in-memory overlay of pending changes on a system. Reads return the state after the changes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use cli::Context;
use conf::sysctl;
use file_transaction::{DesiredEntry, LiveSettings};
use hardening::Files;
use node::{Kernel, Machine};
use plan_apply::RootArgs;

use crate::access;
use crate::error::{Error, Result};

const UNIT_DIR: &str = "/etc/systemd/system";
const SHADOW_PATH: &str = "/etc/shadow";

/// Mode and owner of a file or directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stat {
    pub(crate) mode: u32,
    pub(crate) user: u32,
    pub(crate) group: u32,
    pub(crate) is_directory: bool,
}

/// A system with an overlay of pending changes. Paths without changes are read from disk on each call. The
/// maps are keyed by canonical paths, so that a file with two names is changed once.
#[derive(Clone, Debug)]
pub(crate) struct StagedSystem {
    root: PathBuf,
    machine: Machine,
    /// New file contents by path; `None` removes the file.
    contents: BTreeMap<String, Option<String>>,
    stats: BTreeMap<String, Stat>,
    masked_units: BTreeSet<String>,
    /// Values for the running kernel, by path.
    kernel_parameters: BTreeMap<String, String>,
}

impl StagedSystem {
    pub(crate) fn open(target: &RootArgs) -> cli::Result<Self> {
        let root = target.root.canonicalize().context(format!("opening {}", target.root.display()))?;
        let machine = if target.is_live() { Machine::running() } else { Machine::tree(&root) };
        let (contents, stats, masks, parameters) = Default::default();
        Ok(Self { root, machine, contents, stats, masked_units: masks, kernel_parameters: parameters })
    }

    pub(crate) fn is_running(&self) -> bool {
        self.machine.is_running()
    }

    /// Returns the path without links; the file need not exist.
    fn canonical_path(&self, path: &str) -> String {
        let host_path = self.machine.resolve(path);
        let relative_path = host_path.as_ref().and_then(|host_path| host_path.strip_prefix(&self.root).ok());
        relative_path.map_or_else(|| path.to_owned(), |relative_path| format!("/{}", relative_path.display()))
    }

    pub(crate) fn stat(&self, path: &str) -> Option<Stat> {
        let path = self.canonical_path(path);
        if self.contents.get(&path) == Some(&None) {
            return None;
        }

        self.stats.get(&path).copied().or_else(|| {
            let metadata = fs::metadata(self.machine.resolve(&path)?).ok()?;
            Some(Stat {
                mode: metadata.mode() & 0o7777,
                user: metadata.uid(),
                group: metadata.gid(),
                is_directory: metadata.is_dir(),
            })
        })
    }

    /// Returns the target of the symlink at this path, without following it.
    pub(crate) fn read_link(&self, path: &str) -> Option<PathBuf> {
        fs::read_link(files::resolve_in_root_no_follow(&self.root, Path::new(path)).ok()?).ok()
    }

    pub(crate) fn read_bytes(&self, path: &str) -> Result<Option<Vec<u8>>> {
        match self.contents.get(&self.canonical_path(path)) {
            Some(content) => Ok(content.clone().map(String::into_bytes)),
            None => Ok(self.machine.read_bytes(path)?),
        }
    }

    /// Returns the ID of a user or group; `file` is `/etc/passwd` or `/etc/group`.
    pub(crate) fn lookup_id(&self, file: &str, name: &str) -> Result<u32> {
        let database_text = self.read_text(file)?.unwrap_or_default();
        let mut rows = database_text.lines().map(|line| line.split(':').collect::<Vec<_>>());
        let id = rows.find(|row| row.first() == Some(&name)).and_then(|row| row.get(2)?.parse().ok());
        id.ok_or_else(|| Error::invalid(format!("{file} has no {name}")))
    }

    pub(crate) fn running_parameter(&self, key: &str) -> Option<String> {
        let name = sysctl::normalize_key(key);
        // In a container, only `net.*` parameters are namespaced; the others belong to the host.
        if !self.is_running() || (!name.starts_with("net/") && self.machine.is_container()) {
            return None;
        }
        let path = format!("/proc/sys/{name}");
        self.kernel_parameters
            .get(&path)
            .cloned()
            .or_else(|| Some(fs::read_to_string(path).ok()?.trim().to_owned()))
    }

    /// Whether a unit is masked and not running.
    pub(crate) fn is_masked(&self, unit: &str) -> Result<bool> {
        let is_linked = self
            .read_link(&format!("{UNIT_DIR}/{unit}"))
            .is_some_and(|target| target == Path::new("/dev/null"));
        let is_active = self.is_running() && Kernel.read(&format!("service {unit}"))?.is_some();
        Ok(self.masked_units.contains(unit) || (is_linked && !is_active))
    }

    /// Whether the changes mask a unit whose name starts with `prefix`.
    pub(crate) fn masks_unit(&self, prefix: &str) -> bool {
        self.masked_units.iter().any(|unit| unit.starts_with(prefix))
    }

    /// Edits a file's text. An existing file keeps its mode and owner; `mode` applies to a new file.
    pub(crate) fn edit(&mut self, path: &str, mode: u32, change: impl FnOnce(&str) -> String) -> Result<()> {
        let old_text = String::from_utf8(self.read_bytes(path)?.unwrap_or_default());
        let old_text =
            old_text.map_err(|_| Error::invalid(format!("{path}: not UTF-8, so it is not edited")))?;
        self.write(path, mode, change(&old_text));
        Ok(())
    }

    /// Replaces a file's text. An existing file keeps its mode and owner; `mode` applies to a new file.
    pub(crate) fn write(&mut self, path: &str, mode: u32, text: String) {
        let user = nix::unistd::geteuid().as_raw();
        let group = nix::unistd::getegid().as_raw();
        let group = if user == 0 { 0 } else { group };
        self.set_stat(path, self.stat(path).unwrap_or(Stat { mode, user, group, is_directory: false }));
        self.contents.insert(self.canonical_path(path), Some(text));
    }

    pub(crate) fn remove(&mut self, path: &str) {
        self.stats.remove(&self.canonical_path(path));
        self.contents.insert(self.canonical_path(path), None);
    }

    pub(crate) fn set_stat(&mut self, path: &str, stat: Stat) {
        self.stats.insert(self.canonical_path(path), stat);
    }

    pub(crate) fn mask(&mut self, unit: &str) {
        self.masked_units.insert(unit.to_owned());
    }

    pub(crate) fn set_running_parameter(&mut self, key: &str, value: &str) {
        self.kernel_parameters.insert(format!("/proc/sys/{}", sysctl::normalize_key(key)), value.to_owned());
    }

    /// Returns the staged changes as the desired state of a file transaction.
    pub(crate) fn desired_state(&self) -> Vec<DesiredEntry> {
        let shadow_path = self.canonical_path(SHADOW_PATH);
        let files = self.contents.iter().map(|(path, content)| {
            let Some((text, stat)) = content.as_ref().zip(self.stats.get(path)) else {
                return DesiredEntry::absent(path);
            };
            let file = DesiredEntry::file(path, text.as_str(), stat.mode).owned_by((stat.user, stat.group));
            if *path == shadow_path { file.secret() } else { file }
        });

        let masks = self
            .masked_units
            .iter()
            .map(|unit| DesiredEntry::link(format!("{UNIT_DIR}/{unit}"), "/dev/null"));
        let stats = self.stats.iter().filter(|(path, _)| !self.contents.contains_key(*path));
        let stats = stats.map(|(path, stat)| {
            DesiredEntry::setting(path, Some(&access::format_value(stat.mode, (stat.user, stat.group))))
        });

        let service_stops = self
            .masked_units
            .iter()
            .filter(|_| self.is_running())
            .map(|unit| DesiredEntry::setting(format!("service {unit}"), None));

        let parameters =
            self.kernel_parameters.iter().map(|(path, value)| DesiredEntry::setting(path, Some(value)));
        files.chain(masks).chain(stats).chain(service_stops).chain(parameters).collect()
    }
}

impl Files for StagedSystem {
    type Error = Error;

    fn read_text(&self, path: &str) -> Result<Option<String>> {
        Ok(self.read_bytes(path)?.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    fn list_directory(&self, directory: &str) -> Vec<String> {
        let prefix = format!("{}/", self.canonical_path(directory).trim_end_matches('/'));
        let mut names = BTreeSet::from_iter(self.machine.list_directory(directory));
        for (path, content) in &self.contents {
            if let Some(name) = path.strip_prefix(&prefix).filter(|name| !name.contains('/')) {
                if content.is_some() {
                    names.insert(name.to_owned())
                } else {
                    names.remove(name)
                };
            }
        }

        Vec::from_iter(names)
    }

    fn resolve(&self, path: &str) -> Option<String> {
        self.stat(path).map(|_| self.canonical_path(path))
    }
}

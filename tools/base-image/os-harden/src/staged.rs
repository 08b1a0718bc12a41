//! A system with pending changes on top, read as it will be after them.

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

const UNITS: &str = "/etc/systemd/system";
const SHADOW: &str = "/etc/shadow";

/// Mode and owner of a file or directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stat {
    pub(crate) mode: u32,
    pub(crate) user: u32,
    pub(crate) group: u32,
    pub(crate) is_directory: bool,
}

/// Without changes, it reads the system as it is at the time of each call. Its maps are keyed by paths
/// without links, so that a file with two names is changed once.
#[derive(Clone, Debug)]
pub(crate) struct Staged {
    root: PathBuf,
    machine: Machine,
    /// `None` removes the file.
    contents: BTreeMap<String, Option<String>>,
    stats: BTreeMap<String, Stat>,
    masks: BTreeSet<String>,
    /// Values for the running kernel, by path.
    parameters: BTreeMap<String, String>,
}

impl Staged {
    pub(crate) fn open(place: &RootArgs) -> cli::Result<Self> {
        let root = place.root.canonicalize().context(format!("opening {}", place.root.display()))?;
        let machine = if place.is_live() { Machine::running() } else { Machine::tree(&root) };
        let (contents, stats, masks, parameters) = Default::default();
        Ok(Self { root, machine, contents, stats, masks, parameters })
    }

    pub(crate) fn is_running(&self) -> bool {
        self.machine.is_running()
    }

    /// Returns the path without links; the file need not exist.
    fn canonical(&self, path: &str) -> String {
        let place = self.machine.resolve(path);
        let inside = place.as_ref().and_then(|place| place.strip_prefix(&self.root).ok());
        inside.map_or_else(|| path.to_owned(), |inside| format!("/{}", inside.display()))
    }

    pub(crate) fn stat(&self, path: &str) -> Option<Stat> {
        let path = self.canonical(path);
        if self.contents.get(&path) == Some(&None) {
            return None;
        }
        self.stats.get(&path).copied().or_else(|| {
            let found = fs::metadata(self.machine.resolve(&path)?).ok()?;
            Some(Stat {
                mode: found.mode() & 0o7777,
                user: found.uid(),
                group: found.gid(),
                is_directory: found.is_dir(),
            })
        })
    }

    /// Returns the target of the symbolic link at this very path.
    pub(crate) fn link(&self, path: &str) -> Option<PathBuf> {
        fs::read_link(files::resolve_in_root_no_follow(&self.root, Path::new(path)).ok()?).ok()
    }

    pub(crate) fn bytes(&self, path: &str) -> Result<Option<Vec<u8>>> {
        match self.contents.get(&self.canonical(path)) {
            Some(content) => Ok(content.clone().map(String::into_bytes)),
            None => Ok(self.machine.read_bytes(path)?),
        }
    }

    /// Returns the ID of a user or group; `file` is `/etc/passwd` or `/etc/group`.
    pub(crate) fn id(&self, file: &str, name: &str) -> Result<u32> {
        let text = self.text(file)?.unwrap_or_default();
        let mut rows = text.lines().map(|line| line.split(':').collect::<Vec<_>>());
        let id = rows.find(|row| row.first() == Some(&name)).and_then(|row| row.get(2)?.parse().ok());
        id.ok_or_else(|| Error::invalid(format!("{file} has no {name}")))
    }

    /// Returns a parameter's value in the running kernel.
    pub(crate) fn running_parameter(&self, key: &str) -> Option<String> {
        let name = sysctl::normalize_key(key);
        // In a container all but the network's belong to the machine it runs on.
        if !self.is_running() || (!name.starts_with("net/") && self.machine.is_container()) {
            return None;
        }
        let path = format!("/proc/sys/{name}");
        self.parameters.get(&path).cloned().or_else(|| Some(fs::read_to_string(path).ok()?.trim().to_owned()))
    }

    /// Whether a unit is masked and not running.
    pub(crate) fn is_masked(&self, unit: &str) -> Result<bool> {
        let is_linked =
            self.link(&format!("{UNITS}/{unit}")).is_some_and(|target| target == Path::new("/dev/null"));
        let is_active = self.is_running() && Kernel.read(&format!("service {unit}"))?.is_some();
        Ok(self.masks.contains(unit) || (is_linked && !is_active))
    }

    /// Whether the changes mask a unit whose name starts with `prefix`.
    pub(crate) fn masks(&self, prefix: &str) -> bool {
        self.masks.iter().any(|unit| unit.starts_with(prefix))
    }

    /// Changes a file's text. It keeps its mode and owner; `mode` is for a new file.
    pub(crate) fn edit(&mut self, path: &str, mode: u32, change: impl FnOnce(&str) -> String) -> Result<()> {
        let text = String::from_utf8(self.bytes(path)?.unwrap_or_default());
        let text = text.map_err(|_| Error::invalid(format!("{path}: not UTF-8, so it is not edited")))?;
        self.write(path, mode, change(&text));
        Ok(())
    }

    /// Replaces a file's text. It keeps its mode and owner; `mode` is for a new file.
    pub(crate) fn write(&mut self, path: &str, mode: u32, text: String) {
        let (user, group) = (nix::unistd::geteuid().as_raw(), nix::unistd::getegid().as_raw());
        let group = if user == 0 { 0 } else { group };
        self.set_stat(path, self.stat(path).unwrap_or(Stat { mode, user, group, is_directory: false }));
        self.contents.insert(self.canonical(path), Some(text));
    }

    pub(crate) fn remove(&mut self, path: &str) {
        self.stats.remove(&self.canonical(path));
        self.contents.insert(self.canonical(path), None);
    }

    pub(crate) fn set_stat(&mut self, path: &str, stat: Stat) {
        self.stats.insert(self.canonical(path), stat);
    }

    pub(crate) fn mask(&mut self, unit: &str) {
        self.masks.insert(unit.to_owned());
    }

    pub(crate) fn set_running_parameter(&mut self, key: &str, value: &str) {
        self.parameters.insert(format!("/proc/sys/{}", sysctl::normalize_key(key)), value.to_owned());
    }

    /// Returns the changes, for the change engine.
    pub(crate) fn wanted(&self) -> Vec<DesiredEntry> {
        let shadow = self.canonical(SHADOW);
        let files = self.contents.iter().map(|(path, content)| {
            let Some((text, stat)) = content.as_ref().zip(self.stats.get(path)) else {
                return DesiredEntry::absent(path);
            };
            let wanted = DesiredEntry::file(path, text.as_str(), stat.mode).owned_by((stat.user, stat.group));
            if *path == shadow { wanted.secret() } else { wanted }
        });
        let masks = self.masks.iter().map(|unit| DesiredEntry::link(format!("{UNITS}/{unit}"), "/dev/null"));
        let stats = self.stats.iter().filter(|(path, _)| !self.contents.contains_key(*path));
        let stats = stats.map(|(path, stat)| {
            DesiredEntry::setting(path, Some(&access::value(stat.mode, (stat.user, stat.group))))
        });
        let stops = self
            .masks
            .iter()
            .filter(|_| self.is_running())
            .map(|unit| DesiredEntry::setting(format!("service {unit}"), None));
        let parameters = self.parameters.iter().map(|(path, value)| DesiredEntry::setting(path, Some(value)));
        files.chain(masks).chain(stats).chain(stops).chain(parameters).collect()
    }
}

impl Files for Staged {
    type Error = Error;

    fn text(&self, path: &str) -> Result<Option<String>> {
        Ok(self.bytes(path)?.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    fn list_directory(&self, directory: &str) -> Vec<String> {
        let prefix = format!("{}/", self.canonical(directory).trim_end_matches('/'));
        let mut names = BTreeSet::from_iter(self.machine.list(directory));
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
        self.stat(path).map(|_| self.canonical(path))
    }
}

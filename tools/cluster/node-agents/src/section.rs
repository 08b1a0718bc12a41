//! The files of one section of the document.

use file_transaction::DesiredEntry;
use platform::{Host, Platform};

use crate::sources::Sources;

/// A section of the platform document.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Kind {
    Monitoring,
    Logging,
}

impl Kind {
    pub(crate) const ALL: [Self; 2] = [Self::Monitoring, Self::Logging];
}

pub(crate) struct Setting<'a> {
    pub(crate) platform: &'a Platform,
    pub(crate) host: &'a Host,
    pub(crate) tools_dir: &'a str,
    pub(crate) sources: &'a Sources<'a>,
}

impl Setting<'_> {
    /// Returns the path of one of Bareplane's commands on the host.
    pub(crate) fn tool(&self, name: &str) -> String {
        format!("{}/{name}", self.tools_dir)
    }

    /// Returns the assignment of the search path for a unit.
    pub(crate) fn search_path(&self) -> String {
        format!("PATH={}:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin", self.tools_dir)
    }
}

/// The mode of files whose content is secret.
const SECRET_MODE: u32 = 0o600;

/// The files that a section wants on a host.
pub(crate) struct Section {
    /// Every path that the section can have. Those without a file must not exist.
    paths: &'static [&'static str],
    files: Vec<(&'static str, Vec<u8>, u32)>,
}

impl Section {
    pub(crate) fn new(paths: &'static [&'static str]) -> Self {
        Self { paths, files: Vec::new() }
    }

    pub(crate) fn add(&mut self, path: &'static str, content: impl Into<Vec<u8>>) {
        self.files.push((path, content.into(), 0o644));
    }

    pub(crate) fn add_script(&mut self, path: &'static str, content: &str) {
        self.files.push((path, content.into(), 0o755));
    }

    /// Adds a staged file under its own name, if the document has it. Returns whether it does.
    pub(crate) fn add_source(&mut self, path: &'static str, sources: &Sources) -> cli::Result<bool> {
        let content = sources.read(path)?;
        let is_present = content.is_some();
        self.files.extend(content.map(|content| (path, content, SECRET_MODE)));
        Ok(is_present)
    }

    pub(crate) fn has_file(&self, path: &str) -> bool {
        self.files.iter().any(|(own_path, ..)| *own_path == path)
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = DesiredEntry> {
        debug_assert!(
            self.files.iter().all(|(path, ..)| self.paths.contains(path)),
            "every file can be removed"
        );
        self.paths.iter().map(|path| match self.files.iter().find(|(own_path, ..)| own_path == path) {
            Some((_, content, SECRET_MODE)) => {
                DesiredEntry::file(path, content.clone(), SECRET_MODE).secret()
            }
            Some((_, content, mode)) => DesiredEntry::file(path, content.clone(), *mode),
            // The old content may be a secret.
            None => DesiredEntry::absent(path).secret(),
        })
    }
}

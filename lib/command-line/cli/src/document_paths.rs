//! Finds the secrets and certificates that a document names by a relative path.

use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};

use fault::SecretFiles;

use crate::warn_once;
use crate::{Input, Result};

const MAX_COMPARED_BYTES: u64 = 1 << 20;

impl Input {
    /// Like [`Input::parse_document`], for a caller that reads the document's secrets: their paths are passed
    /// through [`Input::locate`].
    ///
    /// # Errors
    /// As [`Input::parse_document`].
    pub fn parse_with_secrets<T: SecretFiles, P: fmt::Display>(
        &self,
        parse: impl Fn(&str) -> std::result::Result<T, Vec<P>>,
    ) -> Result<T> {
        let mut document = self.parse_document(parse)?;
        self.locate_secrets(&mut document);
        Ok(document)
    }

    /// Passes the paths in a part of this document through [`Input::locate`].
    pub fn locate_secrets(&self, part: &mut impl SecretFiles) {
        part.map_paths(&|path| self.locate(path));
    }

    /// Returns the path by which this process opens a file that the document names.
    ///
    /// A relative path starts at the document, and `~/` at the user's home. A file that only the working directory has is not found.
    /// The path stays as it is written if that opens the same content, or if there is no such file.
    pub fn locate(&self, path: &str) -> String {
        if let Some(in_home) = path.strip_prefix("~/") {
            return std::env::home_dir().unwrap_or_default().join(in_home).to_string_lossy().into_owned();
        }

        let Some(beside) = self.directory().map(|directory| directory.join(path)) else {
            return path.to_owned();
        };

        let is_missing = |file: &Path| file.try_exists().is_ok_and(|exists| !exists);
        let has_beside = !is_missing(&beside);
        let has_working = Path::new(path).exists();
        if !has_beside && !has_working {
            return path.to_owned();
        }
        if has_working && is_same(Path::new(path), &beside) {
            return path.to_owned();
        }

        if has_working && beside.is_file() {
            warn_once(
                format!("{self}: {path} means {}, not the file of the working directory", beside.display()),
                "write its absolute path to choose one",
            );
        }
        beside.to_string_lossy().into_owned()
    }

    /// Returns the document's absolute directory; `None` for standard input or another file descriptor.
    fn directory(&self) -> Option<PathBuf> {
        if let Some(default) = self.default_document() {
            return default.directory();
        }
        let Self::File(path) = self else { return None };
        let is_descriptor =
            ["/dev/stdin", "/dev/fd", "/proc/self/fd"].iter().any(|prefix| path.starts_with(prefix));
        if is_descriptor || !path.is_file() {
            return None;
        }
        Some(std::path::absolute(path).ok()?.parent()?.to_owned())
    }
}

/// Whether two paths lead to one file, or to copies.
fn is_same(first: &Path, second: &Path) -> bool {
    let read = |path: &Path| if path.is_file() { files::read(path, MAX_COMPARED_BYTES).ok() } else { None };
    fs::canonicalize(first).ok() == fs::canonicalize(second).ok()
        || read(first).is_some_and(|content| read(second) == Some(content))
}

/// Returns the path of the platform document for a call that names none.
pub fn default_platform() -> &'static str {
    std::env::var("BAREPLANE_PLATFORM")
        .ok()
        .filter(|path| !path.is_empty())
        .map_or("platform.yaml", |path| path.leak())
}

impl Input {
    /// Returns the default platform document if standard input is a terminal.
    pub(crate) fn default_document(&self) -> Option<Self> {
        let (_, reads) = crate::message::tool_and_input_records()?;
        let is_typed = matches!(self, Self::Stdin) && std::io::IsTerminal::is_terminal(&std::io::stdin());
        let path = PathBuf::from(default_platform());
        if !is_typed || !matches!(reads, [("platform", _), ..]) || !path.is_file() {
            return None;
        }
        Some(Self::File(path))
    }
}

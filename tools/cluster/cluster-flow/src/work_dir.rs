//! The run's private directory on the operator's machine.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use cli::{Context, Error};
use files::{Attributes, Durability};
use nix::unistd::{AccessFlags, access};
use tempfile::TempDir;

use crate::document::Document;
use crate::remote::HostFile;

/// The path of an ssh control socket in the run's directory must fit into 104 bytes.
const MAX_PARENT_BYTES: usize = 24;
const ID_LENGTH: usize = 10;
const DIR_PREFIX: &str = "tmp.";
const SNAPSHOT: &str = "snapshot.yaml";
const VERBATIM_COPY: &str = "verbatim.yaml";

/// The run's private directory, which is removed at its end.
pub(crate) struct WorkDir {
    dir: TempDir,
    /// The user's file for each copy in this directory.
    originals: BTreeMap<String, String>,
}

impl WorkDir {
    pub(crate) fn create(document: &Document) -> cli::Result<Self> {
        let mut parent = std::env::temp_dir();
        if parent.as_os_str().len() > MAX_PARENT_BYTES {
            parent = "/tmp".into();
        }

        let dir = private_dir(&parent, DIR_PREFIX)?;
        let mut work = Self { dir, originals: BTreeMap::new() };
        work.write_document(document)?;
        Ok(work)
    }

    pub(crate) fn write_document(&mut self, document: &Document) -> cli::Result<()> {
        self.write_copy(SNAPSHOT, document.local_text.as_bytes(), &document.path)?;
        self.write_copy(VERBATIM_COPY, document.text.as_bytes(), &document.path)?;
        self.write_copy(&HostFile::document().local_name(), document.host_text.as_bytes(), &document.path)
    }

    /// Returns random letters and digits that identify the run.
    pub(crate) fn id(&self) -> String {
        self.dir.path().file_name().unwrap_or_default().to_string_lossy().replace(DIR_PREFIX, "")
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.dir.path().join(name).display().to_string()
    }

    /// Returns the path of the complete document, for local commands.
    pub(crate) fn snapshot(&self) -> String {
        self.path(SNAPSHOT)
    }

    /// Returns the path of the document as it is written, for local commands whose findings name its lines.
    pub(crate) fn verbatim_copy(&self) -> String {
        self.path(VERBATIM_COPY)
    }

    /// Creates a subdirectory, and returns its path.
    pub(crate) fn create_dir(&self, name: &str) -> cli::Result<String> {
        fs::create_dir_all(self.path(name)).context("writing the run's files")?;
        Ok(self.path(name))
    }

    /// Writes a private file, and returns its path.
    pub(crate) fn write(&self, name: &str, content: impl AsRef<[u8]>) -> cli::Result<String> {
        self.write_with_mode(name, content.as_ref(), 0o600)
    }

    /// Writes a file whose name follows from its content, so that commands that run side by side keep theirs.
    pub(crate) fn write_unique(&self, prefix: &str, content: &str) -> cli::Result<String> {
        self.write(&format!("{prefix}-{:.16}", files::sha256_hex(content.as_bytes())), content)
    }

    pub(crate) fn write_with_mode(&self, name: &str, content: &[u8], mode: u32) -> cli::Result<String> {
        if let Some((parent, _)) = name.rsplit_once('/') {
            self.create_dir(parent)?;
        }

        let path = self.path(name);
        files::replace_with(path.as_ref(), content, &Attributes::mode(mode), Durability::ProcessCrash)
            .context("writing the run's files")?;
        Ok(path)
    }

    pub(crate) fn write_copy(&mut self, name: &str, content: &[u8], original: &str) -> cli::Result<()> {
        let path = self.write(name, content)?;
        self.originals.insert(path, original.to_owned());
        Ok(())
    }

    /// Returns the words as a shell command line, with the user's files in place of their copies.
    pub(crate) fn command_line(&self, words: &[String]) -> String {
        let words =
            words.iter().map(|word| values::quoting::shell_word(self.originals.get(word).unwrap_or(word)));
        words.collect::<Vec<_>>().join(" ")
    }
}

pub(crate) fn private_dir(parent: &Path, prefix: &str) -> cli::Result<TempDir> {
    let mut builder = tempfile::Builder::new();
    builder.prefix(prefix).rand_bytes(ID_LENGTH).permissions(Permissions::from_mode(0o700));
    builder.tempdir_in(parent).unavailable(format!("creating a directory in {}", parent.display()))
}

/// Returns the directory of a file that can be created or replaced.
pub(crate) fn check_writable(path: &Path) -> cli::Result<&Path> {
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    if (path.exists() && !path.is_file())
        || !directory.is_dir()
        || access(directory, AccessFlags::W_OK).is_err()
    {
        return Err(Error::invalid("", format!("cannot write {}", path.display())));
    }
    Ok(directory)
}

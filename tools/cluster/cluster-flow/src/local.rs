//! Commands and files on the operator's machine.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use cli::{Context, Error};
use files::{Attributes, Durability};
use nix::unistd::{AccessFlags, access};
use records::Action;
use tempfile::TempDir;

use crate::document::Document;
use crate::findings::change;
use crate::remote::HostFile;
use crate::reply::{Hosted, Reply};
use crate::run::{Outcome, Run, Stop};
use crate::system::{Process, Stream};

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
        let parent = Some(std::env::temp_dir()).filter(|parent| parent.as_os_str().len() <= MAX_PARENT_BYTES);
        let dir = private_dir(parent.as_deref().unwrap_or(Path::new("/tmp")), DIR_PREFIX)?;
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
        name.rsplit_once('/').map(|(parent, _)| self.create_dir(parent)).transpose()?;
        let path = self.path(name);
        files::replace_with(path.as_ref(), content, &Attributes::mode(mode), Durability::ProcessCrash)
            .context("writing the run's files")?;
        Ok(path)
    }

    pub(crate) fn write_copy(&mut self, name: &str, content: &[u8], original: &str) -> cli::Result<()> {
        self.originals.insert(self.write(name, content)?, original.to_owned());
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

pub(crate) fn words(texts: &[impl AsRef<str>]) -> Vec<String> {
    texts.iter().map(|text| text.as_ref().to_owned()).collect()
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

/// Returns how to install a program that belongs to `area` if it is one of Bareplane's.
pub(crate) fn install_hint(name: &str, area: &str) -> String {
    if ["ssh", "tar", "gzip", "bash", "helm"].contains(&name) {
        format!("install {name} on this machine")
    } else {
        cluster_records::install_hint(area)
    }
}

/// A command whose reply is still to be read. The default one had nothing to do.
#[derive(Default)]
pub(crate) struct Started(Option<Box<dyn Process>>);

impl Started {
    pub(crate) fn wait(self) -> Outcome<Reply> {
        let Some(mut process) = self.0 else { return Ok(Reply::default()) };
        let mut text = String::new();
        let mut messages = String::new();
        let status = process.wait(&mut |stream, line| {
            let output = if stream == Stream::Stdout { &mut text } else { &mut messages };
            output.extend([line, "\n"]);
        })?;
        Ok(Reply { text, messages, status })
    }
}

impl Run {
    /// Returns the paths of these programs, or ends the run if one is not in the `PATH`.
    pub(crate) fn require_programs(&self, names: &[&str]) -> cli::Result<Vec<String>> {
        let mut paths = Vec::new();
        let mut absent = Vec::new();
        for name in names {
            match self.system.find(name) {
                Some(path) => paths.push(path.display().to_string()),
                None => absent.push(*name),
            }
        }

        let Some(first) = absent.first() else { return Ok(paths) };
        Err(Error::invalid("", format!("not in the PATH: {}", absent.join(" ")))
            .hint(install_hint(first, "cluster")))
    }

    /// Prints a command line with `-v`. It is never wrapped, so that it can be copied.
    pub(crate) fn trace(&self, line: impl FnOnce() -> String) {
        if self.options.verbose {
            self.system.print(Stream::Stderr, &format!("{}: running: {}", self.flow, line()));
        }
    }

    /// Starts a program without a trace.
    pub(crate) fn start_program(&self, words: &[String], stdin: Option<&str>) -> Outcome<Started> {
        self.require_programs(&[&words[0]])?;
        Ok(Started(Some(self.system.start(words, stdin)?)))
    }

    /// Runs a program, whatever its status, and prints nothing.
    pub(crate) fn local_silently(&self, command: &[impl AsRef<str>], stdin: Option<&str>) -> Outcome<Reply> {
        let words = words(command);
        self.trace(|| self.work.command_line(&words));
        self.start_program(&words, stdin)?.wait()
    }

    /// Runs a program, whatever its status, and prints its messages.
    pub(crate) fn try_local(&mut self, command: &[impl AsRef<str>]) -> Outcome<Reply> {
        let reply = self.local_silently(command, None)?;
        let messages = reply.messages.replace(&self.work.verbatim_copy(), &self.document.path);
        self.report.messages(&messages.replace(&self.work.snapshot(), &self.document.path));
        Ok(reply)
    }

    /// Runs a program whose status 1 is an answer. A higher one ends the run.
    pub(crate) fn local(&mut self, command: &[impl AsRef<str>]) -> Outcome<Reply> {
        let reply = self.try_local(command)?;
        if reply.status > 1 { self.stop_with(&reply) } else { Ok(reply) }
    }

    /// Runs a program that must succeed, and returns its output.
    pub(crate) fn local_output(&mut self, command: &[impl AsRef<str>]) -> Outcome<String> {
        let reply = self.try_local(command)?;
        if reply.status == 0 { Ok(reply.text) } else { self.stop_with(&reply) }
    }

    /// Prints a failed command's records, and ends the run with its status.
    pub(crate) fn stop_with<T>(&mut self, reply: &Reply) -> Outcome<T> {
        self.report.lines(reply.text.lines());
        Err(Stop::Status(reply.status))
    }

    /// Replaces a private file of the user, and prints the change. Without content, the change is only planned.
    pub(crate) fn save_file(
        &mut self,
        host: Option<&str>,
        target: &str,
        path: &Path,
        content: Option<&[u8]>,
    ) -> Outcome {
        let action = if path.is_file() { Action::Update } else { Action::Create };
        let mut inner = change(target, &path.to_string_lossy(), action);
        if let Some(content) = content {
            files::replace(path, content, &Attributes::mode(0o600)).unavailable("saving a file")?;
            inner.after_sha256 = Some(files::sha256_hex(content));
        }
        self.findings.is_unresolved |= content.is_none();
        self.report.records(&[Hosted { host: host.map(str::to_owned), inner }]);
        Ok(())
    }
}

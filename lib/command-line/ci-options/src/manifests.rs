//! Reads the manifest and Helm values files that a command checks or edits in place.
//!
//! [`ManifestArgs`] reads files and directories into [`ManifestFile`] values. A command turns those into
//! [`FileEdit`] values and passes them to [`plan`] or [`apply`]. Each file is replaced atomically, and not at
//! all if another program has changed it since it was read.

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};

use cli::{Answer, Context, Error, Input, Out, Result};
use records::Finding;

const MAX_FILE_BYTES: u64 = yaml::edit::MAX_BYTES as u64;

/// The arguments that name manifest files or directories.
#[derive(Clone, Debug, clap::Args)]
pub struct ManifestArgs {
    /// Files, or folders with *.yaml, *.yml and *.json files; standard input if `-`
    #[arg(id = "files", value_name = "FILE", required = true)]
    files: Vec<Input>,
}

/// The name and content of a manifest or Helm values file.
#[derive(Debug)]
pub struct ManifestFile {
    /// The name of the input, for messages and records.
    pub name: String,
    file: Option<PathBuf>,
    content: String,
}

impl ManifestArgs {
    /// Reads all files, converting them to UTF-8 if necessary.
    ///
    /// # Errors
    /// Fails if a file cannot be read, or a directory has no manifests.
    pub fn read(&self) -> Result<Vec<ManifestFile>> {
        self.read_with(|file| file.read_text(MAX_FILE_BYTES))
    }

    /// Reads all files byte for byte, so that they can be edited in place.
    ///
    /// # Errors
    /// As [`ManifestArgs::read`]; also fails if a file is not UTF-8.
    pub fn read_to_edit(&self) -> Result<Vec<ManifestFile>> {
        self.read_with(|file| {
            let manifest_text =
                String::from_utf8(file.read(MAX_FILE_BYTES)?).invalid(format!("reading {file}"));
            manifest_text
                .map_err(|error| error.hint("only UTF-8 is edited in place: iconv -f UTF-16 -t UTF-8 FILE"))
        })
    }

    fn read_with(&self, read: impl Fn(&Input) -> Result<String>) -> Result<Vec<ManifestFile>> {
        let mut manifest_files = Vec::new();
        let mut names = HashSet::new();
        for input in &self.files {
            let inputs = match input {
                Input::File(path) if path.is_dir() => manifests_below(path)?,
                _ => vec![input.clone()],
            };

            for input in inputs {
                let name = input.to_string();
                // A file that is named twice is edited once.
                if names.insert(name.clone()) {
                    let content = read(&input)?;
                    let file = if let Input::File(path) = input { Some(path) } else { None };
                    manifest_files.push(ManifestFile { name, file, content });
                }
            }
        }

        Ok(manifest_files)
    }
}

/// Lists the YAML and JSON files below a directory, sorted by path.
fn manifests_below(directory: &Path) -> Result<Vec<Input>> {
    let context = format!("reading {}", directory.display());
    let mut manifest_paths = Vec::new();
    let mut pending_dirs = vec![directory.to_owned()];
    while let Some(directory) = pending_dirs.pop() {
        for entry in fs::read_dir(&directory).context(&context)? {
            let entry = entry.context(&context)?;
            let path = entry.path();
            let extension = path.extension().and_then(|extension| extension.to_str()).unwrap_or_default();
            // Do not follow symbolic links to directories: they may form a loop.
            if entry.file_type().context(&context)?.is_dir() {
                pending_dirs.push(path);
            } else if ["yaml", "yml", "json"].contains(&extension) && path.is_file() {
                manifest_paths.push(path);
            }
        }
    }

    if manifest_paths.is_empty() {
        return Err(Error::invalid(context, "no *.yaml, *.yml or *.json in it"));
    }

    manifest_paths.sort();
    Ok(manifest_paths.into_iter().map(Input::File).collect())
}

impl ManifestFile {
    /// Returns the content without a byte order mark.
    pub fn body(&self) -> &str {
        self.content.trim_prefix('\u{feff}')
    }

    /// Returns the path of the file; `None` for standard input.
    pub fn path(&self) -> Option<&Path> {
        self.file.as_deref()
    }

    /// Returns why the file must not be edited, and how to change it instead.
    pub fn protection(&self) -> Option<(&'static str, &'static str)> {
        let has_signature = |path: &Path| {
            ["sig", "asc", "minisig", "sigstore", "sigstore.json"].iter().any(|extension| {
                let mut signature = path.as_os_str().to_owned();
                signature.push(format!(".{extension}"));
                Path::new(&signature).exists()
            })
        };
        yaml::manifests::edit_protection(self.body()).or_else(|| {
            let reason = "an edit would invalidate the signature file next to it";
            if self.path().is_some_and(has_signature) {
                Some((reason, "remove the signature, edit, and sign again"))
            } else {
                None
            }
        })
    }

    /// Returns an edit that replaces the body and keeps any byte order mark; `None` if the body is unchanged.
    pub fn edit(&self, body: &str) -> Option<FileEdit<'_>> {
        let bom = &self.content[..self.content.len() - self.body().len()];
        if body == self.body() {
            return None;
        }
        Some(FileEdit { original: self, new_content: format!("{bom}{body}") })
    }
}

/// A pending change to the content of one file.
#[derive(Debug)]
pub struct FileEdit<'t> {
    original: &'t ManifestFile,
    new_content: String,
}

/// Prints the changes that apply would make; the answer is no if there are any.
///
/// # Errors
/// Fails if standard output cannot be written.
pub fn plan(edits: &[FileEdit], out: &mut Out) -> Result {
    for edit in edits {
        edit.emit_change(out)?;
    }
    Ok(Answer::from(edits.is_empty()))
}

/// Writes the files one by one and prints each change. If the run is killed, the next one completes it.
///
/// # Errors
/// Fails if a file cannot be written.
pub fn apply(edits: &[FileEdit], out: &mut Out) -> Result {
    for edit in edits {
        edit.write()?;
        edit.emit_change(out)?;
    }
    Ok(Answer::Yes)
}

/// Prints refused changes as findings and as warnings; the answer is no if there are any.
///
/// # Errors
/// Fails if standard output cannot be written.
pub fn report_refused(refused: &[Finding], out: &mut Out) -> Result {
    refused.iter().for_each(warn_finding);
    out.emit_findings(refused)
}

/// Logs a finding as a warning with its file and line, for users who do not see the records.
pub fn warn_finding(finding: &Finding) {
    let file = finding.file.as_deref().unwrap_or(&finding.target);
    let line = finding.line.map_or_default(|line| format!(" line {line}"));
    let message = format!("{file}{line}: {}", finding.why);
    match &finding.fix {
        Some(fix) => cli::warn_with_hint(message, fix),
        None => cli::warn(message),
    }
}

impl FileEdit<'_> {
    fn emit_change(&self, out: &mut Out) -> Result<()> {
        out.emit(&file_transaction::text_change(
            &self.original.name,
            &self.original.content,
            &self.new_content,
        ))
    }

    fn write(&self) -> Result<()> {
        let context = format!("writing {}", self.original.name);
        let Some(file) = &self.original.file else {
            return Err(Error::invalid(context, "standard input cannot be changed: give a file"));
        };

        // Replace the target of a symbolic link, not the link.
        let path = fs::canonicalize(file).context(&context)?;
        let _lock = files::EditLock::acquire(&[&path]).context(&context)?;
        if files::read(&path, MAX_FILE_BYTES).context(&context)? != self.original.content.as_bytes() {
            return Err(Error::unavailable(context, "another program has changed it since it was read"));
        }

        let attributes = files::Attributes::from_path(&path).context(&context)?;
        files::replace(&path, self.new_content.as_bytes(), &attributes).context(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expands_a_directory_and_reads_each_file_once() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        fs::create_dir(path("b")).unwrap();
        for name in ["b/z.yml", "a.yaml", "notes.txt"] {
            fs::write(path(name), "\u{feff}a: 1\n").unwrap();
        }

        let files =
            ManifestArgs { files: vec![Input::File(path("a.yaml")), Input::File(directory.path().into())] };
        let manifest_files = files.read_to_edit().unwrap();
        assert_eq!(manifest_files.len(), 2);
        assert!(manifest_files[0].edit("a: 1\n").is_none());
        apply(&[manifest_files[0].edit("a: 2\n").unwrap()], &mut Out::new(cli::Format::Json)).unwrap();
        assert_eq!(fs::read_to_string(path("a.yaml")).unwrap(), "\u{feff}a: 2\n");
    }

    #[test]
    fn does_not_overwrite_a_file_that_changed_after_reading() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(file.path(), "a: 1\n").unwrap();
        let manifest_files =
            ManifestArgs { files: vec![Input::File(file.path().into())] }.read_to_edit().unwrap();
        fs::write(file.path(), "a: 1\nb: 1\n").unwrap();
        let apply_result =
            apply(&[manifest_files[0].edit("a: 2\n").unwrap()], &mut Out::new(cli::Format::Json));
        assert_eq!(apply_result.unwrap_err().status(), 3);
        assert_eq!(fs::read_to_string(file.path()).unwrap(), "a: 1\nb: 1\n");
    }
}

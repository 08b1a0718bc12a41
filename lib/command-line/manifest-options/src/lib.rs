//! Files of manifests and Helm values: named one by one or found in folders, judged, edited in place.

use std::fs;
use std::path::{Path, PathBuf};

use cli::{Answer, Context, Error, Input, Out, Result};
use records::Finding;

const LIMIT_BYTES: u64 = yaml_edit::MAX_BYTES as u64;

/// The files a command is about.
#[derive(Clone, Debug, clap::Args)]
pub struct Files {
    /// Files, or folders with *.yaml, *.yml and *.json files; standard input if `-`
    #[arg(id = "files", value_name = "FILE", required = true)]
    files: Vec<Input>,
}

/// A file that was read.
#[derive(Debug)]
pub struct Text {
    /// What people call it.
    pub name: String,
    file: Option<PathBuf>,
    content: String,
}

impl Files {
    /// Reads all of them, however they were saved.
    ///
    /// # Errors
    /// Fails if one cannot be read, or a folder holds none.
    pub fn read(&self) -> Result<Vec<Text>> {
        self.texts(|file| file.read_text(LIMIT_BYTES))
    }

    /// Reads all of them byte for byte, to edit them.
    ///
    /// # Errors
    /// Fails as [`Files::read`] does, and if one is not written in UTF-8.
    pub fn read_to_edit(&self) -> Result<Vec<Text>> {
        self.texts(|file| {
            let text = String::from_utf8(file.read(LIMIT_BYTES)?).invalid(format!("reading {file}"));
            text.map_err(|error| error.hint("only UTF-8 is edited in place: iconv -f UTF-16 -t UTF-8 FILE"))
        })
    }

    fn texts(&self, read: impl Fn(&Input) -> Result<String>) -> Result<Vec<Text>> {
        let mut texts: Vec<Text> = Vec::new();
        for input in &self.files {
            let inputs = match input {
                Input::File(path) if path.is_dir() => inside(path)?,
                _ => vec![input.clone()],
            };
            for input in inputs {
                let name = input.to_string();
                // A file that is named twice is edited once.
                if texts.iter().all(|known| known.name != name) {
                    let content = read(&input)?;
                    let file = if let Input::File(path) = input { Some(path) } else { None };
                    texts.push(Text { name, file, content });
                }
            }
        }
        Ok(texts)
    }
}

/// The manifests below a folder, in the order of their names.
fn inside(folder: &Path) -> Result<Vec<Input>> {
    let doing = format!("reading {}", folder.display());
    let (mut found, mut waiting) = (Vec::new(), vec![folder.to_owned()]);
    while let Some(folder) = waiting.pop() {
        for entry in fs::read_dir(&folder).context(&doing)? {
            let entry = entry.context(&doing)?;
            let path = entry.path();
            let ending = path.extension().and_then(|ending| ending.to_str()).unwrap_or_default();
            // A link to a folder may lead back.
            if entry.file_type().context(&doing)?.is_dir() {
                waiting.push(path);
            } else if ["yaml", "yml", "json"].contains(&ending) && path.is_file() {
                found.push(path);
            }
        }
    }
    if found.is_empty() {
        return Err(Error::invalid(doing, "no *.yaml, *.yml or *.json in it"));
    }
    found.sort();
    Ok(found.into_iter().map(Input::File).collect())
}

impl Text {
    /// What it says, without a byte order mark.
    pub fn body(&self) -> &str {
        self.content.strip_prefix('\u{feff}').unwrap_or(&self.content)
    }

    /// The file; none for standard input.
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
        manifests::edit_protection(self.body()).or_else(|| {
            let why = "an edit would invalidate the signature file next to it";
            self.path()
                .is_some_and(has_signature)
                .then_some((why, "remove the signature, edit, and sign again"))
        })
    }

    /// The same file with another text; none if it is the same.
    pub fn edited(&self, body: &str) -> Option<Edited<'_>> {
        let mark = &self.content[..self.content.len() - self.body().len()];
        (body != self.body()).then(|| Edited { text: self, after: format!("{mark}{body}") })
    }
}

/// A file that changes.
#[derive(Debug)]
pub struct Edited<'t> {
    text: &'t Text,
    after: String,
}

/// Prints what would change: no if anything would.
///
/// # Errors
/// Fails if standard output does.
pub fn plan(edited: &[Edited], out: &mut Out) -> Result {
    edited.iter().try_for_each(|file| file.tell(out))?;
    Ok(Answer::from(edited.is_empty()))
}

/// Writes the files one after the other, and prints what changed. A run that was killed in between
/// is completed by the next.
///
/// # Errors
/// Fails if a file cannot be written.
pub fn apply(edited: &[Edited], out: &mut Out) -> Result {
    for file in edited {
        file.write()?;
        file.tell(out)?;
    }
    Ok(Answer::Yes)
}

/// Prints the changes that were refused, as findings and as messages: no if there are any.
///
/// # Errors
/// Fails if standard output does.
pub fn report_refused(refused: &[Finding], out: &mut Out) -> Result {
    refused.iter().for_each(warn_of);
    out.emit_findings(refused)
}

/// Says what a finding says, for who would not see its record.
pub fn warn_of(finding: &Finding) {
    let file = finding.file.as_deref().unwrap_or(&finding.target);
    let line = finding.line.map(|line| format!(" line {line}")).unwrap_or_default();
    let message = format!("{file}{line}: {}", finding.why);
    match &finding.fix {
        Some(fix) => cli::warn_with_hint(message, fix),
        None => cli::warn(message),
    }
}

impl Edited<'_> {
    fn tell(&self, out: &mut Out) -> Result<()> {
        out.emit(&file_transaction::text_change(&self.text.name, &self.text.content, &self.after))
    }

    fn write(&self) -> Result<()> {
        let doing = format!("writing {}", self.text.name);
        let Some(file) = &self.text.file else {
            return Err(Error::invalid(doing, "standard input cannot be changed: give a file"));
        };
        // Behind a link the file itself is written.
        let path = fs::canonicalize(file).context(&doing)?;
        if files::read(&path, LIMIT_BYTES).context(&doing)? != self.text.content.as_bytes() {
            return Err(Error::unavailable(doing, "another program has changed it since it was read"));
        }
        let attributes = files::Attributes::from_path(&path).context(&doing)?;
        files::replace(&path, self.after.as_bytes(), &attributes).context(doing)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_stands_for_its_manifests_and_a_file_is_read_once() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        fs::create_dir(path("b")).unwrap();
        for name in ["b/z.yml", "a.yaml", "notes.txt"] {
            fs::write(path(name), "\u{feff}a: 1\n").unwrap();
        }
        let files = Files { files: vec![Input::File(path("a.yaml")), Input::File(folder.path().into())] };
        let texts = files.read_to_edit().unwrap();
        assert_eq!(texts.len(), 2);
        assert!(texts[0].edited("a: 1\n").is_none());
        apply(&[texts[0].edited("a: 2\n").unwrap()], &mut Out::new(cli::Format::Json)).unwrap();
        assert_eq!(fs::read_to_string(path("a.yaml")).unwrap(), "\u{feff}a: 2\n");
    }

    #[test]
    fn a_file_that_changed_after_it_was_read_is_not_overwritten() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(file.path(), "a: 1\n").unwrap();
        let texts = Files { files: vec![Input::File(file.path().into())] }.read_to_edit().unwrap();
        fs::write(file.path(), "a: 1\nb: 1\n").unwrap();
        let applied = apply(&[texts[0].edited("a: 2\n").unwrap()], &mut Out::new(cli::Format::Json));
        assert_eq!(applied.unwrap_err().status(), 3);
        assert_eq!(fs::read_to_string(file.path()).unwrap(), "a: 1\nb: 1\n");
    }
}

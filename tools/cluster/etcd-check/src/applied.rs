//! Prints the document that was applied last, or writes the operator's directory back.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Component, Path};

use archive::backup::Archive;
use cli::{Answer, Context, Error, Out};
use cluster_records::{AppliedDirectory, AppliedDocument};
use files::Attributes;
use records::{Action, Change};
use serde::de::DeserializeOwned;

const MAX_BYTES: u64 = 64 << 20;

/// Reads one of cluster-up's records from a backup, or else from this control plane.
fn read<T: DeserializeOwned>(backup: Option<&Path>, path: &str, max_version: u32) -> cli::Result<Option<T>> {
    let source = backup.unwrap_or(Path::new(path));
    let context = format!("reading {}", source.display());

    let mut json = None;
    if backup.is_some() {
        let file = File::open(source).context(&context)?;
        if archive::backup::is_archive(&file) {
            json = Archive::read(&file).context(&context)?.file(path).map(|file| file.content.clone());
        }
    } else if source.try_exists().context(&context)? {
        json = Some(files::read(source, MAX_BYTES).context(&context)?);
    }

    let Some(json) = json else { return Ok(None) };

    let max_version = max_version.into();
    if let Some(version) = files::unsupported_version(&json, max_version) {
        return Err(files::Error::UnsupportedVersion { path: source.to_owned(), version, max_version })
            .context(context);
    }
    serde_json::from_slice(&json).invalid(context)
}

fn read_document(backup: Option<&Path>) -> cli::Result<Option<AppliedDocument>> {
    let document = read(backup, AppliedDocument::PATH, AppliedDocument::VERSION)?;
    if document.is_none() {
        let place = backup.map_or("this host".into(), |path| path.display().to_string());
        cli::warn_with_hint(
            format!("{place} has no applied document"),
            "each apply of cluster-up leaves it on the control planes",
        );
    }
    Ok(document)
}

pub(crate) fn print(backup: Option<&Path>, out: &mut Out) -> cli::Result {
    let Some(document) = read_document(backup)? else { return Ok(Answer::No) };
    out.emit(&document)?;
    Ok(Answer::Yes)
}

/// Returns the content of each file by its path; none if there is no record.
fn read_files(backup: Option<&Path>) -> cli::Result<BTreeMap<String, Vec<u8>>> {
    let mut files = BTreeMap::new();
    if let Some(directory) =
        read::<AppliedDirectory>(backup, AppliedDirectory::PATH, AppliedDirectory::VERSION)?
    {
        for (name, content) in directory.files {
            let content =
                data_encoding::BASE64.decode(content.as_bytes()).invalid(format!("reading {name}"))?;
            files.insert(name, content);
        }
    } else if let Some(record) = read_document(backup)? {
        cli::warn(
            "no apply has saved the directory: this is the document that was tried last, without its files",
        );
        files.insert("platform.yaml".to_owned(), record.document.into_bytes());
        files.extend(record.lock.map(|lock| ("platform.lock".to_owned(), lock.into_bytes())));
    }

    Ok(files)
}

/// Writes nothing if a file exists with another content.
pub(crate) fn write_back(backup: Option<&Path>, directory: &Path, out: &mut Out) -> cli::Result {
    let files = read_files(backup)?;
    for (name, content) in &files {
        let path = directory.join(name);
        let context = format!("writing {}", path.display());
        if !Path::new(name).components().all(|part| matches!(part, Component::Normal(_))) {
            return Err(Error::invalid(context, "it is outside the directory"));
        }
        if path.exists() && fs::read(&path).context(&context)? != *content {
            return Err(
                Error::invalid(context, "it exists, with another content").hint("name an empty directory")
            );
        }
    }

    for (name, content) in files.iter().filter(|(name, _)| !directory.join(name).exists()) {
        let path = directory.join(name);
        let context = format!("writing {}", path.display());
        fs::create_dir_all(path.parent().unwrap_or(directory)).context(&context)?;
        files::replace(&path, content, &Attributes::mode(0o600)).context(context)?;
        out.emit(&Change {
            target: directory.display().to_string(),
            path: Some(name.clone()),
            action: Action::Create,
            before_sha256: None,
            after_sha256: Some(files::sha256_hex(content)),
            diff: None,
        })?;
    }

    if files.keys().any(|name| Path::new(name).starts_with(AppliedDirectory::OUTSIDE)) {
        cli::warn_with_hint(
            format!("the files in {}/ were outside the document's directory", AppliedDirectory::OUTSIDE),
            "move them to their former paths, or correct the document",
        );
    }
    Ok(Answer::from(!files.is_empty()))
}

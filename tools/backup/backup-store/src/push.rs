//! Stores the newest backup, verifies the copy, and only then deletes old ones.

use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use archive::backup::{Archive, Metadata};
use cli::{Context, Error, Out, Result};
use cluster_records::StoredBackup;
use files::{Attributes, Lock};
use platform::{Offsite, Platform};

use crate::encryption::Recipients;
use crate::name;
use crate::store::{self, Store};

/// The file with the name of the last verified copy.
const MARKER: &str = ".offsite";

pub(crate) fn run(platform: &Platform, offsite: &Offsite, store: &Store, out: &mut Out) -> Result<()> {
    let cluster = &platform.cluster.name;
    let dir = PathBuf::from(&platform.cluster.backup.dir);
    let marker = dir.join(MARKER);
    let _lock = Lock::acquire_blocking(&marker.with_extension("lock")).context("locking the backups")?;
    if let Store::Directory(path) = store {
        store::require_mount(path, &dir)?;
    }

    let (path, metadata) = newest_archive(&dir)?;
    let name = name::of_archive(cluster, &metadata);
    let mut backup = name::parse(&name, 0)
        .ok_or_else(|| Error::invalid(format!("reading {}", path.display()), "its time is invalid"))?;
    let (same, mut others): (Vec<_>, Vec<_>) =
        store.list(cluster)?.into_iter().partition(|stored| stored.name == name);
    if same.is_empty() || fs::read_to_string(&marker).ok().as_ref() != Some(&name) {
        let recipients = Recipients::read(&offsite.recipients_file)?;
        let (encrypted, sha256) = encrypt(&path, &recipients, &dir)?;
        // A run that was killed has taken the key for the verification of its copy along.
        for unverified in &same {
            store.remove(&unverified.name)?;
        }
        backup.size_bytes = encrypted.metadata().context("encrypting")?.len();
        store.write(&name, &encrypted)?;
        drop(encrypted);
        verify(store, &backup, &recipients, &sha256, &dir)?;
        files::replace(&marker, name.as_bytes(), &Attributes::mode(0o600)).context("recording the copy")?;
        out.emit(&backup)?;
    }

    others.retain(|other| other.ca == backup.ca && other.host == backup.host);
    for old in others.iter().rev().skip(offsite.keep as usize - 1) {
        store.remove(&old.name)?;
        cli::verbose(format!("deleted {}", old.name));
    }
    Ok(())
}

/// Control planes may share the directory. Hidden files are still being written.
fn newest_archive(dir: &Path) -> Result<(PathBuf, Metadata)> {
    let host = cli::host_name(None)?;
    let context = format!("reading {}", dir.display());
    let entries = fs::read_dir(dir).context(&context)?.flatten();
    let paths = entries
        .filter(|entry| !entry.file_name().to_string_lossy().starts_with('.'))
        .map(|entry| entry.path());

    paths
        .filter_map(|path| {
            archive::backup::read_metadata(File::open(&path).ok()?).ok().map(|metadata| (path, metadata))
        })
        .filter(|(_, metadata)| metadata.host == host)
        .max_by_key(|(_, metadata)| metadata.created_at.clone())
        .ok_or_else(|| {
            Error::invalid(context, format!("it has no archive of {host}"))
                .hint("`etcd-check backup` takes one")
        })
}

/// Checks an archive's checksums. Returns it encrypted, and the hash of its plain content.
fn encrypt(path: &Path, recipients: &Recipients, temp_dir: &Path) -> Result<(File, String)> {
    let context = format!("encrypting {}", path.display());
    let mut file = &File::open(path).context(&context)?;
    let archive = Archive::read(file).context(&context)?;
    let mut hash = |start, end: u64| {
        file.seek(SeekFrom::Start(start))
            .and_then(|_| files::sha256_hex_reader(file.take(end - start)))
            .context(&context)
    };

    if hash(archive.snapshot_range.start, archive.snapshot_range.end)? != archive.snapshot_sha256 {
        return Err(Error::invalid(context, "etcd.db does not match its checksum"));
    }

    let sha256 = hash(0, u64::MAX)?;
    let encrypted = tempfile::tempfile_in(temp_dir).context(&context)?;
    file.rewind().and_then(|()| recipients.encrypt(file, &encrypted)).context(context)?;
    Ok((encrypted, sha256))
}

fn verify(
    store: &Store,
    backup: &StoredBackup,
    recipients: &Recipients,
    sha256: &str,
    temp_dir: &Path,
) -> Result<()> {
    let content = recipients.verifier.decrypt(store.read(backup, temp_dir)?);
    if content.is_ok_and(|content| files::sha256_hex_reader(content).is_ok_and(|hash| hash == sha256)) {
        return Ok(());
    }
    store.remove(&backup.name)?;
    Err(Error::unavailable(format!("verifying {}", backup.name), "the store returns other content"))
}

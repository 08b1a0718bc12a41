//! Verifies a backup: the checksums of an archive, and the hash and database structure of the snapshot.

use std::fs::File;
use std::path::Path;
use std::time::Instant;

use archive::backup::Archive;
use cli::{Context, Error};
use cluster_records::EtcdBackup;
use etcd::bolt::{self, DatabaseSummary, ReadAt};
use etcd::{SnapshotDigest, SnapshotFile};

/// Length of the SHA-256 hash that follows the database.
const TRAILER_BYTES: u64 = 32;

/// Reads a whole file and reports whether it is a valid backup.
pub(crate) fn verify_file(path: &Path) -> cli::Result<EtcdBackup> {
    verify_open_file(path, &File::open(path).context(format!("reading {}", path.display()))?)
}

/// Like [`verify_file`], for a file that is open and may not have its name yet.
pub(crate) fn verify_open_file(path: &Path, file: &File) -> cli::Result<EtcdBackup> {
    let started_at = Instant::now();
    let context = || format!("reading {}", path.display());
    let metadata = file.metadata().context(context())?;
    if !metadata.is_file() {
        return Err(Error::invalid(context(), "is not a file"));
    }

    let digest = SnapshotFile::new(file, 0..metadata.len()).hash().context(context())?;
    if archive::backup::is_archive(file) {
        let backup = check_archive(path, file, started_at).context(context())?;
        return Ok(EtcdBackup { size_bytes: Some(digest.bytes), sha256: Some(digest.sha256), ..backup });
    }

    let mut backup = check_database(path, file, &digest, started_at);
    let mut magic = [0; 4];
    if !digest.is_valid
        && file.read_exact_at(&mut magic, 0).is_ok()
        && let Some(compression) = files::text::detect_compression(&magic)
    {
        backup.error = Some("compressed".to_owned());
        backup.error_text = Some(format!(
            "compressed with {compression}, not checked; unpack it first: {compression} -dk FILE"
        ));
    }

    Ok(backup)
}

/// Checks an archive's files and its snapshot. Damage is a result, not an error.
fn check_archive(path: &Path, file: &File, started_at: Instant) -> archive::backup::Result<EtcdBackup> {
    use archive::backup::Error::{Checksum, Malformed};

    let damaged = |damage: archive::backup::Error| EtcdBackup {
        path: path.display().to_string(),
        error: Some("archive".to_owned()),
        error_text: Some(damage.to_string()),
        ..EtcdBackup::default()
    };
    let archive = match Archive::read(file) {
        Err(damage @ (Checksum(_) | Malformed(_))) => return Ok(damaged(damage)),
        archive => archive?,
    };
    let snapshot = SnapshotFile::new(file, archive.snapshot_range);
    let digest = snapshot.hash()?;
    if digest.sha256 != archive.snapshot_sha256 {
        return Ok(damaged(Checksum("etcd.db".into())));
    }

    Ok(EtcdBackup {
        cluster: archive.metadata.cluster.name,
        created_at: Some(archive.metadata.created_at),
        files: Some(archive.files.len() as u64),
        ..check_database(path, &snapshot, &digest, started_at)
    })
}

/// Checks the database pages of an already hashed snapshot, and builds its backup record.
pub(crate) fn check_database(
    path: &Path,
    file: &impl ReadAt,
    digest: &SnapshotDigest,
    started_at: Instant,
) -> EtcdBackup {
    let database = bolt::check(file, digest.bytes.saturating_sub(TRAILER_BYTES));
    let problem = match &database {
        // The length fits a database without a trailer: a copy of member/snap/db, or a file truncated at a
        // page boundary.
        _ if !digest.is_valid && digest.bytes.is_multiple_of(512) => {
            Some(("no-trailer", "no hash at its end: not an etcd snapshot, or cut off".to_owned()))
        }
        _ if !digest.is_valid => Some(("hash", "its content does not match the hash at its end".to_owned())),
        Err(damage) => Some(("structure", damage.to_string())),
        Ok(_) => None,
    };

    let from_database = |getter: fn(&DatabaseSummary) -> Option<u64>| database.as_ref().ok().and_then(getter);
    EtcdBackup {
        path: path.display().to_string(),
        ok: problem.is_none(),
        size_bytes: Some(digest.bytes),
        sha256: Some(digest.sha256.clone()),
        db_bytes: from_database(|database| database.pages.checked_mul(database.page_bytes)),
        revision: from_database(|database| database.revision),
        keys: from_database(|database| Some(database.keys)),
        endpoint: None,
        elapsed_ms: u64::try_from(started_at.elapsed().as_millis()).unwrap_or(u64::MAX),
        error: problem.as_ref().map(|(code, _)| (*code).to_owned()),
        error_text: problem.map(|(_, text)| text),
        ..EtcdBackup::default()
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use etcd::SnapshotHasher;
    use std::io::{Cursor, Write};
    use std::path::PathBuf;

    const SNAPSHOT: &[u8] =
        include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/etcd.db"));

    /// Returns an archive of the example snapshot, from a cluster with this CA.
    pub(crate) fn archive(ca_pin: &str) -> Vec<u8> {
        let mut metadata = archive::backup::Metadata::default();
        metadata.cluster.ca_pins.push(ca_pin.into());
        let key = archive::backup::NodeFile { path: "/ca.key".into(), mode: 0o600, content: b"key".into() };
        let mut output = Cursor::new(Vec::new());
        let writer = archive::backup::Writer::start(&mut output, &metadata, &[key]).unwrap();
        output.write_all(SNAPSHOT).unwrap();
        writer.finish(&mut output, &files::sha256_hex(SNAPSHOT)).unwrap();
        output.into_inner()
    }

    #[test]
    fn checks_the_snapshot_in_an_archive() {
        let mut content = archive("a");
        let backup = verify_bytes(&content);
        assert_eq!((backup.ok, backup.revision, backup.files), (true, Some(32), Some(1)));
        assert_eq!(backup.sha256, Some(files::sha256_hex(&content)));
        assert_eq!(error_code(&content[..20_000]).as_deref(), Some("archive"));
        content[20_000] ^= 1;
        assert_eq!(verify_bytes(&content).error_text.as_deref(), Some("etcd.db does not match its checksum"));
    }

    fn verify_bytes(content: &[u8]) -> EtcdBackup {
        let dir = tempfile::tempdir().unwrap();
        let path: PathBuf = dir.path().join("f");
        std::fs::write(&path, content).unwrap();
        verify_file(&path).unwrap()
    }

    fn error_code(content: &[u8]) -> Option<String> {
        verify_bytes(content).error
    }

    #[test]
    fn accepts_a_real_backup_and_matches_etcdctl_counts() {
        let backup = verify_bytes(SNAPSHOT);
        assert!(backup.ok, "{backup:?}");
        assert_eq!((backup.revision, backup.keys, backup.db_bytes), (Some(32), Some(35), Some(36864)));
        assert_eq!(backup.sha256, Some(files::sha256_hex(SNAPSHOT)));
    }

    #[test]
    fn reports_an_error_code_for_each_kind_of_damage() {
        let mut flipped_snapshot = SNAPSHOT.to_vec();
        flipped_snapshot[20_000] ^= 1;
        assert_eq!(error_code(&flipped_snapshot).as_deref(), Some("hash"));
        assert_eq!(error_code(&SNAPSHOT[..SNAPSHOT.len() - 32]).as_deref(), Some("no-trailer"));
        assert_eq!(error_code(&SNAPSHOT[..8192]).as_deref(), Some("no-trailer"));
        assert_eq!(error_code(&SNAPSHOT[..30_001]).as_deref(), Some("hash"));
        assert_eq!(error_code(b"").as_deref(), Some("no-trailer"));

        // A correct hash over content that is not a database.
        let mut hasher = SnapshotHasher::default();
        hasher.update(&[0; 32]);
        let hash = "66687aadf862bd776c8fc18b8e9f8e20089714856ee233b3902a591d0d5f2925";
        let hash_bytes: Vec<u8> =
            (0..32).map(|i| u8::from_str_radix(&hash[2 * i..2 * i + 2], 16).unwrap()).collect();
        assert_eq!(error_code(&[&[0; 32][..], &hash_bytes].concat()).as_deref(), Some("structure"));
    }
}

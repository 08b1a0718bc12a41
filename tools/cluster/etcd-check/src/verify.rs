//! Verifies a backup file's hash and database structure.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Instant;

use cli::{Context, Error};
use cluster_records::EtcdBackup;
use etcd::bolt::{self, DatabaseSummary};
use etcd::{SnapshotDigest, SnapshotHasher};

/// Size of the buffer for hashing.
const READ_BUFFER_BYTES: usize = 1 << 20;
/// Length of the SHA-256 hash that follows the database.
const TRAILER_BYTES: u64 = 32;

/// Reads a whole file and reports whether it is a valid backup.
pub(crate) fn verify_file(path: &Path) -> cli::Result<EtcdBackup> {
    let started_at = Instant::now();
    let context = || format!("reading {}", path.display());
    let file = File::open(path).context(context())?;
    if !file.metadata().context(context())?.is_file() {
        return Err(Error::invalid(context(), "is not a file"));
    }
    let digest = hash_file(&file).context(context())?;
    let mut backup = check_database(path, &file, &digest, started_at);
    let mut magic = [0; 4];
    if !digest.is_valid
        && file.read_exact_at(&mut magic, 0).is_ok()
        && let Some(compression) = text_input::detect_compression(&magic)
    {
        backup.error = Some("compressed".to_owned());
        backup.error_text = Some(format!(
            "compressed with {compression}, not checked; unpack it first: {compression} -dk FILE"
        ));
    }
    Ok(backup)
}

fn hash_file(mut file: &File) -> io::Result<SnapshotDigest> {
    let (mut hasher, mut buffer) = (SnapshotHasher::default(), vec![0; READ_BUFFER_BYTES]);
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(hasher.finish()),
            length => hasher.update(&buffer[..length]),
        }
    }
}

/// Checks the database pages of an already hashed file, and builds its backup record.
pub(crate) fn check_database(
    path: &Path,
    file: &File,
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
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::PathBuf;

    const SNAPSHOT: &[u8] =
        include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/etcd.db"));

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

//! Atomic file writes, file locks and size-limited reads.
//!
//! [`replace`] writes a temporary file next to the target, syncs it, renames it over the target and syncs the
//! directory. After a crash at any moment, either the old or the new file exists, complete. [`AtomicFile`]
//! does the same for content that is too large for memory.
//!
//! [`Lock`] keeps two runs apart, and [`EditLock`] two edits of a file.
//! [`read`] rejects a file that is larger than expected, and
//! [`read_versioned`] one that a newer release has written. [`resolve_in_root`] resolves a path inside a root
//! directory without leaving it.
//!
//! ```
//! # let dir = tempfile::tempdir().unwrap();
//! let path = dir.path().join("motd");
//! files::replace(&path, b"hello\n", &files::Attributes::mode(0o644)).unwrap();
//! assert_eq!(files::read(&path, 1024).unwrap(), b"hello\n");
//! ```
//!
//! [`text`] turns a file as people save it into UTF-8, and decompresses it. [`secret`] reads a password or a key.

mod atomic;
mod atomic_file;
mod lock;
mod quarantine;
mod resumable_file;
mod root;
pub mod secret;
pub mod text;
mod versioned;

pub use atomic::{Attributes, Durability, remove, replace, replace_link, replace_with, sync_directory};
pub use atomic_file::AtomicFile;
pub use lock::{EditLock, Lock};
pub use quarantine::{expired_quarantine, quarantine};
pub use resumable_file::ResumableFile;
pub use root::{resolve_in_root, resolve_in_root_no_follow};
pub use versioned::{MAX_STATE_BYTES, read_versioned, unsupported_version, write_state, write_state_json};

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use fault::{Fault, FaultKind};
use sha2::{Digest, Sha256};

/// An error in reading, writing or locking a file.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An I/O operation failed.
    #[error("{}: {source}", path.display())]
    Io {
        /// The path of the file on which the operation failed.
        path: PathBuf,
        /// The I/O error that the operating system reported.
        source: io::Error,
    },
    /// The file exceeds the caller's size limit.
    #[error("{}: larger than {limit_bytes} bytes", path.display())]
    TooLarge {
        /// The path of the oversized file.
        path: PathBuf,
        /// The size limit in bytes.
        limit_bytes: u64,
    },
    /// Another process holds the lock.
    #[error("{}: locked by another process", path.display())]
    Locked {
        /// The path of the lock file that is held.
        path: PathBuf,
    },
    /// The file has a format version that is newer than this release supports.
    #[error("{}: written by a newer release (version {version}; this one supports up to {max_version})", path.display())]
    UnsupportedVersion {
        /// The path of the file that a newer release wrote.
        path: PathBuf,
        /// The file's format version.
        version: u64,
        /// The newest format version that this release can read.
        max_version: u64,
    },
    /// The path cannot be resolved inside the root directory.
    #[error("{}: points outside {}", path.display(), root.display())]
    OutsideRoot {
        /// The path that the caller asked to resolve.
        path: PathBuf,
        /// The directory that the resolved path must stay inside.
        root: PathBuf,
    },
}

impl Error {
    /// Whether the disk or the quota is full.
    pub fn is_disk_full(&self) -> bool {
        use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
        matches!(self, Self::Io { source, .. } if matches!(source.kind(), StorageFull | QuotaExceeded | FileTooLarge))
    }
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Io { source, .. } => Fault::kind(source),
            Self::TooLarge { .. } | Self::UnsupportedVersion { .. } | Self::OutsideRoot { .. } => {
                FaultKind::Invalid
            }
            Self::Locked { .. } => FaultKind::Unavailable,
        }
    }

    fn hint(&self) -> Option<String> {
        matches!(self, Self::UnsupportedVersion { .. }).then(|| "use the newer release".to_owned())
    }
}

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;

pub(crate) trait PathContext<T> {
    fn with_path(self, path: &Path) -> Result<T>;
}

impl<T> PathContext<T> for io::Result<T> {
    fn with_path(self, path: &Path) -> Result<T> {
        self.map_err(|source| Error::Io { path: path.to_owned(), source })
    }
}

impl<T> PathContext<T> for nix::Result<T> {
    fn with_path(self, path: &Path) -> Result<T> {
        self.map_err(io::Error::from).with_path(path)
    }
}

/// Reads a whole file of at most `limit_bytes`.
///
/// # Errors
/// Fails if the file cannot be read or is larger.
pub fn read(path: &Path, limit_bytes: u64) -> Result<Vec<u8>> {
    let file = File::open(path).with_path(path)?;
    let mut content = Vec::new();
    let is_too_large =
        file.metadata().is_ok_and(|metadata| metadata.is_file() && metadata.len() > limit_bytes);
    if is_too_large
        || file.take(limit_bytes + 1).read_to_end(&mut content).with_path(path)? as u64 > limit_bytes
    {
        return Err(Error::TooLarge { path: path.to_owned(), limit_bytes });
    }
    Ok(content)
}

/// The SHA-256 of `content` in lower-case hex.
pub fn sha256_hex(content: &[u8]) -> String {
    data_encoding::HEXLOWER.encode(&Sha256::digest(content))
}

/// Returns the SHA-256 of a stream of any length, in lower-case hex.
///
/// # Errors
/// Fails if `input` cannot be read.
pub fn sha256_hex_reader(mut input: impl Read) -> io::Result<String> {
    let mut hasher = Sha256::new();
    let mut buffer = vec![0; 256 << 10];
    loop {
        match input.read(&mut buffer)? {
            0 => return Ok(data_encoding::HEXLOWER.encode(&hasher.finalize())),
            count => hasher.update(&buffer[..count]),
        }
    }
}

// The tests in `tests/` use the crate by its name.
#[cfg(test)]
extern crate self as files;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod api_tests;

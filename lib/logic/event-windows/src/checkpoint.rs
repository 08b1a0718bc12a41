//! The header that frames a stored checkpoint: magic bytes, a format version and a SHA-256 checksum.

use fault::{Fault, FaultKind};
use sha2::{Digest, Sha256};

const CHECKPOINT_MAGIC: &[u8; 12] = b"bareplane-cp";
const VERSION: u8 = 1;
const HEADER_BYTES: usize = CHECKPOINT_MAGIC.len() + 1 + 32;

/// An error from opening a checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CheckpointError {
    /// The bytes do not start with a checkpoint header.
    #[error("not a checkpoint")]
    NotACheckpoint,
    /// The format version is not supported by this release.
    #[error("written by a newer release (version {0}; this one supports up to {VERSION})")]
    UnsupportedVersion(u8),
    /// The checksum does not match: bytes are missing or changed.
    #[error("a damaged checkpoint: its checksum does not fit")]
    ChecksumMismatch,
}

impl Fault for CheckpointError {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }

    fn hint(&self) -> Option<String> {
        if !matches!(self, Self::UnsupportedVersion(_)) {
            return None;
        }
        Some("use the newer release".to_owned())
    }
}

/// Prefixes `payload` with the checkpoint header, whose checksum detects corruption.
pub fn seal_checkpoint(payload: &[u8]) -> Vec<u8> {
    let mut checkpoint = CHECKPOINT_MAGIC.to_vec();
    checkpoint.push(VERSION);
    checkpoint.extend_from_slice(&Sha256::digest(payload));
    checkpoint.extend_from_slice(payload);
    checkpoint
}

/// Verifies a checkpoint and returns its payload.
///
/// # Errors
/// Fails if the header is missing, the version is unsupported or the checksum does not match.
pub fn open_checkpoint(sealed: &[u8]) -> Result<&[u8], CheckpointError> {
    let (header, payload) = sealed.split_at_checked(HEADER_BYTES).ok_or(CheckpointError::NotACheckpoint)?;
    let (magic, header) = header.split_at(CHECKPOINT_MAGIC.len());
    if magic != CHECKPOINT_MAGIC {
        return Err(CheckpointError::NotACheckpoint);
    }
    match header {
        [VERSION, checksum @ ..] if *checksum == Sha256::digest(payload)[..] => Ok(payload),
        [VERSION, ..] => Err(CheckpointError::ChecksumMismatch),
        [version, ..] => Err(CheckpointError::UnsupportedVersion(*version)),
        [] => Err(CheckpointError::NotACheckpoint),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trips_and_detects_corruption_and_truncation() {
        let checkpoint = seal_checkpoint(b"state");
        assert_eq!(open_checkpoint(&checkpoint), Ok(&b"state"[..]));
        for i in 0..checkpoint.len() {
            let mut corrupt_checkpoint = checkpoint.clone();
            corrupt_checkpoint[i] ^= 4;
            assert!(open_checkpoint(&corrupt_checkpoint).is_err(), "byte {i}");
            assert!(open_checkpoint(&checkpoint[..i]).is_err(), "cut at {i}");
        }
        assert_eq!(open_checkpoint(b"short"), Err(CheckpointError::NotACheckpoint));
    }

    #[test]
    fn reports_a_newer_version() {
        let mut checkpoint = seal_checkpoint(b"state");
        checkpoint[CHECKPOINT_MAGIC.len()] = 2;
        assert_eq!(open_checkpoint(&checkpoint), Err(CheckpointError::UnsupportedVersion(2)));
    }
}

//! Streams a snapshot and verifies its trailing hash.
//!
//! ```text
//! bolt database, a multiple of its page size | SHA-256 of the database, 32 bytes
//! ```

use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use sha2::{Digest, Sha256};
use tokio::runtime::Runtime;
use tonic::Streaming;

use crate::proto::SnapshotResponse;
use crate::{Error, Result};

/// The size of the SHA-256 hash at the end of a snapshot.
pub(crate) const TRAILER_BYTES: usize = 32;

/// A snapshot that is being streamed from a member.
#[derive(Debug)]
pub struct Snapshot {
    stream: Streaming<SnapshotResponse>,
    runtime: Arc<Runtime>,
}

impl Snapshot {
    pub(crate) fn new(stream: Streaming<SnapshotResponse>, runtime: Arc<Runtime>) -> Self {
        Self { stream, runtime }
    }

    /// Returns the next chunk, or `None` at the end. `deadline` applies to this call only: after
    /// [`Error::Timeout`], the caller can call again.
    ///
    /// # Errors
    /// Fails if the stream breaks or no chunk arrives by the deadline.
    pub fn next_chunk(&mut self, deadline: Instant) -> Result<Option<Chunk>> {
        let Self { stream, runtime } = self;
        let next_message = runtime.block_on(async {
            tokio::time::timeout_at(deadline.into(), stream.message()).await.map_err(|_| Error::Timeout)
        })?;
        let next_message = next_message.map_err(|status| Error::from_status(&status))?;
        Ok(next_message
            .map(|response| Chunk { bytes: response.blob, remaining_bytes: response.remaining_bytes }))
    }
}

/// A chunk of a snapshot stream.
#[derive(Clone, Debug)]
pub struct Chunk {
    /// The bytes that follow the previous chunk.
    pub bytes: Bytes,
    /// The number of database bytes after this chunk, excluding the trailer.
    pub remaining_bytes: u64,
}

/// Checks incrementally that the last 32 bytes of a snapshot are the SHA-256 of the bytes before them.
#[derive(Clone, Debug, Default)]
pub struct SnapshotHasher {
    database_hasher: Sha256,
    /// The last 32 bytes received, or fewer at the start.
    tail: Vec<u8>,
    total_bytes: u64,
}

/// The result of hashing a complete snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotDigest {
    /// Whether the trailer matches the hash of the database.
    pub is_valid: bool,
    /// The total size, including the trailer.
    pub bytes: u64,
    /// The SHA-256 of the whole file, as `sha256sum` prints it.
    pub sha256: String,
}

impl SnapshotHasher {
    /// Hashes the next chunk.
    pub fn update(&mut self, chunk: &[u8]) {
        self.total_bytes += chunk.len() as u64;
        // Of the tail and the chunk together, all but the last 32 bytes belong to the database.
        let database_bytes = (self.tail.len() + chunk.len()).saturating_sub(TRAILER_BYTES);
        let from_tail = database_bytes.min(self.tail.len());
        let from_chunk = database_bytes - from_tail;
        self.database_hasher.update(&self.tail[..from_tail]);
        self.database_hasher.update(&chunk[..from_chunk]);
        self.tail.drain(..from_tail);
        self.tail.extend_from_slice(&chunk[from_chunk..]);
    }

    /// Compares the trailer with the hash, after the last chunk.
    pub fn finish(self) -> SnapshotDigest {
        let file_hash = self.database_hasher.clone().chain_update(&self.tail);
        let is_valid = self.database_hasher.finalize().as_slice() == self.tail;
        let sha256 = data_encoding::HEXLOWER.encode(&file_hash.finalize());
        SnapshotDigest { is_valid, bytes: self.total_bytes, sha256 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn digest_of(chunks: &[&[u8]]) -> SnapshotDigest {
        let mut hasher = SnapshotHasher::default();
        for chunk in chunks {
            hasher.update(chunk);
        }
        hasher.finish()
    }

    #[test]
    fn input_shorter_than_the_trailer_is_invalid() {
        assert!(!digest_of(&[]).is_valid);
        assert!(!digest_of(&[b"short"]).is_valid);
    }

    proptest! {
        #[test]
        fn verifies_the_hash_for_any_chunking(
            database: Vec<u8>, cuts in prop::collection::vec(0usize..200, 0..8), flip in 0usize..1000,
        ) {
            let mut file = database.clone();
            file.extend_from_slice(&Sha256::digest(&database));
            let mut cuts: Vec<_> = cuts.into_iter().map(|cut| cut.min(file.len())).collect();
            cuts.extend([0, file.len()]);
            cuts.sort_unstable();
            let chunks: Vec<_> = cuts.windows(2).map(|ends| &file[ends[0]..ends[1]]).collect();
            let digest = digest_of(&chunks);
            prop_assert!(digest.is_valid);
            prop_assert_eq!(digest.bytes, file.len() as u64);
            prop_assert_eq!(digest.sha256, files::sha256_hex(&file));
            // A flipped bit and a missing byte are both detected.
            let mut bad = file.clone();
            bad[flip % file.len()] ^= 1;
            prop_assert!(!digest_of(&[&bad]).is_valid);
            prop_assert!(!digest_of(&[&file[..file.len() - 1]]).is_valid);
        }
    }
}

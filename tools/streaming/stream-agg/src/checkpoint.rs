//! Reads and writes checkpoints: the input position, the output lengths and the open windows.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use cli::{BatchId, BatchState, Context, Error};
use serde::{Deserialize, Serialize};

use crate::counts::Counts;
use crate::spill::SpillIndex;

/// The JSON header of a checkpoint, stored before the engine's state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Header {
    /// The fingerprint of the options that the run was started with.
    pub(crate) fingerprint: String,
    /// The number of input bytes read.
    pub(crate) offset_bytes: u64,
    pub(crate) lines: u64,
    /// The SHA-256 of the last 4096 (or fewer) bytes before `offset_bytes`.
    pub(crate) before_sha256: String,
    /// The checksum of all input that the state depends on; absent in the checkpoints of earlier releases.
    #[serde(default)]
    pub(crate) input: InputChecksum,
    /// Whether the input is converted from another format than JSON. `offset_bytes` then counts the converted
    /// bytes, and both checksums are those of the whole file.
    #[serde(default)]
    pub(crate) is_converted: bool,
    /// The length of the output file. The next two fields are those of the late and reject files.
    pub(crate) out_bytes: u64,
    pub(crate) late_bytes: u64,
    pub(crate) reject_bytes: u64,
    pub(crate) counts: Counts,
    /// Whether all windows were closed at the end of the input.
    pub(crate) done: bool,
    /// The index of the spill file next to the checkpoint.
    #[serde(default)]
    pub(crate) spilled: SpillIndex,
}

/// The CRC-32 of the first bytes of the input. It tells a file that has grown from one that was written again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct InputChecksum {
    pub(crate) length_bytes: u64,
    crc32: u32,
}

impl InputChecksum {
    /// Returns the checksum of the first `length_bytes` of a file. It reads only those that `self` does not cover.
    pub(crate) fn extended(mut self, file: &File, length_bytes: u64) -> std::io::Result<Self> {
        let mut hasher = crc32fast::Hasher::new_with_initial(self.crc32);
        let mut buffer = vec![0; 128 << 10];
        while self.length_bytes < length_bytes {
            let unread = usize::try_from(length_bytes - self.length_bytes).unwrap_or(usize::MAX);
            let chunk_len = unread.min(buffer.len());
            file.read_exact_at(&mut buffer[..chunk_len], self.length_bytes)?;
            hasher.update(&buffer[..chunk_len]);
            self.length_bytes += chunk_len as u64;
        }
        Ok(Self { crc32: hasher.finalize(), ..self })
    }

    /// Whether a file still begins with the bytes of this checksum.
    pub(crate) fn is_prefix_of(self, file: &File) -> std::io::Result<bool> {
        Ok(file.metadata()?.len() >= self.length_bytes
            && Self::default().extended(file, self.length_bytes)? == self)
    }
}

/// The checkpoint file, locked against concurrent runs.
///
/// Its payload is the length of the header in 8 little-endian bytes, the [`Header`] as JSON, and the state of the
/// stage.
#[derive(Debug)]
pub(crate) enum Checkpoint {
    File {
        path: PathBuf,
        _lock: files::Lock,
    },
    /// The checkpoint of `--into` batches, each of which is a separate input.
    Batches(BatchState),
}

/// A checkpoint's header and the serialized engine state.
pub(crate) type SavedState = (Header, Vec<u8>);

const MAX_CHECKPOINT_BYTES: u64 = 8 << 30;

impl Checkpoint {
    /// Locks the checkpoint, and returns its content if it exists.
    pub(crate) fn open(path: &Path, batch: Option<&BatchId>) -> cli::Result<(Self, Option<SavedState>)> {
        let context = format!("reading {}", path.display());
        let (checkpoint, sealed_bytes) = if let Some(batch) = batch {
            let (store, sealed_bytes) = BatchState::open(path, batch)?;
            (Self::Batches(store), sealed_bytes)
        } else {
            let lock = files::Lock::acquire(&with_suffix(path, ".lock")).context("locking the checkpoint")?;
            let exists = path.try_exists().context(&context)?;
            let sealed_bytes = exists.then(|| files::read(path, MAX_CHECKPOINT_BYTES)).transpose();
            (
                Self::File { path: path.to_owned(), _lock: lock },
                sealed_bytes.context("reading the checkpoint")?,
            )
        };

        let Some(sealed_bytes) = sealed_bytes else { return Ok((checkpoint, None)) };
        let payload = event_windows::open_checkpoint(&sealed_bytes).context(&context)?;
        let corrupt_error = || Error::invalid(&context, "not a checkpoint of stream-agg");
        let (header_len, header_and_state) = payload.split_first_chunk::<8>().ok_or_else(corrupt_error)?;
        let header_len = usize::try_from(u64::from_le_bytes(*header_len)).map_err(|_| corrupt_error())?;
        let (header, state) = header_and_state.split_at_checked(header_len).ok_or_else(corrupt_error)?;
        let header = serde_json::from_slice(header).invalid(&context)?;
        Ok((checkpoint, Some((header, state.to_vec()))))
    }

    pub(crate) fn write(&self, header: &Header, state: &[u8]) -> cli::Result<()> {
        let context = "writing the checkpoint";
        let header = serde_json::to_vec(header).invalid(context)?;
        let payload = [&(header.len() as u64).to_le_bytes(), &header[..], state].concat();
        let sealed_bytes = event_windows::seal_checkpoint(&payload);
        match self {
            Self::File { path, .. } => {
                files::replace(path, &sealed_bytes, &files::Attributes::mode(0o600)).context(context)
            }
            Self::Batches(store) => store.save(&sealed_bytes),
        }
    }
}

/// Returns the path of the spill file that belongs to a checkpoint.
pub(crate) fn spill_path(path: &Path) -> PathBuf {
    with_suffix(path, ".spool")
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut path = path.as_os_str().to_owned();
    path.push(suffix);
    path.into()
}

/// The number of bytes at the end of a file by which a checkpoint recognizes it.
pub(crate) const HASHED_TAIL_BYTES: u64 = 4096;

/// Returns the SHA-256 of the last [`HASHED_TAIL_BYTES`] (or fewer) bytes before `offset`.
pub(crate) fn sha256_before(file: &File, offset: u64) -> std::io::Result<String> {
    let tail_len = offset.min(HASHED_TAIL_BYTES);
    let mut tail_bytes = vec![0; usize::try_from(tail_len).unwrap_or_default()];
    file.read_exact_at(&mut tail_bytes, offset - tail_len)?;
    Ok(files::sha256_hex(&tail_bytes))
}

//! Where a run was: the input read, the outputs written, the windows open.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use cli::{BatchId, BatchState, Context, Error};
use serde::{Deserialize, Serialize};

use crate::run::Counts;
use crate::spill::Spilled;

/// What is kept beside the engine's state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Place {
    /// What the run was asked for.
    pub(crate) fingerprint: String,
    /// How much of the input was read.
    pub(crate) offset_bytes: u64,
    pub(crate) lines: u64,
    /// The SHA-256 of what stands before that, up to 4096 bytes of it.
    pub(crate) before_sha256: String,
    /// How much of each output was written.
    pub(crate) out_bytes: u64,
    pub(crate) late_bytes: u64,
    pub(crate) reject_bytes: u64,
    pub(crate) counts: Counts,
    /// Whether every window was closed at the input's end.
    pub(crate) done: bool,
    /// What is in the file beside the checkpoint.
    #[serde(default)]
    pub(crate) spilled: Spilled,
}

/// The file, held against other runs.
#[derive(Debug)]
pub(crate) enum Checkpoint {
    /// Of an input that can be read again from any place.
    File { path: PathBuf, _lock: files::Lock },
    /// Of batches, each an input of its own.
    Batches(BatchState),
}

/// A place and the engine's state.
pub(crate) type Saved = (Place, Vec<u8>);

const LIMIT_BYTES: u64 = 8 << 30;

impl Checkpoint {
    /// Takes hold of it; with what was kept there, if anything was.
    pub(crate) fn open(path: &Path, batch: Option<&BatchId>) -> cli::Result<(Self, Option<Saved>)> {
        let doing = format!("reading {}", path.display());
        let (this, sealed) = if let Some(batch) = batch {
            let (behind, sealed) = BatchState::open(path, batch)?;
            (Self::Batches(behind), sealed)
        } else {
            let lock = files::Lock::acquire(&beside(path, ".lock")).context("locking the checkpoint")?;
            let there = path.try_exists().context(&doing)?;
            let sealed = there.then(|| files::read(path, LIMIT_BYTES)).transpose();
            (Self::File { path: path.to_owned(), _lock: lock }, sealed.context("reading the checkpoint")?)
        };
        let Some(sealed) = sealed else { return Ok((this, None)) };
        let bytes = event_windows::open_checkpoint(&sealed).context(&doing)?;
        let corrupt = || Error::invalid(&doing, "not a checkpoint of stream-agg");
        let (length, rest) = bytes.split_first_chunk::<8>().ok_or_else(corrupt)?;
        let length = usize::try_from(u64::from_le_bytes(*length)).map_err(|_| corrupt())?;
        let (place, state) = rest.split_at_checked(length).ok_or_else(corrupt)?;
        let place = serde_json::from_slice(place).invalid(&doing)?;
        Ok((this, Some((place, state.to_vec()))))
    }

    pub(crate) fn write(&self, place: &Place, state: &[u8]) -> cli::Result<()> {
        let doing = "writing the checkpoint";
        let place = serde_json::to_vec(place).invalid(doing)?;
        let bytes = [&(place.len() as u64).to_le_bytes(), &place[..], state].concat();
        let sealed = event_windows::seal_checkpoint(&bytes);
        match self {
            Self::File { path, .. } => {
                files::replace(path, &sealed, &files::Attributes::mode(0o600)).context(doing)
            }
            Self::Batches(behind) => behind.save(&sealed),
        }
    }
}

/// The file windows are spilled into.
pub(crate) fn spool(path: &Path) -> PathBuf {
    beside(path, ".spool")
}

fn beside(path: &Path, ending: &str) -> PathBuf {
    let mut path = path.as_os_str().to_owned();
    path.push(ending);
    path.into()
}

/// The SHA-256 of what stands before `offset`, up to 4096 bytes of it.
pub(crate) fn before(file: &File, offset: u64) -> std::io::Result<String> {
    let length = offset.min(4096);
    let mut bytes = vec![0; usize::try_from(length).unwrap_or_default()];
    file.read_exact_at(&mut bytes, offset - length)?;
    Ok(files::sha256_hex(&bytes))
}

//! On-disk cache of layer scans, keyed by `diff_id`. An entry has this format:
//!
//! ```text
//! catalog VERSION SHA-256 of the rest
//! [[path, FileInfo], …]
//! the layer's file tree (LayerOutline)
//! ```

use std::path::{Path, PathBuf};

use files::{Attributes, Durability, sha256_hex};
use oci::{Digest, LayerOutline, Result};

use crate::layer::{FileInfo, LayerScan};

/// The cache format version. Increment it whenever scanning a layer would give a different result.
const VERSION: u32 = 7;
/// The size limit of a cache entry, far above that of any real layer's scan.
const MAX_ENTRY_BYTES: u64 = 1 << 30;

fn entry_path(dir: &Path, diff_id: &Digest) -> PathBuf {
    dir.join(format!("{}.catalog", diff_id.to_string().replace(':', "-")))
}

/// Loads a layer's scan; `None` if the entry is missing, corrupt or from another version.
pub(crate) fn load(dir: &Path, diff_id: &Digest) -> Option<LayerScan> {
    let entry_bytes = files::read(&entry_path(dir, diff_id), MAX_ENTRY_BYTES).ok()?;
    let (header, entry_body) = split_first_line(&entry_bytes)?;
    if header != header_line(entry_body).as_bytes() {
        return None;
    }

    let (file_infos, outline) = split_first_line(entry_body)?;
    let file_infos: Vec<(String, FileInfo)> = serde_json::from_slice(file_infos).ok()?;
    let decode_path =
        |text: String| text.chars().map(|byte| u8::try_from(byte).ok()).collect::<Option<Vec<u8>>>();
    let files =
        file_infos.into_iter().map(|(text, info)| Some((decode_path(text)?, info))).collect::<Option<_>>()?;
    Some(LayerScan { outline: LayerOutline::from_bytes(outline).ok()?, files, ..LayerScan::default() })
}

pub(crate) fn store(dir: &Path, diff_id: &Digest, scan: &LayerScan) -> Result<()> {
    // A path can hold arbitrary bytes, so each byte is encoded as one character.
    let encode_path = |path: &[u8]| path.iter().copied().map(char::from).collect::<String>();
    let file_infos: Vec<_> = scan.files.iter().map(|(path, info)| (encode_path(path), info)).collect();
    let mut entry_body =
        serde_json::to_vec(&file_infos).map_err(|error| oci::Error::Unreadable(error.to_string()))?;
    entry_body.push(b'\n');
    entry_body.extend(scan.outline.to_bytes());

    let content = [header_line(&entry_body).as_bytes(), b"\n", &entry_body].concat();
    std::fs::create_dir_all(dir).map_err(|source| oci::Error::Io { path: dir.to_owned(), source })?;

    // No fsync is needed: an entry corrupted by a power failure is a cache miss.
    Ok(files::replace_with(
        &entry_path(dir, diff_id),
        &content,
        &Attributes::mode(0o644),
        Durability::ProcessCrash,
    )?)
}

fn header_line(rest: &[u8]) -> String {
    format!("catalog {VERSION} {}", sha256_hex(rest))
}

fn split_first_line(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let end = memchr::memchr(b'\n', bytes)?;
    Some((&bytes[..end], &bytes[end + 1..]))
}

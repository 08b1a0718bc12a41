//! What layers told, kept by their `diff_id`.
//!
//! ```text
//! catalog VERSION SHA-256 of the rest
//! [[path, fact], …]
//! the outline
//! ```

use std::path::{Path, PathBuf};

use files::{Attributes, Durability, sha256_hex};
use oci::{Digest, LayerOutline, Result};

use crate::layer::{Fact, Sheet};

/// Counted up whenever a layer would tell something else.
const VERSION: u32 = 4;
/// Far above what any layer tells.
const LIMIT_BYTES: u64 = 1 << 30;

fn place(folder: &Path, diff_id: &Digest) -> PathBuf {
    folder.join(format!("{}.catalog", diff_id.to_string().replace(':', "-")))
}

/// What a layer told; `None` if that is not known, by this version, whole.
pub(crate) fn load(folder: &Path, diff_id: &Digest) -> Option<Sheet> {
    let bytes = files::read(&place(folder, diff_id), LIMIT_BYTES).ok()?;
    let (head, rest) = line(&bytes)?;
    if head != head_of(rest).as_bytes() {
        return None;
    }
    let (facts, outline) = line(rest)?;
    let facts: Vec<(String, Fact)> = serde_json::from_slice(facts).ok()?;
    let path = |text: String| text.chars().map(|byte| u8::try_from(byte).ok()).collect::<Option<Vec<u8>>>();
    let files = facts.into_iter().map(|(text, fact)| Some((path(text)?, fact))).collect::<Option<_>>()?;
    Some(Sheet { outline: LayerOutline::from_bytes(outline).ok()?, files, missing: None })
}

/// Keeps what a layer told.
pub(crate) fn store(folder: &Path, diff_id: &Digest, sheet: &Sheet) -> Result<()> {
    // A path can be any bytes: a character each.
    let text = |path: &[u8]| path.iter().copied().map(char::from).collect::<String>();
    let facts: Vec<_> = sheet.files.iter().map(|(path, fact)| (text(path), fact)).collect();
    let mut rest = serde_json::to_vec(&facts).map_err(|error| oci::Error::Unreadable(error.to_string()))?;
    rest.push(b'\n');
    rest.extend(sheet.outline.to_bytes());
    let whole = [head_of(&rest).as_bytes(), b"\n", &rest].concat();
    std::fs::create_dir_all(folder).map_err(|source| oci::Error::Io { path: folder.to_owned(), source })?;
    // After a power cut a damaged entry is as none.
    Ok(files::replace_with(
        &place(folder, diff_id),
        &whole,
        &Attributes::mode(0o644),
        Durability::ProcessCrash,
    )?)
}

fn head_of(rest: &[u8]) -> String {
    format!("catalog {VERSION} {}", sha256_hex(rest))
}

fn line(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let end = memchr::memchr(b'\n', bytes)?;
    Some((&bytes[..end], &bytes[end + 1..]))
}

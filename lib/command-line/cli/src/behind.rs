//! The state behind a batch, which may come again.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::{Batch, Context, Error, Result};

/// What is known behind the last batch.
///
/// A batch that was not taken comes again, and has to begin where it did. So the state behind it goes into
/// `FILE.next`; it takes the place of `FILE` when another batch comes, which says that this one was taken.
#[derive(Debug)]
pub struct Behind {
    next: PathBuf,
    batch: Batch,
    _lock: files::Lock,
}

/// The first line of the file; the state follows.
#[derive(Debug, Serialize, Deserialize)]
struct Head {
    version: u32,
    batch: String,
    sha256: String,
}

const VERSION: u32 = 1;

const LIMIT_BYTES: u64 = 8 << 30;

const DOING: &str = "continuing from the last batch";

impl Behind {
    /// Takes hold of a state; with what it was before this batch, if there was one.
    ///
    /// # Errors
    /// Fails if it cannot be read, is of other batches, or another run holds it.
    pub fn open(path: &Path, batch: &Batch) -> Result<(Self, Option<Vec<u8>>)> {
        let mut next = path.as_os_str().to_owned();
        next.push(".next");
        let (next, lock) =
            (PathBuf::from(next), files::Lock::acquire_sidecar(path).doing("locked: locking a state")?);
        let (before, behind) = (read(path)?, read(&next)?);
        if let Some((of, _)) = behind.as_ref().or(before.as_ref()).filter(|(of, _)| of.stream != batch.stream)
        {
            let why = format!("{} belongs to other batches: {of}, not {batch}", path.display());
            return Err(
                Error::invalid(DOING, why).hint("remove it and the file .next beside it to start over")
            );
        }
        let is_taken = behind.as_ref().is_some_and(|(of, _)| of != batch);
        if is_taken {
            std::fs::rename(&next, path).doing(DOING)?;
        }
        let state = if is_taken { behind } else { before };
        Ok((Self { next, batch: batch.clone(), _lock: lock }, state.map(|(_, state)| state)))
    }

    /// Keeps the state behind the batch. Not before all of it was read.
    ///
    /// # Errors
    /// Fails if it cannot be written.
    pub fn keep(&self, state: &[u8]) -> Result<()> {
        let doing = format!("writing {}", self.next.display());
        let head = Head { version: VERSION, batch: self.batch.to_string(), sha256: files::sha256_hex(state) };
        let mut content = serde_json::to_vec(&head).invalid(&doing)?;
        content.push(b'\n');
        content.extend_from_slice(state);
        files::replace(&self.next, &content, &files::Attributes::mode(0o600)).doing(doing)
    }
}

fn read(path: &Path) -> Result<Option<(Batch, Vec<u8>)>> {
    let doing = format!("reading {}", path.display());
    if !path.try_exists().doing(&doing)? {
        return Ok(None);
    }
    let mut content = files::read(path, LIMIT_BYTES).doing(&doing)?;
    let end = content.iter().position(|byte| *byte == b'\n').map_or(0, |end| end + 1);
    let state = content.split_off(end);
    let foreign = |_| Error::invalid(&doing, "not a state file for batches");
    let head: Head = serde_json::from_slice(&content).map_err(foreign)?;
    if head.version > VERSION {
        return Err(Error::invalid(doing, format!("version {} is not supported", head.version)));
    }
    if head.sha256 != files::sha256_hex(&state) {
        return Err(Error::invalid(doing, "it was changed or truncated since it was written"));
    }
    let batch = head.batch.parse().map_err(|why: String| Error::invalid(doing, why))?;
    Ok(Some((batch, state)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_that_comes_again_begins_where_it_did_and_the_next_one_behind_it() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("state");
        let batch = |number| Batch { stream: "s".to_owned(), number };
        // The batch, the state it must find, the one it leaves.
        for (number, before, after) in [
            (1, None, Some("half")),
            (1, None, Some("one")),
            (2, Some("one"), None),
            (2, Some("one"), Some("two")),
            (2, Some("one"), Some("two, again")),
            (4, Some("two, again"), Some("four")),
        ] {
            let (state, found) = Behind::open(&path, &batch(number)).unwrap();
            assert_eq!(found.as_deref(), before.map(str::as_bytes), "batch {number}");
            after.into_iter().for_each(|after| state.keep(after.as_bytes()).unwrap());
        }
        let other = Batch { stream: "t".to_owned(), number: 5 };
        assert_eq!(Behind::open(&path, &other).unwrap_err().status(), 2);
        std::fs::write(&path, "{}").unwrap();
        assert_eq!(Behind::open(&path, &batch(4)).unwrap_err().status(), 2);
    }
}

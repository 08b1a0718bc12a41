//! A blob that is sent, perhaps in parts and some of them twice, and hashed once.

use std::io::{self, Read};
use std::sync::atomic::{AtomicU64, Ordering};

use oci::{Descriptor, Hasher};

use crate::push::Content;

/// Where a blob comes from, and what its bytes have been so far.
pub(crate) struct Checked<'a> {
    pub(crate) blob: &'a Descriptor,
    content: Content<'a>,
    moved: &'a AtomicU64,
    hasher: Hasher,
    hashed: u64,
}

impl<'a> Checked<'a> {
    pub(crate) fn new(blob: &'a Descriptor, content: Content<'a>, moved: &'a AtomicU64) -> Self {
        Self { blob, content, moved, hasher: Hasher::new(blob.digest.algorithm()), hashed: 0 }
    }

    /// How many bytes were read, from the beginning on.
    pub(crate) fn read(&self) -> u64 {
        self.hashed
    }

    pub(crate) fn is_read(&self) -> bool {
        self.hashed == self.blob.size
    }

    /// What comes after so many bytes; no more than were read before.
    pub(crate) fn from(&mut self, at: u64) -> oci::Result<Part<'a, '_>> {
        let inner = (self.content)(at)?;
        Ok(Part { inner, at, whole: self })
    }

    /// Whether what was read is what the digest says.
    pub(crate) fn check(&self) -> oci::Result<()> {
        if self.hashed < self.blob.size {
            return Err(oci::Error::Truncated(self.blob.digest.to_string()));
        }
        let found = self.hasher.clone().finalize();
        if found != self.blob.digest || self.hashed > self.blob.size {
            return Err(oci::Error::DigestMismatch { expected: self.blob.digest.clone(), found });
        }
        Ok(())
    }
}

/// A part of a blob, from one place on.
pub(crate) struct Part<'a, 'b> {
    inner: Box<dyn Read + 'a>,
    at: u64,
    whole: &'b mut Checked<'a>,
}

impl Read for Part<'_, '_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.inner.read(buffer)?;
        self.at += read as u64;
        let new =
            usize::try_from(self.at.saturating_sub(self.whole.hashed)).map_or(read, |new| new.min(read));
        self.whole.hasher.update(&buffer[read - new..read]);
        self.whole.hashed = self.whole.hashed.max(self.at);
        self.whole.moved.fetch_add(read as u64, Ordering::Relaxed);
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_read_twice_is_hashed_once() {
        let blob = Descriptor::from_content("text/plain", b"hello world");
        let moved = AtomicU64::new(0);
        let content = |at| Ok(Box::new(&b"hello world"[usize::try_from(at).unwrap()..]) as Box<dyn Read>);
        let mut checked = Checked::new(&blob, &content, &moved);
        for (at, length) in [(0, 7), (3, 2), (4, 100)] {
            let mut read = Vec::new();
            checked.from(at).unwrap().take(length).read_to_end(&mut read).unwrap();
        }
        checked.check().unwrap();
        assert_eq!((checked.read(), moved.into_inner()), (11, 7 + 2 + 7));
    }

    #[test]
    fn another_content_is_found_out_before_the_upload_ends() {
        let blob = Descriptor::from_content("text/plain", b"hello");
        let moved = AtomicU64::new(0);
        for (wrong, word) in
            [("HELLO", "digest_mismatch"), ("hell", "truncated"), ("hello!", "digest_mismatch")]
        {
            let content = |_| Ok(Box::new(wrong.as_bytes()) as Box<dyn Read>);
            let mut checked = Checked::new(&blob, &content, &moved);
            io::copy(&mut checked.from(0).unwrap(), &mut io::sink()).unwrap();
            assert_eq!(checked.check().unwrap_err().code(), word);
        }
    }
}

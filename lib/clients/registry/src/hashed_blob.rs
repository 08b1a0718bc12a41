//! Hashes a blob exactly once during an upload, even if parts of it are sent again.

use std::io::{self, Read};
use std::sync::atomic::{AtomicU64, Ordering};

use oci::{Descriptor, Hasher};

use crate::push::BlobOpener;

/// The source of a blob being uploaded, with the hash of the bytes read so far.
pub(crate) struct HashedBlob<'a> {
    pub(crate) blob: &'a Descriptor,
    open_content: BlobOpener<'a>,
    transferred_bytes: &'a AtomicU64,
    hasher: Hasher,
    hashed_bytes: u64,
}

impl<'a> HashedBlob<'a> {
    pub(crate) fn new(
        blob: &'a Descriptor,
        open_content: BlobOpener<'a>,
        transferred_bytes: &'a AtomicU64,
    ) -> Self {
        Self {
            blob,
            open_content,
            transferred_bytes,
            hasher: Hasher::new(blob.digest.algorithm()),
            hashed_bytes: 0,
        }
    }

    /// Returns the number of bytes that have been read, counted from the start of the blob.
    pub(crate) fn bytes_read(&self) -> u64 {
        self.hashed_bytes
    }

    pub(crate) fn is_fully_read(&self) -> bool {
        self.hashed_bytes == self.blob.size
    }

    /// Returns a reader that starts at `offset`, which must not exceed the bytes read so far.
    pub(crate) fn read_from(&mut self, offset: u64) -> oci::Result<HashingReader<'a, '_>> {
        let inner = (self.open_content)(offset)?;
        Ok(HashingReader { inner, offset, source: self })
    }

    /// Verifies the bytes read against the blob's size and digest.
    pub(crate) fn verify(&self) -> oci::Result<()> {
        if self.hashed_bytes < self.blob.size {
            return Err(oci::Error::Truncated(self.blob.digest.to_string()));
        }

        let actual_digest = self.hasher.clone().finalize();
        if actual_digest != self.blob.digest || self.hashed_bytes > self.blob.size {
            return Err(oci::Error::DigestMismatch {
                expected: self.blob.digest.clone(),
                found: actual_digest,
            });
        }
        Ok(())
    }
}

/// Reader for a blob from some offset on, which hashes the bytes that were not read before.
pub(crate) struct HashingReader<'a, 'b> {
    inner: Box<dyn Read + 'a>,
    offset: u64,
    source: &'b mut HashedBlob<'a>,
}

impl Read for HashingReader<'_, '_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes_read = self.inner.read(buffer)?;
        self.offset += bytes_read as u64;
        let unhashed_bytes = usize::try_from(self.offset.saturating_sub(self.source.hashed_bytes))
            .map_or(bytes_read, |unhashed_bytes| unhashed_bytes.min(bytes_read));
        self.source.hasher.update(&buffer[bytes_read - unhashed_bytes..bytes_read]);
        self.source.hashed_bytes = self.source.hashed_bytes.max(self.offset);
        self.source.transferred_bytes.fetch_add(bytes_read as u64, Ordering::Relaxed);
        Ok(bytes_read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_reread_bytes_only_once() {
        let blob = Descriptor::from_content("text/plain", b"hello world");
        let transferred = AtomicU64::new(0);
        let content =
            |offset| Ok(Box::new(&b"hello world"[usize::try_from(offset).unwrap()..]) as Box<dyn Read>);
        let mut source = HashedBlob::new(&blob, &content, &transferred);
        for (offset, length) in [(0, 7), (3, 2), (4, 100)] {
            let mut buffer = Vec::new();
            source.read_from(offset).unwrap().take(length).read_to_end(&mut buffer).unwrap();
        }

        source.verify().unwrap();
        assert_eq!((source.bytes_read(), transferred.into_inner()), (11, 7 + 2 + 7));
    }

    #[test]
    fn detects_wrong_content_before_the_upload_ends() {
        let blob = Descriptor::from_content("text/plain", b"hello");
        let transferred = AtomicU64::new(0);
        for (bytes, code) in
            [("HELLO", "digest_mismatch"), ("hell", "truncated"), ("hello!", "digest_mismatch")]
        {
            let content = |_| Ok(Box::new(bytes.as_bytes()) as Box<dyn Read>);
            let mut source = HashedBlob::new(&blob, &content, &transferred);
            io::copy(&mut source.read_from(0).unwrap(), &mut io::sink()).unwrap();
            assert_eq!(source.verify().unwrap_err().code(), code);
        }
    }
}

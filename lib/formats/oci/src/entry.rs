//! The entries of a layer, and the limits for reading them.

use std::io::{self, BufRead, Read};

/// An entry of a layer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry<'a> {
    /// The normalized path from the root: no leading or trailing slash, with `.` and `..` resolved. The root
    /// itself is empty. May contain any byte except NUL.
    pub path: &'a [u8],
    /// Whether the entry is a file, directory, link, special file or whiteout.
    pub kind: EntryKind<'a>,
    /// The permission bits, also for directories.
    pub mode: u32,
    /// The user ID and group ID.
    pub owner: (u32, u32),
    /// The attribute `security.capability`; empty if there is none, and for a root file system directory.
    pub capabilities: &'a [u8],
}

/// The type of a layer entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryKind<'a> {
    /// A regular file.
    File {
        /// The size of the file's content in bytes.
        size: u64,
        /// The Unix permission bits of the file.
        mode: u32,
    },
    /// A directory.
    Directory,
    /// A symbolic link.
    Symlink {
        /// The link target, exactly as stored.
        target: &'a [u8],
    },
    /// A hard link to a file in this or a lower layer. It has no content of its own.
    HardLink {
        /// The path of the linked file, normalized like [`Entry::path`].
        target: &'a [u8],
    },
    /// A device, pipe or socket.
    Special,
    /// A whiteout, which deletes this path from the lower layers.
    Whiteout,
    /// An opaque directory, which hides the directory's content in the lower layers.
    Opaque,
}

/// A streaming reader for the content of an entry. Unread content is skipped.
pub struct EntryContent<'a> {
    pub(crate) inner: &'a mut dyn BufRead,
}

impl Read for EntryContent<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.inner.read(buffer)
    }
}

impl BufRead for EntryContent<'_> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        self.inner.fill_buf()
    }

    fn consume(&mut self, amount: usize) {
        self.inner.consume(amount);
    }
}

/// Resource limits for reading one layer, which protect against decompression bombs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The maximum uncompressed size in bytes.
    pub max_bytes: u64,
    /// The maximum ratio of uncompressed to compressed size. It applies only above 4 GiB uncompressed.
    pub max_compression_ratio: u64,
    /// The maximum number of entries.
    pub max_entries: u64,
    /// The maximum length of a path in bytes.
    pub max_path_bytes: usize,
    /// The maximum number of components in a path.
    pub max_path_depth: usize,
}

/// The uncompressed size up to which any compression ratio is accepted.
const RATIO_EXEMPT_BYTES: u64 = 4 << 30;

impl Limits {
    pub(crate) fn max_uncompressed_bytes(&self, compressed_bytes: u64) -> u64 {
        self.max_bytes
            .min(compressed_bytes.saturating_mul(self.max_compression_ratio).max(RATIO_EXEMPT_BYTES))
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            max_bytes: 256 << 30,
            max_compression_ratio: 200,
            max_entries: 20_000_000,
            max_path_bytes: 4096,
            max_path_depth: 512,
        }
    }
}

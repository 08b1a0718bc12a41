//! Verifies the structure of a bolt database, and reads etcd's revision and key count.
//!
//! ```text
//! file     page 0 and 1: meta, of which the higher transaction ID is current; then B+tree pages
//! page     id u64 | flags u16 | count u16 | overflow u32 | elements
//! meta     magic u32 | version u32 | page size u32 | flags u32 | root page u64 | sequence u64 |
//!          free list u64 | pages u64 | transaction u64 | FNV-1a of the above u64
//! branch   position u32 | key length u32 | page u64
//! leaf     flags u32 | position u32 | key length u32 | value length u32
//! bucket   the value of a leaf with flag 1: root page u64 | sequence u64 | a page, if the root is 0
//! ```
//!
//! All numbers are little-endian, as bolt writes them on the platforms that etcd runs on. A position is
//! relative to the element that contains it. Each tree page is visited once and values are not read, so the
//! check takes a small fraction of the time of hashing the file.

use std::io;

mod origin;
mod page;

pub use origin::{Origin, read_origin};
use page::{Element, Page};

const BOLT_MAGIC: u32 = 0xED0C_DAED;
const BOLT_FORMAT_VERSION: u32 = 2;
/// The size of the meta fields, which their checksum follows.
const META_BYTES: usize = 56;

/// A summary of an intact database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DatabaseSummary {
    /// The page size in bytes.
    pub page_bytes: u64,
    /// The total number of pages.
    pub pages: u64,
    /// The number of pages in use: the meta pages and the tree pages.
    pub used_pages: u64,
    /// The revision of the last change in etcd's key space; `None` if there is no change.
    pub revision: Option<u64>,
    /// The number of keys in all buckets, as `etcdctl snapshot status` counts them.
    pub keys: u64,
}

/// The reason that a file is not an intact bolt database.
#[derive(Debug, thiserror::Error)]
pub enum CheckError {
    /// The file cannot be read.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// Neither meta page is valid.
    #[error("not a bolt database: {0}")]
    Meta(&'static str),
    /// The file's length does not match its meta page.
    #[error("{bytes} bytes, but its meta page says {pages} pages of {page_bytes} bytes")]
    Length {
        /// The actual size of the database in bytes.
        bytes: u64,
        /// The number of pages according to the meta page.
        pages: u64,
        /// The page size in bytes.
        page_bytes: u64,
    },
    /// A page is corrupt or inconsistent with the pages that refer to it.
    #[error("page {page}: {reason}")]
    Page {
        /// The page number.
        page: u64,
        /// A description of the defect.
        reason: &'static str,
    },
}

/// A source that supports positional reads.
pub trait ReadAt {
    /// Fills `buffer` with the bytes at `offset`.
    ///
    /// # Errors
    /// Fails if fewer bytes are available.
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;
}

impl ReadAt for std::fs::File {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        std::os::unix::fs::FileExt::read_exact_at(self, buffer, offset)
    }
}

impl ReadAt for [u8] {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let start = usize::try_from(offset).ok();
        let slice = start.and_then(|start| self.get(start..)?.get(..buffer.len()));
        buffer.copy_from_slice(slice.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }
}

/// Verifies the database in the first `bytes` of a file: the meta pages, the length, and every page of every
/// bucket.
///
/// # Errors
/// Returns the first defect found.
pub fn check<F: ReadAt + ?Sized>(file: &F, bytes: u64) -> Result<DatabaseSummary, CheckError> {
    let meta = read_meta(file)?;
    if meta.pages.checked_mul(meta.page_bytes) != Some(bytes) {
        return Err(CheckError::Length { bytes, pages: meta.pages, page_bytes: meta.page_bytes });
    }

    let mut walker = TreeWalker {
        file,
        meta,
        visited_pages: vec![0; bitmap_bytes(meta.pages)],
        used_pages: 2,
        key_count: 0,
        revision: None,
    };

    walker.walk_bucket(meta.root_page, Bucket::Root)?;
    Ok(DatabaseSummary {
        page_bytes: meta.page_bytes,
        pages: meta.pages,
        used_pages: walker.used_pages,
        revision: walker.revision,
        keys: walker.key_count,
    })
}

/// Returns whether a file starts with bolt's magic number. The file may still be corrupt.
pub fn has_magic<F: ReadAt + ?Sized>(file: &F) -> bool {
    let mut magic = [0; 4];
    file.read_exact_at(&mut magic, 16).is_ok() && u32::from_le_bytes(magic) == BOLT_MAGIC
}

/// Returns the size of a bitmap with one bit per page. `pages` was already checked against the file's length.
fn bitmap_bytes(pages: u64) -> usize {
    usize::try_from(pages / 8 + 1).unwrap_or(usize::MAX)
}

#[derive(Clone, Copy, Debug)]
struct Meta {
    page_bytes: u64,
    root_page: u64,
    pages: u64,
    transaction_id: u64,
}

/// Returns the valid meta page with the higher transaction ID. The offset of the second meta page depends on
/// the page size, so common sizes are tried if the first page is corrupt.
fn read_meta<F: ReadAt + ?Sized>(file: &F) -> Result<Meta, CheckError> {
    let read_at = |offset: u64| {
        let mut page = [0; 16 + META_BYTES + 8];
        file.read_exact_at(&mut page, offset).map_err(|_| "too short")?;
        parse_meta(&page[16..])
    };
    let first_meta = read_at(0);
    let page_sizes =
        first_meta.as_ref().map_or_else(|_| vec![4096, 8192, 16384, 65536], |meta| vec![meta.page_bytes]);
    let second_meta =
        page_sizes.into_iter().find_map(|size| read_at(size).ok().filter(|meta| meta.page_bytes == size));
    let valid_metas = first_meta.as_ref().ok().into_iter().copied().chain(second_meta);
    match (valid_metas.max_by_key(|meta| meta.transaction_id), first_meta) {
        (Some(meta), _) => Ok(meta),
        (None, first_meta) => Err(CheckError::Meta(first_meta.err().unwrap_or("no meta page"))),
    }
}

fn parse_meta(meta: &[u8]) -> Result<Meta, &'static str> {
    let read_u32 = |offset: usize| page::u32_at(meta, offset).unwrap_or_default();
    let read_u64 = |offset: usize| page::u64_at(meta, offset).unwrap_or_default();
    if read_u32(0) != BOLT_MAGIC {
        return Err("another magic number");
    }
    if read_u32(4) != BOLT_FORMAT_VERSION {
        return Err("another version of the format");
    }

    if read_u64(META_BYTES) != fnv1a(&meta[..META_BYTES]) {
        return Err("the checksum of the meta page is wrong");
    }

    let page_bytes = u64::from(read_u32(8));
    if !page_bytes.is_power_of_two() || !(512..=1 << 20).contains(&page_bytes) {
        return Err("no page size");
    }
    Ok(Meta { page_bytes, root_page: read_u64(16), pages: read_u64(40), transaction_id: read_u64(48) })
}

fn fnv1a(bytes: &[u8]) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, step)
}

/// The role of a bucket in etcd's database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bucket {
    /// The root bucket, which contains the others.
    Root,
    /// The `key` bucket, which has every revision of every key.
    Revisions,
    Other,
}

struct TreeWalker<'a, F: ?Sized> {
    file: &'a F,
    meta: Meta,
    /// A bitmap of the visited pages.
    visited_pages: Vec<u8>,
    used_pages: u64,
    key_count: u64,
    revision: Option<u64>,
}

impl<F: ReadAt + ?Sized> TreeWalker<'_, F> {
    fn walk_bucket(&mut self, root: u64, bucket: Bucket) -> Result<(), CheckError> {
        let mut stack = vec![(root, bucket)];
        while let Some((number, bucket)) = stack.pop() {
            let page = Page::read(self.file, number, self.meta.page_bytes, self.meta.pages)?;
            self.mark_visited(&page)?;
            if page.is_branch() {
                for index in 0..page.element_count {
                    let Element { child, .. } = page.element(self.file, index)?;
                    stack.push((child, bucket));
                }
                continue;
            }
            self.visit_leaf(&page, bucket, &mut stack)?;
        }

        Ok(())
    }

    fn visit_leaf(
        &mut self,
        page: &Page,
        bucket: Bucket,
        stack: &mut Vec<(u64, Bucket)>,
    ) -> Result<(), CheckError> {
        if bucket != Bucket::Root {
            self.key_count += u64::from(page.element_count);
        }

        for index in 0..page.element_count {
            let element = page.element(self.file, index)?;
            if element.is_bucket {
                let kind = match bucket {
                    Bucket::Root if page.key(self.file, &element)? == b"key" => Bucket::Revisions,
                    _ => Bucket::Other,
                };
                let (root, inline_keys) = page.bucket(self.file, &element)?;
                match root {
                    // An inline bucket is a small leaf without pages of its own.
                    0 => self.key_count += u64::from(inline_keys),
                    root => stack.push((root, kind)),
                }
            } else if bucket == Bucket::Revisions && index + 1 == page.element_count {
                // etcd's keys are revisions: an 8-byte main revision, an underscore and an 8-byte sub
                // revision.
                let revision_key = page.key(self.file, &element)?;
                let main_revision =
                    revision_key.first_chunk().map(|main_revision| u64::from_be_bytes(*main_revision));
                self.revision = self.revision.max(main_revision);
            }
        }

        Ok(())
    }

    fn mark_visited(&mut self, page: &Page) -> Result<(), CheckError> {
        for number in page.number..=page.number + page.overflow_pages {
            // `Page::read` has checked that the number is in range.
            let Some(byte) =
                usize::try_from(number / 8).ok().and_then(|index| self.visited_pages.get_mut(index))
            else {
                continue;
            };
            let bit = 1 << (number % 8);
            if *byte & bit != 0 {
                return Err(CheckError::Page { page: number, reason: "it is referenced twice" });
            }
            *byte |= bit;
            self.used_pages += 1;
        }

        Ok(())
    }
}

#[cfg(test)]
mod tests;

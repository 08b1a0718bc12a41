//! Parses the branch and leaf pages of a bolt B+tree.

use super::{CheckError, ReadAt};

const PAGE_HEADER_BYTES: u64 = 16;
const ELEMENT_BYTES: u64 = 16;
const BRANCH_PAGE_FLAG: u16 = 0x01;
const LEAF_PAGE_FLAG: u16 = 0x02;
const BUCKET_LEAF_FLAG: u32 = 0x01;
/// The longest key that bolt allows.
const MAX_KEY_BYTES: u32 = 32 << 10;

/// A page together with its overflow pages.
pub(super) struct Page {
    pub(super) number: u64,
    pub(super) element_count: u16,
    pub(super) overflow_pages: u64,
    flags: u16,
    /// The contents of the first page. Overflow pages are read on demand.
    bytes: Vec<u8>,
    offset: u64,
    length: u64,
}

/// An element of a branch or leaf page.
pub(super) struct Element {
    /// The child page, for a branch element.
    pub(super) child: u64,
    /// Whether the value is a bucket, for a leaf element.
    pub(super) is_bucket: bool,
    key_offset: u64,
    key_bytes: u32,
    value_bytes: u32,
}

impl Page {
    /// Reads a page and checks that it is a branch or leaf with enough space for its elements.
    pub(super) fn read<F: ReadAt + ?Sized>(
        file: &F,
        number: u64,
        page_bytes: u64,
        pages: u64,
    ) -> Result<Self, CheckError> {
        let corrupt_page_error = |reason| CheckError::Page { page: number, reason };
        if !(2..pages).contains(&number) {
            return Err(corrupt_page_error("outside the database"));
        }

        let offset = number * page_bytes;
        let mut bytes = vec![0; usize::try_from(page_bytes).unwrap_or_default()];
        file.read_exact_at(&mut bytes, offset)?;

        let id = u64_at(&bytes, 0).unwrap_or_default();
        let flags = u16_at(&bytes, 8).unwrap_or_default();
        let count = u16_at(&bytes, 10).unwrap_or_default();
        let overflow = u64::from(u32_at(&bytes, 12).unwrap_or_default());
        if id != number {
            return Err(corrupt_page_error("it has the number of another page"));
        }
        if flags != BRANCH_PAGE_FLAG && flags != LEAF_PAGE_FLAG {
            return Err(corrupt_page_error("neither branch nor leaf"));
        }

        if number + overflow >= pages {
            return Err(corrupt_page_error("continues past the end of the database"));
        }

        let length = (overflow + 1) * page_bytes;
        if PAGE_HEADER_BYTES + u64::from(count) * ELEMENT_BYTES > length {
            return Err(corrupt_page_error("has more elements than space"));
        }
        Ok(Self { number, element_count: count, overflow_pages: overflow, flags, bytes, offset, length })
    }

    pub(super) fn is_branch(&self) -> bool {
        self.flags == BRANCH_PAGE_FLAG
    }

    pub(super) fn element<F: ReadAt + ?Sized>(&self, file: &F, index: u16) -> Result<Element, CheckError> {
        let start = PAGE_HEADER_BYTES + u64::from(index) * ELEMENT_BYTES;
        let element_bytes = self.read_range(file, start, 16)?;
        let read_u32 = |offset: usize| u32_at(&element_bytes, offset).unwrap_or_default();
        let element = if self.is_branch() {
            let child = u64_at(&element_bytes, 8).unwrap_or_default();
            Element {
                child,
                is_bucket: false,
                key_offset: start + u64::from(read_u32(0)),
                key_bytes: read_u32(4),
                value_bytes: 0,
            }
        } else {
            Element {
                child: 0,
                is_bucket: read_u32(0) & BUCKET_LEAF_FLAG != 0,
                key_offset: start + u64::from(read_u32(4)),
                key_bytes: read_u32(8),
                value_bytes: read_u32(12),
            }
        };
        if element.key_offset + u64::from(element.key_bytes) + u64::from(element.value_bytes) > self.length {
            return Err(self.corruption("an element extends past its end"));
        }

        Ok(element)
    }

    pub(super) fn key<F: ReadAt + ?Sized>(&self, file: &F, element: &Element) -> Result<Vec<u8>, CheckError> {
        if element.key_bytes > MAX_KEY_BYTES {
            return Err(self.corruption("a key longer than bolt allows"));
        }
        self.read_range(file, element.key_offset, element.key_bytes)
    }

    /// Returns a bucket's root page and, for an inline bucket (root 0), the number of its keys.
    pub(super) fn bucket<F: ReadAt + ?Sized>(
        &self,
        file: &F,
        element: &Element,
    ) -> Result<(u64, u16), CheckError> {
        let truncated_bucket_error = || self.corruption("a bucket without a header");
        // The value starts with 16 bytes: the root page and the sequence. In an inline bucket, a page header of 16
        // bytes follows, which has the number of elements at its offset 10.
        let bucket_header = self.read_range(
            file,
            element.key_offset + u64::from(element.key_bytes),
            element.value_bytes.min(32),
        )?;
        let root = u64_at(&bucket_header, 0)
            .filter(|_| bucket_header.len() >= 16)
            .ok_or_else(truncated_bucket_error)?;
        let inline_keys =
            if root == 0 { u16_at(&bucket_header, 26).ok_or_else(truncated_bucket_error)? } else { 0 };
        Ok((root, inline_keys))
    }

    /// Returns the leaf that is stored in the value of an inline bucket.
    pub(super) fn inline_leaf<F: ReadAt + ?Sized>(
        &self,
        file: &F,
        element: &Element,
    ) -> Result<Self, CheckError> {
        // The leaf follows the bucket's root page and sequence.
        let start = element.key_offset + u64::from(element.key_bytes) + 16;
        let length = u64::from(element.value_bytes).saturating_sub(16);
        let (_, count) = self.bucket(file, element)?;
        if PAGE_HEADER_BYTES + u64::from(count) * ELEMENT_BYTES > length {
            return Err(self.corruption("an inline bucket has more elements than space"));
        }

        let offset = self.offset + start;
        Ok(Self {
            number: self.number,
            element_count: count,
            overflow_pages: 0,
            flags: LEAF_PAGE_FLAG,
            bytes: Vec::new(),
            offset,
            length,
        })
    }

    /// Reads a range that lies within the page, from the cached first page if possible and otherwise from the
    /// file.
    fn read_range<F: ReadAt + ?Sized>(
        &self,
        file: &F,
        offset: u64,
        length: u32,
    ) -> Result<Vec<u8>, CheckError> {
        let start = usize::try_from(offset).unwrap_or(usize::MAX);
        let length = length as usize;
        if let Some(cached) = self.bytes.get(start..).and_then(|rest| rest.get(..length)) {
            return Ok(cached.to_vec());
        }
        let mut buffer = vec![0; length];
        file.read_exact_at(&mut buffer, self.offset + offset)?;
        Ok(buffer)
    }

    fn corruption(&self, reason: &'static str) -> CheckError {
        CheckError::Page { page: self.number, reason }
    }
}

pub(super) fn u16_at(bytes: &[u8], offset: usize) -> Option<u16> {
    bytes.get(offset..)?.first_chunk().map(|chunk| u16::from_le_bytes(*chunk))
}

pub(super) fn u32_at(bytes: &[u8], offset: usize) -> Option<u32> {
    bytes.get(offset..)?.first_chunk().map(|chunk| u32::from_le_bytes(*chunk))
}

pub(super) fn u64_at(bytes: &[u8], offset: usize) -> Option<u64> {
    bytes.get(offset..)?.first_chunk().map(|chunk| u64::from_le_bytes(*chunk))
}

//! Parser for RPM headers, which hold a package's metadata as tagged values.
//!
//! ```text
//! u32 entry count, u32 data length
//! each entry: u32 tag, u32 type, u32 offset into the data, u32 count
//! data: big-endian integers, NUL-terminated strings
//! ```

use crate::bytes::{ByteOrder, slice_at, u32_at, usize_at};

/// The tag numbers that this crate reads, from RPM's `rpmtag.h`.
pub(super) mod tag {
    pub(in crate::rpm) const NAME: u32 = 1000;
    pub(in crate::rpm) const VERSION: u32 = 1001;
    pub(in crate::rpm) const RELEASE: u32 = 1002;
    pub(in crate::rpm) const EPOCH: u32 = 1003;
    pub(in crate::rpm) const ARCH: u32 = 1022;
    pub(in crate::rpm) const SOURCE_RPM: u32 = 1044;
    pub(in crate::rpm) const DIR_INDEXES: u32 = 1116;
    pub(in crate::rpm) const BASE_NAMES: u32 = 1117;
    pub(in crate::rpm) const DIR_NAMES: u32 = 1118;
    pub(in crate::rpm) const MODULARITY_LABEL: u32 = 5096;
}

const TYPE_INT16: u32 = 3;
const TYPE_INT32: u32 = 4;
const TYPE_STRING: u32 = 6;
const TYPE_STRING_ARRAY: u32 = 8;
const TYPE_I18N_STRING: u32 = 9;

/// An RPM header whose values are decoded on demand.
pub(super) struct Header<'a> {
    entries: &'a [u8],
    data_store: &'a [u8],
}

impl<'a> Header<'a> {
    /// Splits a blob into its entries and its data; `None` if it is truncated.
    pub(super) fn parse(blob: &'a [u8]) -> Option<Self> {
        let index_bytes = usize_at(blob, 0, ByteOrder::Big)?.checked_mul(16)?;
        let data_len = usize_at(blob, 4, ByteOrder::Big)?;
        Some(Self {
            entries: slice_at(blob, 8, index_bytes)?,
            data_store: slice_at(blob, index_bytes.checked_add(8)?, data_len)?,
        })
    }

    /// Returns the data from a tag's first value on, and the number of values. Returns `None` if the tag is
    /// missing or has another type.
    fn find_tag(&self, tag: u32, types: &[u32]) -> Option<(&'a [u8], usize)> {
        let entry = self
            .entries
            .as_chunks::<16>()
            .0
            .iter()
            .find(|entry| u32_at(*entry, 0, ByteOrder::Big) == Some(tag))?;
        if !types.contains(&u32_at(entry, 4, ByteOrder::Big)?) {
            return None;
        }

        Some((
            self.data_store.get(usize_at(entry, 8, ByteOrder::Big)?..)?,
            usize_at(entry, 12, ByteOrder::Big)?,
        ))
    }

    /// Returns all strings of a tag.
    pub(super) fn strings(&self, tag: u32) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        let (tag_data, count) =
            self.find_tag(tag, &[TYPE_STRING, TYPE_STRING_ARRAY, TYPE_I18N_STRING]).unwrap_or_default();
        tag_data.split(|&byte| byte == 0).take(count)
    }

    /// Returns the first string of a tag; `None` if it is missing or empty.
    pub(super) fn string(&self, tag: u32) -> Option<&'a [u8]> {
        self.strings(tag).next().filter(|text| !text.is_empty())
    }

    /// Returns all integers of a tag.
    pub(super) fn numbers(&self, tag: u32) -> impl Iterator<Item = u32> + use<'a> {
        let (tag_data, count) = self.find_tag(tag, &[TYPE_INT32]).unwrap_or_default();
        tag_data.as_chunks().0.iter().take(count).map(|number| u32::from_be_bytes(*number))
    }

    /// Returns all 16-bit integers of a tag.
    pub(super) fn short_numbers(&self, tag: u32) -> impl Iterator<Item = u16> + use<'a> {
        let (tag_data, count) = self.find_tag(tag, &[TYPE_INT16]).unwrap_or_default();
        tag_data.as_chunks().0.iter().take(count).map(|number| u16::from_be_bytes(*number))
    }

    /// Returns the first integer of a tag.
    pub(super) fn number(&self, tag: u32) -> Option<u32> {
        self.numbers(tag).next()
    }
}

//! Reader for the Berkeley DB hash database in which RPM stores its headers.
//!
//! The reader visits every hash page, so it does not need the mapping of buckets to pages.
//!
//! ```text
//! page 0: u32 magic at 12, u32 page size at 20, u32 last page at 32
//! others: u32 next page at 16, u16 entries at 20, u16 bytes used at 22, u8 type at 25,
//!         from 26 a u16 offset for each entry: key, value, key, value, …
//! entry:  type 1 and the data; or type 3, three unused bytes, u32 first overflow page, u32 length
//! ```

use crate::bytes::{ByteOrder, slice_at, u16_at, u32_at, usize_at};

const BDB_HASH_MAGIC: u32 = 0x0006_1561;
const HASH_PAGE_TYPES: [u8; 2] = [2, 13];
const OVERFLOW_PAGE_TYPE: u8 = 7;
const PAGE_HEADER_BYTES: usize = 26;

/// Detects the byte order from the magic number; `None` if this is not a Berkeley DB hash database.
fn detect_byte_order(database: &[u8]) -> Option<ByteOrder> {
    [ByteOrder::Little, ByteOrder::Big]
        .into_iter()
        .find(|&order| u32_at(database, 12, order) == Some(BDB_HASH_MAGIC))
}

/// Whether the data starts like a Berkeley DB hash database.
pub(super) fn has_magic(database: &[u8]) -> bool {
    detect_byte_order(database).is_some()
}

struct HashDatabase<'a> {
    database: &'a [u8],
    order: ByteOrder,
    page_bytes: usize,
}

/// Calls `visit` with each RPM header. Returns `None` if the database is corrupt or `visit` fails.
pub(super) fn for_each_blob(database: &[u8], visit: &mut impl FnMut(&[u8]) -> Option<()>) -> Option<()> {
    let order = detect_byte_order(database)?;
    let hash_database = HashDatabase {
        database,
        order,
        page_bytes: usize_at(database, 20, order).filter(|&bytes| bytes >= 512)?,
    };

    let last_page = usize_at(database, 32, order)?;
    let mut blob = Vec::new();
    for number in 1..=last_page {
        let page = hash_database.page(number)?;
        if !HASH_PAGE_TYPES.contains(&page[25]) {
            continue;
        }

        for pair in 0..u16_at(page, 20, order)? / 2 {
            let key = hash_database.entry(page, pair * 2)?;
            let value = hash_database.entry(page, pair * 2 + 1)?;
            // Key 0 holds the next package number, not a header.
            if key != [1, 0, 0, 0, 0] {
                hash_database.read_value(value, &mut blob)?;
                visit(&blob)?;
            }
        }
    }

    Some(())
}

impl<'a> HashDatabase<'a> {
    fn page(&self, number: usize) -> Option<&'a [u8]> {
        slice_at(self.database, number.checked_mul(self.page_bytes)?, self.page_bytes)
    }

    /// Returns an entry of a page. Entries grow down from the end of the page, so each ends where the
    /// previous one starts.
    fn entry(&self, page: &'a [u8], index: usize) -> Option<&'a [u8]> {
        let start = u16_at(page, PAGE_HEADER_BYTES + 2 * index, self.order)?;
        let end = if index == 0 {
            page.len()
        } else {
            u16_at(page, PAGE_HEADER_BYTES + 2 * (index - 1), self.order)?
        };
        page.get(start..end).filter(|entry| !entry.is_empty())
    }

    fn read_value(&self, entry: &[u8], blob: &mut Vec<u8>) -> Option<()> {
        blob.clear();
        if entry[0] == 1 {
            blob.extend_from_slice(&entry[1..]);
            return Some(());
        }

        let mut page_number = usize_at(entry, 4, self.order)?;
        let length = usize_at(entry, 8, self.order)?;
        if entry[0] != 3 || length > self.database.len() {
            return None;
        }

        while blob.len() < length {
            let page = self.page(page_number)?;
            let page_data = slice_at(page, PAGE_HEADER_BYTES, u16_at(page, 22, self.order)?)?;
            if page[25] != OVERFLOW_PAGE_TYPE || page_data.is_empty() {
                return None;
            }
            blob.extend_from_slice(page_data);
            page_number = usize_at(page, 16, self.order)?;
        }

        if blob.len() == length { Some(()) } else { None }
    }
}

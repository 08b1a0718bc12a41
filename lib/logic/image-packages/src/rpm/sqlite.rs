//! A minimal reader of the [`SQLite` file format](https://sqlite.org/fileformat2.html): it reads the blobs of
//! one table, including changes in the write-ahead log (WAL).

use std::collections::HashMap;

use crate::bytes::{ByteOrder, slice_at, u16_at, u32_at, usize_at};

const SQLITE_MAGIC: &[u8] = b"SQLite format 3\0";
const WAL_MAGIC: u32 = 0x377f_0682;
const INTERIOR_PAGE: u8 = 5;
const LEAF_PAGE: u8 = 13;

/// Whether the data is an `SQLite` database, possibly one whose pages are all still in the WAL.
pub(super) fn has_magic(database: &[u8], wal: &[u8]) -> bool {
    database.starts_with(SQLITE_MAGIC) || database.is_empty() && wal_byte_order(wal).is_some()
}

/// Calls `visit` with the second column of each row of a table. Returns `None` if the database is corrupt or
/// `visit` fails.
pub(super) fn for_each_blob(
    database: &[u8],
    wal: &[u8],
    table: &str,
    visit: &mut impl FnMut(&[u8]) -> Option<()>,
) -> Option<()> {
    let pages = Pages::new(database, wal)?;
    let mut root_page = None;

    // Page 1 is the schema table, with the columns type, name, tbl_name, rootpage, sql.
    pages.for_each_row(1, &mut |row| {
        let columns = split_columns(row)?;
        if columns.starts_with(&[b"table", table.as_bytes()]) {
            root_page = columns
                .get(3)?
                .iter()
                .try_fold(0_usize, |page, &byte| page.checked_mul(256)?.checked_add(byte.into()));
        }
        Some(())
    })?;
    pages.for_each_row(root_page?, &mut |row| visit(split_columns(row)?.get(1)?))
}

struct Pages<'a> {
    database: &'a [u8],
    /// The pages in the WAL, which supersede those in the database file.
    wal_overrides: HashMap<usize, &'a [u8]>,
    page_bytes: usize,
    usable_bytes: usize,
}

impl<'a> Pages<'a> {
    fn new(database: &'a [u8], wal: &'a [u8]) -> Option<Self> {
        let wal_overrides = committed_pages(wal).unwrap_or_default();
        let first_page = wal_overrides.get(&1).copied().unwrap_or(database);
        // The database header has the page size at offset 16, and the bytes reserved in each page at offset 20.
        // The format requires 480 usable bytes.
        let page_bytes = match u16_at(first_page, 16, ByteOrder::Big)? {
            1 => 65536,
            page_bytes => page_bytes,
        };
        let usable_bytes = page_bytes
            .checked_sub(usize::from(*first_page.get(20)?))
            .filter(|&usable_bytes| usable_bytes >= 480)?;
        Some(Self { database, wal_overrides, page_bytes, usable_bytes })
    }

    fn get(&self, number: usize) -> Option<&'a [u8]> {
        let wal_page = self.wal_overrides.get(&number).copied();
        wal_page.or_else(|| {
            slice_at(self.database, number.checked_sub(1)?.checked_mul(self.page_bytes)?, self.page_bytes)
        })
    }

    /// Calls `visit` with each row of the table whose B-tree starts at page `root`.
    fn for_each_row(&self, root: usize, visit: &mut impl FnMut(&[u8]) -> Option<()>) -> Option<()> {
        let mut pending_pages = vec![root];
        // A B-tree has each page once, so visiting more pages than exist means a cycle.
        let mut page_budget = self.database.len() / self.page_bytes + self.wal_overrides.len();

        // Rows cannot overlap, so their total size is bounded too.
        let mut byte_budget = self.database.len() + self.wal_overrides.len() * self.page_bytes;
        let mut row = Vec::new();
        while let Some(number) = pending_pages.pop() {
            page_budget = page_budget.checked_sub(1)?;
            let page = self.get(number)?;
            // Page 1 starts with the database header. A page header has the type at offset 0, the number of cells
            // at 3 and, in an interior page, the rightmost child at 8.
            let header_offset = if number == 1 { 100 } else { 0 };
            let cell_count = u16_at(page, header_offset + 3, ByteOrder::Big)?;
            let page_type = *page.get(header_offset)?;
            let cell_pointers_offset = header_offset + if page_type == INTERIOR_PAGE { 12 } else { 8 };
            if page_type == INTERIOR_PAGE {
                pending_pages.push(usize_at(page, header_offset + 8, ByteOrder::Big)?);
            }

            // Push child pages in reverse, so that rows are visited in order.
            for cell in (0..cell_count)
                .map(|cell| if page_type == INTERIOR_PAGE { cell_count - 1 - cell } else { cell })
            {
                let cell = page.get(u16_at(page, cell_pointers_offset + 2 * cell, ByteOrder::Big)?..)?;
                match page_type {
                    INTERIOR_PAGE => pending_pages.push(usize_at(cell, 0, ByteOrder::Big)?),
                    LEAF_PAGE => {
                        self.read_payload(cell, &mut row)?;
                        byte_budget = byte_budget.checked_sub(row.len())?;
                        visit(&row)?;
                    }
                    _ => return None,
                }
            }
        }

        Some(())
    }

    /// Reads a cell's payload into `row`, following the chain of overflow pages.
    fn read_payload(&self, cell: &[u8], row: &mut Vec<u8>) -> Option<()> {
        let (payload_len, cell) = read_varint(cell)?;
        let (_row_number, cell) = read_varint(cell)?;
        if payload_len > self.database.len() + self.wal_overrides.len() * self.page_bytes {
            return None;
        }

        // The format's formulas for the part of a payload that is stored in the cell itself (section "B-tree Pages").
        let max_local = self.usable_bytes - 35;
        let min_local = (self.usable_bytes - 12) * 32 / 255 - 23;
        let local_len = if payload_len <= max_local {
            payload_len
        } else {
            let candidate = min_local + (payload_len - min_local) % (self.usable_bytes - 4);
            if candidate <= max_local { candidate } else { min_local }
        };

        row.clear();
        row.extend_from_slice(cell.get(..local_len)?);
        let mut next_overflow_page =
            if local_len < payload_len { usize_at(cell, local_len, ByteOrder::Big)? } else { 0 };
        while row.len() < payload_len {
            let page = self.get(next_overflow_page)?;
            let chunk_len = (payload_len - row.len()).min(self.usable_bytes - 4);
            row.extend_from_slice(slice_at(page, 4, chunk_len)?);
            next_overflow_page = usize_at(page, 0, ByteOrder::Big)?;
        }

        Some(())
    }
}

/// Decodes an `SQLite` varint (seven bits per byte, at most nine bytes), and returns it with the remaining
/// input.
fn read_varint(bytes: &[u8]) -> Option<(usize, &[u8])> {
    let mut varint = 0_u64;
    for (index, &byte) in bytes.iter().take(9).enumerate() {
        if index == 8 {
            return Some((usize::try_from(varint << 8 | u64::from(byte)).ok()?, &bytes[9..]));
        }
        varint = varint << 7 | u64::from(byte & 0x7f);
        if byte < 0x80 {
            return Some((usize::try_from(varint).ok()?, &bytes[index + 1..]));
        }
    }

    None
}

/// Splits a row into the bytes of its columns. Its header has a serial type for each, which determines the length
/// (section "Record Format").
fn split_columns(row: &[u8]) -> Option<Vec<&[u8]>> {
    let (header_len, serial_types) = read_varint(row)?;
    let mut serial_types = serial_types.get(..header_len.checked_sub(row.len() - serial_types.len())?)?;
    let mut column_data = row.get(header_len..)?;
    let mut columns = Vec::new();
    while !serial_types.is_empty() {
        let (serial_type, rest) = read_varint(serial_types)?;
        serial_types = rest;
        let length = match serial_type {
            0 | 8 | 9 => 0,
            1..=4 => serial_type,
            5 => 6,
            6 | 7 => 8,
            10 | 11 => return None,
            _ => (serial_type - 12) / 2,
        };
        let (value, rest) = column_data.split_at_checked(length)?;
        columns.push(value);
        column_data = rest;
    }

    Some(columns)
}

/// Returns the byte order of a WAL's checksums; `None` if the data is not a WAL.
fn wal_byte_order(wal: &[u8]) -> Option<ByteOrder> {
    match u32_at(wal, 0, ByteOrder::Big)?.checked_sub(WAL_MAGIC)? {
        0 => Some(ByteOrder::Little),
        1 => Some(ByteOrder::Big),
        _ => None,
    }
}

/// Returns the pages in a WAL, up to its last committed transaction. Frames left from an earlier WAL have a
/// different salt, and torn frames have a wrong checksum.
fn committed_pages(wal: &[u8]) -> Option<HashMap<usize, &[u8]>> {
    let order = wal_byte_order(wal)?;
    let page_bytes = usize_at(wal, 8, ByteOrder::Big)?.max(512);
    let mut running_checksum = checksum((0, 0), slice_at(wal, 0, 24)?, order);
    let mut uncommitted_pages = HashMap::new();
    let mut committed_frames = HashMap::new();
    // The WAL's header has 32 bytes, with the salt at 16..24. A frame is a page after a header of 24 bytes: the page
    // number (0..4), the database size (4..8), the salt (8..16) and the checksum (16..24).
    for frame in wal.get(32..)?.chunks_exact(24 + page_bytes) {
        running_checksum = checksum(checksum(running_checksum, &frame[..8], order), &frame[24..], order);
        let stored_checksum = (u32_at(frame, 16, ByteOrder::Big)?, u32_at(frame, 20, ByteOrder::Big)?);
        if frame[8..16] != wal[16..24] || running_checksum != stored_checksum {
            break;
        }
        uncommitted_pages.insert(usize_at(frame, 0, ByteOrder::Big)?, &frame[24..]);
        // Only a commit frame has a nonzero database size.
        if frame[4..8] != [0; 4] {
            committed_frames.extend(uncommitted_pages.drain());
        }
    }

    Some(committed_frames)
}

fn checksum(mut sum: (u32, u32), bytes: &[u8], order: ByteOrder) -> (u32, u32) {
    for pair in bytes.as_chunks::<8>().0 {
        let word = |offset| u32_at(pair, offset, order).unwrap_or_default();
        sum.0 = sum.0.wrapping_add(word(0)).wrapping_add(sum.1);
        sum.1 = sum.1.wrapping_add(word(4)).wrapping_add(sum.0);
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stops_at_overlapping_rows() {
        let mut page = vec![0; 512];
        page[..16].copy_from_slice(SQLITE_MAGIC);
        (page[16], page[100], page[104]) = (2, LEAF_PAGE, 10);
        for cell in 0..10 {
            // Every cell points to offset 200, which holds a 100-byte payload with row ID 0.
            page[108 + 2 * cell + 1] = 200;
        }

        page[200] = 100;
        let mut rows = 0;
        let outcome = Pages::new(&page, &[]).unwrap().for_each_row(1, &mut |_| {
            rows += 1;
            Some(())
        });
        assert_eq!((outcome, rows), (None, 5));
    }
}

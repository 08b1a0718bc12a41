//! Reader for RPM's ndb format, as defined by its `rpmpkg.c`. All integers are little-endian.
//!
//! ```text
//! header, 32 bytes: "RpmP", u32 version 0, u32 generation, u32 pages of slots, …
//! slots, 16 bytes each: "Slot", u32 package, u32 block, u32 blocks; block 0 marks a free slot
//! blob, at block * 16: "BlbS", u32 package, u32 time, u32 bytes, the header, …
//! ```

use crate::bytes::{ByteOrder, slice_at, usize_at};

const PAGE_BYTES: usize = 4096;
const SLOT_BYTES: usize = 16;
const BLOCK_BYTES: usize = 16;

/// Whether the data starts like an ndb database.
pub(super) fn has_magic(database: &[u8]) -> bool {
    database.starts_with(b"RpmP\0\0\0\0")
}

/// Calls `visit` with each RPM header. Returns `None` if the database is corrupt or `visit` fails.
pub(super) fn for_each_blob(database: &[u8], visit: &mut impl FnMut(&[u8]) -> Option<()>) -> Option<()> {
    let read_number = |bytes: &[u8], offset| usize_at(bytes, offset, ByteOrder::Little);
    let slot_page_count = read_number(database, 12)?;

    // The file header occupies the first two slots.
    let slots = slice_at(database, 0, slot_page_count.checked_mul(PAGE_BYTES)?)?
        .as_chunks::<SLOT_BYTES>()
        .0
        .iter()
        .skip(2);
    for slot in slots {
        if !slot.starts_with(b"Slot") {
            return None;
        }
        let offset = read_number(slot, 8)?.checked_mul(BLOCK_BYTES)?;
        if offset == 0 {
            continue;
        }
        let blob_header = slice_at(database, offset, 16)?;
        if !blob_header.starts_with(b"BlbS") || blob_header[4..8] != slot[4..8] {
            return None;
        }
        visit(slice_at(database, offset + 16, read_number(blob_header, 12)?)?)?;
    }

    Some(())
}

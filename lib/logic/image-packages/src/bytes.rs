//! Bounds-checked reads of integers from byte slices.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ByteOrder {
    Little,
    Big,
}

/// Returns `length` bytes from `offset`; `None` if that is out of bounds.
pub(crate) fn slice_at(bytes: &[u8], offset: usize, length: usize) -> Option<&[u8]> {
    bytes.get(offset..offset.checked_add(length)?)
}

/// Reads a `u16` as a `usize`.
pub(crate) fn u16_at(bytes: &[u8], offset: usize, order: ByteOrder) -> Option<usize> {
    let bytes: [u8; 2] = slice_at(bytes, offset, 2)?.try_into().ok()?;
    Some(usize::from(if order == ByteOrder::Big {
        u16::from_be_bytes(bytes)
    } else {
        u16::from_le_bytes(bytes)
    }))
}

/// Reads a `u32`.
pub(crate) fn u32_at(bytes: &[u8], offset: usize, order: ByteOrder) -> Option<u32> {
    let bytes: [u8; 4] = slice_at(bytes, offset, 4)?.try_into().ok()?;
    Some(if order == ByteOrder::Big { u32::from_be_bytes(bytes) } else { u32::from_le_bytes(bytes) })
}

/// Reads a `u32` as a `usize`, for use as a length or offset.
pub(crate) fn usize_at(bytes: &[u8], offset: usize, order: ByteOrder) -> Option<usize> {
    usize::try_from(u32_at(bytes, offset, order)?).ok()
}

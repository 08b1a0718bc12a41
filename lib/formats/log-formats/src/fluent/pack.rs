//! Encodes `MessagePack` values.

/// Writes the header of a sized value: the one-byte `fix_marker` if given, or else `marker32` and a 32-bit
/// size.
fn write_sized_header(fix_marker: Option<u8>, marker32: u8, size: usize, out: &mut Vec<u8>) {
    if let Some(marker) = fix_marker {
        out.push(marker);
    } else {
        out.push(marker32);
        // The size limits keep values far below 4 GiB, so this never saturates.
        out.extend_from_slice(&u32::try_from(size).unwrap_or(u32::MAX).to_be_bytes());
    }
}

fn fix_marker(base: u8, max_size: u8, size: usize) -> Option<u8> {
    u8::try_from(size).ok().filter(|size| *size <= max_size).map(|size| base | size)
}

pub(crate) fn array_header(count: usize, out: &mut Vec<u8>) {
    write_sized_header(fix_marker(0x90, 15, count), 0xdd, count, out);
}

pub(crate) fn map_header(count: usize, out: &mut Vec<u8>) {
    write_sized_header(fix_marker(0x80, 15, count), 0xdf, count, out);
}

pub(crate) fn string(text: &str, out: &mut Vec<u8>) {
    write_sized_header(fix_marker(0xa0, 31, text.len()), 0xdb, text.len(), out);
    out.extend_from_slice(text.as_bytes());
}

/// Writes the header of a binary value. The caller appends the bytes.
pub(crate) fn binary_header(length: usize, out: &mut Vec<u8>) {
    write_sized_header(None, 0xc6, length, out);
}

pub(crate) fn signed(number: i64, out: &mut Vec<u8>) {
    if let Ok(small @ -32..) = i8::try_from(number) {
        out.push(small.cast_unsigned());
    } else {
        out.push(0xd3);
        out.extend_from_slice(&number.to_be_bytes());
    }
}

pub(crate) fn unsigned(number: u64, out: &mut Vec<u8>) {
    out.push(0xcf);
    out.extend_from_slice(&number.to_be_bytes());
}

pub(crate) fn float(number: f64, out: &mut Vec<u8>) {
    out.push(0xcb);
    out.extend_from_slice(&number.to_be_bytes());
}

pub(crate) fn bool(value: bool, out: &mut Vec<u8>) {
    out.push(0xc2 | u8::from(value));
}

pub(crate) fn nil(out: &mut Vec<u8>) {
    out.push(0xc0);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fluent::unpack::{Decoder, Item};

    #[test]
    fn integers_and_strings_of_every_size_round_trip() {
        for number in [0, 127, 128, -1, -32, -33, i64::MIN, i64::MAX] {
            let mut out = Vec::new();
            signed(number, &mut out);
            assert_eq!(Decoder::new(&out).read_item(), Ok(Item::Signed(number)));
        }
        for length in [0, 31, 32, 70_000] {
            let mut out = Vec::new();
            let text = "a".repeat(length);
            string(&text, &mut out);
            assert_eq!(Decoder::new(&out).read_item(), Ok(Item::Text(text.as_bytes())));
        }
    }
}

//! Encodes and decodes the header of an entry in a tar file (pax(1), "ustar Interchange Format").
//!
//! [`encode`] writes POSIX ustar, with GNU's base 256 for sizes from 8 GiB. The functions that decode follow Go's
//! archive/tar, which container runtimes use.

use std::ops::Range;

/// The size of a header. Content is padded to a multiple of it.
pub const BLOCK_BYTES: usize = 512;
/// The field with the permission bits.
pub const MODE: Range<usize> = 100..108;
/// The field with the user ID.
pub const UID: Range<usize> = 108..116;
/// The field with the group ID.
pub const GID: Range<usize> = 116..124;
/// The field with the size of the content.
pub const SIZE: Range<usize> = 124..136;
/// The byte with the type: `0` a file, `1` a hard link, `2` a symbolic link, `5` a directory, …
pub const TYPE_FLAG: usize = 156;
const NAME: Range<usize> = 0..100;
const MTIME: Range<usize> = 136..148;
const CHECKSUM: Range<usize> = 148..156;
const MAGIC_AND_VERSION: Range<usize> = 257..265;
const PREFIX: Range<usize> = 345..500;
/// The shorter prefix of the program star, which stores timestamps after it.
const STAR_PREFIX: Range<usize> = 345..476;
const BASE_256_FLAG: u8 = 0x80;

/// A header.
pub type Block = [u8; BLOCK_BYTES];

/// Builds the header of root's file, or directory if `path` ends with a slash. Returns `None` if the path is too
/// long.
pub fn encode(path: &str, mode: u32, size: u64, modified_at_secs: u64) -> Option<Block> {
    let splits = path.rmatch_indices('/').map(|(slash, _)| (&path[..slash], &path[slash + 1..]));
    let (prefix, name) = std::iter::once(("", path))
        .chain(splits)
        .find(|(prefix, name)| prefix.len() <= PREFIX.len() && name.len() <= NAME.len())?;
    let mut block = [0; BLOCK_BYTES];
    block[..name.len()].copy_from_slice(name.as_bytes());
    block[PREFIX][..prefix.len()].copy_from_slice(prefix.as_bytes());
    for (field, number) in [(MODE, mode.into()), (UID, 0), (GID, 0), (SIZE, size), (MTIME, modified_at_secs)]
    {
        encode_number(&mut block[field], number);
    }

    block[TYPE_FLAG] = if path.ends_with('/') { b'5' } else { b'0' };
    block[MAGIC_AND_VERSION].copy_from_slice(b"ustar\x0000");
    let checksum = format!("{:06o}\0 ", checksum(&block, i64::from));
    block[CHECKSUM].copy_from_slice(checksum.as_bytes());
    Some(block)
}

/// Returns the number of zero bytes that follow content of this size.
pub fn padding_bytes(size: u64) -> u64 {
    size.wrapping_neg() % BLOCK_BYTES as u64
}

/// Returns whether a header matches its checksum.
pub fn is_intact(block: &Block) -> bool {
    let recorded = parse_number(&block[CHECKSUM]).and_then(|sum| i64::try_from(sum).ok());
    // Some old tar programs summed signed bytes.
    recorded.is_some_and(|sum| {
        sum == checksum(block, i64::from) || sum == checksum(block, |byte| byte.cast_signed().into())
    })
}

/// Appends the path from a header. POSIX ustar stores the prefix of a long path at the end of the header,
/// where GNU stores timestamps.
pub fn append_path(block: &Block, path: &mut Vec<u8>) {
    if block[MAGIC_AND_VERSION].starts_with(b"ustar\0") && block[PREFIX.start] != 0 {
        let is_star_format = block.ends_with(b"tar\0");
        let prefix = if is_star_format { STAR_PREFIX } else { PREFIX };
        path.extend_from_slice(until_nul(&block[prefix]));
        path.push(b'/');
    }
    path.extend_from_slice(until_nul(&block[NAME]));
}

/// Parses a numeric field: octal, or base 256 if the highest bit is set.
pub fn parse_number(field: &[u8]) -> Option<u64> {
    let (first, rest) = field.split_first()?;
    if first & BASE_256_FLAG != 0 {
        let first = u64::from(first & !BASE_256_FLAG);
        return rest.iter().try_fold(first, |sum, &byte| Some(sum.checked_mul(256)? | u64::from(byte)));
    }
    let start = field.iter().position(|byte| !matches!(byte, 0 | b' ')).unwrap_or(field.len());
    let mut digits = until_nul(&field[start..]).trim_ascii_end().iter();
    digits.try_fold(0_u64, |sum, &byte| Some(sum.checked_mul(8)? | u64::from(char::from(byte).to_digit(8)?)))
}

/// Returns the text of a field.
pub fn until_nul(field: &[u8]) -> &[u8] {
    field.iter().position(|&byte| byte == 0).map_or(field, |end| &field[..end])
}

fn checksum(block: &Block, widen: impl Fn(u8) -> i64) -> i64 {
    let bytes = block[..CHECKSUM.start].iter().chain(b"        ").chain(&block[CHECKSUM.end..]);
    bytes.map(|&byte| widen(byte)).sum()
}

fn encode_number(field: &mut [u8], number: u64) {
    let width = field.len() - 1;
    let octal = format!("{number:0width$o}\0");
    if octal.len() == field.len() {
        field.copy_from_slice(octal.as_bytes());
    } else {
        field[width + 1 - size_of::<u64>()..].copy_from_slice(&number.to_be_bytes());
        field[0] |= BASE_256_FLAG;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_holds_sizes_from_8_gib() {
        for size in [(8 << 30) - 1, 8 << 30, 1 << 40] {
            let block = encode("etcd.db", 0o600, size, 0).unwrap();
            assert!(is_intact(&block) && parse_number(&block[SIZE]) == Some(size), "{size}");
        }
    }
}

//! Deterministic event IDs: rereading a line gives the same ID, and other lines get different ones.

const BASE64URL: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/// The ID that log-tail gives a file. Without such an ID, events get no `_id`.
type FileId = [u8; 8];

/// Writes a 20-character ID: the 8-character file ID, followed by the line's offset and hash in base64url.
/// The search server stores such an ID in 15 bytes.
#[inline]
pub(crate) fn write(file_id: FileId, offset: u64, line: &[u8], out: &mut Vec<u8>) {
    let bits = u128::from(offset) << 32 | u128::from(hash_line(line) & 0xffff_ffff);
    let digits: [u8; 12] = std::array::from_fn(|index| BASE64URL[(bits >> (66 - 6 * index) & 63) as usize]);
    out.extend_from_slice(&file_id);
    out.extend_from_slice(&digits);
}

/// Hashes a line's length and its first 64 bytes, which include the timestamp. The algorithm must never
/// change, because stored IDs depend on it.
#[expect(clippy::cast_possible_truncation, reason = "both halves of a product are taken")]
fn hash_line(line: &[u8]) -> u64 {
    let (words, rest) = line[..line.len().min(64)].as_chunks();
    let last_word = if rest.is_empty() { None } else { Some(ndjson::load_short(rest) as u64) };
    let words = words.iter().copied().map(u64::from_le_bytes).chain(last_word);
    words.fold(line.len() as u64, |hash, word| {
        let product = u128::from(hash ^ word ^ 0x9e37_79b9_7f4a_7c15) * 0xd6e8_feb8_6659_fd93;
        product as u64 ^ (product >> 64) as u64
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn ids_are_stable_and_distinct() {
        let id_of = |offset, line: &str| {
            let mut id = Vec::new();
            super::write(*b"AAAAAAAA", offset, line.as_bytes(), &mut id);
            String::from_utf8(id).unwrap()
        };
        assert_eq!(id_of(0, "a"), "AAAAAAAAAAAAAAD1GPmF");
        assert_eq!(id_of(258, "2026-01-31 an event"), "AAAAAAAAAAAAAQKr5YFG");
        let ids = [id_of(0, "a"), id_of(1, "a"), id_of(0, "b"), id_of(0, "a ")];
        assert_eq!(ids.iter().collect::<std::collections::HashSet<_>>().len(), 4);
    }
}

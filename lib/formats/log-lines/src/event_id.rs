//! Deterministic event IDs: rereading a line gives the same ID, and other lines get different ones.

use data_encoding::BASE64URL_NOPAD;

/// Writes a 20-character ID: the 8-character file ID, followed by the line's offset and hash in base64url.
/// The search server stores such an ID in 15 bytes.
pub(crate) fn write(file_id: &str, offset: u64, line: &[u8], out: &mut Vec<u8>) {
    let mut offset_and_hash = [0; 9];
    offset_and_hash[..5].copy_from_slice(&offset.to_be_bytes()[3..]);
    offset_and_hash[5..].copy_from_slice(&hash_line(line).to_be_bytes()[4..]);
    out.extend_from_slice(file_id.as_bytes());
    let start = out.len();
    out.resize(start + 12, 0);
    BASE64URL_NOPAD.encode_mut(&offset_and_hash, &mut out[start..]);
}

/// Hashes a line's length and its first 64 bytes, which include the timestamp. The algorithm must never
/// change, because stored IDs depend on it.
#[expect(clippy::cast_possible_truncation, reason = "both halves of a product are taken")]
fn hash_line(line: &[u8]) -> u64 {
    let words = line.chunks(8).take(8).map(|chunk| {
        let mut word = [0; 8];
        word[..chunk.len()].copy_from_slice(chunk);
        u64::from_le_bytes(word)
    });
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
            super::write("AAAAAAAA", offset, line.as_bytes(), &mut id);
            String::from_utf8(id).unwrap()
        };
        assert_eq!(id_of(0, "a"), "AAAAAAAAAAAAAAD1GPmF");
        assert_eq!(id_of(258, "2026-01-31 an event"), "AAAAAAAAAAAAAQKr5YFG");
        let ids = [id_of(0, "a"), id_of(1, "a"), id_of(0, "b"), id_of(0, "a ")];
        assert_eq!(ids.iter().collect::<std::collections::HashSet<_>>().len(), 4);
    }
}

//! Splits bytes into packets (RFC 9580, section 4).

use crate::openpgp::Error;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Packet<'a> {
    pub(crate) offset: usize,
    pub(crate) tag: u8,
    pub(crate) body: &'a [u8],
}

pub(crate) const SIGNATURE_TAG: u8 = 2;
pub(crate) const SECRET_KEY_TAG: u8 = 5;
pub(crate) const PUBLIC_KEY_TAG: u8 = 6;
pub(crate) const SECRET_SUBKEY_TAG: u8 = 7;
pub(crate) const USER_ID_TAG: u8 = 13;
pub(crate) const PUBLIC_SUBKEY_TAG: u8 = 14;
pub(crate) const USER_ATTRIBUTE_TAG: u8 = 17;

/// Splits a binary keyring into its packets.
pub(crate) fn parse_packets(bytes: &[u8]) -> Result<Vec<Packet<'_>>, Error> {
    let mut packets = Vec::new();
    let mut offset = 0;
    while offset < bytes.len() {
        let (tag, start, length) =
            parse_header(&bytes[offset..]).ok_or(Error::Packet { offset, reason: "not a packet" })?;
        let start = offset + start;
        let body = start.checked_add(length).and_then(|end| bytes.get(start..end));
        let body = body.ok_or(Error::Packet { offset, reason: "the packet is cut off" })?;
        packets.push(Packet { offset, tag, body });
        offset = start + length;
    }

    Ok(packets)
}

/// Parses a packet header into the tag, body offset and body length. Rejects partial and indeterminate
/// lengths, which only data packets use.
fn parse_header(bytes: &[u8]) -> Option<(u8, usize, usize)> {
    let first_octet = *bytes.first()?;
    if first_octet & 0x80 == 0 {
        return None;
    }

    if first_octet & 0x40 == 0 {
        let length_octets = match first_octet & 3 {
            0 => 1,
            1 => 2,
            2 => 4,
            _ => return None,
        };
        let length = bytes.get(1..=length_octets)?.iter().fold(0, |sum, byte| sum << 8 | usize::from(*byte));
        return Some(((first_octet >> 2) & 0xF, 1 + length_octets, length));
    }

    let (length_octets, length) = parse_length(&bytes[1..])?;
    // A first octet from 224 to 254 marks a partial body length.
    let is_partial = (224..255).contains(bytes.get(1)?);
    (!is_partial).then_some((first_octet & 0x3F, 1 + length_octets, length))
}

/// Parses a packet or subpacket length of one, two or five octets. Returns the octet count and the length.
pub(crate) fn parse_length(bytes: &[u8]) -> Option<(usize, usize)> {
    let octet = |n: usize| bytes.get(n).map(|byte| usize::from(*byte));
    match octet(0)? {
        length @ 0..192 => Some((1, length)),
        first @ 192..255 => Some((2, ((first - 192) << 8) + octet(1)? + 192)),
        _ => Some((5, (1..5).try_fold(0, |sum, n| Some(sum << 8 | octet(n)?))?)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_and_new_headers_are_read() {
        for (header, length) in [
            (&[0x99, 0x01, 0x02][..], 0x102),
            (&[0x98, 0x05], 5),
            (&[0x9A, 0, 0, 1, 0], 256),
            (&[0xC6, 191], 191),
            (&[0xC6, 192, 0], 192),
            (&[0xC6, 255, 0, 0, 1, 0], 256),
        ] {
            let bytes = [header, &vec![7; length]].concat();
            let packets = parse_packets(&bytes).unwrap();
            assert_eq!((packets[0].tag, packets[0].body.len()), (PUBLIC_KEY_TAG, length), "{header:x?}");
        }
    }

    #[test]
    fn rejects_truncated_packets_and_indeterminate_lengths() {
        for bytes in [
            &[0xC6, 5, 1][..],
            &[0xC6],
            &[0xC6, 224, 1],
            &[0x9B, 1],
            &[0x06, 1],
            &[0xC6, 255, 255, 255, 255, 255],
        ] {
            assert!(matches!(parse_packets(bytes), Err(Error::Packet { offset: 0, .. })), "{bytes:x?}");
        }
    }
}

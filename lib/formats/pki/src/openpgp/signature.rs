//! Parses signature packets (RFC 9580, section 5.2).

use crate::openpgp::packet::parse_length;

/// The fields of a key signature that determine expiration, revocation and key usage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Signature {
    pub(crate) kind: u8,
    /// The creation time, in seconds since the Unix epoch.
    pub(crate) created_at: u64,
    /// The validity period of the key, in seconds after the key's creation.
    pub(crate) key_validity_secs: Option<u64>,
    /// Whether the key flags allow signing data.
    pub(crate) key_can_sign: bool,
    issuer_key_id: Option<[u8; 8]>,
    issuer_fingerprint: Option<Vec<u8>>,
}

pub(crate) const CERTIFICATION_TYPES: std::ops::RangeInclusive<u8> = 0x10..=0x13;
pub(crate) const SUBKEY_BINDING: u8 = 0x18;
pub(crate) const DIRECT_KEY_SIGNATURE: u8 = 0x1F;
pub(crate) const KEY_REVOCATION: u8 = 0x20;
pub(crate) const SUBKEY_REVOCATION: u8 = 0x28;
pub(crate) const CERTIFICATION_REVOCATION: u8 = 0x30;

impl Signature {
    /// Parses a signature. Returns `None` if it is malformed or has an unknown version.
    pub(crate) fn parse(body: &[u8]) -> Option<Self> {
        let version = *body.first()?;
        if matches!(version, 2 | 3) {
            let issuer = <[u8; 8]>::try_from(body.get(7..15)?).ok();
            return Some(Self {
                kind: *body.get(2)?,
                created_at: read_big_endian(body.get(3..7)?),
                issuer_key_id: issuer,
                ..Self::default()
            });
        }

        // Version 6 uses four octets for the length of a subpacket area.
        let length_octets = match version {
            4 | 5 => 2,
            6 => 4,
            _ => return None,
        };
        let (hashed_subpackets, after_hashed) = split_length_prefixed(body.get(4..)?, length_octets)?;
        let (unhashed_subpackets, _) = split_length_prefixed(after_hashed, length_octets)?;
        let mut signature = Self { kind: *body.get(1)?, ..Self::default() };
        signature.apply_subpackets(hashed_subpackets, true)?;
        signature.apply_subpackets(unhashed_subpackets, false)?;
        Some(signature)
    }

    fn apply_subpackets(&mut self, mut bytes: &[u8], is_hashed: bool) -> Option<()> {
        while !bytes.is_empty() {
            let (octets, length) = parse_length(bytes)?;
            let end = octets.checked_add(length)?;
            let (kind, body) = bytes.get(octets..end)?.split_first()?;
            match kind & 0x7F {
                2 if is_hashed => self.created_at = read_big_endian(body.get(..4)?),
                9 if is_hashed => {
                    self.key_validity_secs =
                        Some(read_big_endian(body.get(..4)?)).filter(|seconds| *seconds > 0);
                }
                16 => self.issuer_key_id = body.try_into().ok(),
                27 if is_hashed => self.key_can_sign = body.first().is_some_and(|flags| flags & 2 != 0),
                33 => self.issuer_fingerprint = body.get(1..).map(<[u8]>::to_vec),
                _ => {}
            }

            bytes = &bytes[end..];
        }

        Some(())
    }

    pub(crate) fn is_issued_by(&self, fingerprint: &[u8], key_id: [u8; 8]) -> bool {
        match (&self.issuer_fingerprint, self.issuer_key_id) {
            (Some(issuer), _) => issuer == fingerprint,
            (None, Some(issuer)) => issuer == key_id,
            // A signature without an issuer is attributed to the primary key.
            (None, None) => true,
        }
    }
}

/// Splits off a field with a length prefix of `octets` bytes. Returns the field and the rest.
fn split_length_prefixed(bytes: &[u8], octets: usize) -> Option<(&[u8], &[u8])> {
    let field_len = usize::try_from(read_big_endian(bytes.get(..octets)?)).ok()?;
    bytes[octets..].split_at_checked(field_len)
}

pub(crate) fn read_big_endian(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte))
}

//! Parses public keys and evaluates their self-signatures (RFC 9580, sections 5.5 and 10).

use sha1::Sha1;
use sha2::{Digest, Sha256};

use crate::openpgp::Error;
use crate::openpgp::packet::{
    PUBLIC_KEY_TAG, PUBLIC_SUBKEY_TAG, Packet, SECRET_KEY_TAG, SECRET_SUBKEY_TAG, SIGNATURE_TAG,
    USER_ATTRIBUTE_TAG, USER_ID_TAG, parse_packets,
};
use crate::openpgp::signature::{
    CERTIFICATION_REVOCATION, CERTIFICATION_TYPES, DIRECT_KEY_SIGNATURE, KEY_REVOCATION, SUBKEY_BINDING,
    SUBKEY_REVOCATION, Signature, read_big_endian,
};

/// A public key with its user ids and subkeys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Key {
    /// The key version: 4, 5 or 6.
    pub version: u8,
    /// The fingerprint in upper-case hex: 40 digits, or 64 from version 5 on.
    pub fingerprint: String,
    /// The creation time, in seconds since the Unix epoch.
    pub created_at: u64,
    /// The expiration time, in seconds since the Unix epoch; `None` if the key never expires.
    pub expires_at: Option<u64>,
    /// Whether the owner revoked the key.
    pub is_revoked: bool,
    /// The user IDs that are not revoked.
    pub user_ids: Vec<String>,
    /// The subkeys that have a binding signature.
    pub subkeys: Vec<Subkey>,
}

/// A subkey that is bound to a primary key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subkey {
    /// The fingerprint in upper-case hex.
    pub fingerprint: String,
    /// The creation time, in seconds since the Unix epoch.
    pub created_at: u64,
    /// The expiration time, in seconds since the Unix epoch; `None` if the subkey never expires.
    pub expires_at: Option<u64>,
    /// Whether the owner revoked the subkey.
    pub is_revoked: bool,
    /// Whether the key flags allow signing data, such as a package repository.
    pub can_sign: bool,
}

impl Key {
    /// Returns whether the key has expired at `now`, in seconds since the Unix epoch.
    pub fn is_expired(&self, now: u64) -> bool {
        self.expires_at.is_some_and(|expires_at| expires_at <= now)
    }

    /// Returns the time at which the key can no longer sign, in seconds since the Unix epoch, or `None` if
    /// never. With signing subkeys, this is when the last of them expires, or the primary key if that is
    /// earlier.
    pub fn signing_expires_at(&self) -> Option<u64> {
        let signing_subkeys = self.subkeys.iter().filter(|subkey| subkey.can_sign && !subkey.is_revoked);
        let last_expiry = signing_subkeys.map(|subkey| subkey.expires_at.unwrap_or(u64::MAX)).max();
        let expires_at = last_expiry.unwrap_or(u64::MAX).min(self.expires_at.unwrap_or(u64::MAX));
        Some(expires_at).filter(|time| *time < u64::MAX)
    }

    /// Returns whether the key has this fingerprint, ignoring case, whitespace, colons and a `0x` prefix.
    pub fn has_fingerprint(&self, fingerprint: &str) -> bool {
        let normalized_fingerprint = fingerprint.chars().filter(|c| !c.is_whitespace() && *c != ':');
        let normalized_fingerprint: String = normalized_fingerprint.map(|c| c.to_ascii_uppercase()).collect();
        normalized_fingerprint.trim_prefix("0X") == self.fingerprint
    }
}

/// The fields of a public key or subkey packet.
struct KeyPacket {
    version: u8,
    created_at: u64,
    fingerprint: Vec<u8>,
    key_id: [u8; 8],
}

/// A component of a key, to which the following signature packets apply.
enum Component {
    Primary,
    UserId(String),
    UserAttribute,
    Subkey(KeyPacket),
}

/// Parses every key in a sequence of packets.
pub(crate) fn parse_keys(bytes: &[u8]) -> Result<Vec<Key>, Error> {
    let packets = parse_packets(bytes)?;
    if packets.iter().any(|packet| matches!(packet.tag, SECRET_KEY_TAG | SECRET_SUBKEY_TAG)) {
        return Err(Error::SecretKey);
    }
    if packets.first().is_none_or(|first| first.tag != PUBLIC_KEY_TAG) {
        return Err(Error::NotAKey);
    }
    // The first packet is a public key, so every chunk starts with one.
    packets.chunk_by(|_, next| next.tag != PUBLIC_KEY_TAG).map(parse_key).collect()
}

fn parse_key(packets: &[Packet]) -> Result<Key, Error> {
    let primary_key = parse_key_packet(&packets[0])?;
    let mut components: Vec<(Component, Vec<Signature>)> = vec![(Component::Primary, Vec::new())];
    for packet in &packets[1..] {
        let component = match packet.tag {
            SIGNATURE_TAG => {
                let is_self_signature = |signature: &Signature| {
                    signature.is_issued_by(&primary_key.fingerprint, primary_key.key_id)
                };
                if let (Some(signature), Some(last)) =
                    (Signature::parse(packet.body).filter(is_self_signature), components.last_mut())
                {
                    last.1.push(signature);
                }
                continue;
            }
            USER_ID_TAG => Component::UserId(String::from_utf8_lossy(packet.body).into_owned()),
            USER_ATTRIBUTE_TAG => Component::UserAttribute,
            PUBLIC_SUBKEY_TAG => Component::Subkey(parse_key_packet(packet)?),
            // Ignore trust, padding and unknown packets.
            _ => continue,
        };
        components.push((component, Vec::new()));
    }

    Ok(assemble_key(&primary_key, components))
}

/// Builds a key from its components and their self-signatures.
///
/// As in `GnuPG`, the expiration comes from the newest direct key signature, or else from the newest user ID
/// certification that has one.
fn assemble_key(primary: &KeyPacket, components: Vec<(Component, Vec<Signature>)>) -> Key {
    let mut key = Key {
        version: primary.version,
        fingerprint: data_encoding::HEXUPPER.encode(&primary.fingerprint),
        created_at: primary.created_at,
        expires_at: None,
        is_revoked: false,
        user_ids: Vec::new(),
        subkeys: Vec::new(),
    };

    let mut direct_validity = None;
    let mut user_id_validity: Option<(u64, u64)> = None;
    for (component, signatures) in components {
        match component {
            Component::Primary => {
                key.is_revoked = signatures.iter().any(|signature| signature.kind == KEY_REVOCATION);
                direct_validity = newest_signature(&signatures, |kind| kind == DIRECT_KEY_SIGNATURE)
                    .and_then(|newest| newest.key_validity_secs);
            }
            Component::UserId(name) => {
                let is_certification =
                    |kind| CERTIFICATION_TYPES.contains(&kind) || kind == CERTIFICATION_REVOCATION;
                let newest_certification = newest_signature(&signatures, is_certification);
                if newest_certification
                    .is_some_and(|newest_certification| newest_certification.kind == CERTIFICATION_REVOCATION)
                {
                    continue;
                }

                key.user_ids.push(name);
                if let Some(Signature { created_at, key_validity_secs: Some(validity), .. }) =
                    newest_certification
                    && user_id_validity.is_none_or(|(newest_at, _)| *created_at > newest_at)
                {
                    user_id_validity = Some((*created_at, *validity));
                }
            }
            Component::UserAttribute => {}
            Component::Subkey(subkey) => {
                let Some(binding) = newest_signature(&signatures, |kind| kind == SUBKEY_BINDING) else {
                    continue;
                };
                key.subkeys.push(Subkey {
                    fingerprint: data_encoding::HEXUPPER.encode(&subkey.fingerprint),
                    created_at: subkey.created_at,
                    expires_at: binding.key_validity_secs.map(|seconds| subkey.created_at + seconds),
                    is_revoked: signatures.iter().any(|signature| signature.kind == SUBKEY_REVOCATION),
                    can_sign: binding.key_can_sign,
                });
            }
        }
    }

    let validity = direct_validity.or(user_id_validity.map(|(_, validity)| validity));
    key.expires_at = validity.map(|seconds| primary.created_at + seconds);
    key
}

/// Returns the newest signature whose type passes `has_kind`. On equal times, the last one wins.
fn newest_signature(signatures: &[Signature], has_kind: impl Fn(u8) -> bool) -> Option<&Signature> {
    signatures
        .iter()
        .filter(|signature| has_kind(signature.kind))
        .max_by_key(|signature| signature.created_at)
}

fn parse_key_packet(packet: &Packet) -> Result<KeyPacket, Error> {
    let body = packet.body;
    let truncated_error = Error::Packet { offset: packet.offset, reason: "the key is cut off" };
    let version = *body.first().ok_or(truncated_error.clone())?;
    let created_at = read_big_endian(body.get(1..5).ok_or(truncated_error.clone())?);
    let length = u32::try_from(body.len()).map_err(|_| truncated_error.clone())?;
    let fingerprint = match version {
        4 => {
            let length = u16::try_from(length).map_err(|_| truncated_error.clone())?;
            Sha1::new()
                .chain_update([0x99])
                .chain_update(length.to_be_bytes())
                .chain_update(body)
                .finalize()
                .to_vec()
        }
        5 | 6 => {
            let prefix = if version == 5 { 0x9A } else { 0x9B };
            let hash = Sha256::new().chain_update([prefix]).chain_update(length.to_be_bytes());
            hash.chain_update(body).finalize().to_vec()
        }
        other => return Err(Error::UnsupportedVersion(other)),
    };
    let key_id = if version == 4 { &fingerprint[12..] } else { &fingerprint[..8] };
    let key_id = key_id.try_into().map_err(|_| truncated_error)?;
    Ok(KeyPacket { version, created_at, fingerprint, key_id })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// The certificate of appendix A.3 of RFC 9580.
    const V6_CERTIFICATE: &str = "-----BEGIN PGP PUBLIC KEY BLOCK-----

xioGY4d/4xsAAAAg+U2nu0jWCmHlZ3BqZYfQMxmZu52JGggkLq2EVD34laPCsQYf
GwoAAABCBYJjh3/jAwsJBwUVCg4IDAIWAAKbAwIeCSIhBssYbE8GCaaX5NUt+mxy
KwwfHifBilZwj2Ul7Ce62azJBScJAgcCAAAAAK0oIBA+LX0ifsDm185Ecds2v8lw
gyU2kCcUmKfvBXbAf6rhRYWzuQOwEn7E/aLwIwRaLsdry0+VcallHhSu4RN6HWaE
QsiPlR4zxP/TP7mhfVEe7XWPxtnMUMtf15OyA51YBM4qBmOHf+MZAAAAIIaTJINn
+eUBXbki+PSAld2nhJh/LVmFsS+60WyvXkQ1wpsGGBsKAAAALAWCY4d/4wKbDCIh
BssYbE8GCaaX5NUt+mxyKwwfHifBilZwj2Ul7Ce62azJAAAAAAQBIKbpGG2dWTX8
j+VjFM21J0hqWlEg+bdiojWnKfA5AQpWUWtnNwDEM0g12vYxoWM8Y81W+bHBw805
I8kWVkXU6vFOi+HWvv/ira7ofJu16NnoUkhclkUrk0mXubZvyl4GBg==
-----END PGP PUBLIC KEY BLOCK-----
";

    /// Builds a version 4 public key packet with this creation time.
    fn public_key(created_at: u32) -> Vec<u8> {
        let mut body = vec![4];
        body.extend(created_at.to_be_bytes());
        body.extend([22, 1, 2, 3]);
        packet(PUBLIC_KEY_TAG, &body)
    }

    fn packet(tag: u8, body: &[u8]) -> Vec<u8> {
        [&[0xC0 | tag, u8::try_from(body.len()).unwrap()][..], body].concat()
    }

    /// Builds a signature packet with this type, creation time and key validity period.
    fn signature(kind: u8, created_at: u32, validity_secs: u32) -> Vec<u8> {
        let mut hashed_subpackets = vec![5, 2];
        hashed_subpackets.extend(created_at.to_be_bytes());
        hashed_subpackets.extend([5, 9]);
        hashed_subpackets.extend(validity_secs.to_be_bytes());
        let mut body = vec![4, kind, 22, 8, 0, u8::try_from(hashed_subpackets.len()).unwrap()];
        body.extend(hashed_subpackets);
        body.extend([0, 0, 1, 2]);
        packet(SIGNATURE_TAG, &body)
    }

    fn expiration(packets: &[Vec<u8>]) -> Option<u64> {
        parse_keys(&packets.concat()).unwrap().remove(0).expires_at
    }

    #[test]
    fn a_version_6_key_has_the_fingerprint_from_the_rfc() {
        let keyring = crate::openpgp::parse(V6_CERTIFICATE.as_bytes()).unwrap();
        let key = &keyring.keys[0];
        assert_eq!(key.fingerprint, "CB186C4F0609A697E4D52DFA6C722B0C1F1E27C18A56708F6525EC27BAD9ACC9");
        assert_eq!((key.version, key.expires_at, key.subkeys.len()), (6, None, 1));
        assert_eq!(
            key.subkeys[0].fingerprint,
            "12C83F1E706F6308FE151A417743A1F033790E93E9978488D1DB378DA9930885"
        );
    }

    #[test]
    fn the_newest_self_signature_sets_the_expiration() {
        let key = public_key(1000);
        let user = packet(USER_ID_TAG, b"a");
        assert_eq!(expiration(std::slice::from_ref(&key)), None);
        assert_eq!(expiration(&[key.clone(), user.clone(), signature(0x13, 1000, 60)]), Some(1060));

        let extended_key_packets =
            [key.clone(), user.clone(), signature(0x13, 2000, 5000), signature(0x13, 1000, 60)];
        assert_eq!(expiration(&extended_key_packets), Some(6000));
        assert_eq!(
            expiration(&[key.clone(), user.clone(), signature(0x13, 1000, 60), signature(0x13, 2000, 0)]),
            None
        );

        let directly_signed_packets =
            [key, signature(DIRECT_KEY_SIGNATURE, 1500, 99), user, signature(0x13, 2000, 0)];
        assert_eq!(expiration(&directly_signed_packets), Some(1099));
    }

    #[test]
    fn signing_expires_with_the_last_signing_subkey() {
        let subkey = |can_sign, expires_at| Subkey {
            fingerprint: String::new(),
            created_at: 1,
            expires_at,
            is_revoked: false,
            can_sign,
        };

        let key = parse_keys(&public_key(1)).unwrap().remove(0);
        let signing_expiry =
            |expires_at, subkeys| Key { expires_at, subkeys, ..key.clone() }.signing_expires_at();
        assert_eq!(signing_expiry(None, vec![]), None);
        assert_eq!(signing_expiry(Some(9), vec![subkey(false, Some(5))]), Some(9));
        assert_eq!(signing_expiry(None, vec![subkey(true, Some(5)), subkey(true, Some(7))]), Some(7));
        assert_eq!(signing_expiry(Some(9), vec![subkey(true, Some(5)), subkey(true, None)]), Some(9));
    }

    #[test]
    fn reports_revoked_keys_and_omits_revoked_user_ids() {
        let user = |name: &[u8]| packet(USER_ID_TAG, name);
        let packets = [
            public_key(1),
            signature(KEY_REVOCATION, 5, 0),
            user(b"a"),
            signature(0x10, 2, 0),
            user(b"b"),
            signature(0x10, 2, 0),
            signature(CERTIFICATION_REVOCATION, 3, 0),
        ];
        let key = parse_keys(&packets.concat()).unwrap().remove(0);
        assert!(key.is_revoked);
        assert_eq!(key.user_ids, ["a"]);
    }

    #[test]
    fn rejects_input_that_is_not_a_public_key() {
        assert_eq!(parse_keys(&[]), Err(Error::NotAKey));
        assert_eq!(parse_keys(&packet(USER_ID_TAG, b"a")), Err(Error::NotAKey));
        assert_eq!(
            parse_keys(&[public_key(1), packet(SECRET_SUBKEY_TAG, b"x")].concat()),
            Err(Error::SecretKey)
        );
        assert_eq!(parse_keys(&packet(PUBLIC_KEY_TAG, &[3, 0, 0, 0, 0])), Err(Error::UnsupportedVersion(3)));
        assert!(matches!(parse_keys(&packet(PUBLIC_KEY_TAG, &[4, 0])), Err(Error::Packet { .. })));
    }

    #[test]
    fn matches_a_fingerprint_in_any_notation() {
        let key = parse_keys(&public_key(1)).unwrap().remove(0);
        let digit_groups: Vec<_> =
            key.fingerprint.as_bytes().chunks(4).map(|group| str::from_utf8(group).unwrap()).collect();
        assert!(
            key.has_fingerprint(&digit_groups.join(" ").to_lowercase())
                && key.has_fingerprint(&format!("0x{}", key.fingerprint))
        );
        assert!(!key.has_fingerprint(&key.fingerprint[1..]) && !key.has_fingerprint(""));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_do_not_panic(bytes in proptest::collection::vec(any::<u8>(), 0..400), as_key in any::<bool>()) {
            let bytes = if as_key { [public_key(1), bytes].concat() } else { bytes };
            if let Ok(keyring) = crate::openpgp::parse(&bytes) {
                prop_assert!(!keyring.keys.is_empty());
            }
        }

        #[test]
        fn an_arbitrary_signature_is_parsed_or_skipped(body in proptest::collection::vec(any::<u8>(), 0..120)) {
            let key = [public_key(1), packet(SIGNATURE_TAG, &body)].concat();
            prop_assert_eq!(parse_keys(&key).unwrap().len(), 1);
        }
    }
}

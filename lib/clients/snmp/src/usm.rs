//! The user-based security model (USM) of SNMP v3: key derivation, authentication and encryption (RFC 3414,
//! 3826, 7860).

use std::fmt;
use std::str::FromStr;

use aes::cipher::{
    Array, Block, BlockCipherDecrypt, BlockCipherEncrypt, BlockSizeUser, KeyInit, consts::U16,
};
use hmac::{EagerHash, Hmac, Mac};
use md5::Digest;

/// The HMAC algorithm that authenticates v3 messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuthProtocol {
    /// HMAC-MD5-96.
    Md5,
    /// HMAC-SHA-96.
    Sha1,
    /// HMAC-SHA-224.
    Sha224,
    /// HMAC-SHA-256.
    Sha256,
    /// HMAC-SHA-384.
    Sha384,
    /// HMAC-SHA-512.
    Sha512,
}

/// The cipher that encrypts v3 messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PrivacyProtocol {
    /// DES in CBC mode.
    Des,
    /// AES-128 in CFB mode.
    Aes128,
    /// AES-192 in CFB mode.
    Aes192,
    /// AES-256 in CFB mode.
    Aes256,
    /// AES-192 with Cisco's method of extending a short key.
    Aes192Cisco,
    /// AES-256 with Cisco's method of extending a short key.
    Aes256Cisco,
}

/// The accepted protocol names. Parsing ignores hyphens and case.
const AUTH_PROTOCOLS: [(&str, AuthProtocol); 7] = [
    ("md5", AuthProtocol::Md5),
    ("sha1", AuthProtocol::Sha1),
    ("sha", AuthProtocol::Sha1),
    ("sha224", AuthProtocol::Sha224),
    ("sha256", AuthProtocol::Sha256),
    ("sha384", AuthProtocol::Sha384),
    ("sha512", AuthProtocol::Sha512),
];

const PRIVACY_PROTOCOLS: [(&str, PrivacyProtocol); 7] = [
    ("des", PrivacyProtocol::Des),
    ("aes128", PrivacyProtocol::Aes128),
    ("aes", PrivacyProtocol::Aes128),
    ("aes192", PrivacyProtocol::Aes192),
    ("aes256", PrivacyProtocol::Aes256),
    ("aes192c", PrivacyProtocol::Aes192Cisco),
    ("aes256c", PrivacyProtocol::Aes256Cisco),
];

fn parse_protocol<T: Copy>(text: &str, protocols: &[(&str, T)]) -> Result<T, String> {
    let normalized_name = text.replace('-', "").to_ascii_lowercase();
    let protocol = protocols.iter().find(|(name, _)| *name == normalized_name).map(|(_, protocol)| *protocol);
    let names = || protocols.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ");
    protocol.ok_or_else(|| format!("it must be one of: {}", names()))
}

impl FromStr for AuthProtocol {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        parse_protocol(text, &AUTH_PROTOCOLS)
    }
}

impl FromStr for PrivacyProtocol {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        parse_protocol(text, &PRIVACY_PROTOCOLS)
    }
}

/// The credentials of an SNMP v3 user. Holds master keys instead of passwords; they are equally secret.
#[derive(Clone)]
pub struct UsmUser {
    /// The USM user name.
    pub name: String,
    auth: Option<(AuthProtocol, Vec<u8>)>,
    privacy: Option<(PrivacyProtocol, Vec<u8>)>,
}

/// The authentication and privacy keys of one user, localized to one SNMP engine.
#[derive(Clone)]
pub struct LocalizedKeys {
    auth: AuthProtocol,
    auth_key: Vec<u8>,
    privacy: Option<(PrivacyProtocol, Vec<u8>)>,
}

impl UsmUser {
    /// Derives a user's master keys from the optional authentication and privacy passwords.
    pub fn new(
        user: &str,
        auth: Option<(AuthProtocol, &str)>,
        privacy: Option<(PrivacyProtocol, &str)>,
    ) -> Self {
        let hash = auth.map_or(AuthProtocol::Sha1, |(hash, _)| hash);
        Self {
            name: user.to_owned(),
            auth: auth.map(|(hash, password)| (hash, hash.master_key(password.as_bytes()))),
            privacy: privacy.map(|(cipher, password)| (cipher, hash.master_key(password.as_bytes()))),
        }
    }

    /// Returns the same user without the privacy key, for messages that are authenticated but not encrypted.
    #[must_use]
    pub fn without_privacy(&self) -> Self {
        Self { privacy: None, ..self.clone() }
    }

    /// Localizes the keys to an engine ID. Returns `None` if the user has no authentication password.
    pub fn localize(&self, engine_id: &[u8]) -> Option<LocalizedKeys> {
        let (auth, master) = self.auth.as_ref()?;
        let privacy = self.privacy.as_ref().map(|(cipher, master)| {
            let mut privacy_key = auth.localize_key(master, engine_id);
            if privacy_key.len() < cipher.key_len() {
                let extension = match cipher {
                    PrivacyProtocol::Aes192Cisco | PrivacyProtocol::Aes256Cisco => {
                        auth.localize_key(&auth.master_key(&privacy_key), engine_id)
                    }
                    _ => auth.hash(&[&privacy_key]),
                };
                privacy_key.extend(extension);
            }
            privacy_key.truncate(cipher.key_len());
            (*cipher, privacy_key)
        });
        Some(LocalizedKeys { auth: *auth, auth_key: auth.localize_key(master, engine_id), privacy })
    }
}

impl fmt::Debug for UsmUser {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("UsmUser").field("name", &self.name).finish_non_exhaustive()
    }
}

impl fmt::Debug for LocalizedKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LocalizedKeys").field("auth", &self.auth).finish_non_exhaustive()
    }
}

/// Calls a function that is generic over the protocol's hash.
macro_rules! with_hash {
    ($protocol:expr, $function:ident($($argument:expr),*)) => {
        match $protocol {
            AuthProtocol::Md5 => $function::<md5::Md5>($($argument),*),
            AuthProtocol::Sha1 => $function::<sha1::Sha1>($($argument),*),
            AuthProtocol::Sha224 => $function::<sha2::Sha224>($($argument),*),
            AuthProtocol::Sha256 => $function::<sha2::Sha256>($($argument),*),
            AuthProtocol::Sha384 => $function::<sha2::Sha384>($($argument),*),
            AuthProtocol::Sha512 => $function::<sha2::Sha512>($($argument),*),
        }
    };
}

/// Starts an HMAC over the concatenated parts.
fn hmac<D: EagerHash>(key: &[u8], parts: &[&[u8]]) -> Hmac<D> {
    let mut hmac = Hmac::<D>::new_from_slice(key).expect("HMAC takes a key of any length");
    for part in parts {
        hmac.update(part);
    }
    hmac
}

impl AuthProtocol {
    fn hash(self, parts: &[&[u8]]) -> Vec<u8> {
        fn digest<D: Digest>(parts: &[&[u8]]) -> Vec<u8> {
            let mut hash = D::new();
            for part in parts {
                hash.update(part);
            }
            hash.finalize().to_vec()
        }
        with_hash!(self, digest(parts))
    }

    /// Derives the master key by hashing the password repeated to 1 MiB, which slows down guessing.
    fn master_key(self, password: &[u8]) -> Vec<u8> {
        const EXPANDED_BYTES: usize = 1 << 20;
        let expanded_password = password.repeat(EXPANDED_BYTES / password.len().max(1) + 1);
        self.hash(&[&expanded_password[..EXPANDED_BYTES.min(expanded_password.len())]])
    }

    fn localize_key(self, master: &[u8], engine_id: &[u8]) -> Vec<u8> {
        self.hash(&[master, engine_id, master])
    }

    /// Returns the length in bytes of the truncated MAC in a message.
    fn mac_len(self) -> usize {
        match self {
            Self::Md5 | Self::Sha1 => 12,
            Self::Sha224 => 16,
            Self::Sha256 => 24,
            Self::Sha384 => 32,
            Self::Sha512 => 48,
        }
    }
}

impl PrivacyProtocol {
    fn key_len(self) -> usize {
        match self {
            Self::Des | Self::Aes128 => 16,
            Self::Aes192 | Self::Aes192Cisco => 24,
            Self::Aes256 | Self::Aes256Cisco => 32,
        }
    }
}

impl LocalizedKeys {
    /// Returns whether a privacy key is set, so that messages are encrypted.
    pub(crate) fn has_privacy(&self) -> bool {
        self.privacy.is_some()
    }

    /// Returns the zeros that fill the MAC field while the MAC is computed.
    pub(crate) fn mac_placeholder(&self) -> Vec<u8> {
        vec![0; self.auth.mac_len()]
    }

    /// Computes the MAC of a message given as consecutive parts.
    pub(crate) fn sign(&self, parts: &[&[u8]]) -> Vec<u8> {
        fn finalize<D: EagerHash>(key: &[u8], parts: &[&[u8]]) -> Vec<u8> {
            hmac::<D>(key, parts).finalize().into_bytes().to_vec()
        }
        let mut mac = with_hash!(self.auth, finalize(&self.auth_key, parts));
        mac.truncate(self.auth.mac_len());
        mac
    }

    /// Checks the MAC of a message given as consecutive parts, in constant time.
    pub(crate) fn verify(&self, parts: &[&[u8]], mac: &[u8]) -> bool {
        fn matches<D: EagerHash>(key: &[u8], parts: &[&[u8]], mac: &[u8]) -> bool {
            hmac::<D>(key, parts).verify_truncated_left(mac).is_ok()
        }
        // The sender must not choose the length: a MAC of one byte can be guessed.
        mac.len() == self.auth.mac_len() && with_hash!(self.auth, matches(&self.auth_key, parts, mac))
    }

    /// Encrypts `data` in place, or decrypts it if `decrypt` is set. `clock` is the engine's boot count and
    /// time.
    pub(crate) fn apply_cipher(
        &self,
        clock: [u32; 2],
        salt: [u8; 8],
        data: &mut Vec<u8>,
        decrypt: bool,
    ) -> Option<()> {
        let (cipher, key) = self.privacy.as_ref()?;
        let [boots, time] = clock.map(u32::to_be_bytes);
        let iv: [u8; 16] = [&boots[..], &time, &salt].concat().try_into().ok()?;

        match cipher {
            PrivacyProtocol::Des => des_cbc(key, salt, data, decrypt),
            PrivacyProtocol::Aes128 => aes_cfb::<aes::Aes128>(key, iv, data, decrypt),
            PrivacyProtocol::Aes192 | PrivacyProtocol::Aes192Cisco => {
                aes_cfb::<aes::Aes192>(key, iv, data, decrypt)
            }
            PrivacyProtocol::Aes256 | PrivacyProtocol::Aes256Cisco => {
                aes_cfb::<aes::Aes256>(key, iv, data, decrypt)
            }
        }
    }
}

/// Encrypts or decrypts in place with AES in 128-bit cipher feedback (CFB) mode.
fn aes_cfb<C>(key: &[u8], iv: [u8; 16], data: &mut [u8], decrypt: bool) -> Option<()>
where
    C: BlockCipherEncrypt + KeyInit + BlockSizeUser<BlockSize = U16>,
{
    let cipher = C::new_from_slice(key).ok()?;
    let mut feedback: Block<C> = Array(iv);
    for block in data.chunks_mut(16) {
        let mut keystream = feedback;
        cipher.encrypt_block(&mut keystream);
        for ((byte, key_byte), feedback_byte) in block.iter_mut().zip(keystream).zip(&mut feedback) {
            let output = *byte ^ key_byte;
            *feedback_byte = if decrypt { *byte } else { output };
            *byte = output;
        }
    }

    Some(())
}

/// Encrypts or decrypts in place with DES-CBC. Pads the last 8-byte block with zeros, which decoders ignore.
fn des_cbc(key: &[u8], salt: [u8; 8], data: &mut Vec<u8>, decrypt: bool) -> Option<()> {
    let cipher = des::Des::new_from_slice(key.get(..8)?).ok()?;
    let mut chain: [u8; 8] = key.get(8..16)?.try_into().ok()?;
    for (byte, salt) in chain.iter_mut().zip(salt) {
        *byte ^= salt;
    }
    if decrypt && !data.len().is_multiple_of(8) {
        return None;
    }

    data.resize(data.len().next_multiple_of(8), 0);
    for bytes in data.as_chunks_mut::<8>().0 {
        let mut block: Block<des::Des> = Array(*bytes);
        let input_block = block;
        if decrypt {
            cipher.decrypt_block(&mut block);
            for (byte, chain_byte) in block.iter_mut().zip(chain) {
                *byte ^= chain_byte;
            }
            chain = input_block.0;
        } else {
            for (byte, chain_byte) in block.iter_mut().zip(chain) {
                *byte ^= chain_byte;
            }
            cipher.encrypt_block(&mut block);
            chain = block.0;
        }

        bytes.copy_from_slice(&block);
    }

    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use data_encoding::HEXLOWER;

    /// Test vectors from RFC 3414, appendix A.3.
    #[test]
    fn derives_the_keys_of_rfc_3414() {
        let engine = HEXLOWER.decode(b"000000000000000000000002").unwrap();
        let localized_key_hex = |auth: AuthProtocol| {
            HEXLOWER.encode(&auth.localize_key(&auth.master_key(b"maplesyrup"), &engine))
        };
        assert_eq!(localized_key_hex(AuthProtocol::Md5), "526f5eed9fcce26f8964c2930787d82b");
        assert_eq!(localized_key_hex(AuthProtocol::Sha1), "6695febc9288e36282235fc7151f128497b38f3f");
    }

    /// Test case 2 of RFC 2202 and RFC 4231, truncated as RFC 3414 and RFC 7860 prescribe.
    #[test]
    fn macs_match_the_rfc_vectors_and_need_their_full_length() {
        for (auth, expected) in [
            (AuthProtocol::Md5, "750c783e6ab0b503eaa86e31"),
            (AuthProtocol::Sha1, "effcdf6ae5eb2fa2d27416d5"),
            (AuthProtocol::Sha224, "a30e01098bc6dbbf45690f3a7e9e6d0f"),
            (AuthProtocol::Sha256, "5bdcc146bf60754e6a042426089575c75a003f089d273983"),
            (AuthProtocol::Sha384, "af45d2e376484031617f78d2b58a6b1b9c7ef464f5a01b47e42ec3736322445e"),
            (
                AuthProtocol::Sha512,
                "164b7a7bfcf819e2e395fbe73b56e0a387bd64222e831fd610270cd7ea2505549758bf75c05a994a6d034f65f8f0e6fd",
            ),
        ] {
            let keys = LocalizedKeys { auth, auth_key: b"Jefe".to_vec(), privacy: None };
            let parts: [&[u8]; 2] = [b"what do ya want ", b"for nothing?"];
            let mac = keys.sign(&parts);
            assert_eq!(HEXLOWER.encode(&mac), expected);
            assert!(keys.verify(&parts, &mac));
            assert!(!keys.verify(&parts, &mac[..mac.len() - 1]) && !keys.verify(&parts[..1], &mac));
        }
    }

    #[test]
    fn parses_protocol_names_ignoring_case_and_hyphens() {
        assert_eq!(("SHA-256".parse(), "sha".parse()), (Ok(AuthProtocol::Sha256), Ok(AuthProtocol::Sha1)));
        assert_eq!("AES-256-C".parse(), Ok(PrivacyProtocol::Aes256Cisco));
        assert!("rot13".parse::<AuthProtocol>().unwrap_err().contains("sha512"));
    }

    #[test]
    fn encryption_round_trips_with_every_protocol() {
        for auth in AUTH_PROTOCOLS.map(|(_, auth)| auth) {
            for cipher in PRIVACY_PROTOCOLS.map(|(_, cipher)| cipher) {
                let user = UsmUser::new("u", Some((auth, "authpass")), Some((cipher, "privpass")));
                let keys = user.localize(b"engine").unwrap();
                let plaintext = b"a text of some twenty-nine bytes".to_vec();
                let mut payload = plaintext.clone();
                keys.apply_cipher([3, 4], [7; 8], &mut payload, false).unwrap();
                assert_ne!(payload, plaintext);
                keys.apply_cipher([3, 4], [7; 8], &mut payload, true).unwrap();
                assert_eq!(payload[..plaintext.len()], plaintext, "{auth:?} {cipher:?}");
            }
        }
    }

    #[test]
    fn debug_output_contains_no_secrets() {
        let user = UsmUser::new("u", Some((AuthProtocol::Sha1, "hunter22")), None);
        assert_eq!(
            format!("{user:?} {:?}", user.localize(b"e")),
            "UsmUser { name: \"u\", .. } Some(LocalizedKeys { auth: Sha1, .. })"
        );
    }
}

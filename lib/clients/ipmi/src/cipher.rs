//! Cipher suites: the authentication, integrity and encryption algorithms of a session.
//!
//! See chapter 13.31 of the IPMI 2.0 specification. Only suites 3 and 17 are supported, the two encrypting
//! suites that real BMCs offer. Suites without encryption or with MD5 are deliberately left out.

use aes::Aes128;
use aes::cipher::{BlockModeDecrypt, BlockModeEncrypt, KeyIvInit};
use ring::hmac;

/// A cipher suite, named by its ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cipher {
    /// HMAC-SHA1 and AES-128.
    Suite3,
    /// HMAC-SHA256 and AES-128.
    Suite17,
}

const AES_BLOCK_BYTES: usize = 16;

impl Cipher {
    /// Returns the cipher suite ID.
    pub fn id(self) -> u8 {
        match self {
            Self::Suite3 => 3,
            Self::Suite17 => 17,
        }
    }

    /// Returns the suite with this ID, if it is supported.
    pub fn from_id(id: u8) -> Option<Self> {
        [Self::Suite3, Self::Suite17].into_iter().find(|cipher| cipher.id() == id)
    }

    /// Returns the IDs of the authentication, integrity and confidentiality algorithms.
    pub(crate) fn algorithms(self) -> [u8; 3] {
        match self {
            Self::Suite3 => [1, 1, 1],
            Self::Suite17 => [3, 4, 1],
        }
    }

    /// Returns the length to which the HMAC of a packet is truncated.
    pub(crate) fn auth_code_bytes(self) -> usize {
        match self {
            Self::Suite3 => 12,
            Self::Suite17 => 16,
        }
    }

    pub(crate) fn hmac_key(self, secret: &[u8]) -> hmac::Key {
        let algorithm = match self {
            Self::Suite3 => hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
            Self::Suite17 => hmac::HMAC_SHA256,
        };
        hmac::Key::new(algorithm, secret)
    }
}

pub(crate) struct SessionKeys {
    cipher: Cipher,
    integrity_key: hmac::Key,
    encryption_key: [u8; AES_BLOCK_BYTES],
}

impl SessionKeys {
    /// Derives the keys from the session integrity key (SIK).
    pub(crate) fn new(cipher: Cipher, sik: &hmac::Key) -> Self {
        let derive_key = |constant: u8| hmac::sign(sik, &[constant; 20]);
        let mut encryption_key = [0; AES_BLOCK_BYTES];
        encryption_key.copy_from_slice(&derive_key(2).as_ref()[..AES_BLOCK_BYTES]);
        Self { cipher, integrity_key: cipher.hmac_key(derive_key(1).as_ref()), encryption_key }
    }

    pub(crate) fn sign(&self, bytes: &[u8]) -> Vec<u8> {
        hmac::sign(&self.integrity_key, bytes).as_ref()[..self.cipher.auth_code_bytes()].to_vec()
    }

    /// Encrypts a message with AES-CBC. The result is a random IV followed by the padded ciphertext.
    pub(crate) fn encrypt(&self, message: &[u8]) -> Vec<u8> {
        let mut payload = vec![0; AES_BLOCK_BYTES];
        getrandom::fill(&mut payload).expect("the system has random numbers");
        payload.extend(message);

        let pad_length =
            u8::try_from(AES_BLOCK_BYTES - 1 - message.len() % AES_BLOCK_BYTES).expect("less than a block");
        payload.extend(1..=pad_length);
        payload.push(pad_length);

        let (iv, padded_message) = payload.split_at_mut(AES_BLOCK_BYTES);
        let iv: &[u8; AES_BLOCK_BYTES] = (&*iv).try_into().expect("a block");
        cbc::Encryptor::<Aes128>::new(&self.encryption_key.into(), &(*iv).into())
            .encrypt_blocks(aes::Block::slice_as_chunks_mut(padded_message).0);
        payload
    }

    /// Decrypts a payload, or returns `None` if its length or padding is invalid.
    pub(crate) fn decrypt(&self, payload: &[u8]) -> Option<Vec<u8>> {
        let (iv, ciphertext) = payload.split_first_chunk::<AES_BLOCK_BYTES>()?;
        let mut message = ciphertext.to_vec();
        let (blocks, remainder) = aes::Block::slice_as_chunks_mut(&mut message);
        if !remainder.is_empty() {
            return None;
        }
        cbc::Decryptor::<Aes128>::new(&self.encryption_key.into(), &(*iv).into()).decrypt_blocks(blocks);
        let pad_length = usize::from(*message.last()?);
        message.truncate(message.len().checked_sub(pad_length + 1)?);
        Some(message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn keys() -> SessionKeys {
        SessionKeys::new(Cipher::Suite17, &Cipher::Suite17.hmac_key(b"a session"))
    }

    proptest! {
        #[test]
        fn encryption_round_trips(message in prop::collection::vec(any::<u8>(), 0..70)) {
            let payload = keys().encrypt(&message);
            prop_assert_eq!(payload.len() % AES_BLOCK_BYTES, 0);
            prop_assert_eq!(keys().decrypt(&payload), Some(message));
        }

        #[test]
        fn decrypting_arbitrary_bytes_does_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..70)) {
            let _ = keys().decrypt(&bytes);
        }
    }
}

//! Parses `OpenPGP` public keyrings for their fingerprints, user IDs, expiration and revocation.
//!
//! [`parse`] returns a [`Keyring`] of [`Key`]s with their [`Subkey`]s. It implements enough of RFC 9580 (and
//! its predecessor RFC 4880) to check the key of a package repository before a package manager uses it: ASCII
//! armour with its checksum, public keys and subkeys of versions 4 to 6, user IDs, and the expiration and
//! revocation in self-signatures.
//!
//! Signatures are parsed but not verified; that is left to the program that trusts the key. A key is
//! identified by its fingerprint, which this crate computes.
//!
//! ```
//! # let text = include_bytes!("../../tests/key.asc");
//! let keyring = pki::openpgp::parse(text)?;
//! assert_eq!(keyring.encoding, pki::openpgp::Encoding::Armoured);
//! let key = &keyring.keys[0];
//! assert_eq!(key.user_ids, ["Example <key@example.org>"]);
//! assert!(!key.is_expired(1_800_000_000));
//! # Ok::<(), pki::openpgp::Error>(())
//! ```

mod armour;
mod key;
mod packet;
mod signature;

pub use key::{Key, Subkey};

use fault::{Fault, FaultKind};

/// The maximum size of a keyring file that callers should read.
pub const MAX_KEYRING_BYTES: u64 = 1 << 20;

/// A parsed keyring of public keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Keyring {
    /// Whether the keyring file was ASCII-armoured or binary.
    pub encoding: Encoding,
    /// The number of armoured blocks in the input. apt reads only the first.
    pub block_count: usize,
    /// The keys, in order; at least one.
    pub keys: Vec<Key>,
    /// The packets, without armour.
    pub bytes: Vec<u8>,
}

/// The encoding of a keyring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// ASCII armour: `-----BEGIN PGP PUBLIC KEY BLOCK-----`.
    Armoured,
    /// Binary packets.
    Binary,
}

/// The reason why the input is not a valid public keyring.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The input has no armoured block and does not start with a public key packet.
    #[error("not an OpenPGP key")]
    NotAKey,
    /// The ASCII armour is malformed.
    #[error("line {line}: {reason}")]
    Armour {
        /// The line number, starting at 1.
        line: u32,
        /// A description of the problem.
        reason: &'static str,
    },
    /// A packet is truncated or malformed.
    #[error("byte {offset}: {reason}")]
    Packet {
        /// The byte offset of the packet, after decoding any armour.
        offset: usize,
        /// A description of the problem.
        reason: &'static str,
    },
    /// The input contains a secret key.
    #[error("it contains a secret key, which does not belong in a machine's keyring")]
    SecretKey,
    /// The key version is obsolete or unknown.
    #[error("a key of version {0} is not supported")]
    UnsupportedVersion(u8),
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }
}

impl Keyring {
    /// Encodes all keys as one armoured block.
    pub fn to_armoured(&self) -> String {
        armour::encode_block(&self.bytes)
    }
}

/// Parses an armoured or binary keyring.
///
/// # Errors
/// Returns the first problem found in the input.
pub fn parse(bytes: &[u8]) -> Result<Keyring, Error> {
    // A packet's first byte has its high bit set. In text, only a byte order mark is expected to start that
    // way.
    let is_binary =
        bytes.first().is_some_and(|first| first & 0x80 != 0 && !bytes.starts_with(b"\xef\xbb\xbf"));
    let (encoding, block_count, bytes) = if is_binary {
        (Encoding::Binary, 0, bytes.to_vec())
    } else {
        let blocks = armour::decode_blocks(bytes)?;
        (Encoding::Armoured, blocks.len(), blocks.concat())
    };
    let keys = key::parse_keys(&bytes)?;
    Ok(Keyring { encoding, block_count, keys, bytes })
}

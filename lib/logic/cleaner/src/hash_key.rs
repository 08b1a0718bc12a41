//! Reads the key of a `hash` rule.

use fault::{Error, SecretRef};

use crate::warning::Warning;

/// The minimum length of a key, so that it cannot be guessed.
const MIN_KEY_BYTES: usize = 16;

/// A function that returns the bytes of a secret unchanged, such as `cli::read_secret_bytes`.
pub type ReadSecret<'a> = &'a dyn Fn(&SecretRef) -> fault::Result<Vec<u8>>;

/// The HMAC key of a `hash` rule.
pub struct HashKey {
    /// The bytes of the secret, without the line ends that follow them.
    pub bytes: Vec<u8>,
    /// Set if the secret starts with a byte order mark.
    pub warning: Option<Warning>,
}

impl std::fmt::Debug for HashKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HashKey").finish_non_exhaustive()
    }
}

impl HashKey {
    /// Reads a key.
    ///
    /// # Errors
    /// Fails if the secret cannot be read, or is too short.
    pub fn read(secret: &SecretRef, read_secret: ReadSecret) -> fault::Result<Self> {
        let mut bytes = read_secret(secret)?;
        while bytes.last().is_some_and(|byte| matches!(byte, b'\n' | b'\r')) {
            bytes.pop();
        }
        if bytes.len() < MIN_KEY_BYTES {
            let reason = format!("shorter than {MIN_KEY_BYTES} bytes");
            return Err(Error::invalid(format!("reading the key {secret}"), reason)
                .hint("create one with openssl rand -base64 32"));
        }

        // Without the mark, every hash would differ from those that are stored.
        let mut warning = None;
        if bytes.starts_with(b"\xef\xbb\xbf") || bytes.starts_with(b"\xff\xfe") {
            warning = Some(Warning::with_hint(
                format!("the key {secret} starts with a byte order mark, which counts as part of it"),
                "keep the file as it is; saved in another encoding, it gives other hashes",
            ));
        }
        Ok(Self { bytes, warning })
    }
}

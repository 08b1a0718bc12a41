//! Content digests: parsing, hashing and verification.

use std::fmt;
use std::io::{self, Read, Write};
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256, Sha512};

use crate::{Descriptor, Error};

/// A content digest, such as `sha256:e3b0…`: an algorithm and a lower-case hex hash.
///
/// [OCI image specification, descriptor.md, "Digests"](https://github.com/opencontainers/image-spec/blob/main/descriptor.md#digests).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Digest(String);

/// A digest algorithm that an image may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Algorithm {
    /// SHA-256, which almost all images use.
    Sha256,
    /// SHA-512, which the OCI image specification also registers.
    Sha512,
}

impl Algorithm {
    /// Returns the name used in digests and in the blob directories of a layout.
    pub fn name(self) -> &'static str {
        match self {
            Self::Sha256 => "sha256",
            Self::Sha512 => "sha512",
        }
    }

    fn hex_length(self) -> usize {
        match self {
            Self::Sha256 => 64,
            Self::Sha512 => 128,
        }
    }
}

impl Digest {
    /// Computes the SHA-256 digest of `content`.
    pub fn sha256(content: &[u8]) -> Self {
        let mut hasher = Hasher::new(Algorithm::Sha256);
        hasher.update(content);
        hasher.finalize()
    }

    /// Returns the hash algorithm that the digest's prefix names.
    pub fn algorithm(&self) -> Algorithm {
        if self.0.starts_with("sha256:") { Algorithm::Sha256 } else { Algorithm::Sha512 }
    }

    /// The hash in lower-case hex.
    pub fn hex(&self) -> &str {
        self.0.split_once(':').map_or("", |(_, hex)| hex)
    }

    /// Returns the path of the blob in an OCI layout: `blobs/sha256/…`.
    pub fn blob_path(&self) -> String {
        format!("blobs/{}/{}", self.algorithm().name(), self.hex())
    }

    /// Returns the digest as text: `sha256:…`.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for Digest {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let invalid_digest_error =
            || Error::Unreadable(format!("`{text}` is not a digest, such as sha256: and 64 hex digits"));
        let (name, hex) = text.split_once(':').ok_or_else(invalid_digest_error)?;
        let algorithm = match name {
            "sha256" => Algorithm::Sha256,
            "sha512" => Algorithm::Sha512,
            _ => return Err(Error::Unsupported(format!("`{text}`: only sha256 and sha512 are supported"))),
        };

        let is_lower_hex = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        if hex.len() == algorithm.hex_length() && hex.bytes().all(is_lower_hex) {
            Ok(Self(text.to_owned()))
        } else {
            Err(invalid_digest_error())
        }
    }
}

impl TryFrom<String> for Digest {
    type Error = Error;

    fn try_from(text: String) -> Result<Self, Error> {
        text.parse()
    }
}

impl From<Digest> for String {
    fn from(digest: Digest) -> Self {
        digest.0
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Computes the digest of the bytes written to it.
#[derive(Clone, Debug)]
pub struct Hasher(HasherState);

#[derive(Clone, Debug)]
enum HasherState {
    Sha256(Sha256),
    Sha512(Sha512),
}

impl Hasher {
    /// Creates a hasher for `algorithm`.
    pub fn new(algorithm: Algorithm) -> Self {
        Self(match algorithm {
            Algorithm::Sha256 => HasherState::Sha256(Sha256::new()),
            Algorithm::Sha512 => HasherState::Sha512(Sha512::new()),
        })
    }

    /// Adds bytes to the hash.
    pub fn update(&mut self, content: &[u8]) {
        match &mut self.0 {
            HasherState::Sha256(state) => state.update(content),
            HasherState::Sha512(state) => state.update(content),
        }
    }

    /// Returns the digest of all bytes added.
    pub fn finalize(self) -> Digest {
        let (mut digest_text, hash_bytes) = match self.0 {
            HasherState::Sha256(state) => ("sha256:".to_owned(), state.finalize().to_vec()),
            HasherState::Sha512(state) => ("sha512:".to_owned(), state.finalize().to_vec()),
        };
        data_encoding::HEXLOWER.encode_append(&hash_bytes, &mut digest_text);
        Digest(digest_text)
    }
}

impl Write for Hasher {
    fn write(&mut self, content: &[u8]) -> io::Result<usize> {
        self.update(content);
        Ok(content.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A blob reader that fails if the size or digest does not match the descriptor. The digest is checked at the
/// end of the stream.
#[derive(Debug)]
pub struct VerifyingReader<R> {
    inner: R,
    hasher: Option<Hasher>,
    expected_digest: Digest,
    remaining_bytes: u64,
}

impl<R: Read> VerifyingReader<R> {
    /// Wraps `inner`, which must yield the content that `blob` describes.
    pub fn new(inner: R, blob: &Descriptor) -> Self {
        let hasher = Some(Hasher::new(blob.digest.algorithm()));
        Self { inner, hasher, expected_digest: blob.digest.clone(), remaining_bytes: blob.size }
    }
}

impl<R: Read> Read for VerifyingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if buffer.is_empty() {
            return Ok(0);
        }

        let bytes_read = self.inner.read(buffer)?;
        let Some(hasher) = &mut self.hasher else { return Ok(bytes_read) };
        let Some(remaining_bytes) = self.remaining_bytes.checked_sub(bytes_read as u64) else {
            let limit = "its descriptor says".to_owned();
            return Err(Error::TooLarge { subject: self.expected_digest.to_string(), limit }.into());
        };

        self.remaining_bytes = remaining_bytes;
        if bytes_read > 0 {
            hasher.update(&buffer[..bytes_read]);
            return Ok(bytes_read);
        }
        if self.remaining_bytes > 0 {
            return Err(Error::Truncated(self.expected_digest.to_string()).into());
        }

        let actual_digest = self.hasher.take().map(Hasher::finalize);
        match actual_digest {
            Some(actual_digest) if actual_digest != self.expected_digest => {
                Err(Error::DigestMismatch { expected: self.expected_digest.clone(), found: actual_digest }
                    .into())
            }
            _ => Ok(0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EMPTY_CONTENT_DIGEST: &str =
        "sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";

    #[test]
    fn parsing_validates_a_digest() {
        assert_eq!(Digest::sha256(b"").as_str(), EMPTY_CONTENT_DIGEST);
        assert_eq!(EMPTY_CONTENT_DIGEST.parse::<Digest>().unwrap().hex(), &EMPTY_CONTENT_DIGEST[7..]);
        for invalid in [
            "",
            "sha256:",
            "sha256:../../etc/passwd",
            &EMPTY_CONTENT_DIGEST.to_uppercase(),
            &EMPTY_CONTENT_DIGEST[..70],
            "md5:00",
        ] {
            assert!(invalid.parse::<Digest>().is_err(), "{invalid}");
        }
    }

    #[test]
    fn rejects_a_blob_with_the_wrong_size_or_digest() {
        let blob = Descriptor::from_content("text/plain", b"hello");
        let read_verified = |content: &[u8]| {
            io::copy(&mut VerifyingReader::new(content, &blob), &mut io::sink()).map_err(Error::from)
        };
        assert_eq!(read_verified(b"hello").unwrap(), 5);
        assert_eq!(read_verified(b"hell").unwrap_err().code(), "truncated");
        assert_eq!(read_verified(b"hello!").unwrap_err().code(), "too_large");
        assert_eq!(read_verified(b"HELLO").unwrap_err().code(), "digest_mismatch");
    }
}

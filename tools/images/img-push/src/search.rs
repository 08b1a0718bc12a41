//! Searches one file for secrets, also inside archives.

use std::cell::Cell;
use std::io::{self, BufReader, Read};

use memchr::memmem::Finder;

use crate::archives;

/// A shorter password may be an ordinary word of some file.
const MIN_PASSWORD_BYTES: usize = 16;
const CHUNK_BYTES: usize = 32 << 10;

// The limits against decompression bombs. The ratio applies only above `RATIO_EXEMPT_BYTES`.
const MAX_NESTING_DEPTH: usize = 16;
const MAX_COMPRESSION_RATIO: u64 = 200;
const RATIO_EXEMPT_BYTES: u64 = 4 << 30;

/// A text that no image may have.
pub(crate) struct Secret {
    name: &'static str,
    finder: Finder<'static>,
}

impl Secret {
    fn new(name: &'static str, text: &[u8]) -> Self {
        Self { name, finder: Finder::new(text).into_owned() }
    }

    /// Takes the second line of the key's body. The first is alike in all keys of one kind.
    pub(crate) fn of_key(key: &[u8]) -> Self {
        let lines = key.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
        let mut body = lines.skip_while(|line| !line.ends_with(b"PRIVATE KEY-----")).skip(2);
        let line = body.next().filter(|line| line.len() >= MIN_PASSWORD_BYTES && !line.starts_with(b"-"));
        Self::new("the signing key", line.unwrap_or(key.trim_ascii()))
    }

    pub(crate) fn of_password(password: &str) -> Option<Self> {
        if password.len() < MIN_PASSWORD_BYTES {
            return None;
        }
        Some(Self::new("a password of this run", password.as_bytes()))
    }
}

/// The reason why a file must not be published.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Finding {
    /// The file at `location` has a secret. In a location, `!/` follows each archive.
    Secret { location: String, name: &'static str },
    /// The file unpacks to more than the limits allow, so a part of it was not searched.
    TooLarge { location: String },
}

/// Searches a file of this size.
pub(crate) fn find(
    location: &str,
    size: u64,
    content: &mut dyn Read,
    secrets: &[Secret],
) -> io::Result<Option<Finding>> {
    let max_bytes = size.saturating_mul(MAX_COMPRESSION_RATIO).max(RATIO_EXEMPT_BYTES);
    Search { secrets, remaining_bytes: Cell::new(max_bytes) }.find(location, content, 0)
}

struct Search<'a> {
    secrets: &'a [Secret],
    /// The number of bytes that may still be read, of the file and all its members.
    remaining_bytes: Cell<u64>,
}

impl Search<'_> {
    fn find(&self, location: &str, content: &mut dyn Read, depth: usize) -> io::Result<Option<Finding>> {
        if depth > MAX_NESTING_DEPTH {
            return Ok(Some(Finding::TooLarge { location: location.to_owned() }));
        }

        let scanner = Scanner { search: self, content, window: Vec::new(), found_name: None };
        let mut reader = BufReader::with_capacity(CHUNK_BYTES, scanner);
        let in_member = archives::find_in_members(&mut reader, &mut |name, member| match name {
            Some(name) => self.find(&format!("{location}!/{name}"), member, depth + 1),
            None => self.find(location, member, depth + 1),
        })?;
        if in_member.is_some() {
            return Ok(in_member);
        }

        io::copy(&mut reader, &mut io::sink())?;
        if let Some(name) = reader.get_ref().found_name {
            return Ok(Some(Finding::Secret { location: location.to_owned(), name }));
        }
        if self.remaining_bytes.get() == 0 {
            return Ok(Some(Finding::TooLarge { location: location.to_owned() }));
        }
        Ok(None)
    }
}

/// A reader that searches the bytes that pass through it. It ends early at the limit of the search.
struct Scanner<'a, R> {
    search: &'a Search<'a>,
    content: R,
    /// The last bytes, in which a secret may have started.
    window: Vec<u8>,
    found_name: Option<&'static str>,
}

impl<R: Read> Read for Scanner<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Search { secrets, remaining_bytes } = self.search;
        if remaining_bytes.get() == 0 {
            return Ok(0);
        }

        let count = self.content.read(buffer)?;
        remaining_bytes.update(|bytes| bytes.saturating_sub(count as u64));

        self.window.extend_from_slice(&buffer[..count]);
        if let Some(secret) = secrets.iter().find(|secret| secret.finder.find(&self.window).is_some()) {
            self.found_name = Some(secret.name);
        }

        let overlap = secrets.iter().map(|secret| secret.finder.needle().len()).max().unwrap_or_default();
        self.window.drain(..self.window.len().saturating_sub(overlap));
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &[u8] = include_bytes!("../../../../lib/logic/image-signatures/tests/keys/openssl.key");
    const PUBLIC_KEY: &[u8] = include_bytes!("../../../../lib/logic/image-signatures/tests/keys/openssl.pub");

    fn find_key(mut content: &[u8]) -> Option<Finding> {
        find("/a", content.len() as u64, &mut content, &[Secret::of_key(KEY)]).unwrap()
    }

    fn compress(content: &[u8]) -> Vec<u8> {
        zstd::encode_all(content, 1).unwrap()
    }

    #[test]
    fn finds_the_key_across_the_end_of_a_chunk_but_not_its_public_part() {
        for before_end in (0..KEY.len()).step_by(16) {
            let padding = vec![b' '; CHUNK_BYTES - before_end];
            let expected = Finding::Secret { location: "/a".to_owned(), name: "the signing key" };
            assert_eq!(find_key(&[padding.as_slice(), KEY].concat()), Some(expected));
        }
        assert_eq!(find_key(PUBLIC_KEY), None);
    }

    #[test]
    fn a_file_beyond_the_limits_does_not_pass() {
        let too_large = Some(Finding::TooLarge { location: "/a".to_owned() });

        let mut nested = PUBLIC_KEY.to_vec();
        for _ in 0..=MAX_NESTING_DEPTH {
            assert_eq!(find_key(&nested), None);
            nested = compress(&nested);
        }
        assert_eq!(find_key(&nested), too_large);

        let search = Search { secrets: &[], remaining_bytes: Cell::new(100_000) };
        let zeros = compress(&vec![0; 200_000]);
        assert_eq!(search.find("/a", &mut zeros.as_slice(), 0).unwrap(), too_large);
    }
}

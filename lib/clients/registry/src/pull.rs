//! Blobs as they arrive: a stream that breaks off goes on where it was.

use std::io::{self, Read};
use std::sync::Arc;

use http_client::BodyReader;
use oci::{BlobStore, Descriptor, ImageSource};
use url::Url;

use crate::answer::Answer;
use crate::clients::Lent;
use crate::error::asking;
use crate::patience::Patience;
use crate::repository::{Call, REDIRECTS};
use crate::{Error, Repository, Result};

/// An image in a registry.
#[derive(Debug)]
pub(crate) struct Remote {
    repository: Repository,
    /// The manifest that was found first, which everybody reads again.
    root: (Descriptor, Vec<u8>),
}

impl Repository {
    /// An image by its tag or digest; `None` if there is none.
    ///
    /// # Errors
    /// As [`Repository::manifest`].
    pub fn source(&self, version: &str) -> Result<Option<ImageSource>> {
        let Some(root) = self.manifest(version)? else { return Ok(None) };
        let names = if version.contains(':') { Vec::new() } else { vec![version.to_owned()] };
        let found = root.0.clone();
        let store = Arc::new(Remote { repository: self.clone(), root });
        Ok(Some(ImageSource { store, root: found, names, is_synthesized: false }))
    }

    /// The bytes of a blob from `offset` on. Never more than its descriptor
    /// says; who reads checks the digest.
    ///
    /// # Errors
    /// Fails if it is not there, or the registry does not answer.
    pub fn blob(&self, blob: &Descriptor, offset: u64) -> Result<impl Read + Send + use<>> {
        let mut stream = Stream {
            repository: self.clone(),
            url: self.url(&format!("blobs/{}", blob.digest))?,
            size: blob.size,
            at: offset,
            open: None,
            patience: self.host.patience(),
        };
        // An empty rest needs no call, and has no range that could be asked for.
        if offset < blob.size {
            stream.reopen()?;
        }
        Ok(stream)
    }
}

impl BlobStore for Remote {
    fn open_blob(&self, blob: &Descriptor, offset: u64) -> oci::Result<Box<dyn Read + Send>> {
        Ok(Box::new(self.repository.blob(blob, offset)?))
    }

    fn open_manifest(&self, manifest: &Descriptor) -> oci::Result<Box<dyn Read + Send>> {
        if manifest.digest == self.root.0.digest {
            return Ok(Box::new(io::Cursor::new(self.root.1.clone())));
        }
        let found = self.repository.manifest(manifest.digest.as_str())?;
        let missing = || oci::Error::Unreadable(format!("{}: not in {:?}", manifest.digest, self.repository));
        Ok(Box::new(io::Cursor::new(found.ok_or_else(missing)?.1)))
    }
}

/// A blob on its way here.
struct Stream {
    repository: Repository,
    url: Url,
    size: u64,
    at: u64,
    open: Option<(BodyReader, Lent)>,
    patience: Patience,
}

impl Stream {
    /// Asks for what is still missing, as long as that makes sense.
    fn reopen(&mut self) -> Result<()> {
        loop {
            match self.fetch() {
                Ok(open) => {
                    self.open = Some(open);
                    return Ok(());
                }
                Err(error) => self.patience.wait(error)?,
            }
        }
    }

    fn fetch(&self) -> Result<(BodyReader, Lent)> {
        let deadline = self.repository.host.access.deadline;
        let mut call = Call::new("GET", self.url.clone());
        if self.at > 0 {
            call = call.header("range", format!("bytes={}-{}", self.at, self.size.saturating_sub(1)));
        }
        for _ in 0..REDIRECTS {
            let (client, answer) = self
                .repository
                .open(&call, deadline, &mut |client, request| client.send(request, deadline))?;
            let wrong = asking(&call.what());
            let nonsense = |why: String| Error::Nonsense { what: call.what(), why };
            let whole = match answer.status() {
                // Where the blob really is: a store that knows us by the URL alone.
                301 | 302 | 303 | 307 | 308 => {
                    let location = answer.header("location").unwrap_or_default();
                    call.url = self.repository.host.follow(&call.url, location)?;
                    continue;
                }
                200 => true,
                206 => false,
                _ => return Err(wrong(Answer::read(answer).map_or_else(|error| error, Answer::refusal))),
            };
            let begins = answer.header("content-range").and_then(begins);
            if !whole && begins.is_some_and(|begins| begins != self.at) {
                return Err(nonsense("it sends another part than requested".to_owned()));
            }
            let wanted = if whole { self.size } else { self.size - self.at };
            if let Some(length) = answer.content_length().filter(|length| *length != wanted) {
                return Err(nonsense(format!("it sends {length} bytes instead of {wanted}")));
            }
            let mut reader = answer.reader();
            if whole {
                // It knows no ranges: what was here before comes once more.
                let passed = io::copy(&mut reader.by_ref().take(self.at), &mut io::sink());
                passed.map_err(|error| broken(&call.what(), error))?;
            }
            return Ok((reader, client));
        }
        Err(Error::Nonsense { what: call.what(), why: "it redirects too often".to_owned() })
    }
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let room = usize::try_from(self.size.saturating_sub(self.at))
            .map_or(buffer.len(), |left| left.min(buffer.len()));
        if room == 0 {
            return Ok(0);
        }
        loop {
            let error = match self.open.as_mut().map(|(reader, _)| reader.read(&mut buffer[..room])) {
                Some(Ok(read @ 1..)) => {
                    self.at += read as u64;
                    self.patience.renew();
                    return Ok(read);
                }
                Some(Err(error)) => broken(self.url.as_str(), error),
                Some(Ok(0)) | None => broken(self.url.as_str(), io::ErrorKind::ConnectionReset.into()),
            };
            self.open = None;
            self.patience.wait(error).and_then(|()| self.reopen()).map_err(oci::Error::from)?;
        }
    }
}

/// A body that broke off, as the error of its call.
fn broken(what: &str, error: io::Error) -> Error {
    let source = error.downcast::<http_client::Error>();
    let text = |error: io::Error| http_client::Error::Connection { code: "reset", text: error.to_string() };
    asking(what)(source.unwrap_or_else(text))
}

/// The first byte of `Content-Range: bytes 5-9/10`.
fn begins(range: &str) -> Option<u64> {
    range.trim().strip_prefix("bytes")?.trim().split_once('-')?.0.parse().ok()
}

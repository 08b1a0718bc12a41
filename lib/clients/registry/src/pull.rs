//! Blob downloads, which resume after a broken connection.

use std::io::{self, Read};
use std::sync::Arc;

use fault::Fault;
use http_client::BodyReader;
use oci::{BlobStore, Descriptor, Digest, ImageSource};
use process::Retry;

use crate::client_pool::PooledClient;
use crate::error::with_context;
use crate::host::LazyHost;
use crate::remote::{ApiCall, MAX_REDIRECTS, Remote};
use crate::repository::{Lookup, Route};
use crate::response::BufferedResponse;
use crate::{Error, Repository, Result};

/// A [`BlobStore`] for an image in a registry.
#[derive(Debug)]
pub(crate) struct RemoteStore {
    repository: Repository,
    /// The root manifest, cached because every reader fetches it again.
    root: (Descriptor, Vec<u8>),
}

impl Repository {
    /// Opens an image by tag or digest; `None` if it does not exist.
    ///
    /// # Errors
    /// See [`Repository::manifest`].
    pub fn source(&self, version: &str) -> Result<Option<ImageSource>> {
        let Some(root) = self.manifest(version)? else { return Ok(None) };
        let names = if version.contains(':') { Vec::new() } else { vec![version.to_owned()] };
        let descriptor = root.0.clone();
        let store = Arc::new(RemoteStore { repository: self.clone(), root });
        Ok(Some(ImageSource { store, root: descriptor, names, is_synthesized: false }))
    }

    /// Returns a reader for a blob from `offset` on. It never yields more than the descriptor's size; the
    /// caller must verify the digest.
    ///
    /// # Errors
    /// Fails if the blob does not exist or the registry does not respond.
    pub fn blob(&self, blob: &Descriptor, offset: u64) -> Result<impl Read + Send + use<>> {
        let mut stream = BlobDownload {
            repository: self.clone(),
            digest: blob.digest.clone(),
            size: blob.size,
            offset,
            connection: None,
            retries: self.config.retry(),
        };

        // With no bytes remaining, there is no range to request.
        if offset < blob.size {
            stream.reopen()?;
        }
        Ok(stream)
    }
}

impl BlobStore for RemoteStore {
    fn open_blob(&self, blob: &Descriptor, offset: u64) -> oci::Result<Box<dyn Read + Send>> {
        Ok(Box::new(self.repository.blob(blob, offset)?))
    }

    fn open_manifest(&self, manifest: &Descriptor) -> oci::Result<Box<dyn Read + Send>> {
        if manifest.digest == self.root.0.digest {
            return Ok(Box::new(io::Cursor::new(self.root.1.clone())));
        }
        let fetched_manifest = self.repository.manifest(manifest.digest.as_str())?;
        let missing_manifest_error =
            || oci::Error::Unreadable(format!("{}: not in {:?}", manifest.digest, self.repository));
        Ok(Box::new(io::Cursor::new(fetched_manifest.ok_or_else(missing_manifest_error)?.1)))
    }
}

/// A blob download that reconnects after errors, to the same server or the next one.
struct BlobDownload {
    repository: Repository,
    digest: Digest,
    size: u64,
    offset: u64,
    connection: Option<Connection>,
    retries: Retry,
}

/// A response whose body is being read.
struct Connection {
    body: BodyReader,
    /// The request, for messages.
    context: String,
    host: Arc<LazyHost>,
    _client: PooledClient,
}

impl BlobDownload {
    /// Requests the remaining bytes, retrying transient errors.
    fn reopen(&mut self) -> Result<()> {
        loop {
            let fetch = |remote: &Remote, route: &Route| match self.fetch(remote, &route.host) {
                // A mirror need not have every blob.
                Err(error) if error.status() == Some(404) && !self.repository.is_origin(route) => Ok(None),
                result => result.map(Some),
            };
            match self.repository.ask_each(Lookup::Digest, fetch) {
                Ok(connection) => {
                    self.connection = connection;
                    return Ok(());
                }
                Err(failure)
                    if failure.is_retryable && self.retries.wait(failure.error.retry_after()).is_ok() => {}
                Err(failure) => return Err(failure.error),
            }
        }
    }

    fn fetch(&self, remote: &Remote, host: &Arc<LazyHost>) -> Result<Connection> {
        let deadline = self.repository.config.deadline;
        let mut call = ApiCall::new("GET", remote.url(&format!("blobs/{}", self.digest))?);
        if self.offset > 0 {
            call = call.header("range", format!("bytes={}-{}", self.offset, self.size.saturating_sub(1)));
        }

        for _ in 0..MAX_REDIRECTS {
            let (client, response) = remote
                .send_authorized(&call, deadline, &mut |client, request| client.send(request, deadline))?;
            let request_error = with_context(&call.describe());
            let invalid_response_error =
                |reason: String| Error::InvalidResponse { context: call.describe(), reason };
            let is_full_body = match response.status() {
                // A redirect to blob storage, which authorizes the request by its URL alone.
                301 | 302 | 303 | 307 | 308 => {
                    let location = response.header("location").unwrap_or_default();
                    call.url = remote.host.resolve_location(&call.url, location)?;
                    continue;
                }
                200 => true,
                206 => false,
                _ => {
                    return Err(request_error(
                        BufferedResponse::read(response)
                            .map_or_else(|error| error, BufferedResponse::into_error),
                    ));
                }
            };

            let range_start = response.header("content-range").and_then(content_range_start);
            if !is_full_body && range_start.is_some_and(|range_start| range_start != self.offset) {
                return Err(invalid_response_error("it sends another part than requested".to_owned()));
            }

            let expected_bytes = if is_full_body { self.size } else { self.size - self.offset };
            if let Some(length) = response.content_length().filter(|length| *length != expected_bytes) {
                return Err(invalid_response_error(format!(
                    "it sends {length} bytes instead of {expected_bytes}"
                )));
            }

            let mut reader = response.reader();
            if is_full_body {
                // The server ignored the range, so skip the bytes that were already read.
                let skip_result = io::copy(&mut reader.by_ref().take(self.offset), &mut io::sink());
                skip_result.map_err(|error| body_error(&call.describe(), error))?;
            }

            return Ok(Connection {
                body: reader,
                context: call.describe(),
                host: Arc::clone(host),
                _client: client,
            });
        }

        Err(Error::InvalidResponse { context: call.describe(), reason: "it redirects too often".to_owned() })
    }
}

impl Read for BlobDownload {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let limit = usize::try_from(self.size.saturating_sub(self.offset))
            .map_or(buffer.len(), |remaining| remaining.min(buffer.len()));
        if limit == 0 {
            return Ok(0);
        }

        loop {
            if let Some(connection) = &mut self.connection {
                let error = match connection.body.read(&mut buffer[..limit]) {
                    Ok(0) => io::ErrorKind::ConnectionReset.into(),
                    Ok(count) => {
                        self.offset += count as u64;
                        self.retries.reset();
                        return Ok(count);
                    }
                    Err(error) => error,
                };
                let error = body_error(&connection.context, error);
                connection.host.mark_down();
                self.connection = None;
                self.retries.after(error).map_err(oci::Error::from)?;
            }

            self.reopen().map_err(oci::Error::from)?;
        }
    }
}

/// Converts an error from reading a response body into an error of its request.
fn body_error(context: &str, error: io::Error) -> Error {
    let source = error.downcast::<http_client::Error>();
    let as_reset =
        |error: io::Error| http_client::Error::Connection { code: "reset", text: error.to_string() };
    with_context(context)(source.unwrap_or_else(as_reset))
}

/// Parses the first offset from `Content-Range: bytes 5-9/10`.
fn content_range_start(range: &str) -> Option<u64> {
    range.trim().strip_prefix("bytes")?.trim().split_once('-')?.0.parse().ok()
}

//! Blob uploads ([distribution specification, "Pushing
//! blobs"](https://github.com/opencontainers/distribution-spec/blob/main/spec.md#pushing-blobs)).

use std::io::Read;
use std::sync::atomic::AtomicU64;
use std::time::Instant;

use oci::Descriptor;
use url::Url;

use crate::error::with_context;
use crate::hashed_blob::HashedBlob;
use crate::remote::{ApiCall, Remote};
use crate::response::BufferedResponse;
use crate::{Error, Result};

/// Blobs up to this size are sent from memory in a single request.
const MAX_MONOLITHIC_BYTES: u64 = 1 << 20;
/// The largest chunk size after a proxy has rejected the whole blob as too large.
const MAX_CHUNK_BYTES: u64 = 64 << 20;
/// Multiplies the stall timeout for the final PUT, because the registry may copy the whole blob into place
/// before it responds.
const COMMIT_TIMEOUT_FACTOR: u32 = 10;

/// The outcome of pushing one blob.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlobOutcome {
    /// The target already had the blob.
    Skipped,
    /// The registry mounted the blob from another repository.
    Mounted,
    /// The blob was transferred.
    Uploaded,
}

/// A function that opens a blob's content at a byte offset.
pub type BlobOpener<'a> = &'a dyn Fn(u64) -> oci::Result<Box<dyn Read + 'a>>;

struct Upload {
    url: Url,
    /// The number of bytes that the registry has received.
    offset: u64,
    /// The maximum number of bytes per request.
    chunk_bytes: u64,
}

impl Remote {
    /// Whether the repository has a blob.
    ///
    /// # Errors
    /// Fails if the registry does not respond, or reports a different size.
    pub(crate) fn has_blob(&self, blob: &Descriptor) -> Result<bool> {
        let call = ApiCall::new("HEAD", self.url(&format!("blobs/{}", blob.digest))?);
        let response = self.execute(&call)?;
        match response.status {
            // Some registries report a length of 0, because a HEAD response has no body.
            200 => match response.content_length.filter(|length| ![0, blob.size].contains(length)) {
                Some(length) => {
                    let reason = format!("it has {length} bytes instead of {}", blob.size);
                    Err(Error::InvalidResponse { context: call.describe(), reason })
                }
                None => Ok(true),
            },
            // Usually 404, but some registries deny reads and still allow pushes.
            _ => Ok(false),
        }
    }

    /// Pushes a blob unless the repository has it. After a broken connection the upload resumes, if the
    /// registry supports that. `transferred` counts the bytes sent.
    ///
    /// # Errors
    /// Fails if the registry rejects the blob, or the content does not match its digest.
    pub(crate) fn push_blob<'a>(
        &self,
        blob: &'a Descriptor,
        content: BlobOpener<'a>,
        transferred: &'a AtomicU64,
    ) -> Result<BlobOutcome> {
        if self.has_blob(blob)? {
            return Ok(BlobOutcome::Skipped);
        }

        for mount_source in &self.mount_sources {
            let query = format!("blobs/uploads/?mount={}&from={mount_source}", blob.digest);
            let call = ApiCall::new("POST", self.url(&query)?);
            let response = self.execute(&call)?;
            if response.status == 201 {
                return Ok(BlobOutcome::Mounted);
            }
            // The registry started an upload instead of mounting; cancel it, since it is not needed yet.
            if let (202, Some(location)) = (response.status, &response.location) {
                let _ = self
                    .execute_once(&ApiCall::new("DELETE", self.host.resolve_location(&call.url, location)?));
            }
        }

        let mut source = HashedBlob::new(blob, content, transferred);
        let mut retries = self.host.config.retry();
        let mut upload = self.start_upload()?;
        let mut max_offset = 0;

        loop {
            let error = match self.complete_upload(&mut upload, &mut source) {
                Ok(()) => return Ok(BlobOutcome::Uploaded),
                Err(error) => error,
            };
            match error.status() {
                // A proxy limits the body size; smaller chunks may pass.
                Some(413) if upload.chunk_bytes > MAX_MONOLITHIC_BYTES => {
                    upload.chunk_bytes = (upload.chunk_bytes / 2).min(MAX_CHUNK_BYTES);
                }
                // These errors may concern only this upload session, so a new one can succeed.
                Some(400 | 404 | 416) => retries.wait(None).map_err(|_| error)?,
                _ => retries.after(error)?,
            }

            // The upload may have completed, with only the response lost.
            if source.is_fully_read() && self.has_blob(blob)? {
                return Ok(BlobOutcome::Uploaded);
            }

            upload = self.resume_upload(upload, source.bytes_read())?;
            if upload.offset > max_offset {
                max_offset = upload.offset;
                retries.reset();
            }
        }
    }

    fn start_upload(&self) -> Result<Upload> {
        let call = ApiCall::new("POST", self.url("blobs/uploads/")?);
        let response = self.execute(&call)?.error_for_status().map_err(with_context(&call.describe()))?;
        let url = self.host.resolve_location(&call.url, response.location.as_deref().unwrap_or_default())?;
        Ok(Upload { url, offset: 0, chunk_bytes: u64::MAX })
    }

    /// Queries how much of an upload has arrived. Starts a new upload if the registry has discarded this one
    /// or claims more than the `sent` bytes.
    fn resume_upload(&self, upload: Upload, sent: u64) -> Result<Upload> {
        let call = ApiCall::new("GET", upload.url.clone());
        let response = self.execute(&call)?;

        // In response to this request, Quay reports one byte more than it has (`fetch_existing_upload` in its
        // `endpoints/v2/blob.py`), and it rejects a chunk after a gap.
        let offset =
            response.received_bytes.unwrap_or_default().saturating_sub(response.has_range_unit.into());
        match response {
            BufferedResponse { status: 200..300, location, .. } if offset <= sent => {
                let url = location
                    .map_or(Ok(upload.url), |location| self.host.resolve_location(&call.url, &location))?;
                Ok(Upload { url, offset, ..upload })
            }
            _ => Ok(Upload { chunk_bytes: upload.chunk_bytes, ..self.start_upload()? }),
        }
    }

    /// Sends the remaining bytes and commits the upload.
    fn complete_upload(&self, upload: &mut Upload, source: &mut HashedBlob) -> Result<()> {
        let blob = source.blob;
        let mut final_body = Vec::new();
        if blob.size <= MAX_MONOLITHIC_BYTES && upload.offset == 0 {
            // Reading one extra byte detects content that is too long.
            source
                .read_from(0)?
                .take(blob.size + 1)
                .read_to_end(&mut final_body)
                .map_err(oci::Error::from)?;
        } else {
            while upload.offset < blob.size {
                self.send_chunk(upload, source)?;
            }
        }

        source.verify()?;
        let mut url = upload.url.clone();
        url.query_pairs_mut().append_pair("digest", blob.digest.as_str());

        let mut call = ApiCall::new("PUT", url).header("content-type", "application/octet-stream");
        call.body = final_body;
        let config = &self.host.config;
        let deadline = config.deadline.min(Instant::now() + config.stall_timeout * COMMIT_TIMEOUT_FACTOR);
        let (_client, response) = self.send_authorized(&call, deadline, &mut |client, request| {
            client
                .send(&request.clone().stall_timeout(config.stall_timeout * COMMIT_TIMEOUT_FACTOR), deadline)
        })?;
        let response = BufferedResponse::read(response)
            .and_then(BufferedResponse::error_for_status)
            .map_err(with_context(&call.describe()))?;
        let reported_digest =
            response.digest.filter(|reported_digest| reported_digest.algorithm() == blob.digest.algorithm());

        match reported_digest.filter(|reported_digest| *reported_digest != blob.digest) {
            Some(found) => {
                Err(Error::DigestMismatch { context: call.describe(), expected: blob.digest.clone(), found })
            }
            None => Ok(()),
        }
    }

    fn send_chunk(&self, upload: &mut Upload, source: &mut HashedBlob) -> Result<()> {
        let end = source.blob.size.min(upload.offset.saturating_add(upload.chunk_bytes));
        let length = end - upload.offset;
        let call = ApiCall::new("PATCH", upload.url.clone())
            .header("content-type", "application/octet-stream")
            .header("content-range", format!("{}-{}", upload.offset, end - 1));
        let deadline = self.host.config.deadline;
        let (_client, response) = self.send_authorized(&call, deadline, &mut |client, request| {
            let mut body =
                source.read_from(upload.offset).map_err(|error| http_client::Error::Body(error.into()))?;
            client.send_streaming(request, &mut body, length, deadline)
        })?;

        let response = BufferedResponse::read(response)
            .and_then(BufferedResponse::error_for_status)
            .map_err(with_context(&call.describe()))?;
        upload.url =
            self.host.resolve_location(&call.url, response.location.as_deref().unwrap_or_default())?;

        // ECR repeats the first chunk's range. If a chunk was really lost, the commit fails on the digest.
        let is_current = |bytes: &u64| upload.offset == 0 || *bytes > upload.offset;
        let received_bytes = response.received_bytes.filter(is_current).unwrap_or(end);
        if received_bytes <= upload.offset || received_bytes > end {
            let reason = format!("it has {received_bytes} bytes after {end} were sent");
            return Err(Error::InvalidResponse { context: call.describe(), reason });
        }

        upload.offset = received_bytes;
        Ok(())
    }
}

//! Blobs on their way to a registry
//! ([distribution specification, "Pushing blobs"](https://github.com/opencontainers/distribution-spec/blob/main/spec.md#pushing-blobs)).

use std::io::Read;
use std::sync::atomic::AtomicU64;
use std::time::Instant;

use oci::Descriptor;
use url::Url;

use crate::answer::Answer;
use crate::checked::Checked;
use crate::error::asking;
use crate::repository::Call;
use crate::{Error, Repository, Result};

/// Blobs up to this size go in one call, from memory.
const SMALL: u64 = 1 << 20;
/// What is sent at once if a proxy finds the whole too large.
const PART: u64 = 64 << 20;
/// A finished upload may be moved to where it belongs, byte for byte, before the registry answers.
const MOVING: u32 = 10;

/// What became of a blob.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Given {
    /// It was there.
    Skipped,
    /// The registry took it from another repository.
    Mounted,
    /// It was sent.
    Uploaded,
}

/// Where a blob's bytes come from: what comes after so many.
pub type Content<'a> = &'a dyn Fn(u64) -> oci::Result<Box<dyn Read + 'a>>;

/// An upload the registry has begun.
struct Upload {
    url: Url,
    /// How many bytes are there.
    at: u64,
    /// How many bytes may be sent at once.
    part: u64,
}

impl Repository {
    /// Whether a blob is there.
    ///
    /// # Errors
    /// Fails if the registry does not answer, or has one of another size.
    pub fn has_blob(&self, blob: &Descriptor) -> Result<bool> {
        let call = Call::new("HEAD", self.url(&format!("blobs/{}", blob.digest))?);
        let answer = self.ask(&call)?;
        match answer.status {
            // Some say 0, as there is no body.
            200 => match answer.length.filter(|length| ![0, blob.size].contains(length)) {
                Some(length) => {
                    let why = format!("it has {length} bytes instead of {}", blob.size);
                    Err(Error::Nonsense { what: call.what(), why })
                }
                None => Ok(true),
            },
            // 404, as a rule; some let nobody look, but everybody push.
            _ => Ok(false),
        }
    }

    /// Brings a blob to the registry, if it is not there. What has arrived when
    /// a connection breaks stays there, if the registry lets it. `moved` counts
    /// the bytes that are sent.
    ///
    /// # Errors
    /// Fails if the registry does not take it, or it is not what its digest says.
    pub fn give<'a>(
        &self,
        blob: &'a Descriptor,
        content: Content<'a>,
        moved: &'a AtomicU64,
    ) -> Result<Given> {
        if self.has_blob(blob)? {
            return Ok(Given::Skipped);
        }
        for neighbour in &self.neighbours {
            let query = format!("blobs/uploads/?mount={}&from={neighbour}", blob.digest);
            let call = Call::new("POST", self.url(&query)?);
            let answer = self.ask(&call)?;
            if answer.status == 201 {
                return Ok(Given::Mounted);
            }
            // It began an upload in its place, which nobody needs yet.
            if let (202, Some(location)) = (answer.status, &answer.location) {
                let _ = self.ask_once(&Call::new("DELETE", self.host.follow(&call.url, location)?));
            }
        }
        let mut source = Checked::new(blob, content, moved);
        let mut patience = self.host.patience();
        let mut upload = self.begin()?;
        let mut farthest = 0;
        loop {
            let error = match self.carry_on(&mut upload, &mut source) {
                Ok(()) => return Ok(Given::Uploaded),
                Err(error) => error,
            };
            match error.status() {
                // A proxy's bound: smaller parts may pass.
                Some(413) if upload.part > SMALL => upload.part = (upload.part / 2).min(PART),
                // What it says of this upload, it may not say of the next one.
                Some(400 | 404 | 416) => patience.again(error)?,
                _ => patience.wait(error)?,
            }
            // The answer may be all that was lost.
            if source.is_read() && self.has_blob(blob)? {
                return Ok(Given::Uploaded);
            }
            upload = self.take_up(upload, source.read())?;
            if upload.at > farthest {
                farthest = upload.at;
                patience.renew();
            }
        }
    }

    /// The same for a blob that is in memory.
    ///
    /// # Errors
    /// As [`Repository::give`].
    pub fn put(&self, blob: &Descriptor, bytes: &[u8]) -> Result<Given> {
        let content = |at: u64| {
            let begin = usize::try_from(at).unwrap_or(usize::MAX).min(bytes.len());
            Ok(Box::new(&bytes[begin..]) as Box<dyn Read>)
        };
        self.give(blob, &content, &AtomicU64::new(0))
    }

    fn begin(&self) -> Result<Upload> {
        let call = Call::new("POST", self.url("blobs/uploads/")?);
        let answer = self.ask(&call)?.good().map_err(asking(&call.what()))?;
        let url = self.host.follow(&call.url, answer.location.as_deref().unwrap_or_default())?;
        Ok(Upload { url, at: 0, part: u64::MAX })
    }

    /// Asks how much of an upload has arrived; begins another if the registry
    /// has given it up, or says to have more than the `sent` bytes.
    fn take_up(&self, upload: Upload, sent: u64) -> Result<Upload> {
        let call = Call::new("GET", upload.url.clone());
        let answer = self.ask(&call)?;
        // Asked like this, Quay names one byte more than it has (fetch_existing_upload in its
        // endpoints/v2/blob.py), and refuses to go on after a gap.
        let at = answer.received.unwrap_or_default().saturating_sub(answer.names_unit.into());
        match answer {
            Answer { status: 200..300, location, .. } if at <= sent => {
                let url =
                    location.map_or(Ok(upload.url), |location| self.host.follow(&call.url, &location))?;
                Ok(Upload { url, at, ..upload })
            }
            _ => Ok(Upload { part: upload.part, ..self.begin()? }),
        }
    }

    /// Sends what is missing, and says that it was all.
    fn carry_on(&self, upload: &mut Upload, source: &mut Checked) -> Result<()> {
        let blob = source.blob;
        let mut last = Vec::new();
        if blob.size <= SMALL && upload.at == 0 {
            // One byte more shows that it is too long.
            source.from(0)?.take(blob.size + 1).read_to_end(&mut last).map_err(oci::Error::from)?;
        } else {
            while upload.at < blob.size {
                self.send_part(upload, source)?;
            }
        }
        source.check()?;
        let mut url = upload.url.clone();
        url.query_pairs_mut().append_pair("digest", blob.digest.as_str());
        let mut call = Call::new("PUT", url).header("content-type", "application/octet-stream");
        call.body = last;
        let access = &self.host.access;
        let deadline = access.deadline.min(Instant::now() + access.stall * MOVING);
        let (_client, answer) = self.open(&call, deadline, &mut |client, request| {
            client.send(&request.clone().stall_timeout(access.stall * MOVING), deadline)
        })?;
        let answer = Answer::read(answer).and_then(Answer::good).map_err(asking(&call.what()))?;
        let said = answer.digest.filter(|said| said.algorithm() == blob.digest.algorithm());
        match said.filter(|said| *said != blob.digest) {
            Some(found) => Err(Error::Mismatch { what: call.what(), expected: blob.digest.clone(), found }),
            None => Ok(()),
        }
    }

    fn send_part(&self, upload: &mut Upload, source: &mut Checked) -> Result<()> {
        let end = source.blob.size.min(upload.at.saturating_add(upload.part));
        let length = end - upload.at;
        let call = Call::new("PATCH", upload.url.clone())
            .header("content-type", "application/octet-stream")
            .header("content-range", format!("{}-{}", upload.at, end - 1));
        let deadline = self.host.access.deadline;
        let (_client, answer) = self.open(&call, deadline, &mut |client, request| {
            let mut body = source.from(upload.at).map_err(|error| http_client::Error::Body(error.into()))?;
            client.send_streaming(request, &mut body, length, deadline)
        })?;
        let answer = Answer::read(answer).and_then(Answer::good).map_err(asking(&call.what()))?;
        upload.url = self.host.follow(&call.url, answer.location.as_deref().unwrap_or_default())?;
        let received = answer.received.unwrap_or(end);
        if received <= upload.at || received > end {
            let why = format!("it has {received} bytes after {end} were sent");
            return Err(Error::Nonsense { what: call.what(), why });
        }
        upload.at = received;
        Ok(())
    }
}

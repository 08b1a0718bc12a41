//! Copies the image to one destination and reports progress.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

use cli::{Error, Out, Progress};
use delivery_records::{Push, Signature};
use image_signatures::{PrivateKey, SignatureStatus, Signatures};
use oci::{ArchiveWriter, ImageLocation, ImageSource, Layout};
use registry::{Attachment, CopyReport, CopyTarget, Permission, Registries};

use crate::{Args, AttachmentPolicy};

/// Interval between updates of the terminal's progress line.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) struct CopyJob<'a> {
    pub(crate) args: &'a Args,
    pub(crate) registries: &'a Registries,
    pub(crate) source: &'a ImageSource,
    pub(crate) attachments: &'a [Attachment],
    pub(crate) destination: &'a ImageLocation,
    pub(crate) key: Option<&'a PrivateKey>,
}

impl CopyJob<'_> {
    /// Copies the image and prints a `push` record. The inner result is `Ok(true)` on success, `Ok(false)` on
    /// a digest mismatch, or the error of the copy.
    ///
    /// # Errors
    /// Fails if standard output cannot be written.
    pub(crate) fn run(&self, out: &mut Out) -> cli::Result<Result<bool, Error>> {
        let started_at = Instant::now();
        let transferred_bytes = Arc::new(AtomicU64::new(0));
        let copy_result = with_progress(&transferred_bytes, || self.copy(&transferred_bytes));
        let (report, signature) = copy_result.as_ref().cloned().unwrap_or_default();
        out.emit(&Push {
            source: self.args.source.to_string(),
            target: display_name(self.destination),
            digest: Some(self.source.root.digest.to_string()),
            uploaded: report.uploaded,
            mounted: report.mounted,
            skipped: report.skipped,
            transferred_bytes: transferred_bytes.load(Ordering::Relaxed),
            duration_ms: u64::try_from(started_at.elapsed().as_millis()).unwrap_or(u64::MAX),
            error: copy_result.as_ref().err().map(|error| error.code().to_owned()),
            attachments: if copy_result.is_ok() { self.attachments_to_copy().len() as u64 } else { 0 },
        })?;

        if let Some(signature) = &signature {
            out.emit(signature)?;
        }

        out.flush()?;
        if copy_result.is_ok() && self.attachments_to_copy().len() < self.attachments.len() {
            let warning =
                format!("{}: the image's signatures and attestations were left out", self.destination);
            cli::warn_with_hint(warning, "use --attachments always, or --attachments never");
        }

        Ok(match copy_result {
            Ok(_) => Ok(true),
            Err(error @ registry::Error::DigestMismatch { .. }) => {
                cli::warn(registry_error("copying to", self.destination, error).to_string());
                Ok(false)
            }
            Err(error) => Err(registry_error("copying to", self.destination, error)),
        })
    }

    fn attachments_to_copy(&self) -> &[Attachment] {
        let is_registry = registry::parse_reference(self.destination).is_some();
        if is_registry || self.args.attachments == AttachmentPolicy::Always { self.attachments } else { &[] }
    }

    fn sign(&self, target: CopyTarget) -> registry::Result<Option<Signature>> {
        let (Some(key), CopyTarget::Registry(repository), Some(reference)) =
            (self.key, target, registry::parse_reference(self.destination))
        else {
            return Ok(None);
        };

        let image = &self.source.root;
        let signatures = Signatures::new(repository.clone(), &reference, &image.digest);
        let SignatureStatus::Signed(manifest) = signatures.add_to(image, key)? else {
            return Err(oci::Error::Unreadable("the registry has not kept the signature".to_owned()).into());
        };
        Ok(Some(Signature {
            target: reference.with_digest(image.digest.clone()).to_string(),
            digest: image.digest.to_string(),
            signature_digest: Some(manifest.to_string()),
            key_id: key.public().id(),
            valid: true,
            error: None,
        }))
    }

    fn copy(&self, transferred_bytes: &Arc<AtomicU64>) -> registry::Result<(CopyReport, Option<Signature>)> {
        let root = &self.source.root.digest;
        let copy = |target: CopyTarget, name: Option<&str>| -> registry::Result<_> {
            let copy_image =
                |name| registry::copy(self.source, target, name, self.args.jobs, transferred_bytes);
            let attachments = self.attachments_to_copy();

            // Set the tag last, so that an admission check never finds it unsigned.
            let is_tag_deferred =
                (!attachments.is_empty() || self.key.is_some()) && matches!(target, CopyTarget::Registry(_));
            let report = copy_image(name.filter(|_| !is_tag_deferred))?;
            for attachment in attachments {
                attachment.copy_to(target, transferred_bytes)?;
            }

            let signature = self.sign(target)?;
            if is_tag_deferred {
                copy_image(name)?;
            }
            Ok((report, signature))
        };

        let Some(reference) = registry::parse_reference(self.destination) else {
            return match self.destination {
                ImageLocation::Layout { directory, name } => {
                    copy(CopyTarget::Layout(&Layout::create(directory)?), name.as_deref())
                }
                ImageLocation::Archive { file, name } => {
                    let archive = ArchiveWriter::create(file)?;
                    let report = copy(CopyTarget::Other(&archive), name.as_deref())?;
                    archive.finish()?;
                    Ok(report)
                }
                _ => {
                    let reason = "images go to a registry, to oci:DIR:NAME or to oci-archive:FILE:NAME";
                    Err(oci::Error::Unsupported(reason.to_owned()).into())
                }
            };
        };

        let mismatch = |expected, found| registry::Error::DigestMismatch {
            context: reference.to_string(),
            expected,
            found,
        };
        if let Some(expected) = reference.digest.as_ref().filter(|expected| *expected != root) {
            return Err(mismatch(expected.clone(), root.clone()));
        }

        let source_ref = registry::parse_reference(&self.args.source)
            .filter(|source_ref| source_ref.registry == reference.registry);
        let mount_candidates = source_ref
            .map(|source_ref| source_ref.repository)
            .into_iter()
            .chain(self.args.mount_from.iter().cloned());
        let repository =
            self.registries.repository(&reference, Permission::Push)?.with_mount_sources(mount_candidates);

        if self.args.if_absent
            && let Some(tag) = &reference.tag
            && let Some(existing_digest) =
                repository.digest(tag)?.filter(|existing_digest| existing_digest != root)
        {
            return Err(mismatch(root.clone(), existing_digest));
        }
        copy(CopyTarget::Registry(&repository), reference.tag.as_deref())
    }
}

/// Runs `work` while a second thread shows the number of bytes sent.
fn with_progress<T: Send>(transferred_bytes: &AtomicU64, work: impl FnOnce() -> T) -> T {
    let (done_tx, done_rx) = channel::<()>();
    thread::scope(|scope| {
        scope.spawn(move || {
            let progress = Progress::default();
            while done_rx.recv_timeout(PROGRESS_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                progress.update(format!("{} MB sent", transferred_bytes.load(Ordering::Relaxed) / 1_000_000));
            }
        });
        let work_result = work();
        drop(done_tx);
        work_result
    })
}

/// Formats an image location without the `docker://` prefix.
fn display_name(location: &ImageLocation) -> String {
    registry::parse_reference(location)
        .map_or_else(|| location.to_string(), |reference| reference.to_string())
}

/// Converts a registry error into a command error that names the action and the image.
pub(crate) fn registry_error(action: &str, location: &ImageLocation, error: registry::Error) -> Error {
    registry_options::registry_error(format!("{action} {}", display_name(location)), error.code(), error)
}

//! One destination.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

use cli::{Error, Out, Progress};
use image_records::Push;
use oci::{ArchiveWriter, ImageLocation, ImageSource, Layout};
use registry::{CopyReport, CopyTarget, Permission, Registries};

use crate::Args;

/// How often the line at the foot of the terminal is written anew.
const GLANCE: Duration = Duration::from_millis(200);

pub(crate) struct Job<'a> {
    pub(crate) args: &'a Args,
    pub(crate) registries: &'a Registries,
    pub(crate) source: &'a ImageSource,
    pub(crate) destination: &'a ImageLocation,
}

impl Job<'_> {
    /// Copies the image and prints what came of it. Inside: whether it is there,
    /// or why that cannot be told.
    ///
    /// # Errors
    /// Fails if standard output does.
    pub(crate) fn run(&self, out: &mut Out) -> cli::Result<Result<bool, Error>> {
        let started = Instant::now();
        let moved = Arc::new(AtomicU64::new(0));
        let done = watched(&moved, || self.copy(&moved));
        let report = done.as_ref().copied().unwrap_or_default();
        out.emit(&Push {
            source: self.args.source.to_string(),
            target: named(self.destination),
            digest: Some(self.source.root.digest.to_string()),
            uploaded: report.uploaded,
            mounted: report.mounted,
            skipped: report.skipped,
            transferred_bytes: moved.load(Ordering::Relaxed),
            duration_ms: u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX),
            error: done.as_ref().err().map(|error| error.code().to_owned()),
        })?;
        out.flush()?;
        Ok(match done {
            Ok(_) => Ok(true),
            Err(error @ registry::Error::DigestMismatch { .. }) => {
                cli::warn(told("copying to", self.destination, error).to_string());
                Ok(false)
            }
            Err(error) => Err(told("copying to", self.destination, error)),
        })
    }

    fn copy(&self, moved: &Arc<AtomicU64>) -> registry::Result<CopyReport> {
        let root = &self.source.root.digest;
        let copy =
            |target, name: Option<&str>| registry::copy(self.source, target, name, self.args.jobs, moved);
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
                    let why = "images go to a registry, to oci:FOLDER:NAME or to oci-archive:FILE:NAME";
                    Err(oci::Error::Unsupported(why.to_owned()).into())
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
        let near =
            registry::parse_reference(&self.args.source).filter(|near| near.registry == reference.registry);
        let near = near.map(|near| near.repository).into_iter().chain(self.args.mount_from.iter().cloned());
        let repository = self.registries.repository(&reference, Permission::Push)?.with_mount_sources(near);
        if let (true, Some(tag)) = (self.args.if_absent, &reference.tag)
            && let Some(taken) = repository.digest(tag)?.filter(|taken| taken != root)
        {
            return Err(mismatch(root.clone(), taken));
        }
        copy(CopyTarget::Registry(&repository), reference.tag.as_deref())
    }
}

/// Works, and tells who watches how much has gone.
fn watched<T: Send>(moved: &AtomicU64, work: impl FnOnce() -> T) -> T {
    let (working, done) = channel::<()>();
    thread::scope(|scope| {
        scope.spawn(move || {
            let progress = Progress::default();
            while done.recv_timeout(GLANCE) == Err(RecvTimeoutError::Timeout) {
                progress.update(format!("{} MB sent", moved.load(Ordering::Relaxed) / 1_000_000));
            }
        });
        let finished = work();
        drop(working);
        finished
    })
}

/// A destination without the `docker://` nobody types.
fn named(place: &ImageLocation) -> String {
    registry::parse_reference(place).map_or_else(|| place.to_string(), |reference| reference.to_string())
}

/// What went wrong with an image.
pub(crate) fn told(doing: &str, place: &ImageLocation, error: registry::Error) -> Error {
    registry_options::registry_error(format!("{doing} {}", named(place)), error.code(), error)
}

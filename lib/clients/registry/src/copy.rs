//! Copies an image between stores, preserving its digests.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

use oci::{Descriptor, Digest, ImageSink, ImageSource, Index, Layout, Manifest};

use crate::{BlobOutcome, Error, Repository, Result};

/// The nesting limit for indexes; no real image is deeper.
const MAX_INDEX_DEPTH: usize = 4;

/// The destination of a copy.
#[derive(Clone, Copy, Debug)]
pub enum CopyTarget<'a> {
    /// A repository in a registry.
    Registry(&'a Repository),
    /// An OCI image layout, where an interrupted blob is resumed.
    Layout(&'a Layout),
    /// Any other sink, which receives whole blobs.
    Other(&'a dyn ImageSink),
}

/// The blob counts of a copy. Each distinct blob is counted once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CopyReport {
    /// Blobs that were transferred.
    pub uploaded: u64,
    /// Blobs that the registry mounted from another repository.
    pub mounted: u64,
    /// Blobs that the target already had.
    pub skipped: u64,
}

/// The manifests and blobs that the target lacks. Each manifest comes before the index that lists it.
struct CopyPlan {
    documents: Vec<(Descriptor, Vec<u8>)>,
    blobs: Vec<Descriptor>,
    skipped: u64,
}

/// Copies an image with all its platforms: first the blobs, `jobs` at a time, then the manifests, and the tag
/// last. Content that the target already has is skipped. `transferred` counts blob bytes as they are sent.
///
/// # Errors
/// Fails if a blob or manifest cannot be read or written, or does not match its digest. The tag is then
/// unchanged.
pub fn copy(
    source: &ImageSource,
    target: CopyTarget,
    name: Option<&str>,
    jobs: usize,
    transferred: &Arc<AtomicU64>,
) -> Result<CopyReport> {
    let mut plan = CopyPlan { documents: Vec::new(), blobs: Vec::new(), skipped: 0 };
    plan.collect(source, &source.root, target, &mut BTreeSet::new(), 0)?;
    let mut report = CopyReport { skipped: plan.skipped, ..CopyReport::default() };
    for outcome in map_parallel(&plan.blobs, jobs, |blob| target.copy_blob(source, blob, transferred))? {
        match outcome {
            BlobOutcome::Skipped => report.skipped += 1,
            BlobOutcome::Mounted => report.mounted += 1,
            BlobOutcome::Uploaded => report.uploaded += 1,
        }
    }

    for (document, bytes) in &plan.documents {
        let is_root = document.digest == source.root.digest;
        target.put_manifest(document, bytes, name.filter(|_| is_root))?;
    }
    match target {
        CopyTarget::Registry(repository) => publish(repository, source, name, &plan)?,
        CopyTarget::Layout(layout) => layout.publish(&source.root, name)?,
        CopyTarget::Other(sink) => sink.publish(&source.root, name)?,
    }
    Ok(report)
}

/// Tags an image that the registry already had, if necessary, and verifies the digest that the tag now
/// resolves to.
fn publish(repository: &Repository, source: &ImageSource, name: Option<&str>, plan: &CopyPlan) -> Result<()> {
    let root = &source.root;
    let version = name.unwrap_or(root.digest.as_str());
    let mut tagged_digest = repository.digest(version);
    let is_new = plan.documents.iter().any(|(document, _)| document.digest == root.digest);
    let may_lack_tag = match &tagged_digest {
        Ok(found) => found.as_ref() != Some(&root.digest),
        Err(error) => error.is_withheld(),
    };
    if !is_new && may_lack_tag {
        repository.push_manifest(root, &source.read_document(root)?, version, None)?;
        tagged_digest = repository.digest(version);
    }

    if tagged_digest.as_ref().is_err_and(Error::is_withheld) {
        // The digest in the response to the upload was checked.
        return Ok(());
    }

    let context = format!("{repository:?} {version}");
    match tagged_digest? {
        Some(tagged_digest) if tagged_digest == root.digest => Ok(()),
        Some(tagged_digest) => {
            Err(Error::DigestMismatch { context, expected: root.digest.clone(), found: tagged_digest })
        }
        None => Err(Error::InvalidResponse {
            context,
            reason: "it accepted the manifest, but does not have it".to_owned(),
        }),
    }
}

impl CopyPlan {
    /// Collects what the target lacks. A registry that has a manifest also has everything that it references.
    fn collect(
        &mut self,
        source: &ImageSource,
        document: &Descriptor,
        target: CopyTarget,
        visited: &mut BTreeSet<Digest>,
        depth: usize,
    ) -> Result<()> {
        if !visited.insert(document.digest.clone()) {
            return Ok(());
        }

        let document_bytes = source.read_document(document)?;
        let is_present = match target {
            CopyTarget::Registry(repository) => match repository.digest(document.digest.as_str()) {
                Err(error) if error.is_withheld() => false,
                found => found?.is_some(),
            },
            _ => false,
        };

        if document.is_index() {
            if depth == MAX_INDEX_DEPTH {
                let reason = format!("{}: indexes nested too deeply", document.digest);
                return Err(Error::Image(oci::Error::Unreadable(reason)));
            }
            for child in &Index::parse(&document_bytes)?.manifests {
                self.collect(source, child, target, visited, depth + 1)?;
            }
        } else {
            let manifest = Manifest::parse(&document_bytes)?;
            let blobs = std::iter::once(manifest.config).chain(manifest.layers);
            for blob in blobs.filter(|blob| !blob.is_foreign() && visited.insert(blob.digest.clone())) {
                if is_present { self.skipped += 1 } else { self.blobs.push(blob) }
            }
        }

        if !is_present {
            self.documents.push((document.clone(), document_bytes));
        }
        Ok(())
    }
}

impl CopyTarget<'_> {
    fn copy_blob(
        self,
        source: &ImageSource,
        blob: &Descriptor,
        transferred: &Arc<AtomicU64>,
    ) -> Result<BlobOutcome> {
        let open_content = |offset| source.store.open_blob(blob, offset);
        match self {
            Self::Registry(repository) => {
                repository.push_blob(blob, &|offset| Ok(open_content(offset)? as Box<dyn Read>), transferred)
            }
            Self::Layout(layout) if layout.has_blob(blob)? => Ok(BlobOutcome::Skipped),
            Self::Layout(layout) => {
                layout.put_resumable(blob, |offset| {
                    Ok(Box::new(CountingReader {
                        inner: open_content(offset)?,
                        transferred_bytes: Arc::clone(transferred),
                    }))
                })?;
                Ok(BlobOutcome::Uploaded)
            }
            Self::Other(sink) if sink.has_blob(blob)? => Ok(BlobOutcome::Skipped),
            Self::Other(sink) => {
                sink.put(
                    blob,
                    &mut CountingReader {
                        inner: open_content(0)?,
                        transferred_bytes: Arc::clone(transferred),
                    },
                )?;
                Ok(BlobOutcome::Uploaded)
            }
        }
    }

    fn put_manifest(self, document: &Descriptor, bytes: &[u8], name: Option<&str>) -> Result<()> {
        match self {
            Self::Registry(repository) => {
                repository.push_manifest(document, bytes, name.unwrap_or(document.digest.as_str()), None)
            }
            Self::Layout(layout) => Ok(layout.put_manifest(document, bytes)?),
            Self::Other(sink) => Ok(sink.put_manifest(document, bytes)?),
        }
    }
}

struct CountingReader {
    inner: Box<dyn Read + Send>,
    transferred_bytes: Arc<AtomicU64>,
}

impl Read for CountingReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes_read = self.inner.read(buffer)?;
        self.transferred_bytes.fetch_add(bytes_read as u64, Ordering::Relaxed);
        Ok(bytes_read)
    }
}

/// Runs `work` on each blob, `jobs` at a time. No new blob is started after the first failure.
fn map_parallel<T: Send>(
    blobs: &[Descriptor],
    jobs: usize,
    work: impl Fn(&Descriptor) -> Result<T> + Sync,
) -> Result<Vec<T>> {
    let next_index = AtomicUsize::new(0);
    let results = Mutex::new(Ok(Vec::new()));
    thread::scope(|scope| {
        for _ in 0..jobs.clamp(1, blobs.len().max(1)) {
            scope.spawn(|| {
                while let Some(blob) = blobs.get(next_index.fetch_add(1, Ordering::Relaxed)) {
                    let blob_result = work(blob);
                    let mut results = results.lock().unwrap_or_else(PoisonError::into_inner);
                    match (&mut *results, blob_result) {
                        (Ok(values), Ok(value)) => values.push(value),
                        (Ok(_), Err(error)) => {
                            *results = Err(error);
                            next_index.store(blobs.len(), Ordering::Relaxed);
                        }
                        (Err(_), _) => {}
                    }
                }
            });
        }
    });
    results.into_inner().unwrap_or_else(PoisonError::into_inner)
}

//! An image from one place to another, digest by digest.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

use oci::{Descriptor, Digest, ImageSink, ImageSource, Index, Layout, Manifest};

use crate::{Error, Given, Repository, Result};

/// Indexes in indexes: nobody has more floors than this.
const DEPTH: usize = 4;

/// Where an image goes.
#[derive(Clone, Copy, Debug)]
pub enum Target<'a> {
    /// To a registry.
    Registry(&'a Repository),
    /// To a layout; a blob that was cut off goes on where it was.
    Layout(&'a Layout),
    /// To anything else, blob after blob.
    Other(&'a dyn ImageSink),
}

/// What a copy came to: blobs, each counted once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Those that were sent.
    pub uploaded: u64,
    /// Those the registry took from another repository.
    pub mounted: u64,
    /// Those that were there.
    pub skipped: u64,
}

/// The documents of an image, what is named before what names it, and its blobs.
struct Parts {
    documents: Vec<(Descriptor, Vec<u8>)>,
    blobs: Vec<Descriptor>,
    skipped: u64,
}

/// Copies an image with all its platforms: blobs first, `jobs` at a time, then
/// manifests, at last the name. What is there already is not sent. `moved`
/// counts the bytes of blobs as they go.
///
/// # Errors
/// Fails if a part cannot be read, written, or is not what its digest says; the
/// name is then what it was.
pub fn copy(
    source: &ImageSource,
    target: Target,
    name: Option<&str>,
    jobs: usize,
    moved: &Arc<AtomicU64>,
) -> Result<Report> {
    let mut parts = Parts { documents: Vec::new(), blobs: Vec::new(), skipped: 0 };
    parts.collect(source, &source.root, target, &mut BTreeSet::new(), 0)?;
    let mut report = Report { skipped: parts.skipped, ..Report::default() };
    for given in each(&parts.blobs, jobs, |blob| target.give(source, blob, moved))? {
        match given {
            Given::Skipped => report.skipped += 1,
            Given::Mounted => report.mounted += 1,
            Given::Uploaded => report.uploaded += 1,
        }
    }
    for (document, bytes) in &parts.documents {
        let is_root = document.digest == source.root.digest;
        target.put(document, bytes, name.filter(|_| is_root))?;
    }
    match target {
        Target::Registry(repository) => publish(repository, source, name, &parts)?,
        Target::Layout(layout) => layout.publish(&source.root, name)?,
        Target::Other(sink) => sink.publish(&source.root, name)?,
    }
    Ok(report)
}

/// Gives an image that was there already its name, unless it has it, and asks
/// the registry what it has now.
fn publish(repository: &Repository, source: &ImageSource, name: Option<&str>, parts: &Parts) -> Result<()> {
    let root = &source.root;
    let version = name.unwrap_or(root.digest.as_str());
    let mut found = repository.digest(version)?;
    let is_new = parts.documents.iter().any(|(document, _)| document.digest == root.digest);
    if !is_new && found.as_ref() != Some(&root.digest) {
        repository.push_manifest(root, &source.read_document(root)?, version, None)?;
        found = repository.digest(version)?;
    }
    let what = format!("{repository:?} {version}");
    match found {
        Some(found) if found == root.digest => Ok(()),
        Some(found) => Err(Error::Mismatch { what, expected: root.digest.clone(), found }),
        None => {
            Err(Error::Nonsense { what, why: "it accepted the manifest, but does not have it".to_owned() })
        }
    }
}

impl Parts {
    /// Looks for what is missing at the target. A registry that has a manifest has all it names.
    fn collect(
        &mut self,
        source: &ImageSource,
        document: &Descriptor,
        target: Target,
        seen: &mut BTreeSet<Digest>,
        depth: usize,
    ) -> Result<()> {
        if !seen.insert(document.digest.clone()) {
            return Ok(());
        }
        let bytes = source.read_document(document)?;
        let is_there = match target {
            Target::Registry(repository) => repository.digest(document.digest.as_str())?.is_some(),
            _ => false,
        };
        if document.is_index() {
            if depth == DEPTH {
                let why = format!("{}: indexes nested too deeply", document.digest);
                return Err(Error::Image(oci::Error::Unreadable(why)));
            }
            for inner in &Index::parse(&bytes)?.manifests {
                self.collect(source, inner, target, seen, depth + 1)?;
            }
        } else {
            let manifest = Manifest::parse(&bytes)?;
            let blobs = std::iter::once(manifest.config).chain(manifest.layers);
            for blob in blobs.filter(|blob| !blob.is_foreign() && seen.insert(blob.digest.clone())) {
                if is_there { self.skipped += 1 } else { self.blobs.push(blob) }
            }
        }
        if !is_there {
            self.documents.push((document.clone(), bytes));
        }
        Ok(())
    }
}

impl Target<'_> {
    fn give(self, source: &ImageSource, blob: &Descriptor, moved: &Arc<AtomicU64>) -> Result<Given> {
        let content = |at| source.store.open_blob(blob, at);
        match self {
            Self::Registry(repository) => {
                repository.give(blob, &|at| Ok(content(at)? as Box<dyn Read>), moved)
            }
            Self::Layout(layout) if layout.has_blob(blob)? => Ok(Given::Skipped),
            Self::Layout(layout) => {
                layout.put_resumable(blob, |at| {
                    Ok(Box::new(Counted { inner: content(at)?, moved: Arc::clone(moved) }))
                })?;
                Ok(Given::Uploaded)
            }
            Self::Other(sink) if sink.has_blob(blob)? => Ok(Given::Skipped),
            Self::Other(sink) => {
                sink.put(blob, &mut Counted { inner: content(0)?, moved: Arc::clone(moved) })?;
                Ok(Given::Uploaded)
            }
        }
    }

    fn put(self, document: &Descriptor, bytes: &[u8], name: Option<&str>) -> Result<()> {
        match self {
            Self::Registry(repository) => {
                repository.push_manifest(document, bytes, name.unwrap_or(document.digest.as_str()), None)
            }
            Self::Layout(layout) => Ok(layout.put_manifest(document, bytes)?),
            Self::Other(sink) => Ok(sink.put_manifest(document, bytes)?),
        }
    }
}

struct Counted {
    inner: Box<dyn Read + Send>,
    moved: Arc<AtomicU64>,
}

impl Read for Counted {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.inner.read(buffer)?;
        self.moved.fetch_add(read as u64, Ordering::Relaxed);
        Ok(read)
    }
}

/// Does something with each blob, `jobs` at a time. After the first failure none is begun.
fn each<T: Send>(
    blobs: &[Descriptor],
    jobs: usize,
    work: impl Fn(&Descriptor) -> Result<T> + Sync,
) -> Result<Vec<T>> {
    let next = AtomicUsize::new(0);
    let done = Mutex::new(Ok(Vec::new()));
    thread::scope(|scope| {
        for _ in 0..jobs.clamp(1, blobs.len().max(1)) {
            scope.spawn(|| {
                while let Some(blob) = blobs.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let result = work(blob);
                    let mut done = done.lock().unwrap_or_else(PoisonError::into_inner);
                    match (&mut *done, result) {
                        (Ok(all), Ok(one)) => all.push(one),
                        (Ok(_), Err(error)) => {
                            *done = Err(error);
                            next.store(blobs.len(), Ordering::Relaxed);
                        }
                        (Err(_), _) => {}
                    }
                }
            });
        }
    });
    done.into_inner().unwrap_or_else(PoisonError::into_inner)
}

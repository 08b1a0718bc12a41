//! Images in tar files, read in place: nothing is unpacked.

use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use files::{AtomicFile, Attributes, Lock};

use crate::entry::Limits;
use crate::layout::hold;
use crate::seek::Seekable;
use crate::tar::{BLOCK, Tar};
use crate::walk::{clean, too_large};
use crate::writer::header;
use crate::{DOCUMENT_BYTES, Descriptor, Error, Index, Result, Store};

/// More files than any archive of images has.
const MOST: usize = 100_000;

/// Keeps others from writing an archive anew from the one that is there now.
pub(crate) fn lock(path: &Path) -> Result<Lock> {
    let number = || fs::metadata(path).map(|found| found.ino()).map_err(Error::io(path));
    loop {
        let before = number()?;
        let lock = hold(path)?;
        // Who has just written it anew has put another file in its place.
        if number()? == before {
            return Ok(lock);
        }
    }
}

/// A tar file, and where everything in it is.
#[derive(Clone, Debug)]
pub(crate) struct Archive {
    path: PathBuf,
    bytes: Seekable,
    files: HashMap<Vec<u8>, (u64, u64)>,
    links: HashMap<Vec<u8>, Vec<u8>>,
}

impl Archive {
    pub(crate) fn open(path: &Path) -> Result<Self> {
        let bytes = Seekable::open(path)?;
        let mut archive = Self { path: path.to_owned(), bytes, files: HashMap::new(), links: HashMap::new() };
        let mut tar = Tar::new(archive.bytes.scan()?);
        let limits = Limits::default();
        let named = |error: Error| match error {
            Error::Unreadable(why) => Error::Unreadable(format!("{}: {why}", path.display())),
            Error::Truncated(_) => Error::Truncated(path.display().to_string()),
            other => other,
        };
        while let Some(member) = tar.next().map_err(named)? {
            let mut name = Vec::new();
            clean(&tar.path, &mut name, &limits)?;
            match member.flag {
                b'0' if member.segments.is_none() => {
                    archive.files.insert(name, (tar.input.at, member.size));
                }
                // Docker has a layer that comes twice only once, and links to it.
                b'1' | b'2' => {
                    let from = name.iter().rposition(|&byte| byte == b'/').filter(|_| member.flag == b'2');
                    let written = [&name[..from.map_or(0, |slash| slash + 1)], &tar.link].concat();
                    let mut target = Vec::new();
                    clean(&written, &mut target, &limits)?;
                    archive.links.insert(name, target);
                }
                _ => {}
            }
            if archive.files.len() + archive.links.len() > MOST {
                return Err(too_large("an archive of images", format!("{MOST} files")));
            }
        }
        Ok(archive)
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.find(name).is_ok()
    }

    fn find(&self, name: &str) -> Result<(u64, u64)> {
        let mut name = name.as_bytes();
        for _ in 0..8 {
            if let Some(place) = self.files.get(name) {
                return Ok(*place);
            }
            match self.links.get(name) {
                Some(target) => name = target,
                None => break,
            }
        }
        let name = String::from_utf8_lossy(name);
        Err(Error::Unreadable(format!("{}: no {name} in it", self.path.display())))
    }

    /// Where a file begins, if what is before it has to be unpacked first.
    pub(crate) fn position_of(&self, name: &str) -> u64 {
        if self.bytes.is_packed() { self.find(name).map_or(0, |(start, _)| start) } else { 0 }
    }

    pub(crate) fn size(&self, name: &str) -> Result<u64> {
        Ok(self.find(name)?.1)
    }

    /// A file of the archive, from `offset` on.
    pub(crate) fn file(&self, name: &str, offset: u64) -> Result<Box<dyn Read + Send>> {
        let (start, size) = self.find(name)?;
        let offset = offset.min(size);
        self.bytes.read(start + offset, size - offset)
    }

    /// A document of the archive, whole.
    pub(crate) fn document(&self, name: &str) -> Result<Vec<u8>> {
        if self.size(name)? > DOCUMENT_BYTES {
            return Err(too_large(name, "4 MiB".to_owned()));
        }
        let mut bytes = Vec::new();
        io::copy(&mut self.file(name, 0)?, &mut bytes)?;
        Ok(bytes)
    }

    /// Writes the archive anew: some files gone or with another content, which
    /// then come last, and everything else bit for bit.
    pub(crate) fn rewrite(&self, changes: &BTreeMap<String, Option<Vec<u8>>>) -> Result<()> {
        let old = self.bytes.plain_file()?;
        let mut draft = AtomicFile::create(&self.path, &Attributes::from_path(&self.path)?)?;
        let mut tar = Tar::new(self.bytes.scan()?);
        let mut copied = 0;
        let mut name = Vec::new();
        while let Some(member) = tar.next()? {
            clean(&tar.path, &mut name, &Limits::default())?;
            let end = (tar.input.at + tar.rest()).next_multiple_of(BLOCK as u64);
            let stays = member.flag != b'0' || !changes.keys().any(|other| other.as_bytes() == name);
            if stays {
                (&*old).seek(SeekFrom::Start(copied))?;
                let length = io::copy(&mut (&*old).take(end - copied), &mut draft.file())?;
                // The padding of the last one may be missing.
                io::copy(&mut io::repeat(0).take(end - copied - length), &mut draft.file())?;
            }
            copied = end;
        }
        for (name, content) in changes {
            if let Some(content) = content {
                draft.write_all(&header(name, content.len() as u64)?)?;
                draft.write_all(content)?;
                draft.write_all(&[0; BLOCK][..content.len().wrapping_neg() % BLOCK])?;
            }
        }
        draft.write_all(&[0; 2 * BLOCK])?;
        Ok(draft.commit()?)
    }

    /// What an OCI layout in it says is there.
    pub(crate) fn index(&self) -> Result<Index> {
        Index::parse(&self.document("index.json")?)
    }
}

/// An OCI layout in a tar file.
impl Store for Archive {
    fn blob(&self, blob: &Descriptor, offset: u64) -> Result<Box<dyn Read + Send>> {
        self.file(&blob.digest.place(), offset)
    }

    fn position(&self, blob: &Descriptor) -> u64 {
        self.position_of(&blob.digest.place())
    }

    fn lacks(&self, blob: &Descriptor) -> bool {
        !self.has(&blob.digest.place())
    }
}

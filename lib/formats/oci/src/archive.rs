//! Reads images in tar archives in place, without extracting them.

use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use files::{AtomicFile, Attributes, Lock};

use crate::entry::Limits;
use crate::layout::lock_with_retries;
use crate::seekable::SeekableFile;
use crate::tar::{BLOCK_BYTES, TarReader};
use crate::walk::{normalize_path, too_large};
use crate::writer::ustar_header;
use crate::{BlobStore, Descriptor, Error, Index, MAX_DOCUMENT_BYTES, Result};

/// The maximum number of files and links in an image archive; far more than any real archive has.
const MAX_FILES: usize = 100_000;

/// The maximum number of names that are tried when following links to a file.
const MAX_LINK_LOOKUPS: usize = 8;

/// Locks an archive against concurrent rewrites.
pub(crate) fn lock_archive(path: &Path) -> Result<Lock> {
    let inode = || fs::metadata(path).map(|metadata| metadata.ino()).map_err(Error::io(path));
    loop {
        let inode_before_lock = inode()?;
        let lock = lock_with_retries(path)?;
        // The previous lock holder may have replaced the file. In that case, lock the new one.
        if inode()? == inode_before_lock {
            return Ok(lock);
        }
    }
}

/// Whether the file is a short text: no longer than a tar header, with a newline, and without the zero bytes that pad
/// such a header.
fn is_text(path: &Path) -> bool {
    files::read(path, 512).is_ok_and(|bytes| bytes.contains(&b'\n') && !bytes.contains(&0))
}

/// A tar archive with an index of its files.
#[derive(Clone, Debug)]
pub(crate) struct Archive {
    path: PathBuf,
    reader: SeekableFile,
    /// The offset and size of each regular file, by path.
    files: HashMap<Vec<u8>, (u64, u64)>,
    links: HashMap<Vec<u8>, Vec<u8>>,
}

impl Archive {
    pub(crate) fn open(path: &Path) -> Result<Self> {
        let reader = SeekableFile::open(path)?;
        let mut archive =
            Self { path: path.to_owned(), reader, files: HashMap::new(), links: HashMap::new() };
        let mut tar = TarReader::new(archive.reader.scan()?);
        let limits = Limits::default();
        let add_path = |error: Error| match error {
            Error::Unreadable(reason) => Error::Unreadable(format!("{}: {reason}", path.display())),
            Error::Truncated(_) if is_text(path) => Error::Unreadable(format!(
                "{}: a text, not an image; img-build builds one from a Dockerfile",
                path.display()
            )),
            Error::Truncated(_) => Error::Truncated(path.display().to_string()),
            other => other,
        };

        while let Some(member) = tar.next_entry().map_err(add_path)? {
            let mut name = Vec::new();
            normalize_path(&tar.path, &mut name, &limits)?;
            match member.type_flag {
                b'0' if member.sparse_map.is_none() => {
                    archive.files.insert(name, (tar.input.pos, member.size));
                }
                // Docker stores a repeated layer only once and links to it.
                b'1' | b'2' => {
                    // The target of a symbolic link (`2`) is relative to its directory, and that of a hard link (`1`)
                    // to the root.
                    let last_slash = if member.type_flag == b'2' {
                        name.iter().rposition(|&byte| byte == b'/')
                    } else {
                        None
                    };
                    let raw_target = [&name[..last_slash.map_or(0, |slash| slash + 1)], &tar.link].concat();
                    let mut target = Vec::new();
                    normalize_path(&raw_target, &mut target, &limits)?;
                    archive.links.insert(name, target);
                }
                _ => {}
            }

            if archive.files.len() + archive.links.len() > MAX_FILES {
                return Err(too_large("an archive of images", format!("{MAX_FILES} files")));
            }
        }

        Ok(archive)
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        self.find_extent(name).is_ok()
    }

    fn find_extent(&self, name: &str) -> Result<(u64, u64)> {
        let mut name = name.as_bytes();
        for _ in 0..MAX_LINK_LOOKUPS {
            if let Some(extent) = self.files.get(name) {
                return Ok(*extent);
            }
            match self.links.get(name) {
                Some(target) => name = target,
                None => break,
            }
        }

        let name = String::from_utf8_lossy(name);
        Err(Error::Unreadable(format!("{}: no {name} in it", self.path.display())))
    }

    /// Returns the offset of a file in a compressed archive, where the read order matters; otherwise 0.
    pub(crate) fn position_of(&self, name: &str) -> u64 {
        if self.reader.is_compressed() { self.find_extent(name).map_or(0, |(start, _)| start) } else { 0 }
    }

    pub(crate) fn size(&self, name: &str) -> Result<u64> {
        Ok(self.find_extent(name)?.1)
    }

    pub(crate) fn open_file(&self, name: &str, offset: u64) -> Result<Box<dyn Read + Send>> {
        let (start, size) = self.find_extent(name)?;
        let offset = offset.min(size);
        self.reader.read_range(start + offset, size - offset)
    }

    /// Reads an entire manifest, index or config file.
    pub(crate) fn read_document(&self, name: &str) -> Result<Vec<u8>> {
        if self.size(name)? > MAX_DOCUMENT_BYTES {
            return Err(too_large(name, "4 MiB".to_owned()));
        }
        let mut bytes = Vec::new();
        io::copy(&mut self.open_file(name, 0)?, &mut bytes)?;
        Ok(bytes)
    }

    /// Rewrites the archive. A change with content replaces or adds a file at the end, and `None` removes it.
    /// All other entries are copied byte for byte.
    pub(crate) fn rewrite(&self, changes: &BTreeMap<String, Option<Vec<u8>>>) -> Result<()> {
        let original_file = self.reader.uncompressed_file()?;
        let mut new_archive = AtomicFile::create(&self.path, &Attributes::from_path(&self.path)?)?;
        let mut tar = TarReader::new(self.reader.scan()?);
        let mut copied_offset = 0;
        let mut name = Vec::new();
        while let Some(member) = tar.next_entry()? {
            normalize_path(&tar.path, &mut name, &Limits::default())?;
            let end = (tar.input.pos + tar.remaining_bytes()).next_multiple_of(BLOCK_BYTES as u64);
            let is_unchanged = member.type_flag != b'0'
                || !changes.keys().any(|changed_name| changed_name.as_bytes() == name);
            if is_unchanged {
                (&*original_file).seek(SeekFrom::Start(copied_offset))?;
                let length =
                    io::copy(&mut (&*original_file).take(end - copied_offset), &mut new_archive.file())?;
                // The last entry's padding may be missing from the original.
                io::copy(&mut io::repeat(0).take(end - copied_offset - length), &mut new_archive.file())?;
            }
            copied_offset = end;
        }

        for (name, content) in changes {
            if let Some(content) = content {
                new_archive.write_all(&ustar_header(name, content.len() as u64)?)?;
                new_archive.write_all(content)?;
                new_archive.write_all(&[0; BLOCK_BYTES][..content.len().wrapping_neg() % BLOCK_BYTES])?;
            }
        }

        new_archive.write_all(&[0; 2 * BLOCK_BYTES])?;
        Ok(new_archive.commit()?)
    }

    /// Reads the `index.json` of the OCI layout in the archive.
    pub(crate) fn index(&self) -> Result<Index> {
        Index::parse(&self.read_document("index.json")?)
    }
}

/// Serves the blobs of an OCI layout in a tar archive.
impl BlobStore for Archive {
    fn open_blob(&self, blob: &Descriptor, offset: u64) -> Result<Box<dyn Read + Send>> {
        self.open_file(&blob.digest.blob_path(), offset)
    }

    fn position(&self, blob: &Descriptor) -> u64 {
        self.position_of(&blob.digest.blob_path())
    }

    fn is_known_missing(&self, blob: &Descriptor) -> bool {
        !self.contains(&blob.digest.blob_path())
    }
}

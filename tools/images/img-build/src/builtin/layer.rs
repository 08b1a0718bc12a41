//! Writes a layer: entries in the order of their paths, all with the same time.

use std::collections::{BTreeMap, HashMap};
use std::ffi::OsStr;
use std::fs;
use std::io::{self, BufWriter, Read, Seek, SeekFrom, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use cli::Context;
use flate2::Compression;
use flate2::write::GzEncoder;
use oci::{Algorithm, Descriptor, Digest, Hasher, Limits, media_type};
use tar::{EntryType, Header};

use super::store::{Interruptible, Store};
use super::tree::{File, Kind, Node};

/// Applications are mostly compressed already, so higher levels cost more time than they save.
const COMPRESSION_LEVEL: u32 = 2;
const BUFFER_BYTES: usize = 1 << 18;

/// The contents of files that come from the layers of other images.
pub(super) struct Contents {
    spool: fs::File,
    /// The offset of each file in the spool, by the diff ID of its layer and its path.
    offsets: HashMap<(Option<Digest>, PathBuf), u64>,
}

impl Contents {
    /// Extracts those of the files that are in a layer, reading each layer once.
    pub(super) fn extract<'a>(files: impl Iterator<Item = &'a File>, work_dir: &Path) -> cli::Result<Self> {
        let context = "extracting files of an image";
        let mut contents =
            Self { spool: tempfile::tempfile_in(work_dir).context(context)?, offsets: HashMap::new() };
        let mut layers = BTreeMap::new();
        for (file, layer) in files.filter_map(|file| Some((file, file.layer.as_ref()?))) {
            // This marks the file as wanted. The walk below sets its real offset.
            contents.offsets.insert((layer.diff_id.clone(), file.path.clone()), 0);
            layers.insert(&layer.diff_id, layer);
        }

        for layer in layers.into_values() {
            let walked = layer.walk(&Limits::default(), |entry, content| {
                let key = (layer.diff_id.clone(), Path::new("/").join(OsStr::from_bytes(entry.path)));
                if let Some(offset) = contents.offsets.get_mut(&key) {
                    *offset = contents.spool.stream_position()?;
                    io::copy(content, &mut contents.spool)?;
                }
                Ok(())
            });
            walked.context(context)?;
        }

        Ok(contents)
    }

    /// Opens a file. Only one reader can be in use at a time.
    pub(super) fn open(&self, file: &File) -> io::Result<io::Take<fs::File>> {
        let Some(layer) = &file.layer else { return Ok(fs::File::open(&file.path)?.take(file.size)) };
        let mut spool = self.spool.try_clone()?;
        spool.seek(SeekFrom::Start(self.offsets[&(layer.diff_id.clone(), file.path.clone())]))?;
        Ok(spool.take(file.size))
    }
}

/// Writes a layer into the store, and returns its descriptor and its diff ID.
pub(super) fn write(
    entries: &BTreeMap<PathBuf, Node>,
    epoch: u64,
    store: &Store,
) -> cli::Result<(Descriptor, Digest)> {
    let files =
        entries.values().filter_map(|node| if let Kind::File(file) = &node.kind { Some(file) } else { None });
    let contents = Contents::extract(files, store.work_dir)?;
    let context = "writing a layer";
    let blob = tempfile::NamedTempFile::new_in(store.work_dir).context(context)?;
    let encoder =
        GzEncoder::new(Hashed::new(blob.reopen().context(context)?), Compression::new(COMPRESSION_LEVEL));
    let mut archive = tar::Builder::new(BufWriter::with_capacity(BUFFER_BYTES, Hashed::new(encoder)));
    for (path, node) in entries {
        append(&mut archive, path, node, epoch, &contents)
            .context(format!("copying to {}", path.display()))?;
    }

    let uncompressed = archive.into_inner().and_then(|buffer| Ok(buffer.into_inner()?)).context(context)?;
    let compressed = uncompressed.inner.finish().context(context)?;
    let media_type = format!("{}+gzip", media_type::LAYER);
    let descriptor = Descriptor::new(&media_type, compressed.hasher.finalize(), compressed.length);
    let diff_id = uncompressed.hasher.finalize();
    store.adopt(blob, &descriptor)?;
    Ok((descriptor, diff_id))
}

fn append(
    archive: &mut tar::Builder<impl Write>,
    path: &Path,
    node: &Node,
    epoch: u64,
    contents: &Contents,
) -> io::Result<()> {
    let path = path.trim_prefix("/");
    let mut header = Header::new_gnu();
    header.set_mode(node.mode);
    header.set_uid(node.owner.0.into());
    header.set_gid(node.owner.1.into());
    header.set_mtime(epoch);
    header.set_size(0);

    match &node.kind {
        Kind::File(file) => {
            if !file.capabilities.is_empty() {
                archive
                    .append_pax_extensions([("SCHILY.xattr.security.capability", &file.capabilities[..])])?;
            }

            header.set_entry_type(EntryType::Regular);
            header.set_size(file.size);
            let mut content = Interruptible(contents.open(file)?);
            archive.append_data(&mut header, path, &mut content)?;

            if content.0.limit() == 0 {
                Ok(())
            } else {
                Err(io::Error::other("it changed while it was read"))
            }
        }
        Kind::Symlink(target) => {
            header.set_entry_type(EntryType::Symlink);
            // `append_link` would normalize a short target, such as `a/./b`.
            if header.set_link_name_literal(target.as_os_str().as_bytes()).is_ok() {
                archive.append_data(&mut header, path, io::empty())
            } else {
                archive.append_link(&mut header, path, target)
            }
        }
        Kind::Directory | Kind::Special => {
            header.set_entry_type(EntryType::Directory);
            archive.append_data(&mut header, path.join(""), io::empty())
        }
    }
}

/// Hashes and counts what passes through it.
struct Hashed<W> {
    inner: W,
    hasher: Hasher,
    length: u64,
}

impl<W> Hashed<W> {
    fn new(inner: W) -> Self {
        Self { inner, hasher: Hasher::new(Algorithm::Sha256), length: 0 }
    }
}

impl<W: Write> Write for Hashed<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.inner.write(bytes)?;
        self.hasher.update(&bytes[..count]);
        self.length += count as u64;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

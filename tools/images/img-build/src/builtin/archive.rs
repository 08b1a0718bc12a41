//! Unpacks the tar files that `ADD` names. Only the contents of regular files are written to disk, each to a
//! temporary file, so no path in the archive decides where something is written.

use std::collections::HashMap;
use std::fs;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

use cli::Context;
use flate2::read::MultiGzDecoder;
use tar::EntryType;

use super::copy::{Copy, Source};
use super::stage::Stage;
use super::store::Interruptible;
use super::tree::{self, File, Kind, Node, Owner};
use super::{Failure, Result};

/// Like [`Copy::apply`], but unpacks the sources that are archives.
pub(super) fn add(mut copy: Copy, stage: &mut Stage, work_dir: &Path) -> Result<()> {
    let mut has_archive = false;
    for source in &copy.sources {
        has_archive |= open(source)?.is_some();
    }
    if !has_archive {
        return copy.apply(stage);
    }

    let destination = tree::join(&stage.config.settings.working_dir, copy.destination);
    for source in std::mem::take(&mut copy.sources) {
        match open(&source)? {
            Some(archive) => unpack(archive, stage, &destination, copy.owner, work_dir)?,
            None => Copy { sources: vec![source], ..copy }.apply(stage)?,
        }
    }
    Ok(())
}

/// Returns the uncompressed content of a source that is a tar file.
fn open(source: &Source) -> Result<Option<impl Read + use<>>> {
    let Kind::File(File { path, .. }) = &source.node.kind else { return Ok(None) };
    let context = format!("reading {}", path.display());
    let mut content: Box<dyn Read> = Box::new(BufReader::new(fs::File::open(path).context(&context)?));
    let mut head = read_head(&mut content).context(&context)?;
    if [&b"BZh"[..], b"\xfd7zXZ", b"\x28\xb5\x2f\xfd"].iter().any(|magic| head.starts_with(magic)) {
        return Err(Failure::Unsupported("ADD of bzip2, xz or zstd needs a builder".to_owned()));
    }
    let is_gzip = head.starts_with(b"\x1f\x8b");
    if is_gzip {
        content = Box::new(MultiGzDecoder::new(io::Cursor::new(head).chain(content)));
        head = read_head(&mut content).unwrap_or_default();
    }

    let is_tar = head.first_chunk().is_some_and(archive::tar_header::is_intact);
    if !is_tar {
        return Ok(None);
    }
    Ok(Some(io::Cursor::new(head).chain(content)))
}

fn read_head(content: &mut dyn Read) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    content.take(archive::tar_header::BLOCK_BYTES as u64).read_to_end(&mut head)?;
    Ok(head)
}

fn unpack(
    archive: impl Read,
    stage: &mut Stage,
    destination: &Path,
    owner: Option<Owner>,
    work_dir: &Path,
) -> Result<()> {
    let context = format!("unpacking into {}", destination.display());
    let destination = stage.create_directory(destination, owner.unwrap_or_default())?;
    // `tree::join` removes `..`, so no entry gets out of the destination.
    let locate =
        |name: &Path| destination.iter().chain(tree::join("/", name).iter().skip(1)).collect::<PathBuf>();
    let mut unpacked = HashMap::new();
    for entry in tar::Archive::new(Interruptible(archive)).entries().context(&context)? {
        let mut entry = entry.context(&context)?;
        let path = locate(&entry.path().context(&context)?);
        let entry_type = entry.header().entry_type();
        let Some((parent, name)) = path.parent().zip(path.file_name()) else { continue };
        if path == destination || entry_type == EntryType::XGlobalHeader {
            continue;
        }

        let target = entry.link_name().context(&context)?.filter(|_| entry_type == EntryType::Link);
        let mut node = match target.and_then(|target| unpacked.get(&locate(&target)).cloned()) {
            Some(linked) => linked,
            None => read_node(&mut entry, work_dir).context(&context)?,
        };
        node.owner = owner.unwrap_or(node.owner);

        let parent = stage.create_directory(parent, Owner::default())?;
        stage.add(&parent.join(name), node.clone())?;
        unpacked.insert(path, node);
    }

    Ok(())
}

fn read_node(entry: &mut tar::Entry<impl Read>, work_dir: &Path) -> io::Result<Node> {
    let kind = match entry.header().entry_type() {
        EntryType::Directory => Kind::Directory,
        EntryType::Symlink => Kind::Symlink(entry.link_name()?.unwrap_or_default().into_owned()),
        EntryType::Regular | EntryType::GNUSparse => {
            let mut attributes = entry.pax_extensions()?.into_iter().flatten().flatten();
            let capabilities =
                attributes.find(|attribute| attribute.key() == Ok("SCHILY.xattr.security.capability"));
            let capabilities = capabilities.map_or_default(|attribute| attribute.value_bytes().to_owned());
            let (mut file, path) = tempfile::NamedTempFile::new_in(work_dir)?.keep()?;
            let size = io::copy(entry, &mut file)?;
            if size != entry.size() {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            Kind::File(File { layer: None, path, size, capabilities })
        }
        _ => Kind::Special,
    };

    let header = entry.header();
    let id = |field: io::Result<u64>| field.ok().and_then(|id| id.try_into().ok()).unwrap_or_default();
    Ok(Node { kind, mode: header.mode()? & 0o7777, owner: (id(header.uid()), id(header.gid())) })
}

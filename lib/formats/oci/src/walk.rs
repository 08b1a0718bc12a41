//! Converts tar entries into layer entries: normalizes paths and recognizes whiteouts.

use crate::entry::{Entry, EntryContent, EntryKind, Limits};
use crate::outline::OutlineBuilder;
use crate::sparse::SparseReader;
use crate::tar::{TarInput, TarReader};
use crate::{Error, LayerOutline, Result};

/// The file name prefix of whiteouts. A file named [`OPAQUE_MARKER`] makes its directory opaque (OCI image
/// specification, layer.md, "Whiteouts").
const WHITEOUT_PREFIX: &[u8] = b".wh.";
const OPAQUE_MARKER: &[u8] = b".wh..wh..opq";

/// Visits every entry of a layer's tar stream and returns the layer's outline.
pub(crate) fn walk_tar<I: TarInput>(
    tar: &mut TarReader<I>,
    limits: &Limits,
    mut visit: impl FnMut(&Entry<'_>, &mut EntryContent<'_>) -> Result<()>,
) -> Result<LayerOutline> {
    let mut path = Vec::new();
    let mut link = Vec::new();
    let mut builder = OutlineBuilder::new(limits);
    let mut sparse_bytes = 0_u64;
    while let Some(mut member) = tar.next_entry()? {
        normalize_path(&tar.path, &mut path, limits)?;
        let kind = match (member.type_flag, parse_whiteout(&mut path)) {
            // A whiteout may have any entry type: AUFS stored them as hard links to each other.
            (b'0'..=b'6', Some(kind)) => kind,
            (b'0', _) => EntryKind::File { size: member.size, mode: member.mode },
            (b'1', _) => {
                normalize_path(&tar.link, &mut link, limits)?;
                EntryKind::HardLink { target: &link }
            }
            (b'2', _) => {
                link.clone_from(&tar.link);
                EntryKind::Symlink { target: &link }
            }
            (b'5', _) => EntryKind::Directory,
            (b'3' | b'4' | b'6', _) => EntryKind::Special,
            // Runtimes do not extract other entry types.
            _ => continue,
        };

        let entry = Entry {
            path: &path,
            kind,
            mode: member.mode,
            owner: member.owner,
            capabilities: &member.capabilities,
        };
        builder.add(&entry)?;

        let mut stored_content = tar.body();
        match member.sparse_map.take() {
            Some(sparse_map) => {
                // Holes are free to create but take time to read, so they count toward the size limit.
                sparse_bytes = sparse_bytes.saturating_add(member.size);
                if sparse_bytes > limits.max_bytes {
                    return Err(too_large("files with holes", format!("{} bytes", limits.max_bytes)));
                }
                visit(
                    &entry,
                    &mut EntryContent { inner: &mut SparseReader::new(&mut stored_content, sparse_map) },
                )?;
            }
            None => visit(&entry, &mut EntryContent { inner: &mut stored_content })?,
        }
    }

    Ok(builder.finish())
}

/// Normalizes a path: relative to the root, without leading or trailing slashes. `..` stops at the root.
pub(crate) fn normalize_path(raw_path: &[u8], path: &mut Vec<u8>, limits: &Limits) -> Result<()> {
    path.clear();
    if raw_path.len() > limits.max_path_bytes {
        return Err(too_large("a path", format!("{} bytes", limits.max_path_bytes)));
    }

    let mut depth = 0;
    for component in raw_path.split(|&byte| byte == b'/') {
        match component {
            b"" | b"." => {}
            b".." => {
                path.truncate(path.iter().rposition(|&byte| byte == b'/').unwrap_or(0));
                depth -= usize::from(depth > 0);
            }
            name => {
                if !path.is_empty() {
                    path.push(b'/');
                }
                path.extend_from_slice(name);
                depth += 1;
            }
        }
    }

    if depth > limits.max_path_depth {
        return Err(too_large("a path", format!("{} directories", limits.max_path_depth)));
    }
    Ok(())
}

/// Returns the whiteout kind if the file name marks one, and rewrites `path` to the path that it hides.
fn parse_whiteout<'a>(path: &mut Vec<u8>) -> Option<EntryKind<'a>> {
    let start = path.iter().rposition(|&byte| byte == b'/').map_or(0, |slash| slash + 1);
    let name = path[start..].strip_prefix(WHITEOUT_PREFIX)?;
    if path[start..] == *OPAQUE_MARKER {
        path.truncate(start.saturating_sub(1));
        return Some(EntryKind::Opaque);
    }

    // Other `.wh..wh.` names are AUFS metadata, which Go's extractors ignore.
    if name.is_empty() || name.starts_with(WHITEOUT_PREFIX) {
        return Some(EntryKind::Special);
    }

    path.drain(start..start + WHITEOUT_PREFIX.len());
    Some(EntryKind::Whiteout)
}

pub(crate) fn too_large(subject: &str, limit: String) -> Error {
    Error::TooLarge { subject: subject.to_owned(), limit }
}

//! A compact index of the paths in a layer.
//!
//! A layer may have millions of entries, while callers look up only a few thousand paths. Each entry is
//! therefore reduced to eight bytes: a hash of its path, with flags in the lowest bits that describe its
//! effect on the lower layers.

use sha2::{Digest as _, Sha256};

use crate::entry::{Entry, EntryKind, Limits};
use crate::walk::too_large;
use crate::{Error, Result};

/// The flag bits for the entry type: none, directory, file (or special file), or link.
pub(crate) const TYPE_MASK: u64 = 0b011;
const DIRECTORY_TYPE: u64 = 0b001;
pub(crate) const FILE_TYPE: u64 = 0b010;
pub(crate) const LINK_TYPE: u64 = 0b011;
/// The flag for an entry that hides this path, and everything under it, in the lower layers.
pub(crate) const HIDES_LOWER: u64 = 0b100;
const FLAGS_MASK: u64 = 0b111;

/// The maximum total length of the link targets in a layer.
const MAX_LINK_TARGET_BYTES: usize = 64 << 20;
/// The magic bytes of a serialized outline; the digit is the format version.
const OUTLINE_MAGIC: &[u8; 8] = b"outline1";

/// A compact index of a layer's paths, without content: eight bytes per entry, plus the links.
///
/// It can be cached under the layer's `diff_id`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LayerOutline {
    /// The hash and flags of each path, sorted.
    entries: Vec<u64>,
    /// The links, sorted by the hash of their path.
    links: Vec<Link>,
    /// The concatenated link targets.
    link_targets: Vec<u8>,
}

/// A link, symbolic or hard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Link {
    hash: u64,
    /// The offset of the link's target in `LayerOutline::link_targets`.
    target_offset: u32,
    target_len: u32,
    is_hard: bool,
}

#[derive(Debug)]
pub(crate) struct OutlineBuilder {
    outline: LayerOutline,
    max_entries: u64,
}

impl OutlineBuilder {
    pub(crate) fn new(limits: &Limits) -> Self {
        Self { outline: LayerOutline::default(), max_entries: limits.max_entries }
    }

    pub(crate) fn add(&mut self, entry: &Entry<'_>) -> Result<()> {
        let hash = path_hash(entry.path);
        let outline = &mut self.outline;
        if outline.entries.len() as u64 == self.max_entries {
            return Err(too_large("a layer", format!("{} entries", self.max_entries)));
        }

        outline.entries.push(match entry.kind {
            EntryKind::File { .. } | EntryKind::Special => hash | FILE_TYPE | HIDES_LOWER,
            EntryKind::Directory => hash | DIRECTORY_TYPE,
            EntryKind::Symlink { .. } | EntryKind::HardLink { .. } => hash | LINK_TYPE | HIDES_LOWER,
            EntryKind::Whiteout => hash | HIDES_LOWER,
            EntryKind::Opaque => hash | DIRECTORY_TYPE | HIDES_LOWER,
        });

        if let EntryKind::Symlink { target } | EntryKind::HardLink { target } = entry.kind {
            let is_hard = matches!(entry.kind, EntryKind::HardLink { .. });
            let start = u32::try_from(outline.link_targets.len()).unwrap_or(u32::MAX);
            let length = u32::try_from(target.len()).unwrap_or(u32::MAX);
            outline.link_targets.extend_from_slice(target);
            outline.links.push(Link { hash, target_offset: start, target_len: length, is_hard });
            if outline.link_targets.len() > MAX_LINK_TARGET_BYTES {
                return Err(too_large("the links of a layer", "64 MiB".to_owned()));
            }
        }

        Ok(())
    }

    pub(crate) fn finish(self) -> LayerOutline {
        let mut outline = self.outline;
        // The sort is stable, so the last of several entries for one path wins.
        outline.entries.sort_by_key(|entry| entry & !FLAGS_MASK);
        outline.entries.dedup_by(|later, earlier| {
            let is_same_path = *later & !FLAGS_MASK == *earlier & !FLAGS_MASK;
            if is_same_path {
                let entry_type =
                    if *later & TYPE_MASK == 0 { *earlier & TYPE_MASK } else { *later & TYPE_MASK };
                *earlier = (*earlier & !TYPE_MASK) | entry_type | (*later & HIDES_LOWER);
            }
            is_same_path
        });

        outline.links.sort_by_key(|link| link.hash);
        outline.links.dedup_by(|later, earlier| {
            let is_same_path = later.hash == earlier.hash;
            if is_same_path {
                *earlier = *later;
            }
            is_same_path
        });
        outline.entries.shrink_to_fit();
        outline
    }
}

impl LayerOutline {
    /// Returns the number of distinct paths.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns whether the layer has no entries.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns the flags of the path with this hash; 0 if the layer has no entry for it.
    pub(crate) fn flags(&self, hash: u64) -> u64 {
        let search_result = self.entries.binary_search_by_key(&hash, |entry| entry & !FLAGS_MASK);
        search_result.map_or(0, |index| self.entries[index] & FLAGS_MASK)
    }

    /// Returns the target of a link and whether it is a hard link.
    pub(crate) fn link(&self, hash: u64) -> Option<(&[u8], bool)> {
        let link = self.links[self.links.binary_search_by_key(&hash, |link| link.hash).ok()?];
        let start = link.target_offset as usize;
        Some((self.link_targets.get(start..start + link.target_len as usize)?, link.is_hard))
    }

    /// Serializes the outline for caching.
    ///
    /// After the magic bytes come three counts of 8 bytes: of the entries, the links, and the bytes of link targets.
    /// Then follow the entries, the links and the targets. A link has 16 bytes: its hash with `is_hard` in the lowest
    /// bit, and the offset and length of its target. All numbers are little-endian.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = OUTLINE_MAGIC.to_vec();
        for count in [self.entries.len(), self.links.len(), self.link_targets.len()] {
            bytes.extend_from_slice(&(count as u64).to_le_bytes());
        }

        bytes.extend(self.entries.iter().flat_map(|entry| entry.to_le_bytes()));
        for link in &self.links {
            bytes.extend_from_slice(&(link.hash | u64::from(link.is_hard)).to_le_bytes());
            bytes.extend_from_slice(&link.target_offset.to_le_bytes());
            bytes.extend_from_slice(&link.target_len.to_le_bytes());
        }

        bytes.extend_from_slice(&self.link_targets);
        bytes
    }

    /// Deserializes the output of [`LayerOutline::to_bytes`].
    ///
    /// # Errors
    /// [`Error::Unreadable`] if the bytes are malformed or of another format version.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self> {
        Self::decode(bytes).ok_or_else(|| Error::Unreadable("no outline of a layer".to_owned()))
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let unread_bytes = bytes.strip_prefix(OUTLINE_MAGIC)?;
        let (counts, unread_bytes) = unread_bytes.split_at_checked(24)?;
        let counts: Vec<usize> =
            le_words(counts).map(|count| usize::try_from(count).ok()).collect::<Option<_>>()?;
        let (entries, unread_bytes) = unread_bytes.split_at_checked(counts[0].checked_mul(8)?)?;
        let (links, targets) = unread_bytes.split_at_checked(counts[1].checked_mul(16)?)?;
        let links = links.as_chunks::<16>().0.iter().map(|link| {
            let hash = le_words(link).next().unwrap_or_default();
            let read_u32 = |offset| link[offset..].first_chunk().copied().map_or(0, u32::from_le_bytes);
            Link {
                hash: hash & !FLAGS_MASK,
                target_offset: read_u32(8),
                target_len: read_u32(12),
                is_hard: hash & 1 == 1,
            }
        });

        let outline = Self {
            entries: le_words(entries).collect(),
            links: links.collect(),
            link_targets: targets.to_owned(),
        };
        let is_sorted = outline.entries.is_sorted() && outline.links.is_sorted_by_key(|link| link.hash);
        if !is_sorted || outline.link_targets.len() != counts[2] {
            return None;
        }
        Some(outline)
    }
}

fn le_words(bytes: &[u8]) -> impl Iterator<Item = u64> {
    bytes.as_chunks().0.iter().map(|word| u64::from_le_bytes(*word))
}

/// Hashes a path with SHA-256, so that cached outlines are valid across platforms and versions.
pub(crate) fn path_hash(path: &[u8]) -> u64 {
    Sha256::digest(path).first_chunk().copied().map_or(0, u64::from_le_bytes) & !FLAGS_MASK
}

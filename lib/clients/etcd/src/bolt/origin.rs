//! Which program and which cluster a bolt file is from.

use std::collections::{BTreeSet, HashSet};

use super::page::{Element, Page};
use super::{Damage, Meta, ReadAt, meta};

/// The origin of a bolt file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// An etcd snapshot, perhaps damaged, with the IDs of its cluster's current and former members. A
    /// snapshot has no cluster ID.
    Snapshot(BTreeSet<Vec<u8>>),
    /// Another program's database, or a member's own `db` file, which has no hash at its end.
    Other,
}

/// Reads the origin of a file of this length.
///
/// # Errors
/// Fails if the pages that tell it are damaged or cut off.
pub fn origin<F: ReadAt + ?Sized>(file: &F, bytes: u64) -> Result<Origin, Damage> {
    let meta = meta(file)?;
    if bytes.is_multiple_of(meta.page_bytes) && bytes / meta.page_bytes >= meta.pages {
        return Ok(Origin::Other);
    }
    let mut members = BTreeSet::new();
    let mut is_etcd = false;
    for page in leaves(file, meta, meta.root)? {
        for bucket in elements(file, &page)?.iter().filter(|element| element.is_bucket) {
            let name = page.key(file, bucket)?;
            is_etcd |= name == b"key";
            if name != b"members" && name != b"members_removed" {
                continue;
            }
            let pages = match page.bucket(file, bucket)? {
                (0, _) => vec![page.inline(file, bucket)?],
                (root, _) => leaves(file, meta, root)?,
            };
            for page in pages {
                for member in elements(file, &page)? {
                    members.insert(page.key(file, &member)?);
                }
            }
        }
    }
    Ok(if is_etcd { Origin::Snapshot(members) } else { Origin::Other })
}

fn elements<F: ReadAt + ?Sized>(file: &F, page: &Page) -> Result<Vec<Element>, Damage> {
    (0..page.count).map(|index| page.element(file, index)).collect()
}

fn leaves<F: ReadAt + ?Sized>(file: &F, meta: Meta, root: u64) -> Result<Vec<Page>, Damage> {
    // Without this bound, a page number from a damaged file could overflow its offset.
    let pages = meta.pages.min(u64::MAX / meta.page_bytes / 2);
    let (mut ahead, mut seen, mut leaves) = (vec![root], HashSet::new(), Vec::new());
    while let Some(number) = ahead.pop() {
        if !seen.insert(number) {
            return Err(Damage::Page { page: number, why: "it is referenced twice" });
        }
        let page = Page::read(file, number, meta.page_bytes, pages)?;
        if page.is_branch() {
            ahead.extend(elements(file, &page)?.iter().map(|element| element.child));
        } else {
            leaves.push(page);
        }
    }
    Ok(leaves)
}

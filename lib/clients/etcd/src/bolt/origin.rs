//! Identifies the program and the cluster that a bolt file came from.

use std::collections::{BTreeSet, HashSet};

use super::page::{Element, Page};
use super::{CheckError, Meta, ReadAt, read_meta};

/// The origin of a bolt file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// An etcd snapshot, perhaps damaged, with the IDs of its cluster's current and former members. A
    /// snapshot has no cluster ID.
    Snapshot(BTreeSet<Vec<u8>>),
    /// Another program's database, or a member's own `db` file, which has no hash at its end.
    Other,
}

/// Reads the origin of a file that is `bytes` long.
///
/// # Errors
/// Fails if the pages that identify it are corrupt or truncated.
pub fn read_origin<F: ReadAt + ?Sized>(file: &F, bytes: u64) -> Result<Origin, CheckError> {
    let meta = read_meta(file)?;
    if bytes.is_multiple_of(meta.page_bytes) && bytes / meta.page_bytes >= meta.pages {
        return Ok(Origin::Other);
    }

    let mut members = BTreeSet::new();
    let mut is_etcd = false;
    for page in leaf_pages(file, meta, meta.root_page)? {
        for bucket in elements(file, &page)?.iter().filter(|element| element.is_bucket) {
            let bucket_name = page.key(file, bucket)?;
            is_etcd |= bucket_name == b"key";
            if bucket_name != b"members" && bucket_name != b"members_removed" {
                continue;
            }

            let pages = match page.bucket(file, bucket)? {
                (0, _) => vec![page.inline_leaf(file, bucket)?],
                (root, _) => leaf_pages(file, meta, root)?,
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

fn elements<F: ReadAt + ?Sized>(file: &F, page: &Page) -> Result<Vec<Element>, CheckError> {
    (0..page.element_count).map(|index| page.element(file, index)).collect()
}

fn leaf_pages<F: ReadAt + ?Sized>(file: &F, meta: Meta, root: u64) -> Result<Vec<Page>, CheckError> {
    // Without this bound, a page number from a damaged file could overflow its offset.
    let pages = meta.pages.min(u64::MAX / meta.page_bytes / 2);
    let mut stack = vec![root];
    let mut visited = HashSet::new();
    let mut leaves = Vec::new();
    while let Some(number) = stack.pop() {
        if !visited.insert(number) {
            return Err(CheckError::Page { page: number, reason: "it is referenced twice" });
        }
        let page = Page::read(file, number, meta.page_bytes, pages)?;
        if page.is_branch() {
            stack.extend(elements(file, &page)?.iter().map(|element| element.child));
        } else {
            leaves.push(page);
        }
    }

    Ok(leaves)
}

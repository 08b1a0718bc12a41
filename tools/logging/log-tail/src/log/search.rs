//! Finds a log's file that was moved or copied to a name that does not show where it belongs.

use std::collections::HashSet;
use std::fs::File;
use std::path::Path;

use super::Log;
use crate::archive::decompress;
use crate::directories::{Directories, ListedFile};
use crate::names::{self, Age, Scheme};
use crate::segment::{Inode, MIN_PROOF_BYTES, Segment};

/// The number of learned schemes that a log keeps.
const MAX_SCHEMES: usize = 8;

impl Log {
    /// Searches the nearby directories for the segments that are not among `files`. Returns whether a scheme was
    /// learned, so that the log has more files.
    pub(crate) fn learn_schemes(
        &mut self,
        files: &[ListedFile],
        directories: &mut Directories,
        temp_dir: &Path,
    ) -> bool {
        let tracked: HashSet<_> = files.iter().map(|file| file.inode.identity()).collect();
        let mut has_learned = false;
        for segment in self.segments.iter_mut().filter(|segment| segment.is_wanted()) {
            // Only the active file is rewritten in place.
            let active_file = files.last().filter(|file| file.age == Age::Current && segment.file.is_none());
            let is_listed = match active_file {
                Some(file) if file.inode != segment.inode && continues_in(segment, &file.path) => true,
                Some(file) if segment.is_same_file(&file.inode) => file.inode == segment.inode,
                _ => tracked.contains(&segment.inode.identity()),
            };
            if is_listed {
                continue;
            }

            segment.was_searched = true;
            let listed_paths: HashSet<_> = files.iter().map(|file| &file.path).collect();
            let candidates = directories.candidates(&self.path, segment.inode.identity());
            let scheme = candidates.iter().filter(|path| !listed_paths.contains(path)).find_map(|path| {
                Some(Scheme::new(&self.path, path, inode_if_continued(segment, path, temp_dir)?.modified_ns))
            });

            // A file with a rotated name is the continuation. Any other with the same content is then a mere copy.
            let is_rotated = |file: &ListedFile| {
                file.age != Age::Current && inode_if_continued(segment, &file.path, temp_dir).is_some()
            };
            let scheme = if files.iter().any(is_rotated) { None } else { scheme };
            has_learned |= scheme.is_some();
            self.schemes.extend(scheme);
        }

        self.schemes.drain(..self.schemes.len().saturating_sub(MAX_SCHEMES));
        has_learned
    }

    /// Whether the log's newest file is now at `path`, because its directory was moved.
    pub(crate) fn has_moved_to(&self, path: &Path) -> bool {
        self.current_index().map(|index| &self.segments[index]).is_some_and(|segment| {
            let is_same_file =
                path.metadata().is_ok_and(|metadata| segment.is_same_file(&Inode::from_metadata(&metadata)));
            !segment.is_gone
                && (is_same_file || segment.position.offset >= MIN_PROOF_BYTES)
                && continues_in(segment, path)
        })
    }
}

fn continues_in(segment: &Segment, path: &Path) -> bool {
    let Ok((metadata, file)) = File::open(path).and_then(|file| Ok((file.metadata()?, file))) else {
        return false;
    };
    let inode = Inode::from_metadata(&metadata);
    segment.can_resume_in(&file, &inode, inode.bytes, true)
}

/// Returns the inode of the file at `path` if it is the segment's own, or has its content.
fn inode_if_continued(segment: &Segment, path: &Path, temp_dir: &Path) -> Option<Inode> {
    let inode = Inode::from_metadata(&path.metadata().ok().filter(std::fs::Metadata::is_file)?);
    let is_same_file = segment.is_same_file(&inode);
    let is_compressed = names::uncompressed(names::file_name(path)) != names::file_name(path);

    // Decompress only what is new enough. Some file systems keep whole seconds.
    let is_too_old =
        is_compressed && inode.modified_ns < segment.inode.modified_ns.saturating_sub(2_000_000_000);

    // A rotation numbers or compresses its copies; a program that collects the lines does neither.
    let is_rotated_name = is_compressed || names::file_name(path).contains(|c: char| c.is_ascii_digit());
    if !is_same_file && (is_too_old || !is_rotated_name || segment.position.offset < MIN_PROOF_BYTES) {
        return None;
    }

    let file = decompress(File::open(path).ok()?, temp_dir).ok()?;
    if segment.position.matches(&file) { Some(inode) } else { None }
}

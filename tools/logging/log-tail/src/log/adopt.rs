//! Decides whether a new or changed file continues a segment of its log, or starts one.

use std::fs::File;
use std::io;
use std::path::PathBuf;

use super::{Log, ScanOptions};
use crate::archive::decompress;
use crate::position::{self, Position};
use crate::segment::{Inode, Segment, last_line_start};

/// A file that is new or has changed since the last scan.
pub(super) struct FoundFile<'a> {
    pub(super) file: File,
    /// `None` if it is already deleted.
    pub(super) name: Option<PathBuf>,
    pub(super) is_current: bool,
    /// The seed of a new segment's ID; `None` if the file may only continue a segment.
    pub(super) id_seed: Option<&'a str>,
}

pub(super) struct FileScan<'a> {
    pub(super) log: &'a mut Log,
    options: &'a ScanOptions<'a>,
    /// The indices of the segments whose file was not found unchanged.
    unlinked: Vec<usize>,
    /// The index of the active file's segment.
    current: Option<usize>,
}

impl<'a> FileScan<'a> {
    pub(super) fn new(log: &'a mut Log, options: &'a ScanOptions<'a>) -> Self {
        let unlinked = (0..log.segments.len()).filter(|index| log.segments[*index].name.is_none()).collect();
        let current = log.segments.iter().position(|segment| segment.name.as_ref() == Some(&log.path));
        Self { log, options, unlinked, current }
    }

    pub(super) fn adopt(&mut self, found: FoundFile) -> io::Result<()> {
        let FoundFile { file, name, is_current, id_seed } = found;
        let inode = Inode::from_metadata(&file.metadata()?);
        if self.options.from_end {
            let offset = if is_current { last_line_start(&file, inode.bytes)? } else { inode.bytes };
            let position = Position::at_offset(&file, offset)?;
            let mut segment = Segment::new(self.options.host, file, inode, name);
            segment.position = position;
            self.push(segment, inode.bytes, is_current);
            return Ok(());
        }

        if id_seed.is_none() && self.unlinked.iter().all(|index| self.log.segments[*index].is_gone) {
            return Ok(());
        }

        let file = decompress(file, self.options.temp_dir)?;
        let content = Inode::from_metadata(&file.metadata()?);
        let bytes = content.bytes;
        let is_archive = content.identity() != inode.identity();
        if bytes == 0 && !is_current {
            self.settle_empty_segment();
            return Ok(());
        }

        // The file may continue a segment that was renamed, copied or compressed since the last scan.
        let segments = &mut self.log.segments;
        let candidates = self.unlinked.iter().copied().filter(|index| {
            segments[*index].name.is_none()
                && segments[*index].can_resume_in(&file, &inode, bytes, is_current)
        });

        // The less of a segment was read, the more files it matches.
        let rank = |segment: &Segment| (segment.is_same_file(&inode), segment.position.offset);
        if let Some(index) = candidates.rev().max_by_key(|index| rank(&segments[*index])) {
            self.log.losses.replaced_files += u64::from(is_current && !segments[index].is_same_file(&inode));
            self.log.losses.bytes += segments[index].resume_in(file, bytes, inode, name, is_current)?;
            if is_current {
                self.current = Some(index);
            } else {
                segments[index].park_unless_admitted(self.options.budget);
            }
            return Ok(());
        }

        // Skip the copy of a `copytruncate` rotation for the moment. The next read detects the truncation.
        let is_copy = |segment: &Segment| {
            let is_copy_of =
                |original| position::is_prefix_of(&file, original) || !segment.position.matches(original);
            segment.file.as_ref().is_some_and(is_copy_of)
        };
        let is_skipped = !is_current && self.current.is_some_and(|index| is_copy(&segments[index]));
        if is_skipped {
            return Ok(());
        }

        let Some(id_seed) = id_seed else { return Ok(()) };
        if !is_current {
            self.settle_empty_segment();
        }
        if is_archive {
            self.log.unlisted_files.remove_compressed();
        }
        if name.is_none() {
            self.unlinked.push(self.log.segments.len());
        }

        self.push(Segment::new(id_seed, file, inode, name), bytes, is_current);
        Ok(())
    }

    /// Takes a new rotated file for the one that was empty at the last run, and so has no content to be known by.
    fn settle_empty_segment(&mut self) {
        for index in &self.unlinked {
            let segment = &mut self.log.segments[*index];
            segment.is_awaited &= segment.position.offset > 0;
        }
    }

    /// Adds a segment. The active file stays open until the end of the scan, whatever the budget.
    fn push(&mut self, mut segment: Segment, bytes: u64, is_current: bool) {
        segment.bytes = bytes;
        if !is_current {
            segment.park_unless_admitted(self.options.budget);
        }
        self.log.segments.push(segment);
    }
}

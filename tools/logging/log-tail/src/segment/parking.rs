//! Closes a file that exceeds the budget of open files, and follows it by its name until it is read.
//!
//! A parked file is not safe from deletion. Its size is known, so its unread bytes are then counted as lost.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::time::Instant;

use super::{Inode, Segment};
use crate::archive::decompress;
use crate::budget::FileBudget;
use crate::position::Position;

/// What is remembered of a parked file.
#[derive(Clone, Copy, Debug)]
pub(super) struct Parked {
    /// The end of its content when it was closed, by which it is recognized even if nothing was read.
    pub(super) end: Position,
    is_archive: bool,
    /// Whether its name no longer leads to that content, so that a scan must find it.
    pub(super) is_displaced: bool,
}

impl Segment {
    /// Parks the file if the budget does not admit it. A deleted file stays open, since it cannot be opened again.
    pub(crate) fn park_unless_admitted(&mut self, budget: FileBudget) {
        if self.name.is_some() && self.file.as_ref().is_some_and(|file| !budget.admits(file)) {
            self.park();
        }
    }

    pub(crate) fn park(&mut self) {
        let Some(file) = &self.file else { return };

        // This fails for a file that was truncated, which the next measurement notices.
        let end = Position::at_offset(file, self.bytes).unwrap_or_default();
        let is_archive =
            file.metadata().is_ok_and(|metadata| !self.is_same_file(&Inode::from_metadata(&metadata)));
        self.file = None;
        self.parked = Some(Parked { end, is_archive, is_displaced: false });
    }

    pub(crate) fn is_parked(&self) -> bool {
        self.parked.is_some()
    }

    /// Whether the file is parked, and can be opened again without decompressing it.
    pub(crate) fn is_cheap_to_unpark(&self) -> bool {
        self.parked.is_some_and(|parked| !parked.is_archive)
    }

    /// Whether the file is parked, and has changed its name or content since the last scan.
    pub(crate) fn is_displaced(&self) -> bool {
        self.name.is_some() && self.parked.is_some_and(|parked| parked.is_displaced)
    }

    /// Whether the file is parked and may have unread lines, and the last scan has neither found it nor given it up.
    pub(crate) fn is_parked_and_missing(&self) -> bool {
        self.is_parked() && self.name.is_none() && (self.is_awaited || self.unread_bytes() > 0)
    }

    /// Opens a parked file again, or finds that it is displaced.
    pub(crate) fn unpark(&mut self, temp_dir: &Path) {
        let (Some(parked), Some(name)) = (self.parked, &self.name) else { return };
        if parked.is_displaced {
            return;
        }

        match self.open_parked(name, parked, temp_dir) {
            Ok(Some(file)) => {
                self.close();
                self.file = Some(file);
                self.is_awaited = false;
            }
            // The scan reports an error that lasts.
            Ok(None) | Err(_) => self.parked = Some(Parked { is_displaced: true, ..parked }),
        }
    }

    /// Opens the file at `name`. Returns `None` if it is another one, or has another content.
    fn open_parked(&self, name: &Path, parked: Parked, temp_dir: &Path) -> io::Result<Option<File>> {
        let file = File::open(name)?;
        if !self.is_same_file(&Inode::from_metadata(&file.metadata()?)) {
            return Ok(None);
        }

        let content = if parked.is_archive { decompress(file, temp_dir)? } else { file };
        Ok(if parked.end.matches(&content) { Some(content) } else { None })
    }

    /// Updates the size of a parked file, or finds that it is displaced.
    pub(super) fn measure_parked(&mut self) {
        let (Some(parked), Some(name)) = (self.parked, &self.name) else { return };
        match fs::metadata(name).map(|metadata| Inode::from_metadata(&metadata)) {
            Ok(inode) if parked.is_archive && inode == self.inode => {}
            Ok(inode) if !parked.is_archive && self.is_same_file(&inode) && inode.bytes >= self.bytes => {
                self.bytes = inode.bytes;
                // The content is verified when the file is opened again.
                self.verified_at_ns = inode.modified_ns;
            }
            _ => self.parked = Some(Parked { is_displaced: true, ..parked }),
        }
    }

    /// Forgets the name, for a scan to find it again. A rotation can hide a file from one scan, so a parked file that
    /// may have lines counts as just read, and is not given up at once.
    pub(crate) fn forget_name(&mut self) {
        let had_name = self.name.take().is_some();
        if had_name && self.is_parked_and_missing() {
            self.last_read_at = Instant::now();
        }
    }
}

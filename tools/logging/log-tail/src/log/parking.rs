//! Keeps the files of a log within the budget of open files, and its lines in order while some are parked.

use std::path::Path;

use super::Log;
use crate::budget::FileBudget;
use crate::segment::Segment;

impl Log {
    /// Opens the active file for the time of a scan, which compares it with new files to recognize a copy.
    pub(super) fn unpark_active_file(&mut self, temp_dir: &Path) {
        if let Some(segment) = self.active_segment()
            && segment.is_cheap_to_unpark()
        {
            segment.unpark(temp_dir);
        }
    }

    /// Parks the files that exceed the budget, at the end of a scan or of a turn.
    pub(super) fn park_excess_files(&mut self, budget: FileBudget) {
        for segment in &mut self.segments {
            let is_partly_read = segment.position.offset > 0 && segment.unread_bytes() > 0;
            segment.park_unless_admitted(if is_partly_read { budget.for_partly_read() } else { budget });

            // The deletion of an active file that is closed may hide lines.
            segment.is_awaited |= segment.is_parked() && segment.name.as_ref() == Some(&self.path);
        }
    }

    pub(crate) fn is_active_file_parked(&self) -> bool {
        self.segments.iter().any(|segment| segment.is_parked() && segment.name.as_ref() == Some(&self.path))
    }

    /// Whether later lines must wait until a scan has found a parked file, or given it up.
    pub(crate) fn awaits_parked_file(&self) -> bool {
        self.segments.iter().any(|segment| segment.is_displaced() || segment.is_parked_and_missing())
    }

    /// Whether a scan must come before the next read: to find a parked file, or the copy of one that was truncated.
    pub(crate) fn needs_scan_now(&self) -> bool {
        self.losses.truncations > 0 || self.segments.iter().any(Segment::is_displaced)
    }
}

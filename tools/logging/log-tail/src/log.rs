//! A log: its active file, and the files that it was rotated into.
//!
//! The files are read in order, oldest first. They are identified by their content, so reading resumes at the
//! same position after a file is renamed, copied or compressed.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use cli::Context;
use logging_records::LogLines;
use serde::{Deserialize, Serialize};

use crate::names::{self, Age};
use crate::position::{self, Position};
use crate::scanner::OpenedFile;
use crate::segment::{Inode, ReadOutcome, Segment, decompress, last_line_start};

/// Idle time after which a deleted file, or an unterminated line in a rotated file, is considered complete.
const DELETED_IDLE_TIMEOUT: Duration = Duration::from_secs(5);
/// Idle time after which a renamed file is closed. Programs that were not notified of a rotation keep writing
/// to it.
const RENAMED_IDLE_TIMEOUT: Duration = Duration::from_mins(1);
/// Number of deleted files that are remembered, because one may reappear compressed.
const MAX_FINISHED_SEGMENTS: usize = 32;
/// Bytes that are read from one log before the other logs get their turn.
const MAX_BYTES_PER_TURN: u64 = 8 << 20;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Log {
    /// Path of the active file.
    pub(crate) path: PathBuf,
    /// Whether lines were read since the last `quiet` record.
    #[serde(rename = "begun")]
    is_active: bool,
    /// The log's files, oldest first.
    #[serde(rename = "parts")]
    segments: Vec<Segment>,
    /// Losses since the last scan.
    #[serde(skip)]
    losses: Losses,
}

/// Settings for one scan of a log's files.
#[derive(Debug)]
pub(crate) struct ScanOptions<'a> {
    /// Name of this host.
    pub(crate) host: &'a str,
    /// Directory for the temporary files that hold decompressed logs.
    pub(crate) temp_dir: &'a Path,
    /// Whether to skip the existing content of the files (`--from end`).
    pub(crate) from_end: bool,
    /// Deleted files stay open while their unread bytes do not exceed this limit.
    pub(crate) max_deleted_bytes: u64,
    /// Whether this is the run's last scan, so that the unread bytes of missing files count as lost
    /// immediately.
    pub(crate) is_last: bool,
}

/// Data that was deleted or truncated before it was read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Losses {
    pub(crate) bytes: u64,
    /// Number of truncations. The bytes that were written just before one cannot be counted.
    pub(crate) truncations: u64,
}

impl Log {
    pub(crate) fn new(path: PathBuf) -> Self {
        Self { path, is_active: false, segments: Vec::new(), losses: Losses::default() }
    }

    /// Matches the log's current files to its segments, and returns the losses since the last scan. `opened`
    /// holds the files that the scanner has found since then, which may already be deleted.
    pub(crate) fn scan(
        &mut self,
        options: &ScanOptions,
        opened: Vec<OpenedFile>,
        on_error: &mut impl FnMut(&Path, &io::Error),
    ) -> Losses {
        self.segments.iter_mut().for_each(|segment| segment.name = None);
        let files = names::list_files(&self.path).unwrap_or_else(|error| {
            if error.kind() != ErrorKind::NotFound {
                on_error(&self.path, &error);
            }
            Vec::new()
        });
        let mut unmatched_files = Vec::new();
        for (age, path) in &files {
            match fs::metadata(path) {
                Ok(metadata) if metadata.is_file() => {
                    let inode = Inode::from_metadata(&metadata);
                    match self.segments.iter_mut().find(|segment| segment.is_tracking(&inode)) {
                        Some(segment) => segment.update_location(file_name(path), inode),
                        None => unmatched_files.push((age, path, inode)),
                    }
                }
                Ok(_) => {}
                // The file was renamed after the listing. The next scan finds it.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => on_error(path, &error),
            }
        }
        self.detect_truncations(&unmatched_files);
        for OpenedFile { age, file } in opened {
            let inode = file.metadata().map(|metadata| Inode::from_metadata(&metadata)).unwrap_or_default();
            let is_listed =
                unmatched_files.iter().any(|(_, _, listed)| listed.identity() == inode.identity());
            if !is_listed
                && !self.segments.iter().any(|segment| segment.is_same_file(&inode))
                && let Err(error) = self.adopt_file(file, None, age == Age::Current, options)
            {
                on_error(&self.path.clone(), &error);
            }
        }
        // An unread segment matches many files, so handle its own file first.
        unmatched_files
            .sort_by_key(|(_, _, inode)| !self.segments.iter().any(|segment| segment.is_unread_in(inode)));
        for (age, path, _) in unmatched_files {
            // Skip a compressed file while its original exists, because compression has not finished.
            let uncompressed_path = path.with_extension("");
            if uncompressed_path != *path
                && files.iter().any(|(other_age, path)| other_age == age && *path == uncompressed_path)
            {
                continue;
            }
            let adopt_result = File::open(path)
                .and_then(|file| self.adopt_file(file, file_name(path), *age == Age::Current, options));
            match adopt_result {
                Err(error) if error.kind() != ErrorKind::NotFound => on_error(path, &error),
                _ => {}
            }
        }
        self.release_files(options);
        std::mem::take(&mut self.losses)
    }

    /// Detects files that were truncated while log-tail was not running.
    fn detect_truncations(&mut self, unmatched: &[(&Age, &PathBuf, Inode)]) {
        for (_, _, inode) in unmatched {
            if let Some(segment) = self.segments.iter_mut().find(|segment| segment.is_truncated_to(inode)) {
                segment.detach_file();
                self.losses.truncations += 1;
            }
        }
    }

    /// Handles a file that is new or has changed since the last scan: resumes a segment in it, or adds a
    /// segment.
    fn adopt_file(
        &mut self,
        file: File,
        name: Option<String>,
        is_current: bool,
        options: &ScanOptions,
    ) -> io::Result<()> {
        let inode = Inode::from_metadata(&file.metadata()?);
        if options.from_end {
            let offset = if is_current { last_line_start(&file, inode.bytes)? } else { inode.bytes };
            let position = Position::at_offset(&file, offset)?;
            self.segments.push(Segment {
                position,
                bytes: inode.bytes,
                name,
                ..Segment::new(options.host, file, inode)
            });
            return Ok(());
        }
        let file = decompress(file, options.temp_dir)?;
        let bytes = file.metadata()?.len();
        if bytes == 0 && !is_current {
            return Ok(());
        }
        // The file may continue a segment that was renamed, copied or compressed since the last scan.
        let unlinked_segments = self.segments.iter_mut().filter(|segment| segment.name.is_none());
        let candidates =
            unlinked_segments.filter(|segment| segment.can_resume_in(&file, &inode, bytes, is_current));
        // An unread segment matches many files, so it has the lowest priority.
        if let Some(segment) =
            candidates.min_by_key(|segment| (!segment.is_same_file(&inode), segment.position.offset == 0))
        {
            self.losses.bytes += segment.resume_in(file, bytes, inode, name)?;
            return Ok(());
        }
        // Skip the copy of a `copytruncate` rotation for the moment. The next read detects the truncation.
        let is_copy = |segment: &Segment| {
            let original = segment.file.as_ref().filter(|_| segment.name.is_some());
            original.is_some_and(|original| {
                position::is_prefix_of(&file, original) || !segment.position.matches(original)
            })
        };
        if !is_current && self.segments.iter().any(is_copy) {
            return Ok(());
        }
        self.segments.push(Segment { bytes, name, ..Segment::new(options.host, file, inode) });
        Ok(())
    }

    /// Closes idle or excess files, counts their unread bytes as lost, and drops the oldest finished
    /// segments.
    fn release_files(&mut self, options: &ScanOptions) {
        let current_name = file_name(&self.path);
        let deleted_segments =
            self.segments.iter().filter(|segment| segment.name.is_none() && segment.file.is_some());
        let mut deleted_bytes: u64 = deleted_segments.map(Segment::unread_bytes).sum();
        for segment in
            self.segments.iter_mut().filter(|segment| segment.name != current_name || segment.name.is_none())
        {
            let is_deleted = segment.name.is_none();
            if is_deleted && deleted_bytes > options.max_deleted_bytes && segment.file.take().is_some() {
                deleted_bytes -= segment.unread_bytes();
                self.losses.bytes += segment.discard_unread();
            }
            if segment.unread_bytes() == 0
                && segment.is_idle_for(if is_deleted { DELETED_IDLE_TIMEOUT } else { RENAMED_IDLE_TIMEOUT })
            {
                segment.file = None;
            }
            if is_deleted
                && segment.file.is_none()
                && (options.is_last || segment.is_idle_for(DELETED_IDLE_TIMEOUT))
            {
                self.losses.bytes += segment.discard_unread();
            }
        }
        let mut excess_segments = self
            .segments
            .iter()
            .filter(|segment| segment.is_finished())
            .count()
            .saturating_sub(MAX_FINISHED_SEGMENTS);
        self.segments.retain(|segment| {
            let should_drop = excess_segments > 0 && segment.is_finished();
            excess_segments -= usize::from(should_drop);
            !should_drop
        });
    }

    /// Whether all of the log's files are deleted, and all of its lines were delivered.
    pub(crate) fn is_finished(&self) -> bool {
        !self.is_active && self.segments.iter().all(Segment::is_finished)
    }

    /// Whether no file of the log was ever found.
    pub(crate) fn is_missing(&self) -> bool {
        self.segments.is_empty()
    }

    /// Returns the number of bytes that are not read yet, such as those of an unterminated last line.
    pub(crate) fn unread_bytes(&self) -> u64 {
        self.segments.iter().map(Segment::unread_bytes).sum()
    }

    /// Passes new lines to `emit`. Returns true if there may be more, or if a scan is needed first. With
    /// `flush_partial`, an unterminated last line is included.
    pub(crate) fn read_new_lines(
        &mut self,
        buffer: &mut Vec<u8>,
        flush_partial: bool,
        emit: &mut impl FnMut(LogLines, &[u8]) -> cli::Result<()>,
    ) -> cli::Result<bool> {
        let context = format!("reading {}", self.path.display());
        // Measure the newest file first. Writes to a newer file follow all writes to the older ones, so the
        // older sizes then include everything that precedes them.
        for segment in self.segments.iter_mut().rev() {
            segment.measure().context(&context)?;
        }
        let (mut index, mut emitted_bytes) = (0, 0);
        while index < self.segments.len() && emitted_bytes < MAX_BYTES_PER_TURN {
            let has_newer_data = self.segments[index + 1..].iter().any(|newer| newer.bytes > 0);
            let segment = &mut self.segments[index];
            let is_complete = flush_partial
                || (has_newer_data || segment.name.is_none()) && segment.is_idle_for(DELETED_IDLE_TIMEOUT);
            match segment.read_lines(buffer, is_complete).context(&context)? {
                ReadOutcome::Lines { start, end, offset } if start < end => {
                    let has_newline = buffer[end - 1] == b'\n';
                    if !has_newline {
                        buffer.truncate(end);
                        buffer.push(b'\n');
                    }
                    let lines = &buffer[start..end + usize::from(!has_newline)];
                    let (id, bytes) = (segment.id.clone(), lines.len() as u64);
                    self.is_active = true;
                    emitted_bytes += bytes;
                    emit(LogLines { id, offset, bytes, ..self.header() }, lines)?;
                }
                ReadOutcome::Lines { .. } => {}
                ReadOutcome::Pending => index += 1,
                ReadOutcome::Truncated => {
                    self.handle_truncation(index);
                    return Ok(true);
                }
            }
        }
        Ok(emitted_bytes >= MAX_BYTES_PER_TURN)
    }

    /// Returns a `quiet` record, once, when no line has arrived for the duration `after`.
    pub(crate) fn take_quiet_record(&mut self, after: Duration) -> Option<LogLines> {
        let is_quiet = self.is_active && self.segments.iter().all(|segment| segment.is_idle_for(after));
        self.is_active &= !is_quiet;
        is_quiet.then(|| LogLines { quiet: true, ..self.header() })
    }

    fn header(&self) -> LogLines {
        LogLines { path: self.path.display().to_string(), ..LogLines::default() }
    }

    /// Starts a new segment for a truncated file. The old content may be in a copy, which the next scan
    /// finds.
    fn handle_truncation(&mut self, index: usize) {
        let segment = &mut self.segments[index];
        let (file, name, inode) = segment.detach_file();
        self.losses.truncations += 1;
        if let Some(file) = file {
            let new_segment = Segment::new(&format!("{} {:?}", segment.id, SystemTime::now()), file, inode);
            self.segments.insert(index + 1, Segment { name, ..new_segment });
        }
    }

    /// Whether a file was truncated since the last scan, so that a scan must search for its copy.
    pub(crate) fn was_truncated(&self) -> bool {
        self.losses.truncations > 0
    }
}

fn file_name(path: &Path) -> Option<String> {
    path.file_name().and_then(|name| name.to_str()).map(str::to_owned)
}

#[cfg(test)]
mod tests;

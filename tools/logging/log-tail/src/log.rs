//! A log: its active file, and the files that it was rotated into.
//!
//! The files are read in order, oldest first. They are identified by their content, so reading resumes at the
//! same position after a file is renamed, copied or compressed. A [`Segment`] holds what is known about one file.

mod adopt;
mod parking;
mod search;
#[cfg(test)]
mod tests;
mod unlisted;

use std::collections::{HashMap, HashSet};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use monitoring_records::LogLines;
use serde::{Deserialize, Serialize};

use self::adopt::{FileScan, FoundFile};
use self::unlisted::UnlistedFiles;
use crate::budget::FileBudget;
use crate::directories::ListedFile;
use crate::encoding::Encoding;
use crate::names::{self, Age, Scheme};
use crate::scanner::OpenedFile;
use crate::segment::{Inode, ReadOutcome, Segment};
use crate::{container, encoding};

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
    /// The ID of the segment that was last seen as the active file; the last segment if it is empty.
    #[serde(default)]
    current_id: String,
    /// The names of its rotated files that were learned, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) schemes: Vec<Scheme>,
    #[serde(skip)]
    unlisted_files: UnlistedFiles,
    /// Losses since the last scan.
    #[serde(skip)]
    losses: Losses,
    /// The error of the last read, which does not stop the other logs.
    #[serde(skip)]
    pub(crate) read_error: Option<io::Error>,
    /// The bytes that were read since the spool last had room for more without delaying other logs: its window.
    #[serde(skip)]
    pub(crate) bytes_past_window: u64,
}

/// Settings for one scan of a log's files.
#[derive(Debug)]
pub(crate) struct ScanOptions<'a> {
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
    /// Whether the limit on open files is too low to keep every active file open.
    pub(crate) closes_quiet_files: bool,
    pub(crate) budget: FileBudget,
}

/// Settings for one turn of reading a log.
#[derive(Debug)]
pub(crate) struct ReadOptions<'a> {
    /// Whether an unterminated last line is included.
    pub(crate) flush_partial: bool,
    /// The turn ends once so many bytes are read.
    pub(crate) max_bytes: u64,
    /// Directory for the temporary files that hold decompressed logs.
    pub(crate) temp_dir: &'a Path,
    pub(crate) budget: FileBudget,
}

/// Data that was deleted or truncated before it was read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Losses {
    pub(crate) bytes: u64,
    /// Number of truncations. The bytes that were written just before one cannot be counted.
    pub(crate) truncations: u64,
    /// Number of files that disappeared while log-tail did not have them open, with any lines that it had not seen.
    pub(crate) vanished_files: u64,
    /// Number of files that have another inode than in the last run, but start with the same content.
    pub(crate) replaced_files: u64,
    /// Number of files that were found to be deleted or complete, which the state must record.
    pub(crate) changed_files: u64,
}

impl Log {
    pub(crate) fn new(path: PathBuf) -> Self {
        Self {
            path,
            is_active: false,
            segments: Vec::new(),
            current_id: String::new(),
            schemes: Vec::new(),
            unlisted_files: UnlistedFiles::default(),
            losses: Losses::default(),
            read_error: None,
            bytes_past_window: 0,
        }
    }

    /// Prepares a log from the saved state for the first scan.
    pub(crate) fn restored(mut self) -> Self {
        if let Some(segment) = self.current_index().map(|index| &mut self.segments[index]) {
            segment.is_awaited = !segment.is_gone;
        }
        self
    }

    fn current_index(&self) -> Option<usize> {
        self.segments.iter().rposition(|segment| self.current_id.is_empty() || segment.id == self.current_id)
    }

    /// Returns the segment that the last scan has found under the log's own name.
    fn active_segment(&mut self) -> Option<&mut Segment> {
        self.segments.iter_mut().rfind(|segment| segment.name.as_ref() == Some(&self.path))
    }

    /// Takes over the files of a log that has turned out to be a rotated file of this one.
    pub(crate) fn absorb(&mut self, other: &mut Self) {
        for segment in &mut other.segments {
            segment.is_awaited = false;
        }
        self.segments.splice(0..0, other.segments.drain(..));
    }

    pub(crate) fn identities(&self) -> impl Iterator<Item = Inode> {
        self.segments.iter().map(|segment| segment.inode.identity())
    }

    /// Matches the log's `files` to its segments, and returns the losses since the last scan. `opened` holds the
    /// files that the scanner has found since then, which may already be deleted.
    pub(crate) fn scan(
        &mut self,
        files: &[ListedFile],
        options: &ScanOptions,
        opened: Vec<OpenedFile>,
        on_error: &mut impl FnMut(&Path, &io::Error),
    ) -> Losses {
        let mut was_closed = self.is_active_file_parked();
        self.unpark_active_file(options.temp_dir);
        self.segments.iter_mut().for_each(Segment::forget_name);

        let indices: HashMap<Inode, usize> = self.identities().zip(0..).collect();
        let index_of = |file: &ListedFile| indices.get(&file.inode.identity()).copied();
        // First, the files that a segment already tracks only get their new names.
        let mut unmatched_files = Vec::new();
        for file in files {
            match index_of(file).map(|index| &mut self.segments[index]) {
                Some(segment) if segment.is_tracking(&file.inode) => {
                    // The active file stays open, so that new lines are noticed without a scan.
                    if segment.file.is_none() && file.age == Age::Current && file.inode.bytes == segment.bytes
                    {
                        segment.close();
                        segment.file = file.open().ok();
                        was_closed = true;
                    }
                    segment.update_location(file.path.clone(), file.inode);
                }
                _ => unmatched_files.push(file),
            }
        }

        // A segment of which nothing was read has no content to compare, so many files would match it. The files
        // that such segments already have are therefore adopted first.
        unmatched_files
            .sort_by_key(|file| !index_of(file).is_some_and(|i| self.segments[i].is_unread_in(&file.inode)));
        let id_seeds: Vec<_> =
            unmatched_files.iter().map(|file| self.id_seed(file, index_of(file), options)).collect();
        let mut scan = FileScan::new(self, options);
        let listed_identities: HashSet<_> = files.iter().map(|file| file.inode.identity()).collect();
        scan.log.unlisted_files.remove_listed(&listed_identities);
        // Second, the files that came and went between two scans are adopted: only the scanner's handle is left.
        for OpenedFile { age, file, identity } in opened {
            if listed_identities.contains(&identity) || indices.contains_key(&identity) {
                continue;
            }
            let Some(file) = file else {
                scan.log.unlisted_files.add(identity);
                continue;
            };

            let is_current = age == Age::Current;
            let found = FoundFile { file, name: None, is_current, id_seed: Some(options.host) };
            scan.adopt(found).unwrap_or_else(|error| on_error(&scan.log.path, &error));
        }

        // Third, the other listed files are adopted: each continues a segment, or starts a new one.
        let paths: HashSet<_> = files.iter().map(|file| file.path.as_path()).collect();
        for (listed, id_seed) in unmatched_files.into_iter().zip(id_seeds) {
            // Skip a compressed file while its original exists, because compression has not finished.
            let original = listed.path.with_file_name(names::uncompressed(names::file_name(&listed.path)));
            if original != listed.path && paths.contains(original.as_path()) {
                continue;
            }

            let name = Some(listed.path.clone());
            let is_current = listed.age == Age::Current;
            let id_seed = if listed.predates_log { None } else { Some(id_seed.as_str()) };

            match listed.open().and_then(|file| scan.adopt(FoundFile { file, name, is_current, id_seed })) {
                Err(error) if error.kind() != ErrorKind::NotFound => on_error(&listed.path, &error),
                _ => {}
            }
        }

        if let Some(current) = self.segments.iter().rfind(|segment| segment.name.as_ref() == Some(&self.path))
        {
            self.current_id.clone_from(&current.id);
        }

        self.losses.changed_files += u64::from(self.update_completeness());
        self.release_files(options);

        let timeout = if options.is_last { Duration::ZERO } else { DELETED_IDLE_TIMEOUT };
        self.losses.vanished_files += self.unlisted_files.give_up(timeout);

        if options.closes_quiet_files {
            self.close_quiet_file(was_closed);
        }
        self.park_excess_files(options.budget);
        std::mem::take(&mut self.losses)
    }

    /// Parks the active file if it has no new lines, so that its descriptor is free for a file that has some.
    fn close_quiet_file(&mut self, was_closed: bool) {
        if let Some(segment) = self.active_segment()
            && (was_closed || segment.is_idle_for(RENAMED_IDLE_TIMEOUT))
            && segment.measure().is_ok()
            && segment.bytes == segment.position.offset
        {
            segment.park();
        }
    }

    /// Checks whether the container that writes this log has ended, and returns whether that has changed.
    pub(crate) fn update_completeness(&mut self) -> bool {
        container::is_container_log(&self.path)
            && self.active_segment().is_some_and(Segment::update_completeness)
    }

    /// Whether scans must go on without an event from inotify, because a file is missing or about to be given up.
    pub(crate) fn needs_scans(&self) -> bool {
        let is_pending =
            |segment: &Segment| segment.name.is_none() && !(segment.is_finished() && segment.is_gone);
        self.segments.iter().any(is_pending)
            || self.has_unlisted_files()
            || self.is_active && self.segments.iter().all(Segment::is_finished)
    }

    /// Whether a file that only the scanner has seen is neither found nor given up.
    pub(crate) fn has_unlisted_files(&self) -> bool {
        !self.unlisted_files.is_empty()
    }

    /// Closes the oldest deleted file that has unread bytes, and returns their number.
    pub(crate) fn drop_deleted_file(&mut self) -> u64 {
        let is_held = |segment: &&mut Segment| {
            segment.name.is_none() && segment.file.is_some() && segment.unread_bytes() > 0
        };
        self.segments.iter_mut().find(is_held).map_or(0, |segment| {
            segment.file = None;
            segment.discard_unread()
        })
    }

    /// Returns the seed of the ID for a new segment in `file`. If the file was truncated or rewritten while it
    /// was closed, detaches its old segment and returns that one's ID, so that new lines never get old IDs.
    fn id_seed(&mut self, file: &ListedFile, index: Option<usize>, options: &ScanOptions) -> String {
        let Some(segment) = index.map(|index| &mut self.segments[index]) else {
            return options.host.to_owned();
        };
        let is_rewritten = file.age == Age::Current
            && file
                .open()
                .is_ok_and(|opened| segment.inode != file.inode && !segment.position.matches(&opened));
        if is_rewritten || segment.is_truncated_to(&file.inode) {
            segment.detach_file();
            self.losses.truncations += 1;
        }

        segment.id.clone()
    }

    /// Closes idle or excess files, counts their unread bytes as lost, and drops the oldest finished
    /// segments.
    fn release_files(&mut self, options: &ScanOptions) {
        // While the spool is full, no read shows what a file has gained.
        for segment in self.segments.iter_mut().filter(|segment| segment.name.is_none()) {
            _ = segment.measure();
        }

        let mut deleted_bytes = self.deleted_bytes();
        for segment in self.segments.iter_mut().filter(|segment| segment.name.as_ref() != Some(&self.path)) {
            let is_deleted = segment.name.is_none();
            if is_deleted && deleted_bytes > options.max_deleted_bytes && segment.file.take().is_some() {
                deleted_bytes -= segment.unread_bytes();
                self.losses.bytes += segment.discard_unread();
            }
            if segment.unread_bytes() == 0
                && segment.is_idle_for(if is_deleted { DELETED_IDLE_TIMEOUT } else { RENAMED_IDLE_TIMEOUT })
            {
                segment.close();
            }

            let is_given_up =
                segment.file.is_none() && (options.is_last || segment.is_idle_for(DELETED_IDLE_TIMEOUT));
            if is_deleted && is_given_up {
                segment.close();
                self.losses.bytes += segment.discard_unread();
                // A detached segment has been counted as a truncation, and a complete one has no further lines.
                let was_awaited = std::mem::take(&mut segment.is_awaited);
                if was_awaited && !segment.is_detached() && !segment.is_complete {
                    self.losses.vanished_files += 1;
                }
            }

            if is_deleted && (is_given_up || segment.file.is_some()) {
                self.losses.changed_files += u64::from(!segment.is_gone);
                segment.is_gone = true;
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

    /// Returns the number of unread bytes in deleted files that are still open.
    pub(crate) fn deleted_bytes(&self) -> u64 {
        let open_segments = self.segments.iter().filter(|segment| segment.file.is_some());
        open_segments.filter(|segment| segment.name.is_none()).map(Segment::unread_bytes).sum()
    }

    /// Updates the sizes of the files, the newest first. Writes to a newer file follow all writes to the older
    /// ones, so the older sizes then include everything that precedes them.
    pub(crate) fn measure(&mut self) {
        self.read_error = self.segments.iter_mut().rev().try_for_each(Segment::measure).err();
    }

    /// Whether all of the log's files are deleted, and all of its lines were delivered.
    pub(crate) fn is_finished(&self) -> bool {
        !self.is_active && !self.has_unlisted_files() && self.segments.iter().all(Segment::is_finished)
    }

    /// Whether it has no open file and no line that is known to be undelivered.
    pub(crate) fn is_settled(&self) -> bool {
        !self.is_active
            && !self.has_unlisted_files()
            && self.segments.iter().all(|segment| {
                segment.file.is_none() && segment.name.is_none() && segment.unread_bytes() == 0
            })
    }

    /// Whether no file of the log was ever found.
    pub(crate) fn is_missing(&self) -> bool {
        self.segments.is_empty()
    }

    /// Returns the number of bytes that are not read yet, such as those of an unterminated last line.
    pub(crate) fn unread_bytes(&self) -> u64 {
        self.segments.iter().map(Segment::unread_bytes).sum()
    }

    /// Passes new lines to `emit`. Returns true if there may be more, or if a scan is needed first.
    pub(crate) fn read_new_lines(
        &mut self,
        buffer: &mut Vec<u8>,
        options: &ReadOptions,
        emit: &mut impl FnMut(LogLines, &[u8]) -> cli::Result<()>,
    ) -> cli::Result<bool> {
        self.measure();
        if self.awaits_parked_file() {
            return Ok(self.needs_scan_now());
        }

        let has_more = self.read_segments(buffer, options, emit);
        self.park_excess_files(options.budget);
        has_more
    }

    /// Reads the segments up to their measured sizes, oldest first.
    fn read_segments(
        &mut self,
        buffer: &mut Vec<u8>,
        options: &ReadOptions,
        emit: &mut impl FnMut(LogLines, &[u8]) -> cli::Result<()>,
    ) -> cli::Result<bool> {
        let ReadOptions { flush_partial, max_bytes, temp_dir, budget } = *options;
        let max_bytes = max_bytes.clamp(1, MAX_BYTES_PER_TURN);
        let mut index = 0;
        let mut emitted_bytes = 0;
        let newest_with_data = self.segments.iter().rposition(|segment| segment.bytes > 0);
        while index < self.segments.len() && emitted_bytes < max_bytes {
            let has_newer_data = Some(index) < newest_with_data;
            let segment = &mut self.segments[index];
            if segment.has_changed() {
                segment.unpark(temp_dir);
            }
            if segment.is_displaced() {
                return Ok(true);
            }

            let is_quiet =
                segment.is_idle_for(DELETED_IDLE_TIMEOUT) || segment.is_unchanged_for(DELETED_IDLE_TIMEOUT);
            // An unterminated last line is final once the file is quiet, and is either rotated or deleted.
            let is_complete = flush_partial || (has_newer_data || segment.name.is_none()) && is_quiet;
            let outcome =
                segment.read_lines(buffer, is_complete).map_err(|error| self.read_error = Some(error));

            match outcome.unwrap_or(ReadOutcome::Pending) {
                // Each line gets a record, since the IDs of events are made from offsets in the file.
                ReadOutcome::Lines { start, end, offset, encoding: Encoding::Utf16 { big_endian } } => {
                    let id = segment.id.clone();
                    for (line_offset, line) in encoding::decode_lines(&buffer[start..end], big_endian) {
                        let id = id.clone();
                        let offset = offset + line_offset;
                        let bytes = line.len() as u64;
                        self.is_active = true;
                        emitted_bytes += bytes;
                        emit(LogLines { id, offset, bytes, ..self.header() }, line.as_bytes())?;
                    }
                }
                ReadOutcome::Lines { start, end, offset, .. } if start < end => {
                    let has_newline = buffer[end - 1] == b'\n';
                    if !has_newline {
                        buffer.truncate(end);
                        buffer.push(b'\n');
                    }
                    let lines = &buffer[start..end + usize::from(!has_newline)];
                    let id = segment.id.clone();
                    let bytes = lines.len() as u64;
                    self.is_active = true;
                    emitted_bytes += bytes;
                    emit(LogLines { id, offset, bytes, ..self.header() }, lines)?;
                }
                ReadOutcome::Lines { .. } => {}
                ReadOutcome::Pending => {
                    segment.park_unless_admitted(budget.for_partly_read());
                    index += 1;
                }
                ReadOutcome::Truncated => {
                    self.handle_truncation(index);
                    return Ok(true);
                }
            }
        }

        Ok(emitted_bytes >= max_bytes)
    }

    /// Returns a `quiet` record, once, when no line has arrived for the duration `after`.
    pub(crate) fn take_quiet_record(&mut self, after: Duration) -> Option<LogLines> {
        let is_quiet = self.is_active && self.segments.iter().all(|segment| segment.is_idle_for(after));
        self.is_active &= !is_quiet;
        if is_quiet { Some(LogLines { quiet: true, ..self.header() }) } else { None }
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
            let new_segment =
                Segment::new(&format!("{} {:?}", segment.id, SystemTime::now()), file, inode, name);
            if new_segment.name.as_ref() == Some(&self.path) {
                self.current_id.clone_from(&new_segment.id);
            }
            self.segments.insert(index + 1, new_segment);
        }
    }
}

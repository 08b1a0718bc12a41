//! Spills windows to disk when they exceed the memory limit.
//!
//! When the engine holds too much, its whole state is appended to a file as a run sorted by window and key.
//! When a window closes, the engine's rows for it are merged with those of all runs. The file is append-only;
//! ranges that no checkpoint needs are deallocated.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{BufReader, BufWriter, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

use cli::{Context, Error};
use event_windows::{Engine, Plan, Row};
use nix::fcntl::{FallocateFlags, fallocate};
use serde::{Deserialize, Serialize};

use crate::checkpoint;

const SPILL_CONTEXT: &str = "spilling windows";

/// The spill file, with an index of the windows in it.
pub(crate) struct Spill {
    file: File,
    end_offset: u64,
    max_bytes: usize,
    /// The time for which a window stays open after its start.
    lifetime_us: i64,
    /// The byte ranges of each window's partial aggregates in the spill file, by window start, oldest run
    /// first.
    windows: BTreeMap<i64, Vec<(u64, u64)>>,
    /// The partial aggregates that the engine has emitted for windows that also have some in the spill file.
    pending_parts: BTreeMap<i64, Vec<Vec<u8>>>,
    /// The byte ranges of the spill file whose windows have been emitted, but which are not yet deallocated.
    obsolete_ranges: Vec<(u64, u64)>,
    /// Whether a checkpoint may still refer to the spill file's byte ranges in `obsolete_ranges`.
    is_checkpointed: bool,
}

/// The index of the spill file, as stored in a checkpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SpillIndex {
    end: u64,
    windows: BTreeMap<i64, Vec<(u64, u64)>>,
    /// The SHA-256 of the file's last 4096 (or fewer) bytes.
    end_sha256: String,
}

impl SpillIndex {
    pub(crate) fn is_empty(&self) -> bool {
        self.windows.is_empty()
    }
}

impl Spill {
    /// Creates an empty spill file in `dir`, which is deleted when the process exits.
    pub(crate) fn new(dir: &Path, max_bytes: usize, plan: &Plan) -> cli::Result<Self> {
        let lifetime_us = Self::window_lifetime_us(plan)?;
        let file = tempfile::tempfile_in(dir).context(format!("making a file in {}", dir.display()))?;
        let windows = BTreeMap::new();
        let pending_parts = BTreeMap::new();
        let obsolete_ranges = Vec::new();

        Ok(Self {
            file,
            end_offset: 0,
            max_bytes,
            lifetime_us,
            windows,
            pending_parts,
            obsolete_ranges,
            is_checkpointed: false,
        })
    }

    /// Opens the spill file of a checkpoint, and truncates it to the indexed length.
    pub(crate) fn open(path: &Path, index: SpillIndex, max_bytes: usize, plan: &Plan) -> cli::Result<Self> {
        let lifetime_us = Self::window_lifetime_us(plan)?;
        let context = format!("reading {}", path.display());
        let mut options = OpenOptions::new();
        options.create(true).read(true).write(true).truncate(false).mode(0o600);

        let file = options.open(path).context(&context)?;
        let SpillIndex { end, windows, end_sha256 } = index;
        let file_bytes = file.metadata().context(&context)?.len();
        if file_bytes < end
            || (end > 0 && checkpoint::sha256_before(&file, end).context(&context)? != end_sha256)
        {
            return Err(Error::invalid(context, "not the file that the checkpoint belongs to")
                .hint("remove the checkpoint to start over"));
        }

        file.set_len(end).context(&context)?;
        let pending_parts = BTreeMap::new();
        let obsolete_ranges = Vec::new();

        Ok(Self {
            file,
            end_offset: end,
            max_bytes,
            lifetime_us,
            windows,
            pending_parts,
            obsolete_ranges,
            is_checkpointed: true,
        })
    }

    /// Returns the time for which a window stays open. Fails for sessions and revised windows, which cannot
    /// be spilled.
    fn window_lifetime_us(plan: &Plan) -> cli::Result<i64> {
        let size_us = match plan.windows {
            event_windows::Windows::Session { .. } => {
                return Err(Error::invalid("reading arguments", "sessions cannot be spilled")
                    .hint("--max-state only works with tumbling and hop windows"));
            }
            windows => windows.max_length_us(),
        };

        if plan.emit != event_windows::Emit::Final {
            return Err(Error::invalid("reading arguments", "revised windows cannot be spilled")
                .hint("--max-state needs --emit final"));
        }
        Ok(size_us.saturating_add(plan.lateness_us))
    }

    /// Holds a row back for merging if its window has partial aggregates in the spill file, and returns
    /// whether it did.
    #[inline]
    pub(crate) fn hold_if_spilled(&mut self, row: &Row) -> bool {
        let is_spilled = self.windows.contains_key(&row.start_us);
        if is_spilled {
            self.pending_parts.entry(row.start_us).or_default().push(row.to_partial());
        }
        is_spilled
    }

    /// Spills the engine's state if it exceeds the limit. At the end of the input, spills all of it if there
    /// are runs to merge with, so that no window is in memory twice.
    pub(crate) fn spill_if_needed(&mut self, engine: &mut Engine, is_at_eof: bool) -> cli::Result<()> {
        let max_bytes = if is_at_eof && !self.windows.is_empty() { 0 } else { self.max_bytes };
        self.spill_above(engine, max_bytes)
    }

    /// Spills the engine's whole state if it is larger than `max_bytes`.
    fn spill_above(&mut self, engine: &mut Engine, max_bytes: usize) -> cli::Result<()> {
        if engine.memory_bytes() <= max_bytes {
            return Ok(());
        }

        self.file.seek(SeekFrom::Start(self.end_offset)).context(SPILL_CONTEXT)?;
        let mut writer = BufWriter::with_capacity(1 << 20, &self.file);
        let windows = &mut self.windows;
        let end = &mut self.end_offset;
        let mut write_result = Ok(());
        let mut current_window: Option<i64> = None;
        engine.drain_partials(&mut |_, part| {
            if write_result.is_err() {
                return;
            }

            let start_us = event_windows::partial_start_and_key(&part).map_or(0, |(start_us, _)| start_us);
            let part_len = u32::try_from(part.len()).unwrap_or(u32::MAX);
            write_result = writer.write_all(&part_len.to_le_bytes()).and_then(|()| writer.write_all(&part));

            let ranges = windows.entry(start_us).or_default();
            if current_window != Some(start_us) {
                ranges.push((*end, *end));
                current_window = Some(start_us);
            }

            *end += 4 + part.len() as u64;
            if let Some((_, range_end)) = ranges.last_mut() {
                *range_end = *end;
            }
        });
        write_result.and_then(|()| writer.flush()).context(SPILL_CONTEXT)
    }

    /// Merges and emits the windows that the watermark has passed.
    pub(crate) fn close_windows(
        &mut self,
        plan: &Plan,
        watermark_us: i64,
        sink: &mut impl FnMut(&Row),
    ) -> cli::Result<()> {
        while let Some(oldest_window) = self.windows.first_entry() {
            let start_us = *oldest_window.key();
            if start_us.saturating_add(self.lifetime_us) > watermark_us {
                return Ok(());
            }
            let ranges = oldest_window.remove();
            let rows = self.pending_parts.remove(&start_us).unwrap_or_default();
            let runs = ranges.iter().map(|&(from, to)| SortedRun::from_file(&self.file, from, to));
            merge_runs(runs.chain([SortedRun::from_memory(rows)]).collect(), plan, sink)?;
            self.obsolete_ranges.extend(ranges);
            if !self.is_checkpointed {
                self.deallocate_obsolete()?;
            }
        }

        Ok(())
    }

    /// Syncs the file and returns its index for a checkpoint. First spills until the engine's state is small
    /// enough to be copied a few times.
    pub(crate) fn checkpoint(&mut self, engine: &mut Engine) -> cli::Result<SpillIndex> {
        self.spill_above(engine, self.max_bytes / 4)?;
        if self.windows.is_empty() {
            return Ok(SpillIndex::default());
        }
        self.file.sync_data().context(SPILL_CONTEXT)?;
        let end_sha256 = checkpoint::sha256_before(&self.file, self.end_offset).context(SPILL_CONTEXT)?;
        Ok(SpillIndex { end: self.end_offset, windows: self.windows.clone(), end_sha256 })
    }

    /// Deallocates the byte ranges of the spill file that the restored checkpoint does not refer to.
    pub(crate) fn deallocate_unreferenced(&mut self) -> cli::Result<()> {
        let mut referenced_ranges: Vec<_> = self.windows.values().flatten().copied().collect();
        referenced_ranges.sort_unstable();
        let mut offset = 0;
        for (from, to) in referenced_ranges {
            if offset < from {
                self.obsolete_ranges.push((offset, from));
            }
            offset = to;
        }
        self.deallocate_obsolete()
    }

    /// Punches holes in the spill file over the byte ranges of emitted windows. Call it once no checkpoint
    /// refers to them.
    pub(crate) fn deallocate_obsolete(&mut self) -> cli::Result<()> {
        if self.windows.is_empty() && self.end_offset > 0 {
            self.file.set_len(0).context(SPILL_CONTEXT)?;
            self.end_offset = 0;
            self.obsolete_ranges = Vec::new();
        }

        let punch_hole_flags = FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_KEEP_SIZE;
        // The checkpoint has the hash of the file's end, so that must stay as it is.
        let kept_from = self.end_offset.saturating_sub(checkpoint::HASHED_TAIL_BYTES);
        for (from, to) in self.obsolete_ranges.drain(..) {
            let to = to.min(kept_from);
            if to <= from {
                continue;
            }

            // If the file system cannot punch holes, the space is freed when all windows are closed.
            if let (Ok(from), Ok(length)) = (i64::try_from(from), i64::try_from(to - from)) {
                let _best_effort = fallocate(&self.file, punch_hole_flags, from, length);
            }
        }
        Ok(())
    }

    #[inline]
    pub(crate) fn has_closed_window(&self, watermark_us: i64) -> bool {
        self.windows
            .first_key_value()
            .is_some_and(|(start, _)| start.saturating_add(self.lifetime_us) <= watermark_us)
    }
}

/// A sequence of serialized partial aggregates, sorted by key.
struct SortedRun<'a> {
    parts: Box<dyn Iterator<Item = std::io::Result<Vec<u8>>> + 'a>,
    head: Option<Vec<u8>>,
}

impl<'a> SortedRun<'a> {
    fn from_file(file: &'a File, from: u64, end: u64) -> Self {
        let mut reader = BufReader::with_capacity(256 << 10, RangeReader { file, position: from, end });
        let mut length_prefix = [0; 4];
        let parts = std::iter::from_fn(move || match reader.read_exact(&mut length_prefix) {
            Ok(()) => {
                let mut part =
                    vec![0; usize::try_from(u32::from_le_bytes(length_prefix)).unwrap_or_default()];
                Some(reader.read_exact(&mut part).map(|()| part))
            }
            Err(error) if error.kind() == std::io::ErrorKind::UnexpectedEof => None,
            Err(error) => Some(Err(error)),
        });
        Self { parts: Box::new(parts), head: None }
    }

    fn from_memory(parts: Vec<Vec<u8>>) -> Self {
        Self { parts: Box::new(parts.into_iter().map(Ok)), head: None }
    }

    fn advance(&mut self) -> cli::Result<()> {
        self.head = self.parts.next().transpose().context(SPILL_CONTEXT)?;
        Ok(())
    }

    fn key(&self) -> Option<&[u8]> {
        self.head
            .as_ref()
            .and_then(|part| event_windows::partial_start_and_key(part).ok())
            .map(|(_, key)| key)
    }
}

struct RangeReader<'a> {
    file: &'a File,
    position: u64,
    end: u64,
}

impl Read for RangeReader<'_> {
    fn read(&mut self, buf: &mut [u8]) -> std::io::Result<usize> {
        let remaining = usize::try_from(self.end - self.position).unwrap_or(usize::MAX);
        let length = buf.len().min(remaining);
        let bytes_read = self.file.read_at(&mut buf[..length], self.position)?;
        self.position += bytes_read as u64;
        Ok(bytes_read)
    }
}

/// Merges sorted runs into one row for each key, combining partial aggregates from the oldest run first.
fn merge_runs(mut runs: Vec<SortedRun>, plan: &Plan, sink: &mut impl FnMut(&Row)) -> cli::Result<()> {
    runs.iter_mut().try_for_each(SortedRun::advance)?;
    let mut parts = Vec::new();
    while let Some(min_key) = runs.iter().filter_map(SortedRun::key).min().map(<[u8]>::to_vec) {
        parts.clear();
        for run in &mut runs {
            if run.key() == Some(&min_key) {
                parts.extend(run.head.take());
                run.advance()?;
            }
        }
        event_windows::merge_partials(plan, &parts, sink).invalid(SPILL_CONTEXT)?;
    }

    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn plan() -> Plan {
        Plan {
            windows: event_windows::Windows::Tumbling { size_us: 1 },
            watermark_delay_us: 0,
            lateness_us: 0,
            emit: event_windows::Emit::Final,
            aggregates: Vec::new(),
        }
    }

    #[test]
    fn a_checkpoint_opens_after_the_window_at_the_end_of_its_file_has_closed() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("cp.spool");
        std::fs::write(&path, vec![7; 20_000]).unwrap();
        let end_sha256 = checkpoint::sha256_before(&File::open(&path).unwrap(), 20_000).unwrap();
        let index = SpillIndex { end: 20_000, windows: [(5, vec![(0, 1000)])].into(), end_sha256 };

        let mut spill = Spill::open(&path, index.clone(), 0, &plan()).unwrap();
        spill.obsolete_ranges.push((1000, 20_000));
        spill.deallocate_obsolete().unwrap();

        assert!(Spill::open(&path, index, 0, &plan()).is_ok());
    }

    #[test]
    fn spill_file_is_accessible_only_to_its_owner() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("cp.spool");
        assert!(Spill::open(&path, SpillIndex::default(), 0, &plan()).is_ok());
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }
}

//! Keeps a noisy log from taking the place of the others, in the spool and among the deleted files.

use std::collections::BinaryHeap;

use crate::log::Log;

/// The bytes that each log may add to a spool whose window is closed.
const QUIET_SHARE_BYTES: u64 = 16 << 10;

/// Returns whether a log may be read although the spool's window is closed. The backlog of a noisy log waits in its
/// own files, where it delays no other log, unless its deleted files are `at_risk` of being closed.
pub(crate) fn may_pass_window(log: &mut Log, at_risk: bool) -> bool {
    log.measure();
    let is_quiet = log.bytes_past_window + log.unread_bytes() <= QUIET_SHARE_BYTES;
    if is_quiet {
        log.bytes_past_window += log.unread_bytes();
    }
    is_quiet || at_risk && log.deleted_bytes() > 0
}

/// Closes deleted files until their unread bytes fit the limit, always one of the log that has the most. Returns the
/// index of the log and the lost bytes for each.
pub(crate) fn limit_deleted_files(logs: &mut [Log], max_bytes: u64) -> Vec<(usize, u64)> {
    let mut held: BinaryHeap<_> = logs.iter().map(Log::deleted_bytes).zip(0..).collect();
    let mut total_bytes: u64 = held.iter().map(|(bytes, _)| bytes).sum();
    let mut losses = Vec::new();
    while let Some((bytes, index)) = held.pop().filter(|_| total_bytes > max_bytes) {
        let lost_bytes = Log::drop_deleted_file(&mut logs[index]);
        total_bytes -= lost_bytes;
        held.push((bytes - lost_bytes, index));
        losses.push((index, lost_bytes));
    }
    losses
}

//! Decides how far a row advances its partition. The results of another step and the rows of a snapshot are not in the
//! order of their times.

use kafka::Message;
use serde::{Deserialize, Serialize};
use streaming_records::WindowProgress;

use crate::job::Job;

/// The header of db-capture, which marks the last message of a snapshot.
const POSITION_HEADER: &[u8] = b"bareplane.position";

/// What is known about the order of one partition. It is committed with the offset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct InputOrder {
    /// The latest time of the rows that have not advanced the partition themselves.
    pub(super) newest_us: Option<i64>,
    snapshot: Option<Snapshot>,
    /// Whether the topic is that of a source with `mode: snapshot`, which writes each snapshot in one transaction.
    #[serde(skip)]
    pub(super) has_only_snapshots: bool,
}

/// The state of a snapshot that is being read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Snapshot {
    /// No row has lagged by more than the watermark's delay so far.
    Ordered,
    Unordered,
}

impl InputOrder {
    /// Returns the time to which a row advances the partition.
    #[inline]
    pub(super) fn observe(&mut self, job: &Job, message: &Message, time_us: i64, is_snapshot: bool) -> i64 {
        let header =
            |wanted| message.headers().find(|(name, _)| *name == wanted).and_then(|(_, value)| value);
        if is_snapshot || self.has_only_snapshots {
            let is_unordered = self.snapshot == Some(Snapshot::Unordered)
                || Some(time_us.saturating_add(job.plan.watermark_delay_us)) < self.newest_us;
            self.snapshot = Some(if is_unordered { Snapshot::Unordered } else { Snapshot::Ordered });
            self.hold(time_us);
            let is_last = header(POSITION_HEADER).is_some_and(|position| position.ends_with(b" end"));
            return if is_last { self.end_snapshot() } else { i64::MIN };
        }
        match header(WindowProgress::HEADER).and_then(|json| serde_json::from_slice(json).ok()) {
            Some(WindowProgress { start_us, end_us }) => {
                self.hold(time_us);
                match job.parser.time_fields[0].path.trim_start_matches('/') {
                    "window_start" => start_us,
                    "window_end" => end_us,
                    _ => start_us.min(time_us),
                }
            }
            None => time_us.max(self.end_snapshot()),
        }
    }

    fn hold(&mut self, time_us: i64) {
        if Some(time_us) > self.newest_us && time_us <= crate::stage::horizon_us() {
            self.newest_us = Some(time_us);
        }
    }

    /// Returns the time to which the partition advances when nothing is left to read. An unordered snapshot of change
    /// records may only have paused.
    pub(super) fn reach_end(&mut self, is_idle: bool) -> i64 {
        let may_continue = self.snapshot == Some(Snapshot::Unordered) && !self.has_only_snapshots && !is_idle;
        if may_continue { i64::MIN } else { self.end_snapshot() }
    }

    /// Returns the time of the snapshot's newest row, or `i64::MIN` outside a snapshot.
    pub(super) fn end_snapshot(&mut self) -> i64 {
        self.snapshot.take().and(self.newest_us).unwrap_or(i64::MIN)
    }
}

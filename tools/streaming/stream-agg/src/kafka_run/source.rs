//! The read position of an input partition, and the metadata committed with its offset.

use std::collections::VecDeque;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kafka::{Message, TopicIdentity, TopicPartition};
use serde::{Deserialize, Serialize};
use streaming_records::{DroppedRows, LastCommit, Marks};

use super::input_order::InputOrder;
use super::repeats::{Repeats, SnapshotOffsets};
use crate::merge::PartsMessage;
use crate::stage::Stage;
use crate::topics::Content;

/// The metadata committed with the offset of an input partition. kafka-lag reads it as a `StepReport`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SourceMetadata {
    /// The fingerprint of the group's options and partitions.
    pub(super) plan: String,
    /// The latest event time, in microseconds since the Unix epoch; null before the first row.
    pub(super) latest_us: Option<i64>,
    /// The offset from which rows are replayed to rebuild the dedupe and join state. The next field is the
    /// latest event time before it.
    #[serde(rename = "back")]
    pub(super) replay_from: i64,
    #[serde(rename = "back_latest_us")]
    pub(super) replay_latest_us: Option<i64>,
    /// Whether the input ended at this offset and its windows were closed.
    #[serde(rename = "over")]
    pub(super) is_finished: bool,
    /// The time of the last message, in milliseconds since the Unix epoch; 0 if unknown.
    #[serde(default)]
    #[serde(rename = "heard_ms")]
    pub(super) last_message_ms: u64,
    /// Whether the mergers take the partition for idle.
    #[serde(default, rename = "idle")]
    pub(super) is_idle: bool,
    /// The topic that gave out the offset; unknown in the metadata of earlier releases.
    #[serde(default)]
    pub(super) topic: TopicIdentity,
    /// The `GROUP.parts` topic that has the open windows of the rows before the offset.
    #[serde(default)]
    pub(super) parts_topic: TopicIdentity,
    #[serde(default)]
    pub(super) order: InputOrder,
    #[serde(default)]
    pub(super) dropped: DroppedRows,
    /// The earliest time of a counted row, in microseconds since the Unix epoch.
    pub(super) earliest_us: Option<i64>,
    /// The time since which the partition has lacked an end mark, in milliseconds since the Unix epoch.
    pub(super) snapshot_since_ms: Option<u64>,
    pub(super) last_commit: Option<LastCommit>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) snapshot_offsets: Option<SnapshotOffsets>,
}

/// What the mergers know about a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Activity {
    /// They wait for it.
    Active,
    /// They do not wait for it.
    Idle,
    /// They take it for idle, but it has new messages.
    Resuming,
}

/// An input partition that is assigned to this member.
pub(super) struct Source {
    pub(super) id: TopicPartition,
    /// The index among all input partitions, which is the same for every member.
    pub(super) global_index: usize,
    /// The index within the task's stage.
    pub(super) stage_index: usize,
    pub(super) next_offset: i64,
    pub(super) committed_offset: i64,
    /// Whether no message has arrived since the last end-of-partition event.
    pub(super) is_at_eof: bool,
    /// The time of the last message, in milliseconds since the Unix epoch.
    pub(super) last_message_ms: u64,
    /// Whether a message has arrived since `last_message_ms` was updated.
    pub(super) has_new_messages: bool,
    pub(super) activity: Activity,
    /// The status messages last sent to the mergers.
    pub(super) last_status: Vec<PartsMessage<'static>>,
    pub(super) is_finished: bool,
    pub(super) order: InputOrder,
    pub(super) content: Content,
    pub(super) dropped: DroppedRows,
    /// The earliest time of a counted row, in microseconds since the Unix epoch.
    pub(super) earliest_us: Option<i64>,
    /// The time since which the partition has lacked an end mark, in milliseconds since the Unix epoch.
    pub(super) snapshot_since_ms: Option<u64>,
    /// The event time beyond which no message advances the partition. It is lowered only during a replay, which may
    /// start inside a snapshot without knowing it.
    pub(super) max_progress_us: i64,
    /// `None` unless the topic has only snapshots.
    pub(super) repeats: Option<Repeats>,
    /// The segments whose rows the dedupe and join state may still hold, oldest first.
    pub(super) history: VecDeque<Segment>,
}

/// The messages of a partition from one commit to the next.
#[derive(Clone, Copy)]
pub(super) struct Segment {
    start_offset: i64,
    /// The latest event time before `start_offset`.
    latest_before_us: Option<i64>,
    /// The latest event time up to the next commit; `i64::MAX` until that commit.
    newest_us: i64,
}

impl Segment {
    pub(super) fn new(start_offset: i64, latest_before_us: Option<i64>) -> Self {
        Self { start_offset, latest_before_us, newest_us: i64::MAX }
    }
}

impl Source {
    /// Returns the marks of a message, if they count in this topic.
    #[inline]
    pub(super) fn read_marks(&self, message: &Message) -> Option<Marks> {
        if !self.content.has_marks {
            return None;
        }
        let (_, header) = message.headers().filter(|(name, _)| *name == Marks::HEADER).last()?;
        Marks::parse(header?).map(|(_, marks)| marks)
    }

    pub(super) fn start_snapshot(&mut self, offset: i64) {
        self.order.await_end_mark();
        self.snapshot_since_ms.get_or_insert_with(now_ms);
        if let Some(repeats) = &mut self.repeats {
            repeats.start_snapshot(offset);
        }
    }

    /// Advances the partition to the newest row of the snapshot that ends before this offset.
    pub(super) fn end_snapshot(&mut self, next_offset: i64, stage: &mut Stage) {
        self.snapshot_since_ms = None;
        let progress_us = self.order.end_snapshot().min(self.max_progress_us);
        stage.engine.observe_time(self.stage_index, progress_us, &mut |_| {});
        if let Some(repeats) = &mut self.repeats {
            repeats.end_snapshot(next_offset);
        }
    }

    /// Whether the partition has been read up to `end`. After a broker crash, it may briefly appear to end
    /// earlier.
    pub(super) fn is_read(&self, end: Option<&i64>, idle: Option<Duration>) -> bool {
        // The watermark moves on without a silent partition, so it must be known to have no unread messages.
        let is_settled = self.is_at_eof || !self.is_silent(idle);
        self.is_finished || is_settled && end.is_none_or(|end| self.next_offset >= *end)
    }

    /// Whether no message has arrived for `idle`, including the time of earlier runs. A snapshot that lacks its end
    /// mark has more rows to come, however long it pauses.
    pub(super) fn is_silent(&self, idle: Option<Duration>) -> bool {
        if self.order.awaits_end_mark() {
            return false;
        }
        idle.is_some_and(|idle| u128::from(now_ms().saturating_sub(self.last_message_ms)) >= idle.as_millis())
    }

    /// Returns the status messages for the mergers. An idle source also reports its latest event time,
    /// because it may have received messages and gone silent between two commits.
    pub(super) fn status_messages(
        &self,
        latest_us: Option<i64>,
        idle: Option<Duration>,
    ) -> Vec<PartsMessage<'static>> {
        if self.is_finished {
            return vec![PartsMessage::EventTime(self.global_index, i64::MAX)];
        }
        let event_time = latest_us.map(|latest_us| PartsMessage::EventTime(self.global_index, latest_us));
        let idle_notice = if self.is_at_eof && self.is_silent(idle) {
            Some(PartsMessage::Idle(self.global_index))
        } else {
            None
        };
        event_time.into_iter().chain(idle_notice).collect()
    }

    /// Returns the status messages while the watermark is held. They can only make the mergers wait for the source.
    pub(super) fn holding_messages(&self) -> Vec<PartsMessage<'static>> {
        if self.activity == Activity::Resuming {
            // Any event time ends the idleness of a source, and this one advances nothing.
            vec![PartsMessage::EventTime(self.global_index, i64::MIN)]
        } else {
            self.last_status.clone()
        }
    }

    /// Records that the mergers get these status messages.
    pub(super) fn set_status(&mut self, status: Vec<PartsMessage<'static>>) {
        if let Some(last) = status.last() {
            self.activity =
                if matches!(last, PartsMessage::Idle(_)) { Activity::Idle } else { Activity::Active };
        }
        self.last_status = status;
    }

    /// Records a commit in the history, and returns the metadata to commit with the offset.
    pub(super) fn checkpoint_metadata(
        &mut self,
        fingerprint: &str,
        latest_us: Option<i64>,
        stage: &Stage,
    ) -> SourceMetadata {
        if !stage.retains_rows() {
            let replay_from = self.next_offset;
            return SourceMetadata {
                plan: fingerprint.to_owned(),
                latest_us,
                replay_from,
                replay_latest_us: latest_us,
                is_finished: self.is_finished,
                last_message_ms: self.last_message_ms,
                ..SourceMetadata::default()
            };
        }

        if let Some(last_segment) = self.history.back_mut() {
            last_segment.newest_us = latest_us.max(self.order.newest_us).unwrap_or(i64::MIN);
        }
        self.history.push_back(Segment::new(self.next_offset, latest_us));

        // Drop the leading segments whose newest row has expired from the dedupe and join state.
        let expired_before_us = stage.expired_before_us();
        while self.history.len() > 1 && self.history[0].newest_us < expired_before_us {
            self.history.pop_front();
        }

        let Segment { start_offset: replay_from, latest_before_us: replay_latest_us, .. } = self.history[0];
        let is_finished = self.is_finished;
        let last_message_ms = self.last_message_ms;

        SourceMetadata {
            plan: fingerprint.to_owned(),
            latest_us,
            replay_from,
            replay_latest_us,
            is_finished,
            last_message_ms,
            ..SourceMetadata::default()
        }
    }
}

pub(super) fn now_ms() -> u64 {
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(next_offset: i64) -> Source {
        Source {
            id: TopicPartition::new("V", 0),
            global_index: 0,
            stage_index: 0,
            next_offset,
            committed_offset: next_offset,
            is_at_eof: true,
            last_message_ms: now_ms(),
            has_new_messages: false,
            activity: Activity::Active,
            last_status: Vec::new(),
            is_finished: false,
            history: VecDeque::new(),
            order: InputOrder::default(),
            content: Content { has_marks: true, has_only_snapshots: false },
            dropped: DroppedRows::default(),
            earliest_us: None,
            snapshot_since_ms: None,
            max_progress_us: i64::MAX,
            repeats: None,
        }
    }

    #[test]
    fn partition_that_ends_too_early_is_not_read() {
        assert!(!source(50).is_read(Some(&100), None));
        assert!(source(100).is_read(Some(&100), None));
    }

    #[test]
    fn partition_silent_before_the_run_is_read_only_at_eof() {
        let idle = Some(Duration::from_secs(30));
        let silent_source = Source { last_message_ms: now_ms() - 60_000, ..source(100) };
        assert!(silent_source.is_silent(idle) && silent_source.is_read(Some(&100), idle));
        assert!(!source(100).is_silent(idle) && !silent_source.is_silent(None));
        assert!(!Source { is_at_eof: false, ..silent_source }.is_read(Some(&100), idle));
    }

    #[test]
    fn a_paused_snapshot_is_not_silent() {
        let mut paused_source = Source { last_message_ms: now_ms() - 60_000, ..source(100) };
        paused_source.start_snapshot(90);
        assert_eq!(paused_source.status_messages(None, Some(Duration::from_secs(30))), []);
    }

    #[test]
    fn the_health_check_reads_the_metadata() {
        let dropped = DroppedRows { late: 40, rejected: 2, lost: 0 };
        let last_commit = Some(LastCommit { at_ms: 7, is_continuous: true });
        let metadata = SourceMetadata {
            earliest_us: Some(3),
            latest_us: Some(9),
            snapshot_since_ms: Some(5),
            is_idle: true,
            is_finished: true,
            dropped,
            last_commit,
            ..SourceMetadata::default()
        };

        let report = streaming_records::StepReport::from_metadata(&serde_json::to_string(&metadata).unwrap());
        assert_eq!((report.dropped, report.last_commit), (dropped, last_commit));
        assert_eq!((report.earliest_us, report.latest_us), (Some(3), Some(9)));
        assert_eq!(report.snapshot_since_ms, Some(5));
        assert!(report.is_idle && report.is_finished);
    }

    #[test]
    fn idle_source_reports_its_event_time_first() {
        let idle = Some(Duration::from_secs(30));
        let silent_source = Source { last_message_ms: now_ms() - 60_000, ..source(100) };
        assert_eq!(
            silent_source.status_messages(Some(9), idle),
            [PartsMessage::EventTime(0, 9), PartsMessage::Idle(0)]
        );
        assert_eq!(silent_source.status_messages(None, idle), [PartsMessage::Idle(0)]);
        assert_eq!(source(100).status_messages(Some(9), idle), [PartsMessage::EventTime(0, 9)]);

        assert_eq!(
            Source { is_finished: true, ..silent_source }.status_messages(Some(9), idle),
            [PartsMessage::EventTime(0, i64::MAX)]
        );
    }
}

//! Ends a transaction: sends the partial aggregates, the watermarks and the last results, and commits the offsets.

use std::collections::BTreeMap;
use std::time::Instant;

use cli::Context;
use kafka::{CommittedOffset, Consumer, TopicPartition};
use streaming_records::LastCommit;
use topic_messages::consumer_loop;

use super::source::{Activity, SourceMetadata};
use super::{Processor, Task};
use crate::merge::PartsMessage;
use crate::sender::{Failure, ProcessResult};

type Offsets = BTreeMap<TopicPartition, CommittedOffset>;

impl Processor<'_> {
    /// Commits the accumulated partial aggregates, the watermarks and the offsets in one transaction.
    pub(super) fn commit(&mut self, consumer: &Consumer) -> ProcessResult<()> {
        self.reader.parser.expected_fields.check_sample().context("reading")?;
        self.last_commit_at = Instant::now();
        self.uncommitted_messages = 0;

        // Send all partial aggregates before any watermark, so that no window closes before those read with
        // that watermark arrive.
        self.send_partials();
        self.observe_ends();

        let last_commit = LastCommit::now(!self.topics.until_end);
        self.is_watermark_held = if self.has_news() {
            self.resume_partitions(consumer).context("looking for new messages")?
        } else {
            false
        };
        let mut offsets = self.checkpoint_sources(last_commit);

        self.finish_results();
        let delete_before = self.send_due_snapshots();
        offsets.extend(self.checkpoint_mergers(last_commit));

        self.sender.check()?;
        self.count_results();
        if offsets.is_empty() && !self.sender.producer.in_transaction() {
            return Ok(());
        }

        let group = consumer.group_metadata().map_err(Failure::Kafka)?;
        consumer_loop::commit_transaction(&self.sender.producer, &offsets, group).map_err(Failure::Kafka)?;
        self.committed_counts = self.counts;

        self.delete_finished_parts(&delete_before);
        Ok(())
    }

    fn send_partials(&mut self) {
        for Task { stage, .. } in &mut self.tasks {
            stage.expire();
            stage.warn_of_future_rows();
            stage
                .engine
                .drain_partials(&mut |key, part| self.sender.send_part(&self.parts_topic, key, &part));
        }
    }

    /// Ends the snapshots without marks in the partitions that are read to their end, which advances their event time.
    /// With `--at-eof flush`, marks all sources as finished once all are read.
    fn observe_ends(&mut self) {
        let is_finished = self.topics.should_flush && self.are_inputs_read();
        for Task { stage, sources } in &mut self.tasks {
            for source in sources {
                let is_at_end = source.is_at_eof
                    || self.topics.until_end
                        && self.initial_end_offsets.get(&source.id) == Some(&source.next_offset);
                // A writer without marks commits a snapshot at once. A transform does not; if more rows follow, those
                // of closed windows are late.
                let is_complete =
                    source.content.has_only_snapshots || source.is_silent(self.topics.idle_timeout);
                if is_at_end && source.order.has_unmarked_snapshot_ended(is_complete) {
                    source.end_snapshot(source.next_offset, stage);
                }
                source.is_finished |= is_finished;
            }
        }
    }

    /// Sends each changed status of an input partition to all mergers. Returns the offsets of the partitions that
    /// have a new status or new messages.
    fn checkpoint_sources(&mut self, last_commit: LastCommit) -> Offsets {
        let mut offsets = Offsets::new();
        for Task { stage, sources } in &mut self.tasks {
            for source in sources {
                let latest_us = stage.engine.latest_us(source.stage_index);
                let status = if self.is_watermark_held {
                    source.holding_messages()
                } else {
                    source.status_messages(latest_us, self.topics.idle_timeout)
                };
                if status != source.last_status {
                    for message in &status {
                        for partition in 0..self.parts_partition_count {
                            self.sender.send(&self.parts_topic, Some(partition), None, &message.encode());
                        }
                    }
                } else if source.next_offset == source.committed_offset {
                    continue;
                }

                source.set_status(status);
                source.committed_offset = source.next_offset;
                let source_metadata = SourceMetadata {
                    topic: self.identities.get(&source.id.topic).cloned().unwrap_or_default(),
                    parts_topic: self.identities.get(&self.parts_topic).cloned().unwrap_or_default(),
                    order: source.order,
                    dropped: source.dropped,
                    earliest_us: source.earliest_us,
                    snapshot_since_ms: source.snapshot_since_ms,
                    last_commit: Some(last_commit),
                    snapshot_offsets: source.repeats.as_ref().map(|repeats| repeats.offsets().clone()),
                    is_idle: source.activity != Activity::Active,
                    ..source.checkpoint_metadata(&self.fingerprint, latest_us, stage)
                };
                let metadata = serde_json::to_string(&source_metadata).unwrap_or_default();
                offsets.insert(source.id.clone(), CommittedOffset { offset: source.next_offset, metadata });
            }
        }

        offsets
    }

    /// Sends the mergers' snapshots that are due. Returns the offsets before which their partitions are then obsolete.
    fn send_due_snapshots(&mut self) -> BTreeMap<TopicPartition, i64> {
        let mut delete_before = BTreeMap::new();
        for (number, merger) in &mut self.mergers {
            let Some(snapshot) = merger.snapshot_if_due() else { continue };
            for chunk in PartsMessage::snapshot_chunks(merger.metadata.replay_from, &snapshot) {
                self.sender.send(&self.parts_topic, Some(*number), None, &chunk.encode());
            }
            delete_before
                .insert(TopicPartition::new(&self.parts_topic, *number), merger.metadata.replay_from);
        }

        delete_before
    }

    /// Returns the offsets of the mergers that have new messages.
    fn checkpoint_mergers(&mut self, last_commit: LastCommit) -> Offsets {
        let mut offsets = Offsets::new();
        for (number, merger) in &mut self.mergers {
            if merger.next_offset == merger.committed_offset {
                continue;
            }

            merger.committed_offset = merger.next_offset;
            merger.metadata.last_commit = Some(last_commit);
            let metadata = serde_json::to_string(&merger.metadata).unwrap_or_default();
            let partition = TopicPartition::new(&self.parts_topic, *number);
            offsets.insert(partition, CommittedOffset { offset: merger.next_offset, metadata });
        }

        offsets
    }

    /// Adds the results of this transaction to the counts.
    fn count_results(&mut self) {
        self.counts.rows += std::mem::take(&mut self.sender.row_count);

        let late_row_count = std::mem::take(&mut self.sender.late_row_count);
        if late_row_count > 0 {
            cli::warn(format!("{late_row_count} results lack the rows of a partition that was idle"));
        }
        self.counts.late_rows += late_row_count;
    }

    /// Deletes the messages before a snapshot, which are never replayed. They remain if deleting is not permitted.
    fn delete_finished_parts(&self, delete_before: &BTreeMap<TopicPartition, i64>) {
        if delete_before.is_empty() {
            return;
        }

        let delete_result = self.connection.admin().and_then(|admin| admin.delete_records(delete_before));
        if let Err(error) = delete_result {
            cli::verbose(format!("finished parts remain in {}: {error}", self.parts_topic));
        }
    }
}

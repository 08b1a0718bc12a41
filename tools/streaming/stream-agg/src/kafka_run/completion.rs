//! Decides when a run with `--until end` is complete, and finds the partitions that block the watermark.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use cli::{Context, Error};
use kafka::{Consumer, OffsetRange, TopicPartition};

use super::source::Source;
use super::{Processor, Task};

impl Processor<'_> {
    /// Whether `--until end` is set and this member has read its partitions up to their end.
    pub(super) fn has_reached_end(&self) -> bool {
        self.topics.until_end
            && self.are_inputs_read()
            && self.are_parts_read()
            && !self.is_unassigned()
            && !self.is_assignment_incomplete
    }

    /// Whether the assigned partitions of the parts topic have been read to their end, including all messages
    /// that this member wrote. An end-of-partition event may predate the last commit.
    fn are_parts_read(&self) -> bool {
        let is_unread = |(partition, range): (TopicPartition, OffsetRange)| {
            partition.topic == self.parts_topic
                && self
                    .mergers
                    .get(&partition.partition)
                    .is_some_and(|merger| merger.next_offset <= range.last)
        };
        self.parts_at_eof.len() == self.mergers.len()
            && !self.sender.producer.delivered().ranges().any(is_unread)
    }

    /// Returns the silent partitions that are far behind the others. No window closes until they receive
    /// messages.
    pub(super) fn blocking_partitions(&self) -> Vec<String> {
        let sources =
            || self.tasks.iter().flat_map(|task| task.sources.iter().map(move |source| (task, source)));
        let latest_us = |(task, source): &(&Task, &Source)| task.stage.engine.latest_us(source.stage_index);
        let Some(newest_us) = sources().filter_map(|source| latest_us(&source)).max() else {
            return Vec::new();
        };

        let plan = &self.job.plan;
        let threshold_us =
            newest_us.saturating_sub(plan.windows.max_length_us().saturating_add(plan.watermark_delay_us));

        // A run with `--until end` does not wait for the end-of-partition event of an empty partition.
        let is_at_end = |source: &Source| {
            self.topics.until_end
                && self.initial_end_offsets.get(&source.id).is_some_and(|end| source.next_offset >= *end)
        };
        let is_blocking = |entry: &(&Task, &Source)| {
            let (_, source) = entry;
            self.topics.idle_timeout.is_none()
                && !source.is_finished
                && (source.is_at_eof || is_at_end(source))
                && latest_us(entry).is_none_or(|latest_us| latest_us < threshold_us)
        };
        sources().filter(is_blocking).map(|(_, source)| source.id.to_string()).collect()
    }

    /// Warns about blocking partitions, once per run.
    pub(super) fn warn_of_blocking(&mut self, partitions: &[String]) {
        if !partitions.is_empty() && self.started_at.take().is_some() {
            cli::warn_with_hint(
                format!("windows are waiting for silent partitions: {}", partitions.join(", ")),
                "set time.idle in the document, or --idle 1m, to continue without silent partitions",
            );
        }
    }

    /// Whether the assigned input partitions have been read up to their end offsets at the start of the run.
    pub(super) fn are_inputs_read(&self) -> bool {
        let mut sources = self.tasks.iter().flat_map(|task| &task.sources);
        sources
            .all(|source| source.is_read(self.initial_end_offsets.get(&source.id), self.topics.idle_timeout))
    }

    /// Whether no partitions are assigned.
    pub(super) fn is_unassigned(&self) -> bool {
        self.tasks.is_empty() && self.mergers.is_empty()
    }

    /// Whether no work remains after a commit.
    pub(super) fn is_done(&self) -> bool {
        let are_windows_closed = || self.mergers.values().all(|merger| merger.is_finished(&self.job.plan));
        !self.is_watermark_held
            && self.are_parts_read()
            && (!self.topics.should_flush || are_windows_closed())
    }

    /// Whether the other members have read their partitions, and this member has read the parts that they
    /// wrote. If a member dies, the group reassigns its partitions.
    pub(super) fn are_others_done(&mut self, consumer: &Consumer) -> cli::Result<bool> {
        let context = "reading the group's offsets";
        let mut unassigned_partitions = self.other_inputs();
        let parts_partitions: Vec<_> = (0..self.parts_partition_count)
            .map(|number| TopicPartition::new(&self.parts_topic, number))
            .collect();
        unassigned_partitions.extend(
            parts_partitions
                .iter()
                .filter(|partition| !self.mergers.contains_key(&partition.partition))
                .cloned(),
        );

        if unassigned_partitions.is_empty() {
            return Ok(true);
        }
        if self.last_group_check_at.elapsed() < Duration::from_millis(200) {
            return Ok(false);
        }

        self.last_group_check_at = Instant::now();
        let mut positions = self.cluster.start_offsets(&unassigned_partitions).context(context)?;
        let committed_offsets = consumer.committed(&unassigned_partitions).context(context)?;
        positions.extend(
            committed_offsets.into_iter().map(|(partition, committed)| (partition, committed.offset)),
        );
        positions.extend(
            self.mergers.iter().map(|(number, merger)| {
                (TopicPartition::new(&self.parts_topic, *number), merger.next_offset)
            }),
        );

        // Messages of open transactions count as well.
        let uncommitted_view = self.connection.cluster_uncommitted().context(context)?;
        let mut end_offsets = uncommitted_view.end_offsets(&parts_partitions).context(context)?;
        end_offsets.extend(
            self.initial_end_offsets.iter().map(|(partition, end_offset)| (partition.clone(), *end_offset)),
        );
        Ok(positions.iter().all(|(partition, position)| {
            end_offsets.get(partition).is_none_or(|end_offset| position >= end_offset)
        }))
    }

    /// Waits until `read_committed` consumers can see the committed messages. Brokers acknowledge a commit
    /// before every partition has its marker.
    pub(super) fn wait_until_visible(&self) -> cli::Result<()> {
        let last_written_offsets: BTreeMap<_, _> = self
            .sender
            .producer
            .delivered()
            .ranges()
            .map(|(partition, range)| (partition, range.last))
            .collect();
        let partitions: Vec<_> = last_written_offsets.keys().cloned().collect();

        let deadline = Instant::now() + self.connection.request_timeout();
        loop {
            let end_offsets =
                self.cluster.end_offsets(&partitions).context("asking for what is committed")?;
            if last_written_offsets
                .iter()
                .all(|(partition, last)| end_offsets.get(partition).is_some_and(|end| end > last))
            {
                return Ok(());
            }
            if Instant::now() > deadline {
                return Err(Error::unavailable("committing", "some of it is not visible yet"));
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

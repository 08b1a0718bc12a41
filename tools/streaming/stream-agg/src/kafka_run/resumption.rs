//! Holds the watermark while idle partitions resume.
//!
//! After an outage, a backlog reaches all partitions, but is read from one after the other. The first one must not close
//! the windows of those that the mergers still take for idle.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use kafka::{Cluster, Consumer, TopicPartition};

use super::Processor;
use super::source::{Activity, SourceMetadata, now_ms};

/// The state of a run with `--idle`.
pub(super) struct Resumption {
    idle_timeout: Duration,
    /// Its end offsets include open transactions.
    cluster: Cluster,
    /// The last time at which a message ended the silence of all partitions.
    outage_ended_at: Option<Instant>,
}

impl Resumption {
    pub(super) fn new(idle_timeout: Duration, cluster: Cluster) -> Self {
        Self { idle_timeout, cluster, outage_ended_at: None }
    }
}

impl Processor<'_> {
    /// Whether a partition has something to commit. If none has, the run needs no broker, and outlasts their outage.
    pub(super) fn has_news(&self) -> bool {
        self.tasks.iter().any(|task| {
            task.sources.iter().any(|source| {
                let latest_us = task.stage.engine.latest_us(source.stage_index);
                source.next_offset != source.committed_offset
                    || source.status_messages(latest_us, self.topics.idle_timeout) != source.last_status
            })
        })
    }

    /// Ends the silence of this member's partitions that have unread messages. Returns whether the next commit must
    /// hold the watermark.
    pub(super) fn resume_partitions(&mut self, consumer: &Consumer) -> kafka::Result<bool> {
        let other_inputs = self.other_inputs();
        let Some(resumption) = &mut self.resumption else { return Ok(false) };
        let mut idle_offsets = committed_idle_offsets(consumer, &other_inputs)?;
        let mut quiet_partitions: Vec<_> = idle_offsets.keys().cloned().collect();
        for source in self.tasks.iter().flat_map(|task| &task.sources) {
            let is_idle = source.activity != Activity::Active;
            if is_idle {
                idle_offsets.insert(source.id.clone(), source.committed_offset);
            }
            if is_idle || source.is_silent(self.topics.idle_timeout) {
                quiet_partitions.push(source.id.clone());
            }
        }

        if quiet_partitions.is_empty() {
            return Ok(false);
        }

        let end_offsets = resumption.cluster.end_offsets(&quiet_partitions)?;
        let has_more =
            |id: &TopicPartition, offset: i64| end_offsets.get(id).is_some_and(|end| *end > offset);
        for source in self.tasks.iter_mut().flat_map(|task| &mut task.sources) {
            if source.activity == Activity::Idle && has_more(&source.id, source.committed_offset) {
                source.activity = Activity::Resuming;
            }
            if has_more(&source.id, source.next_offset) {
                source.last_message_ms = now_ms();
            }
        }

        let is_resuming = idle_offsets.iter().any(|(id, offset)| has_more(id, *offset));
        // Producers return one by one. A run with `--until end` cannot wait for them.
        if is_resuming && idle_offsets.len() == self.input_partitions.len() && !self.topics.until_end {
            resumption.outage_ended_at = Some(Instant::now());
        }

        let is_after_outage =
            resumption.outage_ended_at.is_some_and(|at| at.elapsed() < resumption.idle_timeout);
        Ok(is_resuming || is_after_outage && !idle_offsets.is_empty())
    }
}

/// Returns the committed offsets of those partitions that their members have reported as idle.
fn committed_idle_offsets(
    consumer: &Consumer,
    partitions: &[TopicPartition],
) -> kafka::Result<BTreeMap<TopicPartition, i64>> {
    let idle = consumer.committed(partitions)?.into_iter().filter(|(_, committed)| {
        serde_json::from_str(&committed.metadata).is_ok_and(|metadata: SourceMetadata| metadata.is_idle)
    });
    Ok(idle.map(|(id, committed)| (id, committed.offset)).collect())
}

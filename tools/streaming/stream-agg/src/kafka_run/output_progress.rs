//! Finds how far all partitions of the parts topic have closed their windows, so that results can tell the next step.

use kafka::{Consumer, TopicPartition};
use streaming_records::WindowProgress;

use super::Processor;
use crate::merge::MergerMetadata;

impl Processor<'_> {
    /// Whether a commit now would hold the next step back, since some mergers have yet to read the latest watermark.
    pub(super) fn are_mergers_apart(&self) -> bool {
        let watermarks = || self.mergers.values().map(|merger| merger.engine.watermark_us());
        self.sender.has_held_results() && watermarks().min() != watermarks().max()
    }

    /// Sends the last results of a transaction, with the progress of the slowest merger.
    pub(super) fn finish_results(&mut self) {
        for merger in self.mergers.values_mut().filter(|merger| merger.next_offset != merger.committed_offset)
        {
            let (start_us, end_us) = merger.engine.earliest_open_window();
            merger.metadata.progress = WindowProgress { start_us, end_us };
        }

        let progress = |number| match self.mergers.get(&number) {
            Some(merger) => merger.metadata.progress,
            None => self.others_progress.get(&number).copied().unwrap_or_default(),
        };
        let slowest = (0..self.parts_partition_count).map(progress).reduce(WindowProgress::min);
        self.sender.send_held_results(slowest.unwrap_or_default());
    }

    /// Reads what the other members have committed. After a failure, the earlier values still hold.
    pub(super) fn read_others_progress(&mut self, consumer: &Consumer) {
        let others = (0..self.parts_partition_count).filter(|number| !self.mergers.contains_key(number));
        let others: Vec<_> = others.map(|number| TopicPartition::new(&self.parts_topic, number)).collect();
        if others.is_empty() || self.mergers.is_empty() {
            return;
        }
        for (id, committed) in consumer.committed(&others).unwrap_or_default() {
            let metadata: MergerMetadata = serde_json::from_str(&committed.metadata).unwrap_or_default();
            self.others_progress.insert(id.partition, metadata.progress);
        }
    }
}

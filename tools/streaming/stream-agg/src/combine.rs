//! Aggregates whole blocks on the threads that parse them, so that the main thread only merges the results.

use event_windows::Combiner;

use crate::job::Job;
use crate::parse::Batch;

/// The minimum number of rows for each partial aggregate at which combining saves work.
const MIN_ROWS_PER_GROUP: usize = 4;
/// The maximum number of blocks between two attempts.
const MAX_PAUSE_BLOCKS: u32 = 64;

/// Aggregates the events of a batch. Returns `None` if they must be processed one by one, or if that is faster.
pub(crate) fn combine(job: &Job, batch: &Batch) -> Option<Combiner> {
    if job.dedupe_within_us.is_some() || job.parser.envelope.is_some() {
        return None;
    }
    let mut combiner = Combiner::new(&job.plan)?;
    let mut values = Vec::new();
    for line in &batch.events {
        let event = line.result.as_ref().ok()?;
        batch.values(event, job.parser.inputs.len(), &mut values);
        combiner.add(event.time_us, batch.key(event), &values);
    }
    (combiner.group_count() * MIN_ROWS_PER_GROUP <= batch.events.len()).then_some(combiner)
}

/// Decides which blocks to combine. It backs off while that fails, as with many keys or late rows.
#[derive(Default)]
pub(crate) struct CombineBackoff {
    pause_blocks: u32,
    blocks_to_skip: u32,
}

impl CombineBackoff {
    /// Returns whether to combine the next block.
    pub(crate) fn should_try(&mut self) -> bool {
        let should_try = self.blocks_to_skip == 0;
        self.blocks_to_skip = self.blocks_to_skip.saturating_sub(1);
        should_try
    }

    /// Records the outcome of an attempt. A single failure, as at the end of a window, causes no pause.
    pub(crate) fn record(&mut self, is_merged: bool) {
        (self.blocks_to_skip, self.pause_blocks) = if is_merged {
            (0, 0)
        } else {
            (self.pause_blocks, (2 * self.pause_blocks + 1).min(MAX_PAUSE_BLOCKS))
        };
    }
}

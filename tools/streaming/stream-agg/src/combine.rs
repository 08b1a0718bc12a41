//! Aggregates whole blocks on the threads that parse them, so that the main thread only merges the results.

use event_windows::{Combiner, Input};
use ndjson::LineBlock;

use crate::job::Job;
use crate::parse::{Batch, MAX_LINE_BYTES};

/// The minimum number of rows for each partial aggregate at which combining saves work.
const MIN_ROWS_PER_GROUP: usize = 4;
/// The maximum number of blocks between two attempts.
const MAX_PAUSE_BLOCKS: u32 = 64;

/// The aggregates of a block in which all rows are valid.
pub(crate) struct CombinedBlock {
    pub(crate) combiner: Combiner,
    pub(crate) row_count: u64,
    pub(crate) line_count: usize,
}

/// Parses and aggregates a block. Returns `None` if its rows must be processed one by one, or if that is faster.
pub(crate) fn combine(job: &Job, block: &LineBlock, batch: &mut Batch) -> Option<CombinedBlock> {
    if job.dedupe_within_us.is_some() || job.parser.envelope.is_some() || job.parser.joined_topic.is_some() {
        return None;
    }

    let mut combiner = Combiner::new(&job.plan)?;
    let parser = &job.parser;
    let selector = &job.parser.field_selectors[0];
    let mut values = selector.empty_slots();
    let mut inputs = vec![Input::Nothing; parser.inputs.len()];
    let mut rest = block.text()?;
    let mut scratch = parser.new_scratch();
    let mut row_count = 0;

    let mut line_count = 0;
    while !rest.is_empty() {
        let (length, scan_result) = selector.extract_first_line(rest, &mut batch.shape_cache, &mut values);
        let line = (length <= MAX_LINE_BYTES).then_some(&rest.as_bytes()[..length])?;
        rest = &rest[length + 1..];
        line_count += 1;

        if scan_result.is_err() {
            if !line.trim_ascii().is_empty() {
                return None;
            }
            continue;
        }

        row_count += 1;
        if let Some((time_us, key)) = parser.borrow_event(&values, &mut scratch, &mut inputs) {
            combiner.add(time_us, key.as_bytes(), inputs.iter().copied());
        } else {
            batch.clear();
            let event = parser.build_event(&values, line, &mut scratch, batch).ok()?;
            combiner.add(event.time_us, batch.key(&event), batch.values(&event, inputs.len()));
        }
    }

    let is_useful = combiner.group_count() * MIN_ROWS_PER_GROUP <= row_count;
    is_useful.then_some(CombinedBlock { combiner, row_count: row_count as u64, line_count })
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

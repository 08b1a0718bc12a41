//! The continuous comparison of the copies with their source.
//!
//! copy-diff reads a range of a copy, and then that of the table. A key in which they differ is a suspect, unless the
//! topic has a change of it that the copy had not applied. Only the source knows when the topic has all changes, so it
//! gives the [`Verdict`]: it reads the range again, and publishes the rows that are wrong.

use std::collections::BTreeMap;

use message::change::{self, Op};
use serde::{Deserialize, Serialize};
use streaming_records::{KeyBound, KeyRange};

use crate::{Digester, Heartbeat, Problem, Stream};

/// The progress of the step that compares.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct VerifierState {
    /// Its last sign of progress.
    pub heartbeat: Heartbeat,
    /// The time until which it has used up its share of the database's time.
    pub paid_until_ms: u64,
}

/// The comparison of one copy. A pass goes through all its ranges.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Comparison {
    /// The pass that is under way.
    pub pass: Option<Pass>,
    /// The end of the last pass.
    pub ended_at_ms: u64,
    /// The start of the last pass that has found all ranges equal.
    pub proven_at_ms: Option<u64>,
    /// The reason why the last range could not be read.
    pub problem: Option<Problem>,
}

/// A pass through the ranges of a copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Pass {
    /// The ID of the snapshot that the copy has.
    pub snapshot: u64,
    /// The time of its start.
    pub started_at_ms: u64,
    /// The end of the last range that is done.
    pub after: Option<KeyBound>,
    /// Whether a range has differed, or was given up.
    pub has_failed: bool,
    /// The number of times that the current range was read without a result.
    pub attempts: u32,
    /// The keys that wait for a verdict.
    pub suspects: Option<Suspects>,
}

/// The keys of a range in which a copy has differed from its table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Suspects {
    /// The time at which they were found.
    pub id: u64,
    /// The range; `None` for the whole table.
    pub range: Option<KeyRange>,
    /// The offset from which the topic may have changes that explain them.
    pub offset: i64,
    /// The keys, each with the hash of the copy's row if it has one.
    pub keys: BTreeMap<String, Option<u64>>,
    /// Whether the range has more than these.
    pub has_more: bool,
}

/// The source's answer to [`Suspects`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Verdict {
    /// Their ID.
    pub id: u64,
    /// Whether the topic no longer shows which keys have changed, so that nothing is known.
    pub is_void: bool,
    /// The last suspects of which some were wrong: their ID, and a description with keys.
    pub difference: Option<(u64, String)>,
}

impl Stream<'_> {
    /// Passes each key that a table's topic has from an offset on to `on_key`, and returns the offset at its end. Returns
    /// `None` if all rows were replaced meanwhile, or if messages have expired.
    ///
    /// # Errors
    /// Fails if the brokers are unavailable.
    pub fn changed_keys(
        &self,
        topic: &str,
        offset: i64,
        digester: &Digester,
        mut on_key: impl FnMut(&str),
    ) -> fault::Result<Option<i64>> {
        let mut is_replaced = false;
        let end = self.read_from(topic, offset, |_, value| {
            if let Some(change) = change::read(value) {
                is_replaced |= change.op == Op::Truncate;
                for row in [change.before, change.after].into_iter().flatten() {
                    on_key(&digester.key(row.as_bytes()));
                }
            }
            Ok(())
        })?;
        Ok(if is_replaced { None } else { end })
    }
}

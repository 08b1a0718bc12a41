//! The latest loss of a source, which it keeps in its state so that a restart does not hide it.

use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

/// Losses that are less than this apart are added up.
const EPISODE_GAP_SECS: u64 = 86_400;

/// The amount of input that was lost in the latest episode, and when.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastLoss {
    /// The amount in the source's unit, as far as it is known.
    pub amount: u64,
    /// The Unix time of the latest loss; 0 if there was none.
    pub at: u64,
}

impl LastLoss {
    /// Records a loss at the current time.
    pub fn add(&mut self, amount: u64) {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let earlier_amount = if now < self.at + EPISODE_GAP_SECS { self.amount } else { 0 };
        *self = Self { amount: earlier_amount + amount, at: now };
    }

    /// Whether nothing was ever lost.
    pub fn is_none(&self) -> bool {
        self.at == 0
    }
}

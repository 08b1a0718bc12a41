//! What one machine told.

use std::fmt::Display;

use fault::FailureReason;
use monitoring_records::{HardwareEvent, Metric, MissedItem};

/// What one machine told, and what it did not.
#[derive(Clone, Debug, Default)]
pub struct Reading {
    /// Its numbers. Target and time are filled in later, where they are empty.
    pub metrics: Vec<Metric>,
    /// Entries of its logs. Their target is filled in later.
    pub events: Vec<HardwareEvent>,
    /// What it has, but did not tell.
    pub missed: Vec<MissedItem>,
    /// Questions asked.
    pub requests: u64,
    /// Why the reading ended early; `None` if it did not.
    pub failure: Option<FailureReason>,
}

impl Reading {
    /// Notes something the machine has, but did not tell.
    pub fn missed(&mut self, id: impl Display, error: &str, why: impl Display) {
        self.missed.push(MissedItem { id: id.to_string(), error: error.to_owned(), why: why.to_string() });
    }
}

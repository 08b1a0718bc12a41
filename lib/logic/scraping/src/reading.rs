//! The result of scraping one target.

use std::fmt::Display;

use fault::FailureReason;
use monitoring_records::{HardwareEvent, Metric, MissedItem};

/// The metrics and events that one target returned, and the items that could not be read.
#[derive(Clone, Debug, Default)]
pub struct Reading {
    /// The metrics. The target, and the time if it is empty, are filled in later.
    pub metrics: Vec<Metric>,
    /// The log entries. Their target is filled in later.
    pub events: Vec<HardwareEvent>,
    /// The items that exist on the target but could not be read.
    pub missed_items: Vec<MissedItem>,
    /// Data that the target does not offer in a known form. It does not make the scrape incomplete.
    pub notes: Vec<String>,
    /// The number of requests sent.
    pub requests: u64,
    /// The reason that the scrape ended early; `None` if it did not.
    pub failure: Option<FailureReason>,
}

impl Reading {
    /// Records an item that exists on the target but could not be read.
    pub fn record_missed(&mut self, id: impl Display, code: &str, reason: impl Display) {
        self.missed_items.push(MissedItem {
            id: id.to_string(),
            error: code.to_owned(),
            why: reason.to_string(),
        });
    }
}

impl Reading {
    /// Creates the result of a target that could not be read at all.
    pub fn failed(failure: FailureReason) -> Self {
        Self { failure: Some(failure), ..Self::default() }
    }
}

/// Converts an error in the settings of one target, such as a missing password file, into its failure.
pub fn login_failure(error: &fault::Error) -> FailureReason {
    let hint = error.hint_text().map(str::to_owned);
    FailureReason { hint, ..FailureReason::new("invalid", error.kind(), error.to_string()) }
}

//! Finds two rows of the source that have the same key in the target at the same moment.

use message::change::Position;

use crate::version::Age;
use crate::{Line, Stored, Version};

/// The arrival of a row at a key, or its departure.
#[derive(Debug)]
pub(super) struct Step<'a> {
    pub(super) kind: StepKind,
    pub(super) position: &'a Position,
    /// The row's key at the source, if the record has it.
    pub(super) identity: Option<&'a str>,
    pub(super) line: &'a Line,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StepKind {
    Snapshot,
    Arrival,
    Departure,
    Tombstone,
}

/// The steps of one key, in the order of the log.
#[derive(Debug, Default)]
pub(super) struct Steps<'a>(Vec<Step<'a>>);

/// A step that may collide.
#[derive(Debug)]
pub(super) enum Finding<'a> {
    Collision(&'a Step<'a>),
    /// The step collides unless the stored row has its identity.
    Suspect(&'a Step<'a>),
}

impl<'a> Steps<'a> {
    /// Adds a step. The halves of a key change have one position, and may arrive by different partitions.
    pub(super) fn push(&mut self, step: Step<'a>) {
        let is_logged = |step: &Step| matches!(step.kind, StepKind::Arrival | StepKind::Departure);
        let precedes = |other: &&Step| {
            let order = step.position.compare(other.position);
            let is_first_half = step.kind == StepKind::Departure
                && other.kind == StepKind::Arrival
                && step.position.has_offset();
            is_logged(&step) && is_logged(other) && (order.is_lt() || order.is_eq() && is_first_half)
        };
        let later_count = self.0.iter().rev().take_while(precedes).count();
        self.0.insert(self.0.len() - later_count, step);
    }

    /// Returns the steps that bring a row to a key that has one. `floor` is the version of the last truncate.
    pub(super) fn check(&'a self, stored: &Stored, floor: &Version) -> Vec<Finding<'a>> {
        let mut has_stored_row = stored.has_row;
        let mut last_arrival = None::<&Step>;
        let mut findings = Vec::new();
        for step in &self.0 {
            let age = |version: &Version| match step.kind {
                StepKind::Snapshot => version.age_of_snapshot(step.position),
                StepKind::Tombstone => Age::Newer,
                _ => version.age_of_change(step.position, true),
            };

            // An earlier flush may have stored another row of the same snapshot.
            let is_same_snapshot = step.kind == StepKind::Snapshot
                && age(&stored.version) == Age::Duplicate
                && stored.version.change.is_none();
            if age(floor) != Age::Newer || age(&stored.version) != Age::Newer && !is_same_snapshot {
                continue;
            }

            let is_arrival = matches!(step.kind, StepKind::Snapshot | StepKind::Arrival);
            let earlier = std::mem::replace(&mut last_arrival, is_arrival.then_some(step));
            let meets_stored_row = std::mem::take(&mut has_stored_row);
            let is_change = step.kind == StepKind::Arrival;

            findings.extend(match (earlier, step.identity) {
                _ if !is_arrival => None,
                // Two arrivals without a departure between them collide, unless they are the same row.
                (Some(earlier), Some(_)) => {
                    if earlier.identity == step.identity {
                        None
                    } else {
                        earlier.identity.map(|_| Finding::Collision(step))
                    }
                }
                (Some(earlier), None) => {
                    let is_repeat = earlier.kind == step.kind && earlier.position == step.position;
                    if is_change && !is_repeat { Some(Finding::Collision(step)) } else { None }
                }
                // No arrival precedes this one, so it can only collide with the stored row.
                (None, _) if !meets_stored_row => None,
                (None, Some(_)) => {
                    if is_change || is_same_snapshot {
                        Some(Finding::Suspect(step))
                    } else {
                        None
                    }
                }
                // A row that no change has written may be a copy of this one.
                (None, None) => {
                    if is_change && stored.version != Version::default() {
                        Some(Finding::Collision(step))
                    } else {
                        None
                    }
                }
            });
        }

        findings
    }
}

//! The consumer's assignment state, its commit timer and its uncommitted message counts.

use std::time::Instant;

/// The state of the consumer's partition assignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Assignment {
    /// No assignment has arrived yet. The first one triggers the check for expired group offsets.
    Initial,
    /// The consumer has an assignment, which may be empty.
    Active,
    /// The consumer is between two assignments.
    Rebalancing,
}

impl Assignment {
    /// Ends an active assignment. `Initial` stays, since the check for expired offsets has yet to run.
    pub(super) fn revoke(&mut self) {
        if *self == Self::Active {
            *self = Self::Rebalancing;
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) enum CommitTimer {
    /// The commit interval has been running since this time.
    Running(Instant),
    /// The start offsets of a new assignment must be committed to the group at once.
    DueNow,
}

impl CommitTimer {
    pub(super) fn start() -> Self {
        Self::Running(Instant::now())
    }
}

/// The message counts since the last commit.
#[derive(Default)]
pub(super) struct PendingCounts {
    pub(super) read_count: u64,
    /// Whether `--raw` has left out bare marks. They are not counted, but move the offsets.
    pub(super) has_skipped_marks: bool,
    pub(super) rejected_count: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revocation_before_the_first_assignment_keeps_the_initial_state() {
        let mut states = [Assignment::Initial, Assignment::Active];
        states.iter_mut().for_each(Assignment::revoke);
        assert_eq!(states, [Assignment::Initial, Assignment::Rebalancing]);
    }
}

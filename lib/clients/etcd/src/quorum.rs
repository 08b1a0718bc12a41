//! Raft quorum calculations.

/// The number of voting members and how many of them are alive. Learners do not count, and a voter that never
/// started counts as failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quorum {
    /// The number of voting members.
    pub voters: usize,
    /// The number of voting members that are healthy.
    pub alive: usize,
}

impl Quorum {
    /// Returns the size of a majority.
    pub fn majority(self) -> usize {
        self.voters / 2 + 1
    }

    /// Returns whether a majority of the voters is alive.
    pub fn is_met(self) -> bool {
        self.alive >= self.majority()
    }

    /// Returns how many more voters can fail without losing the quorum.
    pub fn failure_tolerance(self) -> usize {
        self.alive.saturating_sub(self.majority())
    }

    /// Returns the state after one voter, healthy or not, is removed from the membership.
    #[must_use]
    pub fn after_removal_of(self, is_alive: bool) -> Self {
        Self {
            voters: self.voters.saturating_sub(1),
            alive: self.alive.saturating_sub(usize::from(is_alive)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn failure_tolerance_depends_on_cluster_size() {
        for (voters, tolerance) in [(1, 0), (2, 0), (3, 1), (4, 1), (5, 2), (7, 3)] {
            let healthy_cluster = Quorum { voters, alive: voters };
            assert_eq!(healthy_cluster.failure_tolerance(), tolerance, "{voters}");
        }
    }

    proptest! {
        #[test]
        fn tolerates_exactly_the_failure_tolerance(voters in 1usize..50, dead in 0usize..50) {
            let quorum = Quorum { voters, alive: voters.saturating_sub(dead) };
            prop_assert_eq!(quorum.is_met(), quorum.alive * 2 > voters);
            if quorum.is_met() {
                let survives = |lost| Quorum { alive: quorum.alive - lost, ..quorum }.is_met();
                prop_assert!(survives(quorum.failure_tolerance()) && !survives(quorum.failure_tolerance() + 1));
                // Removing a dead member never costs quorum.
                prop_assert!(quorum.alive == voters || quorum.after_removal_of(false).is_met());
            }
        }
    }
}

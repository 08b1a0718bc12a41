//! Derives one restore from the reports of all control planes. Every host gets the same reports, and so comes
//! to the same result without talking to the others.

use cluster_records::EtcdRestore;

use crate::state::Phase;

/// Revisions per second of the clock; more than etcd can write.
const REVISIONS_PER_SECOND: u64 = 100_000;
/// The bump that etcd's documentation recommends, for a snapshot that is ahead of the clock.
const DEFAULT_BUMP: u64 = 1_000_000_000;
/// Time after its start during which a finished restore counts as the one that is asked for again.
const REPETITION_SECONDS: u64 = 30 * 60;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Restore {
    /// The start, in seconds since 1970.
    pub(crate) id: u64,
    /// The hosts that become members.
    pub(crate) hosts: Vec<String>,
    /// The value of `--initial-cluster`.
    pub(crate) members: String,
    /// Whether a healthy cluster forbids this restore.
    pub(crate) is_refused: bool,
    /// The other control planes on which etcd runs.
    pub(crate) running_outside: Vec<String>,
}

impl Restore {
    /// `reports` are not empty, and have the same snapshot.
    pub(crate) fn agree(reports: &[EtcdRestore], force: bool) -> Self {
        let mut chosen: Vec<_> = reports.iter().filter(|report| report.is_set_up).collect();
        if chosen.is_empty() {
            chosen.extend(reports.first());
        }

        chosen.sort_by_key(|report| &report.name);
        chosen.dedup_by_key(|report| report.name.clone());
        let hosts: Vec<_> = chosen.iter().map(|report| report.name.clone()).collect();
        let members = chosen.iter().map(|report| report.member.as_str()).collect::<Vec<_>>().join(",");
        let now = reports.iter().map(|report| report.next_id).max().unwrap_or(0);
        let last_id = reports.iter().filter_map(|report| report.last_id).max().unwrap_or(0);
        let is_same = chosen.iter().all(|report| {
            report.last_id == Some(last_id)
                && report.last_snapshot.as_ref() == Some(&report.snapshot)
                && report.last_members.as_ref() == Some(&members)
        });

        let are_all =
            |phase: Phase| chosen.iter().all(|report| report.last_phase.as_deref() == Some(phase.name()));
        let is_healthy = reports.iter().any(|report| report.is_healthy);

        // A restore that has stopped nothing starts over: the cluster may have recovered since.
        let is_continued = is_same && !are_all(Phase::Prepared) && !are_all(Phase::Finished);
        let is_repeated = is_same
            && are_all(Phase::Finished)
            && is_healthy
            && !force
            && now.saturating_sub(last_id) < REPETITION_SECONDS;

        let mut running_outside: Vec<_> = reports
            .iter()
            .flat_map(|report| &report.running)
            .filter(|name| !hosts.contains(name))
            .cloned()
            .collect();
        running_outside.sort();
        running_outside.dedup();

        Self {
            id: if is_continued || is_repeated { last_id } else { now.max(last_id.saturating_add(1)) },
            is_refused: is_healthy && !force && !is_continued && !is_repeated,
            hosts,
            members,
            running_outside,
        }
    }

    pub(crate) fn token(&self) -> String {
        format!("restore-{}", self.id)
    }

    /// Returns the amount to add to the snapshot's revision. The result has to exceed every revision that a
    /// client has seen, also after earlier restores, so it follows the clock.
    pub(crate) fn revision_bump(&self, snapshot_revision: u64) -> u64 {
        let bump = self.id.saturating_mul(REVISIONS_PER_SECOND).saturating_sub(snapshot_revision);
        if bump == 0 { DEFAULT_BUMP } else { bump }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_800_000_000;
    const MEMBERS: &str = "a=u,b=u";

    fn report(name: &str) -> EtcdRestore {
        EtcdRestore {
            name: name.into(),
            member: format!("{name}=u"),
            is_set_up: true,
            snapshot: "s".into(),
            next_id: NOW,
            ..EtcdRestore::default()
        }
    }

    /// Returns the reports of a healthy cluster of two whose last restore began `age` seconds ago.
    fn after(age: u64, phases: [Phase; 2]) -> Vec<EtcdRestore> {
        let with_state = |(name, phase): (&str, Phase)| EtcdRestore {
            is_healthy: true,
            last_id: Some(NOW - age),
            last_snapshot: Some("s".into()),
            last_members: Some(MEMBERS.into()),
            last_phase: Some(phase.name().into()),
            ..report(name)
        };
        ["a", "b"].into_iter().zip(phases).map(with_state).collect()
    }

    fn outcome(reports: &[EtcdRestore], force: bool) -> (u64, bool) {
        let restore = Restore::agree(reports, force);
        (NOW - restore.id, restore.is_refused)
    }

    #[test]
    fn the_members_are_the_hosts_that_are_set_up_or_else_the_first() {
        let bare = |name| EtcdRestore { is_set_up: false, ..report(name) };
        assert_eq!(Restore::agree(&[report("b"), bare("c"), report("a")], false).members, MEMBERS);
        assert_eq!(Restore::agree(&[bare("c"), bare("a")], false).hosts, ["c"]);
    }

    #[test]
    fn one_healthy_member_refuses_unless_forced() {
        let reports = [report("a"), EtcdRestore { is_healthy: true, ..report("b") }];
        assert_eq!([false, true].map(|force| outcome(&reports, force)), [(0, true), (0, false)]);
        assert_eq!(outcome(&reports[..1], false), (0, false));
    }

    #[test]
    fn a_restore_continues_once_it_has_stopped_anything() {
        use Phase::{Finished, Prepared, Started, Stopping};
        assert_eq!(outcome(&after(9000, [Prepared, Stopping]), false), (9000, false));
        assert_eq!(outcome(&after(9000, [Finished, Started]), false), (9000, false));
        assert_eq!(outcome(&after(9000, [Prepared, Prepared]), false), (0, true));
    }

    #[test]
    fn another_backup_or_other_members_start_a_new_restore() {
        let mut reports = after(60, [Phase::Stopped; 2]);
        assert_eq!(outcome(&reports[..1], true).0, 0);
        for report in &mut reports {
            report.snapshot = "t".into();
        }
        assert_eq!(outcome(&reports, true).0, 0);
    }

    #[test]
    fn only_a_recent_restore_of_a_healthy_cluster_counts_as_done() {
        let mut reports = after(60, [Phase::Finished; 2]);
        assert_eq!([false, true].map(|force| outcome(&reports, force)), [(60, false), (0, false)]);
        for report in &mut reports {
            report.is_healthy = false;
        }
        assert_eq!(outcome(&reports, false), (0, false));
        assert_eq!(outcome(&after(9000, [Phase::Finished; 2]), false), (0, true));
    }

    #[test]
    fn names_the_running_members_that_are_left_out() {
        let reports = [EtcdRestore { running: vec!["a".into(), "c".into()], ..report("a") }];
        assert_eq!(Restore::agree(&reports, true).running_outside, ["c"]);
    }

    #[test]
    fn a_later_restore_of_any_backup_has_a_higher_revision() {
        let revision = |id, snapshot| {
            snapshot + Restore { id, ..Restore::agree(&[report("a")], false) }.revision_bump(snapshot)
        };
        let first = revision(NOW, 5000);
        let seen_an_hour_later = first + 3600 * 10_000;
        assert!(first > 5000 + DEFAULT_BUMP);
        assert!(
            [7, 5000, first + 9]
                .into_iter()
                .all(|snapshot| revision(NOW + 3600, snapshot) > seen_an_hour_later)
        );
        assert_eq!(revision(1, first), first + DEFAULT_BUMP);
    }
}

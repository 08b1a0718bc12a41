//! Replays the events of one image in one environment.

use std::collections::HashSet;

use crate::{Action, Event, Release};

/// A release that was put into effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deployment {
    /// The release.
    pub release: Release,
    /// The time at which it was put into effect, if it is known.
    pub time: Option<String>,
    /// Whether its tag moves from one version to the next, as `stable` does.
    pub has_moving_tag: bool,
}

/// A version or a build that must not be deployed automatically.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Withdrawal {
    /// The tag alone for all builds of a version, or else one build.
    pub name: Release,
    /// The digests that are withdrawn with it, under any tag.
    pub digests: Vec<String>,
}

impl Withdrawal {
    /// Whether it withdraws this release.
    pub fn covers(&self, release: &Release) -> bool {
        self.covers_tag_of(release)
            || release.digest.as_ref().is_some_and(|digest| self.digests.contains(digest))
    }

    /// Whether it withdraws all builds of this release's tag.
    pub fn covers_tag_of(&self, release: &Release) -> bool {
        self.name.digest.is_none() && self.name.tag == release.tag
    }
}

/// The events of one image, and the state that they lead to.
#[derive(Clone, Debug)]
pub struct Timeline {
    image: String,
    events: Vec<Event>,
    /// All events that were taken, including those that changed nothing.
    seen: HashSet<Event>,
    standing: Vec<Deployment>,
    withdrawals: Vec<Withdrawal>,
}

impl Timeline {
    /// Creates the empty timeline of an image.
    pub fn new(image: &str) -> Self {
        Self {
            image: image.to_owned(),
            events: Vec::new(),
            seen: HashSet::new(),
            standing: Vec::new(),
            withdrawals: Vec::new(),
        }
    }

    /// Returns the events, the oldest first.
    pub fn events(&self) -> &[Event] {
        &self.events
    }

    /// Returns the releases that are not withdrawn, the running one last.
    pub fn standing(&self) -> &[Deployment] {
        &self.standing
    }

    /// Returns the withdrawals that are in force.
    pub fn withdrawals(&self) -> &[Withdrawal] {
        &self.withdrawals
    }

    /// Returns the withdrawal that covers a release.
    pub fn withdrawal_of(&self, release: &Release) -> Option<&Withdrawal> {
        self.withdrawals.iter().find(|withdrawal| withdrawal.covers(release))
    }

    /// Takes those events of one version of the log that no earlier version had. Events that the version lacks stay,
    /// since `git revert` removes the line of a release together with the release.
    pub fn read(&mut self, events: &[Event]) {
        // A log that has the known events, and older ones before them, was written with more of the history.
        if events.iter().position(|event| self.seen.contains(event)).is_some_and(|index| index > 0) {
            let seen = std::mem::take(&mut self.seen);
            *self = Self::new(&self.image);
            self.read(events);
            self.seen.extend(seen);
            return;
        }
        let new_events: Vec<_> = events.iter().filter(|event| !self.seen.contains(event)).cloned().collect();
        for event in new_events {
            self.record(event.action, &event.release, event.time.as_deref());
        }
    }

    /// Records an event. If a person returns to a release that stands, the later ones are withdrawn.
    pub fn record(&mut self, action: Action, release: &Release, time: Option<&str>) {
        if matches!(action, Action::Set | Action::Promoted | Action::Restored | Action::Found) {
            self.withdraw_after(release, time);
        }
        let event = Event {
            time: time.map(str::to_owned),
            action,
            image: self.image.clone(),
            release: release.clone(),
        };
        let is_news = match action {
            Action::Withdrawn => self.withdraw(release),
            Action::Allowed => {
                self.withdrawals.retain(|withdrawal| !withdrawal.covers(release));
                true
            }
            Action::Superseded => {
                self.standing.retain(|standing| standing.release != *release);
                true
            }
            _ => self.deploy(&event),
        };
        self.seen.insert(event.clone());
        if is_news {
            self.events.push(event);
        }
    }

    /// Records the release that a file has, unless it is the running one already.
    pub fn observe(&mut self, action: Action, release: &Release, time: Option<&str>) {
        if !self.is_running(release) {
            self.record(action, release, time);
        }
    }

    /// Returns the releases to roll back to, the latest first: all earlier builds, or only those of other versions.
    pub fn earlier(&self, includes_same_version: bool) -> Vec<&Deployment> {
        let Some((running, earlier)) = self.standing.split_last() else { return Vec::new() };
        let is_running_version = |other: &&Deployment| other.release.tag == running.release.tag;
        let mut left_builds = vec![running];
        if !includes_same_version && !running.has_moving_tag {
            left_builds.extend(earlier.iter().filter(is_running_version));
        }
        // Another tag may name the same image.
        let is_left = |other: &Deployment| {
            left_builds.iter().any(|left| {
                *left == other || left.release.digest.is_some() && left.release.digest == other.release.digest
            })
        };
        earlier.iter().rev().filter(|other| !is_left(other)).collect()
    }

    fn is_running(&self, release: &Release) -> bool {
        self.standing
            .last()
            .is_some_and(|running| running.release.tag == release.tag && running.release.is_named(release))
    }

    fn position(&self, release: &Release) -> Option<usize> {
        self.standing.iter().rposition(|standing| standing.release.is_same(release))
    }

    /// Withdraws the releases after this one: a whole version, unless its tag moves or an earlier build of it stays.
    fn withdraw_after(&mut self, release: &Release, time: Option<&str>) {
        let Some(index) = self.position(release) else { return };
        let (kept, later) = self.standing.split_at(index + 1);
        let to_name = |deployment: &Deployment| {
            let has_kept_build = kept.iter().any(|kept| kept.release.tag == deployment.release.tag);
            if deployment.has_moving_tag || has_kept_build {
                deployment.release.clone()
            } else {
                Release { tag: deployment.release.tag.clone(), digest: None }
            }
        };
        let names: Vec<_> = later.iter().map(to_name).collect();
        for name in names {
            self.record(Action::Withdrawn, &name, time);
        }
    }

    /// Returns false if the release was withdrawn already.
    fn withdraw(&mut self, name: &Release) -> bool {
        if self.withdrawals.iter().any(|withdrawal| withdrawal.name == *name) {
            return false;
        }
        let builds = self.standing.extract_if(.., |standing| standing.release.is_named(name));
        let mut digests: Vec<_> = builds.filter_map(|build| build.release.digest).collect();
        if digests.is_empty() {
            digests.extend(name.digest.clone());
        }
        self.withdrawals.push(Withdrawal { name: name.clone(), digests });
        true
    }

    /// Returns false if the event only repeats which release runs.
    fn deploy(&mut self, event: &Event) -> bool {
        let release = &event.release;
        self.withdrawals.retain(|withdrawal| !withdrawal.covers(release));
        if event.action == Action::Found && self.is_running(release) {
            return false;
        }
        let has_moving_tag = event.action == Action::Followed
            || !release.has_version_tag()
            || self.standing.iter().any(|other| other.has_moving_tag && other.release.tag == release.tag);
        let earlier = self.position(release).map(|index| self.standing.remove(index));
        let digest = release.digest.clone().or_else(|| earlier?.release.digest);
        let release = Release { tag: release.tag.clone(), digest };
        self.standing.push(Deployment { release, time: event.time.clone(), has_moving_tag });
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Action::{Allowed, Followed, Found, Released, Set, Withdrawn};

    fn release(text: &str) -> Release {
        let (tag, digest) = text.split_once('@').map_or((text, None), |(tag, digest)| (tag, Some(digest)));
        Release { tag: Some(tag.to_owned()), digest: digest.map(str::to_owned) }
    }

    fn replay(events: &[(Action, &str)]) -> Timeline {
        let mut timeline = Timeline::new("r.lan/a");
        for (second, (action, name)) in events.iter().enumerate() {
            timeline.record(*action, &release(name), Some(&format!("2026-01-01T00:00:{second:02}Z")));
        }
        timeline
    }

    fn is_withdrawn(timeline: &Timeline, name: &str) -> bool {
        timeline.withdrawal_of(&release(name)).is_some()
    }

    #[test]
    fn a_return_withdraws_every_build_and_alias_of_the_later_version() {
        let timeline = replay(&[(Released, "1@a"), (Released, "2@b"), (Released, "2@c"), (Found, "1@a")]);
        assert!(["2@b", "2@c", "2@new", "2", "3@b"].iter().all(|name| is_withdrawn(&timeline, name)));
        assert!(!is_withdrawn(&timeline, "3@d") && !is_withdrawn(&timeline, "1@e"));
    }

    #[test]
    fn a_return_within_a_version_or_a_moving_tag_withdraws_one_build() {
        for events in [
            [(Released, "0@z"), (Released, "2@a"), (Released, "2@b"), (Set, "2@a")],
            [(Released, "1@a"), (Released, "1@z"), (Followed, "2@b"), (Set, "1@a")],
        ] {
            let timeline = replay(&events);
            assert!(is_withdrawn(&timeline, "2@b") && !is_withdrawn(&timeline, "2@c"), "{events:?}");
        }
    }

    #[test]
    fn automation_withdraws_nothing() {
        let timeline = replay(&[
            (Followed, "stable@a"),
            (Followed, "stable@b"),
            (Followed, "stable@a"),
            (Released, "stable@b"),
        ]);
        assert_eq!(timeline.withdrawals(), []);
    }

    #[test]
    fn a_withdrawal_ends_when_a_person_allows_or_deploys_the_release() {
        for action in [Allowed, Set] {
            let timeline = replay(&[(Released, "1@a"), (Released, "2@b"), (Set, "1@a"), (action, "2@b")]);
            assert_eq!(timeline.withdrawals(), []);
        }
    }

    #[test]
    fn earlier_releases_leave_out_withdrawn_ones_and_rebuilds() {
        let timeline = replay(&[
            (Released, "1@a"),
            (Released, "2@b"),
            (Withdrawn, "2"),
            (Released, "2.9@c"),
            (Released, "3@c"),
            (Released, "3@d"),
        ]);
        let names =
            |same| timeline.earlier(same).iter().map(|found| found.release.to_string()).collect::<Vec<_>>();
        assert_eq!(names(false), ["1@a"]);
        assert_eq!(names(true), ["3@c", "2.9@c", "1@a"]);
    }

    #[test]
    fn a_log_that_starts_before_the_known_events_keeps_its_order() {
        let timeline = replay(&[(Found, "1"), (Found, "2"), (Found, "3"), (Released, "4")]);
        let mut copy = Timeline::new("r.lan/a");
        copy.read(&timeline.events()[1..3]);
        copy.read(timeline.events());
        assert_eq!(copy.standing(), timeline.standing());
    }

    #[test]
    fn its_own_events_lead_to_the_same_state_however_often_they_are_read() {
        let timeline = replay(&[
            (Found, "1"),
            (Released, "1@a"),
            (Released, "2@b"),
            (Found, "1@a"),
            (Allowed, "2"),
            (Set, "3@c"),
        ]);
        let mut copy = Timeline::new("r.lan/a");
        copy.read(&timeline.events()[..4]);
        copy.read(&timeline.events()[..2]);
        copy.read(timeline.events());
        assert_eq!((copy.events(), copy.standing()), (timeline.events(), timeline.standing()));
    }
}

//! Joins what an environment has run with what its log withdraws.

use std::collections::{HashMap, HashSet};

use crate::release_log::{Action, Event, Log, Release};

/// A release that the environment has run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deployment {
    /// The release.
    pub release: Release,
    /// The time at which it was put into effect, if it is known.
    pub time: Option<String>,
    /// The commit that put it into effect, if it is known.
    pub commit: Option<String>,
}

/// A version or a build that must not be deployed.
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

    /// Whether a person who gives this tag or digest means it.
    pub fn is_meant_by(&self, name: &Release) -> bool {
        self.covers(name) || self.name.is_named(name)
    }
}

/// A move back to an earlier release.
#[derive(Debug, PartialEq, Eq)]
pub struct Return {
    /// The position of the deployment that moved back.
    pub index: usize,
    /// The names of the later releases, which it withdraws.
    pub left: Vec<Release>,
}

/// The builds of each version. An image that an earlier version has too belongs to that one alone.
#[derive(Clone, Debug, Default)]
struct Builds {
    digests_by_tag: HashMap<Option<String>, Vec<String>>,
    all_digests: HashSet<String>,
}

impl Builds {
    fn add(&mut self, release: &Release) {
        if let Some(digest) = &release.digest
            && self.all_digests.insert(digest.clone())
        {
            self.digests_by_tag.entry(release.tag.clone()).or_default().push(digest.clone());
        }
    }
}

/// The releases that a replay has passed.
#[derive(Default)]
struct PassedReleases<'a> {
    tags: HashSet<Option<&'a str>>,
    builds: HashSet<(Option<&'a str>, Option<&'a str>)>,
}

impl<'a> PassedReleases<'a> {
    fn add(&mut self, release: &'a Release) {
        self.tags.insert(release.tag.as_deref());
        self.builds.insert((release.tag.as_deref(), release.digest.as_deref()));
    }

    /// Whether [`Release::is_same`] holds for one of them.
    fn has_same(&self, release: &'a Release) -> bool {
        let tag = release.tag.as_deref();
        match release.digest.as_deref() {
            Some(digest) => self.builds.contains(&(tag, Some(digest))) || self.builds.contains(&(tag, None)),
            None => self.tags.contains(&tag),
        }
    }
}

/// The releases of one image in one environment.
#[derive(Clone, Debug)]
pub struct Timeline {
    image: String,
    /// The log's events, and after them those of [`Self::record`].
    events: Vec<Event>,
    logged_count: usize,
    ran: Vec<Deployment>,
    moving_tags: HashSet<Option<String>>,
    /// The builds of `ran` and `events`.
    builds: Builds,
    withdrawals: Vec<Withdrawal>,
}

impl Timeline {
    /// Takes the withdrawals from a log. `ran` has the deployments, the oldest first.
    pub fn new(image: &str, log: &Log, ran: Vec<Deployment>) -> Self {
        let events = log.events_of_repository(image);
        let mut builds = Builds::default();
        for deployment in &ran {
            builds.add(&deployment.release);
        }
        for event in &events {
            builds.add(&event.release);
        }

        let followed = events.iter().filter(|event| event.action == Action::Followed);
        let mut timeline = Self {
            image: image.to_owned(),
            moving_tags: followed.map(|event| event.release.tag.clone()).collect(),
            logged_count: events.len(),
            events: events.clone(),
            ran,
            builds,
            withdrawals: Vec::new(),
        };
        for event in &events {
            timeline.apply(event.action, &event.release);
        }

        timeline
    }

    /// Returns the deployments, the running one last.
    pub fn ran(&self) -> &[Deployment] {
        &self.ran
    }

    /// Returns the events that the log lacks.
    pub fn new_events(&self) -> &[Event] {
        &self.events[self.logged_count..]
    }

    /// Whether any event names this release.
    pub fn mentions(&self, release: &Release) -> bool {
        self.events.iter().any(|event| event.release == *release)
    }

    /// Returns the withdrawals that are in force.
    pub fn withdrawals(&self) -> &[Withdrawal] {
        &self.withdrawals
    }

    /// Returns the withdrawal that covers a release.
    pub fn withdrawal_of(&self, release: &Release) -> Option<&Withdrawal> {
        self.withdrawals.iter().find(|withdrawal| withdrawal.covers(release))
    }

    /// Whether the release's tag moves from one version to the next, as `stable` does.
    pub fn has_moving_tag(&self, release: &Release) -> bool {
        !release.has_version_tag() || self.moving_tags.contains(&release.tag)
    }

    /// Adds an event, unless it withdraws what is withdrawn.
    pub fn record(&mut self, action: Action, release: &Release, time: Option<&str>) {
        if self.apply(action, release) {
            self.builds.add(release);
            self.events.push(Event {
                time: time.map(str::to_owned),
                action,
                image: self.image.clone(),
                release: release.clone(),
            });
        }
    }

    /// Records a withdrawal that was made when the log was `earlier`, unless a person has allowed the release since.
    pub fn recover(&mut self, name: &Release, earlier: &Log, time: Option<&str>) {
        if self.has_lost(name, earlier) {
            self.record(Action::Withdrawn, name, time);
        }
    }

    /// Whether [`Self::recover`] may record a withdrawal of the log with this text. It costs far less than parsing that.
    pub fn may_recover_from(&self, earlier_text: &str) -> bool {
        let earlier = Log::parse_withdrawals(earlier_text).unwrap_or_default();
        let mut names = HashSet::new();
        for event in earlier.events_of_repository(&self.image) {
            if event.action == Action::Withdrawn {
                names.insert(event.release);
            } else if event.action == Action::Allowed {
                names.remove(&event.release);
            }
        }

        names.iter().any(|name| self.has_lost(name, &earlier))
    }

    /// Whether a withdrawal that was made when the log was `earlier` is neither in force nor lifted since.
    fn has_lost(&self, name: &Release, earlier: &Log) -> bool {
        if self.withdrawals.iter().any(|other| other.name == *name) {
            return false;
        }

        let withdrawal = self.withdrawal_for(name);
        let earlier = earlier.events_of_repository(&self.image);
        let lifts = |event: &Event| {
            event.action == Action::Allowed && withdrawal.covers(&event.release) && !earlier.contains(event)
        };
        !self.events.iter().any(lifts)
    }

    /// Returns each move back to an earlier release among the deployments.
    pub fn returns(&self) -> Vec<Return> {
        self.replay(None).1
    }

    /// Returns the names of the releases that a move to this one withdraws.
    pub fn left_by(&self, release: &Release) -> Vec<Release> {
        let last = self.replay(Some(release)).1.pop();
        last.filter(|last| last.index == self.ran.len()).map_or_default(|last| last.left)
    }

    /// Returns the releases to roll back to, the latest first: all other builds, or only those of other versions.
    pub fn earlier(&self, includes_same_version: bool) -> Vec<&Release> {
        // A release that was left by a return lies ahead, even once it is allowed.
        let mut releases = self.replay(None).0.into_iter().rev();
        let Some(running) = releases.next() else { return Vec::new() };
        let mut left_builds = vec![running];
        if !includes_same_version && !self.has_moving_tag(running) {
            left_builds.extend(releases.clone().filter(|other| other.tag == running.tag));
        }

        // Another tag may name the same image.
        let is_left = |other: &Release| {
            left_builds
                .iter()
                .any(|left| *left == other || left.digest.is_some() && left.digest == other.digest)
        };
        releases.filter(|other| !is_left(other) && self.withdrawal_of(other).is_none()).collect()
    }

    /// Follows the deployments and a `next` one. Returns the releases that no return has left, and the returns.
    fn replay<'a>(&'a self, next: Option<&'a Release>) -> (Vec<&'a Release>, Vec<Return>) {
        let releases = self.ran.iter().map(|deployment| &deployment.release).chain(next);
        let mut standing: Vec<&Release> = Vec::new();
        let mut passed = PassedReleases::default();
        let mut returns = Vec::new();
        for (index, release) in releases.enumerate() {
            let position = if passed.has_same(release) {
                standing.iter().rposition(|other| other.is_same(release))
            } else {
                None
            };
            passed.add(release);
            let Some(position) = position else {
                standing.push(release);
                continue;
            };

            let later = standing.split_off(position + 1);
            if release.digest.is_some() {
                standing[position] = release;
            }

            // A whole version goes, unless its tag moves or an earlier build of it stays.
            let to_name = |left: &Release| {
                let is_one_build =
                    self.has_moving_tag(left) || standing.iter().any(|kept| kept.tag == left.tag);
                if is_one_build { left.clone() } else { Release { tag: left.tag.clone(), digest: None } }
            };
            returns.push(Return { index, left: later.into_iter().map(to_name).collect() });
        }

        (standing, returns)
    }

    /// Returns false if the event changes nothing. Only `Allowed` ends a withdrawal.
    fn apply(&mut self, action: Action, release: &Release) -> bool {
        match action {
            Action::Withdrawn if self.withdrawals.iter().any(|other| other.name == *release) => return false,
            Action::Withdrawn => self.withdrawals.push(self.withdrawal_for(release)),
            Action::Allowed => self.withdrawals.retain(|withdrawal| !withdrawal.covers(release)),
            _ => {}
        }
        true
    }

    fn withdrawal_for(&self, name: &Release) -> Withdrawal {
        let digests = match &name.digest {
            Some(digest) => vec![digest.clone()],
            None => self.builds.digests_by_tag.get(&name.tag).cloned().unwrap_or_default(),
        };
        Withdrawal { name: name.clone(), digests }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const IMAGE: &str = "r.lan/a";

    fn release(text: &str) -> Release {
        let (tag, digest) = text.split_once('@').map_or((text, None), |(tag, digest)| (tag, Some(digest)));
        Release { tag: Some(tag.to_owned()), digest: digest.map(|digest| format!("sha256:{digest}")) }
    }

    fn log(lines: &[&str]) -> Log {
        let lines =
            lines.iter().enumerate().map(|(second, line)| format!("2026-01-01T00:00:{second:02}Z {line}\n"));
        Log::parse(&lines.collect::<String>()).unwrap()
    }

    fn timeline(ran: &str, lines: &[&str]) -> Timeline {
        let ran = ran.split(' ').map(|name| Deployment { release: release(name), time: None, commit: None });
        Timeline::new(IMAGE, &log(lines), ran.collect())
    }

    fn is_withdrawn(timeline: &Timeline, name: &str) -> bool {
        timeline.withdrawal_of(&release(name)).is_some()
    }

    #[test]
    fn a_withdrawn_version_covers_every_build_and_alias() {
        let timeline = timeline("1@a 2@b 2@c 1@a", &["withdrawn r.lan/a:2"]);
        assert!(["2@b", "2@c", "2@f", "2", "3@b"].iter().all(|name| is_withdrawn(&timeline, name)));
        assert!(!is_withdrawn(&timeline, "3@d") && !is_withdrawn(&timeline, "1@e"));
    }

    #[test]
    fn a_return_leaves_a_version_or_one_build() {
        assert_eq!(timeline("1@a 2@b 3@c", &[]).left_by(&release("1@a")), [release("2"), release("3")]);
        assert_eq!(timeline("1@a 2@b 2@c", &[]).left_by(&release("2@b")), [release("2@c")]);
        assert_eq!(timeline("stable@a stable@b", &[]).left_by(&release("stable@a")), [release("stable@b")]);
        assert_eq!(timeline("1@a 2@b", &[]).left_by(&release("3@c")), []);
        assert_eq!(timeline("1@a 2@b 1@a", &[]).returns(), [Return { index: 2, left: vec![release("2")] }]);
    }

    #[test]
    fn only_allow_ends_a_withdrawal() {
        for (action, is_in_force) in [("set", true), ("found", true), ("released", true), ("allowed", false)]
        {
            let timeline = timeline("1@a 2@b", &["withdrawn r.lan/a:2", &format!("{action} r.lan/a:2")]);
            assert_eq!(is_withdrawn(&timeline, "2@b"), is_in_force, "{action}");
        }
    }

    #[test]
    fn a_withdrawal_outlasts_a_new_registry() {
        let timeline = timeline("1@a", &["withdrawn old.lan:5000/a:2", "withdrawn r.lan/b:3"]);
        assert!(is_withdrawn(&timeline, "2@b") && !is_withdrawn(&timeline, "3@c"));
    }

    #[test]
    fn a_lost_withdrawal_is_recovered_unless_it_was_allowed_later() {
        let allowed = ["allowed r.lan/a:2"];
        for (earlier, is_recovered) in [(&allowed[..], true), (&[], false)] {
            let mut timeline = timeline("1@a 2@b 1@a", &allowed);
            timeline.recover(&release("2"), &log(earlier), None);
            assert_eq!(is_withdrawn(&timeline, "2@b"), is_recovered);
        }
    }

    #[test]
    fn only_a_log_with_a_lost_withdrawal_has_something_to_recover() {
        let timeline = timeline("1@a 2@b 3@c 4@d", &["withdrawn r.lan/a:2", "allowed r.lan/a:3"]);
        let may_recover_from = |lines: &[&str]| timeline.may_recover_from(&log(lines).to_string());

        assert!(!may_recover_from(&["released r.lan/a:4", "withdrawn r.lan/a:2", "withdrawn r.lan/a:3"]));
        assert!(!may_recover_from(&["withdrawn r.lan/a:4", "allowed r.lan/a:4"]));
        assert!(may_recover_from(&["allowed r.lan/a:4", "withdrawn r.lan/a:4"]));
    }

    #[test]
    fn a_rollback_never_goes_forward_to_an_allowed_release() {
        let timeline = timeline("1@a 2@b 3@c 2@b", &["withdrawn r.lan/a:3", "allowed r.lan/a:3"]);
        assert_eq!(timeline.earlier(false), [&release("1@a")]);
    }

    #[test]
    fn earlier_releases_have_run_and_are_not_withdrawn() {
        let timeline =
            timeline("1@a 2@b 2.9@c 3@c 3@d", &["withdrawn r.lan/a:2", "released r.lan/a:2.5@sha256:e"]);
        assert_eq!(timeline.earlier(false), [&release("1@a")]);
        assert_eq!(timeline.earlier(true), [&release("3@c"), &release("2.9@c"), &release("1@a")]);
    }
}

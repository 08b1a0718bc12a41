//! Taking up the partitions that the group assigns, from where they were left.

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use cli::{Context, Error};
use event_windows::Engine;
use kafka::{CommittedOffset, Consumer, TopicPartition};
use serde::Deserialize;

use super::source::{Progress, Source, now_ms};
use super::{Flow, Lane, take};
use crate::ends::{self, End, Mark};
use crate::stage::Stage;

/// The newest form of what stands beside offsets.
const VERSION: u64 = 1;

impl Flow<'_> {
    /// The group gives us partitions: takes them up where they were.
    pub(super) fn assigned(&mut self, reader: &Consumer, places: &[TopicPartition]) -> cli::Result<()> {
        let doing = "resuming partitions";
        let committed = reader.committed(places).context(doing)?;
        let begins = self.cluster.start_offsets(places).context(doing)?;
        if places.iter().any(|place| place.topic != self.parts && !committed.contains_key(place)) {
            self.never_began(reader)?;
        }
        // Only a run that comes to its end has no time to find out who is silent.
        let ends = if self.topics.until_end && self.topics.idle.is_some() {
            self.connection.cluster_uncommitted().and_then(|asks| asks.end_offsets(places)).context(doing)?
        } else {
            BTreeMap::new()
        };
        let mut from = BTreeMap::new();
        self.last = None;
        for place in places {
            let begin = begins.get(place).copied().unwrap_or_default();
            let known = committed.get(place);
            let next = known.map_or(begin, |known| known.offset);
            if next < begin {
                let why = format!("messages {next} to {} were deleted before they were read", begin - 1);
                return Err(Error::invalid(format!("reading {place}"), why).hint(
                    "make the topic's retention.ms longer than the longest pause; another --group starts over",
                ));
            }
            from.insert(place.clone(), next);
            if place.topic == self.parts {
                let mark = self.mark(place, known)?.unwrap_or(Mark {
                    plan: self.plan.clone(),
                    upto: begin,
                    snapshot: false,
                });
                let (plan, sources) = (&self.job.plan, self.all.len());
                let end = End::recover(plan, sources, mark, next, self.connection, place)?;
                self.ends.insert(place.partition, end);
            } else {
                let mut progress: Progress = self.mark(place, known)?.unwrap_or_default();
                // What was deleted since is remembered by nobody.
                progress.back = progress.back.max(begin);
                // What is there, or about to be committed, is no silence.
                if ends.get(place) != Some(&next) {
                    progress.heard_ms = 0;
                }
                self.open(place, next, known.is_some(), &progress)?;
            }
        }
        // Alone we have everything; if not, the group has not heard of a topic yet.
        let some = places.len() < self.all.len() + usize::try_from(self.parts_count).unwrap_or_default();
        self.lacks = some && self.topics.until_end && {
            let group = self.cluster.group(&self.topics.group).context(doing)?;
            group.members <= 1
        };
        reader.assign(&from).context(doing)?;
        self.since = Instant::now();
        Ok(())
    }

    /// A group without offsets is a new one, or one that was away for so long that Kafka has forgotten
    /// them. What it left in its own topic says so: to begin again would write all windows twice.
    fn never_began(&self, reader: &Consumer) -> cli::Result<()> {
        let doing = format!("resuming group {}", self.topics.group);
        if !reader.committed(&self.all).context(&doing)?.is_empty() {
            return Ok(());
        }
        let parts: Vec<_> =
            (0..self.parts_count).map(|number| TopicPartition::new(&self.parts, number)).collect();
        let (begins, ends) = (
            self.cluster.start_offsets(&parts).context(&doing)?,
            self.cluster.end_offsets(&parts).context(&doing)?,
        );
        let mut has_worked = begins.values().any(|begin| *begin > 0);
        for place in &parts {
            let end = ends.get(place).copied().unwrap_or_default();
            if end > 0 && !has_worked {
                // What was never committed is not seen.
                ends::again(self.connection, place, 0, end, &mut |_, _| {
                    has_worked = true;
                    Ok(true)
                })?;
            }
        }
        if !has_worked {
            return Ok(());
        }
        let why = "the group is not new, but its offsets are gone: it paused too long (offsets.retention.minutes), or the topics were deleted and created again";
        Err(Error::invalid(doing, why)
            .hint("another --group starts over, and writes again all windows that are still in the topics"))
    }

    /// What was left beside an offset.
    fn mark<T: for<'b> Deserialize<'b> + Planned>(
        &self,
        place: &TopicPartition,
        known: Option<&CommittedOffset>,
    ) -> cli::Result<Option<T>> {
        let Some(known) = known else { return Ok(None) };
        let doing = format!("resuming {place}");
        let another = || {
            let why = "the group has used other windows before, or topics with fewer partitions";
            Error::invalid(&doing, why).hint("another --group starts over")
        };
        if let Some(version) = files::unsupported_version(known.metadata.as_bytes(), VERSION) {
            let why = format!(
                "the group uses a newer release (version {version}; this one supports up to {VERSION})"
            );
            return Err(Error::invalid(&doing, why).hint("use the newer release"));
        }
        let mark: T = serde_json::from_str(&known.metadata).map_err(|_| another())?;
        if mark.plan() == self.plan { Ok(Some(mark)) } else { Err(another()) }
    }

    /// A source, in a lane of its own or with those of the same number.
    fn open(
        &mut self,
        place: &TopicPartition,
        next: i64,
        known: bool,
        progress: &Progress,
    ) -> cli::Result<()> {
        let Some(number) = self.all.iter().position(|one| one == place) else {
            return Err(Error::invalid(format!("reading {place}"), "the topic has more partitions now")
                .hint("another --group starts over with all of them; joined topics need the same number"));
        };
        if progress.over && self.pinned.get(place).is_some_and(|end| next < *end) {
            let why = "new rows came after its windows were closed";
            return Err(Error::invalid(format!("reading {place}"), why)
                .hint("another --group starts over; without --at-eof flush, windows stay open"));
        }
        let meets = self.job.reading.joined.is_some();
        let known_lane =
            self.lanes.iter().position(|lane| meets && lane.sources[0].place.partition == place.partition);
        let lane = if let Some(lane) = known_lane {
            lane
        } else {
            let engine = Engine::pre_aggregator(self.job.plan.clone()).invalid("reading arguments")?;
            self.lanes.push(Lane { stage: Stage::new(self.job, engine), sources: Vec::new() });
            self.lanes.len() - 1
        };
        let Lane { stage, sources } = &mut self.lanes[lane];
        let at = stage.partition(&place.topic, place.partition);
        let saw = |stage: &mut Stage, latest: Option<i64>| {
            if let Some(latest_us) = latest {
                stage.engine.observe_time(at, latest_us, &mut |_| {});
            }
        };
        let mut source = Source {
            place: place.clone(),
            number,
            at,
            next,
            committed: if known { next } else { -1 },
            at_end: false,
            heard_ms: if progress.heard_ms > 0 { progress.heard_ms } else { now_ms() },
            speaks: false,
            told: Vec::new(),
            over: progress.over,
            history: VecDeque::new(),
        };
        if stage.remembers() {
            saw(stage, progress.back_latest_us);
            source.history.push_back((progress.back, progress.back_latest_us, i64::MAX));
            let is_joined = self.job.reading.joined.as_ref() == Some(&place.topic);
            let (job, room, batch) = (self.job, &mut self.room, &mut self.batch);
            ends::again(self.connection, place, progress.back, next, &mut |_, value| {
                // What is remembered counts, what came of it was written long ago.
                let _ = take(job, stage, at, is_joined, value, room, batch, &mut |_| {});
                Ok(false)
            })?;
            stage.engine.drain_partials(&mut |_, _| {});
        }
        saw(stage, progress.latest_us);
        sources.push(source);
        Ok(())
    }
}

/// What is left beside an offset knows what it is of.
trait Planned {
    fn plan(&self) -> &str;
}

impl Planned for Progress {
    fn plan(&self) -> &str {
        &self.plan
    }
}

impl Planned for Mark {
    fn plan(&self) -> &str {
        &self.plan
    }
}

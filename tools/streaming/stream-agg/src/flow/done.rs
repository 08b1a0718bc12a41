//! Whether everything is done, and which partitions hold it up.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use cli::{Context, Error};
use kafka::{Consumer, OffsetRange, TopicPartition};

use super::source::Source;
use super::{Flow, Lane};

impl Flow<'_> {
    /// Whether there is an end, and everything up to it was read here.
    pub(super) fn has_ended(&self) -> bool {
        self.topics.until_end && self.all_read() && self.are_parts_read() && !self.is_waiting() && !self.lacks
    }

    /// Whether our partitions of parts were read to their ends, with all that we wrote there. Word of
    /// an end may be older than our last commit.
    fn are_parts_read(&self) -> bool {
        let is_unread = |(place, run): (TopicPartition, OffsetRange)| {
            place.topic == self.parts
                && self.ends.get(&place.partition).is_some_and(|end| end.next <= run.last)
        };
        self.at_end.len() == self.ends.len() && !self.sender.producer.delivered().ranges().any(is_unread)
    }

    /// Partitions from which nothing comes while others are far ahead: no window closes before it does.
    pub(super) fn held_up(&self) -> Vec<String> {
        let sources =
            || self.lanes.iter().flat_map(|lane| lane.sources.iter().map(move |source| (lane, source)));
        let latest_us = |(lane, source): &(&Lane, &Source)| lane.stage.engine.latest_us(source.at);
        let Some(newest_us) = sources().filter_map(|source| latest_us(&source)).max() else {
            return Vec::new();
        };
        let plan = &self.job.plan;
        let far_us =
            newest_us.saturating_sub(plan.windows.max_length_us().saturating_add(plan.watermark_delay_us));
        let holds = |found: &(&Lane, &Source)| {
            let (_, source) = found;
            self.topics.idle.is_none()
                && !source.over
                && source.at_end
                && latest_us(found).is_none_or(|latest_us| latest_us < far_us)
        };
        sources().filter(holds).map(|(_, source)| source.place.to_string()).collect()
    }

    /// Names them, once.
    pub(super) fn tell_of(&mut self, held_up: &[String]) {
        if !held_up.is_empty() && self.began.take().is_some() {
            cli::warn_with_hint(
                format!("windows are waiting for silent partitions: {}", held_up.join(", ")),
                "set time.idle in the document, or --idle 1m, to continue without silent partitions",
            );
        }
    }

    /// Whether our sources were read up to where they ended when we began.
    pub(super) fn all_read(&self) -> bool {
        let mut sources = self.lanes.iter().flat_map(|lane| &lane.sources);
        sources.all(|source| source.is_read(self.pinned.get(&source.place), self.topics.idle))
    }

    /// Whether nothing was given to us yet.
    fn is_waiting(&self) -> bool {
        self.lanes.is_empty() && self.ends.is_empty()
    }

    /// Whether, after a commit, nothing is left to do.
    pub(super) fn is_done(&self) -> bool {
        let closed = || self.ends.values().all(|end| end.is_over(&self.job.plan));
        self.are_parts_read() && (!self.topics.flush || closed())
    }

    /// Whether the other members have read what they have, and we what they made of it. What a
    /// dead one had will be given to us.
    pub(super) fn are_others_done(&mut self, reader: &Consumer) -> cli::Result<bool> {
        let doing = "reading the group's offsets";
        let sources = self.all.iter().filter(|place| self.lane_of(&place.topic, place.partition).is_none());
        let mut others: Vec<_> = sources.cloned().collect();
        let parts: Vec<_> =
            (0..self.parts_count).map(|number| TopicPartition::new(&self.parts, number)).collect();
        others.extend(parts.iter().filter(|place| !self.ends.contains_key(&place.partition)).cloned());
        if others.is_empty() {
            return Ok(true);
        }
        if self.asked.elapsed() < Duration::from_millis(200) {
            return Ok(false);
        }
        self.asked = Instant::now();
        let mut come = self.cluster.start_offsets(&others).context(doing)?;
        let committed = reader.committed(&others).context(doing)?;
        come.extend(committed.into_iter().map(|(place, committed)| (place, committed.offset)));
        come.extend(
            self.ends.iter().map(|(number, end)| (TopicPartition::new(&self.parts, *number), end.next)),
        );
        // What is about to be committed counts as well.
        let asks = self.connection.cluster_uncommitted().context(doing)?;
        let mut ends = asks.end_offsets(&parts).context(doing)?;
        ends.extend(self.pinned.iter().map(|(place, end)| (place.clone(), *end)));
        Ok(come.iter().all(|(place, come)| ends.get(place).is_none_or(|end| come >= end)))
    }

    /// Waits until readers of what is committed see what we committed: the brokers say yes before
    /// every partition knows of it.
    pub(super) fn settle(&self) -> cli::Result<()> {
        let written: BTreeMap<_, _> =
            self.sender.producer.delivered().ranges().map(|(place, run)| (place, run.last)).collect();
        let places: Vec<_> = written.keys().cloned().collect();
        let until = Instant::now() + self.connection.request_timeout();
        loop {
            let ends = self.cluster.end_offsets(&places).context("asking for what is committed")?;
            if written.iter().all(|(place, last)| ends.get(place).is_some_and(|end| end > last)) {
                return Ok(());
            }
            if Instant::now() > until {
                return Err(Error::unavailable("committing", "some of it is not visible yet"));
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

//! The loop of a sink: reads the topics of all tables, and reports to the state topic.

mod copies;
mod cut;
mod table;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use fault::{Context, Error};
use kafka::{Cluster, CommittedOffset, Consumer, Event, Isolation, TopicPartition};
use pipeline::Sink;
use process::StopSignal;

pub use self::copies::{Change, Copies, CopyState, Rejected};
use self::cut::Cut;
pub(crate) use self::cut::FRESHNESS_INTERVAL;
use self::table::{KeepRejects, Table};
use crate::{
    CopyStatus, Entry, HEARTBEAT_INTERVAL, Heartbeat, Marks, Observer, Position, Problem, SinkState,
    StateReader, Stream, Writer, now_ms,
};

/// The size of the waiting messages at which the table with the most is written.
const MAX_PENDING_BYTES: usize = 32 << 20;
/// The time for which messages are read, before the timers are looked at.
const READ_TIME: Duration = Duration::from_millis(100);
/// The time without a message, although some are expected, after which the consumer is replaced.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of commit intervals after which the copies are checked for having been dropped or emptied.
const COMMITS_PER_CHECK: u32 = 15;
const MIN_CHECK_INTERVAL: Duration = Duration::from_secs(30);
const CONTEXT: &str = "reading the tables' topics";

/// The settings of [`follow`].
pub struct FollowOptions<'a> {
    /// The sink.
    pub sink: &'a Sink,
    /// Whether the run ends once it has what the source had published at its start.
    pub is_bounded: bool,
    /// The signal that ends the run.
    pub stop: &'a StopSignal,
    /// The receiver of messages, and of the counts with each heartbeat.
    pub observer: &'a dyn Observer,
}

/// Keeps the copies of a capture's tables up to date. A table that fails is reported in the state, and retried.
///
/// # Errors
/// Fails if Kafka or the whole store is unavailable, or if a bounded run is interrupted.
pub fn follow<C: Copies>(
    stream: &Stream,
    options: &FollowOptions,
    open: impl FnOnce() -> fault::Result<C>,
) -> fault::Result<()> {
    let reader = stream.follow_state()?;
    let result = open().and_then(|mut copies| {
        Follower {
            stream,
            options,
            reader,
            writer: Writer::plain(stream)?,
            uncommitted: stream.connection.cluster_uncommitted().context(CONTEXT)?,
            copies: &mut copies,
            topics: BTreeMap::new(),
            cut: None,
            is_in_group: false,
            marked_at: None,
            needs_consumer: true,
            received_at: Instant::now(),
            reported_at: Instant::now(),
            message_count: 0,
        }
        .run()
    });
    match result {
        _ if options.stop.is_requested() && !options.is_bounded && !options.stop.is_timed_out() => Ok(()),
        result => result.inspect_err(|error| stream.report_failure(options.sink.name(), error)),
    }
}

#[derive(Default)]
struct Topic {
    /// `None` while the table is stopped.
    table: Option<Table>,
    status: CopyStatus,
    /// The source's last complete snapshot.
    latest_snapshot: u64,
    next_offset: i64,
    is_assigned: bool,
    is_at_eof: bool,
    /// A position that the source has published, and the end offset of the topic after that. If the table has not
    /// reached the position when that offset is read, messages are missing.
    goal: Option<(Position, i64)>,
}

impl Topic {
    fn pending_bytes(&self) -> usize {
        self.table.as_ref().map_or(0, |table| table.pending_bytes)
    }

    /// Finds out whether messages are missing, once the goal's offset is reached.
    fn check_goal(&mut self) {
        let Some((table, (position, offset))) = self.table.as_ref().zip(self.goal) else { return };
        let has_all = table.position() >= position;
        if self.next_offset >= offset || has_all && self.is_at_eof {
            self.goal = None;
            self.status.gap = if has_all { self.status.gap } else { Some(position.snapshot) };
        }
    }

    fn current_status(&mut self) -> CopyStatus {
        if let Some(table) = &self.table {
            let status = &mut self.status;
            (status.snapshot, status.rejected) =
                table.stored.as_ref().map_or_default(|stored| (stored.position.snapshot, stored.rejected));
            status.offset = table.stored.as_ref().map(|stored| stored.offset);
            status.gap = status.gap.filter(|snapshot| *snapshot >= status.snapshot);
            if self.is_at_eof && table.pending_bytes == 0 && !table.is_in_snapshot {
                status.problem = None;
            }
        }

        self.status.clone()
    }
}

struct Follower<'a> {
    stream: &'a Stream<'a>,
    options: &'a FollowOptions<'a>,
    reader: StateReader,
    writer: Writer<'a>,
    /// Tells the ends of topics including open transactions: the state may be visible before its records are.
    uncommitted: Cluster,
    copies: &'a mut dyn Copies,
    topics: BTreeMap<String, Topic>,
    /// The cut whose changes have not all arrived yet.
    cut: Option<Cut>,
    /// Whether the copies have changes that readers do not see yet.
    is_in_group: bool,
    /// The time at which the copies' freshness was last noted.
    marked_at: Option<Instant>,
    needs_consumer: bool,
    received_at: Instant,
    reported_at: Instant,
    message_count: u64,
}

fn is_due(last: &mut Instant, interval: Duration) -> bool {
    let is_due = last.elapsed() >= interval;
    if is_due {
        *last = Instant::now();
    }
    is_due
}

impl Follower<'_> {
    fn run(&mut self) -> fault::Result<()> {
        let FollowOptions { is_bounded, stop, sink, .. } = *self.options;
        let commit_interval = Duration::from(sink.commit_interval());
        let [mut committed_at, mut checked_at, mut heartbeat_at] = [Instant::now(); 3];
        self.add_tables()?;

        let mut consumer = self.open_consumer()?;
        self.set_goals()?;
        self.publish_offsets(&consumer);
        while !stop.is_requested() && (!is_bounded || self.has_goals()) {
            self.read(&consumer)?;
            if is_due(&mut committed_at, commit_interval) || self.cut.is_some() {
                self.commit_changes(false)?;
            }
            if self.has_goals() && is_due(&mut self.received_at, STALL_TIMEOUT) {
                if is_bounded {
                    return Err(consumer.explain(kafka::Error::Timeout)).context(CONTEXT);
                }
                self.needs_consumer = true;
            }

            let is_heartbeat_due = is_due(&mut heartbeat_at, HEARTBEAT_INTERVAL);
            if !is_bounded {
                self.reader.refresh()?;
                self.add_tables()?;
            }
            if is_heartbeat_due && !is_bounded {
                self.reopen_tables(is_due(
                    &mut checked_at,
                    MIN_CHECK_INTERVAL.max(commit_interval * COMMITS_PER_CHECK),
                ))?;
            }

            if self.needs_consumer {
                consumer = self.open_consumer()?;
            }
            if is_heartbeat_due {
                self.publish_offsets(&consumer);
                self.report(false)?;
            }
            if is_heartbeat_due && !is_bounded {
                self.set_goals()?;
            }
        }

        if stop.is_requested() {
            return Err(Error::unavailable(CONTEXT, stop.reason()));
        }

        self.commit_changes(true)?;
        self.publish_offsets(&consumer);
        self.report(true)
    }

    fn has_goals(&self) -> bool {
        self.topics.values().any(|topic| topic.goal.is_some())
    }

    /// Opens the tables that the source has begun to publish, and closes those that it has forgotten.
    fn add_tables(&mut self) -> fault::Result<()> {
        let state = &self.reader.state;
        for (name, _) in self.topics.extract_if(.., |name, _| !state.source.positions.contains_key(name)) {
            self.copies.abort(&name);
            self.needs_consumer = true;
        }

        let mut new_topics = Vec::new();
        for table in state.tables.values().filter(|table| state.source.positions.contains_key(&table.topic)) {
            if let Some(topic) = self.topics.get_mut(&table.topic) {
                topic.latest_snapshot = table.snapshot;
            } else {
                // A problem lasts until a write has succeeded, also over a restart.
                let reported =
                    state.sinks.get(self.options.sink.name()).and_then(|sink| sink.copies.get(&table.topic));
                let status = CopyStatus { gap: None, ..reported.cloned().unwrap_or_default() };
                self.topics.insert(
                    table.topic.clone(),
                    Topic { latest_snapshot: table.snapshot, status, ..Topic::default() },
                );
                new_topics.push(table.topic.clone());
            }
        }

        for name in &new_topics {
            self.open_table(name)?;
        }
        Ok(())
    }

    /// Retries the stopped tables, and with `checks_all` looks for copies that others have changed.
    fn reopen_tables(&mut self, checks_all: bool) -> fault::Result<()> {
        let due = self.topics.iter().filter(|(_, topic)| {
            topic.table.as_ref().is_none_or(|table| checks_all && !table.is_in_snapshot)
        });
        for name in &due.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.open_table(name)?;
        }
        Ok(())
    }

    fn open_table(&mut self, name: &str) -> fault::Result<()> {
        // An error in reading the copy's state would abort the open group of commits, so the table is opened later.
        if self.is_in_group {
            return Ok(());
        }

        match (self.copies.state(name), self.topics.get_mut(name)) {
            (Err(error), _) => return self.stop_table(name, error),
            (Ok(stored), Some(topic)) if topic.table.as_ref().is_none_or(|table| table.stored != stored) => {
                topic.next_offset = stored.as_ref().map_or(0, |stored| stored.offset);
                topic.table = Some(Table::new(name, stored));
                topic.goal = None;
                self.needs_consumer = true;
            }
            _ => {}
        }

        Ok(())
    }

    fn stop_table(&mut self, name: &str, error: Error) -> fault::Result<()> {
        self.copies.abort(name);
        if self.options.stop.is_requested() || self.copies.check_connection().is_err() {
            return Err(error);
        }

        let Some(topic) = self.topics.get_mut(name) else { return Ok(()) };
        let problem = Some(Problem::from_error(&error, topic.status.problem.as_ref()));
        if problem != topic.status.problem || self.options.is_bounded {
            self.options.observer.warn(format!("{name} is stopped: {error}"));
        }

        self.needs_consumer |= topic.table.take().is_some();
        topic.status.problem = problem;
        topic.goal = None;
        Ok(())
    }

    /// Returns the first partition of each of the selected topics that exists.
    fn partitions(&self, is_selected: impl Fn(&str, &Topic) -> bool) -> fault::Result<Vec<TopicPartition>> {
        let mut names: BTreeSet<_> = self
            .topics
            .iter()
            .filter(|(name, topic)| is_selected(name, topic))
            .map(|(name, _)| name)
            .collect();
        let existing =
            if names.is_empty() { Vec::new() } else { self.stream.cluster.topics().context(CONTEXT)? };
        Ok(existing
            .iter()
            .filter(|topic| names.remove(&topic.name))
            .map(|topic| TopicPartition::new(&topic.name, 0))
            .collect())
    }

    /// A topic that no longer has the next offset is read from its start. The positions tell whether that leaves a gap.
    fn open_consumer(&mut self) -> fault::Result<Consumer> {
        let partitions = self.partitions(|_, topic| topic.table.is_some())?;
        let mut offsets = self.uncommitted.start_offsets(&partitions).context(CONTEXT)?;
        let ends = self.uncommitted.end_offsets(&partitions).context(CONTEXT)?;
        for (name, topic) in &mut self.topics {
            let partition = TopicPartition::new(name, 0);
            topic.is_assigned = offsets.contains_key(&partition);
            topic.is_at_eof = false;
            let Some((start, end)) = offsets.get_mut(&partition).zip(ends.get(&partition)) else {
                topic.goal = None;
                continue;
            };
            if (*start..=*end).contains(&topic.next_offset) {
                *start = topic.next_offset;
            }
            topic.next_offset = *start;
            topic.goal = topic.goal.map(|(position, offset)| (position, offset.min(*end)));
        }

        self.needs_consumer = false;
        self.received_at = Instant::now();
        let group = self.stream.pipeline.sink_group(self.options.sink);
        Consumer::assigned(&self.stream.connection, Some(&group), Isolation::Committed, &offsets)
            .context(CONTEXT)
    }

    fn set_goals(&mut self) -> fault::Result<()> {
        let positions = &self.reader.state.source.positions;
        let is_bounded = self.options.is_bounded;
        let needs_goal = |name: &str, topic: &Topic| {
            topic.goal.is_none()
                && topic.table.as_ref().is_some_and(|table| is_bounded || table.position() < positions[name])
        };
        let ends = self.uncommitted.end_offsets(&self.partitions(needs_goal)?).context(CONTEXT)?;
        if !self.has_goals() {
            self.received_at = Instant::now();
        }

        for (name, topic) in self.topics.iter_mut().filter(|(name, topic)| needs_goal(name, topic)) {
            let end = ends.get(&TopicPartition::new(name, 0)).copied();
            if end.is_some_and(|end| !topic.is_assigned || end < topic.next_offset) {
                // The topic was created again.
                topic.next_offset = 0;
                self.needs_consumer = true;
            }
            topic.goal = Some((positions[name], end.unwrap_or_default()));
            topic.check_goal();
        }

        Ok(())
    }

    fn read(&mut self, consumer: &Consumer) -> fault::Result<()> {
        let mut bytes: usize = self.topics.values().map(Topic::pending_bytes).sum();
        let started_at = Instant::now();
        while let Some(time_left) = READ_TIME
            .checked_sub(started_at.elapsed())
            .filter(|_| bytes < MAX_PENDING_BYTES && !self.needs_consumer)
        {
            match consumer.poll(time_left) {
                Ok(Event::Message(message)) => {
                    let name = message.topic();
                    let offset = message.offset();
                    let value = message.value().unwrap_or_default();
                    let Some(topic) = self.topics.get_mut(name) else { continue };
                    topic.next_offset = offset + 1;
                    topic.is_at_eof = false;

                    let latest = topic.latest_snapshot;
                    let marks = Marks::read(&self.stream.name, message.headers());
                    self.with_table(name, |table, copies, keep| {
                        table.push((offset, value, marks), latest, copies, keep)
                    })?;
                    bytes += value.len();
                    self.message_count += 1;
                }
                Ok(Event::PartitionEof(partition, offset)) => {
                    self.topics
                        .entry(partition.topic)
                        .and_modify(|topic| (topic.next_offset, topic.is_at_eof) = (offset, true));
                }
                Err(kafka::Error::OffsetOutOfRange(_) | kafka::Error::NoSuchTopic(_)) => {
                    self.needs_consumer = true;
                }
                other => _ = other.context(CONTEXT)?,
            }
        }

        self.topics.values_mut().for_each(Topic::check_goal);
        while self.topics.values().map(Topic::pending_bytes).sum::<usize>() >= MAX_PENDING_BYTES {
            let largest = self
                .topics
                .iter()
                .max_by_key(|(_, topic)| topic.pending_bytes())
                .map_or_default(|(name, _)| name.clone());
            if self.copies.has_groups() && self.tables_with_changes().contains(&largest) {
                self.write_early(&largest)?;
            } else {
                self.with_table(&largest, Table::flush)?;
            }
        }

        Ok(())
    }

    /// Works on a table, and stops it if that fails.
    fn with_table(
        &mut self,
        name: &str,
        work: impl FnOnce(&mut Table, &mut dyn Copies, KeepRejects) -> fault::Result<()>,
    ) -> fault::Result<()> {
        let Some(Topic { table: Some(table), status, goal, .. }) = self.topics.get_mut(name) else {
            return Ok(());
        };

        let mut keep = |topic: &str, rejects| {
            self.writer.reject(self.options.sink.name(), topic, rejects, self.options.observer)?;
            self.writer.commit()
        };
        let stored_position = |table: &Table| table.stored.as_ref().map(|stored| stored.position);
        let before = stored_position(table);
        let result = work(table, self.copies, &mut keep);
        if stored_position(table) != before {
            status.problem = None;
        }

        if goal.is_some() || self.options.is_bounded {
            self.received_at = Instant::now();
        }
        result.or_else(|error| self.stop_table(name, error))
    }

    fn tables_with_changes(&self) -> Vec<String> {
        let is_waiting = |table: &Table| table.pending_bytes > 0 && !table.is_in_snapshot;
        let waiting = self.topics.iter().filter(|(_, topic)| topic.table.as_ref().is_some_and(is_waiting));
        waiting.map(|(name, _)| name.clone()).collect()
    }

    fn commit_changes(&mut self, is_last: bool) -> fault::Result<()> {
        if self.copies.has_groups() {
            return self.commit_cut(is_last);
        }
        for name in self.tables_with_changes() {
            self.with_table(&name, Table::flush)?;
            self.keep_alive()?;
        }
        Ok(())
    }

    fn keep_alive(&mut self) -> fault::Result<()> {
        if self.reported_at.elapsed() >= 2 * HEARTBEAT_INTERVAL {
            self.report(false)?;
        }
        Ok(())
    }

    /// Shows the lag in the sink's group. No run resumes from these offsets, so a failure is not fatal.
    fn publish_offsets(&self, consumer: &Consumer) {
        if self.is_in_group {
            return;
        }

        let offset = |(name, topic): (&String, &Topic)| {
            if !topic.is_assigned {
                return None;
            }
            let offset = topic.table.as_ref()?.first_waiting_offset().unwrap_or(topic.next_offset);
            Some((TopicPartition::new(name, 0), CommittedOffset { offset, metadata: String::new() }))
        };
        if let Err(error) = consumer.commit(&self.topics.iter().filter_map(offset).collect()) {
            self.options.observer.warn(format!("publishing the lag: {error}"));
        }
    }

    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    fn report(&mut self, is_finished: bool) -> fault::Result<()> {
        for topic in self.topics.values_mut() {
            topic.is_at_eof |= is_finished;
        }

        let mut copies = BTreeMap::new();
        for (name, topic) in &mut self.topics {
            // The comparison must not expect rows that it cannot see yet.
            let status = if self.is_in_group { topic.status.clone() } else { topic.current_status() };
            copies.insert(name.clone(), status);
        }
        for (name, _) in copies.iter().filter(|(_, copy)| copy.gap.is_some()) {
            self.options.observer.warn(format!(
                "{name}: messages were deleted before they were read; the source will copy the table again"
            ));
        }

        let rejected: u64 = copies.values().map(|copy| copy.rejected).sum();
        let heartbeat = Heartbeat { at_ms: now_ms(), is_finished };
        self.writer
            .put(&Entry::Sink(self.options.sink.name().to_owned(), SinkState { heartbeat, copies }))?;
        self.writer.commit()?;
        self.reported_at = Instant::now();

        let counts = [
            ("capture_sink_in_total", "Messages read.", self.message_count as f64),
            ("capture_sink_rejected_total", "Rows rejected since the last snapshots.", rejected as f64),
        ];
        self.options.observer.publish(&counts, is_finished)
    }
}

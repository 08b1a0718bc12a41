//! Topics in, a topic out: exactly once, shared by all processes of a group.

mod assigned;
mod done;
mod source;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::{Answer, Context, Error};
use event_windows::Row;
use kafka::{Cluster, CommittedOffset, Connection, Consumer, Event, Isolation, Message, TopicPartition};
use process::StopSignal;

use self::source::{Source, now_ms};
use crate::ends::{End, Told};
use crate::job::Job;
use crate::places;
use crate::read::{Bad, Batch, LINE_BYTES, Room};
use crate::run::Counts;
use crate::sender::{self, Failure, Sender, Went};
use crate::stage::{Fate, Stage};
use crate::topics::Topics;
use crate::words;

/// Partitions whose rows meet: one, or those of the same number where rows are joined.
struct Lane<'a> {
    stage: Stage<'a>,
    sources: Vec<Source>,
}

struct Flow<'a> {
    job: &'a Job,
    topics: &'a Topics,
    connection: &'a Connection,
    cluster: Cluster,
    sender: Sender<'a>,
    plan: String,
    parts: String,
    parts_count: i32,
    /// Where they ended when we began.
    pinned: BTreeMap<TopicPartition, i64>,
    /// All partitions that are read by anybody, in the order of their numbers.
    all: Vec<TopicPartition>,
    lanes: Vec<Lane<'a>>,
    /// Where the last message came from, with its lane and source: the next one often does, too.
    last: Option<((usize, i32), (usize, usize))>,
    ends: BTreeMap<i32, End>,
    /// Partitions of parts whose ends were seen after the last message.
    at_end: BTreeSet<i32>,
    /// Whether partitions are missing that nobody else has.
    lacks: bool,
    counts: Counts,
    /// The same when we committed last: what came since may come again.
    committed: Counts,
    batch: Batch,
    room: Room,
    /// The fields that rows should have.
    named: ndjson::FieldNameChecker,
    messages: u64,
    since: Instant,
    /// When we asked last how far the others are.
    asked: Instant,
    /// When we began, until somebody was told which partitions hold the others up.
    began: Option<Instant>,
}

/// How many messages go by between two looks at the clock.
const STRIDE: u32 = 1000;

/// How long a run that does not end waits before it tells which partitions are silent.
const PATIENCE: Duration = Duration::from_mins(1);

/// Reads and writes until it is told to stop, or all is done; `counts` is what was committed.
pub(crate) fn run(job: &Job, topics: &Topics, connection: &Connection, counts: &mut Counts) -> cli::Result {
    let stop = StopSignal::on_signals()
        .and_then(|stop| stop.with_deadline(topics.deadline))
        .context("catching signals")?;
    let stop = Arc::new(stop);
    let ended = Arc::clone(&stop);
    let connection = &connection.clone().with_stop_check(move || ended.is_requested());
    let cluster = connection.cluster().context("asking the brokers")?;
    let all = places::read(&cluster, job, topics)?;
    let parts = format!("{}.parts", topics.group);
    let parts_count = places::own_topic(connection, &cluster, &parts, &all)?;
    let mut names: Vec<_> = topics.from.iter().chain(&job.reading.joined).map(|name| &**name).collect();
    let rejects = names.iter().filter_map(|name| topics.reject.of(name));
    for name in [topics.to.clone()].into_iter().chain(topics.late.clone()).chain(rejects) {
        cluster.wait_for_topic(&name).context(format!("looking for topic {name}"))?;
    }
    let pinned = cluster.end_offsets(&all).context("asking the brokers")?;
    let sender = Sender::open(connection, job, topics)?;
    names.push(&parts);
    // Who comes back under a name gets its partitions back at once.
    let instance = topics.is_named.then_some(&*topics.transactional_id);
    let join = || {
        Consumer::subscribed(connection, &topics.group, instance, Isolation::Committed, &names)
            .context("joining the group")
    };
    let mut reader = join()?;
    let mut flow = Flow {
        job,
        topics,
        connection,
        cluster,
        sender,
        plan: words::plan(job, &all),
        parts: parts.clone(),
        parts_count,
        pinned,
        all,
        lanes: Vec::new(),
        last: None,
        ends: BTreeMap::new(),
        at_end: BTreeSet::new(),
        lacks: false,
        counts: Counts::default(),
        committed: Counts::default(),
        batch: Batch::default(),
        room: job.reading.room(),
        named: job.named.clone(),
        messages: 0,
        since: Instant::now(),
        asked: Instant::now(),
        began: Some(Instant::now()),
    };
    let went = flow.go(&mut reader, join, &stop);
    *counts = flow.committed;
    cli::warn_missing_fields(&flow.named);
    if topics.until_end && matches!(went, Ok(Answer::Yes)) {
        flow.settle()?;
    }
    if went.is_err() {
        // What was begun is nobody's to see; a broker that is gone breaks it off itself.
        let _ = flow.sender.producer.abort();
    }
    went
}

impl Flow<'_> {
    fn go(
        &mut self,
        reader: &mut Consumer,
        join: impl Fn() -> cli::Result<Consumer>,
        stop: &StopSignal,
    ) -> cli::Result<Answer> {
        loop {
            let went = match self.step(reader, stop) {
                // Others have our partitions: what we did not commit they do again.
                Err(Failure::Kafka(kafka::Error::Rebalanced)) => self.give_up().map(|()| None),
                went => went,
            };
            match went {
                Ok(None) => {}
                Ok(Some(answer)) => return Ok(answer),
                Err(Failure::Kafka(kafka::Error::Fenced)) if !self.is_replaced(reader)? => {
                    cli::warn(format!("reading: {}", kafka::REJOIN_MESSAGE));
                    self.forget();
                    *reader = join()?;
                }
                Err(Failure::Kafka(kafka::Error::Fenced)) => {
                    cli::warn_with_hint(
                        format!("fenced: another process writes as {}", self.topics.transactional_id),
                        "each process needs its own --txn-id; a retry would stop the other process",
                    );
                    return Ok(Answer::No);
                }
                Err(Failure::Kafka(kafka::Error::CoordinatorLost)) => self.begin_again(reader)?,
                Err(Failure::Kafka(error)) => return Err(error).context("writing"),
                Err(Failure::Other(error)) => return Err(error),
            }
        }
    }

    fn step(&mut self, reader: &Consumer, stop: &StopSignal) -> Went<Option<Answer>> {
        let mut wait = Duration::from_millis(20);
        // Messages that are there are taken without a look at the clock.
        for _ in 0..STRIDE {
            let event = match reader.poll(std::mem::take(&mut wait)) {
                Err(kafka::Error::Fenced) => return Err(Failure::Kafka(kafka::Error::Fenced)),
                event => event.context("reading")?,
            };
            let Event::Message(message) = event else {
                self.told(reader, event)?;
                break;
            };
            self.message(&message)?;
            if self.messages >= self.topics.commit_rows {
                break;
            }
        }
        for source in self.lanes.iter_mut().flat_map(|lane| &mut lane.sources) {
            if std::mem::take(&mut source.speaks) {
                source.heard_ms = now_ms();
            }
        }
        if stop.is_requested() {
            self.commit(reader)?;
            if self.topics.until_end || stop.is_timed_out() {
                return Err(Error::unavailable("reading", stop.reason()).into());
            }
            return Ok(Some(Answer::Yes));
        }
        let due =
            self.messages >= self.topics.commit_rows || self.since.elapsed() >= self.topics.commit_every;
        let ended = self.has_ended();
        if due || ended {
            let held_up = if ended || self.began.is_some_and(|began| began.elapsed() > PATIENCE) {
                self.held_up()
            } else {
                Vec::new()
            };
            self.commit(reader)?;
            self.tell_of(&held_up);
        }
        Ok((ended && self.is_done() && self.are_others_done(reader)?).then_some(Answer::Yes))
    }

    /// What is told beside messages.
    fn told(&mut self, reader: &Consumer, event: Event) -> Went<()> {
        match event {
            Event::PartitionEof(place, offset) => self.ended(&place, offset),
            Event::Assigned(places) => self.assigned(reader, &places)?,
            Event::Revoked(_) => {
                if !reader.is_assignment_lost() {
                    self.commit(reader)?;
                }
                self.give_up()?;
                reader.unassign().context("releasing partitions")?;
            }
            Event::Message(_) | Event::Idle => {}
        }
        Ok(())
    }

    fn lane_of(&self, topic: &str, partition: i32) -> Option<(usize, usize)> {
        self.lanes.iter().enumerate().find_map(|(lane, found)| {
            let is_it = |source: &Source| source.place.partition == partition && source.place.topic == topic;
            found.sources.iter().position(is_it).map(|source| (lane, source))
        })
    }

    /// A message of a topic that is read, or of the topic of parts.
    fn message(&mut self, message: &Message) -> Went<()> {
        let origin = message.partition_handle();
        let known = self.last.filter(|(last, _)| *last == origin).map(|(_, found)| found);
        let Some((lane, source)) = known.or_else(|| self.lane_of(message.topic(), message.partition()))
        else {
            return if message.topic() == self.parts { self.part(message) } else { Ok(()) };
        };
        self.last = Some((origin, (lane, source)));
        let Lane { stage, sources } = &mut self.lanes[lane];
        let source = &mut sources[source];
        let value = message.value().unwrap_or_default();
        self.job.require_plain(value, || format!("reading {} {}", source.place, message.offset()))?;
        source.next = message.offset() + 1;
        source.at_end = false;
        source.speaks = true;
        self.messages += 1;
        let is_joined = self.job.reading.joined.as_ref() == Some(&source.place.topic);
        if !is_joined {
            self.named.observe_row(value);
        }
        let taken =
            take(self.job, stage, source.at, is_joined, value, &mut self.room, &mut self.batch, &mut |_| {});
        self.counts.read += 1;
        match taken {
            Ok(Fate::Counted) => self.counts.aggregated += 1,
            Ok(Fate::Duplicate) => self.counts.duplicate += 1,
            Ok(Fate::Late) => {
                self.counts.late += 1;
                if let Some(topic) = &self.topics.late {
                    self.sender.copy(topic, message, &[])?;
                }
            }
            Err(bad) => {
                self.counts.rejected += 1;
                let Some(topic) = &self.topics.reject.of(message.topic()) else {
                    let doing = format!("reading {} {}", source.place, message.offset());
                    let error = Error::invalid(doing, bad);
                    return Err(error.hint("--reject topic:NAME keeps bad rows and continues").into());
                };
                let offset = message.offset().to_string();
                let partition = message.partition().to_string();
                let (field, why) = match &bad {
                    Bad::Field { field, why } => (Some(field.as_str()), why.clone()),
                    other => (None, other.to_string()),
                };
                let mut headers: Vec<(&[u8], Option<&[u8]>)> = vec![
                    (b"error", Some(why.as_bytes())),
                    (b"topic", Some(message.topic().as_bytes())),
                    (b"partition", Some(partition.as_bytes())),
                    (b"offset", Some(offset.as_bytes())),
                ];
                headers.extend(field.map(|field| (&b"field"[..], Some(field.as_bytes()))));
                self.sender.copy(topic, message, &headers)?;
            }
        }
        Ok(())
    }

    /// A message of the topic of parts.
    fn part(&mut self, message: &Message) -> Went<()> {
        let Some(end) = self.ends.get_mut(&message.partition()) else { return Ok(()) };
        self.at_end.remove(&message.partition());
        self.messages += 1;
        let place = TopicPartition::new(&self.parts, message.partition());
        let bytes = message.value().unwrap_or_default();
        let sender = std::cell::RefCell::new(&mut self.sender);
        end.take(
            &place,
            message.offset(),
            bytes,
            &mut |row| sender.borrow_mut().row(row, false),
            &mut |row| sender.borrow_mut().row(row, true),
        )?;
        self.sender.check()
    }

    fn ended(&mut self, place: &TopicPartition, offset: i64) {
        if place.topic == self.parts {
            if let Some(end) = self.ends.get_mut(&place.partition) {
                self.at_end.insert(place.partition);
                end.next = end.next.max(offset);
            }
        } else if let Some((lane, source)) = self.lane_of(&place.topic, place.partition) {
            let source = &mut self.lanes[lane].sources[source];
            source.at_end = true;
            source.next = source.next.max(offset);
        }
    }

    /// Breaks the open transaction off, and forgets what was in it.
    fn give_up(&mut self) -> Went<()> {
        self.forget();
        self.sender.producer.abort().map_err(Failure::Kafka)
    }

    /// Lets go of everything that is not committed, and of all partitions.
    fn forget(&mut self) {
        (self.lanes, self.ends, self.at_end) = (Vec::new(), BTreeMap::new(), BTreeSet::new());
        self.last = None;
        (self.counts, self.sender.rows, self.sender.late_rows) = (self.committed, 0, 0);
        self.sender.failed = None;
    }

    /// Breaks the open transaction off, and asks whether a later process has our transactional id.
    fn is_replaced(&mut self, reader: &Consumer) -> cli::Result<bool> {
        let place = TopicPartition::new(&self.parts, 0);
        match reader.group_metadata().and_then(|group| self.sender.producer.is_replaced(&place, group)) {
            Err(kafka::Error::CoordinatorLost) => {
                self.sender.producer = sender::writer(self.connection, self.topics)?;
                Ok(false)
            }
            asked => asked.context("writing"),
        }
    }

    /// The transaction has no end: a new writer breaks it off, and what was in it is read again.
    fn begin_again(&mut self, reader: &Consumer) -> cli::Result<()> {
        cli::verbose("committing: no group coordinator within the time limit: starting again");
        let sources = self.lanes.iter().flat_map(|lane| &lane.sources).map(|source| source.place.clone());
        let parts = self.ends.keys().map(|partition| TopicPartition::new(&self.parts, *partition));
        let ours: Vec<_> = sources.chain(parts).collect();
        self.sender.producer = sender::writer(self.connection, self.topics)?;
        self.forget();
        self.assigned(reader, &ours)
    }

    /// Writes what was gathered, and how far we are, as one.
    fn commit(&mut self, reader: &Consumer) -> Went<()> {
        self.named.check_sample().context("reading")?;
        self.since = Instant::now();
        self.messages = 0;
        let mut next = BTreeMap::new();
        let flush = self.topics.flush;
        let everything_read = self.all_read();
        // All parts before any watermark: no source is over for what was read beside it.
        let (sender, parts) = (&mut self.sender, &self.parts);
        for Lane { stage, .. } in &mut self.lanes {
            stage.tidy();
            stage.tell_of_ahead();
            stage.engine.drain_partials(&mut |key, part| {
                sender.send(parts, None, Some(key), &Told::Part(&part).bytes())
            });
        }
        for Lane { stage, sources } in &mut self.lanes {
            for source in sources {
                let latest_us = stage.engine.latest_us(source.at);
                if flush && everything_read {
                    source.over = true;
                }
                let tell = source.standing(latest_us, self.topics.idle);
                if tell != source.told {
                    for told in &tell {
                        for partition in 0..self.parts_count {
                            self.sender.send(&self.parts, Some(partition), None, &told.bytes());
                        }
                    }
                } else if source.next == source.committed {
                    continue;
                }
                source.told = tell;
                source.committed = source.next;
                let progress = source.progress(&self.plan, latest_us, stage);
                let metadata = serde_json::to_string(&progress).unwrap_or_default();
                next.insert(source.place.clone(), CommittedOffset { offset: source.next, metadata });
            }
        }
        let mut gone = BTreeMap::new();
        for (partition, end) in &mut self.ends {
            let place = TopicPartition::new(&self.parts, *partition);
            if let Some(saved) = end.snapshot() {
                for piece in Told::snapshot(end.mark.upto, &saved) {
                    self.sender.send(&self.parts, Some(*partition), None, &piece.bytes());
                }
                gone.insert(place.clone(), end.mark.upto);
            }
            if end.next != end.committed {
                end.committed = end.next;
                let metadata = serde_json::to_string(&end.mark).unwrap_or_default();
                next.insert(place, CommittedOffset { offset: end.next, metadata });
            }
        }
        self.sender.check()?;
        self.counts.rows += std::mem::take(&mut self.sender.rows);
        self.counts.late_rows += std::mem::take(&mut self.sender.late_rows);
        if next.is_empty() && !self.sender.producer.in_transaction() {
            return Ok(());
        }
        self.sender.producer.begin().map_err(Failure::Kafka)?;
        let group = reader.group_metadata().map_err(Failure::Kafka)?;
        self.sender.producer.send_offsets_with_metadata(&next, group).map_err(Failure::Kafka)?;
        self.sender.producer.commit().map_err(Failure::Kafka)?;
        self.committed = self.counts;
        if !gone.is_empty() {
            // Nobody reads these again. Where we may not delete they stay.
            let deleted = self.connection.admin().and_then(|admin| admin.delete_records(&gone));
            if let Err(error) = deleted {
                cli::verbose(format!("finished parts remain in {}: {error}", self.parts));
            }
        }
        Ok(())
    }
}

/// Reads a value and takes it through a stage.
#[expect(clippy::too_many_arguments, reason = "rooms of a loop")]
fn take(
    job: &Job,
    stage: &mut Stage,
    at: usize,
    is_joined: bool,
    value: &[u8],
    room: &mut Room,
    batch: &mut Batch,
    sink: &mut impl FnMut(&Row),
) -> Result<Fate, Bad> {
    if value.len() > LINE_BYTES {
        return Err(Bad::TooLong);
    }
    batch.clear();
    let found = if is_joined {
        job.reading.joined_row(value, room, batch)
    } else {
        job.reading.row(value, room, batch)
    };
    stage.take(at, batch, &found?, value, sink)
}

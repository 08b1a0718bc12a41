//! The Kafka producer and its transactions.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use rdkafka::TopicPartitionList;
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::producer::{BaseProducer, Producer as _};

use crate::cluster::{retry_missing_topic, with_retries};
use crate::consumer::{commit_list, partition_list};
use crate::diagnostics::Diagnostics;
use crate::login::Registration;
use crate::native::{DeliveryReports, Queue, QueueEvent, TopicHandle, flush_for};
use crate::{CommittedOffset, Connection, Error, GroupMetadata, Partitioner, Result, TopicPartition};

/// Idempotent Kafka producer: each message is written once, in order within its partition, to all in-sync
/// replicas.
///
/// Messages accepted by [`Producer::send`] are delivered once [`Producer::flush`] has returned. A failed
/// delivery makes the next call fail.
///
/// A transactional producer calls [`Producer::init_transactions`] once. Each transaction is then
/// [`Producer::begin`], the messages, optionally [`Producer::send_offsets`], and [`Producer::commit`] or
/// [`Producer::abort`].
pub struct Producer {
    topic_handles: RefCell<BTreeMap<String, TopicHandle>>,
    queue: Queue,
    _registration: Option<Registration>,
    client: Arc<BaseProducer<Diagnostics>>,
    connection: Connection,
    sent_count: Cell<u64>,
    delivered_offsets: RefCell<DeliveredOffsets>,
    /// The deliveries that were acknowledged before the current transaction began.
    delivered_before_txn: RefCell<DeliveredOffsets>,
    delivery_error: RefCell<Option<Error>>,
    /// The start time of the open transaction.
    txn_started_at: Cell<Option<Instant>>,
    /// The first message of the latest transaction that had one; see [`Producer::confirm_not_replaced`].
    probe: RefCell<Option<Probe>>,
    /// Whether the next message is the first of its transaction.
    needs_probe: Cell<bool>,
}

/// A copy of a sent message.
struct Probe {
    topic: String,
    partition: Option<i32>,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
}

/// The maximum wait for a group coordinator. It exceeds the time that brokers need to detect a dead broker
/// (`broker.session.timeout.ms`, 9 s).
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(10);
/// The minimum of that wait.
const MIN_COORDINATOR_TIMEOUT: Duration = Duration::from_secs(2);
/// The part of the transaction timeout that the wait leaves for [`Producer::confirm_not_replaced`].
const PROBE_TIME: Duration = Duration::from_secs(4);

/// The maximum wait for the root cause of a failure, which librdkafka may report after its effects.
const ROOT_CAUSE_TIMEOUT: Duration = Duration::from_secs(3);

/// A message to produce.
#[derive(Clone, Copy, Debug, Default)]
pub struct OutgoingMessage<'a> {
    /// The name of the topic to produce the message to.
    pub topic: &'a str,
    /// The partition; the partitioner chooses if `None`.
    pub partition: Option<i32>,
    /// The message key, which the partitioner hashes; `None` for a message without a key.
    pub key: Option<&'a [u8]>,
    /// The value; `None` is a tombstone, which deletes the key.
    pub value: Option<&'a [u8]>,
    /// The timestamp in milliseconds since the Unix epoch; `None` means the current time.
    pub time_ms: Option<i64>,
    /// The headers, in order. Names must not contain zero bytes.
    pub headers: &'a [(&'a [u8], Option<&'a [u8]>)],
}

/// The offsets that the brokers have acknowledged, by topic and partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeliveredOffsets {
    topics: BTreeMap<String, Vec<Option<OffsetRange>>>,
}

/// The offsets of the messages delivered to one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OffsetRange {
    /// The offset of the first message delivered to the partition.
    pub first: i64,
    /// The offset of the last message delivered to the partition.
    pub last: i64,
    /// The number of messages delivered to the partition.
    pub count: u64,
}

impl OffsetRange {
    /// Merges another range of the same partition into this one.
    pub fn merge(&mut self, other: Self) {
        // An offset that the broker did not report is negative, so the unsigned comparison prefers any real
        // offset.
        self.first = self.first.cast_unsigned().min(other.first.cast_unsigned()).cast_signed();
        self.last = self.last.max(other.last);
        self.count += other.count;
    }
}

impl DeliveredOffsets {
    fn add(&mut self, topic: &str, partition: i32, offset: i64) {
        let Ok(partition) = usize::try_from(partition) else { return };
        let ranges = match self.topics.get_mut(topic) {
            Some(ranges) => ranges,
            None => self.topics.entry(topic.to_owned()).or_default(),
        };
        if ranges.len() <= partition {
            ranges.resize(partition + 1, None);
        }
        let message_range = OffsetRange { first: offset, last: offset, count: 1 };
        ranges[partition].get_or_insert(OffsetRange { count: 0, ..message_range }).merge(message_range);
    }

    /// Returns the offset range of each partition that received messages.
    pub fn ranges(&self) -> impl Iterator<Item = (TopicPartition, OffsetRange)> {
        self.topics.iter().flat_map(|(topic, ranges)| {
            ranges.iter().zip(0..).filter_map(move |(range, partition)| {
                range.map(|range| (TopicPartition::new(topic, partition), range))
            })
        })
    }

    /// Returns the total number of delivered messages.
    pub fn count(&self) -> u64 {
        self.ranges().map(|(_, range)| range.count).sum()
    }
}

impl Producer {
    /// Creates a producer, which is transactional if it has a `transactional_id`. It runs one transaction at
    /// a time.
    ///
    /// # Errors
    /// Fails if the settings are invalid.
    pub fn open(
        connection: &Connection,
        partitioner: Partitioner,
        transactional_id: Option<&str>,
        max_message_bytes: usize,
    ) -> Result<Self> {
        #[cfg(target_env = "gnu")]
        crate::heap::trim_periodically();
        let mut config = connection.config();
        let partitioner = match partitioner {
            Partitioner::Consistent => "consistent_random",
            Partitioner::Murmur2 => "murmur2_random",
        };
        config
            .set("enable.idempotence", "true")
            .set("partitioner", partitioner)
            .set("message.max.bytes", (max_message_bytes + 1024).to_string());

        for (name, value) in [
            // An idempotent producer has one batch per partition in flight. So batches are as large as
            // brokers accept, and the next messages go to another partition.
            ("linger.ms", "50"),
            ("sticky.partitioning.linger.ms", "10"),
            ("batch.num.messages", "100000"),
            ("queue.buffering.max.messages", "500000"),
        ] {
            if config.get(name).is_none() {
                config.set(name, value);
            }
        }

        // librdkafka busy-loops on one CPU while batches wait behind one in flight. So the queue holds no
        // more batches than can be in flight.
        if config.get("queue.buffering.max.kbytes").is_none() {
            let max_kbytes = (max_message_bytes / 256).clamp(5120, 2_097_151);
            config.set("queue.buffering.max.kbytes", max_kbytes.to_string());
        }
        if let Some(id) = transactional_id {
            config.set("transactional.id", id);
        }

        let (client, registration) = connection
            .create_client::<BaseProducer<Diagnostics>>(&config, |client| client.client().native_client())?;
        let queue = Queue::main(client.client().native_client())
            .ok_or_else(|| Error::Other("librdkafka has no queue".to_owned()))?;
        let connection = connection.clone();

        Ok(Self {
            topic_handles: RefCell::default(),
            queue,
            _registration: registration,
            client,
            connection,
            sent_count: Cell::new(0),
            delivered_offsets: RefCell::default(),
            delivered_before_txn: RefCell::default(),
            delivery_error: RefCell::default(),
            txn_started_at: Cell::new(None),
            probe: RefCell::default(),
            needs_probe: Cell::new(false),
        })
    }

    /// Returns the number of partitions of a topic.
    ///
    /// # Errors
    /// Fails if the topic is still missing after 2 s, or the request times out.
    pub fn partition_count(&self, topic: &str) -> Result<usize> {
        retry_missing_topic(|| self.fetch_partition_count(topic))
    }

    fn fetch_partition_count(&self, topic: &str) -> Result<usize> {
        let metadata = with_retries(&self.connection, |wait| {
            self.client.client().fetch_metadata(Some(topic), wait).map_err(|error| {
                while let Ok(true) = self.poll(Duration::ZERO) {}
                self.explain(Error::from_rdkafka(&error, topic))
            })
        })?;
        let Some(entry) = metadata.topics().iter().find(|entry| entry.name() == topic) else {
            return Err(Error::NoSuchTopic(topic.to_owned()));
        };

        match entry.error() {
            Some(code) => Err(Error::from_code(code.into(), topic)),
            None => Ok(entry.partitions().len()),
        }
    }

    /// Enqueues a message, blocking while the send queue is full.
    ///
    /// # Errors
    /// Fails if this message cannot be sent, an earlier one was not delivered, or no delivery completes
    /// within the timeout.
    pub fn send(&self, message: &OutgoingMessage) -> Result<()> {
        let client = self.client.client().native_client();
        let mut handles = self.topic_handles.borrow_mut();
        if !handles.contains_key(message.topic) {
            // Without an explicit metadata request, librdkafka looks for brokers and leaders only once a
            // second.
            self.partition_count(message.topic)?;
            let handle = TopicHandle::new(client, message.topic)
                .ok_or_else(|| Error::Invalid(format!("{} is not a valid topic name", message.topic)))?;
            handles.insert(message.topic.to_owned(), handle);
        }

        let Some(handle) = handles.get(message.topic) else { return Ok(()) };
        let mut last_progress_at = None;
        loop {
            // For librdkafka, partition -1 lets the partitioner choose, and time 0 means now.
            let partition = message.partition.unwrap_or(-1);
            let time_ms = message.time_ms.unwrap_or(0);
            let headers = message.headers.iter().copied();

            match handle.send(client, partition, message.key, message.value, time_ms, headers) {
                Ok(()) => break,
                Err(code) if Code::from(code) == Code::QueueFull => {
                    let last_progress_at: &mut Instant = last_progress_at.get_or_insert_with(Instant::now);
                    if self.poll(Duration::from_millis(100))? {
                        *last_progress_at = Instant::now();
                    }
                    if last_progress_at.elapsed() > self.connection.request_timeout() {
                        return Err(self.explain(Error::Timeout));
                    }
                }
                Err(code) if Code::from(code) == Code::State => {
                    return Err(self.explain(self.await_root_cause(Code::State)));
                }
                Err(code) => return Err(self.error_from_code(code.into(), message.topic)),
            }
        }

        if self.needs_probe.take() {
            self.probe.replace(Some(Probe {
                topic: message.topic.to_owned(),
                partition: message.partition,
                key: message.key.map(<[u8]>::to_vec),
                value: message.value.map(<[u8]>::to_vec),
            }));
        }

        self.sent_count.set(self.sent_count.get() + 1);
        // Drain the delivery reports periodically.
        if self.sent_count.get().is_multiple_of(4096) { self.check_deliveries() } else { Ok(()) }
    }

    /// Processes pending delivery reports without blocking.
    ///
    /// # Errors
    /// Fails if a message was not delivered.
    pub fn check_deliveries(&self) -> Result<()> {
        self.drain_events().map(drop)
    }

    /// Processes the pending events, and returns whether there were delivery reports.
    fn drain_events(&self) -> Result<bool> {
        let mut has_reports = false;
        while let Some(is_report) = self.poll_event(Duration::ZERO)? {
            has_reports |= is_report;
        }
        Ok(has_reports)
    }

    /// Returns the offsets that the brokers have acknowledged so far.
    pub fn delivered(&self) -> DeliveredOffsets {
        self.delivered_offsets.borrow().clone()
    }

    /// Waits until the brokers have acknowledged all sent messages.
    ///
    /// # Errors
    /// Fails if a message was not delivered, or no delivery completes within the timeout.
    pub fn flush(&self) -> Result<()> {
        let started_at = Instant::now();
        let mut last_progress_at = started_at;
        while self.continue_flush(started_at) {
            if self.drain_events()? {
                last_progress_at = Instant::now();
            }
            if last_progress_at.elapsed() > self.connection.request_timeout() {
                return Err(self.explain(Error::Timeout));
            }
        }
        self.check_deliveries()
    }

    /// Flushes for one step, and returns whether messages are outstanding.
    fn continue_flush(&self, started_at: Instant) -> bool {
        flush_for(self.client.client().native_client(), flush_step(started_at.elapsed())) > 0
    }

    /// Processes one librdkafka event and returns whether it held delivery reports.
    fn poll(&self, timeout: Duration) -> Result<bool> {
        self.poll_event(timeout).map(Option::unwrap_or_default)
    }

    /// Like [`Self::poll`], but returns `None` if there was no event.
    fn poll_event(&self, timeout: Duration) -> Result<Option<bool>> {
        let mut has_reports = false;
        let diagnostics = self.client.context();
        match self.queue.poll(timeout) {
            Some(QueueEvent::Delivered(reports)) => {
                if self.record_deliveries(&reports) {
                    // This stores the cause in `delivery_error`, which is returned below.
                    self.await_root_cause(Code::PurgeQueue);
                }
                has_reports = true;
            }
            Some(QueueEvent::Error(code, text)) => diagnostics.record_error(code.into(), &text),
            Some(QueueEvent::Log(facility, text)) => diagnostics.record_log(&facility, &text),
            Some(_) => {}
            None => {
                if let Some(error) = diagnostics.auth_error() {
                    return Err(error);
                }
                return Ok(None);
            }
        }

        match &*self.delivery_error.borrow() {
            Some(error) => Err(self.explain(error.clone())),
            None => Ok(Some(has_reports)),
        }
    }

    /// Records delivery reports and returns whether messages were purged because another one failed.
    fn record_deliveries(&self, reports: &DeliveryReports) -> bool {
        let mut delivered_offsets = self.delivered_offsets.borrow_mut();
        let mut is_purged = false;
        reports.for_each(|topic, partition, result| match result.map_err(Code::from) {
            Ok(offset) => delivered_offsets.add(topic, partition, offset),
            Err(Code::PurgeQueue) => is_purged = true,
            Err(code) => {
                let error = self.error_from_code(code, topic);
                self.delivery_error.borrow_mut().get_or_insert(error);
            }
        });
        is_purged
    }

    /// Waits for the root cause of a failed transaction. librdkafka first purges or rejects the other
    /// messages and reports the cause afterwards.
    fn await_root_cause(&self, effect: Code) -> Error {
        let started_at = Instant::now();
        let has_cause =
            || self.delivery_error.borrow().is_some() || self.client.client().fatal_error().is_some();
        while !has_cause() && started_at.elapsed() < ROOT_CAUSE_TIMEOUT {
            if let Some(QueueEvent::Delivered(reports)) = self.queue.poll(Duration::from_millis(50)) {
                self.record_deliveries(&reports);
            }
        }

        self.delivery_error
            .borrow_mut()
            .get_or_insert_with(|| self.abortable_error().unwrap_or_else(|| self.error_from_code(effect, "")))
            .clone()
    }

    /// Returns the error that makes the open transaction uncommittable. librdkafka reveals it on an attempt
    /// to begin another transaction.
    fn abortable_error(&self) -> Option<Error> {
        self.txn_started_at.get()?;
        let error = self.client.begin_transaction().err()?;
        if !matches!(&error, KafkaError::Transaction(cause) if cause.txn_requires_abort()) {
            return None;
        }
        Some(Error::from_rdkafka(&error, ""))
    }

    /// Converts an error code, replacing the effect of a fatal error with its cause.
    fn error_from_code(&self, code: Code, name: &str) -> Error {
        match self.client.client().fatal_error() {
            Some((cause, text)) if matches!(code, Code::Fatal | Code::PurgeQueue | Code::State) => {
                match Error::from_code(cause, name) {
                    Error::Other(_) => Error::Other(text),
                    error => error,
                }
            }
            _ => Error::from_code(code, name),
        }
    }

    fn explain(&self, error: Error) -> Error {
        match (self.client.context().explain(error), self.txn_started_at.get()) {
            (Error::Fenced, Some(started_at)) => classify_fencing(started_at.elapsed(), &self.connection),
            (error, _) => error,
        }
    }

    /// Fences all earlier producers with this transactional ID and aborts their open transactions.
    ///
    /// # Errors
    /// Fails if the request times out.
    pub fn init_transactions(&self) -> Result<()> {
        let started_at = Instant::now();
        let report_delay = || {
            // The queue has the cause.
            let _ = self.poll(Duration::ZERO);
            self.connection.report_delay(started_at.elapsed(), || self.explain(Error::Timeout));
        };
        self.convert_txn_result(self.call_in_thread(
            BaseProducer::init_transactions,
            started_at,
            report_delay,
        )?)
    }

    /// Whether a transaction is open.
    pub fn in_transaction(&self) -> bool {
        self.txn_started_at.get().is_some()
    }

    /// Begins a transaction, unless one is open.
    ///
    /// # Errors
    /// Fails if another producer with this transactional ID has taken over.
    pub fn begin(&self) -> Result<()> {
        if !self.in_transaction() {
            self.delivered_before_txn.replace(self.delivered());
            self.convert_txn_result(self.client.begin_transaction())?;
            self.txn_started_at.set(Some(Instant::now()));
            self.needs_probe.set(true);
        }
        Ok(())
    }

    /// Adds a group's offsets, each that of the next message to consume, to the transaction.
    ///
    /// # Errors
    /// Fails if the group has reassigned the partitions, another producer with this transactional ID has
    /// taken over, or the request times out. After [`Error::CoordinatorLost`], the producer must be
    /// recreated; see [`Producer::confirm_not_replaced`].
    pub fn send_offsets(
        &self,
        offsets: &BTreeMap<TopicPartition, CommittedOffset>,
        group: GroupMetadata,
    ) -> Result<()> {
        self.add_offsets_to_txn(commit_list(offsets)?, group)
    }

    /// Sends the offsets on another thread, because librdkafka ignores the timeout of this call and waits
    /// forever for a killed coordinator (librdkafka issues 5456 and 5511).
    fn add_offsets_to_txn(&self, offsets: TopicPartitionList, group: GroupMetadata) -> Result<()> {
        // If the group rejects the offsets, librdkafka purges unsent messages; see `drain_in_flight`.
        self.flush()?;
        let (sender, receiver) = mpsc::channel();
        let client = Arc::clone(&self.client);
        let timeout = self.connection.request_timeout();
        thread::spawn(move || {
            let _ = sender.send(client.send_offsets_to_transaction(&offsets, &group.0, timeout));
        });

        let open_for = self.txn_started_at.get().map_or_default(|started_at| started_at.elapsed());
        let time_left = transaction_timeout(&self.connection).saturating_sub(open_for + PROBE_TIME);
        let max_wait = time_left.clamp(MIN_COORDINATOR_TIMEOUT, COORDINATOR_TIMEOUT).min(timeout);
        match receiver.recv_timeout(max_wait) {
            Ok(result) => self.convert_txn_result(result),
            Err(_) => Err(Error::CoordinatorLost),
        }
    }

    /// Aborts the open transaction and checks whether a newer producer has this transactional ID.
    ///
    /// A group can fence a member that has no successor: this happens when its coordinator dies before
    /// storing the member's new ID. The transaction coordinator is authoritative. It is probed with a
    /// transaction that names one of the group's partitions and is then aborted.
    ///
    /// # Errors
    /// Fails if the request times out. After [`Error::CoordinatorLost`], the producer must be recreated.
    pub fn is_replaced(&self, partition: &TopicPartition, group: GroupMetadata) -> Result<bool> {
        let restart_result = self.abort().and_then(|()| self.begin());
        let probe_result = restart_result.and_then(|()| {
            match self.add_offsets_to_txn(partition_list([(partition, 0)])?, group) {
                Ok(()) | Err(Error::Fenced | Error::Rebalanced) => self.abort(),
                Err(error) => Err(error),
            }
        });
        match probe_result {
            Ok(()) => Ok(false),
            Err(
                unavailable @ (Error::Network(_)
                | Error::NoLeader(_)
                | Error::Timeout
                | Error::CoordinatorLost),
            ) => Err(unavailable),
            // A replaced producer can fail with many different errors.
            Err(_) => Ok(true),
        }
    }

    /// Confirms, after [`Error::CoordinatorLost`], that no newer producer has this transactional ID. Only then
    /// may the caller create a producer in place of this one, since that fences all others.
    ///
    /// The stuck transaction still takes messages, and the brokers reject those of a fenced producer. So this
    /// sends an earlier message again. The transaction is never committed.
    ///
    /// # Errors
    /// Fails with [`Error::Fenced`] if the producer was replaced, and with [`Error::MaybeReplaced`] if the
    /// brokers do not tell.
    pub fn confirm_not_replaced(&self) -> Result<()> {
        let probe = self.probe.take().filter(|_| self.in_transaction()).ok_or(Error::MaybeReplaced)?;
        let message = OutgoingMessage {
            topic: &probe.topic,
            partition: probe.partition,
            key: probe.key.as_deref(),
            value: probe.value.as_deref(),
            ..OutgoingMessage::default()
        };
        self.send(&message).and_then(|()| self.flush()).map_err(|error| match error {
            Error::Fenced => Error::Fenced,
            _ => Error::MaybeReplaced,
        })
    }

    /// Returns the offsets that were acknowledged before the current transaction began.
    pub fn committed(&self) -> DeliveredOffsets {
        self.delivered_before_txn.borrow().clone()
    }

    /// Flushes all sent messages and commits the transaction.
    ///
    /// # Errors
    /// Fails if a message was not delivered, another producer with this transactional ID has taken over, or
    /// the request times out.
    pub fn commit(&self) -> Result<()> {
        self.flush()?;
        let commit_result = self.call_in_thread(BaseProducer::commit_transaction, Instant::now(), || ())?;
        // During a takeover, a broker can refuse the commit without a reason. Its response to an abort has one.
        let has_no_reason =
            commit_result.as_ref().is_err_and(|error| error.rdkafka_error_code() == Some(Code::Unknown));
        if has_no_reason && self.abort() == Err(Error::Fenced) {
            return Err(Error::Fenced);
        }
        self.convert_txn_result(commit_result).map(|()| self.txn_started_at.set(None))
    }

    /// Aborts the open transaction, if any. `read_committed` consumers never see its messages.
    ///
    /// # Errors
    /// Fails if another producer with this transactional ID has taken over, or the request times out.
    pub fn abort(&self) -> Result<()> {
        if !self.in_transaction() {
            return Ok(());
        }

        let started_at = Instant::now();
        self.drain_in_flight(self.connection.request_timeout() / 2);

        // The abort blocks until the delivery reports are read.
        let abort_result =
            self.call_in_thread(BaseProducer::abort_transaction, started_at, || self.discard_events());
        self.discard_events();
        self.delivery_error.borrow_mut().take();
        self.delivered_offsets.replace(self.delivered_before_txn.take());

        let abort_result = abort_result.and_then(|abort_result| self.convert_txn_result(abort_result));
        self.txn_started_at.set(None);
        abort_result
    }

    /// Makes a transactional call on another thread, so that a stop signal can shorten the wait.
    ///
    /// Short calls that resume each other are not safe: a resumed call can get two results for one step.
    /// librdkafka hands the spare one to the next `begin_transaction`, which then succeeds without
    /// starting a transaction.
    fn call_in_thread(
        &self,
        call: fn(&BaseProducer<Diagnostics>, Duration) -> KafkaResult<()>,
        started_at: Instant,
        while_waiting: impl Fn(),
    ) -> Result<KafkaResult<()>> {
        let (sender, receiver) = mpsc::channel();
        let client = Arc::clone(&self.client);
        let timeout = self.connection.request_timeout();
        thread::spawn(move || {
            let call_result = call(&client, timeout);
            // The caller's reference must be the last, so that it is the caller who closes the client.
            drop(client);
            sender.send(call_result)
        });

        loop {
            match receiver.recv_timeout(Duration::from_millis(10)) {
                Ok(call_result) => return Ok(call_result),
                Err(RecvTimeoutError::Timeout)
                    if started_at.elapsed() <= self.connection.request_timeout() =>
                {
                    while_waiting();
                }
                Err(_) => return Err(self.explain(Error::Timeout)),
            }
        }
    }

    /// Waits until sent messages have reached the brokers, ignoring the results. A request that librdkafka
    /// purges unsent keeps its sequence numbers, and the brokers reject the next transaction because of the
    /// gap.
    fn drain_in_flight(&self, timeout: Duration) {
        let started_at = Instant::now();
        while self.continue_flush(started_at) && started_at.elapsed() < timeout {
            self.discard_events();
        }
    }

    fn discard_events(&self) {
        while self.queue.poll(Duration::ZERO).is_some() {}
    }

    fn convert_txn_result(&self, result: std::result::Result<(), KafkaError>) -> Result<()> {
        result.map_err(|error| {
            let code = error.rdkafka_error_code().unwrap_or(Code::Unknown);
            if code == Code::Fatal {
                return self.explain(self.error_from_code(code, ""));
            }
            let _ = self.poll(Duration::ZERO);
            self.explain(Error::from_rdkafka(&error, ""))
        })
    }
}

/// Returns the length of a flush's next step. Each step wakes all broker threads, which then scan all partitions. The
/// reports are read only between steps, so the last one ends late by a quarter of the time so far at most.
fn flush_step(elapsed: Duration) -> Duration {
    (elapsed / 4).clamp(Duration::from_millis(1), Duration::from_millis(20))
}

fn transaction_timeout(connection: &Connection) -> Duration {
    let timeout_ms = connection.config().get("transaction.timeout.ms").and_then(|ms| ms.parse().ok());
    Duration::from_millis(timeout_ms.unwrap_or(60_000))
}

/// Classifies a fencing error: a transaction timeout if the transaction was open too long, otherwise a
/// takeover by another producer.
fn classify_fencing(open_for: Duration, connection: &Connection) -> Error {
    let timeout = transaction_timeout(connection);
    if open_for >= timeout { Error::TransactionTimedOut(timeout.as_secs()) } else { Error::Fenced }
}

#[cfg(test)]
mod tests;

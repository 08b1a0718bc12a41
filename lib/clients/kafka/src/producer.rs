//! Messages out.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use rdkafka::TopicPartitionList;
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::producer::{BaseProducer, Producer as _};

use crate::cluster::{after_a_while, patiently};
use crate::consumer::listed;
use crate::hearing::Hearing;
use crate::native::{Delivery, Queue, Target, Told, hurry};
use crate::{Committed, Connection, Error, GroupMetadata, Place, Result};

/// Writes messages: each once, in order within its partition, to all replicas in sync.
///
/// What [`Producer::send`] took is delivered when [`Producer::flush`] has
/// returned; a message that was not makes the next call fail.
pub struct Producer {
    targets: RefCell<BTreeMap<String, Target>>,
    queue: Queue,
    client: Arc<BaseProducer<Hearing>>,
    connection: Connection,
    sent: Cell<u64>,
    delivered: RefCell<Delivered>,
    /// What the brokers had when the transaction began.
    before: RefCell<Delivered>,
    failed: RefCell<Option<Error>>,
    /// When the open transaction began.
    begun: Cell<Option<Instant>>,
}

/// Longer than it takes until brokers agree on who is gone (`broker.session.timeout.ms`, 9 s).
const STUCK: Duration = Duration::from_secs(10);

/// So long the cause of a failure may be told after its effects.
const CAUSE: Duration = Duration::from_secs(3);

/// A message to be written.
#[derive(Clone, Copy, Debug, Default)]
pub struct Outgoing<'a> {
    /// The topic.
    pub topic: &'a str,
    /// The partition; the partitioner chooses if `None`.
    pub partition: Option<i32>,
    /// The key, if it has one.
    pub key: Option<&'a [u8]>,
    /// The value; `None` deletes the key.
    pub value: Option<&'a [u8]>,
    /// The time, milliseconds since 1970; now if `None`.
    pub time_ms: Option<i64>,
    /// Headers, in their order; names without zero bytes.
    pub headers: &'a [(&'a [u8], Option<&'a [u8]>)],
}

/// Who chooses the partition of a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Partitioner {
    /// CRC32 of the key, as librdkafka does; without a key anyone.
    #[default]
    Consistent,
    /// Murmur2 of the key, as the Java client does; without a key anyone.
    Murmur2,
}

/// What the brokers have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Delivered {
    topics: BTreeMap<String, Vec<Option<Run>>>,
}

/// What went to one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Run {
    /// The first offset.
    pub first: i64,
    /// The last offset.
    pub last: i64,
    /// How many messages.
    pub count: u64,
}

impl Run {
    /// Adds what went to the same partition.
    pub fn add(&mut self, other: Self) {
        // One the brokers did not tell is below zero: any other comes before it.
        self.first = self.first.cast_unsigned().min(other.first.cast_unsigned()).cast_signed();
        self.last = self.last.max(other.last);
        self.count += other.count;
    }
}

impl Delivered {
    fn add(&mut self, topic: &str, partition: i32, offset: i64) {
        let Ok(partition) = usize::try_from(partition) else { return };
        let runs = match self.topics.get_mut(topic) {
            Some(runs) => runs,
            None => self.topics.entry(topic.to_owned()).or_default(),
        };
        if runs.len() <= partition {
            runs.resize(partition + 1, None);
        }
        let one = Run { first: offset, last: offset, count: 1 };
        runs[partition].get_or_insert(Run { count: 0, ..one }).add(one);
    }

    /// Each partition something went to.
    pub fn runs(&self) -> impl Iterator<Item = (Place, Run)> {
        self.topics.iter().flat_map(|(topic, runs)| {
            runs.iter()
                .zip(0..)
                .filter_map(move |(run, partition)| run.map(|run| (Place::new(topic, partition), run)))
        })
    }

    /// How many messages.
    pub fn count(&self) -> u64 {
        self.runs().map(|(_, run)| run.count).sum()
    }
}

impl Producer {
    /// A writer; with an id, one of transactions, of which there is one at a time.
    ///
    /// # Errors
    /// Fails if the settings make no sense.
    pub fn open(
        connection: &Connection,
        partitioner: Partitioner,
        transactional_id: Option<&str>,
        largest_bytes: usize,
    ) -> Result<Self> {
        let mut config = connection.config();
        let partitioner = match partitioner {
            Partitioner::Consistent => "consistent_random",
            Partitioner::Murmur2 => "murmur2_random",
        };
        config
            .set("enable.idempotence", "true")
            .set("partitioner", partitioner)
            .set("message.max.bytes", (largest_bytes + 1024).to_string());
        for (name, value) in [
            // An idempotent writer has one batch of a partition under way: batches are as
            // large as brokers take, and the next messages go to another partition.
            ("linger.ms", "50"),
            ("sticky.partitioning.linger.ms", "10"),
            ("batch.num.messages", "100000"),
            ("queue.buffering.max.messages", "500000"),
        ] {
            if config.get(name).is_none() {
                config.set(name, value);
            }
        }
        // Batches that wait behind one under way cost librdkafka a processor: it turns
        // in a circle meanwhile. So no more wait than there are batches under way.
        if config.get("queue.buffering.max.kbytes").is_none() {
            let most = (largest_bytes / 256).clamp(5120, 2_097_151);
            config.set("queue.buffering.max.kbytes", most.to_string());
        }
        if let Some(id) = transactional_id {
            config.set("transactional.id", id);
        }
        let client: BaseProducer<Hearing> =
            config.create_with_context(Hearing::default()).map_err(|error| Error::of(&error, ""))?;
        let queue = Queue::main(client.client().native_client())
            .ok_or_else(|| Error::Other("librdkafka has no queue".to_owned()))?;
        let connection = connection.clone();
        Ok(Self {
            targets: RefCell::default(),
            queue,
            client: Arc::new(client),
            connection,
            sent: Cell::new(0),
            delivered: RefCell::default(),
            before: RefCell::default(),
            failed: RefCell::default(),
            begun: Cell::new(None),
        })
    }

    /// How many partitions a topic has.
    ///
    /// # Errors
    /// Fails if there is none of that name, also after a while, or nobody answers in time.
    pub fn partitions(&self, topic: &str) -> Result<usize> {
        after_a_while(|| self.partitions_now(topic))
    }

    fn partitions_now(&self, topic: &str) -> Result<usize> {
        let metadata = patiently(&self.connection, |wait| {
            self.client.client().fetch_metadata(Some(topic), wait).map_err(|error| {
                while let Ok(true) = self.poll(Duration::ZERO) {}
                self.explain(Error::of(&error, topic))
            })
        })?;
        let Some(found) = metadata.topics().iter().find(|found| found.name() == topic) else {
            return Err(Error::NoSuchTopic(topic.to_owned()));
        };
        match found.error() {
            Some(code) => Err(Error::of_code(code.into(), topic)),
            None => Ok(found.partitions().len()),
        }
    }

    /// Takes a message to be sent, and waits while too many are under way.
    ///
    /// # Errors
    /// Fails if this message can not be sent, an earlier one was not delivered, or
    /// nobody takes any in time.
    pub fn send(&self, message: &Outgoing) -> Result<()> {
        let client = self.client.client().native_client();
        let mut targets = self.targets.borrow_mut();
        if !targets.contains_key(message.topic) {
            // librdkafka looks for brokers and leaders once a second, unless it is asked.
            self.partitions(message.topic)?;
            let target = Target::new(client, message.topic)
                .ok_or_else(|| Error::Invalid(format!("{} is not a valid topic name", message.topic)))?;
            targets.insert(message.topic.to_owned(), target);
        }
        let Some(target) = targets.get(message.topic) else { return Ok(()) };
        let mut since = None;
        loop {
            let (partition, time_ms) = (message.partition.unwrap_or(-1), message.time_ms.unwrap_or(0));
            let headers = message.headers.iter().copied();
            match target.send(client, partition, message.key, message.value, time_ms, headers) {
                Ok(()) => break,
                Err(code) if Code::from(code) == Code::QueueFull => {
                    let since: &mut Instant = since.get_or_insert_with(Instant::now);
                    if self.poll(Duration::from_millis(100))? {
                        *since = Instant::now();
                    }
                    if since.elapsed() > self.connection.patience() {
                        return Err(self.explain(Error::Timeout));
                    }
                }
                Err(code) if Code::from(code) == Code::State => {
                    return Err(self.explain(self.await_cause(Code::State)));
                }
                Err(code) => return Err(self.failure(code.into(), message.topic)),
            }
        }
        self.sent.set(self.sent.get() + 1);
        // The reports of those that were delivered are read now and then.
        if self.sent.get().is_multiple_of(4096) { self.check() } else { Ok(()) }
    }

    /// Looks at what has become of messages, and waits for none.
    ///
    /// # Errors
    /// Fails if one was not delivered.
    pub fn check(&self) -> Result<()> {
        while self.hear(Duration::ZERO)?.is_some() {}
        Ok(())
    }

    /// What the brokers have told to have.
    pub fn delivered(&self) -> Delivered {
        self.delivered.borrow().clone()
    }

    /// Waits until the brokers have all that was sent.
    ///
    /// # Errors
    /// Fails if a message was not delivered, or nobody takes any in time.
    pub fn flush(&self) -> Result<()> {
        let mut since = Instant::now();
        while hurry(self.client.client().native_client()) > 0 {
            if self.poll(Duration::from_millis(50))? {
                since = Instant::now();
            }
            if since.elapsed() > self.connection.patience() {
                return Err(self.explain(Error::Timeout));
            }
        }
        self.check()
    }

    /// Reads what librdkafka has to tell; true if messages were delivered.
    fn poll(&self, timeout: Duration) -> Result<bool> {
        self.hear(timeout).map(Option::unwrap_or_default)
    }

    /// The same; `None` if it has nothing to tell.
    fn hear(&self, timeout: Duration) -> Result<Option<bool>> {
        let mut some = false;
        let hearing = self.client.context();
        match self.queue.poll(timeout) {
            Some(Told::Delivered(delivery)) => {
                if self.note(&delivery) {
                    self.await_cause(Code::PurgeQueue);
                }
                some = true;
            }
            Some(Told::Error(code, text)) => hearing.note(code.into(), &text),
            Some(Told::Log(facility, text)) => hearing.log_line(&facility, &text),
            Some(_) => {}
            None => {
                if let Some(error) = hearing.turned_away() {
                    return Err(error);
                }
                return Ok(None);
            }
        }
        match &*self.failed.borrow() {
            Some(error) => Err(self.explain(error.clone())),
            None => Ok(Some(some)),
        }
    }

    /// Keeps what became of messages; true if some were dropped for another one's failure.
    fn note(&self, delivery: &Delivery) -> bool {
        let (mut delivered, mut dropped) = (self.delivered.borrow_mut(), false);
        delivery.each(|topic, partition, result| match result.map_err(Code::from) {
            Ok(offset) => delivered.add(topic, partition, offset),
            Err(Code::PurgeQueue) => dropped = true,
            Err(code) => {
                let error = self.failure(code, topic);
                self.failed.borrow_mut().get_or_insert(error);
            }
        });
        dropped
    }

    /// When a transaction fails, librdkafka first drops or refuses the other messages, and then tells why.
    fn await_cause(&self, effect: Code) -> Error {
        let since = Instant::now();
        let is_told = || self.failed.borrow().is_some() || self.client.client().fatal_error().is_some();
        while !is_told() && since.elapsed() < CAUSE {
            if let Some(Told::Delivered(delivery)) = self.queue.poll(Duration::from_millis(50)) {
                self.note(&delivery);
            }
        }
        self.failed
            .borrow_mut()
            .get_or_insert_with(|| self.spoiled().unwrap_or_else(|| self.failure(effect, "")))
            .clone()
    }

    /// Why the open transaction cannot be committed any more. librdkafka tells who tries to begin another.
    fn spoiled(&self) -> Option<Error> {
        self.begun.get()?;
        let error = self.client.begin_transaction().err()?;
        matches!(&error, KafkaError::Transaction(why) if why.txn_requires_abort())
            .then(|| Error::of(&error, ""))
    }

    /// What a code says; of one that ends everything, its cause.
    fn failure(&self, code: Code, name: &str) -> Error {
        match self.client.client().fatal_error() {
            Some((cause, text)) if matches!(code, Code::Fatal | Code::PurgeQueue | Code::State) => {
                match Error::of_code(cause, name) {
                    Error::Other(_) => Error::Other(text),
                    error => error,
                }
            }
            _ => Error::of_code(code, name),
        }
    }

    fn explain(&self, error: Error) -> Error {
        match (self.client.context().explain(error), self.begun.get()) {
            (Error::Fenced, Some(begun)) => fenced(begun.elapsed(), &self.connection),
            (error, _) => error,
        }
    }

    /// Makes all earlier writers with this transactional id powerless, and breaks off what they left.
    ///
    /// # Errors
    /// Fails if nobody answers in time.
    pub fn init_transactions(&self) -> Result<()> {
        self.transaction(self.client.init_transactions(self.connection.patience()))
    }

    /// Whether a transaction is open.
    pub fn is_open(&self) -> bool {
        self.begun.get().is_some()
    }

    /// Begins a transaction, unless one is open.
    ///
    /// # Errors
    /// Fails if another writer with this id has begun.
    pub fn begin(&self) -> Result<()> {
        if !self.is_open() {
            self.before.replace(self.delivered());
            self.transaction(self.client.begin_transaction())?;
            self.begun.set(Some(Instant::now()));
        }
        Ok(())
    }

    /// Makes a group's offsets, those of the next messages, part of the transaction.
    ///
    /// # Errors
    /// Fails if the group has given the partitions away, another writer with this id has
    /// begun, or nobody answers in time. After [`Error::Stuck`] only a new writer helps.
    pub fn send_offsets(&self, next: &BTreeMap<Place, i64>, group: GroupMetadata) -> Result<()> {
        let list = listed(next.iter().map(|(place, offset)| (place, *offset)))?;
        self.make_part(list, group)
    }

    /// The same with something beside each offset, for whoever goes on from there.
    ///
    /// # Errors
    /// As [`Producer::send_offsets`].
    pub fn send_progress(&self, next: &BTreeMap<Place, Committed>, group: GroupMetadata) -> Result<()> {
        let list = listed(next.iter().map(|(place, next)| (place, next.offset)))?;
        for (place, next) in next {
            if let Some(mut entry) = list.find_partition(&place.topic, place.partition) {
                entry.set_metadata(&next.metadata);
            }
        }
        self.make_part(list, group)
    }

    /// librdkafka does not keep the time it is given here: it waits without an end for a
    /// coordinator that was killed (its issues 5456 and 5511). So somebody else waits for it.
    fn make_part(&self, offsets: TopicPartitionList, group: GroupMetadata) -> Result<()> {
        // If the group says no, librdkafka drops what waits to be sent: see `settle`.
        self.flush()?;
        let (tell, told) = mpsc::channel();
        let (client, timeout) = (Arc::clone(&self.client), self.connection.patience());
        thread::spawn(move || {
            let _ = tell.send(client.send_offsets_to_transaction(&offsets, &group.0, timeout));
        });
        match told.recv_timeout(STUCK.min(timeout)) {
            Ok(done) => self.transaction(done),
            Err(_) => Err(Error::Stuck),
        }
    }

    /// Breaks the open transaction off, and asks whether a later writer has this transactional id.
    ///
    /// A group also fences a member that has no rival: when its coordinator dies before it has stored
    /// the member's new id. The coordinator of transactions knows better. It is asked by a transaction
    /// that names a partition of the group, and is broken off.
    ///
    /// # Errors
    /// Fails if nobody answers in time. After [`Error::Stuck`] only a new writer helps.
    pub fn is_replaced(&self, place: &Place, group: GroupMetadata) -> Result<bool> {
        let begun = self.abort().and_then(|()| self.begin());
        let asked = begun.and_then(|()| match self.make_part(listed([(place, 0)])?, group) {
            Ok(()) | Err(Error::Fenced | Error::Rebalanced) => self.abort(),
            Err(error) => Err(error),
        });
        match asked {
            Ok(()) => Ok(false),
            Err(silence @ (Error::Network(_) | Error::NoLeader(_) | Error::Timeout | Error::Stuck)) => {
                Err(silence)
            }
            // A writer that was replaced fails in many ways.
            Err(_) => Ok(true),
        }
    }

    /// What the brokers had when the transaction began.
    pub fn committed(&self) -> Delivered {
        self.before.borrow().clone()
    }

    /// Commits the transaction with all that was sent.
    ///
    /// # Errors
    /// Fails if a message was not delivered, another writer with this id has begun, or
    /// nobody answers in time.
    pub fn commit(&self) -> Result<()> {
        self.flush()?;
        let committed = self.end_transaction(BaseProducer::commit_transaction, Instant::now(), || ())?;
        self.transaction(committed).map(|()| self.begun.set(None))
    }

    /// Breaks the open transaction off, if there is one: nobody will see what was sent in it.
    ///
    /// # Errors
    /// Fails if another writer with this id has begun, or nobody answers in time.
    pub fn abort(&self) -> Result<()> {
        if !self.is_open() {
            return Ok(());
        }
        let started_at = Instant::now();
        self.settle(self.connection.patience() / 2);
        // The abort blocks until the delivery reports are read.
        let discard_reports = || while self.queue.poll(Duration::ZERO).is_some() {};
        let aborted = self.end_transaction(BaseProducer::abort_transaction, started_at, discard_reports);
        discard_reports();
        self.failed.borrow_mut().take();
        self.delivered.replace(self.before.take());
        let aborted = aborted.and_then(|aborted| self.transaction(aborted));
        self.begun.set(None);
        aborted
    }

    /// Makes a commit or abort call on another thread, so that a stop signal can shorten the wait.
    ///
    /// Short calls that resume each other are not safe: a resumed call can get two results for one step.
    /// librdkafka hands the spare one to the next `begin_transaction`, which then succeeds without
    /// starting a transaction.
    fn end_transaction(
        &self,
        call: fn(&BaseProducer<Hearing>, Duration) -> KafkaResult<()>,
        started_at: Instant,
        while_waiting: impl Fn(),
    ) -> Result<KafkaResult<()>> {
        let (sender, receiver) = mpsc::channel();
        let (client, timeout) = (Arc::clone(&self.client), self.connection.patience());
        thread::spawn(move || {
            let result = call(&client, timeout);
            // The caller's reference must be the last, so that it is the caller who closes the client.
            drop(client);
            sender.send(result)
        });
        loop {
            match receiver.recv_timeout(Duration::from_millis(10)) {
                Ok(result) => return Ok(result),
                Err(RecvTimeoutError::Timeout) if started_at.elapsed() <= self.connection.patience() => {
                    while_waiting();
                }
                Err(_) => return Err(self.explain(Error::Timeout)),
            }
        }
    }

    /// Lets what was sent reach the brokers, whatever they say. A request that librdkafka drops unsent
    /// keeps its sequence numbers, and the brokers refuse the next transaction for the gap.
    fn settle(&self, most: Duration) {
        let since = Instant::now();
        while hurry(self.client.client().native_client()) > 0 && since.elapsed() < most {
            self.queue.poll(Duration::from_millis(50));
        }
    }

    fn transaction(&self, done: std::result::Result<(), KafkaError>) -> Result<()> {
        done.map_err(|error| {
            let code = error.rdkafka_error_code().unwrap_or(Code::Unknown);
            if code == Code::Fatal {
                return self.explain(self.failure(code, ""));
            }
            let _ = self.poll(Duration::ZERO);
            self.explain(Error::of(&error, ""))
        })
    }
}

/// Who fences a writer: another one, or the coordinator, to which its transaction took too long.
fn fenced(open: Duration, connection: &Connection) -> Error {
    let most_ms = connection.config().get("transaction.timeout.ms").and_then(|ms| ms.parse().ok());
    let most = Duration::from_millis(most_ms.unwrap_or(60_000));
    if open >= most { Error::Overdue(most.as_secs()) } else { Error::Fenced }
}

#[cfg(test)]
mod tests {
    use rdkafka::mocking::MockCluster;
    use rdkafka::producer::DefaultProducerContext;
    use rdkafka::types::{RDKafkaApiKey, RDKafkaRespErr};

    use super::*;
    use crate::{Consumer, Isolation};

    #[test]
    fn a_message_that_was_not_delivered_is_told_although_no_other_is_sent() {
        let brokers = MockCluster::new(1).unwrap();
        brokers.create_topic("V", 1, 1).unwrap();
        let refused = RDKafkaRespErr::RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED;
        brokers.request_errors(RDKafkaApiKey::Produce, &[refused]);
        let connection = Connection::new(&[brokers.bootstrap_servers()]);
        let producer = Producer::open(&connection, Partitioner::Consistent, None, 1000).unwrap();
        producer.send(&Outgoing { topic: "V", value: Some(b"x"), ..Outgoing::default() }).unwrap();
        let until = Instant::now() + Duration::from_secs(30);
        while producer.check().is_ok() {
            assert!(Instant::now() < until, "nobody tells");
            thread::sleep(Duration::from_millis(10));
        }
    }

    /// A writer to a slow broker, with one request under way and others waiting for it.
    fn crowded(brokers: &MockCluster<'_, DefaultProducerContext>) -> (Connection, Producer) {
        brokers.create_topic("V", 8, 1).unwrap();
        let connection = Connection::new(&[brokers.bootstrap_servers()]).set("max.in.flight", "1").unwrap();
        let producer = Producer::open(&connection, Partitioner::Consistent, Some("t"), 1000).unwrap();
        producer.init_transactions().unwrap();
        write_everywhere(&producer);
        producer.flush().unwrap();
        brokers.broker_round_trip_time(1, Duration::from_millis(100)).unwrap();
        write_everywhere(&producer);
        while !producer.poll(Duration::from_millis(10)).unwrap() {}
        (connection, producer)
    }

    fn write_everywhere(producer: &Producer) {
        producer.begin().unwrap();
        for partition in (0..8).map(Some) {
            producer
                .send(&Outgoing { topic: "V", partition, value: Some(b"x"), ..Outgoing::default() })
                .unwrap();
        }
    }

    fn group(connection: &Connection) -> GroupMetadata {
        let reader = Consumer::assigned(connection, Some("g"), Isolation::Committed, &BTreeMap::new());
        reader.unwrap().group_metadata().unwrap()
    }

    #[test]
    fn a_writer_goes_on_after_it_has_broken_a_transaction_off() {
        let brokers = MockCluster::new(1).unwrap();
        let (_, producer) = crowded(&brokers);
        producer.abort().unwrap();
        write_everywhere(&producer);
        assert_eq!(producer.commit(), Ok(()));
        assert_eq!(producer.delivered().count(), 8);
    }

    #[test]
    fn a_writer_goes_on_after_the_group_has_refused_its_offsets() {
        let brokers = MockCluster::new(1).unwrap();
        let (connection, producer) = crowded(&brokers);
        let refused = RDKafkaRespErr::RD_KAFKA_RESP_ERR_ILLEGAL_GENERATION;
        brokers.request_errors(RDKafkaApiKey::TxnOffsetCommit, &[refused]);
        let next = BTreeMap::from([(Place::new("V", 0), 1)]);
        assert_eq!(producer.send_offsets(&next, group(&connection)), Err(Error::Rebalanced));
        producer.abort().unwrap();
        write_everywhere(&producer);
        assert_eq!(producer.commit(), Ok(()));
    }

    #[test]
    fn messages_that_are_dropped_tell_why_their_transaction_failed() {
        let brokers = MockCluster::new(1).unwrap();
        brokers.create_topic("V", 1, 1).unwrap();
        let connection = Connection::new(&[brokers.bootstrap_servers()]);
        let producer = Producer::open(&connection, Partitioner::Consistent, Some("t"), 1000).unwrap();
        producer.init_transactions().unwrap();
        let refused = RDKafkaRespErr::RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED;
        brokers.request_errors(RDKafkaApiKey::AddPartitionsToTxn, &[refused]);
        producer.begin().unwrap();
        producer.send(&Outgoing { topic: "V", value: Some(b"x"), ..Outgoing::default() }).unwrap();
        assert_eq!(producer.commit().unwrap_err().word(), "auth");
    }

    #[test]
    fn brokers_that_are_gone_do_not_say_that_a_writer_was_replaced() {
        let brokers = MockCluster::new(1).unwrap();
        let (connection, mut producer) = crowded(&brokers);
        let group = group(&connection);
        brokers.broker_down(1).unwrap();
        producer.connection = connection.timeout(Duration::from_secs(1));
        assert_eq!(producer.is_replaced(&Place::new("V", 0), group).unwrap_err().word(), "network");
    }

    #[test]
    fn a_transaction_that_took_too_long_is_nobodys_takeover() {
        let connection = Connection::new(&["b:1".to_owned()]).set("transaction.timeout.ms", "5000").unwrap();
        assert_eq!(fenced(Duration::from_secs(4), &connection), Error::Fenced);
        assert_eq!(fenced(Duration::from_secs(6), &connection), Error::Overdue(5));
    }

    #[test]
    fn an_offset_the_brokers_did_not_tell_is_not_the_first() {
        let mut delivered = Delivered::default();
        [-1001, 7, 8, -1001].into_iter().for_each(|offset| delivered.add("V", 0, offset));
        let run = Run { first: 7, last: 8, count: 4 };
        assert_eq!(delivered.runs().collect::<Vec<_>>(), [(Place::new("V", 0), run)]);
    }
}

//! The Kafka consumer.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _, ConsumerGroupMetadata};
use rdkafka::error::RDKafkaErrorCode as Code;
use rdkafka::{Offset, TopicPartitionList};

use crate::cluster::{create_consumer, fetch_committed, fetch_metadata, retry_without_coordinator};
use crate::diagnostics::Diagnostics;
use crate::native::{FetchQueue, Queue, QueueEvent};
use crate::pool::Lease;
use crate::{CommittedOffset, Connection, Error, Isolation, Message, Result, TopicPartition};

/// Kafka consumer that reads manually assigned partitions or those that its group assigns.
///
/// The caller always supplies the start offsets, so no message is silently skipped because an offset no
/// longer exists. Offsets are never committed automatically.
pub struct Consumer {
    fetch_queue: RefCell<FetchQueue>,
    /// The queue of rebalances, errors and logs.
    queue: Queue,
    _lease: Lease,
    client: Arc<BaseConsumer<Diagnostics>>,
    /// Dropped after the queues and `client`.
    _closer: BackgroundCloser,
    connection: Connection,
    has_fetched_metadata: Cell<bool>,
    /// Whether the caller named the group; otherwise the group ID is a placeholder.
    has_group: bool,
}

/// Holds the last reference to a client and closes it on another thread.
///
/// Closing hangs forever if the client leaves its group before it has responded to an announced rebalance, as
/// happens to a fenced member.
pub(crate) struct BackgroundCloser(Option<Arc<BaseConsumer<Diagnostics>>>);

/// The longest time that a rebalance or an error waits while there are no messages.
const EVENT_CHECK_INTERVAL: Duration = Duration::from_millis(25);

/// The maximum time to wait for a client to close.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

impl BackgroundCloser {
    pub(crate) fn new(client: &Arc<BaseConsumer<Diagnostics>>) -> Self {
        Self(Some(Arc::clone(client)))
    }
}

impl Drop for BackgroundCloser {
    fn drop(&mut self) {
        let (sender, receiver) = mpsc::channel::<()>();
        let client = self.0.take();
        thread::spawn(move || drop((client, sender)));
        let _ = receiver.recv_timeout(CLOSE_TIMEOUT);
    }
}

/// The result of polling a [`Consumer`].
#[derive(Debug)]
pub enum Event<'a> {
    /// A message read from one of the assigned partitions.
    Message(Message<'a>),
    /// The consumer has reached the current end of the partition, at this offset. The offset lies after any
    /// transaction markers.
    PartitionEof(TopicPartition, i64),
    /// The group assigned these partitions; respond with [`Consumer::assign`].
    Assigned(Vec<TopicPartition>),
    /// The group revoked these partitions; respond with [`Consumer::unassign`].
    Revoked(Vec<TopicPartition>),
    /// The poll produced nothing for the caller to handle.
    Idle,
}

/// The log message of a member that its group fenced although it was not
/// [replaced](crate::Producer::is_replaced).
pub const REJOIN_MESSAGE: &str =
    "the group dropped this member, but no other relay took over its --txn-id: joining again";

/// The consumer's group membership, which a transaction needs to commit the group's offsets.
pub struct GroupMetadata(pub(crate) ConsumerGroupMetadata);

impl Consumer {
    /// Creates a consumer that reads the given partitions from the given offsets. With a `group`, it can
    /// commit offsets for that group.
    ///
    /// # Errors
    /// Fails if the settings are invalid.
    pub fn assigned(
        connection: &Connection,
        group: Option<&str>,
        isolation: Isolation,
        offsets: &BTreeMap<TopicPartition, i64>,
    ) -> Result<Self> {
        // librdkafka creates a consumer queue only if a group ID is set. Setting one does not join the group.
        let mut consumer = Self::open(connection, group.unwrap_or("bareplane"), None, isolation)?;
        consumer.has_group = group.is_some();
        consumer.assign(offsets)?;
        Ok(consumer)
    }

    /// Creates a consumer that joins `group` and receives its partitions through [`Event::Assigned`].
    ///
    /// With an `instance` ID (static membership), a new consumer with the same ID takes over immediately, and
    /// the old one gets [`Error::Fenced`].
    ///
    /// # Errors
    /// Fails if the settings are invalid.
    pub fn subscribed(
        connection: &Connection,
        group: &str,
        instance: Option<&str>,
        isolation: Isolation,
        topics: &[&str],
    ) -> Result<Self> {
        let consumer = Self::open(connection, group, instance, isolation)?;
        consumer.prefetch_metadata(topics.first().copied())?;
        consumer.client.subscribe(topics).map_err(|error| Error::from_rdkafka(&error, ""))?;
        Ok(consumer)
    }

    /// Fetches metadata once up front; otherwise librdkafka discovers brokers and leaders only periodically.
    fn prefetch_metadata(&self, topic: Option<&str>) -> Result<()> {
        if topic.is_none() || self.has_fetched_metadata.replace(true) {
            return Ok(());
        }
        fetch_metadata(&self.client, topic, &self.connection).map(drop)
    }

    fn open(
        connection: &Connection,
        group: &str,
        instance: Option<&str>,
        isolation: Isolation,
    ) -> Result<Self> {
        #[cfg(target_env = "gnu")]
        crate::heap::trim_periodically();
        let (client, lease) = create_consumer(connection, Some(group), instance, isolation)?;
        let native_client = client.client().native_client();
        let (queue, fetch_queue) = Queue::consumer(native_client)
            .zip(FetchQueue::new(native_client))
            .ok_or_else(|| Error::Other("librdkafka has no queue".to_owned()))?;
        let connection = connection.clone();

        let has_fetched_metadata = Cell::new(false);
        Ok(Self {
            fetch_queue: RefCell::new(fetch_queue),
            queue,
            _lease: lease,
            _closer: BackgroundCloser::new(&client),
            client,
            connection,
            has_fetched_metadata,
            has_group: true,
        })
    }

    /// Waits for the next event. Must be called again within `max.poll.interval.ms`.
    ///
    /// # Errors
    /// Fails on permanent errors: a missing topic, denied access, or an offset that no longer exists. An
    /// unreachable broker is not an error, because it may come back.
    #[inline]
    pub fn poll(&self, timeout: Duration) -> Result<Event<'_>> {
        let batched_event = self.fetch_queue.borrow_mut().pop();
        match batched_event.or_else(|| self.wait_for_event(timeout)) {
            Some(QueueEvent::Message(message)) => Ok(Event::Message(message)),
            None => Ok(Event::Idle),
            Some(event) => self.handle_event(event),
        }
    }

    /// Returns the next event of either queue. Only one can be waited on, so the other is looked at in between.
    fn wait_for_event(&self, timeout: Duration) -> Option<QueueEvent<'_>> {
        let mut time_left = timeout;
        loop {
            let wait = time_left.min(EVENT_CHECK_INTERVAL);
            let event = self.queue.poll(Duration::ZERO).or_else(|| self.fetch_queue.borrow_mut().fetch(wait));
            time_left = time_left.saturating_sub(wait);
            if event.is_some() || time_left.is_zero() {
                return event;
            }
        }
    }

    #[cold]
    fn handle_event<'a>(&'a self, event: QueueEvent<'a>) -> Result<Event<'a>> {
        let diagnostics = self.client.context();
        match event {
            QueueEvent::Message(message) => Ok(Event::Message(message)),
            QueueEvent::PartitionEof(partition, offset) => Ok(Event::PartitionEof(partition, offset)),
            QueueEvent::Assign(partitions) => Ok(Event::Assigned(partitions)),
            QueueEvent::Revoke(partitions) => Ok(Event::Revoked(partitions)),
            QueueEvent::Log(facility, text) => {
                diagnostics.record_log(&facility, &text);
                Ok(Event::Idle)
            }
            QueueEvent::Error(code, text) => {
                let code = Code::from(code);
                if code == Code::GroupAuthorizationFailed && !self.has_group {
                    // librdkafka looks up a coordinator even for the placeholder group.
                    return Ok(Event::Idle);
                }

                diagnostics.record_error(code, &text);
                if let Some(error) = diagnostics.auth_error() {
                    return Err(error);
                }
                if code == Code::Fatal {
                    let (cause, text) = self.client.client().fatal_error().unwrap_or((code, text));
                    return Err(match Error::from_code(cause, "") {
                        Error::Other(_) => Error::Other(text),
                        error => error,
                    });
                }

                match Error::from_code(code, &text) {
                    Error::NoSuchTopic(_) => Err(Error::NoSuchTopic(topic_from_error(&text))),
                    Error::Auth(_) if code == Code::Authentication && diagnostics.record_lapse(&text) => {
                        Ok(Event::Idle)
                    }
                    Error::Auth(_) => Err(Error::Auth(text)),
                    Error::Fenced => Err(Error::Fenced),
                    _ if matches!(code, Code::AutoOffsetReset | Code::OffsetOutOfRange) => {
                        Err(Error::OffsetOutOfRange(text))
                    }
                    // librdkafka retries all other errors itself.
                    _ => Ok(Event::Idle),
                }
            }
            QueueEvent::Delivered(_) | QueueEvent::Other => Ok(Event::Idle),
        }
    }

    /// Adds the recorded connection failure, if any, to a network error or timeout.
    pub fn explain(&self, error: Error) -> Error {
        self.client.context().explain(error)
    }

    /// Replaces the assignment with the given partitions, starting at the given offsets.
    ///
    /// # Errors
    /// Fails if the client has had a fatal error.
    pub fn assign(&self, offsets: &BTreeMap<TopicPartition, i64>) -> Result<()> {
        self.prefetch_metadata(offsets.keys().next().map(|partition| partition.topic.as_str()))?;
        let assignment = partition_list(offsets.iter().map(|(partition, offset)| (partition, *offset)))?;
        self.fetch_queue.borrow_mut().set_partitions(self.client.client().native_client(), offsets.keys());
        self.client.assign(&assignment).map_err(|error| Error::from_rdkafka(&error, ""))
    }

    /// Clears the assignment until the group assigns partitions again.
    ///
    /// # Errors
    /// Fails if the client has had a fatal error.
    pub fn unassign(&self) -> Result<()> {
        self.fetch_queue.borrow_mut().set_partitions(self.client.client().native_client(), []);
        self.client.unassign().map_err(|error| Error::from_rdkafka(&error, ""))
    }

    /// Pauses a partition. It stays paused even if it is assigned again.
    ///
    /// # Errors
    /// Fails if the client does not know the partition.
    pub fn pause(&self, partition: &TopicPartition) -> Result<()> {
        self.fetch_queue.borrow_mut().discard(partition);
        let paused_partitions = partition_list([(partition, 0)])?;
        self.client
            .pause(&paused_partitions)
            .map_err(|error| Error::from_rdkafka(&error, &partition.topic))?;
        // librdkafka always returns success and stores any error in the list element.
        for element in &paused_partitions.elements() {
            element.error().map_err(|error| Error::from_rdkafka(&error, element.topic()))?;
        }
        Ok(())
    }

    /// Leaves the group, so that the other members need not wait for the session timeout.
    pub fn leave(self) {
        self.client.unsubscribe();
        // The partitions are revoked first; only then does librdkafka send the request to leave.
        let deadline = Instant::now() + Duration::from_secs(2);
        let mut is_unassigned = false;

        while Instant::now() < deadline {
            match self.queue.poll(Duration::from_millis(if is_unassigned { 50 } else { 200 })) {
                Some(QueueEvent::Revoke(_)) => is_unassigned = self.unassign().is_ok(),
                None if is_unassigned => return,
                _ => {}
            }
        }
    }

    /// Whether the group reassigned this consumer's partitions before it released them.
    pub fn is_assignment_lost(&self) -> bool {
        self.client.assignment_lost()
    }

    /// Returns the group's committed offsets, omitting partitions that have none. Waits for pending
    /// transactional offset commits.
    ///
    /// # Errors
    /// Fails if the request times out.
    pub fn committed(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, CommittedOffset>> {
        fetch_committed(&self.client, partitions, &self.connection, |error| self.explain(error))
    }

    /// Commits the group's offsets, each of which is that of the next message to consume.
    ///
    /// # Errors
    /// Fails if the partitions are no longer assigned to this consumer, or the request times out.
    pub fn commit(&self, offsets: &BTreeMap<TopicPartition, CommittedOffset>) -> Result<()> {
        if offsets.is_empty() {
            return Ok(());
        }
        let commit_offsets = commit_list(offsets)?;
        retry_without_coordinator(&self.connection, || self.client.commit(&commit_offsets, CommitMode::Sync))
            .map_err(|error| self.explain(Error::from_rdkafka(&error, "")))
    }

    /// Returns the consumer's group membership.
    ///
    /// # Errors
    /// Fails if the client has had a fatal error.
    pub fn group_metadata(&self) -> Result<GroupMetadata> {
        self.client
            .group_metadata()
            .map(GroupMetadata)
            .ok_or_else(|| Error::Other("librdkafka knows no group".to_owned()))
    }
}

impl Drop for Consumer {
    fn drop(&mut self) {
        // The next user of the client expects no assignment, and no paused partition.
        if self.connection.client_pool().is_some() {
            let assignment = self.client.assignment().unwrap_or_default();
            let _ = self.unassign();
            let _ = self.client.resume(&assignment);
        }

        // After a lost assignment, librdkafka would wait forever for the response to the rebalance.
        if self.is_assignment_lost() {
            let _ = self.unassign();
        }
    }
}

pub(crate) fn partition_list<'a>(
    partitions: impl IntoIterator<Item = (&'a TopicPartition, i64)>,
) -> Result<TopicPartitionList> {
    let mut partition_offsets = TopicPartitionList::new();
    for (partition, offset) in partitions {
        partition_offsets
            .add_partition_offset(&partition.topic, partition.partition, Offset::Offset(offset))
            .map_err(|error| Error::from_rdkafka(&error, &partition.topic))?;
    }
    Ok(partition_offsets)
}

/// Returns offsets with their metadata, as librdkafka commits them.
pub(crate) fn commit_list(offsets: &BTreeMap<TopicPartition, CommittedOffset>) -> Result<TopicPartitionList> {
    let partition_offsets =
        partition_list(offsets.iter().map(|(partition, committed)| (partition, committed.offset)))?;
    for (mut element, committed) in partition_offsets.elements().into_iter().zip(offsets.values()) {
        element.set_metadata(&committed.metadata);
    }
    Ok(partition_offsets)
}

/// Extracts the topic name `V` from `Subscribed topic not available: V: Broker: Unknown topic or partition`.
fn topic_from_error(text: &str) -> String {
    let name_and_cause = text.split_once("not available: ").and_then(|(_, rest)| rest.split_once(": "));
    name_and_cause.map_or_else(|| text.to_owned(), |(name, _)| name.to_owned())
}

#[cfg(test)]
mod tests {
    use rdkafka::mocking::MockCluster;
    use rdkafka::producer::DefaultProducerContext;
    use rdkafka::types::{RDKafkaApiKey, RDKafkaRespErr};

    use super::*;
    use crate::{OutgoingMessage, Partitioner, Producer};

    fn committed_at(offset: i64) -> BTreeMap<TopicPartition, CommittedOffset> {
        BTreeMap::from([(TopicPartition::new("V", 0), CommittedOffset { offset, metadata: "m".to_owned() })])
    }

    /// Polls until partitions are assigned or revoked.
    fn next_rebalance(consumer: &Consumer) -> Event<'_> {
        let deadline = Instant::now() + Duration::from_secs(30);
        loop {
            match consumer.poll(Duration::from_millis(100)).unwrap() {
                event @ (Event::Assigned(_) | Event::Revoked(_)) => return event,
                _ => assert!(Instant::now() < deadline, "no rebalance event arrived"),
            }
        }
    }

    /// Returns mock brokers and a consumer whose commit has just shown that the group evicted it.
    fn evicted_consumer() -> (MockCluster<'static, DefaultProducerContext>, Consumer) {
        let brokers = MockCluster::new(1).unwrap();
        brokers.create_topic("V", 1, 1).unwrap();
        let connection = Connection::new(&[brokers.bootstrap_servers()]);
        let consumer = Consumer::subscribed(&connection, "g", None, Isolation::Committed, &["V"]).unwrap();
        assert!(
            matches!(next_rebalance(&consumer), Event::Assigned(partitions) if partitions == [TopicPartition::new("V", 0)])
        );

        let offsets = BTreeMap::from([(TopicPartition::new("V", 0), 0)]);
        consumer.assign(&offsets).unwrap();
        let unknown_member_code = RDKafkaRespErr::RD_KAFKA_RESP_ERR_UNKNOWN_MEMBER_ID;
        brokers.request_errors(RDKafkaApiKey::OffsetCommit, &[unknown_member_code]);
        assert_eq!(consumer.commit(&committed_at(0)), Err(Error::Rebalanced));
        (brokers, consumer)
    }

    #[test]
    fn reports_revoked_partitions_after_a_failed_commit() {
        let (_brokers, consumer) = evicted_consumer();
        assert!(matches!(next_rebalance(&consumer), Event::Revoked(_)));
        consumer.unassign().unwrap();
    }

    #[test]
    fn offset_requests_wait_for_the_coordinator() {
        let brokers = MockCluster::new(1).unwrap();
        brokers.create_topic("V", 1, 1).unwrap();
        let connection = Connection::new(&[brokers.bootstrap_servers()]);
        let consumer =
            Consumer::assigned(&connection, Some("g"), Isolation::Committed, &BTreeMap::new()).unwrap();
        let partition = TopicPartition::new("V", 0);
        let errors = [
            [RDKafkaRespErr::RD_KAFKA_RESP_ERR_NOT_COORDINATOR; 4],
            [RDKafkaRespErr::RD_KAFKA_RESP_ERR_COORDINATOR_LOAD_IN_PROGRESS; 4],
        ];
        brokers.request_errors(RDKafkaApiKey::OffsetCommit, errors.as_flattened());

        consumer.commit(&committed_at(7)).unwrap();
        brokers.request_errors(RDKafkaApiKey::OffsetFetch, errors.as_flattened());
        assert_eq!(consumer.committed(std::slice::from_ref(&partition)), Ok(committed_at(7)));

        let refusal = RDKafkaRespErr::RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED;
        brokers.request_errors(RDKafkaApiKey::OffsetFetch, &[refusal]);
        assert!(matches!(consumer.committed(&[partition]), Err(Error::Auth(_))));
    }

    #[test]
    fn each_assignment_delivers_from_its_own_offset_to_the_end() {
        let brokers = MockCluster::new(1).unwrap();
        brokers.create_topic("V", 1, 1).unwrap();
        let connection = Connection::new(&[brokers.bootstrap_servers()]);
        let producer = Producer::open(&connection, Partitioner::default(), None, 1000).unwrap();
        for _ in 0..1000 {
            producer
                .send(&OutgoingMessage { topic: "V", value: Some(b"x"), ..OutgoingMessage::default() })
                .unwrap();
        }

        producer.flush().unwrap();
        let consumer = Consumer::assigned(&connection, None, Isolation::Committed, &BTreeMap::new()).unwrap();

        // The first two assignments end in the middle of a batch.
        for (start, end) in [(0, 10), (500, 510), (5, 1001)] {
            consumer.assign(&BTreeMap::from([(TopicPartition::new("V", 0), start)])).unwrap();
            let deadline = Instant::now() + Duration::from_secs(30);
            let mut next = start;
            while next < end {
                assert!(Instant::now() < deadline, "offset {next} does not arrive");
                match consumer.poll(Duration::from_millis(100)).unwrap() {
                    Event::Message(message) => assert_eq!(message.offset(), next),
                    Event::PartitionEof(_, offset) => assert_eq!((offset, next), (1000, 1000)),
                    _ => continue,
                }
                next += 1;
            }
        }
    }

    #[test]
    fn fails_to_pause_an_unassigned_partition() {
        let connection = Connection::new(&["127.0.0.1:1".to_owned()]);
        let no_offsets = BTreeMap::new();
        let consumer = Consumer::assigned(&connection, None, Isolation::Committed, &no_offsets).unwrap();
        let pause_result = consumer.pause(&TopicPartition::new("V", 0));
        assert_eq!(pause_result, Err(Error::NoSuchTopic("V".to_owned())));
    }

    #[test]
    fn drop_finishes_during_an_unanswered_rebalance() {
        let (_brokers, consumer) = evicted_consumer();
        assert!(matches!(next_rebalance(&consumer), Event::Revoked(_)));
        let dropper = thread::spawn(move || drop(consumer));
        let deadline = Instant::now() + Duration::from_secs(30);
        while !dropper.is_finished() {
            assert!(Instant::now() < deadline, "dropping the consumer hangs");
            thread::sleep(Duration::from_millis(10));
        }
    }
}

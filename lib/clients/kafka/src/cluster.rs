//! Queries for topics, offsets and consumer groups.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use process::Retry;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::metadata::Metadata;
use rdkafka::{Offset, TopicPartitionList};

use crate::diagnostics::Diagnostics;
use crate::pool::{Lease, LeasedClient};
use crate::{Connection, Error, Isolation, NewTopic, Result, TopicIdentity, TopicPartition};

/// Client for topic metadata, offsets and consumer groups. It changes nothing but missing topics, on request.
pub struct Cluster {
    _lease: Lease,
    client: Arc<BaseConsumer<Diagnostics>>,
    connection: Connection,
    /// The number of brokers in the last metadata response, and the time of that response.
    last_broker_count: Mutex<Option<(usize, Instant)>>,
}

/// The time for which a response's number of brokers counts as current.
const BROKER_COUNT_LIFETIME: Duration = Duration::from_secs(1);

/// The metadata of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    /// The name that identifies the topic in the cluster.
    pub name: String,
    /// The partitions, sorted by number.
    pub partitions: Vec<Partition>,
}

/// The metadata of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    /// The partition number, starting at 0.
    pub id: i32,
    /// The ID of the leader broker; `None` while there is no leader.
    pub leader: Option<i32>,
    /// The IDs of the brokers that hold a replica.
    pub replicas: Vec<i32>,
}

/// A consumer group's committed offset in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The offset of the next message to consume.
    pub offset: i64,
    /// The metadata string committed with the offset; empty if there is none.
    pub metadata: String,
}

/// A consumer group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    /// The consumer group's ID (`group.id`).
    pub name: String,
    /// The state reported by the broker: `Stable`, `Empty`, `PreparingRebalance`, `CompletingRebalance` or
    /// `Dead`.
    pub state: String,
    /// The number of consumers that currently belong to the group.
    pub members: usize,
}

/// Special timestamps of a `ListOffsets` request that select the start and the end of a partition.
const EARLIEST: Offset = Offset::Beginning;
const LATEST: Offset = Offset::End;

impl Cluster {
    pub(crate) fn open(connection: &Connection, isolation: Isolation) -> Result<Self> {
        let (client, lease) = create_consumer(connection, None, None, isolation)?;
        Ok(Self {
            _lease: lease,
            client,
            connection: connection.clone(),
            last_broker_count: Mutex::default(),
        })
    }

    /// Fetches the metadata of one topic, or of all.
    fn metadata(&self, topic: Option<&str>) -> Result<Metadata> {
        let metadata = fetch_metadata(&self.client, topic, &self.connection)?;
        let broker_count = (metadata.brokers().len(), Instant::now());
        *self.last_broker_count.lock().unwrap_or_else(PoisonError::into_inner) = Some(broker_count);
        Ok(metadata)
    }

    /// Lists all topics except Kafka's internal ones, sorted by name.
    ///
    /// # Errors
    /// Fails if the request times out.
    pub fn topics(&self) -> Result<Vec<Topic>> {
        let metadata = self.metadata(None)?;
        let mut topics: Vec<_> = metadata
            .topics()
            .iter()
            .filter(|topic| !topic.name().starts_with("__"))
            .map(convert_topic)
            .collect();
        topics.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(topics)
    }

    /// Returns the metadata of a topic that is expected to exist, retrying while a new topic propagates.
    ///
    /// # Errors
    /// Fails if the topic is still missing after 2 s, or the request times out.
    pub fn wait_for_topic(&self, name: &str) -> Result<Topic> {
        retry_missing_topic(|| self.topic(name))
    }

    /// Creates a topic unless it exists, and waits until a broker lists it. A busy broker does so long after the
    /// controller has responded.
    ///
    /// # Errors
    /// Fails if the brokers reject the topic, or do not list it within the timeout.
    pub fn ensure_topic(&self, topic: &NewTopic) -> Result<()> {
        let timeout = self.connection.request_timeout();
        match crate::native::create_topic(self.client.client().native_client(), topic, timeout) {
            Ok(()) | Err(Error::TopicExists(_)) => {}
            Err(error) => return Err(drain_and_explain(&self.client, error)),
        }

        let retry = Retry::new(Duration::from_millis(10), Duration::from_millis(200)).timeout(timeout);
        retry.run_if(|error| matches!(error, Error::NoSuchTopic(_)), || self.topic(&topic.name)).map(drop)
    }

    /// Returns a topic's metadata as the responding broker currently has it.
    ///
    /// # Errors
    /// Fails if the topic does not exist, or the request times out.
    pub fn topic(&self, name: &str) -> Result<Topic> {
        let metadata = self.metadata(Some(name))?;
        let Some(topic) = metadata.topics().iter().find(|topic| topic.name() == name) else {
            return Err(Error::NoSuchTopic(name.to_owned()));
        };
        match topic.error() {
            Some(code) => Err(Error::from_code(code.into(), name)),
            None => Ok(convert_topic(topic)),
        }
    }

    /// Returns a topic's ID (KIP-516) in hexadecimal. A topic that was deleted and created again has another
    /// one, as has a topic of the same name in another cluster. `None` from brokers older than 2.8.
    ///
    /// # Errors
    /// Fails if the topic is still missing after 2 s, or the request times out.
    pub fn topic_id(&self, name: &str) -> Result<Option<String>> {
        retry_missing_topic(|| with_retries(&self.connection, |wait| self.request_topic_id(name, wait)))
    }

    /// Asks a broker that has just responded, so that one that is down causes no wait.
    fn request_topic_id(&self, name: &str, timeout: Duration) -> Result<Option<String>> {
        let metadata = self.explain_result(self.client.fetch_metadata(Some(name), timeout), name)?;
        let mut broker_ids = metadata.brokers().iter().map(rdkafka::metadata::MetadataBroker::id);
        // The connection to a bootstrap address has no broker ID.
        let broker = Some(metadata.orig_broker_id()).filter(|id| *id >= 0).or_else(|| broker_ids.next());
        crate::native::topic_id(self.client.client().native_client(), name, broker, timeout)
    }

    /// Returns the IDs that tell a topic from others of the same name.
    ///
    /// # Errors
    /// See [`Cluster::topic_id`].
    pub fn topic_identity(&self, name: &str) -> Result<TopicIdentity> {
        let topic_id = self.topic_id(name)?;
        // The metadata response that has just arrived carries the cluster's ID, if there is one.
        Ok(TopicIdentity { topic_id, cluster_id: self.client.client().fetch_cluster_id(Duration::ZERO) })
    }

    /// Whether a topic has been deleted and created again since it had this identity. Meant for periodic
    /// checks: it is false if the brokers do not respond at once.
    pub fn is_recreated(&self, name: &str, identity: &TopicIdentity) -> bool {
        identity.topic_id.is_some()
            && self
                .request_topic_id(name, Duration::from_secs(1))
                .is_ok_and(|topic_id| TopicIdentity { topic_id, cluster_id: None }.differs_from(identity))
    }

    /// Returns the number of brokers.
    ///
    /// # Errors
    /// Fails if the request times out.
    pub fn broker_count(&self) -> Result<usize> {
        // A request that names no topic lists them all.
        let last_count = *self.last_broker_count.lock().unwrap_or_else(PoisonError::into_inner);
        match last_count {
            Some((count, received_at)) if received_at.elapsed() < BROKER_COUNT_LIFETIME => Ok(count),
            _ => Ok(self.metadata(None)?.brokers().len()),
        }
    }

    /// Returns the IDs of the running brokers, in ascending order.
    ///
    /// # Errors
    /// Fails if the request times out.
    pub fn broker_ids(&self) -> Result<Vec<i32>> {
        let metadata = self.metadata(None)?;
        let mut ids: Vec<_> = metadata.brokers().iter().map(rdkafka::metadata::MetadataBroker::id).collect();
        ids.sort_unstable();
        Ok(ids)
    }

    /// Returns the offset of each partition's first message.
    ///
    /// # Errors
    /// Fails if a partition does not exist, or the request times out.
    pub fn start_offsets(&self, partitions: &[TopicPartition]) -> Result<BTreeMap<TopicPartition, i64>> {
        self.offsets(partitions, EARLIEST)
    }

    /// Returns the offset that each partition's next message will get. Under `read_committed` this is the
    /// last stable offset.
    ///
    /// # Errors
    /// Fails if a partition does not exist, or the request times out.
    pub fn end_offsets(&self, partitions: &[TopicPartition]) -> Result<BTreeMap<TopicPartition, i64>> {
        self.offsets(partitions, LATEST)
    }

    /// Returns end offsets that include every transaction committed so far.
    ///
    /// A commit is acknowledged to the producer before its markers are written. This waits for the markers,
    /// but at most 2 s, because a transaction may stay open.
    ///
    /// # Errors
    /// Fails if a partition does not exist, or the request times out.
    pub fn settled_end_offsets(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, i64>> {
        let high_watermarks = self.connection.cluster_uncommitted()?.end_offsets(partitions)?;
        let started_at = Instant::now();
        loop {
            let end_offsets = self.end_offsets(partitions)?;
            if started_at.elapsed() >= PROPAGATION_TIMEOUT
                || high_watermarks.iter().all(|(partition, end)| end_offsets[partition] >= *end)
            {
                return Ok(end_offsets);
            }
            thread::sleep(Duration::from_millis(20));
        }
    }

    /// Returns the offset of each partition's first message at or after `time_ms` (milliseconds since the
    /// Unix epoch), or the end offset if there is no such message.
    ///
    /// # Errors
    /// Fails if a partition does not exist, or the request times out.
    pub fn offsets_for_time(
        &self,
        partitions: &[TopicPartition],
        time_ms: i64,
    ) -> Result<BTreeMap<TopicPartition, i64>> {
        let offsets = self.list_offsets(partitions, Offset::Offset(time_ms.max(0)))?;
        let missing_partitions: Vec<_> =
            partitions.iter().filter(|partition| !offsets.contains_key(partition)).cloned().collect();
        let mut offsets = offsets;
        if !missing_partitions.is_empty() {
            offsets.extend(self.end_offsets(&missing_partitions)?);
        }
        Ok(offsets)
    }

    fn offsets(
        &self,
        partitions: &[TopicPartition],
        position: Offset,
    ) -> Result<BTreeMap<TopicPartition, i64>> {
        let offsets = self.list_offsets(partitions, position)?;
        match partitions.iter().find(|partition| !offsets.contains_key(partition)) {
            Some(partition) => Err(Error::Other(format!("no offset is known of {partition}"))),
            None => Ok(offsets),
        }
    }

    fn list_offsets(
        &self,
        partitions: &[TopicPartition],
        timestamp: Offset,
    ) -> Result<BTreeMap<TopicPartition, i64>> {
        if partitions.is_empty() {
            return Ok(BTreeMap::new());
        }

        let mut request_list = TopicPartitionList::with_capacity(partitions.len());
        for partition in partitions {
            self.explain_result(
                request_list.add_partition_offset(&partition.topic, partition.partition, timestamp),
                &partition.topic,
            )?;
        }

        retry_without_leader(self.connection.request_timeout(), || {
            let offsets_result = self.list_offsets_once(&request_list, &partitions[0].topic);
            match offsets_result {
                // A partition that currently has no leader causes the same error.
                Err(Error::NoSuchTopic(name)) if self.has_partitions(&name, partitions) => {
                    Err(Error::NoLeader(format!("no leader for topic {name}")))
                }
                offsets_result => offsets_result,
            }
        })
    }

    /// Whether `topic` exists and has all the given partitions that belong to it.
    fn has_partitions(&self, topic: &str, partitions: &[TopicPartition]) -> bool {
        let mut requested_partitions = partitions.iter().filter(|partition| partition.topic == topic);
        self.topic(topic).is_ok_and(|topic| {
            requested_partitions.all(|partition| topic.topic_partitions().contains(partition))
        })
    }

    fn list_offsets_once(
        &self,
        list: &TopicPartitionList,
        topic: &str,
    ) -> Result<BTreeMap<TopicPartition, i64>> {
        let offsets_result = self.client.offsets_for_times(list.clone(), self.connection.request_timeout());
        let response_list = self.explain_result(offsets_result, topic)?;
        let mut offsets = BTreeMap::new();
        for element in response_list.elements() {
            self.explain_result(element.error(), element.topic())?;
            if let Offset::Offset(offset) = element.offset() {
                offsets.insert(TopicPartition::new(element.topic(), element.partition()), offset);
            }
        }
        Ok(offsets)
    }

    /// Returns the group's committed offsets, omitting partitions that have none.
    ///
    /// # Errors
    /// Fails if the request times out.
    pub fn committed(
        &self,
        group: &str,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, CommittedOffset>> {
        let (consumer, _registration) =
            create_consumer(&self.connection, Some(group), None, Isolation::Committed)?;
        fetch_committed(&consumer, partitions, &self.connection, |error| drain_and_explain(&consumer, error))
    }

    /// Returns all offsets that a group has committed.
    ///
    /// # Errors
    /// Fails if the request times out.
    pub fn all_committed(&self, group: &str) -> Result<BTreeMap<TopicPartition, CommittedOffset>> {
        let mut retry = retry_for(self.connection.request_timeout());

        loop {
            // librdkafka crashes on NOT_COORDINATOR in a client without a group, and it keeps the old coordinator in
            // its cache. So each attempt gets a client of the group.
            let (consumer, _registration) =
                create_consumer(&self.connection, Some(group), None, Isolation::Committed)?;
            let client = consumer.client().native_client();

            match crate::native::group_offsets(client, group, self.connection.request_timeout()) {
                Err(Error::NoSuchGroup(_)) => return Ok(BTreeMap::new()),
                // The timeout shrinks on a stop request.
                Err(Error::Network(_))
                    if retry.elapsed() < self.connection.request_timeout() && retry.wait(None).is_ok() => {}
                result => return result.map_err(|error| drain_and_explain(&consumer, error)),
            }
        }
    }

    /// Lists all consumer groups, sorted by name.
    ///
    /// # Errors
    /// Fails if the request times out.
    pub fn groups(&self) -> Result<Vec<Group>> {
        self.wait_for_broker()?;
        let group_list =
            self.explain_result(self.client.fetch_group_list(None, self.connection.request_timeout()), "")?;
        let mut groups: Vec<_> = group_list.groups().iter().map(convert_group).collect();
        groups.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(groups)
    }

    /// Describes one consumer group.
    ///
    /// # Errors
    /// Fails if the group does not exist, or the request times out.
    pub fn group(&self, name: &str) -> Result<Group> {
        self.wait_for_broker()?;
        let group_list = self.explain_result(
            self.client.fetch_group_list(Some(name), self.connection.request_timeout()),
            name,
        )?;
        let group = group_list.groups().iter().find(|group| group.name() == name).map(convert_group);
        if let Some(group) = group.filter(|group| group.state != "Dead") {
            return Ok(group);
        }

        // Kafka 4 also reports groups of the new protocol (KIP-848) as dead when they are described through
        // the old API. Its group list contains only groups that exist.
        let listed_group = self.groups()?.into_iter().find(|group| group.name == name);
        listed_group.ok_or_else(|| Error::NoSuchGroup(name.to_owned()))
    }

    /// Waits until a broker has responded, which a known cluster ID shows. A stop request shortens this wait, whereas
    /// the librdkafka call that follows would block for its whole timeout.
    fn wait_for_broker(&self) -> Result<()> {
        if self.client.client().fetch_cluster_id(Duration::ZERO).is_none() {
            fetch_metadata(&self.client, None, &self.connection)?;
        }
        Ok(())
    }

    fn explain_result<T>(&self, result: std::result::Result<T, KafkaError>, name: &str) -> Result<T> {
        explain_result(&self.client, result, name)
    }
}

/// Creates a librdkafka consumer, which acts for `group` if one is given.
pub(crate) fn create_consumer(
    connection: &Connection,
    group: Option<&str>,
    instance: Option<&str>,
    isolation: Isolation,
) -> Result<LeasedClient> {
    let mut config = connection.config();
    let isolation = if isolation == Isolation::Committed { "read_committed" } else { "read_uncommitted" };
    config
        .set("isolation.level", isolation)
        .set("enable.auto.commit", "false")
        .set("enable.auto.offset.store", "false")
        .set("enable.partition.eof", "true")
        .set("auto.offset.reset", "error");

    for (name, value) in [
        // librdkafka needs several times the size of a small message, so the prefetch queue is bounded in messages too.
        // It exceeds its bounds by one response, and must last for the backoff and the next fetch.
        ("queued.min.messages", "10000"),
        ("queued.max.messages.kbytes", "16384"),
        ("max.partition.fetch.bytes", "524288"),
        ("fetch.queue.backoff.ms", "2"),
        ("partition.assignment.strategy", "range"),
        // A newly created topic soon becomes part of the group's assignment.
        ("topic.metadata.refresh.interval.ms", "10000"),
        // Bounds how long a killed member blocks the rest of the group.
        ("session.timeout.ms", "10000"),
        ("heartbeat.interval.ms", "1000"),
        // Client telemetry costs more than some messages do.
        ("enable.metrics.push", "false"),
    ] {
        if config.get(name).is_none() {
            config.set(name, value);
        }
    }

    if let Some(group) = group {
        config.set("group.id", group);
    }
    if let Some(instance) = instance {
        config.set("group.instance.id", instance);
    }

    let create = || {
        let (client, registration) = connection
            .create_client::<BaseConsumer<Diagnostics>>(&config, |client| client.client().native_client())?;
        Ok((client, Lease::new(registration)))
    };
    match connection.client_pool() {
        Some(pool) => pool.lease(&config, create),
        None => create(),
    }
}

/// Fetches metadata. librdkafka waits for brokers that reject the client just as for brokers that are down,
/// so this uses growing timeouts and checks the cause between attempts.
pub(crate) fn fetch_metadata(
    client: &BaseConsumer<Diagnostics>,
    topic: Option<&str>,
    connection: &Connection,
) -> Result<Metadata> {
    with_retries(connection, |wait| {
        explain_result(client, client.fetch_metadata(topic, wait), topic.unwrap_or_default())
    })
}

/// Retries `request` with growing timeouts until it succeeds, fails permanently, or the connection's timeout
/// expires.
pub(crate) fn with_retries<T>(
    connection: &Connection,
    mut request: impl FnMut(Duration) -> Result<T>,
) -> Result<T> {
    let started_at = Instant::now();
    let mut attempt_timeout = Duration::from_millis(500);
    loop {
        let time_left = connection.request_timeout().saturating_sub(started_at.elapsed());
        let is_last_attempt = time_left < 2 * attempt_timeout;
        match request(if is_last_attempt { time_left } else { attempt_timeout }) {
            Err(error @ (Error::Network(_) | Error::Timeout)) if !is_last_attempt => {
                connection.report_delay(started_at.elapsed(), || error);
                attempt_timeout = (2 * attempt_timeout).min(Duration::from_secs(2));
            }
            result => return result,
        }
    }
}

/// The time that a new topic may need to reach all brokers. A topic counts as missing only after this.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(2);

/// Retries `request` while it reports a missing topic, for up to [`PROPAGATION_TIMEOUT`].
pub(crate) fn retry_missing_topic<T>(request: impl FnMut() -> Result<T>) -> Result<T> {
    retry_for(PROPAGATION_TIMEOUT).run_if(|error| matches!(error, Error::NoSuchTopic(_)), request)
}

/// Returns the retries for a state of the cluster that soon passes.
fn retry_for(timeout: Duration) -> Retry {
    Retry::new(Duration::from_millis(100), Duration::from_millis(200)).timeout(timeout)
}

/// Converts a librdkafka result and adds the recorded connection failure to its error.
pub(crate) fn explain_result<T>(
    client: &BaseConsumer<Diagnostics>,
    result: std::result::Result<T, KafkaError>,
    name: &str,
) -> Result<T> {
    result.map_err(|error| drain_and_explain(client, Error::from_rdkafka(&error, name)))
}

/// Adds the recorded connection failure to `error`.
///
/// This drains the client's queue and discards all other events. Callers that read messages or rebalance
/// events from the queue must use [`crate::Consumer::explain`] instead.
fn drain_and_explain(client: &BaseConsumer<Diagnostics>, error: Error) -> Error {
    // The connection errors are already in the queue or will arrive shortly.
    let deadline = Instant::now() + Duration::from_millis(300);
    let is_unexplained = |error: &Error| {
        matches!(error, Error::Network(_) | Error::Timeout) && !client.context().has_failure()
    };

    loop {
        match client.poll(Duration::ZERO) {
            Some(Err(KafkaError::MessageConsumption(code))) => {
                client.context().record_error(code, &code.to_string());
            }
            Some(_) => {}
            None if is_unexplained(&error) && Instant::now() < deadline => {
                std::thread::sleep(Duration::from_millis(5));
            }
            None => return client.context().explain(error),
        }
    }
}

/// Retries `request` while the partition has no leader or the contacted leader is gone.
fn retry_without_leader<T>(timeout: Duration, request: impl FnMut() -> Result<T>) -> Result<T> {
    retry_for(timeout).run_if(|error| matches!(error, Error::NoLeader(_)), request)
}

/// Retries a group's request while its coordinator is being elected, has moved or loads its offsets.
/// librdkafka looks for the new coordinator, but fails the request.
pub(crate) fn retry_without_coordinator<T>(
    connection: &Connection,
    mut request: impl FnMut() -> KafkaResult<T>,
) -> KafkaResult<T> {
    let is_transient = |code: Code| {
        matches!(code, Code::NotCoordinator | Code::CoordinatorNotAvailable | Code::CoordinatorLoadInProgress)
            || matches!(Error::from_code(code, ""), Error::NoLeader(_))
    };
    let mut retry = retry_for(connection.request_timeout());

    loop {
        match request() {
            // The timeout shrinks on a stop request.
            Err(error)
                if error.rdkafka_error_code().is_some_and(is_transient)
                    && retry.elapsed() < connection.request_timeout()
                    && retry.wait(None).is_ok() => {}
            result => return result,
        }
    }
}

/// Fetches the committed offsets of the client's group; `explain` adds the cause to an error.
pub(crate) fn fetch_committed(
    client: &BaseConsumer<Diagnostics>,
    partitions: &[TopicPartition],
    connection: &Connection,
    explain: impl Fn(Error) -> Error,
) -> Result<BTreeMap<TopicPartition, CommittedOffset>> {
    if partitions.is_empty() {
        return Ok(BTreeMap::new());
    }

    let mut request_list = TopicPartitionList::with_capacity(partitions.len());
    for partition in partitions {
        request_list.add_partition(&partition.topic, partition.partition);
    }

    let convert_error = |error: &KafkaError, topic: &str| explain(Error::from_rdkafka(error, topic));
    let request = || {
        let response_list = client.committed_offsets(request_list.clone(), connection.request_timeout())?;
        // Old brokers report the group's error for each partition.
        let first_error = response_list.elements().iter().find_map(|element| element.error().err());
        match first_error {
            Some(error) if matches!(Error::from_rdkafka(&error, ""), Error::Network(_)) => Err(error),
            _ => Ok(response_list),
        }
    };

    let response_list = retry_without_coordinator(connection, request)
        .map_err(|error| convert_error(&error, &partitions[0].topic))?;
    let mut offsets = BTreeMap::new();
    for element in response_list.elements() {
        // An error must not pass for a missing offset, or the group would start over.
        element.error().map_err(|error| convert_error(&error, element.topic()))?;
        if let Offset::Offset(offset) = element.offset() {
            let metadata = element.metadata().to_owned();
            offsets.insert(
                TopicPartition::new(element.topic(), element.partition()),
                CommittedOffset { offset, metadata },
            );
        }
    }

    Ok(offsets)
}

fn convert_topic(topic: &rdkafka::metadata::MetadataTopic) -> Topic {
    let mut partitions: Vec<_> = topic
        .partitions()
        .iter()
        .map(|partition| Partition {
            id: partition.id(),
            leader: Some(partition.leader()).filter(|leader| *leader >= 0),
            replicas: partition.replicas().to_vec(),
        })
        .collect();
    partitions.sort_by_key(|partition| partition.id);
    Topic { name: topic.name().to_owned(), partitions }
}

fn convert_group(group: &rdkafka::groups::GroupInfo) -> Group {
    let members = group.members().len();
    Group { name: group.name().to_owned(), state: group.state().to_owned(), members }
}

impl Topic {
    /// Returns a [`TopicPartition`] for each partition.
    pub fn topic_partitions(&self) -> Vec<TopicPartition> {
        self.partitions.iter().map(|partition| TopicPartition::new(&self.name, partition.id)).collect()
    }
}

#[cfg(test)]
mod tests {
    use rdkafka::mocking::MockCluster;
    use rdkafka::types::{RDKafkaApiKey, RDKafkaRespErr};

    use super::*;

    #[test]
    fn brokers_without_topic_ids_are_told_apart_by_their_cluster() {
        let clusters = [MockCluster::new(1).unwrap(), MockCluster::new(1).unwrap()];
        let [first, second] = clusters.each_ref().map(|brokers| {
            brokers.apiversion(RDKafkaApiKey::Metadata, Some(0), Some(2)).unwrap();
            brokers.create_topic("V", 1, 1).unwrap();
            Connection::new(&[brokers.bootstrap_servers()]).cluster().unwrap().topic_identity("V").unwrap()
        });
        assert!(first.topic_id.is_none() && first.differs_from(&second) && !first.differs_from(&first));
    }

    #[test]
    fn counts_the_brokers_in_the_response_for_a_missing_topic() {
        let brokers = MockCluster::new(3).unwrap();
        brokers.create_topic("V", 1, 1).unwrap();
        brokers.topic_error("V", RDKafkaRespErr::RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART).unwrap();
        let cluster = Connection::new(&[brokers.bootstrap_servers()]).cluster().unwrap();

        assert_eq!(cluster.topic("V"), Err(Error::NoSuchTopic("V".to_owned())));
        assert!(matches!(*cluster.last_broker_count.lock().unwrap(), Some((3, _))));
        assert_eq!(cluster.broker_count(), Ok(3));
    }

    #[test]
    fn asks_again_for_all_offsets_while_the_coordinator_moves() {
        let brokers = MockCluster::new(1).unwrap();
        let cluster = Connection::new(&[brokers.bootstrap_servers()]).cluster().unwrap();
        let errors = [
            RDKafkaRespErr::RD_KAFKA_RESP_ERR_NOT_COORDINATOR,
            RDKafkaRespErr::RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED,
        ];
        brokers.request_errors(RDKafkaApiKey::OffsetFetch, &errors);
        assert!(matches!(cluster.all_committed("g"), Err(Error::Auth(_))));
    }

    #[test]
    fn retries_while_a_new_leader_has_no_end_offset() {
        let brokers = MockCluster::new(1).unwrap();
        brokers.create_topic("V", 1, 1).unwrap();
        let cluster = Connection::new(&[brokers.bootstrap_servers()]).cluster().unwrap();
        let unavailable_code = RDKafkaRespErr::RD_KAFKA_RESP_ERR_OFFSET_NOT_AVAILABLE;
        brokers.request_errors(RDKafkaApiKey::ListOffsets, &[unavailable_code; 5]);
        let partition = TopicPartition::new("V", 0);
        assert_eq!(
            cluster.end_offsets(std::slice::from_ref(&partition)),
            Ok(BTreeMap::from([(partition, 0)]))
        );
    }
}

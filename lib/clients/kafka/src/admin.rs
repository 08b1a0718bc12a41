//! Topic administration.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::Thread;
use std::time::Duration;

use rdkafka::Offset;
use rdkafka::TopicPartitionList;
use rdkafka::admin::{
    AdminClient, AdminOptions, ConfigSource, NewPartitions, ResourceSpecifier, TopicResult,
};
use rdkafka::error::KafkaError;

use crate::diagnostics::Diagnostics;
use crate::login::Registration;
use crate::native::{self, Queue, QueueEvent};
use crate::{Connection, Error, Result, TopicPartition};

/// Admin client that creates, alters and deletes topics.
pub struct Admin {
    queue: Queue,
    _registration: Option<Registration>,
    client: Arc<AdminClient<Diagnostics>>,
    connection: Connection,
}

/// The specification of a topic to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewTopic {
    /// The name under which the topic is created.
    pub name: String,
    /// The number of partitions.
    pub partitions: u32,
    /// The replication factor.
    pub replicas: u16,
    /// The topic-level configuration.
    pub config: BTreeMap<String, String>,
}

/// One configuration entry of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigEntry {
    /// The value of the configuration entry; `None` if the broker hides it as sensitive.
    pub value: Option<String>,
    /// The level at which the value was set.
    pub source: ConfigOrigin,
}

/// The level at which a topic's configuration entry was set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigOrigin {
    /// An override for this topic.
    Topic,
    /// The broker configuration.
    Broker,
    /// Kafka's built-in default.
    Default,
}

impl Admin {
    pub(crate) fn open(connection: &Connection) -> Result<Self> {
        let (client, registration) = connection
            .create_client::<AdminClient<Diagnostics>>(&connection.config(), |client| {
                client.inner().native_client()
            })?;
        let queue = Queue::main(client.inner().native_client())
            .ok_or_else(|| Error::Other("librdkafka has no queue".to_owned()))?;
        Ok(Self { queue, _registration: registration, client, connection: connection.clone() })
    }

    /// Creates a topic.
    ///
    /// # Errors
    /// Fails if the topic already exists, the brokers reject it, or the request times out.
    pub fn create_topic(&self, topic: &NewTopic) -> Result<()> {
        native::create_topic(self.client.inner().native_client(), topic, self.connection.request_timeout())
            .map_err(|error| self.explain(error))
    }

    /// Deletes topics and all their messages.
    ///
    /// # Errors
    /// Fails if a topic does not exist, or the request times out.
    pub fn delete_topics(&self, names: &[&str]) -> Result<()> {
        let first_topic = names.first().copied().unwrap_or_default();
        let results = self.wait(self.client.delete_topics(names, &self.options()), first_topic)?;
        self.check_results(results)
    }

    /// Increases a topic's partition count to `count`.
    ///
    /// # Errors
    /// Fails if the topic already has that many partitions, or the request times out.
    pub fn add_partitions(&self, name: &str, count: u32) -> Result<()> {
        let request = NewPartitions::new(name, count as usize);
        let results = self.wait(self.client.create_partitions([&request], &self.options()), name)?;
        self.check_results(results)
    }

    /// Returns a topic's configuration.
    ///
    /// # Errors
    /// Fails if the topic does not exist, or the request times out.
    pub fn topic_config(&self, name: &str) -> Result<BTreeMap<String, ConfigEntry>> {
        let topic = ResourceSpecifier::Topic(name);
        let mut results = self.wait(self.client.describe_configs([&topic], &self.options()), name)?;
        let resource = match results.pop() {
            // A missing topic yields an empty description instead of an error.
            Some(Ok(resource)) if resource.entries.is_empty() => {
                return Err(Error::NoSuchTopic(name.to_owned()));
            }
            Some(Ok(resource)) => resource,
            Some(Err(code)) => return Err(Error::from_code(code, name)),
            None => return Err(Error::Other("the brokers describe no topic".to_owned())),
        };

        let convert_entry = |entry: rdkafka::admin::ConfigEntry| {
            let source = match entry.source {
                ConfigSource::DynamicTopic => ConfigOrigin::Topic,
                ConfigSource::Default | ConfigSource::Unknown => ConfigOrigin::Default,
                _ => ConfigOrigin::Broker,
            };
            (entry.name, ConfigEntry { value: entry.value, source })
        };
        Ok(resource.entries.into_iter().map(convert_entry).collect())
    }

    /// Alters the given configuration entries of a topic and keeps the others. `None` removes the topic's
    /// override.
    ///
    /// # Errors
    /// Fails if the topic does not exist, the brokers reject the change, or the request times out.
    pub fn alter_topic_config(&self, name: &str, changes: &BTreeMap<String, Option<String>>) -> Result<()> {
        native::alter_topic(
            self.client.inner().native_client(),
            name,
            changes,
            self.connection.request_timeout(),
        )
        .map_err(|error| self.explain(error))
    }

    /// Returns a topic's ID, which differs from that of a deleted topic of the same name; `None` from
    /// brokers older than 2.8.
    ///
    /// # Errors
    /// Fails if the topic does not exist, or the request times out.
    pub fn topic_id(&self, name: &str) -> Result<Option<String>> {
        native::topic_id(self.client.inner().native_client(), name, None, self.connection.request_timeout())
            .map_err(|error| self.explain(error))
    }

    /// Returns the cluster ID; `None` if no broker reports one in time.
    pub fn cluster_id(&self) -> Option<String> {
        self.client.inner().fetch_cluster_id(self.connection.request_timeout())
    }

    /// Deletes the messages before the given offsets.
    ///
    /// # Errors
    /// Fails if a partition or offset does not exist, or the request times out.
    pub fn delete_records(&self, before: &BTreeMap<TopicPartition, i64>) -> Result<()> {
        let mut partition_offsets = TopicPartitionList::with_capacity(before.len());
        for (partition, offset) in before {
            partition_offsets
                .add_partition_offset(&partition.topic, partition.partition, Offset::Offset(*offset))
                .map_err(|error| Error::from_rdkafka(&error, &partition.topic))?;
        }

        let results = self.wait(self.client.delete_records(&partition_offsets, &self.options()), "")?;
        for element in &results.elements() {
            element.error().map_err(|error| Error::from_rdkafka(&error, element.topic()))?;
        }
        Ok(())
    }

    fn options(&self) -> AdminOptions {
        let timeout = self.connection.request_timeout();
        AdminOptions::new().request_timeout(Some(timeout)).operation_timeout(Some(timeout))
    }

    fn check_results(&self, results: Vec<TopicResult>) -> Result<()> {
        results.into_iter().try_for_each(|result| match result {
            Ok(_) => Ok(()),
            Err((topic, code)) => Err(self.explain(Error::from_code(code, &topic))),
        })
    }

    fn wait<T>(
        &self,
        request: impl Future<Output = std::result::Result<T, KafkaError>>,
        name: &str,
    ) -> Result<T> {
        block_on(request).map_err(|error| self.explain(Error::from_rdkafka(&error, name)))
    }

    /// Drains the event queue and adds the recorded connection failure to `error`.
    fn explain(&self, error: Error) -> Error {
        let diagnostics = self.client.inner().context();
        while let Some(event) = self.queue.poll(Duration::ZERO) {
            match event {
                QueueEvent::Error(code, text) => diagnostics.record_error(code.into(), &text),
                QueueEvent::Log(facility, text) => diagnostics.record_log(&facility, &text),
                _ => {}
            }
        }
        diagnostics.explain(error)
    }
}

struct ThreadWaker(Thread);

impl Wake for ThreadWaker {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// Blocks until `future` is ready. librdkafka's own thread completes it within the request timeout.
fn block_on<T>(future: impl Future<Output = T>) -> T {
    let waker = Waker::from(Arc::new(ThreadWaker(std::thread::current())));
    let mut context = Context::from_waker(&waker);
    let mut future = pin!(future);
    loop {
        match future.as_mut().poll(&mut context) {
            Poll::Ready(value) => return value,
            Poll::Pending => std::thread::park(),
        }
    }
}

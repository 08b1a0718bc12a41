//! Keeps the consumer clients of a program that repeats short requests.
//!
//! The `rdkafka` crate never frees the main queue of a client, so each new one leaks some memory.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rdkafka::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::error::RDKafkaErrorCode as Code;

use crate::Result;
use crate::consumer::BackgroundCloser;
use crate::diagnostics::Diagnostics;
use crate::login::Registration;
use crate::native::{Queue, QueueEvent};

/// Keeps a client supplied with tokens, and in use: a pool hands it out again once this is dropped.
pub(crate) type Lease = Arc<Option<Registration>>;

pub(crate) type LeasedClient = (Arc<BaseConsumer<Diagnostics>>, Lease);

/// The clients that are in use or idle, the least recently leased one first.
#[derive(Default)]
pub(crate) struct ClientPool(Mutex<Vec<PooledClient>>);

struct PooledClient {
    settings: BTreeMap<String, String>,
    lease: Lease,
    client: Arc<BaseConsumer<Diagnostics>>,
    /// Dropped after `lease` and `client`.
    _closer: BackgroundCloser,
}

impl ClientPool {
    /// Returns an idle client with this configuration, or else a new one from `create`.
    pub(crate) fn lease(
        &self,
        config: &ClientConfig,
        create: impl FnOnce() -> Result<LeasedClient>,
    ) -> Result<LeasedClient> {
        let settings =
            config.config_map().into_iter().map(|(name, value)| (name.to_owned(), value.to_owned()));
        let settings = settings.collect();

        // The failures that a client has recorded would be blamed for any later timeout.
        let idle = std::iter::from_fn(|| self.take_idle(&settings)).find(|pooled| !pooled.has_failed());
        let pooled = if let Some(pooled) = idle {
            pooled
        } else {
            let (client, lease) = create()?;
            PooledClient { settings, lease, _closer: BackgroundCloser::new(&client), client }
        };

        let leased = (Arc::clone(&pooled.client), Arc::clone(&pooled.lease));
        self.clients().push(pooled);
        Ok(leased)
    }

    /// Closes the idle clients.
    pub(crate) fn close_idle(&self) {
        self.clients().retain(|pooled| !pooled.is_idle());
    }

    fn take_idle(&self, settings: &BTreeMap<String, String>) -> Option<PooledClient> {
        let mut clients = self.clients();
        let index = clients.iter().position(|pooled| pooled.is_idle() && pooled.settings == *settings)?;
        Some(clients.remove(index))
    }

    fn clients(&self) -> MutexGuard<'_, Vec<PooledClient>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PooledClient {
    fn is_idle(&self) -> bool {
        Arc::strong_count(&self.lease) == 1
    }

    /// Discards the events that have gathered, and returns whether a connection of the client has ever failed.
    fn has_failed(&self) -> bool {
        let native_client = self.client.client().native_client();
        let Some(queue) = Queue::consumer(native_client).or_else(|| Queue::main(native_client)) else {
            return true;
        };

        let diagnostics = self.client.context();
        while let Some(event) = queue.poll(Duration::ZERO) {
            match event {
                QueueEvent::Log(facility, text) => diagnostics.record_log(&facility, &text),
                // librdkafka looks up a coordinator even for the placeholder group.
                QueueEvent::Error(code, text) if Code::from(code) != Code::GroupAuthorizationFailed => {
                    diagnostics.record_error(code.into(), &text);
                }
                _ => {}
            }
        }
        diagnostics.has_failure()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use rdkafka::mocking::MockCluster;

    use super::*;
    use crate::{
        Connection, Consumer, Event, Isolation, OutgoingMessage, Partitioner, Producer, TopicPartition,
    };

    /// Returns the offsets of the messages from `offset` to the end, and leaves the partition paused.
    fn read(connection: &Connection, offset: i64) -> Vec<i64> {
        let partition = TopicPartition::new("V", 0);
        let start = BTreeMap::from([(partition.clone(), offset)]);
        let consumer = Consumer::assigned(connection, None, Isolation::Committed, &start).unwrap();

        let deadline = Instant::now() + Duration::from_secs(30);
        let mut offsets = Vec::new();
        loop {
            assert!(Instant::now() < deadline, "the partition has no end after {offsets:?}");
            match consumer.poll(Duration::from_millis(100)).unwrap() {
                Event::Message(message) => offsets.push(message.offset()),
                Event::PartitionEof(..) => break,
                _ => {}
            }
        }

        consumer.pause(&partition).unwrap();
        offsets
    }

    #[test]
    fn a_client_that_is_used_again_reads_like_a_new_one() {
        let brokers = MockCluster::new(1).unwrap();
        brokers.create_topic("V", 1, 1).unwrap();
        let connection = Connection::new(&[brokers.bootstrap_servers()]).with_client_pool();
        let producer = Producer::open(&connection, Partitioner::Consistent, None, 1000).unwrap();
        for _ in 0..3 {
            producer
                .send(&OutgoingMessage { topic: "V", value: Some(b"x"), ..OutgoingMessage::default() })
                .unwrap();
        }
        producer.flush().unwrap();

        let pool = connection.client_pool().unwrap();
        assert_eq!(read(&connection, 0), [0, 1, 2]);
        let first_client = Arc::downgrade(&pool.clients()[0].client);

        assert_eq!(read(&connection, 1), [1, 2]);
        assert_eq!(read(&connection, 3).len(), 0);
        assert_eq!((pool.clients().len(), first_client.strong_count() > 0), (1, true));
    }

    #[test]
    fn a_client_in_use_is_neither_shared_nor_closed() {
        let brokers = MockCluster::new(1).unwrap();
        let connection = Connection::new(&[brokers.bootstrap_servers()]).with_client_pool();
        let pool = connection.client_pool().unwrap();

        let _kept = connection.cluster().unwrap();
        drop(connection.cluster().unwrap());
        assert_eq!(pool.clients().len(), 2);

        connection.close_idle_clients();
        assert_eq!(pool.clients().len(), 1);
    }
}

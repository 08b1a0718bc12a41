//! Messages in.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _, ConsumerGroupMetadata};
use rdkafka::error::RDKafkaErrorCode as Code;
use rdkafka::{Offset, TopicPartitionList};

use crate::cluster::{client, metadata, read_committed};
use crate::hearing::Hearing;
use crate::native::{Queue, Told};
use crate::{Committed, Connection, Error, Isolation, Message, Place, Result};

/// Reads partitions: those it is told, or those its group gives it.
///
/// Where to begin is said by the caller, always: nothing is passed over
/// because an offset is gone. Nothing is committed by itself.
pub struct Consumer {
    queue: Queue,
    client: Arc<BaseConsumer<Hearing>>,
    /// Dropped after `queue` and `client`.
    _last: Last,
    connection: Connection,
    hastened: Cell<bool>,
    /// Whether the group is one somebody named.
    grouped: bool,
}

/// The last owner of a client. Closing one never ends if its group is left before a rebalance that
/// was announced is answered, as happens to a member that is fenced. So somebody else waits for it.
struct Last(Option<Arc<BaseConsumer<Hearing>>>);

/// So long a client may take to close.
const CLOSING: Duration = Duration::from_secs(5);

impl Drop for Last {
    fn drop(&mut self) {
        let (tell, told) = mpsc::channel::<()>();
        let client = self.0.take();
        thread::spawn(move || drop((client, tell)));
        let _ = told.recv_timeout(CLOSING);
    }
}

/// What a consumer has to tell.
#[derive(Debug)]
pub enum Event<'a> {
    /// A message.
    Message(Message<'a>),
    /// All there is in the partition has been read, for now: up to this offset,
    /// which lies behind the marks of transactions.
    End(Place, i64),
    /// The group gives these partitions; [`Consumer::take`] answers.
    Assigned(Vec<Place>),
    /// The group wants these partitions back; [`Consumer::let_go`] answers.
    Revoked(Vec<Place>),
    /// Nothing in that time.
    Nothing,
}

/// What a member says that was fenced by its group, but not [replaced](crate::Producer::is_replaced).
pub const JOINING_AGAIN: &str =
    "the group dropped this member, but nobody took over its --txn-id: joining again";

/// Who we are in the group, for a transaction that commits its offsets.
pub struct GroupMetadata(pub(crate) ConsumerGroupMetadata);

impl Consumer {
    /// Reads these partitions from these offsets on. With a group it can commit in its name.
    ///
    /// # Errors
    /// Fails if the settings make no sense.
    pub fn assigned(
        connection: &Connection,
        group: Option<&str>,
        isolation: Isolation,
        from: &BTreeMap<Place, i64>,
    ) -> Result<Self> {
        // Without a group librdkafka has no queue for a consumer; a name is no membership.
        let mut consumer = Self::open(connection, group.unwrap_or("bareplane"), None, isolation)?;
        consumer.grouped = group.is_some();
        consumer.take(from)?;
        Ok(consumer)
    }

    /// Joins a group, which says by [`Event::Assigned`] what to read. With an
    /// instance's name, another one of that name takes its place at once, and
    /// [`Error::Fenced`] tells it so.
    ///
    /// # Errors
    /// Fails if the settings make no sense.
    pub fn subscribed(
        connection: &Connection,
        group: &str,
        instance: Option<&str>,
        isolation: Isolation,
        topics: &[&str],
    ) -> Result<Self> {
        let consumer = Self::open(connection, group, instance, isolation)?;
        consumer.hasten(topics.first().copied())?;
        consumer.client.subscribe(topics).map_err(|error| Error::of(&error, ""))?;
        Ok(consumer)
    }

    /// librdkafka looks for brokers and leaders now and then, unless it is asked.
    fn hasten(&self, topic: Option<&str>) -> Result<()> {
        if topic.is_none() || self.hastened.replace(true) {
            return Ok(());
        }
        metadata(&self.client, topic, &self.connection).map(drop)
    }

    fn open(
        connection: &Connection,
        group: &str,
        instance: Option<&str>,
        isolation: Isolation,
    ) -> Result<Self> {
        let client = Arc::new(client(connection, Some(group), instance, isolation)?);
        let queue = Queue::consumer(client.client().native_client())
            .ok_or_else(|| Error::Other("librdkafka has no queue".to_owned()))?;
        let (connection, hastened) = (connection.clone(), Cell::new(false));
        Ok(Self {
            queue,
            _last: Last(Some(Arc::clone(&client))),
            client,
            connection,
            hastened,
            grouped: true,
        })
    }

    /// The next thing there is to tell. Must be asked again before the group loses
    /// patience (`max.poll.interval.ms`).
    ///
    /// # Errors
    /// Fails if trying on cannot help: no such topic, no right, an offset that is gone.
    /// A broker that is away is no error: it may come back.
    #[inline]
    pub fn poll(&self, timeout: Duration) -> Result<Event<'_>> {
        match self.queue.poll(timeout) {
            Some(Told::Message(message)) => Ok(Event::Message(message)),
            None => Ok(Event::Nothing),
            Some(told) => self.aside(told),
        }
    }

    #[cold]
    fn aside<'a>(&'a self, told: Told<'a>) -> Result<Event<'a>> {
        let hearing = self.client.context();
        match told {
            Told::Message(message) => Ok(Event::Message(message)),
            Told::End(place, offset) => Ok(Event::End(place, offset)),
            Told::Assign(places) => Ok(Event::Assigned(places)),
            Told::Revoke(places) => Ok(Event::Revoked(places)),
            Told::Log(facility, text) => {
                hearing.log_line(&facility, &text);
                Ok(Event::Nothing)
            }
            Told::Error(code, text) => {
                let code = Code::from(code);
                if code == Code::GroupAuthorizationFailed && !self.grouped {
                    // librdkafka asks for a group's coordinator where no group matters.
                    return Ok(Event::Nothing);
                }
                hearing.note(code, &text);
                if let Some(error) = hearing.turned_away() {
                    return Err(error);
                }
                if code == Code::Fatal {
                    let (cause, text) = self.client.client().fatal_error().unwrap_or((code, text));
                    return Err(match Error::of_code(cause, "") {
                        Error::Other(_) => Error::Other(text),
                        error => error,
                    });
                }
                match Error::of_code(code, &text) {
                    Error::NoSuchTopic(_) => Err(Error::NoSuchTopic(named(&text))),
                    Error::Auth(_) => Err(Error::Auth(text)),
                    Error::Fenced => Err(Error::Fenced),
                    _ if matches!(code, Code::AutoOffsetReset | Code::OffsetOutOfRange) => {
                        Err(Error::Gone(text))
                    }
                    // Everything else librdkafka tries again by itself.
                    _ => Ok(Event::Nothing),
                }
            }
            Told::Delivered(_) | Told::Other => Ok(Event::Nothing),
        }
    }

    /// Why nobody answers, if something was heard.
    pub fn explain(&self, error: Error) -> Error {
        self.client.context().explain(error)
    }

    /// Reads these from these offsets on, and nothing else.
    ///
    /// # Errors
    /// Fails if the client is broken for good.
    pub fn take(&self, from: &BTreeMap<Place, i64>) -> Result<()> {
        self.hasten(from.keys().next().map(|place| place.topic.as_str()))?;
        let list = listed(from.iter().map(|(place, offset)| (place, *offset)))?;
        self.client.assign(&list).map_err(|error| Error::of(&error, ""))
    }

    /// Reads nothing any more, until the group gives partitions again.
    ///
    /// # Errors
    /// Fails if the client is broken for good.
    pub fn let_go(&self) -> Result<()> {
        self.client.unassign().map_err(|error| Error::of(&error, ""))
    }

    /// Reads no more of this partition, also if it is taken again.
    ///
    /// # Errors
    /// Fails if the client has never heard of it.
    pub fn pause(&self, place: &Place) -> Result<()> {
        let list = listed([(place, 0)])?;
        self.client.pause(&list).map_err(|error| Error::of(&error, &place.topic))?;
        // librdkafka says yes in any case, and what went wrong beside the partition.
        list.elements()
            .iter()
            .try_for_each(|element| element.error().map_err(|error| Error::of(&error, element.topic())))
    }

    /// Leaves the group, so that the others need not wait until it is missed.
    pub fn leave(self) {
        self.client.unsubscribe();
        // What it had is taken from it first, and the farewell goes out then.
        let until = Instant::now() + Duration::from_secs(2);
        let mut left = false;
        while Instant::now() < until {
            match self.queue.poll(Duration::from_millis(if left { 50 } else { 200 })) {
                Some(Told::Revoke(_)) => left = self.let_go().is_ok(),
                None if left => return,
                _ => {}
            }
        }
    }

    /// Whether the group gave our partitions to others before we let them go.
    pub fn has_lost(&self) -> bool {
        self.client.assignment_lost()
    }

    /// How far the group has come in these; nothing for those it has no offset for.
    /// Waits for transactions that are about to commit some.
    ///
    /// # Errors
    /// Fails if nobody answers in time.
    pub fn committed(&self, places: &[Place]) -> Result<BTreeMap<Place, Committed>> {
        read_committed(&self.client, places, self.connection.patience(), |error| self.explain(error))
    }

    /// Commits that the group has come so far: the offsets of the next messages.
    ///
    /// # Errors
    /// Fails if they are not ours any more, or nobody answers in time.
    pub fn commit(&self, next: &BTreeMap<Place, i64>) -> Result<()> {
        if next.is_empty() {
            return Ok(());
        }
        let list = listed(next.iter().map(|(place, offset)| (place, *offset)))?;
        self.client.commit(&list, CommitMode::Sync).map_err(|error| self.explain(Error::of(&error, "")))
    }

    /// Who we are in the group.
    ///
    /// # Errors
    /// Fails if the client is broken for good.
    pub fn group_metadata(&self) -> Result<GroupMetadata> {
        self.client
            .group_metadata()
            .map(GroupMetadata)
            .ok_or_else(|| Error::Other("librdkafka knows no group".to_owned()))
    }
}

impl Drop for Consumer {
    fn drop(&mut self) {
        // librdkafka would wait for the answer to a group that has missed us, without an end.
        if self.has_lost() {
            let _ = self.let_go();
        }
    }
}

pub(crate) fn listed<'a>(places: impl IntoIterator<Item = (&'a Place, i64)>) -> Result<TopicPartitionList> {
    let mut list = TopicPartitionList::new();
    for (place, offset) in places {
        list.add_partition_offset(&place.topic, place.partition, Offset::Offset(offset))
            .map_err(|error| Error::of(&error, &place.topic))?;
    }
    Ok(list)
}

/// `Subscribed topic not available: V: Broker: Unknown topic or partition` as `V`.
fn named(text: &str) -> String {
    let name = text.split_once("not available: ").and_then(|(_, rest)| rest.split_once(": "));
    name.map_or_else(|| text.to_owned(), |(name, _)| name.to_owned())
}

#[cfg(test)]
mod tests {
    use rdkafka::mocking::MockCluster;
    use rdkafka::producer::DefaultProducerContext;
    use rdkafka::types::{RDKafkaApiKey, RDKafkaRespErr};

    use super::*;

    /// The next thing the group says.
    fn word(consumer: &Consumer) -> Event<'_> {
        let until = Instant::now() + Duration::from_secs(30);
        loop {
            match consumer.poll(Duration::from_millis(100)).unwrap() {
                word @ (Event::Assigned(_) | Event::Revoked(_)) => return word,
                _ => assert!(Instant::now() < until, "the group says nothing"),
            }
        }
    }

    /// A reader that learns by a commit that the group has missed it, and the brokers.
    fn missed() -> (MockCluster<'static, DefaultProducerContext>, Consumer) {
        let brokers = MockCluster::new(1).unwrap();
        brokers.create_topic("V", 1, 1).unwrap();
        let connection = Connection::new(&[brokers.bootstrap_servers()]);
        let consumer = Consumer::subscribed(&connection, "g", None, Isolation::Committed, &["V"]).unwrap();
        assert!(matches!(word(&consumer), Event::Assigned(places) if places == [Place::new("V", 0)]));
        let next = BTreeMap::from([(Place::new("V", 0), 0)]);
        consumer.take(&next).unwrap();
        let unknown = RDKafkaRespErr::RD_KAFKA_RESP_ERR_UNKNOWN_MEMBER_ID;
        brokers.request_errors(RDKafkaApiKey::OffsetCommit, &[unknown]);
        assert_eq!(consumer.commit(&next), Err(Error::Rebalanced));
        (brokers, consumer)
    }

    #[test]
    fn what_the_group_wants_back_is_told_after_a_commit_that_failed() {
        let (_brokers, consumer) = missed();
        assert!(matches!(word(&consumer), Event::Revoked(_)));
        consumer.let_go().unwrap();
    }

    #[test]
    fn a_partition_that_is_not_read_is_not_paused() {
        let connection = Connection::new(&["127.0.0.1:1".to_owned()]);
        let nothing = BTreeMap::new();
        let consumer = Consumer::assigned(&connection, None, Isolation::Committed, &nothing).unwrap();
        let told = consumer.pause(&Place::new("V", 0));
        assert_eq!(told, Err(Error::NoSuchTopic("V".to_owned())));
    }

    #[test]
    fn who_fails_before_the_group_has_its_answer_comes_to_an_end() {
        let (_brokers, consumer) = missed();
        assert!(matches!(word(&consumer), Event::Revoked(_)));
        let gone = thread::spawn(move || drop(consumer));
        let until = Instant::now() + Duration::from_secs(30);
        while !gone.is_finished() {
            assert!(Instant::now() < until, "it waits without an end");
            thread::sleep(Duration::from_millis(10));
        }
    }
}

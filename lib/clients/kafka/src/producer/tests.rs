use rdkafka::mocking::{MockCluster, MockCoordinator};
use rdkafka::producer::DefaultProducerContext;
use rdkafka::types::{RDKafkaApiKey, RDKafkaRespErr};

use super::*;
use crate::{Consumer, Isolation};

#[test]
fn reports_a_failed_delivery_without_a_further_send() {
    let brokers = MockCluster::new(1).unwrap();
    brokers.create_topic("V", 1, 1).unwrap();
    let rejection = RDKafkaRespErr::RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED;
    brokers.request_errors(RDKafkaApiKey::Produce, &[rejection]);

    let connection = Connection::new(&[brokers.bootstrap_servers()]);
    let producer = Producer::open(&connection, Partitioner::Consistent, None, 1000).unwrap();
    producer.send(&OutgoingMessage { topic: "V", value: Some(b"x"), ..OutgoingMessage::default() }).unwrap();

    let deadline = Instant::now() + Duration::from_secs(30);
    while producer.check_deliveries().is_ok() {
        assert!(Instant::now() < deadline, "the failure was not reported");
        thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn a_flush_ends_the_lingering_and_reads_the_reports_of_all_partitions() {
    let brokers = MockCluster::new(1).unwrap();
    brokers.create_topic("V", 100, 1).unwrap();
    let connection = Connection::new(&[brokers.bootstrap_servers()]).set("linger.ms", "200000").unwrap();
    let producer = Producer::open(&connection, Partitioner::Consistent, None, 1000).unwrap();
    for partition in 0..100 {
        let message =
            OutgoingMessage { topic: "V", partition: Some(partition), ..OutgoingMessage::default() };
        producer.send(&message).unwrap();
    }

    producer.flush().unwrap();
    assert_eq!(producer.delivered().ranges().count(), 100);
}

#[test]
fn finds_a_takeover_behind_an_unknown_error() {
    use RDKafkaRespErr::{RD_KAFKA_RESP_ERR_PRODUCER_FENCED, RD_KAFKA_RESP_ERR_UNKNOWN};

    let commit = |responses: &[RDKafkaRespErr]| {
        let brokers = MockCluster::new(1).unwrap();
        brokers.create_topic("V", 8, 1).unwrap();
        let connection = Connection::new(&[brokers.bootstrap_servers()]);
        let producer = Producer::open(&connection, Partitioner::Consistent, Some("t"), 1000).unwrap();
        producer.init_transactions().unwrap();
        send_to_all_partitions(&producer);
        brokers.request_errors(RDKafkaApiKey::EndTxn, responses);
        producer.commit().unwrap_err()
    };
    assert_eq!(commit(&[RD_KAFKA_RESP_ERR_UNKNOWN, RD_KAFKA_RESP_ERR_PRODUCER_FENCED]), Error::Fenced);
    assert_ne!(commit(&[RD_KAFKA_RESP_ERR_UNKNOWN]), Error::Fenced);
}

/// Returns a producer to a slow broker, with one request in flight and others queued behind it.
fn backlogged_producer(brokers: &MockCluster<'_, DefaultProducerContext>) -> (Connection, Producer) {
    brokers.create_topic("V", 8, 1).unwrap();
    let connection = Connection::new(&[brokers.bootstrap_servers()]).set("max.in.flight", "1").unwrap();
    let producer = Producer::open(&connection, Partitioner::Consistent, Some("t"), 1000).unwrap();
    producer.init_transactions().unwrap();
    send_to_all_partitions(&producer);
    producer.flush().unwrap();
    brokers.broker_round_trip_time(1, Duration::from_millis(100)).unwrap();
    send_to_all_partitions(&producer);
    while !producer.poll(Duration::from_millis(10)).unwrap() {}
    (connection, producer)
}

fn send_to_all_partitions(producer: &Producer) {
    producer.begin().unwrap();
    for partition in (0..8).map(Some) {
        producer
            .send(&OutgoingMessage { topic: "V", partition, value: Some(b"x"), ..OutgoingMessage::default() })
            .unwrap();
    }
}

fn group(connection: &Connection) -> GroupMetadata {
    let consumer = Consumer::assigned(connection, Some("g"), Isolation::Committed, &BTreeMap::new());
    consumer.unwrap().group_metadata().unwrap()
}

fn first_offset() -> BTreeMap<TopicPartition, CommittedOffset> {
    BTreeMap::from([(TopicPartition::new("V", 0), CommittedOffset { offset: 1, metadata: String::new() })])
}

/// Returns a producer whose transaction waits for a group coordinator that is down.
fn stuck_producer(brokers: &MockCluster<'_, DefaultProducerContext>, has_sent: bool) -> Producer {
    brokers.create_topic("V", 8, 1).unwrap();
    for partition in 0..8 {
        brokers.partition_leader("V", partition, Some(1)).unwrap();
    }

    brokers.coordinator(MockCoordinator::Transaction("t".to_owned()), 1).unwrap();
    brokers.coordinator(MockCoordinator::Group("g".to_owned()), 2).unwrap();
    brokers.broker_down(2).unwrap();

    let connection = Connection::new(&[brokers.bootstrap_servers()]);
    let mut producer = Producer::open(&connection, Partitioner::Consistent, Some("t"), 1000).unwrap();
    producer.init_transactions().unwrap();
    producer.begin().unwrap();
    if has_sent {
        send_to_all_partitions(&producer);
    }

    assert_eq!(producer.send_offsets(&first_offset(), group(&connection)), Err(Error::CoordinatorLost));
    producer.connection = connection.timeout(Duration::from_secs(5));
    producer
}

#[test]
fn a_stuck_producer_asks_the_brokers_whether_it_was_replaced() {
    type Brokers<'a> = MockCluster<'a, DefaultProducerContext>;

    let confirm = |has_sent: bool, prepare: fn(&Brokers)| {
        thread::spawn(move || {
            let brokers = MockCluster::new(2).unwrap();
            let producer = stuck_producer(&brokers, has_sent);
            prepare(&brokers);
            producer.confirm_not_replaced()
        })
    };

    let fence = |brokers: &Brokers| {
        let fenced = RDKafkaRespErr::RD_KAFKA_RESP_ERR_INVALID_PRODUCER_EPOCH;
        brokers.request_errors(RDKafkaApiKey::Produce, &[fenced]);
    };
    let cases = [
        (confirm(true, |_| ()), Ok(())),
        (confirm(true, fence), Err(Error::Fenced)),
        (confirm(true, |brokers| brokers.broker_down(1).unwrap()), Err(Error::MaybeReplaced)),
        (confirm(false, |_| ()), Err(Error::MaybeReplaced)),
    ];
    for (case, expected) in cases {
        assert_eq!(case.join().unwrap(), expected);
    }
}

#[test]
fn continues_after_an_aborted_transaction() {
    let brokers = MockCluster::new(1).unwrap();
    let (_, producer) = backlogged_producer(&brokers);
    producer.abort().unwrap();
    send_to_all_partitions(&producer);
    assert_eq!(producer.commit(), Ok(()));
    assert_eq!(producer.delivered().count(), 8);
}

#[test]
fn continues_after_the_group_rejects_its_offsets() {
    let brokers = MockCluster::new(1).unwrap();
    let (connection, producer) = backlogged_producer(&brokers);
    let rejection = RDKafkaRespErr::RD_KAFKA_RESP_ERR_ILLEGAL_GENERATION;
    brokers.request_errors(RDKafkaApiKey::TxnOffsetCommit, &[rejection]);
    assert_eq!(producer.send_offsets(&first_offset(), group(&connection)), Err(Error::Rebalanced));
    producer.abort().unwrap();
    send_to_all_partitions(&producer);
    assert_eq!(producer.commit(), Ok(()));
}

#[test]
fn reports_the_root_cause_of_purged_messages() {
    let brokers = MockCluster::new(1).unwrap();
    brokers.create_topic("V", 1, 1).unwrap();
    let connection = Connection::new(&[brokers.bootstrap_servers()]);
    let producer = Producer::open(&connection, Partitioner::Consistent, Some("t"), 1000).unwrap();
    producer.init_transactions().unwrap();
    let rejection = RDKafkaRespErr::RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED;
    brokers.request_errors(RDKafkaApiKey::AddPartitionsToTxn, &[rejection]);
    producer.begin().unwrap();
    producer.send(&OutgoingMessage { topic: "V", value: Some(b"x"), ..OutgoingMessage::default() }).unwrap();
    assert_eq!(producer.commit().unwrap_err().code(), "auth");
}

#[test]
fn unreachable_brokers_do_not_count_as_a_takeover() {
    let brokers = MockCluster::new(1).unwrap();
    let (connection, mut producer) = backlogged_producer(&brokers);
    let group = group(&connection);
    brokers.broker_down(1).unwrap();
    producer.connection = connection.timeout(Duration::from_secs(1));
    assert_eq!(producer.is_replaced(&TopicPartition::new("V", 0), group).unwrap_err().code(), "network");
}

#[test]
fn a_transaction_timeout_is_not_a_takeover() {
    let connection = Connection::new(&["b:1".to_owned()]).set("transaction.timeout.ms", "5000").unwrap();
    assert_eq!(classify_fencing(Duration::from_secs(4), &connection), Error::Fenced);
    assert_eq!(classify_fencing(Duration::from_secs(6), &connection), Error::TransactionTimedOut(5));
}

#[test]
fn an_unreported_offset_does_not_become_the_first() {
    let mut delivered_offsets = DeliveredOffsets::default();
    for offset in [-1001, 7, 8, -1001] {
        delivered_offsets.add("V", 0, offset);
    }
    let range = OffsetRange { first: 7, last: 8, count: 4 };
    assert_eq!(delivered_offsets.ranges().collect::<Vec<_>>(), [(TopicPartition::new("V", 0), range)]);
}

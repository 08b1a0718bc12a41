//! Reads topics, makes their brokers start new segments, and deletes the messages before those.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use cli::Context;
use kafka::{
    Admin, Cluster, ConfigOrigin, Consumer, Event, Isolation, Message, OutgoingMessage, Partitioner,
    Producer, TopicPartition,
};
use process::ShutdownInhibitor;
use streaming_records::Marks;

use crate::reconciler::Reconciler;

pub(super) type Offsets = BTreeMap<TopicPartition, i64>;
type Settings = BTreeMap<String, Option<String>>;

const SEGMENT_AGE: &str = "segment.ms";
/// The age at which a segment ends during a roll. No person sets this value, so a later run knows it as its own.
const ROLL_AGE_MS: &str = "997";
/// The time in which each broker gets a setting, and the open segments become older than that.
const ROLL_DELAY: Duration = Duration::from_millis(1500);

pub(super) struct Logs<'a> {
    reconciler: &'a Reconciler,
    /// Sees only what is committed.
    cluster: Cluster,
    admin: &'a Admin,
}

fn context(topic: &str) -> String {
    format!("reading topic {topic}")
}

impl<'a> Logs<'a> {
    pub(super) fn new(reconciler: &'a Reconciler) -> cli::Result<Self> {
        Ok(Self {
            reconciler,
            cluster: reconciler.connection.cluster().context("connecting")?,
            admin: &reconciler.admin,
        })
    }

    pub(super) fn exists(&self, topic: &str) -> cli::Result<bool> {
        match self.cluster.topic(topic) {
            Err(kafka::Error::NoSuchTopic(_)) => Ok(false),
            found => found.map(|_| true).context(context(topic)),
        }
    }

    fn partitions(&self, topic: &str) -> cli::Result<Vec<TopicPartition>> {
        Ok(self.cluster.topic(topic).context(context(topic))?.topic_partitions())
    }

    pub(super) fn start_offsets(&self, topic: &str) -> cli::Result<Offsets> {
        self.cluster.start_offsets(&self.partitions(topic)?).context(context(topic))
    }

    pub(super) fn end_offsets(&self, topic: &str) -> cli::Result<Offsets> {
        self.cluster.end_offsets(&self.partitions(topic)?).context(context(topic))
    }

    pub(super) fn read_all(&self, topic: &str, on_message: &mut dyn FnMut(&Message)) -> cli::Result<()> {
        self.read(&self.start_offsets(topic)?, &self.end_offsets(topic)?, &mut |message| {
            on_message(message);
            true
        })
    }

    /// Passes on the committed messages between two sets of offsets, while `on_message` returns true.
    pub(super) fn read(
        &self,
        starts: &Offsets,
        ends: &Offsets,
        on_message: &mut dyn FnMut(&Message) -> bool,
    ) -> cli::Result<()> {
        let mut unread = starts.clone();
        unread.retain(|partition, start| ends.get(partition).is_some_and(|end| *start < *end));
        let Some(first) = unread.keys().next() else { return Ok(()) };

        let context = context(&first.topic);
        let connection = &self.reconciler.connection;
        let consumer =
            Consumer::assigned(connection, None, Isolation::Committed, &unread).context(&context)?;
        let mut received_at = Instant::now();
        while !unread.is_empty() {
            let (partition, next_offset) =
                match consumer.poll(Duration::from_millis(100)).context(&context)? {
                    Event::Message(message) => {
                        let partition = TopicPartition::new(message.topic(), message.partition());
                        if message.offset() < ends[&partition] && !on_message(&message) {
                            return Ok(());
                        }
                        (partition, message.offset() + 1)
                    }
                    Event::PartitionEof(partition, offset) => (partition, offset),
                    _ if received_at.elapsed() > connection.request_timeout() => {
                        return Err(consumer.explain(kafka::Error::Timeout)).context(context);
                    }
                    _ => continue,
                };
            if next_offset >= ends[&partition] {
                unread.remove(&partition);
            }

            received_at = Instant::now();
        }

        Ok(())
    }

    fn committed(&self, group: &str, ends: &Offsets) -> cli::Result<Offsets> {
        let partitions: Vec<_> = ends.keys().cloned().collect();
        let offsets =
            self.cluster.committed(group, &partitions).context(format!("reading the group {group}"))?;
        Ok(offsets.into_iter().map(|(partition, committed)| (partition, committed.offset)).collect())
    }

    pub(super) fn has_offsets(&self, group: &str, ends: &Offsets) -> cli::Result<bool> {
        Ok(!self.committed(group, ends)?.is_empty())
    }

    /// Whether one of these groups has read all messages before `ends`. Its offsets may stay before the markers of
    /// transactions.
    pub(super) fn has_any_read(&self, groups: &[String], ends: &Offsets) -> cli::Result<bool> {
        let Some(first) = ends.keys().next() else { return Ok(true) };
        for group in groups {
            let mut offsets = self.start_offsets(&first.topic)?;
            for (partition, offset) in self.committed(group, ends)? {
                offsets.entry(partition).and_modify(|start| *start = offset.max(*start));
            }

            let mut is_behind = false;
            self.read(&offsets, ends, &mut |_| {
                is_behind = true;
                false
            })?;
            if !is_behind {
                return Ok(true);
            }
        }

        Ok(false)
    }

    /// Ends the open segment of each partition, and returns offsets from which all messages are in later ones. Kafka
    /// deletes only whole segments, and starts one when a message arrives.
    pub(super) fn roll(&self, topics: &[String]) -> cli::Result<BTreeMap<String, Offsets>> {
        let mut originals = BTreeMap::new();
        for topic in topics {
            if self.exists(topic)? {
                originals.insert(topic, self.own_settings(topic, &[SEGMENT_AGE])?);
            }
        }
        // An interrupted run may have left its own value. The document's value is then the one to restore.
        for (topic, settings) in &mut originals {
            if settings[SEGMENT_AGE].as_deref() == Some(ROLL_AGE_MS) {
                let declared =
                    self.reconciler.pipeline.topics.get(*topic).and_then(|it| it.config.get(SEGMENT_AGE));
                settings.insert(SEGMENT_AGE.to_owned(), declared.cloned());
            }
        }

        let _inhibitor = ShutdownInhibitor::acquire();
        let cuts = self.append_to_new_segments(originals.keys().copied());
        for (topic, settings) in &originals {
            self.alter(topic, settings)?;
        }
        cuts
    }

    fn append_to_new_segments<'t>(
        &self,
        topics: impl Iterator<Item = &'t String> + Clone,
    ) -> cli::Result<BTreeMap<String, Offsets>> {
        for topic in topics.clone() {
            self.alter(topic, &[(SEGMENT_AGE.to_owned(), Some(ROLL_AGE_MS.to_owned()))].into())?;
        }

        let context = "starting new segments";
        let id = format!("{}.erase", self.reconciler.pipeline.name);
        let producer = Producer::open(&self.reconciler.connection, Partitioner::Murmur2, Some(&id), 1 << 20)
            .context(context)?;
        producer.init_transactions().context(context)?;
        std::thread::sleep(ROLL_DELAY);

        // A message in each partition makes the broker start a segment. The transaction is aborted, so no step sees it.
        let mut cuts = BTreeMap::new();
        producer.begin().context(context)?;
        for topic in topics {
            let ends = self.reconciler.cluster.end_offsets(&self.partitions(topic)?).context(context)?;
            for (partition, _) in ends.iter().filter(|(_, end)| **end > 0) {
                let mark = OutgoingMessage {
                    topic,
                    partition: Some(partition.partition),
                    key: Some(Marks::BARE_KEY),
                    ..OutgoingMessage::default()
                };
                producer.send(&mark).context(context)?;
            }
            cuts.insert(topic.clone(), ends);
        }

        producer.flush().context(context)?;
        producer.abort().context(context)?;
        Ok(cuts)
    }

    pub(super) fn delete_before(&self, topic: &str, cuts: &BTreeMap<String, Offsets>) -> cli::Result<()> {
        let Some(cut) = cuts.get(topic) else { return Ok(()) };
        let context = format!("deleting the earlier messages of {topic}");
        if self.setting(topic, "cleanup.policy")?.contains("delete") {
            return self.admin.delete_records(cut).context(context);
        }

        // Kafka refuses this for a topic that is only compacted. With these settings, nothing else expires meanwhile.
        let deletable =
            [("cleanup.policy", "compact,delete"), ("retention.ms", "-1"), ("retention.bytes", "-1")];
        let original = self.own_settings(topic, &deletable.map(|(name, _)| name))?;
        let _inhibitor = ShutdownInhibitor::acquire();
        self.alter(topic, &deletable.map(|(name, value)| (name.to_owned(), Some(value.to_owned()))).into())?;
        std::thread::sleep(ROLL_DELAY);

        let deleted = self.admin.delete_records(cut).context(context);
        self.alter(topic, &original)?;
        deleted
    }

    /// Tells when a message of this time goes by itself.
    pub(super) fn describe_expiry(&self, topic: &str, time_ms: i64) -> cli::Result<String> {
        if !self.setting(topic, "cleanup.policy")?.contains("delete") {
            return Ok(
                "they go when the brokers compact the topic, if a later message has replaced them".to_owned()
            );
        }

        let retention_ms: i64 = self.setting(topic, "retention.ms")?.parse().unwrap_or(-1);
        if retention_ms < 0 {
            return Ok("the topic keeps them for ever".to_owned());
        }

        let segment_ms: i64 = self.setting(topic, SEGMENT_AGE)?.parse().unwrap_or_default();
        let mut text = "they expire by ".to_owned();
        let expires_ms = time_ms.saturating_add(retention_ms).saturating_add(segment_ms);
        values::time::write_rfc3339((expires_ms / 1000).saturating_mul(1_000_000), &mut text);
        Ok(text)
    }

    fn setting(&self, topic: &str, name: &str) -> cli::Result<String> {
        let mut config = self.admin.topic_config(topic).context(context(topic))?;
        Ok(config.remove(name).and_then(|entry| entry.value).unwrap_or_default())
    }

    /// Returns the values that the topic itself has for these settings.
    fn own_settings(&self, topic: &str, names: &[&str]) -> cli::Result<Settings> {
        let mut config = self.admin.topic_config(topic).context(context(topic))?;
        config.retain(|_, entry| entry.source == ConfigOrigin::Topic);
        Ok(names
            .iter()
            .map(|name| ((*name).to_owned(), config.remove(*name).and_then(|entry| entry.value)))
            .collect())
    }

    fn alter(&self, topic: &str, settings: &Settings) -> cli::Result<()> {
        self.admin.alter_topic_config(topic, settings).context(format!("changing topic {topic}"))
    }
}

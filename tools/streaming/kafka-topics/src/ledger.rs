//! Stores the undo journal and the ownership claims in Kafka, so that the command can run on any host.
//!
//! Each cluster has one compacted topic. The key `PIPELINE` holds a pipeline's last apply, and
//! `PIPELINE/TOPIC` holds its claim on a topic. `PIPELINE:engines` holds the engines of its steps, and
//! `PIPELINE:applied` its document.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use cli::{Context, Error};
use kafka::{
    Cluster, Connection, Consumer, Event, Isolation, NewTopic, OutgoingMessage, Partitioner, Producer,
    TopicPartition,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::applied::Applied;
use crate::engines::Engines;
use crate::ownership::{self, Claim, Claims};
use crate::plan::{TopicChange, TopicState};

/// The compacted topic that holds the ledger.
pub(crate) const LEDGER_TOPIC: &str = "__bareplane-topics";
const ENGINES_SUFFIX: &str = ":engines";
const APPLIED_SUFFIX: &str = ":applied";
/// The newest format version of ledger entries that this release reads.
const LEDGER_FORMAT_VERSION: u64 = 1;

/// The journal of a pipeline's last apply.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Journal {
    /// The start time, in milliseconds since the Unix epoch.
    pub(crate) began_ms: u128,
    /// Whether all changes were applied.
    pub(crate) done: bool,
    /// The changes that were applied or were about to be.
    #[serde(rename = "moves")]
    pub(crate) changes: Vec<TopicChange>,
    /// The cluster that it changed; absent in the journals of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cluster_id: Option<String>,
}

impl Journal {
    /// Marks the apply as done, and records the IDs of the topics that it has created.
    pub(crate) fn finish(&mut self, topics: &BTreeMap<String, TopicState>) {
        self.done = true;
        for change in &mut self.changes {
            if let (Some(claim), Some(topic)) = (&mut change.owned_after, topics.get(&change.topic)) {
                claim.id = claim.id.take().or_else(|| topic.id.clone());
            }
        }
    }

    /// False for a journal that was mirrored or restored from another cluster.
    pub(crate) fn is_for(&self, cluster_id: Option<&str>) -> bool {
        self.cluster_id.as_deref().is_none_or(|recorded| Some(recorded) == cluster_id)
    }
}

/// A pipeline's claims and journal, as stored in the ledger topic.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    /// The claims as they are stored; [`Ledger::claims`] adds those of an unfinished apply.
    pub(crate) stored_claims: Claims,
    pub(crate) last_apply: Option<Journal>,
    pub(crate) engines: Engines,
    pub(crate) applied: Applied,
    other_pipelines: BTreeMap<String, Ledger>,
}

impl Ledger {
    /// Reads a pipeline's ledger. It is empty if the ledger topic does not exist.
    pub(crate) fn read(connection: &Connection, cluster: &Cluster, pipeline: &str) -> cli::Result<Self> {
        let context = format!("reading {LEDGER_TOPIC}");
        match cluster.topic(LEDGER_TOPIC) {
            Err(kafka::Error::NoSuchTopic(_)) => return Ok(Self::default()),
            other => drop(other.context(&context)?),
        }

        let partition = TopicPartition::new(LEDGER_TOPIC, 0);
        let start_offset =
            cluster.start_offsets(std::slice::from_ref(&partition)).context(&context)?[&partition];
        let end_offset = cluster.end_offsets(std::slice::from_ref(&partition)).context(&context)?[&partition];
        let mut ledger = Self::default();
        if start_offset == end_offset {
            return Ok(ledger);
        }

        let start_offsets = BTreeMap::from([(partition, start_offset)]);
        let consumer =
            Consumer::assigned(connection, None, Isolation::Committed, &start_offsets).context(&context)?;
        let deadline = Instant::now() + connection.request_timeout();

        loop {
            match consumer.poll(Duration::from_millis(500)).context(&context)? {
                Event::Message(message) => {
                    ledger.load_entry(pipeline, message.key(), message.value()).invalid(&context)?;
                    if message.offset() + 1 >= end_offset {
                        return Ok(ledger);
                    }
                }
                Event::PartitionEof(..) => return Ok(ledger),
                _ if Instant::now() > deadline => {
                    let error = consumer.explain(kafka::Error::Timeout);
                    return Err(error).context(context);
                }
                _ => {}
            }
        }
    }

    /// Returns the pipeline's ownership claims on topics, including those from before and after each change
    /// of an unfinished apply.
    pub(crate) fn claims(&self) -> Claims {
        let mut claims = self.stored_claims.clone();
        if let Some(last_apply) = self.last_apply.as_ref().filter(|last_apply| !last_apply.done) {
            ownership::add_pending(&mut claims, &last_apply.changes);
        }
        claims
    }

    pub(crate) fn other_claims(&self, name: &str, topic: &TopicState) -> BTreeMap<String, Claim> {
        let claims = self.other_pipelines.iter().filter_map(|(pipeline, ledger)| {
            Some((pipeline.clone(), ledger.claims().remove(name).filter(|claim| claim.is_for(topic))?))
        });
        claims.collect()
    }

    fn load_entry(
        &mut self,
        pipeline: &str,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
    ) -> serde_json::Result<()> {
        let Some(key) = key.and_then(|key| std::str::from_utf8(key).ok()) else { return Ok(()) };
        if let Some(owner) = key.strip_suffix(ENGINES_SUFFIX) {
            if owner == pipeline {
                self.engines = parse_entry(value)?.unwrap_or_default();
            }
            return Ok(());
        }
        if let Some(owner) = key.strip_suffix(APPLIED_SUFFIX) {
            if owner == pipeline {
                self.applied = parse_entry(value)?.unwrap_or_default();
            }
            return Ok(());
        }

        let (entry_pipeline, topic) =
            key.split_once('/').map_or((key, None), |(entry_pipeline, topic)| (entry_pipeline, Some(topic)));
        if entry_pipeline != pipeline {
            // An entry that this release cannot read must not stop all other pipelines. To be safe, an unreadable claim
            // counts as that of the topic's creator.
            let ledger = self.other_pipelines.entry(entry_pipeline.to_owned()).or_default();
            if ledger.load_entry(entry_pipeline, Some(key.as_bytes()), value).is_err()
                && let Some(topic) = topic
            {
                ledger.stored_claims.insert(topic.to_owned(), Claim { is_creator: true, ..Claim::default() });
            }
            return Ok(());
        }

        match topic {
            None => self.last_apply = parse_entry(value)?,
            Some(topic) => {
                match parse_entry(value)? {
                    Some(claim) => self.stored_claims.insert(topic.to_owned(), claim),
                    None => self.stored_claims.remove(topic),
                };
            }
        }
        Ok(())
    }
}

fn parse_entry<T: DeserializeOwned>(value: Option<&[u8]>) -> serde_json::Result<Option<T>> {
    if let Some(version) = value.and_then(|value| files::unsupported_version(value, LEDGER_FORMAT_VERSION)) {
        let reason = format!(
            "written by a newer release (version {version}; this one supports up to {LEDGER_FORMAT_VERSION}): use that release"
        );
        return Err(serde::de::Error::custom(reason));
    }
    value.map(serde_json::from_slice).transpose()
}

/// Writes a pipeline's entries to the ledger topic.
pub(crate) struct Writer<'a> {
    pipeline: &'a str,
    producer: Producer,
}

impl<'a> Writer<'a> {
    /// Opens a producer, and creates the ledger topic if it is missing.
    pub(crate) fn open(connection: &Connection, cluster: &Cluster, pipeline: &'a str) -> cli::Result<Self> {
        let context = format!("writing {LEDGER_TOPIC}");
        if let Err(kafka::Error::NoSuchTopic(_)) = cluster.topic(LEDGER_TOPIC) {
            let broker_count = cluster.broker_count().context(&context)?;
            let config = [("cleanup.policy", "compact"), ("min.insync.replicas", "1")];
            let topic = NewTopic {
                name: LEDGER_TOPIC.to_owned(),
                partitions: 1,
                replicas: kafka::default_replicas(broker_count),
                config: config.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            };
            cluster.ensure_topic(&topic).context(&context)?;
        }

        let producer = Producer::open(connection, Partitioner::Murmur2, None, 1 << 20).context(context)?;
        Ok(Self { pipeline, producer })
    }

    /// Stores or deletes the journal; returns when the brokers have it.
    pub(crate) fn write_journal(&self, journal: Option<&Journal>) -> cli::Result<()> {
        self.put_entry(self.pipeline, journal)?;
        self.flush()
    }

    pub(crate) fn write_engines(&self, engines: &Engines) -> cli::Result<()> {
        self.put_entry(&format!("{}{ENGINES_SUFFIX}", self.pipeline), Some(engines))?;
        self.flush()
    }

    pub(crate) fn write_applied(&self, applied: &Applied) -> cli::Result<()> {
        self.put_entry(&format!("{}{APPLIED_SUFFIX}", self.pipeline), Some(applied))?;
        self.flush()
    }

    /// Stores the claims that differ from `stored`, and deletes the `adopted` ones of other pipelines.
    pub(crate) fn write_claims(
        &self,
        stored: &Claims,
        claims: &Claims,
        adopted: &[(String, String)],
    ) -> cli::Result<()> {
        let topics: BTreeSet<_> = stored.keys().chain(claims.keys()).collect();
        for topic in topics.into_iter().filter(|topic| stored.get(*topic) != claims.get(*topic)) {
            self.put_entry(&format!("{}/{topic}", self.pipeline), claims.get(topic))?;
        }
        for (pipeline, topic) in adopted {
            self.put_entry(&format!("{pipeline}/{topic}"), None::<&Claim>)?;
        }
        self.flush()
    }

    fn put_entry<T: Serialize>(&self, key: &str, value: Option<&T>) -> cli::Result<()> {
        let context = format!("writing {LEDGER_TOPIC}");
        let value = value.map(serde_json::to_vec).transpose().invalid(&context)?;
        let message = OutgoingMessage {
            topic: LEDGER_TOPIC,
            partition: Some(0),
            key: Some(key.as_bytes()),
            value: value.as_deref(),
            ..OutgoingMessage::default()
        };
        self.producer.send(&message).context(context)
    }

    fn flush(&self) -> cli::Result<()> {
        self.producer.flush().context(format!("writing {LEDGER_TOPIC}"))
    }
}

/// Builds the journal of a new apply. It includes the changes of an interrupted apply, so that `undo` reverts
/// both.
pub(crate) fn merge_journal(
    last_apply: Option<Journal>,
    changes: Vec<TopicChange>,
    began_ms: u128,
) -> Journal {
    let mut merged_changes =
        last_apply.filter(|last_apply| !last_apply.done).map_or_default(|last_apply| last_apply.changes);
    for new_change in changes {
        match merged_changes.iter_mut().find(|earlier_change| earlier_change.topic == new_change.topic) {
            Some(earlier_change) => {
                earlier_change.after = new_change.after;
                earlier_change.owned_after = new_change.owned_after;
            }
            None => merged_changes.push(new_change),
        }
    }

    Journal { began_ms, done: false, changes: merged_changes, cluster_id: None }
}

pub(crate) fn nothing_to_undo() -> Error {
    Error::invalid("undoing", "nothing to undo").hint("only the last apply can be undone, and only once")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::TopicSpec;

    fn update(topic: &str, before: Option<u32>, after: u32) -> TopicChange {
        let spec = |partitions| TopicSpec { partitions, replicas: 1, config: BTreeMap::new() };
        let before = before.map(spec);
        let after = Some(spec(after));
        TopicChange {
            topic: topic.to_owned(),
            before,
            after,
            owned_before: None,
            owned_after: Some(Claim::default()),
        }
    }

    #[test]
    fn merges_an_interrupted_apply_with_the_next() {
        let interrupted_journal = Journal {
            began_ms: 1,
            done: false,
            changes: vec![update("V", None, 1), update("W", Some(1), 2)],
            cluster_id: None,
        };
        let merged_journal = merge_journal(
            Some(interrupted_journal.clone()),
            vec![update("W", Some(2), 3), update("X", None, 1)],
            2,
        );

        assert_eq!(
            merged_journal.changes,
            [update("V", None, 1), update("W", Some(1), 3), update("X", None, 1)]
        );

        let finished_journal = Journal { done: true, ..interrupted_journal };
        assert_eq!(
            merge_journal(Some(finished_journal), vec![update("X", None, 1)], 2).changes,
            [update("X", None, 1)]
        );
    }

    #[test]
    fn a_topic_stays_claimed_until_its_deletion_is_finished() {
        let claim = Claim { is_creator: true, ..Claim::default() };
        let deletion = TopicChange {
            after: None,
            owned_before: Some(claim),
            owned_after: None,
            ..update("V", Some(1), 1)
        };
        let mut ledger =
            Ledger { last_apply: Some(merge_journal(None, vec![deletion], 1)), ..Ledger::default() };
        assert!(ledger.claims()["V"].is_creator);
        ledger.last_apply.as_mut().unwrap().done = true;
        assert!(ledger.claims().is_empty());
    }

    #[test]
    fn ignores_claims_of_pipelines_with_a_similar_name() {
        let mut ledger = Ledger::default();
        let claim = serde_json::to_vec(&Claim::default()).unwrap();
        for key in ["shop-eu/V", "shop-eu", "sho", "shop/V"] {
            ledger
                .load_entry("shop", Some(key.as_bytes()), key.contains('/').then_some(claim.as_slice()))
                .unwrap();
        }
        assert_eq!(ledger.stored_claims.keys().collect::<Vec<_>>(), ["V"]);
        ledger.load_entry("shop", Some(b"shop/V"), None).unwrap();
        assert!(ledger.stored_claims.is_empty());
    }
}

//! What was done, kept by the brokers themselves: whoever runs the command next,
//! wherever, knows it.
//!
//! One compacted topic a cluster. Of every pipeline the key `PIPELINE` holds the last
//! apply, and `PIPELINE/TOPIC` what is the pipeline's own of a topic.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use cli::{Context, Error};
use kafka::{
    Admin, Cluster, Connection, Consumer, Event, Isolation, NewTopic, OutgoingMessage, Partitioner, Producer,
    TopicPartition,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::ownership::{self, Claims, Owned};
use crate::plan::{Found, Move};

/// Where it is kept.
pub(crate) const TOPIC: &str = "__bareplane-topics";
/// The newest form of what is there.
const VERSION: u64 = 1;

/// The last apply of a pipeline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Apply {
    /// When it began, milliseconds since 1970.
    pub(crate) began_ms: u128,
    /// Whether all of it was done.
    pub(crate) done: bool,
    /// What it did, or was about to do.
    pub(crate) moves: Vec<Move>,
    /// The cluster that it changed; absent in the journals of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cluster_id: Option<String>,
}

impl Apply {
    /// False for a journal that was mirrored or restored from another cluster.
    pub(crate) fn is_for(&self, cluster_id: Option<&str>) -> bool {
        self.cluster_id.as_deref().is_none_or(|recorded| Some(recorded) == cluster_id)
    }
}

/// What is known of a pipeline.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    /// The claims as they are stored; [`Ledger::claims`] adds those of an unfinished apply.
    pub(crate) owned: Claims,
    pub(crate) last: Option<Apply>,
    /// The ledgers of the other pipelines.
    others: BTreeMap<String, Ledger>,
}

impl Ledger {
    /// Reads what there is of a pipeline; nothing where nothing was ever done.
    pub(crate) fn read(connection: &Connection, cluster: &Cluster, pipeline: &str) -> cli::Result<Self> {
        let doing = format!("reading {TOPIC}");
        match cluster.topic(TOPIC) {
            Err(kafka::Error::NoSuchTopic(_)) => return Ok(Self::default()),
            other => drop(other.context(&doing)?),
        }
        let place = TopicPartition::new(TOPIC, 0);
        let begin = cluster.start_offsets(std::slice::from_ref(&place)).context(&doing)?[&place];
        let end = cluster.end_offsets(std::slice::from_ref(&place)).context(&doing)?[&place];
        let mut ledger = Self::default();
        if begin == end {
            return Ok(ledger);
        }
        let from = BTreeMap::from([(place, begin)]);
        let reader = Consumer::assigned(connection, None, Isolation::Committed, &from).context(&doing)?;
        let patience = Instant::now() + connection.request_timeout();
        loop {
            match reader.poll(Duration::from_millis(500)).context(&doing)? {
                Event::Message(message) => {
                    ledger.take(pipeline, message.key(), message.value()).invalid(&doing)?;
                    if message.offset() + 1 >= end {
                        return Ok(ledger);
                    }
                }
                Event::PartitionEof(..) => return Ok(ledger),
                _ if Instant::now() > patience => {
                    let why = reader.explain(kafka::Error::Timeout);
                    return Err(why).context(doing);
                }
                _ => {}
            }
        }
    }

    /// Returns the pipeline's claims, with those before and after an unfinished apply.
    pub(crate) fn claims(&self) -> Claims {
        let mut claims = self.owned.clone();
        if let Some(last) = self.last.as_ref().filter(|last| !last.done) {
            ownership::add_pending(&mut claims, &last.moves);
        }
        claims
    }

    /// Returns the claims of the other pipelines on a topic, by pipeline.
    pub(crate) fn others(&self, name: &str, topic: &Found) -> BTreeMap<String, Owned> {
        let claims = self.others.iter().filter_map(|(pipeline, ledger)| {
            Some((pipeline.clone(), ledger.claims().remove(name).filter(|owned| owned.is_for(topic))?))
        });
        claims.collect()
    }

    fn take(&mut self, pipeline: &str, key: Option<&[u8]>, value: Option<&[u8]>) -> serde_json::Result<()> {
        let Some(key) = key.and_then(|key| std::str::from_utf8(key).ok()) else { return Ok(()) };
        let (name, topic) = key.split_once('/').map_or((key, None), |(name, topic)| (name, Some(topic)));
        if name != pipeline {
            // An entry that this release cannot read must not stop all other pipelines.
            let ledger = self.others.entry(name.to_owned()).or_default();
            if ledger.take(name, Some(key.as_bytes()), value).is_err()
                && let Some(topic) = topic
            {
                ledger.owned.insert(topic.to_owned(), Owned { made: true, ..Owned::default() });
            }
            return Ok(());
        }
        match topic {
            None => self.last = read(value)?,
            Some(topic) => {
                match read(value)? {
                    Some(owned) => self.owned.insert(topic.to_owned(), owned),
                    None => self.owned.remove(topic),
                };
            }
        }
        Ok(())
    }
}

fn read<T: DeserializeOwned>(value: Option<&[u8]>) -> serde_json::Result<Option<T>> {
    if let Some(version) = value.and_then(|value| files::unsupported_version(value, VERSION)) {
        let why = format!(
            "written by a newer release (version {version}; this one supports up to {VERSION}): use that release"
        );
        return Err(serde::de::Error::custom(why));
    }
    value.map(serde_json::from_slice).transpose()
}

/// Who writes it.
pub(crate) struct Writer<'a> {
    pipeline: &'a str,
    producer: Producer,
}

impl<'a> Writer<'a> {
    /// Makes the topic if need be.
    pub(crate) fn open(
        connection: &Connection,
        cluster: &Cluster,
        admin: &Admin,
        pipeline: &'a str,
    ) -> cli::Result<Self> {
        let doing = format!("writing {TOPIC}");
        if let Err(kafka::Error::NoSuchTopic(_)) = cluster.topic(TOPIC) {
            let brokers = cluster.broker_count().context(&doing)?;
            let config = [("cleanup.policy", "compact"), ("min.insync.replicas", "1")];
            let made = admin.create(&NewTopic {
                name: TOPIC.to_owned(),
                partitions: 1,
                replicas: u16::try_from(brokers.clamp(1, 3)).unwrap_or(1),
                config: config.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            });
            match made {
                // Somebody else was as quick.
                Err(kafka::Error::TopicExists(_)) => {}
                other => other.context(&doing)?,
            }
        }
        let producer = Producer::open(connection, Partitioner::default(), None, 1 << 20).context(doing)?;
        Ok(Self { pipeline, producer })
    }

    /// Stores or deletes the journal; returns when the brokers have it.
    pub(crate) fn journal(&self, apply: Option<&Apply>) -> cli::Result<()> {
        self.put(self.pipeline, apply)?;
        self.flush()
    }

    /// Stores the claims that differ from `stored`, and deletes the `adopted` ones of other pipelines.
    pub(crate) fn claim(
        &self,
        stored: &Claims,
        claims: &Claims,
        adopted: &[(String, String)],
    ) -> cli::Result<()> {
        let topics: BTreeSet<_> = stored.keys().chain(claims.keys()).collect();
        for topic in topics.into_iter().filter(|topic| stored.get(*topic) != claims.get(*topic)) {
            self.put(&format!("{}/{topic}", self.pipeline), claims.get(topic))?;
        }
        for (pipeline, topic) in adopted {
            self.put(&format!("{pipeline}/{topic}"), None::<&Owned>)?;
        }
        self.flush()
    }

    fn put<T: Serialize>(&self, key: &str, value: Option<&T>) -> cli::Result<()> {
        let doing = format!("writing {TOPIC}");
        let value = value.map(serde_json::to_vec).transpose().invalid(&doing)?;
        let message = OutgoingMessage {
            topic: TOPIC,
            partition: Some(0),
            key: Some(key.as_bytes()),
            value: value.as_deref(),
            ..OutgoingMessage::default()
        };
        self.producer.send(&message).context(doing)
    }

    fn flush(&self) -> cli::Result<()> {
        self.producer.flush().context(format!("writing {TOPIC}"))
    }
}

/// Puts what an apply that was broken off was about before what is to be done now: the way
/// back is from the beginning of the first to the end of the last.
pub(crate) fn merge(last: Option<Apply>, moves: Vec<Move>, began_ms: u128) -> Apply {
    let mut all = last.filter(|last| !last.done).map(|last| last.moves).unwrap_or_default();
    for new in moves {
        match all.iter_mut().find(|old| old.topic == new.topic) {
            Some(old) => {
                old.after = new.after;
                old.owned_after = new.owned_after;
            }
            None => all.push(new),
        }
    }
    Apply { began_ms, done: false, moves: all, cluster_id: None }
}

/// Why there is nothing to take back.
pub(crate) fn nothing() -> Error {
    Error::invalid("undoing", "nothing to undo").hint("only the last apply can be undone, and only once")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Shape;

    fn update(topic: &str, before: Option<u32>, after: u32) -> Move {
        let shape = |partitions| Shape { partitions, replicas: 1, config: BTreeMap::new() };
        let (before, after) = (before.map(shape), Some(shape(after)));
        Move {
            topic: topic.to_owned(),
            before,
            after,
            owned_before: None,
            owned_after: Some(Owned::default()),
        }
    }

    #[test]
    fn an_apply_that_was_broken_off_and_the_next_are_taken_back_together() {
        let broken = Apply {
            began_ms: 1,
            done: false,
            moves: vec![update("V", None, 1), update("W", Some(1), 2)],
            cluster_id: None,
        };
        let merged = merge(Some(broken.clone()), vec![update("W", Some(2), 3), update("X", None, 1)], 2);
        assert_eq!(merged.moves, [update("V", None, 1), update("W", Some(1), 3), update("X", None, 1)]);
        let done = Apply { done: true, ..broken };
        assert_eq!(merge(Some(done), vec![update("X", None, 1)], 2).moves, [update("X", None, 1)]);
    }

    #[test]
    fn a_topic_stays_claimed_until_its_deletion_is_finished() {
        let made = Owned { made: true, ..Owned::default() };
        let delete =
            Move { after: None, owned_before: Some(made), owned_after: None, ..update("V", Some(1), 1) };
        let mut ledger = Ledger { last: Some(merge(None, vec![delete], 1)), ..Ledger::default() };
        assert!(ledger.claims()["V"].made);
        ledger.last.as_mut().unwrap().done = true;
        assert!(ledger.claims().is_empty());
    }

    #[test]
    fn a_pipeline_sees_nothing_of_one_whose_name_begins_like_its_own() {
        let mut ledger = Ledger::default();
        let owned = serde_json::to_vec(&Owned::default()).unwrap();
        for key in ["shop-eu/V", "shop-eu", "sho", "shop/V"] {
            ledger
                .take(
                    "shop",
                    Some(key.as_bytes()),
                    Some(&owned).filter(|_| key.contains('/')).map(Vec::as_slice),
                )
                .unwrap();
        }
        assert_eq!(ledger.owned.keys().collect::<Vec<_>>(), ["V"]);
        ledger.take("shop", Some(b"shop/V"), None).unwrap();
        assert!(ledger.owned.is_empty());
    }
}

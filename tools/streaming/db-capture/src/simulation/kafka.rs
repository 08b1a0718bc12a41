//! A Kafka that keeps what was committed, and a producer's session that can die at any step.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use capture_stream::{Digester, Entry, State};
use cli::Error;
use kafka::OutgoingMessage;
use records::Reject;

use super::TOPIC;
use super::table::Table;
use crate::broker::{Broker, OnMessage, TopicOffsets};

pub(super) struct Message {
    pub(super) value: Option<String>,
    /// The header `bareplane.position`.
    pub(super) position: String,
}

pub(super) struct Cluster {
    pub(super) partitions: Vec<Vec<Message>>,
    pub(super) state: State,
}

impl Cluster {
    pub(super) fn new(partition_count: usize) -> Self {
        Self { partitions: (0..partition_count).map(|_| Vec::new()).collect(), state: State::default() }
    }

    pub(super) fn partition_count(&self) -> usize {
        self.partitions.len()
    }

    /// The next run gets only what the stored form of an entry has.
    pub(super) fn store(&mut self, entry: &Entry) {
        let json = serde_json::to_string(entry).unwrap();
        self.state.insert(serde_json::from_str(&json).unwrap());
    }
}

enum Write {
    Message(usize, Message),
    Entry(Entry),
}

pub(super) struct Session<'a> {
    cluster: &'a RefCell<Cluster>,
    table: &'a RefCell<Table>,
    state: State,
    uncommitted: RefCell<Vec<Write>>,
    step: Cell<usize>,
    fatal_step: Option<usize>,
    edit_count: usize,
}

impl<'a> Session<'a> {
    pub(super) fn new(
        cluster: &'a RefCell<Cluster>,
        table: &'a RefCell<Table>,
        fatal_step: Option<usize>,
        edit_count: usize,
    ) -> Self {
        let state = cluster.borrow().state.clone();
        Self {
            cluster,
            table,
            state,
            uncommitted: RefCell::default(),
            step: Cell::new(0),
            fatal_step,
            edit_count,
        }
    }

    pub(super) fn is_dead(&self) -> bool {
        self.fatal_step.is_some_and(|fatal_step| self.step.get() > fatal_step)
    }

    /// Fails from the fatal step on.
    fn take_step(&self) -> cli::Result<()> {
        let step = self.step.replace(self.step.get() + 1);
        if self.is_dead() {
            return Err(Error::unavailable("simulating", "killed"));
        }
        if step < self.edit_count {
            self.table.borrow_mut().edit();
        }
        Ok(())
    }
}

impl Broker for Session<'_> {
    fn state(&self) -> &State {
        &self.state
    }

    fn refresh(&mut self) -> cli::Result<()> {
        self.take_step()?;
        self.state = self.cluster.borrow().state.clone();
        Ok(())
    }

    fn send(&self, message: &OutgoingMessage) -> cli::Result<()> {
        self.take_step()?;
        assert_eq!(message.topic, TOPIC);

        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
        let (_, position) = message.headers.iter().find(|(name, _)| *name == b"bareplane.position").unwrap();
        let partition = usize::try_from(message.partition.unwrap()).unwrap();
        let message = Message { value: message.value.map(text), position: text(position.unwrap()) };
        self.uncommitted.borrow_mut().push(Write::Message(partition, message));
        Ok(())
    }

    fn put(&self, entry: &Entry) -> cli::Result<()> {
        self.take_step()?;
        self.uncommitted.borrow_mut().push(Write::Entry(entry.clone()));
        Ok(())
    }

    fn put_at_once(&mut self, entry: &Entry) -> cli::Result<()> {
        self.take_step()?;
        self.cluster.borrow_mut().store(entry);
        Ok(())
    }

    fn reject(&self, _: &str, rejects: Vec<Reject>) -> cli::Result<()> {
        assert!(rejects.is_empty(), "{rejects:?}");
        Ok(())
    }

    fn has_uncommitted(&self) -> bool {
        !self.uncommitted.borrow().is_empty()
    }

    fn commit(&self) -> cli::Result<()> {
        self.take_step()?;
        let mut cluster = self.cluster.borrow_mut();
        for write in self.uncommitted.take() {
            match write {
                Write::Message(partition, message) => cluster.partitions[partition].push(message),
                Write::Entry(entry) => cluster.store(&entry),
            }
        }

        drop(cluster);

        // The process may die before it learns that its commit has succeeded.
        self.take_step()
    }

    fn topic_names(&self) -> cli::Result<BTreeSet<String>> {
        Ok([TOPIC.to_owned()].into())
    }

    fn create_topic(&self, _: &str) -> cli::Result<()> {
        self.take_step()
    }

    fn offsets(&self, _: &str) -> cli::Result<TopicOffsets> {
        let cluster = self.cluster.borrow();
        let end = cluster.partitions.iter().map(Vec::len).sum::<usize>().try_into().unwrap();
        Ok(TopicOffsets { start: 0, end, partition_count: cluster.partition_count() })
    }

    fn max_message_bytes(&self, _: &str) -> cli::Result<usize> {
        Ok(1 << 20)
    }

    fn read_from(&self, topic: &str, _: i64, _: OnMessage) -> cli::Result<Option<i64>> {
        panic!("SQLite is not read in chunks, so nothing is held in {topic}")
    }

    fn changed_keys(
        &self,
        topic: &str,
        _: i64,
        _: &Digester,
        _: &mut dyn FnMut(&str),
    ) -> cli::Result<Option<i64>> {
        panic!("no comparison has suspects in {topic}")
    }

    fn group_offset(&self, _: &str, _: &str) -> cli::Result<Option<i64>> {
        Ok(None)
    }
}

//! The operations that only the reader of Kafka topics needs, above all replacing a table by a snapshot.
//!
//! The rows of a snapshot go to files that no reader sees. One commit then swaps them for all earlier files, and
//! stores the offsets after the snapshot.

use std::collections::BTreeMap;

use cli::{Context, Error};
use lake::iceberg::{Table, TableDefinition, TableWriter};
use lake::{CommittedOffsets, Schema, SourceTypes};
use streaming_records::SourceColumns;

use super::creation::is_same_key;
use super::{Loader, Phase};
use crate::iceberg::continuity::Continuity;
use crate::iceberg::inference::{Inferred, declared_schema, infer};
use crate::iceberg::topic_writer::{TopicWriter, has_change_columns};
use crate::loader::CommitTrigger;
use crate::missed_start;
use crate::row::SampleRows;

impl Loader<'_> {
    /// Drops uncommitted rows and closes all topics, so that other writers can take over their partitions.
    pub(crate) fn close_topics(&mut self) {
        self.topics.clear();
    }

    /// Returns the IDs of the Kafka topics from which the lake has rows under an open topic's name.
    pub(crate) fn held_topic_ids(&self, topic: &str) -> Vec<&str> {
        let offsets = self.state(topic).into_iter().flat_map(|state| state.committed.values());
        offsets.filter_map(|offsets| offsets.identity.topic_id.as_deref()).collect()
    }

    /// Notes that an open topic has lost its oldest messages, which matters to a new table.
    pub(crate) fn note_missed_start(&mut self, topic: &str) -> cli::Result<()> {
        let index = self.topic_index(topic)?;
        let state = &mut self.topics[index];
        state.has_missed_start = state.committed.is_empty();
        Ok(())
    }

    /// Notes that a partition has no further rows before `offset`, so that the table's offset can move there. It is
    /// then no gap if the messages before it expire.
    pub(crate) fn pass(&mut self, topic: &str, partition: &str, offset: u64) -> cli::Result<()> {
        let index = self.topic_index(topic)?;
        let state = &mut self.topics[index];
        if state.committed.get(partition).is_some_and(|committed| committed.to < offset) {
            self.run.note_pending_row();
        }
        state.passed.insert(partition.to_owned(), offset);
        Ok(())
    }

    /// Returns the number of an open topic's rejected rows since its last snapshot. If it `is_shared`, this includes
    /// what other runs have committed in the meantime.
    pub(crate) fn rejected_rows(&self, topic: &str, is_shared: bool) -> cli::Result<u64> {
        let Some(state) = self.state(topic) else { return Ok(0) };
        let sum = |offsets: &BTreeMap<String, CommittedOffsets>| {
            offsets.values().map(|offsets| offsets.rejected).sum::<u64>()
        };

        let mut committed = sum(&state.committed);
        if is_shared && let Some(table) = self.catalog.topic_table(topic).context(self.context(topic))? {
            committed = sum(&table.offsets().context(self.context(topic))?);
        }
        Ok(committed + state.rejected_rows)
    }

    /// Returns the key of an open topic's table, if it is not the one that the document gives.
    pub(crate) fn outdated_key(&self, topic: &str) -> Option<Vec<String>> {
        let state = self.state(topic)?;
        let key = state.writer.as_ref()?.key();
        if state.plan.key.is_empty() || is_same_key(&key, &state.plan.key) {
            return None;
        }
        Some(key)
    }

    /// Commits a topic's rows so far, and takes the next ones as a snapshot.
    pub(crate) fn begin_snapshot(&mut self, topic: &str) -> cli::Result<()> {
        let index = self.topic_index(topic)?;
        // The snapshot has whatever is missing.
        self.topics[index].has_missed_start = false;
        self.topics[index].passed.clear();
        self.commit_topic(index, CommitTrigger::End)?;

        let state = &mut self.topics[index];
        state.abandon();
        state.phase = Phase::Snapshot;
        state.continuity = Continuity::default();
        self.run.forget_columns(topic);
        Ok(())
    }

    /// Replaces the table by the rows since [`Self::begin_snapshot`]. `ends` has the offset after each partition's.
    pub(crate) fn finish_snapshot(&mut self, topic: &str, ends: BTreeMap<String, u64>) -> cli::Result<()> {
        let index = self.topic_index(topic)?;
        self.finish_sampling(topic)?;
        let has_writer =
            self.topics[index].writer.is_some() || self.open_replacement(index, &SampleRows::default())?;

        let state = &mut self.topics[index];
        if !has_writer {
            cli::info(format!(
                "{topic}: the snapshot has neither rows nor columns, so there is no table yet"
            ));
            state.phase = Phase::Following;
            return Ok(());
        }

        for (partition, end) in ends {
            let known = state.pending.get(&partition).or_else(|| state.committed.get(&partition));
            let mut offsets =
                known.cloned().unwrap_or(CommittedOffsets { from: end, ..CommittedOffsets::default() });
            offsets.to = end;
            offsets.rejected = 0;
            offsets.identity.topic_id = self.run.topic_ids.get(topic).cloned().or(offsets.identity.topic_id);
            // The messages of abandoned snapshots were not looked at.
            offsets.identity.max_time_ms = None;
            state.pending.insert(partition, offsets);
        }

        self.commit_pending(index)?;
        self.topics[index].phase = Phase::Following;
        Ok(())
    }

    /// Opens the writer of a snapshot that starts with `sample`. Returns false if no column is known.
    pub(super) fn open_replacement(&mut self, index: usize, sample: &SampleRows) -> cli::Result<bool> {
        let job = self.run.job;
        let stored = self.reload_table(index)?;
        let state = &self.topics[index];
        let context = self.context(&state.name);

        let open = |table: Table| TableWriter::new(table, &[], &[], job.roll.size.bytes).context(&context);
        let stored = stored.map(open).transpose()?;
        let stored_schema = stored.as_ref().map(TableWriter::schema);
        let mut key = self.key_for(state, sample);
        let Inferred { schema, source_types } = self.infer_replacement(index, sample, stored_schema, &key)?;
        let Some(schema) = job.schema.as_ref().or(schema.as_ref()) else { return Ok(false) };

        // Marks without columns name no key, but the rows that follow may still need one.
        if key.is_empty() && state.plan.is_keyed && self.run.declared_key(&state.name).is_none() {
            key = stored.iter().flat_map(TableWriter::key).map(str::to_owned).collect();
        }

        let mut writer = match stored {
            Some(writer) => writer,
            None => open(self.create_table(state, schema, &key, &source_types)?)?,
        };
        let definition = TableDefinition {
            schema,
            key: &key,
            partitioning: &state.partitioning,
            source_types: &source_types,
        };

        writer.replace(&definition).context(&context)?;
        writer.remove_property(missed_start::PROPERTY);

        let accepts_gaps = self.run.job.accepts_gaps;
        self.topics[index].writer = Some(TopicWriter::new(writer, SourceColumns::default(), accepts_gaps));
        Ok(true)
    }

    /// Infers the columns of a snapshot. One that its source does not declare keeps its type, if the values fit.
    fn infer_replacement(
        &self,
        index: usize,
        sample: &SampleRows,
        stored: Option<&Schema>,
        key: &[String],
    ) -> cli::Result<Inferred> {
        let state = &self.topics[index];
        let stored = stored.filter(|schema| sample.is_empty() || !has_change_columns(schema));
        let mut types: SourceTypes = self.run.source_types(&state.name).clone();
        for column in stored.into_iter().flat_map(Schema::columns) {
            if types.get(&column.name).is_none() {
                types.declare(&column.name, &column.data_type.to_string());
            }
        }

        let inferred = infer(sample, &types, &state.partitioning, true);
        let mut inferred = inferred.map_err(|reason| Error::invalid(self.context(&state.name), reason))?;
        if inferred.schema.is_none() {
            let declared = self.run.message_columns.get(&state.name);
            let declared =
                declared.and_then(|declared| declared_schema(declared, &inferred.source_types, key));
            inferred.schema = declared.or_else(|| stored.cloned());
        }
        Ok(inferred)
    }
}

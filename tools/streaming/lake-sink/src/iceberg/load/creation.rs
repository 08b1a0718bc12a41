//! Creates a topic's table from its first rows, and opens its writer with the right key.

use std::collections::BTreeMap;

use cli::{Context, Error};
use lake::iceberg::{Table, TableDefinition, TableWriter};
use lake::{Schema, SourceTypes};
use message::change::{self, Decoder, Op, is_change};
use pipeline::TopicKind;

use super::{Loader, Phase, TopicState};
use crate::iceberg::inference::{Inferred, declared_schema, infer, with_key_columns};
use crate::iceberg::topic_writer::{Outcome, TopicWriter, invalid, needs_key};
use crate::job::declared_columns;
use crate::loader::CommitTrigger;
use crate::row::{Row, SampleRows};

/// Whether a row is an update or a delete.
pub(super) fn changes_earlier_row(value: &[u8]) -> bool {
    is_change(value) && change::read(value).is_some_and(|change| matches!(change.op, Op::Update | Op::Delete))
}

/// Whether two keys have the same columns.
pub(super) fn is_same_key(left: &[String], right: &[String]) -> bool {
    left.len() == right.len() && left.iter().all(|name| right.contains(name))
}

impl Loader<'_> {
    pub(super) fn create_table(
        &self,
        state: &TopicState,
        schema: &Schema,
        key: &[String],
        source_types: &SourceTypes,
    ) -> cli::Result<Table> {
        let context = self.context(&state.name);
        let mut definition = TableDefinition { schema, key, partitioning: &state.partitioning, source_types };

        // Iceberg's own key cannot be null, so the writer keeps such a key in a property.
        let with_key;
        if state.plan.has_null_keys() {
            with_key = with_key_columns(schema, key).map_err(|reason| Error::invalid(&context, reason))?;
            definition.schema = &with_key;
            definition.key = &[];
        }

        let properties = match &state.phase {
            Phase::Conversion(properties) => properties.clone(),
            Phase::Following | Phase::Snapshot => BTreeMap::new(),
        };
        self.catalog.create_table_with(&state.name, &definition, properties).context(context)
    }

    /// Opens a table for rows that follow its own. An empty `key` stands for that of the table.
    pub(super) fn open_writer(
        &self,
        state: &TopicState,
        table: Table,
        key: &[String],
    ) -> cli::Result<TopicWriter> {
        let job = self.run.job;
        let context = self.context(&state.name);

        // In a topic with snapshots, the table may not have the document's key or partition columns before the next
        // snapshot replaces it. Until then it keeps its own key and partitioning.
        let schema = table.metadata().schema();
        let has_columns = |names: &[&str]| names.iter().all(|name| schema.field_named(name).is_some());
        let mut key = key;
        let mut partitioning = &state.partitioning[..];
        let messages_name_their_topic = job.topic.is_none();
        if state.plan.has_marks && messages_name_their_topic && matches!(state.phase, Phase::Following) {
            let own_key =
                schema.identifier_field_ids.iter().filter_map(|id| Some(schema.field(*id)?.name.clone()));
            let own_key: Vec<_> = own_key.collect();
            let is_possible = has_columns(&key.iter().map(String::as_str).collect::<Vec<_>>());
            if !is_possible || !own_key.is_empty() && !is_same_key(key, &own_key) {
                key = &[];
            }
            if state.plan.has_only_snapshots {
                partitioning = &[];
            }
        }

        let mut writer = TableWriter::new(table, key, partitioning, job.roll.size.bytes).context(&context)?;

        // The table also remembers its levels, so that it can lose them when the document no longer has any.
        let follows_document = job.step.is_some() && matches!(state.phase, Phase::Following);
        if !partitioning.is_empty() || follows_document && state.partitioning.is_empty() {
            writer.set_partitioning(partitioning).context(&context)?;
        }
        if state.plan.has_null_keys() {
            writer.allow_null_keys();
        }

        // A batch can be delivered twice. Its rows keep their offsets, by which the table recognizes them.
        if self.is_appending && cli::BatchId::current()?.is_none() {
            writer.set_appending();
        }
        if let Some(requested) = &job.schema {
            widen_to(&mut writer, requested, &context)?;
        }
        Ok(TopicWriter::new(writer, declared_columns()?, job.accepts_gaps))
    }

    /// Gives a table without a key the one that the source of a row declares, if the row needs one.
    #[inline]
    pub(super) fn take_declared_key(&mut self, index: usize, partition: &str, row: &Row) -> cli::Result<()> {
        let state = &self.topics[index];
        let Some(key) = self.run.declared_key(&state.name) else { return Ok(()) };
        if self.keeps_changes || !matches!(state.phase, Phase::Following) {
            return Ok(());
        }
        if key.is_empty() {
            return check_needs_no_key(state, partition, row);
        }

        let is_inside_batch = self.run.batch.is_some() && state.pending_rows > 0;
        let stores_changes = state.writer.as_ref().is_some_and(TopicWriter::stores_changes);
        // A new key needs a commit, which would split a batch. A table that keeps changes as rows has no key.
        if is_inside_batch || stores_changes {
            return Ok(());
        }

        let needs_key = state.plan.is_keyed || is_change(row.value);
        if !needs_key {
            return Ok(());
        }

        // Only committed rows are found by their key.
        let key = key.to_vec();
        self.commit(index, CommitTrigger::End)?;
        let table = self.reload_table(index)?;
        let state = &self.topics[index];
        let table =
            table.ok_or_else(|| Error::unavailable(self.context(&state.name), "the table was dropped"))?;
        self.topics[index].writer = Some(self.open_writer(state, table, &key)?);
        Ok(())
    }

    /// Loads a topic's table again. Fails if another run has written to it.
    pub(super) fn reload_table(&mut self, index: usize) -> cli::Result<Option<Table>> {
        let state = &self.topics[index];
        let context = self.context(&state.name);
        let Some(table) = self.catalog.topic_table(&state.name).context(&context)? else { return Ok(None) };

        let offsets = table.offsets().context(&context)?;
        if let Some((input, _)) =
            offsets.iter().find(|(input, offsets)| state.committed.get(*input) != Some(offsets))
        {
            self.run.is_fenced = true;
            return Err(lake::iceberg::Error::Fenced(input.clone())).context(context);
        }
        Ok(Some(table))
    }

    /// Infers a topic's columns from the rows so far, if it has no writer yet, and writes them.
    pub(crate) fn finish_sampling(&mut self, topic: &str) -> cli::Result<()> {
        let index = self.topic_index(topic)?;
        let sample = std::mem::take(&mut self.topics[index].sample);
        if sample.is_empty() {
            return Ok(());
        }

        let has_writer = match self.topics[index].phase {
            #[cfg(not(minimal_build))]
            Phase::Snapshot => self.open_replacement(index, &sample)?,
            _ => self.open_new_table(index, &sample)?,
        };
        if !has_writer {
            return self.settle_without_table(index, topic, &sample);
        }

        for (partition, row) in sample.iter() {
            self.write_row(topic, partition, row)?;
        }
        Ok(())
    }

    /// Returns the key of a table that gets these rows first.
    pub(super) fn key_for(&self, state: &TopicState, sample: &SampleRows) -> Vec<String> {
        let needs_key =
            state.plan.is_keyed || !self.keeps_changes && sample.iter().any(|(_, row)| is_change(row.value));
        if !state.plan.key.is_empty() || !needs_key {
            return state.plan.key.clone();
        }
        self.run.declared_key(&state.name).unwrap_or_default().to_vec()
    }

    /// Creates the table for a sample. Returns false if its rows show no column, and fails if one of them changes an
    /// earlier row although there is no key.
    fn open_new_table(&mut self, index: usize, sample: &SampleRows) -> cli::Result<bool> {
        let job = self.run.job;
        let state = &self.topics[index];
        let topic = state.name.clone();
        let context = self.context(&topic);

        let key = self.key_for(state, sample);
        let has_changes = !self.keeps_changes && sample.iter().any(|(_, row)| is_change(row.value));
        if key.is_empty()
            && has_changes
            && let Some((partition, row)) = sample.iter().find(|(_, row)| changes_earlier_row(row.value))
        {
            return self.settle(index, &topic, partition, &row, needs_key()).map(|()| false);
        }

        let applies_changes = has_changes || !key.is_empty() && !self.keeps_changes;
        let inferred = infer(sample, self.run.source_types(&topic), &state.partitioning, applies_changes);
        let Inferred { mut schema, source_types } =
            inferred.map_err(|reason| Error::invalid(&context, reason))?;
        if schema.is_none() && has_changes {
            // The table must exist to remember the batch.
            schema = declared_schema(&declared_columns()?, &source_types, &key);
        }

        let Some(schema) = job.schema.as_ref().or(schema.as_ref()) else { return Ok(false) };

        let source_types = if job.schema.is_some() { SourceTypes::default() } else { source_types };
        let table = self.create_table(state, schema, &key, &source_types)?;

        // Another run may have created the table first, and written rows of the same input.
        let mut inputs = table.offsets().context(&context)?.into_keys();
        if !self.is_appending
            && let Some(input) = inputs.find(|input| sample.iter().any(|(partition, _)| partition == input))
        {
            self.run.is_fenced = true;
            return Err(lake::iceberg::Error::Fenced(input)).context(context);
        }

        self.topics[index].writer = Some(self.open_writer(state, table, &key)?);
        Ok(true)
    }

    /// Skips or rejects rows from which no table could be created.
    fn settle_without_table(&mut self, index: usize, topic: &str, sample: &SampleRows) -> cli::Result<()> {
        let has_key = !self.key_for(&self.topics[index], sample).is_empty();
        for (partition, row) in sample.iter() {
            let outcome = match Decoder::default().decode(&row.origin.bytes()) {
                // A delete or a tombstone has nothing to remove yet.
                Ok(Some(_)) if !self.keeps_changes && (has_key || is_change(row.value)) => Outcome::Skipped,
                Err(error) => invalid(error),
                _ => match ndjson::for_each_field(row.value, |_, _| ()) {
                    Ok(()) => invalid("a row without values, and no earlier row had any"),
                    Err(error) => invalid(error),
                },
            };
            self.settle(index, topic, partition, &row, outcome)?;
        }

        Ok(())
    }
}

/// Checks a row whose source declares no key. Fails if it may have to replace an earlier row.
fn check_needs_no_key(state: &TopicState, partition: &str, row: &Row) -> cli::Result<()> {
    if state.plan.kind != TopicKind::EditedRows || !state.plan.is_keyed {
        return Ok(());
    }
    Err(Error::invalid(
        row.location(&state.name, partition),
        "an edited row comes again, but the source has no key",
    )
    .hint("give the topic or the step a `key`"))
}

/// Gives a table the columns of `--row-schema`.
fn widen_to(writer: &mut TableWriter, requested: &Schema, context: &str) -> cli::Result<()> {
    let merged = writer.schema().merged_with(requested);
    if !merged
        .is_some_and(|merged| requested.columns().iter().all(|column| merged.columns().contains(column)))
    {
        return Err(Error::invalid(context, "--row-schema has narrower or other types than its table"));
    }
    let widened = writer.widen(requested, &SourceTypes::default()).context(context)?;
    widened.map_err(|reason| Error::invalid(context, reason))
}

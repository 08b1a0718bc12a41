//! Opens the table of a source. Its checkpoint says what was read, so that no position is applied to another table.

use std::rc::Rc;

use capture_stream::{Entry, Phase, Selection, State, TableState, now_ms};
use cli::{Context, Error};
use database::describe_key_change;
use pipeline::{Mode, Source};
use streaming_records::{Checkpoint, Position, SourceColumns};

use super::cursor::Cursor;
use super::{Failure, Run, Table};
use crate::publisher::DeclaredTopic;

/// The rows of the overlap that one entry of the state takes.
const OVERLAP_PART_ROWS: usize = 10_000;

pub(super) struct OneTable<'a> {
    pub(super) source: &'a Source,
    pub(super) topic: Rc<DeclaredTopic>,
    pub(super) checkpoint: Checkpoint,
    /// The checkpoint that the state topic has.
    saved: Checkpoint,
    /// The ID of the request that the key `resnapshot` has made in this run.
    pub(super) own_request: u64,
    pub(super) cursor: Cursor,
}

impl<'a> OneTable<'a> {
    pub(super) fn new(source: &'a Source, topic: Rc<DeclaredTopic>, state: &State) -> Self {
        let (mut checkpoint, part_count) = state.checkpoint.clone().unwrap_or_default();
        checkpoint.seen = state.overlap.range(..part_count).flat_map(|(_, rows)| rows.clone()).collect();
        Self {
            source,
            topic,
            saved: checkpoint.clone(),
            checkpoint,
            own_request: 0,
            cursor: Cursor::default(),
        }
    }
}

impl Run<'_> {
    /// Continues the table of a source from the state topic, or from an imported state file.
    /// `lost` is the reason why the stored position in the log is of no use.
    pub(super) fn open_one_table(&mut self, lost: Option<&str>) -> Result<(), Failure> {
        let Some(source) = self.job.source else { return Ok(()) };
        let name = &source.table;
        self.selection = Selection::of_source(self.job.capture);

        let saved = self.broker.state().tables.get(name).cloned();
        let state = TableState { topic: source.to.clone(), ..saved.clone().unwrap_or_default() };
        self.tables.insert(name.clone(), Table { saved, ..self.new_table(name, state)? });
        for other in self.broker.state().tables.keys().filter(|other| *other != name) {
            self.broker.put(&Entry::Table(other.clone(), None))?;
        }

        let state_file = self.import_state_file(source)?;
        self.check_description(source)?;
        self.adopt_log_position(source)?;

        // This stands for the last message, so the next one gets the number 1. Only a snapshot starts with 0.
        let snapshot = self.tables[name].state.snapshot;
        self.state.positions.entry(source.to.clone()).or_insert(Position { snapshot, number: 0 });

        if source.mode != Mode::Incremental {
            self.restore_table(name, lost)?;
        }
        if self.has_new_checkpoint() {
            self.save_tables()?;
            self.save_source()?;
        }
        if let Some(state_file) = state_file {
            state_file.retire()?;
        }

        Ok(())
    }

    /// Starts a new checkpoint on the first run or on request. Fails if the stored one is of another table or cursor.
    fn check_description(&mut self, source: &Source) -> cli::Result<()> {
        let name = &source.table;
        let description = self.source.description(source);
        let Some(one_table) = &mut self.one_table else { return Ok(()) };
        let is_first_run = one_table.checkpoint.of.is_empty();

        // A new value of the document's key `resnapshot` counts as a request.
        let has_new_text =
            source.resnapshot.is_some() && source.resnapshot != one_table.checkpoint.resnapshot;
        one_table.checkpoint.resnapshot.clone_from(&source.resnapshot);
        if has_new_text && !is_first_run {
            one_table.own_request = now_ms();
            self.broker.put(&Entry::Request(name.clone(), one_table.own_request))?;
        }

        let stored = std::mem::replace(&mut one_table.checkpoint.of, description.to_string());
        if description.matches(&stored) {
            return Ok(());
        }

        let is_requested = self.request(name) != self.tables[name].state.request;
        if source.mode != Mode::Snapshot && !is_requested {
            let command = self.job.resnapshot_command(name);
            if !is_first_run {
                let reason = format!("it belongs to the {stored}, not to the {description}");
                return Err(Error::invalid("continuing from the state", reason).hint(format!(
                    "restore the source's settings; or this publishes all rows again: {command}"
                )));
            }
            self.check_topic_is_unused(source)?;
        }

        let reason = if is_first_run { "it is new" } else { "the document has changed" };
        self.table(name).state.phase = Phase::NeedsSnapshot { reason: reason.to_owned() };
        Ok(())
    }

    /// Fails if the topic shows that this source has run before, with a position that is not at hand.
    fn check_topic_is_unused(&self, source: &Source) -> cli::Result<()> {
        let topic = &source.to;
        let is_shared = self.job.pipeline.graph().writers(topic).len() > 1;
        if is_shared || self.broker.offsets(topic)?.end == 0 {
            return Ok(());
        }

        let reason =
            format!("topic {topic} has messages, but this source has no position, and would repeat them");
        Err(Error::invalid("importing the state", reason).hint(format!(
            "give its earlier state with --state FILE, in a pod by workloads.{}.storage; or this publishes all rows again: {}",
            source.name,
            self.job.resnapshot_command(&source.table)
        )))
    }

    /// Moves a position in the log from the checkpoint to where a capture has it.
    fn adopt_log_position(&mut self, source: &Source) -> cli::Result<()> {
        let name = &source.table;
        let options = self.source.read_options(name, &source.columns);
        let (Some(one_table), Some(log)) = (&mut self.one_table, &mut self.source.log) else { return Ok(()) };
        if one_table.checkpoint.log.is_none() {
            return Ok(());
        }

        let (position, bookmark) = log.adopt(&one_table.checkpoint, options).context(&self.source.context)?;
        one_table.checkpoint.log = None;
        one_table.checkpoint.bookmark = None;

        let has_snapshot = position.at.is_some();
        self.state.log = Some(position);
        let state = &mut self.table(name).state;
        if has_snapshot && !matches!(state.phase, Phase::NeedsSnapshot { .. }) {
            state.columns = bookmark.columns.clone();
            state.phase = Phase::Following(Box::new(bookmark));
        } else {
            state.phase = Phase::NeedsSnapshot { reason: "its first snapshot was not complete".to_owned() };
        }
        Ok(())
    }

    /// Describes a change of the columns that a source in the mode `cdc` does not accept.
    pub(super) fn unaccepted_change(&self, before: &SourceColumns, after: &SourceColumns) -> Option<String> {
        let source = self.job.source_with(Mode::Cdc)?;
        if source.accept_schema || before.columns.is_empty() {
            return None;
        }

        let signatures = |table: &SourceColumns| {
            let mut signatures: Vec<_> =
                table.columns.iter().map(|(name, kind)| format!("{name} {kind}")).collect();
            signatures.sort();
            signatures
        };
        let change = database::describe_schema_change(&signatures(before), &signatures(after))
            .or_else(|| describe_key_change(Some(&before.key), &after.key))?;
        Some(format!("schema_changed: {change}"))
    }

    pub(super) fn schema_hint(&self, name: &str) -> String {
        format!(
            "`accept_schema: true` continues with the current columns; or this publishes all rows again: {}",
            self.job.resnapshot_command(name)
        )
    }

    /// Records the table's key in the checkpoint. Fails if the topic is keyed by a former key of the table.
    pub(super) fn check_topic_key(&mut self, columns: &SourceColumns, is_requested: bool) -> cli::Result<()> {
        let Some(OneTable { source, topic, checkpoint, .. }) = &mut self.one_table else { return Ok(()) };
        database::remember_key(checkpoint, &columns.key);
        checkpoint.key = Some(columns.key.clone());
        if is_requested {
            checkpoint.former_keys.clear();
        }

        let columns = SourceColumns { former_keys: checkpoint.former_keys.clone(), ..columns.clone() };
        if source.accept_gaps || !columns.is_former_key(&topic.key) {
            return Ok(());
        }

        let reason = format!(
            "schema_changed: ({}) is no longer the key of the source, so its copies would lose rows",
            topic.key.join(", ")
        );
        Err(Error::invalid(format!("following {}", source.table), reason).hint(format!(
            "give the topic and the stores the new key; then: {}",
            self.job.resnapshot_command(&source.table)
        )))
    }

    fn has_new_checkpoint(&self) -> bool {
        self.one_table.as_ref().is_some_and(|one_table| one_table.checkpoint != one_table.saved)
    }

    pub(super) fn save_checkpoint(&mut self) -> cli::Result<()> {
        let Some(OneTable { checkpoint, saved, .. }) = &mut self.one_table else { return Ok(()) };
        if checkpoint == saved {
            return Ok(());
        }

        let old_parts: Vec<_> = saved.seen.chunks(OVERLAP_PART_ROWS).collect();
        let new_parts: Vec<_> = checkpoint.seen.chunks(OVERLAP_PART_ROWS).collect();
        for number in 0..old_parts.len().max(new_parts.len()) {
            let rows = new_parts.get(number).copied();
            if old_parts.get(number).copied() != rows {
                self.broker.put(&Entry::Overlap(number, rows.unwrap_or_default().to_vec()))?;
            }
        }

        let without_overlap = Checkpoint { seen: Vec::new(), ..checkpoint.clone() };
        self.broker.put(&Entry::Checkpoint(Box::new(without_overlap), new_parts.len()))?;

        saved.clone_from(checkpoint);
        Ok(())
    }
}

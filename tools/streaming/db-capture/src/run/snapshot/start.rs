//! Starts a table's snapshot, once it is certain that the table may be published, and where.

use std::time::Instant;

use capture_stream::{Decision, PartialSnapshot, now_ms};
use cleaner::{Cleaned, ColumnTrace};
use cli::{Context, Error};
use database::capture::TableSnapshot;
use database::{ReadOptions, Warning};
use fault::FaultKind;
use pipeline::Mode;
use streaming_records::{KeyRange, Position, SourceColumns};

use super::{CONTEXT, FIRST_CHUNK_ROWS, Snapshot, Stage};
use crate::admission;
use crate::chunks::Chunks;
use crate::held::HeldChanges;
use crate::run::catalog::MAX_TABLES;
use crate::run::{Run, Table};
use crate::source::Sequel;

/// A table's topic, or the reason why only a person may give it one.
type Admitted = Result<String, String>;

impl Run<'_> {
    /// Starts a table's snapshot, and returns `None`. If only a person may start it, returns the reason instead.
    pub(in crate::run) fn start_snapshot(&mut self, name: &str, reason: &str) -> cli::Result<Option<String>> {
        let request = self.request(name);
        let is_requested = request != self.tables[name].state.request;
        self.check_approval(name, is_requested)?;

        let id = self.new_snapshot_id(&self.tables[name].state.topic);
        let range = self.first_chunk(name).context(CONTEXT)?;
        let (mut rows, sequel) = self.open_rows(name, id, range.clone(), is_requested)?;
        let topic = match self.admit(name, &mut rows, is_requested)? {
            Ok(topic) => topic,
            Err(reason) => return Ok(Some(reason)),
        };

        let mut chunks = None;
        let mut held = HeldChanges::default();
        if let (Some(range), Sequel::Changes(_)) = (range, &sequel) {
            // The log may identify rows by another key than the one that they are read by.
            let has_same_key = rows.columns.key.first() == Some(&range.column);
            let durable = if has_same_key { self.open_held_topic(name, &topic, id)? } else { None };
            let Some(durable) = durable else {
                // Chunks are not possible, so start again with one transaction for the whole table.
                self.table(name).is_indivisible = true;
                drop(rows);
                return self.start_snapshot(name, reason);
            };
            chunks = Some(Chunks::new(&rows.columns.key, range));
            held = durable;
        }

        self.begin_messages(name, &topic, id, &rows)?;
        match sequel {
            Sequel::Changes(bookmark) => {
                self.table(name).state.unsupported = None;
                self.follow(name, *bookmark);
            }
            Sequel::Snapshots(Some(gap)) => {
                let message = format!("only snapshots copy it, since {}", gap.message);
                rows.warnings.push(Warning { message, ..gap });
            }
            Sequel::Snapshots(None) => {}
        }

        let table = self.table(name);
        let progress =
            PartialSnapshot { id, request, settings: table.settings.clone(), ..PartialSnapshot::default() };
        table.snapshot =
            Some(Snapshot::new(progress, Stage::Reading(Box::new(rows), Instant::now()), chunks, held));
        table.state.phase.start_copying(reason);
        self.copying = Some(name.to_owned());
        Ok(None)
    }

    /// Returns an ID that is greater than those in a topic.
    pub(in crate::run) fn new_snapshot_id(&self, topic: &str) -> u64 {
        let last_id = self.state.positions.get(topic).map_or(0, |position| position.snapshot);
        now_ms().max(last_id + 1)
    }

    fn check_approval(&self, name: &str, is_requested: bool) -> cli::Result<()> {
        if let Some(Decision::Withhold(problem)) = self.selection.tables.get(name) {
            return Err(problem.to_error(CONTEXT));
        }

        if self.tables[name].state.topic.is_empty() && !self.has_room_for_topic() {
            let reason = format!("the capture already has {MAX_TABLES} tables");
            return Err(Error::invalid(CONTEXT, reason).hint("exclude it, and give it to another capture"));
        }

        let is_approved =
            is_requested || self.selection.has_rules(name) || !self.job.capture.needs_approval(name);
        if is_approved || !self.tables[name].state.phase.is_new() {
            return Ok(());
        }

        let command = self.job.resnapshot_command(name);
        Err(Error::invalid(CONTEXT, "it is new, and waits for approval")
            .hint(format!("name it in `tables` or `rules`, or exclude it; or publish all of it: {command}")))
    }

    /// Returns the first chunk of a table that has several. Their bounds are stored in the state topic, so no rule may
    /// hide or change the key.
    fn first_chunk(&self, name: &str) -> database::Result<Option<KeyRange>> {
        // A source gets no chunks: its topic may have several partitions, and the state stores the held-back record of
        // only one.
        if self.source.log.is_none() || self.one_table.is_some() || self.tables[name].is_indivisible {
            return Ok(None);
        }

        let rules = self.rules(name);
        let columns = self.source.columns(name, &rules.columns)?;

        // The text of a floating-point number in the log may differ from that in a query.
        let has_exact_key = columns.key.iter().all(|column| columns.type_of(column) != Some("double"));
        match KeyRange::whole(&columns) {
            Some(whole) if has_exact_key && rules.keeps_unchanged(&whole.column) => {
                let first_rows = self.source.first_rows_of(name, &whole, FIRST_CHUNK_ROWS)?;
                Ok(first_rows.filter(|range| range.until.is_some()))
            }
            _ => Ok(None),
        }
    }

    fn open_rows(
        &mut self,
        name: &str,
        id: u64,
        range: Option<KeyRange>,
        is_requested: bool,
    ) -> cli::Result<(TableSnapshot, Sequel)> {
        let mut known_gap = None;
        if let Some(message) = self.tables[name].state.unsupported.clone()
            && !is_requested
        {
            known_gap =
                Some(Warning { message, hint: "once that has ended, use db-capture resnapshot".to_owned() });
        }

        let options = ReadOptions { range, ..self.source.read_options(name, &self.rules(name).columns) };
        let (rows, sequel) = self.source.snapshot(options, id, known_gap).context(CONTEXT)?;
        if let Sequel::Snapshots(Some(gap)) = &sequel
            && !self.job.may_repeat_snapshot()
        {
            return Err(Error::invalid(CONTEXT, format!("log_gaps: {}", gap.message)).hint(&gap.hint));
        }
        Ok((rows, sequel))
    }

    /// Compares the columns with the rules and with those that were published, and finds the topic.
    fn admit(&mut self, name: &str, rows: &mut TableSnapshot, is_requested: bool) -> cli::Result<Admitted> {
        admission::check_not_a_twin(&self.selection, name, &rows.columns)?;
        for unmatched in
            ColumnTrace::check(self.rules(name), &rows.columns, &self.tables[name].state.columns)?
        {
            rows.warnings
                .push(Warning { message: unmatched.message, hint: unmatched.hint.unwrap_or_default() });
        }

        self.job.cleaned_columns(self.rules(name), &rows.columns)?;
        self.approve_columns(name, &rows.columns)?;

        let Table { state, settings, .. } = &self.tables[name];
        if let Some(source) = self.job.source {
            if source.mode == Mode::Snapshot {
                rows.use_plain_rows();
                return Ok(Ok(source.to.clone()));
            }
            if let Some(change) = self.unaccepted_change(&state.columns, &rows.columns)
                && !is_requested
            {
                return Err(Error::invalid(CONTEXT, change).hint(self.schema_hint(name)));
            }
            self.check_topic_key(&rows.columns, is_requested)?;
            return Ok(Ok(source.to.clone()));
        }

        if *settings != state.settings {
            return self.claim_topic(name, rows, is_requested);
        }
        if let Some(change) = admission::find_breaking_change(&state.columns, &rows.columns)
            && !is_requested
        {
            return Ok(Err(change));
        }

        self.broker.create_topic(&state.topic)?;
        Ok(Ok(state.topic.clone()))
    }

    /// Names and creates the topic of a table that is new, or has new settings.
    fn claim_topic(&self, name: &str, rows: &mut TableSnapshot, is_requested: bool) -> cli::Result<Admitted> {
        let others =
            self.tables.iter().filter(|(other, _)| *other != name).map(|(_, table)| &table.state.topic);
        let topic = admission::topic_name(self.job.capture, name, others);
        self.broker.create_topic(&topic)?;
        if topic == self.tables[name].state.topic || is_requested {
            return Ok(Ok(topic));
        }

        let offsets = self.broker.offsets(&topic)?;
        if offsets.start != offsets.end {
            return Ok(Err(format!(
                "topic {topic} has messages of another writer; a `prefix` avoids it, and a snapshot takes it over"
            )));
        }

        let was_used = offsets.end > 0 || offsets.partition_count > 1;
        if was_used && !self.job.pipeline.topics.contains_key(&topic) {
            rows.warnings.push(Warning {
                message: format!("topic {topic} has existed before, and may belong to another writer"),
                hint: "if it does, give the capture a `prefix`".to_owned(),
            });
        }
        Ok(Ok(topic))
    }

    /// Returns `None` if the brokers refuse the topic for the held changes.
    fn open_held_topic(&self, name: &str, topic: &str, id: u64) -> cli::Result<Option<HeldChanges>> {
        match HeldChanges::durable(self.broker, self.job.held_topic(), topic, id) {
            Err(error) if error.kind() == FaultKind::Invalid => {
                cli::warn(format!("{name} is read in one transaction instead of chunks: {error}"));
                Ok(None)
            }
            result => result.map(Some),
        }
    }

    /// Gives the table a publisher at the start of the snapshot, with the truncate record if there is one.
    fn begin_messages(&mut self, name: &str, topic: &str, id: u64, rows: &TableSnapshot) -> cli::Result<()> {
        let columns: &SourceColumns = &rows.columns;
        let mut publisher = self.new_publisher(name, topic, columns, Position::default())?;
        publisher.start_snapshot(id);
        publisher.announce(&self.new_columns(name, topic, columns)?)?;

        self.forget_keys(name);
        let truncate = match self.job.source.map(|source| source.mode) {
            None => Cleaned { lines: rows.first_line(), rejects: Vec::new() },
            Some(Mode::Cdc) if self.broker.offsets(topic)?.end > 0 => {
                self.apply_rules(name, rows.first_line(), columns)?
            }
            Some(_) => Cleaned::default(),
        };

        publisher.publish(self.broker, truncate)?;

        let table = self.tables.entry(name.to_owned()).or_default();
        if topic != table.state.topic {
            self.state.positions.remove(&table.state.topic);
            topic.clone_into(&mut table.state.topic);
        }

        table.publisher = Some(publisher);
        table.state.columns = columns.clone();
        table.state.rejected = 0;
        Ok(())
    }
}

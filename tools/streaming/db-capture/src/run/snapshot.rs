//! Starts a table's snapshot, publishes its rows, and then the changes that have waited for them.

use std::time::{Duration, Instant};

use capture_stream::{
    Cleaned, ColumnTrace, Decision, PartialSnapshot, Problem, TableState, cleaned_columns, now_ms,
};
use cli::{Context, Error};
use database::capture::{Followed, TableSnapshot};
use database::{ReadOptions, Warning};
use kafka::TopicPartition;
use streaming_records::{Bookmark, KeyRange};

use super::{Failure, Run, Table};
use crate::admission;
use crate::chunks::Chunks;
use crate::held::HeldChanges;
use crate::publisher::Publisher;
use crate::source::Sequel;

const CONTEXT: &str = "taking its snapshot";
/// The rows of the first chunk. Later ones get as many as can be published in about `CHUNK_TIME`.
const FIRST_CHUNK_ROWS: u32 = 20_000;
const CHUNK_TIME: Duration = Duration::from_millis(500);
/// The size of a last record that the state does not take.
const MAX_STORED_RECORD_BYTES: usize = 200_000;

pub(super) struct Snapshot {
    pub(super) progress: PartialSnapshot,
    stage: Stage,
    /// Set if the table is read in chunks.
    pub(super) chunks: Option<Chunks>,
    chunk_rows: u32,
    pub(super) held: HeldChanges,
}

enum Stage {
    /// A transaction is open, since this time.
    Reading(Box<TableSnapshot>, Instant),
    /// More rows follow, in another transaction.
    Paused,
    /// All rows are published.
    Changes,
}

impl Snapshot {
    fn new(progress: PartialSnapshot, stage: Stage, chunks: Option<Chunks>, held: HeldChanges) -> Self {
        Self { progress, stage, chunks, chunk_rows: FIRST_CHUNK_ROWS, held }
    }

    pub(super) fn is_in_chunk(&self) -> bool {
        self.chunks.is_some() && matches!(self.stage, Stage::Reading(..))
    }

    /// Returns what the next run needs to continue from here, if it can.
    pub(super) fn to_partial(
        &self,
        publisher: &Publisher,
        bookmark: Option<&Bookmark>,
    ) -> Option<PartialSnapshot> {
        let chunk = match (&self.stage, &self.chunks) {
            (Stage::Paused, Some(chunks)) => Some((chunks.range.clone(), bookmark?.clone())),
            (Stage::Paused | Stage::Reading(..), None) if self.progress.after.is_some() => None,
            _ => return None,
        };
        let record = publisher.held.as_ref().filter(|record| record.len() <= MAX_STORED_RECORD_BYTES);
        let last_record = String::from_utf8(record?.clone()).ok()?;
        Some(PartialSnapshot { last_record, chunk, held_changes: self.held.stored, ..self.progress.clone() })
    }
}

/// Converts a warning of the database, without the advice that names options of db-extract.
fn note(Warning { message, hint }: Warning) -> Problem {
    let advice = hint
        .split_once(" --")
        .map_or(&*hint, |(start, _)| start.rsplit_once([',', ';']).map_or(start, |(first, _)| first));
    Problem { message, fix: Some(advice.to_owned()), transient_since_ms: None }
}

impl Run<'_> {
    /// Returns the reason if only a person may start the snapshot.
    pub(super) fn start_snapshot(&mut self, name: &str) -> cli::Result<Option<String>> {
        if let Some(Decision::Withhold(problem)) = self.selection.tables.get(name) {
            return Err(problem.to_error(CONTEXT));
        }
        let (capture, rules, request) = (self.stream.capture, self.rules(name), self.request(name));
        let Table { state, settings, .. } = &self.tables[name];
        let (is_requested, has_new_settings) = (request != state.request, *settings != state.settings);
        if state.is_new && !is_requested && !self.selection.has_rules(name) && capture.needs_approval(name) {
            let command = self.stream.resnapshot_command(name, &self.args.step.pipeline.to_string());
            return Err(Error::invalid(
                CONTEXT,
                "it is new, and waits for approval since other tables are hidden",
            )
            .hint(format!(
                "name it in `tables` or `rules`, or exclude it; or publish all of it: {command}"
            )));
        }
        let id =
            now_ms().max(self.state.positions.get(&state.topic).map_or(0, |position| position.snapshot) + 1);
        let gap = if is_requested { None } else { state.unsupported.clone() };
        let gap = gap.map(|message| Warning {
            message,
            hint: "once that has ended, use db-capture resnapshot".to_owned(),
        });
        let range = self.first_chunk(name).context(CONTEXT)?;
        let options = ReadOptions { range: range.clone(), ..self.source.read_options(name, &rules.columns) };
        let (mut rows, sequel) = self.source.snapshot(options, id, gap).context(CONTEXT)?;
        admission::check_not_a_twin(&self.selection, name, &rows.columns)?;
        let unmatched = ColumnTrace::check(rules, &rows.columns, &state.columns)?;
        rows.warnings.extend(
            unmatched
                .into_iter()
                .map(|problem| Warning { message: problem.message, hint: problem.fix.unwrap_or_default() }),
        );
        let columns = cleaned_columns(&rules.clean, &rows.columns)?;
        if let Some(change) = admission::find_breaking_change(&state.columns, &rows.columns)
            .filter(|_| !is_requested && !has_new_settings)
        {
            return Ok(Some(change));
        }
        let others =
            self.tables.iter().filter(|(other, _)| *other != name).map(|(_, table)| &table.state.topic);
        let topic =
            if has_new_settings { admission::topic_name(capture, name, others) } else { state.topic.clone() };
        self.stream.create_table_topic(&topic)?;
        if topic != state.topic && !is_requested {
            let (start, end, partition_count) = self.offsets_of(&topic)?;
            if start != end {
                return Ok(Some(format!(
                    "topic {topic} has messages of another writer; a `prefix` avoids it, and a snapshot takes it over"
                )));
            } else if (end > 0 || partition_count > 1) && !self.stream.pipeline.topics.contains_key(&topic) {
                let message = format!("topic {topic} has existed before, and may belong to another writer");
                rows.warnings
                    .push(Warning { message, hint: "if it does, give the capture a `prefix`".to_owned() });
            }
        }
        let (mut chunks, mut held) = (None, HeldChanges::default());
        if let (Some(range), Sequel::Changes(_)) = (range, &sequel) {
            // The log may identify rows by another key than the one that they are read by.
            let has_same_key = rows.columns.key.first() == Some(&range.column);
            let durable = if has_same_key { self.open_held_topic(name, &topic, id)? } else { None };
            let Some(durable) = durable else {
                self.tables.entry(name.to_owned()).or_default().is_indivisible = true;
                drop(rows);
                return self.start_snapshot(name);
            };
            (chunks, held) = (Some(Chunks::new(&rows.columns.key, range)), durable);
        }

        let Table { state, publisher, settings, snapshot, .. } =
            self.tables.entry(name.to_owned()).or_default();
        if topic != state.topic {
            self.state.positions.remove(&state.topic);
        }
        *publisher = Some(Publisher::for_snapshot(&topic, columns, id, &rows.first_line()));
        (state.topic, state.columns, state.rejected) = (topic, rows.columns.clone(), 0);
        match sequel {
            Sequel::Changes(bookmark) => {
                state.unsupported = None;
                self.followed.insert(
                    name.to_owned(),
                    Followed { selection: rules.columns.clone(), bookmark: *bookmark, ..Followed::default() },
                );
            }
            Sequel::Snapshots(gap) => rows.warnings.extend(gap.map(|gap| Warning {
                message: format!("only snapshots copy it, since {}", gap.message),
                ..gap
            })),
        }
        state.is_new = false;
        let progress =
            PartialSnapshot { id, request, settings: settings.clone(), ..PartialSnapshot::default() };
        *snapshot =
            Some(Snapshot::new(progress, Stage::Reading(Box::new(rows), Instant::now()), chunks, held));
        self.copying = Some(name.to_owned());
        Ok(None)
    }

    /// Returns `None` if the brokers refuse the topic for the held changes.
    fn open_held_topic(&self, name: &str, topic: &str, id: u64) -> cli::Result<Option<HeldChanges>> {
        match HeldChanges::durable(self.stream, topic, id) {
            Err(error) if error.status() == 2 => {
                cli::warn(format!("{name} is read in one transaction instead of chunks: {error}"));
                Ok(None)
            }
            result => result.map(Some),
        }
    }

    /// Returns the first chunk of a table that has several. Their bounds are stored, so the key must be public.
    fn first_chunk(&self, name: &str) -> database::Result<Option<KeyRange>> {
        if self.source.log.is_none() || self.tables[name].is_indivisible {
            return Ok(None);
        }
        let rules = self.rules(name);
        let columns = self.source.columns(name, &rules.columns)?;
        // The text of a floating-point number in the log may differ from that in a query.
        let has_exact_key = columns.key.iter().all(|column| columns.type_of(column) != Some("double"));
        match KeyRange::whole(&columns) {
            Some(whole) if has_exact_key && rules.keeps_unchanged(&whole.column) => Ok(self
                .source
                .first_rows_of(name, &whole, FIRST_CHUNK_ROWS)?
                .filter(|range| range.until.is_some())),
            _ => Ok(None),
        }
    }

    /// Returns the sums of a topic's start and end offsets, and the number of its partitions.
    fn offsets_of(&self, topic: &str) -> cli::Result<(i64, i64, usize)> {
        let (cluster, context) = (&self.stream.cluster, format!("reading topic {topic}"));
        let partitions: Vec<TopicPartition> =
            cluster.wait_for_topic(topic).context(&context)?.topic_partitions();
        let start = cluster.start_offsets(&partitions).context(&context)?.values().sum();
        Ok((start, cluster.end_offsets(&partitions).context(&context)?.values().sum(), partitions.len()))
    }

    /// Takes up the snapshot that an earlier run has left, if all that it needs is there.
    pub(super) fn restore_snapshot(&mut self, name: &str, progress: PartialSnapshot) -> cli::Result<()> {
        let (rules, Table { state: TableState { topic, columns, .. }, .. }) =
            (self.rules(name), &self.tables[name]);
        let position = self.state.positions.get(topic).filter(|position| position.snapshot == progress.id);
        let Some(position) = position else { return Ok(()) };
        let (mut chunks, mut held) = (None, HeldChanges::default());
        if let Some((range, bookmark)) = progress.chunk.clone() {
            let restored = HeldChanges::restore(self.stream, topic, progress.id, progress.held_changes)?;
            let Some(restored) = restored.filter(|_| self.source.log.is_some()) else { return Ok(()) };
            (chunks, held) = (Some(Chunks::new(&columns.key, range)), restored);
            self.followed.insert(
                name.to_owned(),
                Followed { selection: rules.columns.clone(), bookmark, ..Followed::default() },
            );
        }
        let mut publisher = Publisher::new(topic, &cleaned_columns(&rules.clean, columns)?, position.next());
        publisher.held = Some(progress.last_record.clone().into_bytes());
        let table = self.tables.entry(name.to_owned()).or_default();
        table.publisher = Some(publisher);
        table.snapshot = Some(Snapshot::new(progress, Stage::Paused, chunks, held));
        Ok(())
    }

    fn snapshot_of(&mut self, name: &str) -> Option<&mut Snapshot> {
        self.tables.get_mut(name)?.snapshot.as_mut()
    }

    pub(super) fn continue_snapshot(&mut self, name: &str) -> Result<(), Failure> {
        match self.snapshot_of(name).map(|snapshot| &snapshot.stage) {
            Some(Stage::Reading(..)) => self.publish_rows(name)?,
            Some(Stage::Paused) => self.open_rest(name)?,
            Some(Stage::Changes) => self.publish_held_changes(name)?,
            None => self.copying = None,
        }
        Ok(())
    }

    /// Keeps a snapshot for a later attempt.
    fn pause_snapshot(&mut self, name: &str, error: Error, waited: Duration) -> cli::Result<()> {
        if self.stop.is_requested() || error.status() != 3 {
            return self.fail_table(name, error);
        }
        cli::warn(format!("{name}: {error}; it continues later"));
        self.postpone(name, waited);
        let Table { state, snapshot, .. } = self.tables.entry(name.to_owned()).or_default();
        state.problem = Some(Problem::from_error(&error, state.problem.as_ref()));
        snapshot.iter_mut().for_each(|snapshot| snapshot.stage = Stage::Paused);
        self.copying = None;
        Ok(())
    }

    /// Starts the transaction for the next chunk, or for the rows after an interruption.
    fn open_rest(&mut self, name: &str) -> Result<(), Failure> {
        let started_at = Instant::now();
        let (rows, range) = match self.read_rest(name).context(CONTEXT) {
            Ok(Some((rows, range))) if rows.columns == self.tables[name].state.columns => (rows, range),
            Ok(_) => {
                self.suspend(name).stale = Some("it has changed during its snapshot".to_owned());
                return Ok(());
            }
            Err(error) => return Ok(self.pause_snapshot(name, error, started_at.elapsed())?),
        };
        let Some(snapshot) = self.snapshot_of(name) else { return Ok(()) };
        snapshot.stage = Stage::Reading(Box::new(rows), Instant::now());
        if let Some((chunks, range)) = snapshot.chunks.as_mut().zip(range) {
            chunks.begin(range);
            self.read_log_to_end()?;
            self.snapshot_of(name).and_then(|snapshot| snapshot.chunks.as_mut()).map(Chunks::settle);
        }
        Ok(())
    }

    /// Returns `None` if the table must be read in another way now.
    fn read_rest(&mut self, name: &str) -> database::Result<Option<(TableSnapshot, Option<KeyRange>)>> {
        let (options, table) =
            (self.source.read_options(name, &self.rules(name).columns), &self.tables[name]);
        let Some(Snapshot { progress, chunks, chunk_rows, .. }) = &table.snapshot else { return Ok(None) };
        let Some(rest) = chunks.as_ref().and_then(|chunks| chunks.range.rest()) else {
            let parse = |value: &serde_json::Value| serde_json::from_value(value.clone()).ok();
            let after = progress.after.as_ref().and_then(|values| values.iter().map(parse).collect());
            let gap = Some(Warning { message: String::new(), hint: String::new() });
            return Ok(Some((
                self.source.snapshot(ReadOptions { after, ..options }, progress.id, gap)?.0,
                None,
            )));
        };
        let Some(range) = self.source.first_rows_of(name, &rest, *chunk_rows)? else { return Ok(None) };
        Ok(self
            .source
            .read_range(ReadOptions { range: Some(range.clone()), ..options })?
            .map(|rows| (rows, Some(range))))
    }

    fn publish_rows(&mut self, name: &str) -> cli::Result<()> {
        let (rules, is_followed) = (self.rules(name), self.followed.contains_key(name));
        let Some(Table { state, snapshot: Some(snapshot), .. }) = self.tables.get_mut(name) else {
            return Ok(());
        };
        let Stage::Reading(rows, started_at) = &mut snapshot.stage else { return Ok(()) };
        let (mut lines, has_more) = match rows.next_lines().context(CONTEXT) {
            Ok(next) => next,
            Err(error) if snapshot.progress.after.is_some() => {
                return self.pause_snapshot(name, error, Duration::ZERO);
            }
            Err(error) => return self.fail_table(name, error),
        };
        let (columns, notes) = (rows.columns.clone(), &mut snapshot.progress.notes);
        let new_notes: Vec<_> =
            rows.warnings.drain(..).map(note).filter(|note| !notes.contains(note)).collect();
        notes.extend(new_notes);
        if let Some(chunks) = &mut snapshot.chunks {
            let Some(corrected) = chunks.correct(lines, !has_more, |row| rows.record_of(row)) else {
                self.suspend(name).stale =
                    Some("a row was changed in a way that its chunk cannot follow".to_owned());
                return Ok(());
            };
            lines = corrected;
            state.problem = None;
        } else if !is_followed
            && !columns.key.is_empty()
            && columns.key.iter().all(|column| rules.keeps_unchanged(column))
        {
            let to_json = |scalar| serde_json::to_value(scalar).unwrap_or_default();
            snapshot.progress.after = rows
                .position
                .as_ref()
                .map(|scalars| scalars.iter().map(to_json).collect())
                .or(snapshot.progress.after.take());
            state.problem = None;
        }
        if !has_more {
            let rows = snapshot.chunk_rows;
            snapshot.chunk_rows = if started_at.elapsed() < CHUNK_TIME { rows + rows / 2 } else { rows / 2 }
                .clamp(1000, 1_000_000);
            let has_rest = snapshot.chunks.as_ref().is_some_and(|chunks| chunks.range.until.is_some());
            snapshot.stage = if has_rest { Stage::Paused } else { Stage::Changes };
        }
        self.publish(name, lines, &columns, true)
    }

    fn publish_held_changes(&mut self, name: &str) -> cli::Result<()> {
        let Some(Table { state, publisher: Some(publisher), snapshot: slot, .. }) = self.tables.get_mut(name)
        else {
            return Ok(());
        };
        let Some(snapshot) = slot else { return Ok(()) };
        publisher.end_snapshot(&self.writer)?;
        match snapshot.held.pop() {
            Ok(Some(lines)) => return self.send(name, Cleaned { lines, rejects: Vec::new() }),
            Err(error) => return self.fail_table(name, error),
            Ok(None) => {}
        }
        let PartialSnapshot { id, request, settings, notes, .. } = std::mem::take(&mut snapshot.progress);
        for Problem { message, fix, .. } in notes.iter().filter(|note| !state.notes.contains(note)) {
            cli::warn_with_hint(format!("{name}: {message}"), fix.as_deref().unwrap_or_default());
        }
        (state.snapshot, state.request, state.settings, state.notes) = (id, request, settings, notes);
        (state.stale, state.problem, *slot, self.copying) = (None, None, None, None);
        Ok(())
    }
}

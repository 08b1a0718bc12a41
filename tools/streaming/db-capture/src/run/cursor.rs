//! Reads the table of a source by its cursor.
//!
//! A cursor on the key sees no edits and no deletes. If a step keeps a copy of the table, and the document does not rule
//! them out, the rows behind the cursor are compared with a digest of those that were published.

use std::time::{Duration, Instant};

use capture_stream::{PartialSnapshot, Phase, Problem, now_ms};
use cleaner::ColumnTrace;
use cli::{Context, Error};
use database::cursor::{CursorOptions, CursorReader};
use database::{Batch, ReadOptions};
use pipeline::{Mode, Source};
use streaming_records::{Checkpoint, Position, SourceColumns};

use super::Run;
use super::publish::Origin;

/// The pause after a comparison, as a multiple of its time. So it takes at most 5 % of one connection.
const COMPARISON_PAUSE_FACTOR: u32 = 19;
/// The size of the rows that a comparison reads. It holds up the cursor, and must fit into a task's time.
const MAX_COMPARED_BYTES: u64 = 2 << 30;
const DECLARE_HINT: &str = "use mode: cdc or snapshot; or, if the copies are to keep the rows as they were inserted, add \
    never_edited: true and never_deleted: true";

#[derive(Default)]
pub(super) enum Cursor {
    /// This run has not read yet.
    #[default]
    Due,
    Reading(Box<Read>),
    /// The last read has ended at this time.
    Idle(Instant),
}

pub(super) struct Read {
    reader: CursorReader,
    columns: SourceColumns,
    /// A column of the cursor that is null in some row.
    null_column: Option<String>,
    /// Whether it has started at the first row.
    starts_over: bool,
}

impl Run<'_> {
    /// Reads for one slice, if a read is due. Returns whether more rows follow.
    pub(super) fn work_on_cursor(&mut self) -> cli::Result<bool> {
        let Some(source) = self.job.source_with(Mode::Incremental) else { return Ok(false) };
        let is_requested = self.is_cursor_requested(source);
        let Some(one_table) = &mut self.one_table else { return Ok(false) };

        let mut read = match std::mem::take(&mut one_table.cursor) {
            Cursor::Reading(read) => read,
            Cursor::Idle(ended_at)
                if !is_requested
                    && (self.job.is_bounded
                        || ended_at.elapsed() < Duration::from(source.poll_interval())) =>
            {
                one_table.cursor = Cursor::Idle(ended_at);
                return Ok(false);
            }
            Cursor::Due | Cursor::Idle(_) => self.open_cursor(source, is_requested)?,
        };

        let has_more = self.publish_cursor_rows(source, &mut read)?;
        let next = if has_more { Cursor::Reading(read) } else { self.end_read(source, *read)? };
        if let Some(publisher) = self.tables.get_mut(&source.table).and_then(|table| table.publisher.as_mut())
        {
            publisher.release_snapshot(self.broker)?;
        }

        let is_busy = !matches!(next, Cursor::Idle(_));
        if let Some(one_table) = &mut self.one_table {
            one_table.cursor = next;
        }
        Ok(is_busy)
    }

    /// Whether there is a request for a snapshot that neither the last snapshot nor the current one serves.
    fn is_cursor_requested(&self, source: &Source) -> bool {
        let state = &self.tables[&source.table].state;
        let served = match &state.phase {
            Phase::Copying { partial: Some(partial), .. } => partial.request,
            _ => state.request,
        };
        self.request(&source.table) != served
    }

    fn checkpoint(&mut self) -> cli::Result<&mut Checkpoint> {
        let one_table =
            self.one_table.as_mut().ok_or_else(|| Error::invalid("reading by a cursor", "no source"))?;
        Ok(&mut one_table.checkpoint)
    }

    /// Whether the copies rely on rows that stay as they are, and the document does not say that they do.
    fn needs_comparison(&self, source: &Source) -> bool {
        let is_declared = source.never_edited && source.never_deleted;
        source.may_have_key_cursor() && !is_declared && self.job.pipeline.graph().has_copies(source)
    }

    fn cursor_options(&self, source: &Source) -> CursorOptions {
        CursorOptions {
            read: ReadOptions {
                cursor: source.cursor.clone(),
                ..self.source.read_options(&source.table, &source.columns)
            },
            overlap_ms: source.overlap.ms,
            is_declared_safe: source.is_cursor_declared_safe(),
            accept_gaps: source.accept_gaps,
            accept_schema: source.accept_schema,
            keeps_digest: self.needs_comparison(source),
        }
    }

    /// Starts a read at the checkpoint, or at the first row if a snapshot is due. Checks the table's columns, and gives
    /// the table its publisher.
    fn open_cursor(&mut self, source: &Source, is_requested: bool) -> cli::Result<Box<Read>> {
        let name = &source.table;
        let starts_over =
            is_requested || matches!(self.tables[name].state.phase, Phase::NeedsSnapshot { .. });
        let mut checkpoint = self.checkpoint()?.clone();
        if starts_over {
            checkpoint = without_position(checkpoint);
        }

        let opened = self.source.open_cursor(&self.cursor_options(source), checkpoint);
        let hint = opened.as_ref().err().and_then(|error| self.cursor_hint(name, error));
        let mut reader = opened.context(&self.source.context).map_err(|error| match hint {
            Some(hint) => error.hint(hint),
            None => error,
        })?;
        let columns = reader.columns();
        ColumnTrace::check(self.rules(name), &reader.typed_columns(), &self.tables[name].state.columns)?;

        self.approve_columns(name, &reader.typed_columns())?;
        check_cursor_is_public(source, &reader.typed_columns())?;
        self.check_readers(source, &reader.typed_columns())?;
        *self.checkpoint()? = reader.checkpoint();
        self.check_topic_key(&columns, is_requested)?;

        let next = self.state.positions.get(&source.to).map_or_default(|position| position.next());
        let publisher = self.new_publisher(name, &source.to, &columns, next)?;
        let table = self.table(name);
        table.state.columns = columns.clone();

        let publisher = table.publisher.insert(publisher);
        if starts_over {
            self.start_over(source)?;
        } else if matches!(table.state.phase, Phase::Copying { .. }) {
            publisher.continue_snapshot();
        }

        let null_column = reader.find_null_cursor_column().context(&self.source.context)?;
        Ok(Box::new(Read { reader, columns, null_column, starts_over }))
    }

    fn cursor_hint(&self, name: &str, error: &database::Error) -> Option<String> {
        let command = self.job.resnapshot_command(name);
        match error.code {
            Some("schema_changed") => Some(self.schema_hint(name)),
            Some("table_replaced") => Some(format!("`accept_gaps: true` continues without them; or: {command}")),
            Some("cursor_unsafe") => Some(
                "remove that cause; or give a cursor on a time an `overlap` that outlasts every transaction; or say why rows \
                 commit in order, as in safe_because: one job loads this table"
                    .to_owned(),
            ),
            Some("no_order") => Some("add unique columns to `cursor`".to_owned()),
            _ => None,
        }
    }

    /// Fails if edited rows come again, and a reader cannot take that. Only the table shows whether a cursor is its key.
    fn check_readers(&self, source: &Source, columns: &SourceColumns) -> cli::Result<()> {
        let is_key_cursor = source.cursor.iter().all(|column| columns.key.contains(column));
        if is_key_cursor {
            return Ok(());
        }

        let graph = self.job.pipeline.graph();
        let context =
            format!("reading {} by ({}), which is not its key", source.table, source.cursor.join(", "));
        if let Some(conflict) = graph.undeclared_changes(source).into_iter().next() {
            return Err(Error::invalid(context, conflict.message).hint(conflict.hint));
        }

        let topic = &self.job.pipeline.topics[&source.to];
        let key = self.job.cleaned_columns(self.rules(&source.table), columns)?.key;
        let keeps_rows_together = topic.partitions == 1 || topic.key.iter().all(|field| key.contains(field));
        if source.never_edited || keeps_rows_together || !graph.has_copies(source) {
            return Ok(());
        }

        Err(Error::invalid(context, format!("an edit can move a row to another partition of {}", source.to))
            .hint("give the topic the key of the table, or one partition"))
    }

    /// Reads from the first row. That is a snapshot if the topic has rows to replace.
    fn start_over(&mut self, source: &Source) -> cli::Result<()> {
        let name = &source.table;
        let id = self.new_snapshot_id(&source.to);
        let request = self.request(name);
        let has_messages = self.broker.offsets(&source.to)?.end > 0;
        let has_marks = self.job.pipeline.graph().has_marks(&source.to);
        let columns = self.tables[name].state.columns.clone();
        let mut publisher =
            self.new_publisher(name, &source.to, &columns, Position { snapshot: id, number: 1 })?;

        self.forget_keys(name);
        let table = self.table(name);
        let reason = table.state.phase.snapshot_reason().unwrap_or("on request").to_owned();
        cli::info(format!("copying {name}: {reason}"));
        table.state.rejected = 0;
        table.state.settings.clone_from(&table.settings);

        if has_messages && has_marks {
            publisher.start_snapshot(id);
            let partial = PartialSnapshot { id, request, ..PartialSnapshot::default() };
            table.state.phase = Phase::Copying { reason, partial: Some(Box::new(partial)), problem: None };
        } else {
            table.state.snapshot = id;
            table.state.request = request;
            table.state.phase = Phase::Polling { problem: None };
        }

        table.publisher = Some(publisher);
        Ok(())
    }

    /// Returns whether more rows follow.
    fn publish_cursor_rows(&mut self, source: &Source, read: &mut Read) -> cli::Result<bool> {
        let started_at = Instant::now();
        let mut batch = Batch::default();
        let has_more = loop {
            let has_more = read.reader.next_batch(&mut batch).context(&self.source.context)?;
            for warning in batch.warnings.drain(..) {
                cli::warn_once(format!("{}: {}", source.table, warning.message), warning.hint);
            }
            self.publish(&source.table, batch.take_marked_lines(), &read.columns, Origin::Table)?;

            if !has_more || started_at.elapsed() >= self.job.slice || self.stop.is_requested() {
                break has_more;
            }
        };

        let checkpoint = self.checkpoint()?;
        let former_keys = std::mem::take(&mut checkpoint.former_keys);
        *checkpoint = Checkpoint { former_keys, ..read.reader.checkpoint() };
        Ok(has_more)
    }

    /// Ends a read that has reached the last row: completes a snapshot, compares the earlier rows if that is needed,
    /// and stores the table's problem. Returns the next state of the cursor.
    fn end_read(&mut self, source: &Source, read: Read) -> cli::Result<Cursor> {
        let name = &source.table;
        let mut problem = find_unread_rows(&read);

        // An open transaction may have held back all rows, and then the snapshot is not that of an empty table.
        let has_read_table = read.reader.obstacle().is_none() || self.checkpoint()?.position.is_some();
        let needs_comparison = !read.starts_over && self.needs_comparison(source);
        drop(read);

        let Some(table) = self.tables.get_mut(name) else { return Ok(Cursor::Due) };
        if let Phase::Copying { partial: Some(partial), problem: delay, .. } = &mut table.state.phase {
            if !has_read_table {
                *delay = problem;
                return Ok(Cursor::Idle(Instant::now()));
            }
            table.state.snapshot = partial.id;
            table.state.request = partial.request;
            if let Some(publisher) = &mut table.publisher {
                publisher.end_snapshot(self.broker)?;
            }
            table.state.phase = Phase::Polling { problem: None };
        }

        if needs_comparison {
            match self.compare_rows(source)? {
                Comparison::Equal => {}
                Comparison::Repairable => {
                    let reason = "rows behind its cursor were edited or deleted".to_owned();
                    self.table(name).state.phase = Phase::NeedsSnapshot { reason };
                    return Ok(Cursor::Due);
                }
                Comparison::Failed(found) => problem = Some(found),
            }
        }

        let phase = &mut self.table(name).state.phase;
        if let Some(problem) = &problem
            && phase.problem() != Some(problem)
        {
            cli::warn_with_hint(
                format!("{name}: {}", problem.message),
                problem.fix.as_deref().unwrap_or_default(),
            );
        }

        *phase = Phase::Polling { problem };
        Ok(Cursor::Idle(Instant::now()))
    }

    fn compare_rows(&mut self, source: &Source) -> cli::Result<Comparison> {
        let name = &source.table;
        let options = self.cursor_options(source);
        let mut checkpoint = self.checkpoint()?.clone();
        if checkpoint.bytes > MAX_COMPARED_BYTES {
            let message = "its cursor sees no edits or deletes, and it is too large to be searched for them";
            return Ok(Comparison::Failed(Problem::new(message, DECLARE_HINT)));
        }

        let state = &self.tables[name].state;
        // Only a read from the first row stores `settings`. Without them, an earlier release has filled the copies.
        // Such a copy may keep rows that the table has lost, and be meant to.
        let has_published_all = !state.settings.is_empty();
        let changed_rows = Problem::new(
            "rows behind its cursor were edited or deleted, and its copies still have them as they were",
            format!("{DECLARE_HINT}; this replaces the copies: {}", self.job.resnapshot_command(name)),
        );
        // An earlier comparison has found this already.
        if state.phase.problem().is_some_and(|problem| problem.message == changed_rows.message) {
            return Ok(Comparison::Failed(changed_rows));
        }

        if state.next_comparison_ms.is_some_and(|time| now_ms() < time) {
            return Ok(Comparison::Equal);
        }

        let started_at = Instant::now();
        let has_changed =
            self.source.has_changed_rows(&options, &mut checkpoint).context(&self.source.context)?;
        let mut pause = started_at.elapsed() * COMPARISON_PAUSE_FACTOR;

        // A scheduled run always compares a table that takes no time to read.
        if self.job.is_bounded && started_at.elapsed() < Duration::from_secs(1) {
            pause = Duration::ZERO;
        }

        self.table(name).state.next_comparison_ms =
            Some(now_ms() + u64::try_from(pause.as_millis()).unwrap_or_default());
        *self.checkpoint()? = checkpoint;

        Ok(if !has_changed {
            Comparison::Equal
        } else if has_published_all && self.job.may_repeat_snapshot() {
            Comparison::Repairable
        } else {
            Comparison::Failed(changed_rows)
        })
    }
}

/// The result of reading the rows behind the cursor again.
enum Comparison {
    /// They are as they were published, or no comparison was due.
    Equal,
    /// They have changed, and a snapshot puts every reader right.
    Repairable,
    Failed(Problem),
}

/// Refuses a text column as a cursor if the rules hide it, because its last value is stored in the state topic.
fn check_cursor_is_public(source: &Source, columns: &SourceColumns) -> cli::Result<()> {
    let public = ColumnTrace::new(&source.clean, columns).public_columns();
    for column in &source.cursor {
        if columns.type_of(column) == Some("string") && !public.contains(&column.as_str()) {
            let reason = format!("the rules hide {column}, but the state topic would have its last value");
            return Err(Error::invalid(format!("reading {} by its cursor", source.table), reason)
                .hint("use another cursor, or mode: cdc or snapshot"));
        }
    }
    Ok(())
}

/// Returns the reason why a read has left out rows, if it has.
fn find_unread_rows(read: &Read) -> Option<Problem> {
    if let Some(column) = &read.null_column {
        return Some(Problem::new(format!("rows whose {column} is null are not read"), "give them a value"));
    }

    let transaction = read.reader.obstacle()?;
    Some(Problem {
        transient_since_ms: read.reader.checkpoint().held.map(|held| held.since_ms),
        ..Problem::new(format!("the newest rows wait for {transaction}"), "end that transaction")
    })
}

/// Returns a checkpoint from which all rows are read again.
fn without_position(checkpoint: Checkpoint) -> Checkpoint {
    let Checkpoint { of, key, former_keys, resnapshot, .. } = checkpoint;
    Checkpoint { of, key, former_keys, resnapshot, ..Checkpoint::default() }
}

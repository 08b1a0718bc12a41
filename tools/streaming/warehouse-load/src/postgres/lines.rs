//! Passes the lines of a load to the loader of rows or to that of change records, as its first record decides.
//!
//! Debezium's flattened changes look like plain rows until one is marked, has a placeholder or is a tombstone. The
//! lines from there on wait in a temporary file until the rows before them are merged.

use std::fs::File;
use std::io::{BufWriter, Seek, Write};

use cli::Context;
use message::change::{DELETED_FIELD, Decoder, Event, is_unavailable};
use ndjson::{Line, Value};
use streaming_records::Load;

use super::changes::ChangeDatabase;
use super::copier::{CopySummary, RowCopier};
use super::input::read_lines;
use super::loader::{LoadIdentity, Loader, ReadRows};
use super::loss::Loss;
use crate::changes::{ChangeLoader, Failure, is_change};
use crate::lake_source::add_counts;

/// The most lines that are held back because they are not JSON objects, and so do not decide.
const MAX_UNDECIDED_LINES: usize = 100;

/// The result of reading all lines of a load.
pub(super) enum Content {
    /// Plain rows, which are copied but not yet merged.
    Rows(CopySummary),
    /// Change records, which are applied. Holds their counts, and their statements for a plan.
    Changes(Load, Vec<String>),
}

enum Sink<'a, 'b> {
    Rows(Box<RowCopier<'a>>),
    Changes(Box<ChangeLoader<ChangeDatabase<'a, 'b>>>),
}

/// Returns whether a line starts like a message of kafka-relay. Its first field is its type.
fn is_message(line: &[u8]) -> bool {
    line.starts_with(b"{\"record\":\"message\"")
}

/// Returns the value of a message, if that is an object.
pub(super) fn message_value(line: &[u8]) -> Option<&str> {
    let mut found = None;
    if is_message(line) {
        let result = ndjson::for_each_field(line, |name, value| {
            if let (Some("value"), Value::Object(json)) = (name.as_plain_str(), value) {
                found = Some(json);
            }
        });
        result.ok()?;
    }
    found
}

/// Recognizes the lines of a merge that must not be stored as plain rows.
struct FlattenedFilter {
    /// The fields that mark a change, except for those that are columns.
    markers: Vec<&'static str>,
    applies_messages: bool,
    applies_payloads: bool,
}

impl FlattenedFilter {
    fn new(loader: &Loader) -> Option<Self> {
        if loader.key_columns.is_empty() {
            return None;
        }
        Some(Self {
            markers: [DELETED_FIELD, "__op"].into_iter().filter(|name| !loader.takes_field(name)).collect(),
            applies_messages: !loader.takes_field("record"),
            applies_payloads: !loader.takes_field("payload"),
        })
    }

    fn matches(&self, line: &[u8]) -> bool {
        let mut is_marked = false;
        let mut has_payload = false;
        let result = ndjson::for_each_field(line, |name, value| {
            let name = name.as_plain_str().unwrap_or_default();
            is_marked |= self.markers.contains(&name) || is_unavailable(value);
            has_payload |= name == "payload" && self.applies_payloads;
        });

        let decodes_as_change = || Decoder::default().decode(line) != Ok(None);
        if result.is_err() {
            return false;
        }

        let is_applied_message = self.applies_messages && is_message(line);
        let is_applied = is_applied_message || (is_marked || has_payload) && decodes_as_change();

        // A change in an envelope is not a flattened one.
        is_applied && !message::change::is_change(line)
    }
}

/// Returns whether the changes that start with this line replace all rows.
fn starts_anew(line: &[u8]) -> bool {
    match Decoder::default().decode(line) {
        Ok(Some(Event::Truncate(truncate))) => !truncate.is_partition,
        // A snapshot of db-extract is one batch, and has no time.
        Ok(Some(Event::Row(change))) => change.is_snapshot && !change.position.has_time(),
        _ => false,
    }
}

fn change_loader<'a, 'b>(
    loader: &'a mut Loader<'b>,
    identity: &LoadIdentity,
    should_apply: bool,
) -> cli::Result<ChangeLoader<ChangeDatabase<'a, 'b>>> {
    ChangeLoader::new(ChangeDatabase::new(loader, &identity.source, should_apply)?, should_apply)
}

fn finish_changes(mut changes: ChangeLoader<ChangeDatabase>) -> Result<(Load, Vec<String>), Failure> {
    let load = changes.finish()?;
    let statements = changes.plan();
    Ok((Load { computed: changes.into_database().skipped_fields(), ..load }, statements))
}

/// The lines that follow the plain rows of a load.
struct Remainder {
    file: BufWriter<File>,
    first_number: u64,
    next_number: u64,
}

impl Remainder {
    const CONTEXT: &'static str = "keeping changes in a temporary file";

    fn new(first_number: u64) -> cli::Result<Self> {
        let file = BufWriter::new(tempfile::tempfile().context(Self::CONTEXT)?);
        Ok(Self { file, first_number, next_number: first_number })
    }

    /// Appends a line. Empty lines keep the numbers those of the input.
    fn push_line(&mut self, line: &Line) -> cli::Result<()> {
        let padding = (self.next_number..line.number).map(|_| &b"\n"[..]);
        self.next_number = line.number + 1;
        let bytes = if line.is_too_long() { b"longer than 16 MiB" } else { line.bytes };
        padding.chain([bytes, b"\n"]).try_for_each(|bytes| self.file.write_all(bytes)).context(Self::CONTEXT)
    }

    /// Merges the plain rows, and then applies these lines.
    fn apply(
        mut self,
        loader: &mut Loader,
        identity: &LoadIdentity,
        summary: CopySummary,
        should_apply: bool,
    ) -> Result<Content, Failure> {
        let mut total = Load { rows: summary.rows, rejected: summary.rejected, ..Load::default() };
        if should_apply {
            let context = format!("loading {} into {}", identity.source, loader.table_name());
            let (load, is_complete) = loader.merge_rows(&context, summary)?;
            total = is_complete.then_some(load).ok_or(Failure::CountsDiffer)?;
        }

        self.file.rewind().context(Self::CONTEXT)?;
        let mut changes = change_loader(loader, identity, should_apply)?;
        read_lines(self.file.get_ref(), Self::CONTEXT, &mut |line| {
            changes.push_line(&Line { number: line.number + self.first_number - 1, ..*line })
        })?;

        let (load, statements) = finish_changes(changes)?;
        add_counts(&mut total, &load);
        Ok(Content::Changes(total, statements))
    }
}

impl<'a, 'b> Sink<'a, 'b> {
    fn new(
        loader: &'a mut Loader<'b>,
        identity: &LoadIdentity,
        line: &[u8],
        should_apply: bool,
    ) -> cli::Result<Self> {
        let is_flattened = FlattenedFilter::new(loader).is_some_and(|filter| filter.matches(line));
        let is_plain = !is_flattened && !is_change(line, |name| loader.takes_field(name));

        // Plain rows are checked only after a restore, because another job may empty their table on purpose.
        let needs_earlier_batches =
            if is_plain { loader.loss == Some(Loss::Some) } else { !starts_anew(line) };
        if needs_earlier_batches
            && let Some(batch) = &loader.batch
            && let Some(held_number) = loader.find_gap()?
        {
            batch.check_follows(held_number, &format!("loading {batch} into {}", loader.table_name()))?;
        }

        if is_plain {
            return Ok(Self::Rows(Box::new(RowCopier::new(loader, identity, should_apply))));
        }
        Ok(Self::Changes(Box::new(change_loader(loader, identity, should_apply)?)))
    }

    fn push_line(&mut self, line: &Line) -> Result<(), Failure> {
        match self {
            Self::Rows(copier) => Ok(copier.push_line(line)?),
            Self::Changes(changes) => changes.push_line(line),
        }
    }

    fn push_held_lines(&mut self, lines: &mut Vec<(Vec<u8>, u64, u64)>) -> Result<(), Failure> {
        for (bytes, number, length_bytes) in lines.drain(..) {
            self.push_line(&Line { bytes: &bytes, number, offset: 0, length_bytes })?;
        }
        Ok(())
    }
}

/// Reads all lines, and returns their SHA-256 too. Without `should_apply`, they are only validated.
pub(super) fn read(
    loader: &mut Loader,
    identity: &LoadIdentity,
    read_rows: &mut ReadRows,
    should_apply: bool,
) -> Result<(Content, String), Failure> {
    let (content, remainder, sha256) = read_first_kind(loader, identity, read_rows, should_apply)?;
    match (content, remainder) {
        (Content::Rows(summary), Some(remainder)) => {
            Ok((remainder.apply(loader, identity, summary, should_apply)?, sha256))
        }
        (content, _) => Ok((content, sha256)),
    }
}

/// Reads all lines into the sink that the first JSON object decides on; the lines before that one are held back. If a
/// flattened change follows plain rows, it and all later lines go to the returned [`Remainder`] instead.
fn read_first_kind(
    loader: &mut Loader,
    identity: &LoadIdentity,
    read_rows: &mut ReadRows,
    should_apply: bool,
) -> Result<(Content, Option<Remainder>, String), Failure> {
    let filter = FlattenedFilter::new(loader);
    let mut remainder = None;
    // The loader moves into the sink when that is chosen.
    let mut loader = Some(loader);
    let mut sink = None;
    let mut held_lines = Vec::new();
    let sha256 = read_rows(&mut |line| {
        if message::is_bare_mark(line.bytes) {
            return Ok(());
        }

        let decides = || {
            held_lines.len() == MAX_UNDECIDED_LINES || ndjson::for_each_field(line.bytes, |_, _| ()).is_ok()
        };

        // Without --reject, the first bad line ends the run.
        if let Some(loader) = loader.take_if(|loader| !loader.rejects.is_enabled() || decides()) {
            sink.insert(Sink::new(loader, identity, line.bytes, should_apply)?)
                .push_held_lines(&mut held_lines)?;
        }

        let Some(sink) = &mut sink else {
            held_lines.push((line.bytes.to_vec(), line.number, line.length_bytes));
            return Ok(());
        };
        if remainder.is_none()
            && matches!(sink, Sink::Rows(_))
            && filter.as_ref().is_some_and(|filter| filter.matches(line.bytes))
        {
            remainder = Some(Remainder::new(line.number)?);
        }

        match &mut remainder {
            Some(remainder) => Ok(remainder.push_line(line)?),
            None => sink.push_line(line),
        }
    })?;

    let mut sink = match (sink, loader) {
        (Some(sink), _) => sink,
        (None, Some(loader)) => Sink::new(loader, identity, b"", should_apply)?,
        (None, None) => unreachable!("the loader is taken only for a sink"),
    };
    sink.push_held_lines(&mut held_lines)?;

    let content = match sink {
        Sink::Rows(copier) => Content::Rows(copier.finish()?),
        Sink::Changes(changes) => {
            let (load, statements) = finish_changes(*changes)?;
            Content::Changes(load, statements)
        }
    };
    Ok((content, remainder, sha256))
}

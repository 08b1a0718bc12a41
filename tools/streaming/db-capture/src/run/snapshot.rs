//! Takes the snapshots that are due, one at a time and in slices between the reads of the log.

use std::collections::VecDeque;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::FileExt;
use std::time::{Duration, Instant};

use capture_stream::{ColumnTrace, Decision, Problem, cleaned_columns, now_ms};
use cli::Context;
use database::Warning;
use database::capture::{Followed, TableSnapshot};
use kafka::TopicPartition;

use super::{Run, Table};
use crate::admission;
use crate::publisher::Publisher;
use crate::source::Sequel;

/// The least time between the starts of two snapshots of a table.
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// The number of snapshots of a table after which a bounded run leaves it to the next one.
const MAX_BOUNDED_ATTEMPTS: u32 = 2;
const CONTEXT: &str = "taking its snapshot";
const SPOOL_CONTEXT: &str = "keeping its changes in a temporary file";

pub(super) struct Snapshot {
    pub(super) table: String,
    id: u64,
    /// The request that it serves.
    request: u64,
    rows: TableSnapshot,
    has_more_rows: bool,
    /// The changes that follow the rows: their file, the offset of the first batch, and the size of each.
    spool: File,
    spool_offset: u64,
    held_sizes: VecDeque<usize>,
}

impl Snapshot {
    pub(super) fn hold(&mut self, lines: &[u8]) -> cli::Result<()> {
        self.held_sizes.push_back(lines.len());
        self.spool.write_all(lines).context(SPOOL_CONTEXT)
    }

    /// Returns the next rows, or else held changes; `None` at the end.
    fn next_lines(&mut self) -> cli::Result<Option<Vec<u8>>> {
        if self.has_more_rows {
            let (lines, has_more) = self.rows.next_lines().context(CONTEXT)?;
            self.has_more_rows = has_more;
            return Ok(Some(lines));
        }
        let Some(size) = self.held_sizes.pop_front() else { return Ok(None) };
        let mut lines = vec![0; size];
        self.spool.read_exact_at(&mut lines, self.spool_offset).context(SPOOL_CONTEXT)?;
        self.spool_offset += size as u64;
        Ok(Some(lines))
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
    /// Works for about this long. Returns whether there was anything to do.
    pub(super) fn work_on_snapshots(&mut self, time: Duration) -> cli::Result<bool> {
        let (started_at, mut has_worked) = (Instant::now(), false);
        while started_at.elapsed() < time && !self.stop.is_requested() {
            if self.snapshot.is_some() {
                self.continue_snapshot()?;
            } else if let Some((name, reason)) = self.next_due() {
                self.try_snapshot(&name, &reason)?;
            } else {
                return Ok(has_worked);
            }
            has_worked = true;
        }
        Ok(true)
    }

    fn request(&self, table: &str) -> u64 {
        self.reader.state.requests.get(table).copied().unwrap_or_default()
    }

    /// Returns the table that has waited longest for a snapshot, and the reason.
    fn next_due(&self) -> Option<(String, String)> {
        let due = self.tables.iter().filter_map(|(name, table)| {
            Some((table.not_before, name, self.reason_for_snapshot(name, table)?))
        });
        due.min().map(|(_, name, reason)| (name.clone(), reason.to_owned()))
    }

    fn reason_for_snapshot<'t>(
        &self,
        name: &str,
        Table { state, attempts, not_before, .. }: &'t Table,
    ) -> Option<&'t str> {
        let (may_start, is_old) = if self.args.until.is_some() {
            let is_refused =
                state.problem.as_ref().is_some_and(|problem| problem.transient_since_ms.is_none());
            (*attempts < if is_refused { 1 } else { MAX_BOUNDED_ATTEMPTS }, *attempts == 0)
        } else {
            let age_ms = now_ms().abs_diff(state.snapshot);
            (
                not_before.is_none_or(|time| time <= Instant::now()),
                age_ms >= self.stream.capture.snapshot_interval().ms,
            )
        };
        let mut copies = self.reader.state.sinks.values().filter_map(|sink| sink.copies.get(&state.topic));
        match () {
            () if !may_start || state.dropped_at_ms.is_some() => None,
            () if self.request(name) != state.request => Some("on request"),
            () if state.stale.is_some() => state.stale.as_deref(),
            () if copies.any(|copy| copy.gap == Some(state.snapshot)) => Some("a sink has missed messages"),
            () => (is_old && !self.followed.contains_key(name)).then_some("its last snapshot is old"),
        }
    }

    fn try_snapshot(&mut self, name: &str, reason: &str) -> cli::Result<()> {
        let started_at = Instant::now();
        self.suspend(name).stale = Some(reason.to_owned());
        match self.start_snapshot(name) {
            Ok(None) => cli::info(format!("copying {name}: {reason}")),
            Ok(Some(message)) => self.stop_table(name, Problem { message, ..Problem::default() }),
            Err(error) => self.fail_table(name, error)?,
        }
        let table = self.tables.entry(name.to_owned()).or_default();
        // A start that waits for a lock holds up all tables, so it gets only a small share of the time.
        let pause =
            if self.snapshot.is_some() { RETRY_DELAY } else { RETRY_DELAY + started_at.elapsed() * 10 };
        (table.attempts, table.not_before) = (table.attempts.saturating_add(1), Some(Instant::now() + pause));
        Ok(())
    }

    /// Returns the reason if only a person may start the snapshot.
    fn start_snapshot(&mut self, name: &str) -> cli::Result<Option<String>> {
        if let Some(Decision::Withhold(problem)) = self.selection.tables.get(name) {
            return Err(problem.to_error(CONTEXT));
        }
        let (capture, rules, request) = (self.stream.capture, self.rules(name), self.request(name));
        let Table { state, settings, .. } = &self.tables[name];
        let (is_requested, has_new_settings) = (request != state.request, *settings != state.settings);
        let id =
            now_ms().max(self.state.positions.get(&state.topic).map_or(0, |position| position.snapshot) + 1);
        let gap = state.unsupported.clone().filter(|_| !is_requested);
        let gap = gap.map(|message| Warning {
            message,
            hint: "once that has ended, use db-capture resnapshot".to_owned(),
        });
        let (mut rows, sequel) = self.source.snapshot(name, &rules.columns, id, gap).context(CONTEXT)?;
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
        if topic != state.topic && !is_requested && self.has_messages(&topic)? {
            return Ok(Some(format!(
                "topic {topic} has messages of another writer; a `prefix` avoids it, and a snapshot takes it over"
            )));
        }
        let spool = tempfile::tempfile().context(SPOOL_CONTEXT)?;

        let Table { state, publisher, .. } = self.tables.entry(name.to_owned()).or_default();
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
        self.snapshot = Some(Snapshot {
            table: name.to_owned(),
            id,
            request,
            rows,
            has_more_rows: true,
            spool,
            spool_offset: 0,
            held_sizes: VecDeque::new(),
        });
        Ok(None)
    }

    fn has_messages(&self, topic: &str) -> cli::Result<bool> {
        let (cluster, context) = (&self.stream.cluster, format!("reading topic {topic}"));
        let partitions: Vec<TopicPartition> =
            cluster.wait_for_topic(topic).context(&context)?.topic_partitions();
        Ok(cluster.start_offsets(&partitions).context(&context)?
            != cluster.end_offsets(&partitions).context(&context)?)
    }

    fn continue_snapshot(&mut self) -> cli::Result<()> {
        let Some(snapshot) = &mut self.snapshot else { return Ok(()) };
        let name = snapshot.table.clone();
        let followed = self.followed.get(&name).filter(|_| !snapshot.has_more_rows);
        let columns = followed.map_or(&snapshot.rows.columns, |table| &table.bookmark.columns).clone();
        let table = self.tables.entry(name.clone()).or_default();
        if let Some(publisher) = table.publisher.as_mut().filter(|_| !snapshot.has_more_rows) {
            publisher.end_snapshot(&self.writer)?;
        }
        match snapshot.next_lines() {
            Ok(Some(lines)) => return self.publish(&name, lines, &columns),
            Err(error) => return self.fail_table(&name, error),
            Ok(None) => {}
        }
        let (state, notes) =
            (&mut table.state, snapshot.rows.warnings.drain(..).map(note).collect::<Vec<_>>());
        for Problem { message, fix, .. } in notes.iter().filter(|note| !state.notes.contains(note)) {
            cli::warn_with_hint(format!("{name}: {message}"), fix.as_deref().unwrap_or_default());
        }
        (state.snapshot, state.request, state.settings) =
            (snapshot.id, snapshot.request, table.settings.clone());
        (state.stale, state.problem, state.notes, self.snapshot) = (None, None, notes, None);
        Ok(())
    }
}

//! Compares the copies of a capture all the time, a range after the other, and keeps the progress in its state topic.
//!
//! A *pass* goes through all ranges of one copy. The keys that differ in a range are stored as its *suspects*. The pass
//! then waits until db-capture has read these keys again, and has stored its *verdict* under the same ID.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use capture_stream::{
    Comparison, Digester, Entry, HEARTBEAT_INTERVAL, Heartbeat, Pass, Problem, Selection, StateReader,
    Stream, Suspects, TableState, VerifierState, Writer, now_ms,
};
use cli::{Context, Error};
use lake_options::Access;
use pipeline::Verify;
use process::StopSignal;
use streaming_records::KeyRange;

use crate::Args;
use crate::source::{Database, SourceTable};
use crate::spill::{Side, Spill};

const RANGE_ROWS: u32 = 100_000;
/// The size of the suspects that one entry of the state takes.
const MAX_SUSPECT_BYTES: usize = 600_000;
/// The estimated size of a stored suspect, without its key.
const SUSPECT_OVERHEAD_BYTES: usize = 30;
/// The number of times that a range is read, while it has more suspects than that.
const MAX_ATTEMPTS: u32 = 20;
/// The time that a change takes from its commit to the topic, also with `synchronous_commit = off`.
const TRANSIT_TIME: Duration = Duration::from_secs(2);
/// The unused share of the database's time is saved for this long, so that a scheduled run can spend it.
const MAX_CREDIT_MS: u64 = 600_000;
/// The time after which a scheduled run starts no further range.
const MAX_BOUNDED_TIME: Duration = Duration::from_mins(5);
const IDLE_PAUSE: Duration = Duration::from_secs(1);
const RETRY_DELAY_MS: u64 = 60_000;

/// The name of the sink, and that of the table.
type CopyName = (String, String);

struct Verifier<'a> {
    stream: &'a Stream<'a>,
    args: &'a Args,
    access: &'a Access<'a>,
    stop: &'a Arc<StopSignal>,
    settings: Verify,
    reader: StateReader,
    writer: Writer<'a>,
    database: Database,
    state: VerifierState,
    reported_at: Cell<Instant>,
    comparisons: BTreeMap<CopyName, Comparison>,
    /// The time of each copy's last turn in this run.
    visits: BTreeMap<CopyName, u64>,
}

pub(crate) fn run(stream: &Stream, args: &Args, access: &Access, stop: &Arc<StopSignal>) -> cli::Result<()> {
    let capture = stream.capture;
    let settings = capture.verify;
    let reader = stream.follow_state()?;
    let database = &stream.pipeline.databases[&capture.from];
    let result = Database::new(&database.url, database.password.as_ref(), stop).and_then(|database| {
        Verifier {
            stream,
            args,
            access,
            stop,
            settings,
            writer: Writer::plain(stream)?,
            database,
            state: reader.state.verifier,
            reported_at: Cell::new(Instant::now()),
            comparisons: reader.state.comparisons.clone(),
            visits: BTreeMap::new(),
            reader,
        }
        .run()
    });
    match result {
        _ if stop.is_requested() && args.until.is_none() && !stop.is_timed_out() => Ok(()),
        result => result.inspect_err(|error| stream.report_failure(&capture.verifier_name(), error)),
    }
}

/// Ends the current range of a pass. Returns whether that was the last one.
fn advance(pass: &mut Pass, range: Option<KeyRange>) -> bool {
    pass.after = range.and_then(|range| range.until);
    pass.attempts = 0;
    pass.after.is_none()
}

impl Verifier<'_> {
    fn run(&mut self) -> cli::Result<()> {
        let started_at = Instant::now();
        let is_bounded = self.args.until.is_some();
        self.report(false)?;
        while !self.stop.is_requested() {
            self.reader.refresh()?;
            self.forget_removed_copies()?;
            let has_time = self.state.paid_until_ms <= now_ms()
                && !(is_bounded && started_at.elapsed() > MAX_BOUNDED_TIME);
            match self.next_due().filter(|_| has_time) {
                Some(name) => self.visit(&name)?,
                None if is_bounded => return self.report(true),
                None => _ = self.stop.sleep(IDLE_PAUSE),
            }
            self.keep_alive();
        }

        Err(Error::unavailable("comparing the copies", self.stop.reason()))
    }

    fn report(&self, is_finished: bool) -> cli::Result<()> {
        self.reported_at.set(Instant::now());
        self.writer.put(&Entry::Verifier(VerifierState {
            heartbeat: Heartbeat { at_ms: now_ms(), is_finished },
            ..self.state
        }))?;
        self.writer.commit()
    }

    /// Writes a heartbeat if one is due. An error is ignored here: the missing heartbeat and the next write show it.
    fn keep_alive(&self) {
        if self.reported_at.get().elapsed() >= HEARTBEAT_INTERVAL {
            _ = self.report(false);
        }
    }

    fn forget_removed_copies(&mut self) -> cli::Result<()> {
        let tables = &self.reader.state.tables;
        let stream = self.stream;
        let exists = |(sink, table): &CopyName| {
            tables.contains_key(table)
                && stream.pipeline.sinks_of(stream.capture).any(|other| other.name() == sink)
        };
        let removed = self.comparisons.extract_if(.., |name, _| !exists(name));
        for ((sink, table), _) in removed {
            self.writer.put(&Entry::Comparison(sink, table, None))?;
        }

        Ok(())
    }

    /// Returns the offset up to which a copy has the changes of a table, if it has the table's current snapshot, and
    /// neither a problem nor a gap. Only tables that are followed in the log have one.
    fn copy_offset(&self, sink: &str, table: &TableState) -> Option<i64> {
        let copy = self.reader.state.sinks.get(sink)?.copies.get(&table.topic)?;
        let is_current = table.phase.bookmark().is_some() && copy.snapshot == table.snapshot;
        if is_current && copy.problem.is_none() && copy.gap.is_none() { copy.offset } else { None }
    }

    /// Returns the copy whose turn it is. They take turns, so that a large table holds up no other.
    fn next_due(&self) -> Option<CopyName> {
        let is_due = |name: &CopyName, table: &TableState| {
            let Some(comparison) = self.comparisons.get(name) else { return true };
            let visited_at_ms = self.visits.get(name).copied().unwrap_or_default();
            if comparison.problem.is_some() && now_ms() < visited_at_ms + RETRY_DELAY_MS {
                return false;
            }

            match &comparison.pass {
                None => {
                    // A run with `--until` starts no further pass for a copy that has had a turn.
                    now_ms() >= comparison.ended_at_ms.saturating_add(self.settings.every.ms)
                        && (self.args.until.is_none() || visited_at_ms == 0)
                }
                // The pass waits for the verdict on its suspects.
                Some(Pass { suspects: Some(suspects), snapshot, .. }) if *snapshot == table.snapshot => {
                    table.verdicts.get(&name.0).is_some_and(|verdict| verdict.id == suspects.id)
                }
                Some(_) => true,
            }
        };

        let sinks = self.stream.pipeline.sinks_of(self.stream.capture);
        let copies = sinks.flat_map(|sink| {
            self.reader
                .state
                .tables
                .iter()
                .map(|(name, table)| ((sink.name().to_owned(), name.clone()), table))
        });

        let due =
            copies.filter(|(name, table)| self.copy_offset(&name.0, table).is_some() && is_due(name, table));
        let last_turn = |name: &CopyName| {
            (
                self.visits.get(name).copied(),
                self.comparisons.get(name).map(|comparison| comparison.ended_at_ms),
            )
        };
        due.map(|(name, _)| name).min_by_key(last_turn)
    }

    /// Takes the verdict on a copy's last range, or compares the next one.
    fn visit(&mut self, name: &CopyName) -> cli::Result<()> {
        let (sink, table_name) = name;
        let table = self.reader.state.tables[table_name].clone();
        let mut comparison = self.comparisons.get(name).cloned().unwrap_or_default();
        let mut pass = comparison
            .pass
            .take()
            .filter(|pass| pass.snapshot == table.snapshot)
            .unwrap_or_else(|| Pass { snapshot: table.snapshot, started_at_ms: now_ms(), ..Pass::default() });

        let mut has_ended = false;
        if let Some((suspects, verdict)) = pass.suspects.take().zip(table.verdicts.get(sink)) {
            let must_read_again = verdict.is_void || suspects.has_more;
            pass.attempts += 1;
            pass.has_failed |= verdict.difference.as_ref().is_some_and(|(id, _)| *id == suspects.id);
            if !must_read_again || pass.attempts >= MAX_ATTEMPTS {
                pass.has_failed |= must_read_again;
                has_ended = advance(&mut pass, suspects.range);
            }
        } else {
            match self.compare_range(name, &table, &pass) {
                Ok(suspects) if suspects.keys.is_empty() => {
                    comparison.problem = None;
                    has_ended = advance(&mut pass, suspects.range);
                }
                Ok(suspects) => (comparison.problem, pass.suspects) = (None, Some(suspects)),
                Err(error) if self.stop.is_requested() => return Err(error),
                Err(error) => {
                    cli::warn(format!("{sink}/{table_name} is not compared: {error}"));
                    comparison.problem = Some(Problem::from_error(&error, comparison.problem.as_ref()));
                }
            }
        }

        if has_ended {
            comparison.ended_at_ms = now_ms();
            comparison.proven_at_ms =
                if pass.has_failed { comparison.proven_at_ms } else { Some(pass.started_at_ms) };
        } else {
            comparison.pass = Some(pass);
        }

        self.writer.put(&Entry::Comparison(
            sink.clone(),
            table_name.clone(),
            Some(Box::new(comparison.clone())),
        ))?;
        self.comparisons.insert(name.clone(), comparison);
        self.visits.insert(name.clone(), now_ms());
        self.report(false)
    }

    /// Reads the next range, and charges the time of the database to the budget.
    fn compare_range(&mut self, name: &CopyName, table: &TableState, pass: &Pass) -> cli::Result<Suspects> {
        let result = self.find_suspects(name, table, pass);
        let cost_ms = u64::try_from(self.database.busy_time.take().as_millis()).unwrap_or_default() * 100
            / u64::from(self.settings.load_percent);
        self.state.paid_until_ms =
            self.state.paid_until_ms.max(now_ms().saturating_sub(MAX_CREDIT_MS)) + cost_ms;
        result
    }

    fn find_suspects(
        &self,
        (sink, name): &CopyName,
        table: &TableState,
        pass: &Pass,
    ) -> cli::Result<Suspects> {
        let state = &self.reader.state;
        let offset = self.copy_offset(sink, table).unwrap_or_default();
        let selection = Selection::new(
            self.stream.capture,
            &self.database.relations()?,
            &state.source.hidden,
            &state.tables,
        );

        let mut rules = selection.rules(name).clone();
        self.args.pipeline.locate_secrets(&mut rules);
        let source = SourceTable::as_published(&self.database, name, rules, table)?;
        let range = source.next_range(pass.after.clone(), RANGE_ROWS)?;
        let sink = self.stream.pipeline.sinks.iter().find(|other| other.name() == sink);
        let copy = crate::open_store(
            sink.ok_or_else(|| Error::invalid("reading the pipeline", "no such sink"))?,
            self.access,
        )?;

        let digester = Digester::new(&source.cleaned_columns);
        let mut spill = Spill::new();
        let mut count = 0_u32;
        let mut add = |side, row: &[u8]| {
            let (key, hash) = digester.key_and_hash(row);
            spill.add(side, &key, hash);
            count = count.wrapping_add(1);
            if count.is_multiple_of(10_000) {
                self.keep_alive();
            }
        };

        // The copy is read first, so that all it lacks is in the topic after its offset.
        copy.read(&table.topic, range.as_ref(), &mut |row| add(Side::Copy, row))?;
        source.read(range.as_ref(), &mut |row| add(Side::Table, row))?;
        let mut suspects = Suspects { id: now_ms(), range, offset, ..Suspects::default() };
        let context = "keeping the keys in a temporary file";
        // This stops at the first difference, and so returns true only if there is none.
        let is_equal = spill.differences(|_, _| false).context(context)?;
        if is_equal {
            return Ok(suspects);
        }

        // A key that the topic has changed since the copy's offset may differ rightly, and is left out.
        self.stop.sleep(TRANSIT_TIME);
        let end = self
            .stream
            .changed_keys(&table.topic, offset, &digester, |key| spill.add(Side::Changed, key, 0))?;
        suspects.offset =
            end.ok_or_else(|| Error::unavailable("comparing its rows", "all were replaced meanwhile"))?;

        let mut bytes = 0;
        let add_suspect = |key: &str, hash| {
            suspects.keys.insert(key.to_owned(), hash);
            bytes += key.len() + SUSPECT_OVERHEAD_BYTES;
            bytes < MAX_SUSPECT_BYTES
        };
        suspects.has_more = !spill.differences(add_suspect).context(context)?;
        Ok(suspects)
    }
}

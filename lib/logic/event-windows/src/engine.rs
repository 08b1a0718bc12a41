//! The engine: assigns events to windows, tracks watermarks and emits rows.

mod combiner;
mod split;

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};

use foldhash::fast::RandomState;

pub use self::combiner::Combiner;
pub use self::split::split_partial;
use crate::aggregate::Accumulator;
use crate::calendar::CalendarWindows;
use crate::codec::{DecodeError, Reader, Writer};
use crate::session::Sessions;
use crate::{Emit, Input, Plan, PlanError, Windows};

/// Aggregates events by window and key, in event time.
#[derive(Debug)]
pub struct Engine {
    plan: Plan,
    partitions: Vec<PartitionProgress>,
    watermark_us: i64,
    /// No row is emitted before the watermark reaches this time.
    next_fire_us: i64,
    /// Whether the engine only computes partial aggregates, and leaves closing windows to another engine.
    is_pre_aggregator: bool,
    memory_bytes: usize,
    assigner: WindowAssigner,
    store: WindowStore,
}

/// Computes the start and end of windows.
#[derive(Debug)]
struct WindowAssigner {
    size_us: i64,
    hop_us: i64,
    /// Set for calendar windows, whose length varies.
    calendar: Option<CalendarWindows>,
    /// The latest window start of an earlier event, which is usually that of the next one too.
    cached_start: i64,
}

impl WindowAssigner {
    fn new(windows: Windows) -> Self {
        let (size_us, hop_us) = size_and_hop(windows);
        let calendar = match windows {
            Windows::Days { count, anchor_day, zone } => Some(CalendarWindows::new(count, anchor_day, zone)),
            _ => None,
        };
        Self { size_us, hop_us, calendar, cached_start: 0 }
    }

    #[inline]
    fn latest_start(&self, time_us: i64) -> i64 {
        match &self.calendar {
            // Saturates, because the start of the window nearest to `i64::MIN` would overflow.
            None => time_us.saturating_sub(time_us.rem_euclid(self.hop_us)),
            Some(calendar) => calendar.window_containing(time_us).0,
        }
    }

    /// Like [`Self::latest_start`], but mostly without a division.
    #[inline]
    fn latest_start_cached(&mut self, time_us: i64) -> i64 {
        let is_cached =
            time_us.checked_sub(self.cached_start).is_some_and(|offset| (0..self.hop_us).contains(&offset));
        if !is_cached || self.calendar.is_some() {
            let start = self.latest_start(time_us);
            // A start that has saturated is not a multiple of the hop.
            self.cached_start = if start == i64::MIN { 0 } else { start };
            return start;
        }
        self.cached_start
    }

    #[inline]
    fn end(&self, start: i64) -> i64 {
        match &self.calendar {
            None => start.saturating_add(self.size_us),
            Some(calendar) => calendar.window_containing(start).1,
        }
    }

    #[inline]
    fn previous_start(&self, start: i64) -> Option<i64> {
        match &self.calendar {
            None => start.checked_sub(self.hop_us),
            Some(calendar) => start.checked_sub(1).map(|before| calendar.window_containing(before).0),
        }
    }
}

#[derive(Clone, Copy, Debug)]
struct PartitionProgress {
    latest_us: i64,
    is_idle: bool,
}

impl PartitionProgress {
    const INITIAL: Self = Self { latest_us: i64::MIN, is_idle: false };

    fn watermark_us(self, plan: &Plan) -> i64 {
        self.latest_us.saturating_sub(plan.watermark_delay_us)
    }
}

#[derive(Debug)]
enum WindowStore {
    /// Tumbling, hopping or calendar windows, by start time.
    Panes(BTreeMap<i64, Pane>),
    Sessions(Sessions),
}

/// The memory a group needs besides its key and accumulators: its slot in a half-full hash table, and
/// allocator overhead.
const GROUP_OVERHEAD_BYTES: usize = 128;

/// The state of one window: a group for each key.
#[derive(Debug, Default)]
struct Pane {
    groups: HashMap<Box<[u8]>, Group, RandomState>,
    /// Whether the on-time rows were emitted at the window's end.
    has_fired: bool,
}

#[derive(Debug)]
struct Group {
    accumulators: Box<[Accumulator]>,
    /// The number of rows emitted so far.
    emitted_rows: u64,
}

/// Whether an event was counted or was late.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventOutcome {
    /// The event was added to at least one window.
    Counted,
    /// All windows of the event are closed.
    Late,
}

/// The result for one window and one key.
#[derive(Debug)]
pub struct Row<'a> {
    /// The window's start, in microseconds since the Unix epoch.
    pub start_us: i64,
    /// The window's end (exclusive).
    pub end_us: i64,
    /// The key, as passed to [`Engine::push`].
    pub key: &'a [u8],
    /// The number of earlier rows for the same window and key.
    pub revision: u64,
    /// Whether this is the last row for its window and key.
    pub is_final: bool,
    accumulators: &'a [Accumulator],
}

impl<'a> Row<'a> {
    pub(crate) fn new_final(
        start_us: i64,
        end_us: i64,
        key: &'a [u8],
        accumulators: &'a [Accumulator],
    ) -> Self {
        Self { start_us, end_us, key, revision: 0, is_final: true, accumulators }
    }

    /// Encodes the row as a partial aggregate, for [`merge_partials`].
    pub fn to_partial(&self) -> Vec<u8> {
        encode_partial(self.start_us, self.end_us, self.key, self.accumulators)
    }

    /// Returns the results as JSON, one for each aggregate.
    pub fn values(&self) -> Vec<String> {
        self.accumulators.iter().map(Accumulator::to_json).collect()
    }
}

/// An error from restoring saved state or decoding a partial aggregate.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestoreError {
    /// The bytes are not a valid saved state.
    #[error("not a saved state")]
    Corrupt,
    /// The state was saved with a different plan.
    #[error("saved with other options")]
    PlanMismatch,
}

impl From<DecodeError> for RestoreError {
    fn from(_: DecodeError) -> Self {
        Self::Corrupt
    }
}

impl Engine {
    /// Creates an empty engine.
    ///
    /// # Errors
    /// Fails if the plan is invalid.
    pub fn new(plan: Plan) -> Result<Self, PlanError> {
        plan.validate()?;
        let store = match plan.windows {
            Windows::Session { gap_us } => WindowStore::Sessions(Sessions::new(gap_us)),
            _ => WindowStore::Panes(BTreeMap::new()),
        };
        let assigner = WindowAssigner::new(plan.windows);

        Ok(Self {
            plan,
            partitions: Vec::new(),
            watermark_us: i64::MIN,
            next_fire_us: i64::MAX,
            is_pre_aggregator: false,
            memory_bytes: 0,
            assigner,
            store,
        })
    }

    /// Creates an engine that drops late events and computes partial aggregates, but closes no window.
    ///
    /// The caller takes the partials with [`Engine::drain_partials`] and passes them to
    /// [`Engine::merge_partial`] of another engine. The results equal those of a single engine if all events
    /// of a partition go to the same pre-aggregator, and all partials of a key to the same merging engine.
    ///
    /// # Errors
    /// Fails if the plan is invalid.
    pub fn pre_aggregator(plan: Plan) -> Result<Self, PlanError> {
        Ok(Self { is_pre_aggregator: true, ..Self::new(plan)? })
    }

    /// Returns the watermark in microseconds since the Unix epoch, or `None` before the first event.
    #[inline]
    pub fn watermark_us(&self) -> Option<i64> {
        if self.watermark_us > i64::MIN { Some(self.watermark_us) } else { None }
    }

    /// Returns lower bounds for the start and the end of every window that may still be emitted.
    pub fn earliest_open_window(&self) -> (i64, i64) {
        let end_us = self.watermark_us.saturating_sub(self.plan.lateness_us);
        match &self.store {
            WindowStore::Sessions(sessions) => (sessions.earliest_start_us().min(end_us), end_us),
            WindowStore::Panes(_) => (end_us.saturating_sub(self.plan.windows.max_length_us()), end_us),
        }
    }

    /// Estimates the memory used by the open windows, not counting the growth of quantile sketches.
    pub fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    /// Registers a partition, and all with lower numbers. The watermark waits for the first event of each.
    #[inline]
    pub fn register_partition(&mut self, partition: usize) {
        while self.partitions.len() <= partition {
            self.partitions.push(PartitionProgress::INITIAL);
        }
    }

    /// Returns a partition's latest event time, or `None` if the partition has had no event or is idle.
    pub fn latest_us(&self, partition: usize) -> Option<i64> {
        let progress = self.partitions.get(partition)?;
        if !progress.is_idle && progress.latest_us > i64::MIN { Some(progress.latest_us) } else { None }
    }

    /// Advances a partition's latest event time without adding an event, as when another engine reads the
    /// partition.
    #[inline]
    pub fn observe_time(&mut self, partition: usize, latest_us: i64, sink: &mut impl FnMut(&Row)) {
        self.register_partition(partition);
        let progress = &mut self.partitions[partition];
        if progress.is_idle || latest_us > progress.latest_us {
            *progress = PartitionProgress { latest_us: progress.latest_us.max(latest_us), is_idle: false };
            self.advance_watermark(sink);
        }
    }

    /// Marks a partition as idle, so that it no longer holds back the watermark.
    pub fn mark_idle(&mut self, partition: usize, sink: &mut impl FnMut(&Row)) {
        self.register_partition(partition);
        self.partitions[partition].is_idle = true;
        self.advance_watermark(sink);
    }

    /// Adds an event and advances its partition's watermark. `values` has one input for each aggregate of the
    /// plan. Rows that become due are passed to `sink`, ordered by window and key.
    pub fn push(
        &mut self,
        partition: usize,
        time_us: i64,
        key: &[u8],
        values: &[Input],
        sink: &mut impl FnMut(&Row),
    ) -> EventOutcome {
        let outcome = self.add(partition, time_us, key, values.iter().copied(), sink);
        self.observe_time(partition, time_us, sink);
        outcome
    }

    /// Returns the watermark that decides whether a partition's events are late: the later of the partition's
    /// and the engine's, in microseconds since the Unix epoch.
    #[inline]
    pub fn effective_watermark_us(&self, partition: usize) -> i64 {
        let progress = self.partitions.get(partition).copied().unwrap_or(PartitionProgress::INITIAL);
        progress.watermark_us(&self.plan).max(self.watermark_us)
    }

    /// Returns whether an event of `partition` at `time_us` would be late.
    pub fn is_late(&self, partition: usize, time_us: i64) -> bool {
        let watermark_us = self.effective_watermark_us(partition);
        let window_end_us = match self.plan.windows {
            Windows::Session { .. } => time_us.saturating_add(1),
            _ => self.assigner.end(self.assigner.latest_start(time_us)),
        };
        window_end_us.saturating_add(self.plan.lateness_us) <= watermark_us
    }

    /// Adds an event without advancing its partition's watermark. This suits events, such as joined pairs,
    /// whose time does not show the partition's progress.
    #[inline]
    pub fn add<'a>(
        &mut self,
        partition: usize,
        time_us: i64,
        key: &[u8],
        values: impl Iterator<Item = Input<'a>> + Clone,
        sink: &mut impl FnMut(&Row),
    ) -> EventOutcome {
        if self.partitions.len() <= partition {
            self.register_partition(partition);
        }

        // Lateness is decided by the event's own partition, so it does not depend on the progress of the
        // others. Windows that the engine has already closed stay closed.
        let effective_watermark_us = self.effective_watermark_us(partition);
        match &mut self.store {
            WindowStore::Sessions(sessions) => {
                let outcome = sessions.push(&self.plan, effective_watermark_us, time_us, key, values);
                self.next_fire_us = sessions.next_fire_us();
                outcome
            }
            WindowStore::Panes(_) => self.push_to_panes(effective_watermark_us, time_us, key, values, sink),
        }
    }

    /// Removes all state as partial aggregates, one for each window and key, ordered by both. `sink` receives
    /// the key and the bytes for [`Engine::merge_partial`].
    pub fn drain_partials(&mut self, sink: &mut impl FnMut(&[u8], Vec<u8>)) {
        let mut emit_partial = |start_us, end_us, key: &[u8], accumulators: &[Accumulator]| {
            sink(key, encode_partial(start_us, end_us, key, accumulators));
        };
        match &mut self.store {
            WindowStore::Sessions(sessions) => sessions.drain(&mut emit_partial),
            WindowStore::Panes(panes) => {
                self.memory_bytes = 0;
                for (start, mut pane) in std::mem::take(panes) {
                    let end = self.assigner.end(start);
                    for (key, group) in pane.sorted_groups() {
                        emit_partial(start, end, key, &group.accumulators);
                    }
                }
            }
        }

        self.next_fire_us = i64::MAX;
    }

    /// Returns whether the window of a partial aggregate is closed.
    pub fn is_closed(&self, partial: &[u8]) -> bool {
        let mut reader = Reader(partial);
        let (_, end) = (reader.read_i64(), reader.read_i64());
        end.is_ok_and(|end| end.saturating_add(self.plan.lateness_us) <= self.watermark_us)
    }

    /// Merges a partial aggregate. If its window has closed because its partition was idle, it is passed to
    /// `sink` as a non-final row instead.
    ///
    /// # Errors
    /// Fails if the bytes are not a partial aggregate of this plan.
    pub fn merge_partial(
        &mut self,
        partial: &[u8],
        sink: &mut impl FnMut(&Row),
    ) -> Result<EventOutcome, RestoreError> {
        let mut reader = Reader(partial);
        let start_us = reader.read_i64()?;
        let end_us = reader.read_i64()?;
        let key = reader.read_bytes()?;
        let accumulators = restore_accumulators(&self.plan, &mut reader)?;
        if !reader.0.is_empty() || start_us >= end_us {
            return Err(RestoreError::Corrupt);
        }

        if end_us.saturating_add(self.plan.lateness_us) <= self.watermark_us {
            sink(&Row { is_final: false, ..Row::new_final(start_us, end_us, key, &accumulators) });
            return Ok(EventOutcome::Late);
        }

        match &mut self.store {
            WindowStore::Sessions(sessions) => {
                sessions.insert(&self.plan, start_us, end_us, key, accumulators);
                self.next_fire_us = sessions.next_fire_us();
            }
            WindowStore::Panes(panes) => {
                if self.assigner.latest_start(start_us) != start_us || self.assigner.end(start_us) != end_us {
                    return Err(RestoreError::Corrupt);
                }

                let pane = get_or_open_pane(
                    panes,
                    &self.plan,
                    self.watermark_us,
                    &mut self.next_fire_us,
                    (start_us, end_us),
                );
                let group = match pane.groups.entry(key.into()) {
                    Entry::Vacant(entry) => entry.insert(Group { accumulators, emitted_rows: 0 }),
                    Entry::Occupied(entry) => {
                        let group = entry.into_mut();
                        merge_accumulators(&mut group.accumulators, accumulators);
                        group
                    }
                };
                if pane.has_fired {
                    sink(&group.row(start_us, end_us, key, false));
                    group.emitted_rows = group.emitted_rows.saturating_add(1);
                }
            }
        }

        Ok(EventOutcome::Counted)
    }

    /// Closes every window, at the end of the input.
    pub fn finish(&mut self, sink: &mut impl FnMut(&Row)) {
        self.watermark_us = i64::MAX;
        self.fire(sink);
    }

    /// Serializes the whole state, for [`Engine::restore`].
    pub fn save(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        self.plan.save(&mut writer);
        writer.write_i64(self.watermark_us);
        writer.write_length(self.partitions.len());
        for partition in &self.partitions {
            writer.write_i64(partition.latest_us);
            writer.write_u8(u8::from(partition.is_idle));
        }

        match &self.store {
            WindowStore::Sessions(sessions) => sessions.save(&mut writer),
            WindowStore::Panes(panes) => {
                writer.write_length(panes.len());
                for (start, pane) in panes {
                    writer.write_i64(*start);
                    writer.write_u8(u8::from(pane.has_fired));
                    writer.write_length(pane.groups.len());
                    for (key, group) in &pane.groups {
                        writer.write_bytes(key);
                        writer.write_u64(group.emitted_rows);
                        for state in &group.accumulators {
                            state.save(&mut writer);
                        }
                    }
                }
            }
        }

        writer.0
    }

    /// Restores an engine from the output of [`Engine::save`].
    ///
    /// # Errors
    /// Fails if the bytes are corrupt or were saved with a different plan.
    pub fn restore(plan: Plan, saved: &[u8]) -> Result<Self, RestoreError> {
        let mut reader = Reader(saved);
        let mut fingerprint = Writer::default();
        plan.save(&mut fingerprint);
        // `read_bytes` leaves out the length that precedes the saved text.
        if reader.read_bytes()? != &fingerprint.0[size_of::<u64>()..] {
            return Err(RestoreError::PlanMismatch);
        }

        let mut engine = Self::new(plan).map_err(|_| RestoreError::Corrupt)?;
        engine.watermark_us = reader.read_i64()?;
        for _ in 0..reader.read_u64()? {
            engine
                .partitions
                .push(PartitionProgress { latest_us: reader.read_i64()?, is_idle: reader.read_bool()? });
        }

        match &mut engine.store {
            WindowStore::Sessions(sessions) => sessions.restore(&engine.plan, &mut reader)?,
            WindowStore::Panes(panes) => {
                for _ in 0..reader.read_u64()? {
                    let start = reader.read_i64()?;
                    let has_fired = reader.read_bool()?;
                    let mut pane = Pane { has_fired, ..Pane::default() };
                    for _ in 0..reader.read_u64()? {
                        let key = reader.read_bytes()?;
                        let emitted_rows = reader.read_u64()?;
                        let accumulators = restore_accumulators(&engine.plan, &mut reader)?;
                        let group = Group { accumulators, emitted_rows };
                        engine.memory_bytes += group_bytes(&engine.plan, key) + group.set_bytes();
                        pane.groups.insert(key.into(), group);
                    }
                    panes.insert(start, pane);
                }
            }
        }

        if !reader.0.is_empty() {
            return Err(RestoreError::Corrupt);
        }

        engine.next_fire_us = engine.compute_next_fire_us();
        Ok(engine)
    }

    #[inline]
    fn push_to_panes<'a>(
        &mut self,
        effective_watermark_us: i64,
        time_us: i64,
        key: &[u8],
        values: impl IntoIterator<Item = Input<'a>, IntoIter: Clone>,
        sink: &mut impl FnMut(&Row),
    ) -> EventOutcome {
        let WindowStore::Panes(panes) = &mut self.store else { return EventOutcome::Late };
        let values = values.into_iter();
        let mut start = self.assigner.latest_start_cached(time_us);
        let assigner = &self.assigner;
        // Go from the event's latest window to earlier ones, until one ends before the event or is closed.
        let mut outcome = EventOutcome::Late;
        loop {
            let end = assigner.end(start);
            if end <= time_us {
                break;
            }
            if end.saturating_add(self.plan.lateness_us) <= effective_watermark_us {
                break;
            }

            outcome = EventOutcome::Counted;
            let pane =
                get_or_open_pane(panes, &self.plan, self.watermark_us, &mut self.next_fire_us, (start, end));
            let group = if let Some(group) = pane.groups.get_mut(key) {
                group
            } else {
                self.memory_bytes += group_bytes(&self.plan, key);
                let new_group = || Group { accumulators: new_accumulators(&self.plan), emitted_rows: 0 };
                pane.groups.entry(key.into()).or_insert_with(new_group)
            };

            for (state, value) in group.accumulators.iter_mut().zip(values.clone()) {
                self.memory_bytes += state.add(time_us, value);
            }
            if pane.has_fired {
                sink(&group.row(start, end, key, false));
                group.emitted_rows = group.emitted_rows.saturating_add(1);
            }

            let Some(previous_start) = assigner.previous_start(start) else { break };
            start = previous_start;
        }

        outcome
    }

    #[inline]
    fn advance_watermark(&mut self, sink: &mut impl FnMut(&Row)) {
        if self.is_pre_aggregator {
            return;
        }

        let active_partitions = self.partitions.iter().filter(|partition| !partition.is_idle);
        let slowest_time_us = active_partitions.map(|partition| partition.latest_us).min();

        // If all partitions are idle, the watermark follows the most advanced one.
        let latest_time_us = || self.partitions.iter().map(|partition| partition.latest_us).max();
        let Some(slowest_time_us) = slowest_time_us.or_else(latest_time_us) else { return };
        self.watermark_us =
            self.watermark_us.max(slowest_time_us.saturating_sub(self.plan.watermark_delay_us));
        if self.watermark_us >= self.next_fire_us {
            self.fire(sink);
        }
    }

    /// Emits the rows of the windows that the watermark has passed, and drops closed windows.
    fn fire(&mut self, sink: &mut impl FnMut(&Row)) {
        let watermark = self.watermark_us;
        let lateness = self.plan.lateness_us;
        let emits_at_end = self.plan.emits_at_end();
        let emits_at_close = self.plan.emits_at_close();
        match &mut self.store {
            WindowStore::Sessions(sessions) => sessions.fire(watermark, lateness, sink),
            WindowStore::Panes(panes) => {
                while let Some(first) = panes.first_entry() {
                    let start = *first.key();
                    let end = self.assigner.end(*first.key());
                    if end.saturating_add(lateness) > watermark {
                        break;
                    }

                    let mut pane = first.remove();
                    if emits_at_end && !pane.has_fired {
                        pane.emit_rows(start, end, false, sink);
                    }
                    if emits_at_close {
                        pane.emit_rows(start, end, true, sink);
                    }

                    let groups = pane.groups.iter();
                    let pane_bytes =
                        groups.map(|(key, group)| group_bytes(&self.plan, key) + group.set_bytes()).sum();
                    self.memory_bytes = self.memory_bytes.saturating_sub(pane_bytes);
                }

                // A pane that has yet to fire ends at or after `next_fire_us`.
                let earliest_start = self.next_fire_us.saturating_sub(self.plan.windows.max_length_us());
                for (start, pane) in panes.range_mut(earliest_start..).take_while(|_| emits_at_end) {
                    let end = self.assigner.end(*start);
                    if end > watermark {
                        break;
                    }
                    if !std::mem::replace(&mut pane.has_fired, true) {
                        pane.emit_rows(*start, end, false, sink);
                    }
                }
            }
        }

        self.next_fire_us = self.compute_next_fire_us();
    }

    fn compute_next_fire_us(&self) -> i64 {
        let panes = match &self.store {
            WindowStore::Sessions(sessions) => return sessions.next_fire_us(),
            WindowStore::Panes(panes) => panes,
        };
        let close_us =
            panes.keys().next().map(|start| self.assigner.end(*start).saturating_add(self.plan.lateness_us));

        // A pane that has yet to fire ends after the watermark.
        let earliest_start = self.watermark_us.saturating_sub(self.plan.windows.max_length_us());
        let mut later_panes = panes.range(earliest_start..).take_while(|_| self.plan.emits_at_end());
        let end_us =
            later_panes.find(|(_, pane)| !pane.has_fired).map(|(start, _)| self.assigner.end(*start));
        close_us.into_iter().chain(end_us).min().unwrap_or(i64::MAX)
    }
}

impl Pane {
    /// Returns the groups, sorted by key.
    fn sorted_groups(&mut self) -> Vec<(&[u8], &mut Group)> {
        let mut groups: Vec<_> = self.groups.iter_mut().map(|(key, group)| (&**key, group)).collect();
        groups.sort_unstable_by_key(|(key, _)| *key);
        groups
    }

    fn emit_rows(&mut self, start: i64, end: i64, is_final: bool, sink: &mut impl FnMut(&Row)) {
        for (key, group) in self.sorted_groups() {
            sink(&group.row(start, end, key, is_final));
            group.emitted_rows = group.emitted_rows.saturating_add(1);
        }
    }
}

impl Group {
    fn set_bytes(&self) -> usize {
        self.accumulators.iter().map(Accumulator::set_bytes).sum()
    }

    fn row<'a>(&'a self, start_us: i64, end_us: i64, key: &'a [u8], is_final: bool) -> Row<'a> {
        Row { start_us, end_us, key, revision: self.emitted_rows, is_final, accumulators: &self.accumulators }
    }
}

impl Plan {
    /// Returns whether provisional rows are emitted at a window's end, for later rows to revise.
    fn emits_at_end(&self) -> bool {
        self.emit != Emit::Final && self.lateness_us > 0
    }

    /// Returns whether final rows are emitted when a window closes.
    fn emits_at_close(&self) -> bool {
        self.emit != Emit::Updates || self.lateness_us == 0
    }
}

/// Estimates the memory used by one group.
fn group_bytes(plan: &Plan, key: &[u8]) -> usize {
    GROUP_OVERHEAD_BYTES + key.len() + plan.aggregates.len() * size_of::<Accumulator>()
}

/// Encodes a partial aggregate: window start, window end, key and accumulators.
fn encode_partial(start_us: i64, end_us: i64, key: &[u8], accumulators: &[Accumulator]) -> Vec<u8> {
    let mut writer = Writer::default();
    writer.write_i64(start_us);
    writer.write_i64(end_us);
    writer.write_bytes(key);
    for state in accumulators {
        state.save(&mut writer);
    }
    writer.0
}

/// Returns the window start and the key of a partial aggregate.
///
/// # Errors
/// Fails if the bytes are not a partial aggregate.
pub fn partial_start_and_key(partial: &[u8]) -> Result<(i64, &[u8]), RestoreError> {
    let mut reader = Reader(partial);
    let start_us = reader.read_i64()?;
    reader.read_i64()?;
    Ok((start_us, reader.read_bytes()?))
}

/// Merges the partial aggregates of one window and key, given in the order they were drained, and passes the
/// row to `sink`.
///
/// # Errors
/// Fails if the bytes are not partial aggregates of this plan.
pub fn merge_partials(
    plan: &Plan,
    partials: &[impl AsRef<[u8]>],
    sink: &mut impl FnMut(&Row),
) -> Result<(), RestoreError> {
    let mut merged_row: Option<(Row, Box<[Accumulator]>)> = None;
    for partial in partials {
        let mut reader = Reader(partial.as_ref());
        let start_us = reader.read_i64()?;
        let end_us = reader.read_i64()?;
        let key = reader.read_bytes()?;
        let accumulators = restore_accumulators(plan, &mut reader)?;
        match &mut merged_row {
            Some((_, current)) => merge_accumulators(current, accumulators),
            None => merged_row = Some((Row::new_final(start_us, end_us, key, &[]), accumulators)),
        }
    }

    if let Some((row, accumulators)) = &merged_row {
        sink(&Row::new_final(row.start_us, row.end_us, row.key, accumulators));
    }
    Ok(())
}

/// Returns the pane that starts at `start`. If the pane is new, lowers `next_fire_us` to its fire time.
#[inline]
fn get_or_open_pane<'a>(
    panes: &'a mut BTreeMap<i64, Pane>,
    plan: &Plan,
    watermark_us: i64,
    next_fire_us: &mut i64,
    (start, end): (i64, i64),
) -> &'a mut Pane {
    panes.entry(start).or_insert_with(|| {
        let emits_at_end = plan.emits_at_end();
        let has_fired = emits_at_end && end <= watermark_us;
        let fire_us = if emits_at_end && !has_fired { end } else { end.saturating_add(plan.lateness_us) };
        *next_fire_us = (*next_fire_us).min(fire_us);
        Pane { has_fired, ..Pane::default() }
    })
}

pub(crate) fn merge_accumulators(earlier: &mut [Accumulator], later: Box<[Accumulator]>) {
    for (target, source) in earlier.iter_mut().zip(later) {
        target.merge(source);
    }
}

pub(crate) fn new_accumulators(plan: &Plan) -> Box<[Accumulator]> {
    plan.aggregates.iter().map(|aggregate| aggregate.new_accumulator()).collect()
}

pub(crate) fn restore_accumulators(
    plan: &Plan,
    reader: &mut Reader,
) -> Result<Box<[Accumulator]>, DecodeError> {
    plan.aggregates.iter().map(|aggregate| Accumulator::restore(*aggregate, reader)).collect()
}

/// Returns the length of a window and the distance between window starts.
fn size_and_hop(windows: Windows) -> (i64, i64) {
    match windows {
        Windows::Hopping { size_us, hop_us } => (size_us, hop_us),
        windows => (windows.max_length_us(), windows.max_length_us()),
    }
}

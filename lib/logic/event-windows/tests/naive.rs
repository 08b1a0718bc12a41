//! Compares the engine with a naive model that keeps every event and computes each result from the sorted
//! events.

use std::collections::BTreeMap;

use event_windows::{
    Aggregate, Combiner, Decimal, Deduplicator, Emit, Engine, EventOutcome, Input, IntervalJoin, Plan, Side,
    Windows,
};
use proptest::prelude::*;

#[derive(Clone, Debug)]
struct Event {
    partition: usize,
    time: i64,
    key: String,
    cents: Option<i32>,
}

const AGGREGATES: [Aggregate; 9] = [
    Aggregate::Count,
    Aggregate::Count,
    Aggregate::Sum,
    Aggregate::Min,
    Aggregate::Max,
    Aggregate::Average,
    Aggregate::First,
    Aggregate::Last,
    Aggregate::Distinct,
];

/// Window start, window end, key, revision, whether the row is final, and values.
type EmittedRow = (i64, i64, String, u64, bool, Vec<String>);

fn decimal(cents: i64) -> String {
    format!("{cents}e-2").parse::<Decimal>().expect("a decimal").to_string()
}

fn push_event(engine: &mut Engine, event: &Event, emitted: &mut Vec<EmittedRow>) -> EventOutcome {
    let json = event.cents.map(|cents| cents.to_string());
    let json = json.as_deref().map_or(Input::Nothing, Input::Json);
    let number = event
        .cents
        .map_or(Input::Nothing, |cents| Input::Number(decimal(i64::from(cents)).parse().expect("a decimal")));
    let values = AGGREGATES.map(|aggregate| match aggregate {
        Aggregate::First | Aggregate::Last | Aggregate::Distinct => json,
        _ => number,
    });
    let mut values = values;
    values[0] = Input::Present;
    engine.push(event.partition, event.time, event.key.as_bytes(), &values, &mut |row| {
        emitted.push(copy_row(row));
    })
}

fn copy_row(row: &event_windows::Row) -> EmittedRow {
    let key = String::from_utf8_lossy(row.key).into_owned();
    (row.start_us, row.end_us, key, row.revision, row.is_final, row.values())
}

/// Computes the expected aggregate values for events given in arrival order.
fn expected_values(events: &[&Event]) -> Vec<String> {
    let mut sorted_events: Vec<_> = events.iter().filter(|event| event.cents.is_some()).collect();
    sorted_events.sort_by_key(|event| event.time);
    let cents: Vec<i64> = sorted_events.iter().filter_map(|event| event.cents).map(i64::from).collect();
    let null = || "null".to_owned();
    let total_cents: i64 = cents.iter().sum();
    let count = i64::try_from(cents.len()).expect("few");
    let mean = |count: i64| {
        let scaled_sum = i128::from(total_cents) * 10_i128.pow(10);
        let half = i128::from(count.max(1)) * i128::from(total_cents.signum());
        let rounded_mean = (scaled_sum * 2 + half) / (i128::from(count) * 2);
        format!("{rounded_mean}e-12").parse::<Decimal>().expect("a decimal").to_string()
    };

    let mut distinct_cents = cents.clone();
    distinct_cents.sort_unstable();
    distinct_cents.dedup();

    vec![
        events.len().to_string(),
        count.to_string(),
        if count > 0 { decimal(total_cents) } else { null() },
        cents.iter().min().map_or_else(null, |cents| decimal(*cents)),
        cents.iter().max().map_or_else(null, |cents| decimal(*cents)),
        if count > 0 { mean(count) } else { null() },
        cents.first().map_or_else(null, ToString::to_string),
        cents.last().map_or_else(null, ToString::to_string),
        distinct_cents.len().to_string(),
    ]
}

/// Returns two watermarks for each event: the one that decides its lateness (the later of its partition's and
/// the engine's), and the engine's.
fn watermarks(plan: &Plan, events: &[Event]) -> Vec<(i64, i64)> {
    let mut latest_by_partition: BTreeMap<usize, i64> = BTreeMap::new();
    let mut watermark = i64::MIN;
    let mut per_event = Vec::new();
    for event in events {
        let partition_latest = latest_by_partition.entry(event.partition).or_insert(i64::MIN);
        per_event.push((watermark.max(partition_latest.saturating_sub(plan.watermark_delay_us)), watermark));
        *partition_latest = (*partition_latest).max(event.time);
        let partitions = 0..=*latest_by_partition.keys().max().expect("one");
        let slowest_time = partitions
            .map(|partition| latest_by_partition.get(&partition).copied().unwrap_or(i64::MIN))
            .min();
        watermark = watermark.max(slowest_time.unwrap_or(i64::MIN).saturating_sub(plan.watermark_delay_us));
    }

    per_event
}

fn naive_panes(
    plan: &Plan,
    events: &[Event],
    size: i64,
    hop: i64,
) -> (BTreeMap<(i64, String), Vec<String>>, u64) {
    let mut groups: BTreeMap<(i64, String), Vec<&Event>> = BTreeMap::new();
    let mut late_count = 0;
    for (event, (effective_watermark, _)) in events.iter().zip(watermarks(plan, events)) {
        let starts =
            (-2000..2000).map(|n| n * hop).filter(|start| *start <= event.time && event.time < start + size);
        let open_starts: Vec<_> =
            starts.filter(|start| start + size + plan.lateness_us > effective_watermark).collect();
        late_count += u64::from(open_starts.is_empty());
        for start in open_starts {
            groups.entry((start, event.key.clone())).or_default().push(event);
        }
    }

    (
        groups.into_iter().map(|(group_key, events)| (group_key, expected_values(&events))).collect(),
        late_count,
    )
}

/// A session window that the model expects: its start, end, key and aggregate values.
type Session = (i64, i64, String, Vec<String>);

/// Returns the expected sessions and the number of late events.
fn naive_sessions(plan: &Plan, events: &[Event], gap: i64) -> (Vec<Session>, u64) {
    let mut open_events: Vec<&Event> = Vec::new();
    let mut closed_sessions: Vec<_> = Vec::new();
    let mut late_count: u64 = 0;
    let split_into_sessions = |open_events: &[&Event]| {
        let mut sessions: Vec<(i64, i64, String, Vec<usize>)> = Vec::new();
        let mut order: Vec<usize> = (0..open_events.len()).collect();
        order.sort_by_key(|index| (open_events[*index].key.clone(), open_events[*index].time));
        for index in order {
            let event = open_events[index];
            match sessions.last_mut() {
                Some((_, end, key, members)) if *key == event.key && event.time < *end => {
                    *end = event.time + gap;
                    members.push(index);
                }
                _ => sessions.push((event.time, event.time + gap, event.key.clone(), vec![index])),
            }
        }

        sessions
    };

    let mut close = |open_events: &mut Vec<&Event>, watermark: i64| {
        let mut closed_members = Vec::new();
        for (start, end, key, mut members) in split_into_sessions(open_events) {
            if end.saturating_add(plan.lateness_us) <= watermark {
                members.sort_unstable();
                let session_events: Vec<_> = members.iter().map(|index| open_events[*index]).collect();
                closed_sessions.push((start, end, key, expected_values(&session_events)));
                closed_members.extend(members);
            }
        }

        closed_members.sort_unstable();
        for index in closed_members.iter().rev() {
            open_events.remove(*index);
        }
    };

    for (event, (effective_watermark, watermark)) in events.iter().zip(watermarks(plan, events)) {
        close(&mut open_events, watermark);
        if event.time + plan.lateness_us >= effective_watermark {
            open_events.push(event);
        } else {
            late_count += 1;
        }
    }

    close(&mut open_events, i64::MAX);
    (closed_sessions, late_count)
}

fn events() -> impl Strategy<Value = Vec<Event>> {
    let event = (0_usize..2, -60_i64..60, 0..3, prop::option::of(-500_i32..500));
    (prop::collection::vec(event, 0..60), 0_i64..4).prop_map(|(events, pace)| {
        let mut now = 0;
        events
            .into_iter()
            .map(|(partition, jitter, key, cents)| {
                now += pace;
                Event {
                    partition: partition * usize::from(pace % 2 == 0),
                    time: now + jitter,
                    key: format!("k{key}"),
                    cents,
                }
            })
            .collect()
    })
}

fn plan(windows: Windows, watermark_delay_us: i64, lateness_us: i64, emit: Emit) -> Plan {
    Plan { windows, watermark_delay_us, lateness_us, emit, aggregates: AGGREGATES.to_vec() }
}

/// Runs the engine, saving and restoring it before the event with index `restore_at`.
fn run(plan: &Plan, events: &[Event], restore_at: usize) -> (Vec<EmittedRow>, u64) {
    run_with(Engine::new(plan.clone()).expect("the plan is valid"), plan, events, restore_at)
}

fn run_with(mut engine: Engine, plan: &Plan, events: &[Event], restore_at: usize) -> (Vec<EmittedRow>, u64) {
    let mut emitted_rows = Vec::new();
    let mut late_count = 0;
    for (index, event) in events.iter().enumerate() {
        if index == restore_at {
            engine = Engine::restore(plan.clone(), &engine.save()).expect("the saved state is valid");
        }
        late_count += u64::from(push_event(&mut engine, event, &mut emitted_rows) == EventOutcome::Late);
    }

    engine.finish(&mut |row| emitted_rows.push(copy_row(row)));
    engine.drain_partials(&mut |_, _| panic!("a window is open"));
    (emitted_rows, late_count)
}

/// Moves each partial aggregate to the merger of its key, then reports the progress of the pre-aggregator's
/// partitions to both mergers.
fn transfer_partials(pre_aggregator: &mut Engine, mergers: &mut [Engine; 2], emitted: &mut Vec<EmittedRow>) {
    pre_aggregator.drain_partials(&mut |key, partial| {
        let merger = &mut mergers[usize::from(key == b"k2")];
        let outcome = merger.merge_partial(&partial, &mut |row| emitted.push(copy_row(row)));
        assert_eq!(outcome, Ok(EventOutcome::Counted), "no partition was idle");
    });

    for partition in 0..2 {
        for merger in mergers.iter_mut() {
            if let Some(latest) = pre_aggregator.latest_us(partition) {
                merger.observe_time(partition, latest, &mut |row| emitted.push(copy_row(row)));
            }
        }
    }
}

/// Reads and writes regression seeds beside this file.
fn config() -> ProptestConfig {
    let seeds = proptest::test_runner::FileFailurePersistence::WithSource("proptest-regressions");
    ProptestConfig { failure_persistence: Some(Box::new(seeds)), ..ProptestConfig::with_cases(2000) }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn panes_match_the_model(
        events in events(), size in 1_i64..30, hops in 1_i64..4, delay in 0_i64..40, lateness in 0_i64..30,
        emit in 0_usize..3, restore_at in 0_usize..60,
    ) {
        let hop = (size / hops).max(1);
        let emit = [Emit::Final, Emit::Updates, Emit::Both][emit];
        let windows = if hops == 1 { Windows::Tumbling { size_us: size } } else { Windows::Hopping { size_us: size, hop_us: hop } };
        let plan = plan(windows, delay, lateness, emit);
        let (emitted_rows, late_count) = run(&plan, &events, restore_at);
        let (expected, expected_late) = naive_panes(&plan, &events, size, hop);
        prop_assert_eq!(late_count, expected_late);
        // The last row of each window and key matches the model, and revisions are consecutive.
        let mut last_values: BTreeMap<(i64, String), Vec<String>> = BTreeMap::new();
        let mut row_counts: BTreeMap<(i64, String), u64> = BTreeMap::new();
        for (start, end, key, revision, is_final, values) in &emitted_rows {
            prop_assert_eq!(end - start, size);
            let count = row_counts.entry((*start, key.clone())).or_default();
            prop_assert_eq!(*revision, *count);
            *count += 1;
            prop_assert!(*is_final == (emit == Emit::Final || lateness == 0) || emit == Emit::Both);
            last_values.insert((*start, key.clone()), values.clone());
        }
        prop_assert_eq!(last_values, expected);
        if emit == Emit::Final {
            prop_assert!(row_counts.values().all(|count| *count == 1));
        }
    }

    #[test]
    fn combining_runs_of_events_does_not_change_the_output(
        events in events(), size in 1_i64..90, hops in 1_i64..4, delay in 0_i64..150, lateness in 0_i64..30,
        emit in 0_usize..3, run_length in 1_usize..8,
    ) {
        let windows = Windows::Hopping { size_us: size, hop_us: (size / hops).max(1) };
        let mut plan = plan(windows, delay, lateness, [Emit::Final, Emit::Updates, Emit::Both][emit]);
        plan.aggregates = vec![Aggregate::Count, Aggregate::First, Aggregate::Last];
        let numbers: Vec<_> = (0..events.len()).map(|number| number.to_string()).collect();
        let numbered_events: Vec<_> = events.iter().zip(&numbers).collect();
        let rows_of = |should_combine: bool| {
            let (mut engine, mut rows) = (Engine::new(plan.clone()).unwrap(), Vec::new());
            for run in numbered_events.chunks(run_length) {
                let mut combiner = Combiner::new(&plan).unwrap();
                for (event, number) in run {
                    combiner.add(event.time, event.key.as_bytes(), [Input::Json(number); 3].into_iter());
                }
                if !(should_combine && engine.merge_combiner(combiner)) {
                    for (event, number) in run {
                        let values = [Input::Json(number); 3];
                        engine.push(0, event.time, event.key.as_bytes(), &values, &mut |row| rows.push(copy_row(row)));
                    }
                }
            }
            engine.finish(&mut |row| rows.push(copy_row(row)));
            rows
        };
        prop_assert_eq!(rows_of(true), rows_of(false));
    }

    #[test]
    fn sessions_match_the_model(
        events in events(), gap in 1_i64..20, delay in 0_i64..40, lateness in 0_i64..30, restore_at in 0_usize..60,
    ) {
        let plan = plan(Windows::Session { gap_us: gap }, delay, lateness, Emit::Final);
        let (emitted_rows, late_count) = run(&plan, &events, restore_at);
        let (mut expected, expected_late) = naive_sessions(&plan, &events, gap);
        let mut emitted_rows: Vec<_> = emitted_rows.into_iter().map(|(start, end, key, _, _, values)| (start, end, key, values)).collect();
        emitted_rows.sort();
        expected.sort();
        prop_assert_eq!(late_count, expected_late);
        prop_assert_eq!(emitted_rows, expected);
    }

    #[test]
    fn merged_partials_match_a_single_engine(
        events in events(), windows in 0_usize..3, delay in 0_i64..40, lateness in 0_i64..30,
        drains in prop::collection::vec(any::<bool>(), 60), is_split in any::<bool>(),
    ) {
        let windows = [Windows::Tumbling { size_us: 9 }, Windows::Hopping { size_us: 12, hop_us: 5 }, Windows::Session { gap_us: 7 }][windows];
        let plan = plan(windows, delay, lateness, Emit::Final);
        // Avoid equal timestamps in different partitions, whose order is undefined.
        let events: Vec<_> = events
            .into_iter()
            .map(|event| Event { time: event.time * 2 + i64::try_from(event.partition).expect("few"), ..event })
            .collect();
        let partitions = events.iter().map(|event| event.partition + 1).max().unwrap_or(1);
        let mut single_engine = Engine::new(plan.clone()).expect("a plan");
        single_engine.register_partition(partitions - 1);
        let (mut expected, expected_late) = run_with(single_engine, &plan, &events, usize::MAX);
        // One pre-aggregator per partition, or one for both; then one merger for two of the keys and one for
        // the third.
        let mut pre_aggregators = [0, 1].map(|_| Engine::pre_aggregator(plan.clone()).expect("a plan"));
        let mut mergers = [0, 1].map(|_| Engine::new(plan.clone()).expect("a plan"));
        mergers.iter_mut().for_each(|merger| merger.register_partition(partitions - 1));
        let (mut emitted_rows, mut late_count) = (Vec::new(), 0);
        for (event, should_drain) in events.iter().zip(drains.into_iter().chain(std::iter::repeat(false))) {
            let pre_aggregator = &mut pre_aggregators[if is_split { event.partition } else { 0 }];
            late_count += u64::from(push_event(pre_aggregator, event, &mut emitted_rows) == EventOutcome::Late);
            if should_drain {
                transfer_partials(pre_aggregator, &mut mergers, &mut emitted_rows);
            }
        }
        pre_aggregators.iter_mut().for_each(|pre_aggregator| transfer_partials(pre_aggregator, &mut mergers, &mut emitted_rows));
        mergers.iter_mut().for_each(|merger| merger.finish(&mut |row| emitted_rows.push(copy_row(row))));
        emitted_rows.sort();
        expected.sort();
        prop_assert_eq!(late_count, expected_late);
        prop_assert_eq!(emitted_rows, expected);
    }

    #[test]
    fn duplicates_match_the_model(
        times in prop::collection::vec((0_i64..100, 0_u8..3), 0..60), within in 1_i64..30, restore_at in 0_usize..60,
    ) {
        let mut deduplicator = Deduplicator::new(within);
        let mut accepted_events: Vec<(i64, u8)> = Vec::new();
        let mut newest_time = i64::MIN;
        for (index, (time, identity)) in times.into_iter().enumerate() {
            if index == restore_at {
                deduplicator = Deduplicator::restore(within, &deduplicator.save()).expect("the saved state is valid");
            }
            // Events more than 40 behind the newest are late and never reach the deduplicator.
            newest_time = newest_time.max(time);
            let oldest_time = newest_time - 40;
            if time < oldest_time {
                continue;
            }
            deduplicator.evict_before(oldest_time);
            let expected = !accepted_events.iter().any(|(other_time, other_identity)| *other_identity == identity && other_time.abs_diff(time) < within.unsigned_abs());
            prop_assert_eq!(deduplicator.insert(&[identity], time), expected);
            if expected {
                accepted_events.push((time, identity));
            }
            prop_assert!(deduplicator.count() <= accepted_events.iter().filter(|(time, _)| *time >= oldest_time - 3 * within).count());
        }
    }

    #[test]
    fn joined_pairs_match_the_model(
        rows in prop::collection::vec((any::<bool>(), 0_i64..100, 0_u8..3), 0..60), within in 0_i64..20, restore_at in 0_usize..60,
    ) {
        let mut join = IntervalJoin::new(within);
        let (mut emitted_pairs, mut expected, mut buffered_rows) = (Vec::new(), Vec::new(), Vec::new());
        let mut newest_times = [i64::MIN; 2];
        for (number, (is_left, time, key)) in (0_u8..).zip(rows) {
            if usize::from(number) == restore_at {
                join = IntervalJoin::restore(within, &join.save()).expect("the saved state is valid");
            }
            let side_index = usize::from(is_left);
            // Rows more than 30 behind the newest of their side are late and never reach the join.
            newest_times[side_index] = newest_times[side_index].max(time);
            if time < newest_times[side_index] - 30 {
                continue;
            }
            let (side, other) = if is_left { (Side::Left, Side::Right) } else { (Side::Right, Side::Left) };
            join.push(side, time, &[key], &[number], &mut |time, left_row, right_row| emitted_pairs.push((time, left_row[0], right_row[0])));
            join.evict_before(other, newest_times[side_index] - 30);
            for (other_is_left, other_time, other_key, other_number) in &buffered_rows {
                if *other_is_left != is_left && *other_key == key && i64::abs(time - other_time) <= within {
                    let (left_row, right_row) = if is_left { (number, *other_number) } else { (*other_number, number) };
                    expected.push((time.max(*other_time), left_row, right_row));
                }
            }
            buffered_rows.push((is_left, time, key, number));
        }
        emitted_pairs.sort_unstable();
        expected.sort_unstable();
        prop_assert_eq!(emitted_pairs, expected);
    }

    #[test]
    fn restoring_does_not_change_the_output(events in events(), restore_at in 0_usize..60, is_session in any::<bool>()) {
        let windows = if is_session { Windows::Session { gap_us: 7 } } else { Windows::Hopping { size_us: 12, hop_us: 5 } };
        let emit = if is_session { Emit::Final } else { Emit::Both };
        let plan = plan(windows, 10, 6, emit);
        prop_assert_eq!(run(&plan, &events, restore_at), run(&plan, &events, usize::MAX));
    }

    #[test]
    fn restoring_corrupt_state_never_panics(events in events(), position in any::<prop::sample::Index>(), byte in any::<u8>()) {
        let plan = plan(Windows::Tumbling { size_us: 9 }, 10, 6, Emit::Both);
        let mut engine = Engine::new(plan.clone()).expect("a plan");
        for event in &events {
            push_event(&mut engine, event, &mut Vec::new());
        }
        let mut saved_state = engine.save();
        let position = position.index(saved_state.len());
        saved_state[position] = byte;
        if let Ok(mut engine) = Engine::restore(plan.clone(), &saved_state) {
            for event in &events {
            push_event(&mut engine, event, &mut Vec::new());
        }
            engine.finish(&mut |row| drop(row.values()));
        }
        prop_assert!(Engine::restore(plan, &saved_state[..position]).is_err());
    }
}

/// With work for each open window at every event, this would take hours.
#[test]
fn many_open_windows_of_one_key_close_in_order() {
    const COUNT: i64 = 100_000;

    for windows in [Windows::Session { gap_us: 5 }, Windows::Tumbling { size_us: 10 }] {
        let plan =
            Plan { aggregates: vec![Aggregate::Count], ..plan(windows, 5 * COUNT, COUNT, Emit::Final) };
        let mut engine = Engine::new(plan).unwrap();
        let mut starts = Vec::new();
        // The first half arrives in reverse order.
        for number in (0..COUNT / 2).rev().chain(COUNT / 2..COUNT) {
            engine.push(0, number * 10, b"k", &[Input::Present], &mut |row| starts.push(row.start_us));
        }
        engine.finish(&mut |row| starts.push(row.start_us));
        assert!(starts.into_iter().eq((0..COUNT).map(|number| number * 10)));
    }
}

#[test]
fn an_idle_partition_does_not_hold_back_the_watermark() {
    let plan = plan(Windows::Tumbling { size_us: 10 }, 0, 0, Emit::Final);
    let mut engine = Engine::new(plan).expect("a plan");
    let mut emitted_rows = Vec::new();
    let event = |partition, time| Event { partition, time, key: "k".to_owned(), cents: None };
    push_event(&mut engine, &event(1, 1), &mut emitted_rows);
    push_event(&mut engine, &event(1, 25), &mut emitted_rows);
    assert!(emitted_rows.is_empty(), "partition 0 has had no event yet");
    engine.mark_idle(0, &mut |row| emitted_rows.push(copy_row(row)));

    assert_eq!(emitted_rows.len(), 1);
    // An old event from the idle partition is late, and does not move the watermark back.
    assert_eq!(push_event(&mut engine, &event(0, 3), &mut emitted_rows), EventOutcome::Late);
    assert_eq!(engine.watermark_us(), Some(25));
}

#[test]
fn windows_close_when_all_partitions_go_idle_in_any_order() {
    for order in [[0, 1], [1, 0]] {
        let plan = plan(Windows::Tumbling { size_us: 10 }, 0, 0, Emit::Final);
        let mut engine = Engine::new(plan).expect("a plan");
        engine.register_partition(1);

        let mut emitted_rows = Vec::new();
        for time in [1, 25] {
            push_event(
                &mut engine,
                &Event { partition: 0, time, key: "k".to_owned(), cents: None },
                &mut emitted_rows,
            );
        }

        for partition in order {
            engine.mark_idle(partition, &mut |row| emitted_rows.push(copy_row(row)));
        }
        assert_eq!(emitted_rows.len(), 1, "{order:?}");
    }
}

#[test]
fn rejects_state_saved_with_another_plan() {
    let original_plan = plan(Windows::Tumbling { size_us: 10 }, 0, 0, Emit::Final);
    let saved_state = Engine::new(original_plan).expect("a plan").save();
    let other_plan = plan(Windows::Tumbling { size_us: 20 }, 0, 0, Emit::Final);
    assert_eq!(
        Engine::restore(other_plan, &saved_state).err(),
        Some(event_windows::RestoreError::PlanMismatch)
    );
}

#[test]
fn rejects_invalid_plans() {
    use event_windows::PlanError;

    let plan_error = |windows, delay, emit| Engine::new(plan(windows, delay, 0, emit)).err();
    assert_eq!(plan_error(Windows::Tumbling { size_us: 0 }, 0, Emit::Final), Some(PlanError::EmptyWindow));
    assert_eq!(
        plan_error(Windows::Tumbling { size_us: 1 }, -1, Emit::Final),
        Some(PlanError::NegativeDuration)
    );
    assert_eq!(
        plan_error(Windows::Tumbling { size_us: i64::MAX }, 0, Emit::Final),
        Some(PlanError::DurationTooLong)
    );

    assert_eq!(
        plan_error(Windows::Hopping { size_us: 1, hop_us: 2 }, 0, Emit::Final),
        Some(PlanError::GapsBetweenWindows)
    );
    assert_eq!(
        plan_error(Windows::Hopping { size_us: 2000, hop_us: 1 }, 0, Emit::Final),
        Some(PlanError::TooManyWindows)
    );
    assert_eq!(plan_error(Windows::Session { gap_us: 1 }, 0, Emit::Both), Some(PlanError::SessionUpdates));
}

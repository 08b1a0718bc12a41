//! Fuzzes checkpoint restoring: any bytes are rejected or give a usable engine, deduplication set or join.
//! Sealing round-trips.
#![no_main]

use event_windows::{
    Aggregate, Decimal, Deduplicator, Emit, Engine, Input, IntervalJoin, Plan, Side, Windows,
};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let _ = event_windows::open_checkpoint(bytes);
    assert_eq!(event_windows::open_checkpoint(&event_windows::seal_checkpoint(bytes)), Ok(bytes));
    if let Ok(mut dedupe) = Deduplicator::restore(5, bytes) {
        dedupe.insert(b"k", 7);
        assert!(Deduplicator::restore(5, &dedupe.save()).is_ok());
    }
    if let Ok(mut join) = IntervalJoin::restore(5, bytes) {
        join.push(Side::Left, 7, b"k", b"row", &mut |_, _, _| {});
        assert!(IntervalJoin::restore(5, &join.save()).is_ok());
    }
    for windows in [Windows::Hopping { size_us: 10, hop_us: 4 }, Windows::Session { gap_us: 5 }] {
        let emit = if matches!(windows, Windows::Session { .. }) { Emit::Final } else { Emit::Both };
        let aggregates = vec![
            Aggregate::Count,
            Aggregate::Average,
            Aggregate::Max,
            Aggregate::Last,
            Aggregate::Distinct,
            Aggregate::Quantile(500),
        ];
        let plan = Plan { windows, watermark_delay_us: 3, lateness_us: 2, emit, aggregates };
        // A checkpoint starts with the plan's fingerprint; without it, every input would be rejected at once.
        let empty_checkpoint = Engine::new(plan.clone()).unwrap().save();
        let header_len =
            8 + usize::try_from(u64::from_le_bytes(*empty_checkpoint.first_chunk().unwrap())).unwrap();
        let checkpoint_bytes = [&empty_checkpoint[..header_len], bytes].concat();
        let mut merging_engine = Engine::new(plan.clone()).unwrap();
        if merging_engine.merge_partial(bytes, &mut |row| drop(row.values())).is_ok() {
            let assert_mergeable = |row: &event_windows::Row| {
                assert!(event_windows::merge_partials(&plan, &[row.to_partial()], &mut |_| {}).is_ok())
            };
            merging_engine.finish(&mut { assert_mergeable });
        }
        let Ok(mut engine) = Engine::restore(plan.clone(), &checkpoint_bytes) else { continue };
        let number: Decimal = "1.5".parse().unwrap();
        let values = [
            Input::Present,
            Input::Number(number),
            Input::Number(number),
            Input::Json("1"),
            Input::Json("1"),
            Input::Number(number),
        ];
        engine.push(0, 7, b"k", &values, &mut |row| drop(row.values()));
        let mut engine = Engine::restore(plan, &engine.save()).expect("what was saved is restored");
        engine.finish(&mut |row| drop(row.values()));
    }
});

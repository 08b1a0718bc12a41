//! Runs the loop against a simulated Kafka and log, and kills it before each of its steps, while the table changes.
//!
//! The table is in a real `SQLite` file. The oracle reads the committed messages as a store would, and compares its rows
//! with a query of that file. `SEED=7` chooses other edits.

mod kafka;
mod oracle;
mod table;

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::LazyLock;
use std::time::Duration;

use capture_stream::{Entry, now_ms};
use database::Url;
use pipeline::{CaptureMode, Pipeline};
use process::StopSignal;

use self::kafka::{Cluster, Session};
use self::table::{Log, Table};
use crate::job::Job;
use crate::publisher::DeclaredTopic;
use crate::run::Run;
use crate::source::Source;
use crate::supervise::run_with_new_log;

const TOPIC: &str = "t";
const LAKE: &str = "sinks: [{kind: lake, name: lake, from: [t], url: 'file:lake'}]";
const WINDOW: &str = "windows: [{name: w, from: [t], to: out, skip_changes: true, time: {field: v, watermark: 1m}, \
    window: {tumbling: 1m}, aggregates: {n: count}}]";

static STOP: LazyLock<StopSignal> = LazyLock::new(|| StopSignal::on_signals().unwrap());

struct World {
    pipeline: Pipeline,
    table: Rc<RefCell<Table>>,
    cluster: RefCell<Cluster>,
}

impl World {
    fn new(steps: &str, partition_count: usize, seed: u64) -> Self {
        let text = format!(
            "version: 1\nname: p\nkafka: {{}}\ndatabases: {{d: {{url: 'postgres://u@h/d'}}}}\n\
             topics: {{t: {{partitions: {partition_count}, key: [id]}}, out: {{}}}}\n{steps}"
        );
        Self {
            pipeline: pipeline::parse(&text).unwrap(),
            table: Rc::new(RefCell::new(Table::new(seed))),
            cluster: RefCell::new(Cluster::new(partition_count)),
        }
    }

    /// Makes a scheduled run, which dies at its step `fatal_step`. The table gets an edit at each of the first
    /// `edit_count` steps. Returns whether the run was killed.
    fn run(&self, fatal_step: Option<usize>, edit_count: usize) -> cli::Result<bool> {
        let source = self.pipeline.captured_sources().next();
        let capture = source.as_ref().map_or_else(|| &self.pipeline.captures[0], |(_, capture)| capture);
        let job = Job {
            pipeline: &self.pipeline,
            document: &"pipeline.yaml".parse().unwrap(),
            capture,
            first_name: &capture.name,
            source: source.as_ref().map(|(source, _)| *source),
            is_bounded: true,
            state_file: None,
            metrics: &cli::MetricsArgs::default(),
            slice: Duration::ZERO,
        };

        let mut was_killed = false;
        let result = run_with_new_log(|lost| {
            let mut session = Session::new(&self.cluster, &self.table, fatal_step, edit_count);
            let result =
                Run::new(&job, &STOP, &mut session, self.database(capture.mode), self.topic()).run(lost);
            was_killed = session.is_dead();
            result
        });
        if was_killed { Ok(true) } else { result.map(|()| false) }
    }

    fn database(&self, mode: CaptureMode) -> Source {
        let url = Url::Sqlite(self.table.borrow().path());
        let mut database = Source::without_log(url, None, database::WaitPolicy::default());
        database.batch_rows = 2;
        if mode == CaptureMode::Cdc {
            database.log = Some(Box::new(Log::new(Rc::clone(&self.table))));
        }
        database
    }

    fn topic(&self) -> Option<Rc<DeclaredTopic>> {
        self.pipeline.sources.first()?;
        Some(Rc::new(DeclaredTopic {
            name: TOPIC.to_owned(),
            key: vec!["id".to_owned()],
            partitioner: ::kafka::Partitioner::Murmur2,
            partition_count: self.cluster.borrow().partition_count(),
            max_message_bytes: 1 << 20,
            encoders: schema_registry::Encoders::default(),
        }))
    }

    fn request_snapshot(&self) {
        let id = self.cluster.borrow().state.requests.get(TOPIC).map_or_else(now_ms, |last| last + 1);
        self.cluster.borrow_mut().store(&Entry::Request(TOPIC.to_owned(), id));
    }

    fn assert_copy_is_right(&self, context: &str) {
        let copy = oracle::read_copy(&self.cluster.borrow());
        assert_eq!(copy, self.table.borrow().rows(), "{context}");
    }
}

/// What happens before the run that is killed.
#[derive(Clone, Copy, Debug)]
enum Prelude {
    Nothing,
    Run,
    Request,
    EmptiedTable,
    LostLog,
}

fn seed() -> u64 {
    std::env::var("SEED").map_or(1, |text| text.parse().unwrap())
}

/// Kills a run at each of its steps, and then the next one at the same step, and checks the world after a whole run.
fn kill_at_each_step(
    steps: &str,
    partition_count: usize,
    preludes: &[Prelude],
    check: impl Fn(&World, &str),
) {
    for prelude in preludes {
        for fatal_step in 0.. {
            let world = World::new(steps, partition_count, seed() + fatal_step as u64);
            if !matches!(prelude, Prelude::Nothing) {
                world.run(None, 3).unwrap();
            }
            match prelude {
                Prelude::Nothing | Prelude::Run => {}
                Prelude::Request => world.request_snapshot(),
                Prelude::EmptiedTable => world.table.borrow_mut().delete_all(),
                Prelude::LostLog => world.table.borrow_mut().lose_log(),
            }

            let edit_count = if matches!(prelude, Prelude::EmptiedTable) { 0 } else { 12 };
            let was_killed = world.run(Some(fatal_step), edit_count).unwrap();
            world.run(Some(fatal_step), edit_count).unwrap();
            world.run(None, 0).unwrap();
            check(&world, &format!("after {prelude:?}, killed at step {fatal_step}, seed {}", seed()));

            if !was_killed {
                assert!(fatal_step > 3, "the run has too few steps to test anything");
                break;
            }
        }
    }
}

const WITHOUT_LOG: [Prelude; 4] = [Prelude::Nothing, Prelude::Run, Prelude::Request, Prelude::EmptiedTable];
const WITH_LOG: [Prelude; 5] =
    [Prelude::Nothing, Prelude::Run, Prelude::Request, Prelude::EmptiedTable, Prelude::LostLog];

fn check_capture(world: &World, context: &str) {
    world.assert_copy_is_right(context);
    oracle::assert_no_number_is_missing(&world.cluster.borrow(), context);
}

#[test]
fn a_capture_follows_the_log() {
    kill_at_each_step("captures: [{name: s, from: d, tables: [t]}]", 1, &WITH_LOG, check_capture);
}

#[test]
fn a_capture_continues_its_snapshots() {
    kill_at_each_step(
        "captures: [{name: s, from: d, tables: [t], mode: snapshot}]",
        1,
        &WITHOUT_LOG,
        |world, context| {
            // A continued snapshot lacks the edits of its first rows, until the next one.
            world.run(None, 0).unwrap();
            check_capture(world, context);
        },
    );
}

#[test]
fn a_source_marks_its_snapshots_in_each_partition() {
    let steps = format!("sources: [{{name: s, from: d, table: t, to: t}}]\n{LAKE}");
    kill_at_each_step(&steps, 3, &WITHOUT_LOG, World::assert_copy_is_right);
}

#[test]
fn a_source_follows_the_log() {
    let steps = format!("sources: [{{name: s, from: d, table: t, to: t, mode: cdc}}]\n{LAKE}");
    kill_at_each_step(&steps, 3, &WITH_LOG, World::assert_copy_is_right);
}

#[test]
fn a_cursor_on_the_key_repairs_edits_and_deletes() {
    let steps =
        format!("sources: [{{name: s, from: d, table: t, to: t, mode: incremental, cursor: [id]}}]\n{LAKE}");
    kill_at_each_step(&steps, 3, &WITHOUT_LOG, World::assert_copy_is_right);
}

#[test]
fn a_window_gets_each_row_of_a_source_once() {
    for mode in ["cdc", "incremental, cursor: [id]"] {
        let steps = format!("sources: [{{name: s, from: d, table: t, to: t, mode: {mode}}}]\n{WINDOW}");
        kill_at_each_step(&steps, 3, &[Prelude::Nothing, Prelude::Run], |world, context| {
            let inserted = oracle::inserted_ids(&world.cluster.borrow());
            assert!(inserted.is_sorted_by(|earlier, later| earlier < later), "{inserted:?} {context}");
            assert!(
                world.table.borrow().rows().keys().all(|id| inserted.contains(id)),
                "{inserted:?} {context}"
            );
        });
    }
}

#[test]
fn a_lost_log_stops_a_source_whose_rows_are_counted_until_a_request() {
    let world = World::new(
        &format!("sources: [{{name: s, from: d, table: t, to: t, mode: cdc}}]\n{WINDOW}"),
        1,
        seed(),
    );
    world.run(None, 3).unwrap();

    let published = oracle::inserted_ids(&world.cluster.borrow());
    world.table.borrow_mut().lose_log();

    let error = world.run(None, 0).unwrap_err();
    assert!(error.status() == 2 && error.hint_text().unwrap().contains("db-capture resnapshot"), "{error}");
    assert_eq!(oracle::inserted_ids(&world.cluster.borrow()), published);

    world.request_snapshot();
    world.run(None, 0).unwrap();
    world.assert_copy_is_right("after the request");
}

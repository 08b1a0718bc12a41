//! Keeps a table for each topic of a query's results.
//!
//! The headers of a result name its columns and its generation. A query begins a generation by writing all its results,
//! and the table is replaced once these have arrived. Until then, readers have the earlier ones.

mod batch;
mod expected;
mod reader;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use fault::{Context, Error};
use kafka::{Cluster, CommittedOffset, Connection, Consumer, Isolation, TopicPartition};
use message::change::{Op, RowChange};
use pipeline::{Pipeline, Sink, Step};
use process::StopSignal;
use streaming_records::{SourceColumns, StepReport};

use self::batch::Batch;
pub use self::expected::ExpectedResults;
use self::reader::Reader;
use crate::follower::FRESHNESS_INTERVAL;
use crate::{Change, Copies, CopyState, HEARTBEAT_INTERVAL, Observer, Position, Rejected};

const MAX_PROBLEM_BYTES: usize = 600;
const MIN_PAUSE: Duration = Duration::from_secs(2);

type Offsets = BTreeMap<TopicPartition, i64>;

/// The settings of a sink for the results of queries.
pub struct ResultFollower<'a> {
    /// The document.
    pub pipeline: &'a Pipeline,
    /// The sink.
    pub sink: &'a Sink,
    /// The name of the table, if it is not that of the topic.
    pub table: Option<&'a str>,
    /// The settings for the brokers.
    pub connection: &'a Connection,
    /// Whether the run ends at the current end of the topics.
    pub is_bounded: bool,
    /// The signal that ends the run.
    pub stop: &'a StopSignal,
    /// The receiver of messages and counts.
    pub observer: &'a dyn Observer,
}

impl ResultFollower<'_> {
    /// Keeps the tables up to date. One that fails does not stop the others; kafka-lag finds it in the sink's group.
    ///
    /// # Errors
    /// Fails if Kafka or the store is unavailable. A bounded run also fails at its end if a table has.
    pub fn run(&self, copies: &mut dyn Copies) -> fault::Result<()> {
        let cluster = self.connection.cluster().context("connecting to Kafka")?;
        let group = self.pipeline.results_group(self.sink);
        let consumer =
            Consumer::assigned(self.connection, Some(&group), Isolation::Committed, &Offsets::new())
                .context("connecting to Kafka")?;
        let mut problems = BTreeMap::new();
        let mut row_count = 0;
        let mut marked_at = None::<Instant>;

        loop {
            let mut failure = None;
            let is_mark_due =
                copies.has_groups() && marked_at.is_none_or(|time| time.elapsed() >= FRESHNESS_INTERVAL);
            if is_mark_due {
                marked_at = Some(Instant::now());
            }

            for topic in self.pipeline.copied_results(self.sink) {
                let computed_at_ms = if is_mark_due { self.computed_at_ms(topic, &cluster) } else { None };
                let mut table = Table {
                    follower: self,
                    cluster: &cluster,
                    copies,
                    topic,
                    offsets: Offsets::new(),
                    row_count: &mut row_count,
                };

                let result = table.catch_up();
                let offsets = table.offsets;
                if self.stop.is_requested() {
                    return self.interrupted();
                }

                let problem = result.as_ref().err().map(ToString::to_string);
                // No run resumes from these offsets, so a failure is not fatal.
                if let Err(error) = publish_offsets(&consumer, &offsets, problem.as_deref()) {
                    self.observer.warn(format!("publishing the lag: {error}"));
                }

                let is_new = problems.insert(topic, problem.clone()).as_ref() != Some(&problem);
                let Err(error) = result else {
                    copies.mark_fresh(
                        computed_at_ms.map(|time_ms| (self.table.unwrap_or(topic), time_ms)).as_slice(),
                    )?;
                    continue;
                };

                copies.abort(self.table.unwrap_or(topic));
                copies.check_connection()?;
                // A bounded run returns its last error and warns of the earlier ones. Any other warns of new ones.
                let unreported = if self.is_bounded {
                    failure.replace(error)
                } else if is_new {
                    Some(error)
                } else {
                    None
                };
                if let Some(error) = unreported {
                    self.observer.warn(error.to_string());
                }
            }

            if self.is_bounded {
                return failure.map_or(self.report(row_count, true), Err);
            }

            let pause = Duration::from(self.sink.commit_interval()).max(MIN_PAUSE);
            let started_at = Instant::now();
            while let Some(left) = pause.checked_sub(started_at.elapsed()) {
                self.report(row_count, false)?;
                if self.stop.sleep(left.min(HEARTBEAT_INTERVAL)) {
                    return self.interrupted();
                }
            }
        }
    }

    /// Returns the end of the last round of a topic's query, if its group can be read.
    fn computed_at_ms(&self, topic: &str, cluster: &Cluster) -> Option<u64> {
        let step = self.pipeline.graph().writers(topic).pop()?;
        Some(spark_report(self.pipeline, &step, cluster).ok()?.last_commit?.at_ms)
    }

    fn interrupted(&self) -> fault::Result<()> {
        let is_early = self.is_bounded || self.stop.is_timed_out();
        if is_early { Err(Error::unavailable("copying results", self.stop.reason())) } else { Ok(()) }
    }

    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    fn report(&self, row_count: u64, is_finished: bool) -> fault::Result<()> {
        self.observer.publish(&[("result_sink_in_total", "Results read.", row_count as f64)], is_finished)
    }
}

/// Returns what the job of a Spark step has last told about itself.
///
/// # Errors
/// Fails if the brokers are unavailable.
pub fn spark_report(pipeline: &Pipeline, step: &Step, cluster: &Cluster) -> fault::Result<StepReport> {
    let group = format!("{}.{}.spark", pipeline.name, step.name);
    let partitions: Vec<_> = step.inputs.iter().map(|topic| TopicPartition::new(topic, 0)).collect();
    let offsets = match cluster.committed(&group, &partitions) {
        Err(kafka::Error::NoSuchTopic(_)) => BTreeMap::new(),
        result => result.context(format!("reading the group {group}"))?,
    };
    let reports = offsets.values().map(|offset| StepReport::from_metadata(&offset.metadata));
    Ok(reports.max_by_key(|report| report.last_commit.map(|commit| commit.at_ms)).unwrap_or_default())
}

fn publish_offsets(consumer: &Consumer, offsets: &Offsets, problem: Option<&str>) -> kafka::Result<()> {
    let metadata = problem.map(|text| {
        serde_json::json!({"problem": text[..text.floor_char_boundary(MAX_PROBLEM_BYTES)]}).to_string()
    });
    let committed = |(partition, offset): (&TopicPartition, &i64)| {
        (
            partition.clone(),
            CommittedOffset { offset: *offset, metadata: metadata.clone().unwrap_or_default() },
        )
    };

    if offsets.is_empty() {
        return Ok(());
    }
    consumer.commit(&offsets.iter().map(committed).collect())
}

struct Table<'a, 'c> {
    follower: &'a ResultFollower<'a>,
    cluster: &'a Cluster,
    copies: &'a mut (dyn Copies + 'c),
    topic: &'a String,
    /// The offsets up to which the table has the topic.
    offsets: Offsets,
    row_count: &'a mut u64,
}

impl Table<'_, '_> {
    fn context(&self) -> String {
        format!("copying {}", self.topic)
    }

    /// The remedy is part of the message, since kafka-lag shows only that.
    fn needs_rebuild(&self, reason: &str) -> Error {
        let writers = self.follower.pipeline.graph().writers(self.topic);
        let step = writers.first().map_or("NAME", |step| step.name);
        Error::invalid(
            self.context(),
            format!("{reason}; kafka-topics rebuild --step {step} writes all results again"),
        )
    }

    fn catch_up(&mut self) -> fault::Result<()> {
        let context = self.context();
        let name = self.follower.table.unwrap_or(self.topic);
        let partitions = self.cluster.topic(self.topic).context(&context)?.topic_partitions();
        let topic_id = self.cluster.topic_id(self.topic).context(&context)?;
        let starts = self.cluster.start_offsets(&partitions).context(&context)?;
        let ends = self.cluster.end_offsets(&partitions).context(&context)?;
        self.offsets.clone_from(&starts);

        let mut stored = self.copies.state(name)?;
        let has_table = stored.is_some();
        let next_offset = |state: &CopyState, partition: &TopicPartition| {
            state.offsets.get(&partition.partition).copied().unwrap_or_default()
        };
        // The stored offsets are useless if the topic was created again, or no longer has one of them.
        stored.take_if(|state| {
            state.topic_id != topic_id
                || partitions.iter().any(|it| !(starts[it]..=ends[it]).contains(&next_offset(state, it)))
        });

        let has_gap = stored.is_none() && (has_table || starts.values().any(|start| *start > 0));
        if let Some(state) = &stored {
            self.offsets = partitions
                .iter()
                .map(|partition| (partition.clone(), next_offset(state, partition)))
                .collect();
        }

        let ResultFollower { connection, stop, .. } = self.follower;
        let reader = Reader { connection, stop, context: &context, may_end_early: !(has_gap && has_table) };
        loop {
            let generation = stored.as_ref().map_or(0, |state| state.position.snapshot);
            let (batch, offsets) = reader.read(&self.offsets, &ends, generation)?;
            *self.row_count += batch.message_count;

            let base = if batch.generation == generation { stored } else { None };
            // Without a base, the batch replaces all rows, so it must not lack any that the table should keep.
            let is_incomplete =
                || if batch.generation > 0 { !batch.has_snapshot() } else { has_gap && has_table };
            if base.is_none() && is_incomplete() {
                if has_gap {
                    return Err(self.needs_rebuild("messages have expired before they were read"));
                }
                self.follower.observer.info(format!(
                    "{name} stays as it is, until the query has written all its results again"
                ));
                return Ok(());
            } else if batch.is_empty() {
                self.offsets = offsets;
                return Ok(());
            } else if base.is_none() && batch.generation == 0 && has_gap {
                self.follower.observer.warn(format!("{name} lacks the results that have expired"));
            }

            let columns = batch.columns().or(base.as_ref().map(|base| base.columns.clone()));
            let state = CopyState {
                position: Position { snapshot: batch.generation, number: 0 },
                offset: offsets.values().sum(),
                offsets: offsets.iter().map(|(partition, offset)| (partition.partition, *offset)).collect(),
                topic_id: topic_id.clone(),
                columns: columns
                    .ok_or_else(|| self.needs_rebuild("the messages do not name their columns"))?,
                rejected: 0,
            };
            self.write(name, &batch, base.as_ref(), &state.columns)?;
            self.copies.commit(name, &state)?;
            self.offsets = offsets;
            stored = Some(state);
        }
    }

    /// Applies a batch to the table with the state `base`, or else replaces its rows.
    fn write(
        &mut self,
        name: &str,
        batch: &Batch,
        base: Option<&CopyState>,
        columns: &SourceColumns,
    ) -> fault::Result<()> {
        let rejected: Rejected = if let Some(base) = base {
            if base.columns.key != columns.key
                || columns
                    .columns
                    .iter()
                    .any(|(name, new)| base.columns.type_of(name).is_some_and(|old| old != new))
            {
                return Err(self.needs_rebuild("the key or the type of a column has changed"));
            }
            let deletes = batch.deleted(columns).map(|key| change(Op::Delete, Some(key.into()), None));
            let changes: Vec<_> =
                deletes.chain(batch.rows().map(|row| change(Op::Insert, None, Some(row.into())))).collect();
            self.copies.apply(name, base, columns, &changes)?
        } else {
            self.copies.begin_snapshot(name, columns)?;
            self.copies.append(name, &batch.rows().collect::<Vec<_>>())?
        };

        let Some((_, error)) = rejected.first() else { return Ok(()) };
        let column = error.field.as_ref().map_or_default(|name| format!("{name}: "));
        let reason = format!(
            "the table cannot take {} results: {column}{}; change the query, as with coalesce for a key that is null",
            rejected.len(),
            error.message
        );
        Err(Error::invalid(self.context(), reason))
    }
}

fn change<'a>(
    op: Op,
    before: Option<std::borrow::Cow<'a, str>>,
    after: Option<std::borrow::Cow<'a, str>>,
) -> Change<'a> {
    Change::Row(Box::new(RowChange {
        op,
        before,
        after,
        unchanged: Vec::new(),
        json_nulls: Vec::new(),
        is_snapshot: false,
        has_unique_position: false,
        table: "".into(),
        position: message::change::Position::default(),
    }))
}

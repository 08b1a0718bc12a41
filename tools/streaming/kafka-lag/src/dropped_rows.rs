//! Finds the steps that have dropped rows which no one has dealt with, or that have stopped a table.
//!
//! A step counts its late and rejected rows in the metadata of its offsets, and keeps them in a topic. They are
//! *pending* until the pipeline's group of handled rows has read them there, or the topic has deleted them. The topic
//! alone would not do: it may have rows from before the step counted, and those of other steps.

use std::collections::BTreeMap;

use kafka::{Cluster, Connection, Error, Message};
use pipeline::{Pipeline, StepKind};
use records::{Finding, Rule, Severity, Status};
use streaming_records::DroppedRows;

use crate::captures::STUCK;
use crate::query::{self, Measurement};
use crate::steps::Reader;

const LATE: Rule =
    Rule::new("kafka-lag", "rows-late", Severity::High, "the step's results lack rows that were late");
const REJECTED: Rule = Rule::new("kafka-lag", "rows-rejected", Severity::High, "the step has rejected rows");
const LOST: Rule = Rule::new(
    "kafka-lag",
    "rows-lost",
    Severity::High,
    "the query's results may lack rows that were late or too large",
);
const DIFFERS: Rule = Rule::new("kafka-lag", "results-differ", Severity::High, "the topic had other results than a fresh computation")
    .fix("they were written again, and the next comparison ends the alarm within an hour; find what else writes to the topic");

/// How many pending rows beyond the limit are counted in a topic. Each check reads them.
const MAX_COUNTED_EXCESS: u64 = 10_000;
/// The count of a step that keeps none, as `NiFi` does. Only the topic tells how many rows it has dropped.
const UNCOUNTED: u64 = u64::MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    Late,
    Rejected,
    /// The results of a query lack them until it is rebuilt.
    Lost,
}

/// The rows that a step has dropped for one cause, and whose topic is the same.
struct Drops {
    cause: Cause,
    /// The topic that keeps them.
    topic: String,
    count: u64,
    /// Whether the topic has more of them than were counted.
    is_partial_count: bool,
}

pub(crate) struct DropCheck<'a> {
    pub(crate) pipeline: &'a Pipeline,
    /// The document's path, for the remedies.
    pub(crate) path: &'a str,
    pub(crate) connection: &'a Connection,
    pub(crate) cluster: &'a Cluster,
}

impl DropCheck<'_> {
    /// Returns a step's findings. They fail if its pending rows together exceed `watch.lost_max`.
    pub(crate) fn findings(&self, reader: &Reader, measurement: &Measurement) -> kafka::Result<Vec<Finding>> {
        let mut pending = Vec::new();
        for ((cause, topic), count) in self.reported_drops(reader, measurement) {
            let drops =
                self.without_handled(reader, Drops { cause, topic, count, is_partial_count: false })?;
            if drops.count > 0 {
                pending.push(drops);
            }
        }

        let total = pending.iter().fold(0, |total: u64, drops| total.saturating_add(drops.count));
        let status = if total > self.pipeline.watch.lost_max.into() { Status::Fail } else { Status::Warn };
        let mut findings: Vec<_> = pending.iter().map(|drops| self.finding(reader, drops, status)).collect();

        for group in &reader.groups {
            let problems: BTreeMap<_, _> = measurement
                .reports_of(group)
                .filter_map(|(partition, report)| Some((&partition.topic, report.problem.as_ref()?)))
                .collect();
            for (topic, problem) in problems {
                findings.push(STUCK.finding(&format!("{group}/{topic}"), Status::Fail).with_current(problem));
            }

            let jobs = measurement.reports_of(group).filter_map(|(_, report)| report.job.as_ref());
            if let Some(job) = jobs.max_by_key(|job| job.compared_at_ms)
                && job.wrong_results > 0
            {
                findings.push(
                    DIFFERS
                        .finding(reader.step.name, Status::Fail)
                        .with_current(format!("{} results", job.wrong_results)),
                );
            }
        }

        Ok(findings)
    }

    /// Adds up the counts that a step has committed, by their cause and topic.
    fn reported_drops(&self, reader: &Reader, measurement: &Measurement) -> BTreeMap<(Cause, String), u64> {
        let mut counts = BTreeMap::<_, u64>::new();
        if let StepKind::Source(source) = reader.step.kind {
            counts.insert((Cause::Rejected, Pipeline::reject_topic(&source.to)), UNCOUNTED);
        }

        let groups = reader.groups.iter().chain(&reader.rejects_group);
        for (partition, report) in groups.flat_map(|group| measurement.reports_of(group)) {
            let reject_topic = Pipeline::reject_topic(&partition.topic);
            let mut add = |cause, topic: &str, count: u64| {
                let total = counts.entry((cause, topic.to_owned())).or_default();
                *total = total.saturating_add(count);
            };

            if let StepKind::Windows(windows) = reader.step.kind {
                add(Cause::Late, &self.pipeline.late_topic(windows), report.dropped.late);
            }
            add(Cause::Rejected, &reject_topic, report.dropped.rejected);
            add(Cause::Rejected, &reject_topic, report.rejected);
            add(Cause::Lost, &reject_topic, report.dropped.lost);
        }

        counts.retain(|_, count| *count > 0);
        counts
    }

    /// Lowers a count to the rows that are pending in their topic.
    fn without_handled(&self, reader: &Reader, drops: Drops) -> kafka::Result<Drops> {
        if drops.cause == Cause::Lost {
            return Ok(drops);
        }

        let max_count = drops.count.min(u64::from(self.pipeline.watch.lost_max) + MAX_COUNTED_EXCESS);
        match self.count_pending(&reader.groups[0], &drops.topic, max_count) {
            Ok(count) => {
                Ok(Drops { count, is_partial_count: count == max_count && count < drops.count, ..drops })
            }
            Err(Error::NoSuchTopic(_)) if drops.count == UNCOUNTED => Ok(Drops { count: 0, ..drops }),
            Err(error) if drops.count == UNCOUNTED => Err(error),
            // Nothing shows that they were handled.
            Err(Error::Auth(_) | Error::NoSuchTopic(_)) => Ok(drops),
            Err(error) => Err(error),
        }
    }

    /// Counts the messages that the group of handled rows has not read, except those that another step has kept.
    fn count_pending(&self, group: &str, topic: &str, max_count: u64) -> kafka::Result<u64> {
        let partitions = self.cluster.topic(topic)?.topic_partitions();
        let mut offsets = self.cluster.start_offsets(&partitions)?;
        let end_offsets = self.cluster.settled_end_offsets(&partitions)?;
        for (partition, handled) in self.cluster.committed(&self.handled_group(), &partitions)? {
            // An offset beyond the end is that of an earlier topic of this name.
            if (offsets[&partition]..=end_offsets[&partition]).contains(&handled.offset) {
                offsets.insert(partition, handled.offset);
            }
        }

        offsets.retain(|partition, offset| *offset < end_offsets[partition]);

        let mut count = 0;
        query::scan(self.connection, &offsets, |_, message| {
            let Some(message) = message else { return true };
            if count < max_count && !is_of_other_step(message, group) {
                count += 1;
            }
            count == max_count
        })?;
        Ok(count)
    }

    /// Returns the group that reads the rows which a person has dealt with. No step can have this name.
    fn handled_group(&self) -> String {
        format!("{}.rows.handled", self.pipeline.name)
    }

    fn finding(&self, reader: &Reader, drops: &Drops, status: Status) -> Finding {
        let Drops { cause, topic, count, is_partial_count } = drops;
        let name = reader.step.name;
        let path = values::quoting::shell_word(self.path);

        // A row may have been rejected because the registry cannot decode it.
        let has_registry = self.pipeline.kafka.as_ref().is_some_and(|kafka| kafka.registry.is_some());
        let reject = if has_registry { format!(" --reject {topic}.undecoded") } else { String::new() };
        let take_rows = format!(
            "to save the rows and end the alarm: kafka-relay --pipeline {path} --from topic:{topic} --group {} --until end{reject} >>{topic}.ndjson",
            self.handled_group()
        );

        let (rule, fix) = match cause {
            Cause::Late => (LATE, format!("check the clocks and the order of the writers; {take_rows}")),
            Cause::Rejected => (REJECTED, format!("each has its reason in `error`; {take_rows}")),
            Cause::Lost => (
                LOST,
                format!(
                    "see {topic}; use a longer watermark or a larger max.message.bytes, and end the alarm: kafka-topics rebuild --pipeline {path} --step {name}"
                ),
            ),
        };

        let bound = if *is_partial_count { "at least " } else { "" };
        let mut finding = rule.finding(&format!("{}.{name}/{topic}", self.pipeline.name), status);
        finding.current(format!("{bound}{count} rows")).fix(fix);
        finding.with_expected(format!("at most {} in the step", self.pipeline.watch.lost_max))
    }
}

/// Whether the message's header, `GROUP TOPIC`, shows that a step with another group has put it into this topic.
fn is_of_other_step(message: &Message, group: &str) -> bool {
    let header = message.headers().find(|(name, _)| *name == DroppedRows::STEP_HEADER);
    let keeper = header.and_then(|(_, value)| str::from_utf8(value?).ok()?.rsplit_once(' '));
    keeper.is_some_and(|(other_group, topic)| topic == message.topic() && other_group != group)
}

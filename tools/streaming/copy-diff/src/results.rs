//! Compares the stores of a query's results with its topic, and reports the job's comparison with a fresh computation.

use std::collections::{BTreeMap, BTreeSet};

use capture_stream::{Digester, ExpectedResults, spark_report};
use cli::Context;
use copies::OnRow;
use kafka::{Cluster, Connection, TopicPartition};
use lake_options::Access;
use pipeline::{Pipeline, Sink, Step, StepKind};
use records::{Finding, Rule, Severity, Status};
use streaming_records::JobReport;

use crate::PERMANENT_ERROR_STATUS;
use crate::compare::Rows;

const STORE: Rule =
    Rule::new("copy-diff", "copy-equal", Severity::High, "a store must have the results of its topic");
const FRESH: Rule = Rule::new(
    "copy-diff",
    "results-equal",
    Severity::High,
    "a topic must have the results of a fresh computation",
);

/// A topic of results in one sink.
pub(crate) type StoredResults<'a> = (&'a Sink, &'a String);

/// Returns the stored results that `step` selects: a sink or a query.
pub(crate) fn select<'a>(pipeline: &'a Pipeline, step: Option<&str>) -> Vec<StoredResults<'a>> {
    let mut selected = Vec::new();
    for sink in &pipeline.sinks {
        for topic in pipeline.compared_results(sink) {
            let is_writer = |name| pipeline.graph().writers(topic).iter().any(|writer| writer.name == name);
            if step.is_none_or(|name| name == sink.name() || is_writer(name)) {
                selected.push((sink, topic));
            }
        }
    }
    selected
}

pub(crate) struct Comparer<'a> {
    pub(crate) pipeline: &'a Pipeline,
    /// The document's path.
    pub(crate) path: &'a str,
    pub(crate) connection: &'a Connection,
    pub(crate) cluster: &'a Cluster,
    pub(crate) access: &'a Access<'a>,
}

impl Comparer<'_> {
    pub(crate) fn findings(&self, selected: &[StoredResults]) -> cli::Result<Vec<Finding>> {
        let mut findings = Vec::new();
        for (sink, topic) in selected {
            let target = format!("{}/{topic}", sink.name());
            findings.push(match self.compare_store(sink, topic, &target) {
                Err(error) if error.status() == PERMANENT_ERROR_STATUS => {
                    STORE.unknown(&target, &error.to_string())
                }
                result => result?,
            });
        }

        for topic in selected.iter().map(|(_, topic)| *topic).collect::<BTreeSet<_>>() {
            for step in self.pipeline.graph().writers(topic) {
                if matches!(step.kind, StepKind::Query(query) if self.pipeline.graph().reads_tables(query)) {
                    findings.push(self.judge_job(&step, topic)?);
                }
            }
        }
        Ok(findings)
    }

    fn partitions(&self, topic: &str) -> cli::Result<Vec<TopicPartition>> {
        Ok(self.cluster.topic(topic).context(format!("reading topic {topic}"))?.topic_partitions())
    }

    /// Returns the offsets up to which a sink has reported that it has a topic.
    fn applied_offsets(&self, sink: &Sink, topic: &str) -> cli::Result<BTreeMap<TopicPartition, i64>> {
        let pipeline = self.pipeline;
        let partitions = self.partitions(topic)?;
        let groups = match sink {
            Sink::Nosql(_) => vec![pipeline.sink_group(sink), pipeline.progress_group(sink)],
            _ => vec![pipeline.results_group(sink)],
        };

        let mut offsets = BTreeMap::<_, i64>::new();
        for group in groups {
            for (partition, committed) in
                self.cluster.committed(&group, &partitions).context(format!("reading the group {group}"))?
            {
                let offset = offsets.entry(partition).or_default();
                *offset = committed.offset.max(*offset);
            }
        }
        Ok(offsets)
    }

    fn read_store(&self, sink: &Sink, topic: &str, on_row: OnRow) -> cli::Result<()> {
        if let Sink::Nosql(store) = sink {
            return copies::dump(self.path, &store.name, self.access.stop, on_row);
        }
        let store = crate::open_store(sink, self.access)?;
        if store.identity(topic)?.is_none() {
            return Ok(());
        }
        store.read(topic, None, on_row)
    }

    /// Reads the store's offsets, then its rows, and the topic last. So the topic has every change that the store may
    /// have applied while its rows were read.
    fn compare_store(&self, sink: &Sink, topic: &str, target: &str) -> cli::Result<Finding> {
        let applied = self.applied_offsets(sink, topic)?;
        let mut stored_rows = Vec::new();
        self.read_store(sink, topic, &mut |row| stored_rows.push(row.to_vec()))?;

        let Some(expected) = ExpectedResults::read(self.connection, topic, &applied, self.access.stop)?
        else {
            return Ok(STORE
                .finding(target, Status::Warn)
                .with_current("the store has not applied the topic's present results"));
        };

        let digester = Digester::new(&expected.columns);
        let mut wanted = Rows::default();
        for row in expected.rows() {
            wanted.add(digester.key_and_hash(row.as_bytes()));
        }

        let mut stored = Rows::default();
        for row in stored_rows {
            stored.add(digester.key_and_hash(&row));
        }

        let outcome = wanted.compare(&stored, &expected.changing_keys);
        let mut finding =
            STORE.pass_if(target, outcome.is_equal).with_current(outcome.copy).with_expected(outcome.source);
        if !outcome.is_equal {
            finding.fix("find what else writes to the table; then drop it, and its step loads it again");
        }
        Ok(finding)
    }

    fn judge_job(&self, step: &Step, topic: &str) -> cli::Result<Finding> {
        let ends =
            self.cluster.end_offsets(&self.partitions(topic)?).context(format!("reading topic {topic}"))?;
        let report = spark_report(self.pipeline, step, self.cluster)?;
        let Some(JobReport { compared_at_ms: Some(compared_at_ms), wrong_results, output_end, .. }) =
            report.job
        else {
            return Ok(FRESH
                .finding(step.name, Status::Warn)
                .with_current("its job has not compared them yet"));
        };

        let mut time = String::new();
        values::time::write_rfc3339((compared_at_ms / 1000 * 1_000_000).cast_signed(), &mut time);
        if wrong_results > 0 {
            return Ok(FRESH
                .finding(step.name, Status::Fail)
                .with_current(format!("{wrong_results} results were wrong at {time}")));
        }

        if output_end < Some(ends.values().sum()) {
            // A job that keeps running may be writing them now.
            let is_running = report.last_commit.is_some_and(|commit| commit.is_continuous);
            let mut finding = FRESH.finding(step.name, if is_running { Status::Warn } else { Status::Fail });
            finding
                .current("the topic has messages that its job has not reported")
                .fix("the job compares them in its next round");
            return Ok(finding);
        }
        Ok(FRESH.finding(step.name, Status::Pass).with_current(format!("last proven at {time}")))
    }
}

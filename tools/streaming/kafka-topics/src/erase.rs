//! Removes what the pipeline still holds of a row that its table no longer has.
//!
//! No log is edited. Each topic behind the table starts a new segment, and gets all rows or results again. Once every
//! reader has these, the messages before that segment are deleted. The lakes then lose their history.

mod key;
mod log;
mod presence;
mod scope;
mod stores;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use capture_stream::{Entry, Stream, Writer, now_ms};
use cli::{Context, Error, Out};
use lake_options::Access;
use pipeline::{Pipeline, Query, Sink, Step, StepKind};
use records::{Finding, Rule, Severity, Status};

use self::key::{KeyColumn, RowKey};
use self::log::{Logs, Offsets};
use self::presence::{Presence, RowWatch};
use self::scope::{Place, Scope};
use self::stores::Stores;
use crate::queries::{self, Task};
use crate::reconciler::Reconciler;

const ERASED: Rule = Rule::new(
    env!("CARGO_PKG_NAME"),
    "erased",
    Severity::High,
    "nothing may keep the values of an erased row",
);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const REPORT_INTERVAL: Duration = Duration::from_secs(30);

#[derive(clap::Args)]
pub(crate) struct RowArgs {
    /// Table from which the row was deleted
    #[arg(long, value_name = "TABLE")]
    table: String,
    /// Column of the row's key, with its value in the database; repeat it for a key of several columns
    #[arg(long = "key", value_name = "COLUMN=VALUE", required = true)]
    key: Vec<KeyColumn>,
    /// Name of the capture or the source [default: all that read the table]
    #[arg(long, value_name = "NAME")]
    step: Option<String>,
}

pub(crate) fn run(
    reconciler: &Reconciler,
    document: &cli::Input,
    row: &RowArgs,
    access: &Access,
    out: &mut Out,
) -> cli::Result {
    let Reconciler { pipeline, connection, .. } = reconciler;
    let scopes = scope::find(pipeline, document, row, connection)?;

    let mut findings = Vec::new();
    for scope in &scopes {
        let logs = Logs::new(reconciler)?;
        let erasure = Erasure { reconciler, pipeline, scope, logs, access };
        findings.extend(erasure.run()?);
    }
    out.emit_findings(findings)
}

struct Erasure<'a> {
    reconciler: &'a Reconciler,
    pipeline: &'a Pipeline,
    scope: &'a Scope<'a>,
    logs: Logs<'a>,
    access: &'a Access<'a>,
}

impl Erasure<'_> {
    fn run(&self) -> cli::Result<Vec<Finding>> {
        let mut replaced_after_ms = None;
        if self.scope.obstacle.is_none() {
            replaced_after_ms = Some(self.replace_rows()?);
        } else {
            self.wait_for_readers()?;
        }

        let mut findings = Vec::new();
        let stores = Stores {
            pipeline: self.pipeline,
            path: &self.reconciler.path,
            access: self.access,
            replaced_after_ms,
        };
        for place in &self.scope.places {
            findings.extend(self.search_topics(place)?);
            for reader in &place.readers {
                match reader.kind {
                    StepKind::Sink(sink) => findings.extend(stores.clean(sink, place)?),
                    StepKind::Query(_) | StepKind::Windows(_) => findings.push(self.judge_state(reader)),
                    _ => {}
                }
            }
        }

        for query in &self.scope.lookups {
            findings.push(self.judge_state(query));
        }

        findings.extend(self.search_own_topics()?);
        findings.dedup();
        Ok(findings)
    }

    /// Has all rows and results published again, and deletes the earlier messages. Returns the time before those rows.
    fn replace_rows(&self) -> cli::Result<u64> {
        let table = &self.scope.places[0];
        let mut watch = RowWatch::new(table, &self.logs)?;
        watch.read(&self.logs)?;

        // The delete itself may have the row's values, so it must be in the messages that go.
        if watch.presence() != Presence::Absent {
            self.take_snapshot(&mut watch)?;
        }

        self.require_absence(&watch)?;
        self.wait_for_readers()?;

        // All that is published after these cuts lacks the row, so the messages before them can go.
        let replaced_after_ms = now_ms();
        let (emptied, compacted) = self.scope.all_topics();
        let cuts = self.logs.roll(&[&emptied[..], &compacted[..]].concat())?;
        self.take_snapshot(&mut watch)?;
        self.require_absence(&watch)?;

        for place in &self.scope.places {
            if let Some(query) = place.query {
                self.ask(query, &Task::Republish)?;
            }
        }

        self.wait_for_readers()?;

        self.wait_for_other_consumers(&cuts)?;
        for topic in &emptied {
            self.logs.delete_before(topic, &cuts)?;
        }
        Ok(replaced_after_ms)
    }

    fn require_absence(&self, watch: &RowWatch) -> cli::Result<()> {
        if watch.presence() != Presence::Present {
            return Ok(());
        }
        Err(Error::invalid(
            format!("erasing a row of {}", self.scope.table),
            "a new snapshot still has the row",
        )
        .hint("delete it in the database first"))
    }

    fn take_snapshot(&self, watch: &mut RowWatch) -> cli::Result<()> {
        watch.expect_snapshot(&self.logs)?;
        // NiFi takes its snapshots by its schedule.
        if let Some(capture) = &self.scope.capture {
            let stream = Stream::new(self.pipeline, capture, self.reconciler.connection.clone())?;
            let writer = Writer::plain(&stream)?;
            writer.put(&Entry::Request(self.scope.table.clone(), now_ms()))?;
            writer.commit()?;
        }

        self.wait(&format!("a snapshot of {}", self.scope.table), || {
            watch.read(&self.logs)?;
            Ok(watch.has_new_snapshot())
        })
    }

    /// Waits until each step has applied what its input has now, from the table to the last results.
    fn wait_for_readers(&self) -> cli::Result<()> {
        for place in &self.scope.places {
            if let Some(query) = place.query {
                self.ask(query, &Task::CatchUp)?;
            }

            let ends = self.logs.end_offsets(&place.topic)?;
            for reader in &place.readers {
                let groups = self.groups_of(reader, &place.topic);
                if groups.is_empty() {
                    continue;
                }
                self.wait(&format!("{} to read {}", reader.name, place.topic), || {
                    self.logs.has_any_read(&groups, &ends)
                })?;
            }
        }

        Ok(())
    }

    /// Returns the groups of which one shows a step's progress in a topic. A query has none: see [`Self::ask`].
    fn groups_of(&self, step: &Step, topic: &String) -> Vec<String> {
        let pipeline = self.pipeline;
        match step.kind {
            StepKind::Transform(_) => vec![format!("{}.{}", pipeline.name, step.name)],
            StepKind::Sink(sink) if pipeline.copied_results(sink).contains(&topic) => {
                vec![pipeline.results_group(sink)]
            }
            StepKind::Sink(sink @ Sink::Nosql(_)) => {
                vec![pipeline.sink_group(sink), pipeline.progress_group(sink)]
            }
            StepKind::Sink(Sink::Warehouse(warehouse)) if warehouse.capture.is_none() => Vec::new(),
            StepKind::Sink(sink) => vec![pipeline.sink_group(sink)],
            _ => Vec::new(),
        }
    }

    /// Waits for the running consumers of other programs, which would otherwise miss messages.
    fn wait_for_other_consumers(&self, cuts: &BTreeMap<String, Offsets>) -> cli::Result<()> {
        let groups = self.reconciler.cluster.groups().context("listing the consumer groups")?;
        for group in groups.iter().filter(|group| group.members > 0) {
            for place in &self.scope.places {
                let Some(cut) = cuts.get(&place.topic) else { continue };
                let names = [group.name.clone()];
                if self.logs.has_offsets(&group.name, cut)? {
                    self.wait(&format!("the group {} to read {}", group.name, place.topic), || {
                        self.logs.has_any_read(&names, cut)
                    })?;
                }
            }
        }

        Ok(())
    }

    /// Has a query's job do a task, and waits for its report.
    fn ask(&self, query: &Query, task: &Task) -> cli::Result<()> {
        let Reconciler { pipeline, connection, cluster, .. } = self.reconciler;
        let Some(step) = pipeline.step(&query.name) else { return Ok(()) };
        let subject = format!("the job of {}", query.name);

        // A new request would overwrite one that the job has not taken yet.
        self.wait(&subject, || Ok(!queries::has_request(pipeline, query, cluster)?))?;
        let id = queries::request(pipeline, query, connection, task)?;
        self.wait(&subject, || Ok(queries::report(pipeline, &step, cluster)?.request >= id))
    }

    fn wait(&self, subject: &str, mut is_done: impl FnMut() -> cli::Result<bool>) -> cli::Result<()> {
        let mut reported_at = Instant::now();
        while !is_done()? {
            if reported_at.elapsed() >= REPORT_INTERVAL {
                cli::info(format!("waiting for {subject}"));
                reported_at = Instant::now();
            }
            if self.access.stop.sleep(POLL_INTERVAL) {
                return Err(Error::unavailable(format!("waiting for {subject}"), self.access.stop.reason())
                    .hint("kafka-lag names a step that does not run; then repeat this command"));
            }
        }

        Ok(())
    }

    fn search_topics(&self, place: &Place) -> cli::Result<Vec<Finding>> {
        let mut findings = Vec::new();
        for topic in [place.topic.clone(), Pipeline::reject_topic(&place.topic)] {
            if !self.logs.exists(&topic)? {
                continue;
            }

            let target = format!("topic/{topic}");
            let finding = match (&place.key, &self.scope.obstacle) {
                (Some(key), _) => self.search_topic(&topic, key, |_| true)?,
                (None, None) => ERASED
                    .finding(&target, Status::Pass)
                    .with_current("it has only what was written without the row"),
                (None, Some(obstacle)) => {
                    ERASED.unknown(&target, &format!("its messages do not show the key, and {obstacle}"))
                }
            };
            findings.push(finding);
        }

        Ok(findings)
    }

    /// Searches the table's entries in the state topic and among the held changes.
    fn search_own_topics(&self) -> cli::Result<Vec<Finding>> {
        let table = &self.scope.places[0];
        let Some(key) = &table.key else { return Ok(Vec::new()) };
        let entry = format!("table/{}", self.scope.table);
        let held_prefix = format!("{} ", table.topic);
        let is_of_table = |message_key: &[u8]| {
            message_key == entry.as_bytes() || message_key.starts_with(held_prefix.as_bytes())
        };

        let mut findings = Vec::new();
        for topic in self.scope.held_topic.iter().chain(&self.scope.state_topic) {
            if self.logs.exists(topic)? {
                findings.push(self.search_topic(topic, key, is_of_table)?);
            }
        }
        Ok(findings)
    }

    fn search_topic(
        &self,
        topic: &str,
        key: &RowKey,
        is_searched: impl Fn(&[u8]) -> bool,
    ) -> cli::Result<Finding> {
        let mut count = 0;
        let mut newest_ms = 0;
        self.logs.read_all(topic, &mut |message| {
            if is_searched(message.key().unwrap_or_default())
                && key.is_in_message(message.value().unwrap_or_default())
            {
                count += 1;
                newest_ms = newest_ms.max(message.time_ms().unwrap_or_default());
            }
        })?;

        let target = format!("topic/{topic}");
        if count == 0 {
            let current =
                "no message has the key; the brokers delete the files of earlier ones within minutes";
            return Ok(ERASED.finding(&target, Status::Pass).with_current(current));
        }

        let mut finding = ERASED.finding(&target, Status::Fail);
        finding.current(format!(
            "{count} messages have the key; {}",
            self.logs.describe_expiry(topic, newest_ms)?
        ));
        finding.fix(self.scope.obstacle.clone().unwrap_or_else(|| "repeat this command".to_owned()));
        Ok(finding)
    }

    fn judge_state(&self, step: &Step) -> Finding {
        let target = format!("state/{}", step.name);
        let follows_table =
            self.scope.places.iter().any(|place| place.query.is_some_and(|query| query.name == *step.name));
        if !follows_table {
            let mut finding = ERASED.unknown(
                &target,
                "it takes rows as events, so its state and its results may keep values for ever",
            );
            finding.fix("give it a new name and a new topic, once its input has expired; then remove what is left over");
            return finding;
        }

        if self.scope.obstacle.is_some() {
            return ERASED.unknown(&target, "it keeps the row unless its input has had the delete");
        }
        ERASED.finding(&target, Status::Pass).with_current("its job has replaced its rows and results")
    }
}

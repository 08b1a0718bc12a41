//! Finds the topics that a run loads from a lake, and loads each into its table.

use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use capture_stream::copy_name;
use cli::{Answer, Error, Out};
use kafka_options::rejects::{RejectTopics, SinkRejects};
use pipeline::{Pipeline, Sink, Storage};
use process::StopSignal;
use streaming_records::Load;

use crate::LoadArgs;
use crate::config::{LoadConfig, Step, Warehouse};
use crate::iceberg::{self, Run};
use crate::lake_source::{LakeSource, LakeTopic};
use crate::postgres::capture::{self, FollowArgs};
use crate::{postgres, redshift};

/// The bounds of the pause between two loads of a service. Within them, it is that between the lake's commits.
const MIN_PAUSE: Duration = Duration::from_secs(2);
const MAX_PAUSE: Duration = Duration::from_mins(1);

/// The settings of a run that loads from a lake.
pub(crate) struct LakeRun<'a> {
    pub(crate) config: &'a LoadConfig,
    pub(crate) step: Option<Step<'a>>,
    pub(crate) lake: &'a LakeSource<'a>,
    pub(crate) args: &'a LoadArgs,
    pub(crate) stop: &'a Arc<StopSignal>,
}

impl LakeRun<'_> {
    /// Loads each topic. One that fails does not stop the others, but decides the status.
    pub(crate) fn load_all(&self, topics: &[String], run: &mut Run) -> cli::Result {
        let mut answer = Answer::Yes;
        let mut failure: Option<Error> = None;

        for topic in topics {
            match self.load(topic, run) {
                Ok(Answer::Yes) => {}
                Ok(other) => answer = other,
                Err(error) if self.stop.is_requested() => return Err(error),
                Err(error) => {
                    if let Some(earlier) = failure.replace(error) {
                        report(&earlier);
                    }
                }
            }
        }

        failure.map_or(Ok(answer), Err)
    }

    /// Returns the topics of the run, with those that a step reads from Kafka.
    pub(crate) fn topics(&self) -> cli::Result<Vec<String>> {
        let Some((pipeline, warehouse)) = self.step else {
            return Ok(vec![self.lake.select_topic(self.args.topic.as_deref())?]);
        };
        if let Some(topic) = &warehouse.topic {
            return Ok(vec![topic.clone()]);
        }

        let capture =
            pipeline.lake(&warehouse.from).and_then(|lake| pipeline.capture(lake.capture.as_ref()?));
        let mut topics = match capture {
            Some(capture) => self.captured_topics(pipeline, capture)?,
            None => pipeline.warehouse_topics(warehouse).into_iter().cloned().collect(),
        };
        if !warehouse.table.is_empty() {
            topics.truncate(1);
        }
        Ok(topics)
    }

    /// Returns the topics of a capture's tables. Other steps may keep theirs in the same catalog.
    fn captured_topics(&self, pipeline: &Pipeline, capture: &pipeline::Capture) -> cli::Result<Vec<String>> {
        let prefix = capture.prefix.as_deref().unwrap_or_default();
        let is_captured = |topic: &String| {
            let is_selected = topic.strip_prefix(prefix).is_some_and(|table| capture.may_include(table));
            is_selected && pipeline.graph().writers(topic).is_empty()
        };

        let mut topics = self.lake.iceberg_topics()?;
        topics.retain(is_captured);
        Ok(topics)
    }

    fn load(&self, topic: &str, run: &mut Run) -> cli::Result {
        let config = self.config_for(topic);
        let source = LakeTopic { lake: self.lake, topic: topic.to_owned(), is_mirror: self.is_mirror(topic) };

        match &config.warehouse {
            Warehouse::Postgres { url, password } => {
                let rejects = self.open_rejects(topic, run.should_apply)?;
                let session = postgres::connect(&config, url, password.as_deref(), self.stop)?;
                let mut loader = postgres::open_for_lake(session, &config, self.args, rejects, self.stop)?;
                if run.should_apply {
                    loader.upgrade_ledger()?;
                }
                iceberg::load(&mut loader, &config, &source, run)
            }
            Warehouse::Redshift(endpoint) => {
                let mut loader = redshift::Loader::open(&config, endpoint, self.args, self.stop)?;
                iceberg::load(&mut loader, &config, &source, run)
            }
        }
    }

    fn config_for(&self, topic: &str) -> LoadConfig {
        let mut config = self.config.clone();
        if let Some((_, warehouse)) = self.step
            && config.table.is_empty()
        {
            config.table = match &warehouse.schema {
                Some(schema) => format!("{schema}.{}", copy_name(topic)),
                None => copy_name(topic),
            };
        }
        config
    }

    fn is_mirror(&self, topic: &str) -> bool {
        let Some((pipeline, warehouse)) = self.step else { return false };
        let is_captured = pipeline.lake(&warehouse.from).is_some_and(|lake| lake.capture.is_some());
        is_captured || pipeline.graph().storage(topic) == Storage::Replace
    }

    fn open_rejects(&self, topic: &str, should_apply: bool) -> cli::Result<SinkRejects> {
        if !should_apply {
            return Ok(SinkRejects::discarding(self.args.reject_args.is_enabled() || self.step.is_some()));
        }

        let open = |(pipeline, warehouse): Step| {
            RejectTopics::new(pipeline, &warehouse.name, topic, &self.args.platform, self.stop)
        };
        SinkRejects::open(&self.args.reject_args, self.step.map(open))
    }

    /// Runs a step that has topics of queries. It reads those from Kafka, and loads its others from the lake.
    pub(crate) fn follow(&self, (pipeline, warehouse): Step, out: &mut Out) -> cli::Result {
        let sink = Sink::Warehouse(warehouse.clone());
        let results = pipeline.copied_results(&sink);
        let mut topics = self.topics()?;
        let reads_results = !self.continues_from_lake(&topics)?;
        if reads_results {
            topics.retain(|topic| !results.contains(&topic));
        }

        let follow_args = FollowArgs::from(self.args);
        let mut total = Load::default();
        let mut run = Run { should_apply: true, out, total: &mut total };
        if self.args.until.is_some() {
            let loaded = self.load_all(&topics, &mut run);
            if reads_results {
                let followed = capture::follow(pipeline, warehouse, &follow_args, self.stop);
                if let (Err(error), Err(_)) = (&loaded, &followed) {
                    report(error);
                }
                followed?;
            }
            return loaded;
        }

        let follower = if reads_results {
            let pipeline = pipeline.clone();
            let warehouse = warehouse.clone();
            let stop = Arc::clone(self.stop);
            Some(thread::spawn(move || capture::follow(&pipeline, &warehouse, &follow_args, &stop)))
        } else {
            None
        };
        let commit_interval = pipeline.lake(&warehouse.from).map_or(MAX_PAUSE, |lake| lake.roll.age.into());
        self.serve(&topics, follower, commit_interval.clamp(MIN_PAUSE, MAX_PAUSE), &mut run)
    }

    /// Whether a step's only table was filled from its lake. It then continues from there, also with a query's results.
    fn continues_from_lake(&self, topics: &[String]) -> cli::Result<bool> {
        let (Warehouse::Postgres { url, password }, [topic]) = (&self.config.warehouse, topics) else {
            return Ok(false);
        };
        if self.config.table.is_empty() {
            return Ok(false);
        }

        let session = postgres::connect(self.config, url, password.as_deref(), self.stop)?;
        let rejects = SinkRejects::discarding(false);
        let loader = postgres::open_for_lake(session, self.config, self.args, rejects, self.stop)?;
        Ok(loader.ledger_state(topic)?.has_loads())
    }

    /// Loads the lake again and again, until a signal arrives or the follower of the queries' topics ends.
    fn serve(
        &self,
        topics: &[String],
        follower: Option<JoinHandle<cli::Result>>,
        pause: Duration,
        run: &mut Run,
    ) -> cli::Result {
        let has_ended = || self.stop.is_requested() || follower.as_ref().is_some_and(JoinHandle::is_finished);

        while !has_ended() {
            // The health check cannot see a lake's lag, so a failure must end the step.
            match self.load_all(topics, run) {
                Ok(Answer::Yes) => {}
                Err(_) if self.stop.is_requested() => break,
                failure => return failure,
            }

            let loaded_at = Instant::now();
            while !has_ended() && loaded_at.elapsed() < pause {
                if follower.is_none() {
                    self.args.metrics.write(&crate::metrics(run.total)).or_else(cli::skip_metrics)?;
                }
                self.stop.sleep(Duration::from_secs(1));
            }
        }

        match follower {
            Some(follower) => follower.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
            None if self.stop.is_timed_out() => {
                Err(Error::unavailable("loading the lake", self.stop.reason()))
            }
            None => Ok(Answer::Yes),
        }
    }
}

/// Prints the failure of a table, when that of another one ends the run.
fn report(error: &Error) {
    match error.hint_text() {
        Some(hint) => cli::warn_with_hint(error.to_string(), hint),
        None => cli::warn(error.to_string()),
    }
}

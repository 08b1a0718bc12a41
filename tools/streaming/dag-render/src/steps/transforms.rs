//! The tasks between topics: transforms, windows and queries, and the lakes in which queries look up rows.

use std::collections::BTreeSet;

use pipeline::{Engine, Sink, StepKind, TopicStep};

use super::{Argv, Planner, Step, argv, new_step, shell_line};

/// A lake in which a query looks up rows.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct LookupLake<'a> {
    name: &'a str,
    /// Whether it also stores the results of steps.
    has_results: bool,
}

/// Returns the ID of the task that fills a lake before the queries.
fn early_id(lake: &str) -> String {
    format!("lookups.{lake}")
}

impl Planner<'_> {
    pub(super) fn topic_step(&self, step: &TopicStep) -> Step {
        let name = step.name;
        let is_spark = step.engine == Engine::Spark;
        let command = if is_spark { self.spark_command(name) } else { self.native_command(step) };

        let topics: Vec<_> = step.from.iter().copied().cloned().collect();
        let mut upstream = self.writers(&topics);
        for lake in self.lookup_lakes(name) {
            let id = if lake.has_results { early_id(lake.name) } else { lake.name.to_owned() };
            upstream.push(id);
        }

        let preparations = if step.windows.is_some() { self.engine_check(name) } else { Vec::new() };
        Step {
            preparations,
            retries_any_failure: is_spark,
            has_state: is_spark && self.pipeline.spark.checkpoints.is_none(),
            ..new_step(name, name, command, upstream)
        }
    }

    /// Returns the command of a transform or a window that runs without Spark.
    fn native_command(&self, TopicStep { name, windows, .. }: &TopicStep) -> Argv {
        let Some(windows) = windows else {
            let mut command = self.step_command("record-clean --kafka", name);
            command.extend(self.in_dag(argv("--until end", [])));
            return command;
        };

        let mut command = self.step_command("stream-agg", name);
        command.push("--kafka".to_owned());
        if windows.skip_changes {
            command.extend(argv("--on-change skip", []));
        }

        // Without `--txn-id`, each replica chooses its own.
        let group = format!("{}.{name}", self.pipeline.name);
        command.extend(self.in_dag(argv("--until end --txn-id", [&group])));
        command
    }

    /// The job is rendered at each start, so that it is that of the document, as for all other steps.
    pub(super) fn spark_command(&self, name: &str) -> Argv {
        if self.has_pods {
            return self.submit_command(name, crate::pod::SPARK_DIR);
        }

        let default_checkpoint = format!("file:{}/{name}", self.paths.state_dir);
        let checkpoint = self.pipeline.spark.checkpoint_of(name).unwrap_or(default_checkpoint);
        let job_dir = self.state_file(name, "job");

        let mut render = self.step_command("spark-render", name);
        render.extend(argv("--checkpoint", [&checkpoint, "--out", &job_dir]));
        let submit = self.submit_command(name, &job_dir);

        let script = format!("{} && exec {}", shell_line(&render), shell_line(&submit));
        argv("sh -c", [&script])
    }

    /// Returns the command that runs the script which spark-render has written to `job_dir`.
    fn submit_command(&self, name: &str, job_dir: &str) -> Argv {
        let script = format!("{job_dir}/{}.{name}.sh", self.pipeline.name);
        let mut command = argv("sh", [&script]);
        command.extend(self.in_dag(argv("--once", [])));
        command
    }

    /// Returns the lakes in which a step looks up rows; none unless it is a query.
    fn lookup_lakes(&self, step: &str) -> BTreeSet<LookupLake<'_>> {
        let queries = self.pipeline.queries.iter().filter(|query| query.name == step);

        let mut lakes = BTreeSet::new();
        for lookup in queries.flat_map(|query| query.lookups.values()) {
            let Some(lake) = self.pipeline.lake_of(lookup) else { continue };
            let has_results = lake.from.iter().any(|topic| self.is_result(topic));
            lakes.insert(LookupLake { name: &lake.name, has_results });
        }
        lakes
    }

    fn is_result(&self, topic: &str) -> bool {
        let writers = self.pipeline.graph().writers(topic);
        writers.iter().any(|writer| !matches!(writer.kind, StepKind::Source(_)))
    }

    /// A lake that stores results waits for the queries. If they look up rows in it, it also runs before them.
    pub(super) fn early_lake_steps(&self) -> Vec<Step> {
        if self.is_continuous {
            return Vec::new();
        }

        let lakes = self.pipeline.queries.iter().flat_map(|query| self.lookup_lakes(&query.name));
        let names: BTreeSet<_> = lakes.filter(|lake| lake.has_results).map(|lake| lake.name).collect();

        let sinks = self.pipeline.sinks.iter().filter(|sink| names.contains(sink.name()));
        sinks.filter_map(|sink| self.early_lake_step(sink)).collect()
    }

    /// Returns a copy of a lake's task that waits only for the topics which are no results.
    fn early_lake_step(&self, sink: &Sink) -> Option<Step> {
        let step = self.sink_steps(sink).pop()?;
        let topics: Vec<_> = sink.topics().iter().filter(|topic| !self.is_result(topic)).cloned().collect();
        Some(Step {
            id: early_id(&step.id),
            upstream: self.writers(&topics),
            outlasts_failures: false,
            ..step
        })
    }
}

//! Derives the tasks of a pipeline: their commands and their dependencies.
//!
//! This module has the order of the tasks, and the parts that all commands share. Each submodule builds one kind.

mod checks;
mod sinks;
mod sources;
mod transforms;

use std::collections::BTreeSet;

use pipeline::{Pipeline, Sink, Span};

/// The paths that tasks use where they run.
#[derive(Clone, Copy)]
pub(crate) struct WorkerPaths<'a> {
    /// The pipeline document.
    pub(crate) document: &'a str,
    /// The directory for the tasks' state files and rejected rows.
    pub(crate) state_dir: &'a str,
}

pub(crate) const PAGE_ID: &str = "refresh.page";
pub(crate) const DBT_ID: &str = "build.dbt";
const TOPICS_CHECK_ID: &str = "check.topics";
const LAG_CHECK_ID: &str = "check.lag";

const MINUTE: Span = Span::from_millis(60_000);

pub(crate) type Argv = Vec<String>;

/// When a task runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Cadence {
    /// In each run of the DAG; as a service, until it is stopped.
    #[default]
    Always,
    /// In each run of the DAG; as a service, again after this pause.
    Every(Span),
    Daily,
}

/// A task of the DAG, or a service.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Step {
    pub(crate) id: String,
    /// The name of the document's step that it belongs to; empty if there is none.
    pub(crate) owner: String,
    /// The commands that must succeed before a service starts.
    pub(crate) preparations: Vec<Argv>,
    /// The commands of a pipe: each reads the output of the one before it.
    pub(crate) commands: Vec<Argv>,
    /// Whether every failure is retried: NiFi and Spark do not tell which ones are permanent.
    pub(crate) retries_any_failure: bool,
    /// Whether its state directory must outlive it.
    pub(crate) has_state: bool,
    pub(crate) cadence: Cadence,
    /// The IDs of the upstream tasks.
    pub(crate) upstream: Vec<String>,
    /// Whether it also runs after one of them has failed.
    pub(crate) outlasts_failures: bool,
}

impl Step {
    /// Returns the pipe as one command.
    pub(crate) fn command(&self) -> Argv {
        match &self.commands[..] {
            [only] => only.clone(),
            several => argv("bash -o pipefail -c", [&shell_pipe(several)]),
        }
    }

    /// Replaces `removed` among the upstream tasks, if it is one, by the upstream tasks of `removed`.
    fn bypass(&mut self, removed: &Self) {
        if !self.upstream.contains(&removed.id) {
            return;
        }

        let others = self.upstream.iter().filter(|id| **id != removed.id);
        let ids: BTreeSet<_> = others.chain(&removed.upstream).cloned().collect();
        self.upstream = ids.into_iter().collect();
    }
}

/// Returns the reasons why a pipeline cannot be run.
pub(crate) fn validate(pipeline: &Pipeline) -> Vec<String> {
    let mut errors = pipeline.spark_errors();
    if pipeline.kafka.is_none() {
        errors.push("kafka: missing: tasks pass rows through topics".to_owned());
    }
    errors
}

/// Builds an argument list: `text` split at spaces, followed by `verbatim` unchanged.
pub(crate) fn argv<const N: usize>(text: &str, verbatim: [&str; N]) -> Argv {
    text.split(' ').chain(verbatim).map(str::to_owned).collect()
}

/// Returns a command as a line of shell.
fn shell_line(command: &[String]) -> String {
    let words: Vec<_> = command.iter().map(|arg| values::quoting::shell_word(arg)).collect();
    words.join(" ")
}

fn shell_pipe(commands: &[Argv]) -> String {
    let lines: Vec<_> = commands.iter().map(|command| shell_line(command)).collect();
    lines.join(" | ")
}

fn new_step(id: &str, owner: &str, command: Argv, upstream: Vec<String>) -> Step {
    Step { id: id.to_owned(), owner: owner.to_owned(), commands: vec![command], upstream, ..Step::default() }
}

pub(crate) struct Planner<'a> {
    pub(crate) pipeline: &'a Pipeline,
    pub(crate) paths: WorkerPaths<'a>,
    /// Whether the tasks are services, rather than parts of a DAG.
    pub(crate) is_continuous: bool,
    /// Whether they run in pods, where another container renders a Spark job.
    pub(crate) has_pods: bool,
}

impl Planner<'_> {
    /// Returns all tasks, each after its upstream tasks.
    pub(crate) fn build(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        if !self.is_continuous {
            steps.push(new_step(TOPICS_CHECK_ID, "", self.command("kafka-topics check"), vec![]));
        }

        steps.extend(self.nifi_steps());
        steps.extend(self.pipeline.captures.iter().map(|capture| self.capture_step(capture)));
        steps.extend(self.pipeline.captured_sources().map(|(source, _)| self.source_step(source)));
        steps.extend(self.early_lake_steps());
        steps.extend(self.pipeline.topic_steps().iter().map(|step| self.topic_step(step)));
        steps.extend(self.pipeline.sinks.iter().flat_map(|sink| self.sink_steps(sink)));
        steps.extend(self.pipeline.captures.iter().filter_map(|capture| self.verifier_step(capture)));
        steps.extend(self.dbt_step());

        steps.push(self.lag_step(&steps));
        steps.extend(self.page_step(&steps));

        let verifiers = self.result_verifier_steps(&steps);
        for sink in &self.pipeline.sinks {
            if let Sink::Lake(lake) = sink {
                self.add_maintenance(lake, &mut steps);
            }
        }

        // No task may wait for these, since most runs skip them.
        steps.extend(verifiers);
        steps
    }

    /// Takes the jobs that Airflow keeps running out of a DAG. The tasks after them then follow those before them.
    pub(crate) fn take_continuous_jobs(&self, steps: &mut Vec<Step>) -> Vec<Step> {
        let mut jobs = Vec::new();
        if !self.pipeline.spark.continuous {
            return jobs;
        }

        let service_planner = Planner { is_continuous: true, ..*self };
        while let Some(index) = steps.iter().position(|step| self.pipeline.is_spark_step(&step.id)) {
            let job = steps.remove(index);
            for step in steps.iter_mut() {
                step.bypass(&job);
            }

            let command = service_planner.spark_command(&job.id);
            jobs.push(Step { commands: vec![command], upstream: Vec::new(), ..job });
        }

        jobs
    }

    fn command(&self, words: &str) -> Argv {
        argv(words, ["--pipeline", self.paths.document])
    }

    fn step_command(&self, words: &str, step: &str) -> Argv {
        [self.command(words), argv("--step", [step])].concat()
    }

    fn state_file(&self, id: &str, extension: &str) -> String {
        format!("{}/{id}.{extension}", self.paths.state_dir)
    }

    /// Returns the options with which a task of the DAG ends; a service has none.
    fn in_dag(&self, options: Argv) -> Argv {
        if self.is_continuous { Vec::new() } else { options }
    }

    /// Returns the check that a step has not changed its engine. The DAG has a task for that.
    fn engine_check(&self, step: &str) -> Vec<Argv> {
        if self.is_continuous { vec![self.step_command("kafka-topics check", step)] } else { Vec::new() }
    }

    /// Returns the tasks that write these topics, or else the check of the topics, with which a DAG starts.
    fn writers(&self, topics: &[String]) -> Vec<String> {
        let writers = topics.iter().flat_map(|topic| self.pipeline.graph().writers(topic));
        let mut ids: BTreeSet<_> = writers.map(|step| step.name.clone()).collect();

        // A topic without another writer may be that of a captured table.
        if ids.len() < topics.len() {
            ids.extend(self.pipeline.captures.iter().map(|capture| capture.name.clone()));
        }

        if ids.is_empty() { vec![TOPICS_CHECK_ID.to_owned()] } else { ids.into_iter().collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXAMPLE: &str =
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/pipeline.yaml"));
    const PATHS: WorkerPaths = WorkerPaths { document: "/p.yaml", state_dir: "/s" };

    fn steps_of(text: &str) -> Vec<Step> {
        Planner {
            pipeline: &pipeline::parse(text).unwrap(),
            paths: PATHS,
            is_continuous: false,
            has_pods: false,
        }
        .build()
    }

    fn find_step<'a>(steps: &'a [Step], id: &str) -> &'a Step {
        steps.iter().find(|step| step.id == id).unwrap()
    }

    #[test]
    fn a_task_depends_on_the_writers_of_its_topics() {
        let steps = steps_of(EXAMPLE);
        assert_eq!(find_step(&steps, "v-minutes").upstream, ["a-orders"]);
        assert_eq!(find_step(&steps, "lake").upstream, ["v-minutes", "w-minutes", "x-hours", "y-sessions"]);
        assert_eq!(find_step(&steps, "check.lake").upstream, ["lake"]);
        assert_eq!(find_step(&steps, "check.lag").upstream, ["lake"]);
        assert_eq!(find_step(&steps, "a-orders").upstream, ["check.topics"]);

        for (n, step) in steps.iter().enumerate() {
            assert!(
                step.upstream.iter().all(|id| steps[..n].iter().any(|earlier| earlier.id == *id)),
                "{step:?}"
            );
        }
    }

    #[test]
    fn every_native_source_is_a_run_of_db_capture() {
        let with_log = EXAMPLE.replacen("sqlite:c.db", "postgres://app@db/c", 1).replacen(
            "clicks, mode: incremental, cursor: [id]",
            "clicks, mode: cdc",
            1,
        );
        let steps = steps_of(&with_log);
        for name in ["a-orders", "c-clicks"] {
            assert_eq!(
                find_step(&steps, name).command().join(" "),
                format!(
                    "db-capture run --pipeline /p.yaml --step {name} --state /s/{name}.state --until now"
                )
            );
        }

        assert_eq!(find_step(&steps, "y-sessions").upstream, ["c-clicks"]);
    }

    #[test]
    fn engines_mix() {
        let steps = steps_of(&EXAMPLE.replace("from: A,", "from: A, engine: nifi,"));
        let command = |id| find_step(&steps, id).command().join(" ");
        assert_eq!(command("a-orders"), "nifi-flow run shop --timeout 18m --step a-orders");
        assert_eq!(find_step(&steps, "a-orders").upstream, ["apply.nifi"]);
        assert!(command("w-minutes").ends_with("/s/w-minutes.job/shop.w-minutes.sh --once"));
        assert!(find_step(&steps, "w-minutes").retries_any_failure);
    }

    #[test]
    fn a_pipeline_of_one_source_has_its_health_check() {
        let steps = steps_of(
            "version: 1\nname: p\nkafka: {}\ndatabases: {d: {url: 'sqlite:d.db'}}\ntopics: {t: {}}\n\
             sources: [{name: s, from: d, table: t, to: t}]",
        );
        assert_eq!(find_step(&steps, "check.lag").upstream, ["s"]);
    }

    #[test]
    fn long_ids_are_shortened_and_stay_unique() {
        let [first_topic, second_topic] = ["1", "2"].map(|suffix| "t".repeat(248) + suffix);
        let pipeline_yaml =
            EXAMPLE.replacen("  P: {", &format!("  {first_topic}: {{}}\n  {second_topic}: {{}}\n  P: {{"), 1);
        let sink = format!(
            "\n  - {{kind: nosql, name: keys, from: [{first_topic}, {second_topic}], store: redis, table: t, pk: id, version_field: rev}}\n"
        );
        let steps = steps_of(&pipeline_yaml.replacen("\nschedule:", &format!("{sink}schedule:"), 1));
        let ids: BTreeSet<_> =
            steps.iter().map(|step| &step.id).filter(|id| id.starts_with("keys.")).collect();
        assert_eq!(ids.iter().map(|id| id.len()).collect::<Vec<_>>(), [200, 200]);
    }

    #[test]
    fn a_key_value_sink_resumes_from_its_state_file() {
        let sink = "\n  - {kind: nosql, name: keys, from: [P, Q], store: redis, table: t, pk: id, version_field: rev}\n";
        let steps = steps_of(&EXAMPLE.replacen("\nschedule:", &format!("{sink}schedule:"), 1));
        let keys_step = find_step(&steps, "keys.P");
        let into = "nosql-put --messages --pipeline /p.yaml --step keys";
        assert!(keys_step.commands[0].ends_with(&argv("--state /s/keys.P.state --into", [into])));
    }

    #[test]
    fn dbt_follows_the_warehouses_and_nothing_waits_for_the_daily_comparison() {
        let steps = steps_of(
            "version: 1
name: shop
databases: {shop: {url: 'postgres://app@db/shop'}}
kafka: {brokers: ['kafka:9092']}
captures: [{name: database, from: shop, tables: ['*']}]
queries: [{name: ids, key: [id], sql: SELECT id FROM orders}]
sinks: [{kind: lake, name: lake, url: 'file:lake', retain: 7d}, {kind: warehouse, name: dwh, url: 'postgres://app@dwh/dwh'}]
dbt: {project: /dbt}",
        );
        assert_eq!(find_step(&steps, DBT_ID).upstream, ["dwh", "dwh-results"]);
        assert!(find_step(&steps, "check.lag").upstream.contains(&DBT_ID.to_owned()));
        assert_eq!(find_step(&steps, "verify.lake-results.results").upstream, ["lake-results"]);
        assert!(!steps.iter().flat_map(|step| &step.upstream).any(|id| id.ends_with(".results")));
    }

    #[test]
    fn only_a_lake_with_a_retention_expires_and_after_its_readers() {
        let unlimited = EXAMPLE.replace(", retain: 7d", "");
        assert!(!steps_of(&unlimited).iter().any(|step| step.id == "expire.lake"));
        let sinks = "sinks:\n  - {kind: lake, name: old, from: [P], url: \"file:/old\", retain: 30d}\n  \
            - {kind: warehouse, name: wh, from: old, url: \"postgres://app@db/shop\", table: t}\n";
        let steps = steps_of(&EXAMPLE.replace("sinks:\n", sinks));
        let expiry = find_step(&steps, "expire.old");
        assert_eq!(expiry.commands, [argv("lake-sink --expire --pipeline /p.yaml --step old", [])]);
        assert_eq!(expiry.upstream, ["wh", "check.old"]);
    }

    #[test]
    fn a_copy_is_checked_after_its_comparison_even_if_that_fails() {
        let steps = steps_of(
            "version: 1\nname: shop\nkafka: {}\ndatabases: {shop: {url: 'postgres://app@db/shop'}}\n\
             captures: [{name: all, from: shop, tables: ['*']}]\n\
             sinks: [{kind: lake, name: copy, capture: all, url: 's3://lake/shop'}]",
        );
        let check = find_step(&steps, "check.copy");
        assert_eq!(check.upstream, ["copy", "verify.all"]);
        assert!(check.outlasts_failures);
    }

    #[test]
    fn a_warehouse_is_loaded_after_its_lake() {
        let warehouse = "\n  - {kind: warehouse, name: wh, from: lake, topic: P, url: \"postgres://app@db/shop\", table: t}\n";
        let steps = steps_of(&EXAMPLE.replacen("\nschedule:", &format!("{warehouse}schedule:"), 1));
        let warehouse_step = find_step(&steps, "wh");
        assert_eq!(warehouse_step.upstream, ["lake"]);
        assert_eq!(warehouse_step.commands[0].join(" "), "warehouse-load apply --pipeline /p.yaml --step wh");
    }
}

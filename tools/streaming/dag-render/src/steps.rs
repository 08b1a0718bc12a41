//! Derives the tasks of a pipeline: their commands and their dependencies.

use std::collections::BTreeSet;

use pipeline::{Capture, Engine, Pipeline, Sink, Source, Span, TopicStep};

/// The paths that tasks use where they run.
#[derive(Clone, Copy)]
pub(crate) struct WorkerPaths<'a> {
    /// The pipeline document.
    pub(crate) document: &'a str,
    /// The directory for the tasks' state files and rejected rows.
    pub(crate) state_dir: &'a str,
}

/// The length limit of a task ID. Airflow allows 250 bytes, but IDs are also used in file names, with an
/// extension.
const MAX_ID_BYTES: usize = 200;

pub(crate) const PAGE_ID: &str = "refresh.page";
pub(crate) const DBT_ID: &str = "build.dbt";
const PAGE_INTERVAL: Span = Span::from_millis(300_000);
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

fn shell_pipe(commands: &[Argv]) -> String {
    let line =
        |args: &Argv| args.iter().map(|arg| values::quoting::shell_word(arg)).collect::<Vec<_>>().join(" ");
    commands.iter().map(line).collect::<Vec<_>>().join(" | ")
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
    pub(crate) fn build(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        if !self.is_continuous {
            steps.push(new_step("check.topics", "", self.command("kafka-topics check"), vec![]));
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
        let is_job = |step: &Step| self.pipeline.spark.continuous && self.pipeline.is_spark_step(&step.id);
        while let Some(index) = steps.iter().position(is_job) {
            let job = steps.remove(index);
            for step in steps.iter_mut().filter(|step| step.upstream.contains(&job.id)) {
                let others = step.upstream.iter().filter(|id| **id != job.id);
                step.upstream =
                    others.chain(&job.upstream).cloned().collect::<BTreeSet<_>>().into_iter().collect();
            }
            let command = Planner { is_continuous: true, ..*self }.spark_command(&job.id);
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
        self.is_continuous.then(|| self.step_command("kafka-topics check", step)).into_iter().collect()
    }

    /// Returns the tasks that write these topics, or else the first task.
    fn writers(&self, topics: &[String]) -> Vec<String> {
        let writers = topics.iter().flat_map(|topic| self.pipeline.graph().writers(topic));
        let mut ids: BTreeSet<_> = writers.map(|step| step.name.clone()).collect();
        // A topic without another writer may be that of a captured table.
        if ids.len() < topics.len() {
            ids.extend(self.pipeline.captures.iter().map(|capture| capture.name.clone()));
        }
        if ids.is_empty() { vec!["check.topics".to_owned()] } else { ids.into_iter().collect() }
    }

    /// Builds a command in which `source` runs `consumers` through `--into` and saves its position, so that a retry
    /// repeats the rows that they have not acknowledged.
    fn checkpointed_pipe(&self, source: Argv, id: &str, consumers: &[Argv]) -> Argv {
        [source, argv("--state", [&self.state_file(id, "state"), "--into", &shell_pipe(consumers)])].concat()
    }

    /// Returns the tasks that apply the flow and run each of its sources, or the service that starts and watches it.
    fn nifi_steps(&self) -> Vec<Step> {
        let Pipeline { name, nifi, schedule, .. } = self.pipeline;
        let sources: Vec<_> = self.pipeline.nifi_sources().map(|source| &source.name).collect();
        if sources.is_empty() {
            return Vec::new();
        }

        // The command must have time to stop the flow before Airflow stops the task.
        let timeout = Some(
            Span::from_millis(schedule.clone().unwrap_or_default().timeout.ms.div_ceil(10) * 9).to_string(),
        );
        let options = [
            ("--url", &nifi.url),
            ("--token-file", &nifi.token_file),
            ("--user", &nifi.user),
            ("--password", &nifi.password.as_ref().map(ToString::to_string)),
            ("--cert-file", &nifi.cert_file),
            ("--ca-file", &nifi.ca_file),
            ("--timeout", &timeout),
        ];

        let server: Argv = options
            .iter()
            .filter_map(|(option, value)| Some(argv(option, [value.as_ref()?])))
            .flatten()
            .collect();
        let apply = [self.command("nifi-flow apply"), argv("--keep", [self.paths.state_dir]), server.clone()]
            .concat();
        let control = |verb: &str| [argv("nifi-flow", [verb, name]), server.clone()].concat();

        if self.is_continuous {
            let preparations = sources
                .iter()
                .flat_map(|source| self.engine_check(source))
                .chain([apply, control("start")])
                .collect();
            return vec![Step {
                preparations,
                cadence: Cadence::Every(MINUTE),
                ..new_step("check.nifi", "", control("status"), vec![])
            }];
        }

        let run = |source: &&String| {
            new_step(
                source,
                source,
                [control("run"), argv("--step", [source])].concat(),
                vec!["apply.nifi".to_owned()],
            )
        };
        let steps =
            [new_step("apply.nifi", "", apply, self.writers(&[]))].into_iter().chain(sources.iter().map(run));
        steps.map(|step| Step { retries_any_failure: true, ..step }).collect()
    }

    fn capture_step(&self, Capture { name, .. }: &Capture) -> Step {
        let command = [self.step_command("db-capture run", name), self.in_dag(argv("--until now", []))];
        new_step(name, name, command.concat(), self.writers(&[]))
    }

    /// Returns the task that compares the copies. It belongs to a lake if there is one, whose volume it may need.
    fn verifier_step(&self, capture: &Capture) -> Option<Step> {
        let sinks: Vec<_> = self.pipeline.sinks_of(capture).collect();
        let owner = sinks
            .iter()
            .min_by_key(|sink| !matches!(sink, Sink::Lake(lake) if lake.url.starts_with("file:")))?;
        let command =
            [self.step_command("copy-diff --follow", &capture.name), self.in_dag(argv("--until end", []))];
        let upstream = sinks.iter().map(|sink| sink.name().to_owned()).collect();
        Some(new_step(&capture.verifier_name(), owner.name(), command.concat(), upstream))
    }

    /// Returns a task for each sink that compares its results with their topics.
    fn result_verifier_steps(&self, steps: &[Step]) -> Vec<Step> {
        let mut verifiers = Vec::new();
        for sink in self.pipeline.sinks.iter().filter(|sink| !self.pipeline.compared_results(sink).is_empty())
        {
            let name = sink.name();
            let upstream =
                steps.iter().filter(|step| step.owner == name).map(|step| step.id.clone()).collect();
            let step = new_step(
                &format!("verify.{name}.results"),
                name,
                self.step_command("copy-diff", name),
                upstream,
            );
            verifiers.push(Step { cadence: Cadence::Daily, ..step });
        }

        verifiers
    }

    fn dbt_step(&self) -> Option<Step> {
        self.pipeline.dbt.as_ref()?;
        let mut command = self.command("warehouse-load dbt-build");
        if self.is_continuous {
            // The health check reports a failed model. A restart would only build it sooner.
            command = [argv("sh -c", [r#""$0" "$@" || [ $? = 1 ]"#]), command].concat();
        }

        let upstream =
            self.pipeline.dbt_warehouses().iter().map(|warehouse| warehouse.name.clone()).collect();
        let step = new_step(DBT_ID, "", command, upstream);
        Some(Step { cadence: Cadence::Every(self.pipeline.dbt_interval()), ..step })
    }

    /// Returns the task of a source. It gets a volume only to import an earlier state.
    fn source_step(&self, Source { name, .. }: &Source) -> Step {
        let import = argv("--state", [&self.state_file(name, "state")]);
        let command =
            [self.step_command("db-capture run", name), import, self.in_dag(argv("--until now", []))];
        Step {
            preparations: self.engine_check(name),
            has_state: self.pipeline.workloads.get(name).is_some_and(|workload| workload.storage.is_some()),
            ..new_step(name, name, command.concat(), self.writers(&[]))
        }
    }

    /// The job is rendered at each start, so that it is that of the document, as for all other steps.
    fn spark_command(&self, name: &str) -> Argv {
        let submit = |dir: &str| {
            [
                argv("sh", [&format!("{dir}/{}.{name}.sh", self.pipeline.name)]),
                self.in_dag(argv("--once", [])),
            ]
            .concat()
        };
        if self.has_pods {
            return submit(crate::pod::SPARK_DIR);
        }

        let checkpoint = self
            .pipeline
            .spark
            .checkpoint_of(name)
            .unwrap_or_else(|| format!("file:{}/{name}", self.paths.state_dir));

        let job_dir = self.state_file(name, "job");
        let options = argv("--checkpoint", [&checkpoint, "--out", &job_dir]);
        let render = [self.step_command("spark-render", name), options].concat();
        argv("sh -c", [&format!("{} && exec {}", shell_pipe(&[render]), shell_pipe(&[submit(&job_dir)]))])
    }

    /// Returns the lakes in which a query looks up rows, each with whether it also stores results.
    fn lookup_lakes(&self, query: &str) -> BTreeSet<(&String, bool)> {
        let lookups =
            self.pipeline.queries.iter().filter(|it| it.name == query).flat_map(|it| it.lookups.values());
        let lakes = lookups.filter_map(|lookup| self.pipeline.lake_of(lookup));
        lakes.map(|lake| (&lake.name, lake.from.iter().any(|topic| self.is_result(topic)))).collect()
    }

    fn is_result(&self, topic: &str) -> bool {
        self.pipeline.topic_steps().iter().any(|step| step.to == topic)
    }

    /// A lake that stores results waits for the queries. If they look up rows in it, it also runs before them.
    fn early_lake_steps(&self) -> Vec<Step> {
        let lakes: BTreeSet<_> =
            self.pipeline.queries.iter().flat_map(|query| self.lookup_lakes(&query.name)).collect();
        let sinks = self
            .pipeline
            .sinks
            .iter()
            .filter(|sink| !self.is_continuous && lakes.contains(&(&sink.name().to_owned(), true)));

        let early = |sink: &Sink| {
            let topics: Vec<_> =
                sink.topics().iter().filter(|topic| !self.is_result(topic)).cloned().collect();
            let step = self.sink_steps(sink).pop()?;
            Some(Step {
                id: format!("lookups.{}", step.id),
                upstream: self.writers(&topics),
                outlasts_failures: false,
                ..step
            })
        };
        sinks.filter_map(early).collect()
    }

    fn topic_step(&self, TopicStep { name, from, engine, windows, .. }: &TopicStep) -> Step {
        let group = format!("{}.{name}", self.pipeline.name);
        let is_spark = *engine == Engine::Spark;
        let command = if is_spark {
            self.spark_command(name)
        } else if let Some(windows) = windows {
            // Without `--txn-id`, each replica chooses its own.
            [
                self.step_command("stream-agg", name),
                argv(if windows.skip_changes { "--kafka --on-change skip" } else { "--kafka" }, []),
                self.in_dag(argv("--until end --txn-id", [&group])),
            ]
            .concat()
        } else {
            [self.step_command("record-clean --kafka", name), self.in_dag(argv("--until end", []))].concat()
        };

        let mut upstream = self.writers(&from.iter().copied().cloned().collect::<Vec<_>>());
        for (lake, has_results) in self.lookup_lakes(name) {
            upstream.push(if has_results { format!("lookups.{lake}") } else { lake.clone() });
        }

        let step = new_step(name, name, command, upstream);
        Step {
            preparations: windows.map_or_default(|_| self.engine_check(name)),
            retries_any_failure: is_spark,
            has_state: is_spark && self.pipeline.spark.checkpoints.is_none(),
            ..step
        }
    }

    fn sink_steps(&self, sink: &Sink) -> Vec<Step> {
        let name = sink.name();
        let group = self.pipeline.sink_group(sink);
        if let Some(capture) = sink.capture() {
            let words =
                if matches!(sink, Sink::Lake(_)) { "lake-sink --in topics" } else { "warehouse-load apply" };
            let command = [self.step_command(words, name), self.in_dag(argv("--until end", []))];
            return vec![new_step(name, name, command.concat(), vec![capture.to_owned()])];
        }

        let key_value_step = |topic: &String| {
            let id = if sink.topics().len() == 1 {
                name.to_owned()
            } else {
                shorten_id(format!("{name}.{topic}"))
            };

            let progress = if self.is_continuous {
                argv("--group", [&group])
            } else {
                argv("--until end --progress-group", [&self.pipeline.progress_group(sink)])
            };
            let reader =
                [self.command("kafka-relay"), progress, argv("--from", [&format!("topic:{topic}")])].concat();
            let command =
                self.checkpointed_pipe(reader, &id, &[self.step_command("nosql-put --messages", name)]);
            Step {
                has_state: !self.is_continuous,
                ..new_step(&id, name, command, self.writers(std::slice::from_ref(topic)))
            }
        };

        let result_topics: Vec<_> = self.pipeline.copied_results(sink).into_iter().cloned().collect();
        match sink {
            Sink::Lake(lake) => {
                let command = [
                    self.step_command("lake-sink", name),
                    argv("--in topics --group", [&group]),
                    self.in_dag(argv("--until end", [])),
                ];
                let upstream = self.writers(&lake.from);
                // A database that is down holds back only its own topics.
                vec![Step {
                    outlasts_failures: upstream.len() > 1,
                    ..new_step(name, name, command.concat(), upstream)
                }]
            }
            Sink::Nosql(nosql) => nosql.from.iter().map(key_value_step).collect(),
            Sink::Warehouse(warehouse) if result_topics.is_empty() => {
                let command = self.step_command("warehouse-load apply", name);
                let step = new_step(name, name, command, vec![warehouse.from.clone()]);
                vec![Step { cadence: Cadence::Every(MINUTE), ..step }]
            }
            Sink::Warehouse(warehouse) => {
                let command =
                    [self.step_command("warehouse-load apply", name), self.in_dag(argv("--until end", []))];
                let mut upstream = self.writers(&result_topics);
                if self.pipeline.warehouse_topics(warehouse).len() > result_topics.len() {
                    upstream.push(warehouse.from.clone());
                }
                vec![Step {
                    outlasts_failures: upstream.len() > 1,
                    ..new_step(name, name, command.concat(), upstream)
                }]
            }
        }
    }

    /// Returns the health check, which follows all other tasks.
    fn lag_step(&self, steps: &[Step]) -> Step {
        let leaves = steps.iter().filter(|step| !steps.iter().any(|other| other.upstream.contains(&step.id)));
        let upstream = leaves.map(|step| step.id.clone()).collect();
        let step = new_step("check.lag", "", self.command("kafka-lag"), upstream);
        Step { cadence: Cadence::Every(MINUTE), outlasts_failures: true, ..step }
    }

    /// Returns the task that refreshes the page. It belongs to a lake, whose volume it may need.
    fn page_step(&self, steps: &[Step]) -> Option<Step> {
        let lakes: Vec<_> = self
            .pipeline
            .page
            .as_ref()?
            .charts
            .iter()
            .filter_map(|chart| self.pipeline.chart_lake(chart))
            .collect();

        let owner = lakes.iter().find(|lake| lake.url.starts_with("file:")).map_or("", |lake| &lake.name);
        // The page shows what kafka-lag finds, so its status does not count.
        let script = shell_pipe(&[
            [self.command("kafka-lag"), argv("--for 0s", [])].concat(),
            self.command("lake-query page"),
        ]);
        let is_stored = |step: &&Step| {
            step.id == DBT_ID || self.pipeline.sinks.iter().any(|sink| sink.name() == step.owner)
        };
        let upstream = steps.iter().filter(is_stored).map(|step| step.id.clone()).collect();
        let step = new_step(PAGE_ID, owner, argv("sh -c", [&script]), upstream);
        Some(Step { cadence: Cadence::Every(PAGE_INTERVAL), outlasts_failures: true, ..step })
    }

    /// Adds a lake's check, expiry and compaction. In a DAG, no row expires before the warehouses have it.
    fn add_maintenance(&self, lake: &pipeline::Lake, steps: &mut Vec<Step>) {
        let name = &lake.name;
        let task = |verb: &str, words: &str, upstream| {
            new_step(&format!("{verb}.{name}"), name, self.step_command(words, name), upstream)
        };
        let expires = lake.retain.is_some() || lake.expire_rows.is_some();
        let words = if expires { "lake-sink --compact --expire" } else { "lake-sink --compact" };
        if self.is_continuous && lake.capture.is_some() {
            let script = [words, "lake-sink --check"]
                .map(|words| shell_pipe(&[self.step_command(words, name)]))
                .join(" && ");
            let step = new_step(&format!("maintain.{name}"), name, argv("sh -c", [&script]), Vec::new());
            return steps.push(Step { cadence: Cadence::Daily, ..step });
        }

        let cadence = if self.is_continuous { Cadence::Daily } else { Cadence::Always };
        let mut check = Step { cadence, ..task("check", "lake-sink --check", vec![name.clone()]) };

        // The check reports on the comparison too, whose heartbeat is old after a pause until it has run again.
        if let Some(capture) = lake.capture.as_ref().and_then(|name| self.pipeline.capture(name)) {
            check.upstream.push(capture.verifier_name());
            check.outlasts_failures = true;
        }

        steps.push(check);
        let readers = steps
            .iter()
            .filter(|step| !["check.lag", PAGE_ID].contains(&&*step.id) && step.upstream.contains(name));
        let mut upstream = readers.map(|step| step.id.clone()).collect();
        if expires && lake.capture.is_none() && !self.is_continuous {
            steps.push(task("expire", "lake-sink --expire", upstream));
            upstream = vec![format!("expire.{name}")];
        }
        steps.push(Step { cadence: Cadence::Daily, ..task("compact", words, upstream) });
    }
}

/// Truncates an ID that is too long, and appends a hash to keep it unique.
fn shorten_id(id: String) -> String {
    if id.len() <= MAX_ID_BYTES {
        return id;
    }
    let hash = &files::sha256_hex(id.as_bytes())[..16];
    format!("{}.{hash}", &id[..MAX_ID_BYTES - 1 - hash.len()])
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

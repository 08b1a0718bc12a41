//! Derives the Airflow tasks of a pipeline: their commands and their dependencies.

use std::collections::BTreeSet;

use pipeline::{Engine, Mode, Pipeline, Sink, Source, Windows};
use serde_json::{Value, json};

/// The paths that tasks use on the Airflow workers.
pub(crate) struct WorkerPaths<'a> {
    /// The pipeline document.
    pub(crate) document: &'a str,
    /// The directory for the tasks' state files and rejected rows.
    pub(crate) state_dir: &'a str,
    /// The directory of the files that spark-render wrote.
    pub(crate) spark_dir: &'a str,
}

/// The length limit of a task ID. Airflow allows 250 bytes, but IDs are also used in file names, with an
/// extension.
const MAX_ID_BYTES: usize = 200;

/// An Airflow task.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Step {
    pub(crate) id: String,
    /// The commands of a pipe: each reads the output of the one before it.
    pub(crate) commands: Vec<Vec<String>>,
    /// Whether the commands use Bareplane's exit statuses, which show whether a retry can help.
    pub(crate) has_standard_exit_codes: bool,
    /// The IDs of the upstream tasks.
    pub(crate) upstream: Vec<String>,
}

impl Step {
    pub(crate) fn to_json(&self) -> Value {
        json!({"id": self.id, "programs": self.commands, "ours": self.has_standard_exit_codes, "after": self.upstream})
    }
}

/// Returns the reasons why a pipeline cannot be scheduled.
pub(crate) fn validate(pipeline: &Pipeline) -> Vec<String> {
    let mut errors = Vec::new();
    if pipeline.kafka.is_none() {
        errors.push("kafka: missing: tasks pass rows through topics".to_owned());
    }
    errors
}

/// Returns the tasks of a pipeline, with their upstream tasks.
pub(crate) fn build(pipeline: &Pipeline, paths: &WorkerPaths) -> Vec<Step> {
    let mut steps =
        vec![new_step("check.topics", vec![argv("kafka-topics check --pipeline", [paths.document])], vec![])];
    let topic_check = || vec!["check.topics".to_owned()];
    // Pairs of a topic and the ID of a task that writes it.
    let mut writers: Vec<(&str, String)> = Vec::new();
    // Change data capture never ends, so it cannot be a task that others depend on.
    for source in pipeline.sources.iter().filter(|source| source.mode != Mode::Cdc) {
        steps.push(new_step(&source.name, source_commands(pipeline, source, paths), topic_check()));
        writers.push((&source.to, source.name.clone()));
    }
    writers.extend(pipeline.windows.iter().map(|windows| (&*windows.to, windows.name.clone())));
    let upstream_of = |topics: &[String]| {
        let writer_ids: BTreeSet<_> = writers
            .iter()
            .filter(|(topic, _)| topics.iter().any(|name| name == topic))
            .map(|(_, name)| name)
            .collect();
        if writer_ids.is_empty() { topic_check() } else { writer_ids.into_iter().cloned().collect() }
    };
    for windows in &pipeline.windows {
        let joined_topics = windows.join.iter().map(|join| join.topic.clone());
        let topics: Vec<_> = windows.from.iter().cloned().chain(joined_topics).collect();
        let step = window_step(pipeline, windows, paths);
        steps.push(Step { upstream: upstream_of(&topics), ..step });
    }
    for sink in &pipeline.sinks {
        let with_upstream = |(step, topics): (Step, Vec<String>)| {
            if step.upstream.is_empty() { Step { upstream: upstream_of(&topics), ..step } } else { step }
        };
        steps.extend(sink_steps(sink, paths).into_iter().map(with_upstream));
    }
    steps.extend(check_steps(pipeline, paths, &steps));
    steps.extend(expiry_steps(pipeline, paths, &steps));
    steps
}

fn new_step(id: &str, commands: Vec<Vec<String>>, upstream: Vec<String>) -> Step {
    Step { id: id.to_owned(), commands, has_standard_exit_codes: true, upstream }
}

/// Builds an argument list: `text` split at spaces, followed by `verbatim` unchanged.
fn argv<const N: usize>(text: &str, verbatim: [&str; N]) -> Vec<String> {
    text.split(' ').chain(verbatim).map(str::to_owned).collect()
}

/// Builds a command in which `source` runs `consumers` through `--into` and saves its position in `state`, so
/// that a retry repeats the rows that they have not acknowledged.
fn checkpointed_pipe(source: Vec<String>, state: &str, consumers: &[Vec<String>]) -> Vec<Vec<String>> {
    let command =
        |args: &Vec<String>| args.iter().map(|arg| quoting::shell_word(arg)).collect::<Vec<_>>().join(" ");
    let into_pipeline = consumers.iter().map(command).collect::<Vec<_>>().join(" | ");
    vec![[source, argv("--state", [state]), argv("--into", [&*into_pipeline])].concat()]
}

/// Returns the commands that extract a table, clean its rows and publish them to its topic.
fn source_commands(pipeline: &Pipeline, source: &Source, paths: &WorkerPaths) -> Vec<Vec<String>> {
    let step_args = ["--pipeline", paths.document, "--step", &source.name];
    let extract = argv("db-extract", step_args);
    let mut commands = Vec::new();
    if !source.clean.is_empty() {
        commands.push(
            [
                argv("record-clean", step_args),
                argv("--reject", [&*format!("{}/{}.rejected", paths.state_dir, source.name)]),
            ]
            .concat(),
        );
    }
    let txn_id = format!("{}.{}", pipeline.name, source.name);
    commands.push([argv("kafka-relay --raw", step_args), argv("--eos --txn-id", [&*txn_id])].concat());
    if source.mode == Mode::Incremental {
        return checkpointed_pipe(extract, &format!("{}/{}.state", paths.state_dir, source.name), &commands);
    }
    commands.insert(0, extract);
    commands
}

/// Returns the task that runs a window step, with stream-agg or Spark.
fn window_step(pipeline: &Pipeline, windows: &Windows, paths: &WorkerPaths) -> Step {
    let qualified_name = format!("{}.{}", pipeline.name, windows.name);
    match windows.engine {
        Engine::Native => {
            let base_args = argv("stream-agg --pipeline", [paths.document, "--step", &windows.name]);
            let command = [base_args, argv("--kafka --until end --txn-id", [&*qualified_name])].concat();
            new_step(&windows.name, vec![command], vec![])
        }
        Engine::Spark => {
            let script_path = format!("{}/{qualified_name}.sh", paths.spark_dir);
            Step {
                has_standard_exit_codes: false,
                ..new_step(&windows.name, vec![argv("sh", [&*script_path, "--once"])], vec![])
            }
        }
    }
}

/// Returns the tasks of a sink, each with the topics that it reads. A warehouse task reads no topics, and
/// depends on its lake sink instead.
fn sink_steps(sink: &Sink, paths: &WorkerPaths) -> Vec<(Step, Vec<String>)> {
    let step_args = ["--pipeline", paths.document, "--step", sink.name()];
    let read_topic = |topic: &str| {
        [
            argv("kafka-relay --pipeline", [paths.document]),
            argv("--until end --from", [&*format!("topic:{topic}")]),
        ]
        .concat()
    };
    // With one topic, the task has the sink's name; with several, each topic's name is appended.
    let id = |topic: &str, topics: &[String]| match topics {
        [_] => sink.name().to_owned(),
        _ => shorten_id(format!("{}.{topic}", sink.name())),
    };
    match sink {
        Sink::Lake(lake) => {
            let command = [argv("lake-sink", step_args), argv("--in topics --until end", [])].concat();
            vec![(new_step(&lake.name, vec![command], vec![]), lake.from.clone())]
        }
        Sink::Nosql(nosql) => {
            let step_for_topic = |topic: &String| {
                let id = id(topic, &nosql.from);
                let state = format!("{}/{id}.state", paths.state_dir);
                let commands =
                    checkpointed_pipe(read_topic(topic), &state, &[argv("nosql-put --messages", step_args)]);
                (new_step(&id, commands, vec![]), vec![topic.clone()])
            };
            nosql.from.iter().map(step_for_topic).collect()
        }
        Sink::Warehouse(warehouse) => {
            let commands = vec![argv("warehouse-load apply", step_args)];
            vec![(new_step(&warehouse.name, commands, vec![warehouse.from.clone()]), vec![])]
        }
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

/// Returns the tasks that check the consumer lag and the lakes after the other tasks have run.
fn check_steps(pipeline: &Pipeline, paths: &WorkerPaths, steps: &[Step]) -> Vec<Step> {
    let mut checks = Vec::new();
    let leaf_steps = steps.iter().filter(|step| !steps.iter().any(|other| other.upstream.contains(&step.id)));
    if pipeline.watch.lag_max.is_some() || pipeline.watch.freshness.is_some() {
        let program = argv("kafka-lag --pipeline", [paths.document]);
        checks.push(new_step("check.lag", vec![program], leaf_steps.map(|step| step.id.clone()).collect()));
    }
    for sink in &pipeline.sinks {
        if let Sink::Lake(lake) = sink {
            let program = argv("lake-sink --check --pipeline", [paths.document, "--step", &lake.name]);
            checks.push(new_step(&format!("check.{}", lake.name), vec![program], vec![lake.name.clone()]));
        }
    }
    checks
}

/// Returns a task for each lake with `retain`. It runs last, so that no row expires before a warehouse has it.
fn expiry_steps(pipeline: &Pipeline, paths: &WorkerPaths, steps: &[Step]) -> Vec<Step> {
    let expiry_step = |sink: &Sink| {
        let Sink::Lake(lake @ pipeline::Lake { retain: Some(_), .. }) = sink else { return None };
        let readers =
            steps.iter().filter(|step| step.id != "check.lag" && step.upstream.contains(&lake.name));
        let command = argv("lake-sink --expire --pipeline", [paths.document, "--step", &lake.name]);
        Some(new_step(
            &format!("expire.{}", lake.name),
            vec![command],
            readers.map(|step| step.id.clone()).collect(),
        ))
    };
    pipeline.sinks.iter().filter_map(expiry_step).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXAMPLE: &str =
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/pipeline.yaml"));
    const PATHS: WorkerPaths = WorkerPaths { document: "/p.yaml", state_dir: "/s", spark_dir: "/j" };

    fn steps_of(text: &str) -> Vec<Step> {
        build(&pipeline::parse(text).unwrap(), &PATHS)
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
    fn a_source_is_a_pipe_with_state_only_if_incremental() {
        let steps = steps_of(EXAMPLE);
        let commands_of =
            |id: &str| find_step(&steps, id).commands.iter().map(|args| args.join(" ")).collect::<Vec<_>>();
        assert_eq!(
            commands_of("a-orders"),
            ["db-extract --pipeline /p.yaml --step a-orders --state /s/a-orders.state --into \
                 record-clean --pipeline /p.yaml --step a-orders --reject /s/a-orders.rejected | \
                 kafka-relay --raw --pipeline /p.yaml --step a-orders --eos --txn-id shop.a-orders",]
        );
        assert_eq!(find_step(&steps, "a-orders").commands[0].len(), 9);
        let snapshot = steps_of(&EXAMPLE.replacen("visits, mode: incremental, cursor: [id]", "visits", 1));
        let snapshot = find_step(&snapshot, "b-visits").commands[0].join(" ");
        assert_eq!(snapshot, "db-extract --pipeline /p.yaml --step b-visits");
        assert_eq!(commands_of("w-minutes"), ["sh /j/shop.w-minutes.sh --once"]);
        assert!(!find_step(&steps, "w-minutes").has_standard_exit_codes);
    }

    #[test]
    fn a_cdc_source_has_no_task_and_no_dependents() {
        let pipeline_yaml = EXAMPLE.replacen("sqlite:b.db", "postgres://app@db/b", 1);
        let steps =
            steps_of(&pipeline_yaml.replacen("mode: incremental, cursor: [id], every: 30s", "mode: cdc", 1));
        assert!(!steps.iter().any(|step| step.id == "b-orders"));
        assert_eq!(find_step(&steps, "w-minutes").upstream, ["check.topics"]);
    }

    #[test]
    fn long_ids_are_shortened_and_stay_unique() {
        let [first_topic, second_topic] = ["1", "2"].map(|suffix| "t".repeat(248) + suffix);
        let pipeline_yaml =
            EXAMPLE.replacen("  P: {", &format!("  {first_topic}: {{}}\n  {second_topic}: {{}}\n  P: {{"), 1);
        let sink = format!(
            "\n  - {{kind: nosql, name: keys, from: [{first_topic}, {second_topic}], store: redis, table: t, pk: id}}\n"
        );
        let steps = steps_of(&pipeline_yaml.replacen("\nschedule:", &format!("{sink}schedule:"), 1));
        let ids: BTreeSet<_> =
            steps.iter().map(|step| &step.id).filter(|id| id.starts_with("keys.")).collect();
        assert_eq!(ids.iter().map(|id| id.len()).collect::<Vec<_>>(), [200, 200]);
    }

    #[test]
    fn a_key_value_sink_resumes_from_its_state_file() {
        let sink = "\n  - {kind: nosql, name: keys, from: [P, Q], store: redis, table: t, pk: id}\n";
        let steps = steps_of(&EXAMPLE.replacen("\nschedule:", &format!("{sink}schedule:"), 1));
        let keys_step = find_step(&steps, "keys.P");
        let into = "nosql-put --messages --pipeline /p.yaml --step keys";
        assert!(keys_step.commands[0].ends_with(&argv("--state /s/keys.P.state --into", [into])));
    }

    #[test]
    fn only_a_lake_with_a_retention_expires_and_after_its_readers() {
        assert!(!steps_of(EXAMPLE).iter().any(|step| step.id == "expire.lake"));
        let sinks = "sinks:\n  - {kind: lake, name: old, from: [P], url: \"file:/old\", retain: 30d}\n  \
            - {kind: warehouse, name: wh, from: old, url: \"postgres://app@db/shop\", table: t}\n";
        let steps = steps_of(&EXAMPLE.replace("sinks:\n", sinks));
        let expiry = find_step(&steps, "expire.old");
        assert_eq!(expiry.commands, [argv("lake-sink --expire --pipeline /p.yaml --step old", [])]);
        assert_eq!(expiry.upstream, ["wh", "check.old"]);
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

//! Renders a pipeline for Airflow, Kubernetes or systemd.
//!
//! By default, it creates one Python file for Airflow 3. The DAG has a task for each capture, source,
//! transform, window, query and sink, and for the checks before and after. A task runs after those that write its topics.
//! The same document always gives the same file.
//!
//! To render a DAG, and to check in CI that the file is up to date:
//!
//! ```console
//! $ dag-render --out shop.py pipeline.yaml && sed -n 1p shop.py
//! """The pipeline shop, for Airflow 3.
//! $ dag-render --check shop.py pipeline.yaml && echo the same
//! the same
//! $ grep -c '"id": ' shop.py
//! 14
//! ```
//!
//! To run the pipeline continuously instead:
//!
//! ```sh
//! $ dag-render --target kubernetes --image registry.lan/bareplane:1 --out shop.k8s.yaml pipeline.yaml
//! $ dag-render --target systemd --out /etc/systemd/system pipeline.yaml
//! ```
//!
//! # Retries
//! Tasks that end with status 3, or by a signal, are retried up to `retries` times. The first pause is
//! `delay`; each further one is `backoff` times as long (Airflow adds a random part). Statuses 1, 2, 126 and
//! 127 fail the task at once. NiFi and Spark tasks are retried after any failure. A task that runs longer than
//! `timeout` is stopped.
//!
//! A lake or warehouse with several writers, and `check.lag`, also run after a failure. So does the check of a
//! capture's lake, which follows the comparison. `check.outcome` then fails the run. A lake that has
//! both the lookups and the results of a query also runs before it, as `lookups.NAME`.
//!
//! # One at a time
//! A task never runs twice at the same time: it locks its state folder, and its programs stop when the worker
//! dies. If it runs on two machines, the newer run of a source or window replaces the older one.
//!
//! # Schedule
//! `cron` or `every`, and `timezone`, come from the document. When you unpause a DAG, Airflow runs the latest scheduled
//! time since `--start`, even without `catchup`.
//!
//! # Nothing lost
//! A task that fails or is killed continues in its next try, and repeats no row. To write everything to a key-value
//! store again, remove the task's `.state` file in the `--state` folder. Every pipeline has its health check,
//! `check.lag`, and every capture with a sink its comparison, `verify.NAME`. Once a day, `verify.SINK.results` compares the
//! stored results of queries.
//!
//! # NiFi
//! The task `apply.nifi` applies the flow. Each source with `engine: nifi` then has a task that runs it once, and waits
//! until its rows are in Kafka; see nifi-flow(1). The server is that of the document's `nifi`, or else that of
//! `BAREPLANE_PLATFORM` on the workers.
//!
//! # Continuous Spark
//! With `spark.continuous`, each Spark step is a DAG of its own, `PIPELINE.STEP`, in the same file. Once unpaused, it keeps
//! the job running: in a pod with `--image`, or else on a worker, whose spark-submit may name a cluster. The job starts again
//! after a failure, and when the DAG's file or the worker's document changes. `check.lag` watches its progress.
//!
//! # dbt
//! With `dbt`, the task `build.dbt` follows the warehouses, and comes before the health check and the page. As a service it runs
//! again after `schedule.every`, or five minutes. Its worker or its pod needs dbt and the project; `dbt.image` names that image.
//!
//! # Maintenance
//! `compact.NAME` compacts a lake once a day, and expires what `retain` and `expire_rows` allow. It is skipped in later
//! runs, by the Airflow variable `bareplane.PIPELINE.compact.NAME`. A lake with one of these keys and `from` also gets
//! `expire.NAME` in each run. Both follow the lake's check and its warehouses. With a `page`, `refresh.page`
//! writes it after the sinks, also if they have failed; as a service, every five minutes.
//!
//! # On the workers
//! Each worker needs the commands on its PATH, the document at `--document`, and the environment variables
//! that the document names. The file contains no secrets, and importing it needs neither a database nor the
//! network. A Spark step calls spark-render(1) at each start, and has its checkpoint in `--state`.
//!
//! # Pods
//! With `--image`, each task of the DAG is a pod. The workers then need only Airflow's provider cncf.kubernetes, and the
//! right to create pods, config maps and volume claims in `--namespace`. Pods meet the restricted Pod Security Standard.
//!
//! A config map has the document and its schemas. All keys of the Secret `PIPELINE` become variables: put those of `env:`
//! there, and the AWS credentials. The Secret `PIPELINE-files` is mounted at /run/secrets/bareplane, with the files of
//! `file:` and the certificates; a message names its keys. Each step with a state has a volume, which is the same for the
//! DAG and the manifest. `SQLite` files and `file:` lakes are on one more volume, so their pods share a node.
//!
//! A Spark step runs in one pod of `--spark-image`, which downloads the Kafka connector. With `executors` in `workloads`, that
//! pod is their driver. It needs `spark.checkpoints`, and the service account `PIPELINE-spark-driver`, which the manifest has.
//!
//! # Services
//! Transforms, windows, queries, lakes and key-value stores follow their topics.
//! A source is read again after `every`, and a warehouse is
//! loaded each minute. Lakes are compacted and checked daily. NiFi's flow is applied, started and watched; it runs until
//! `nifi-flow stop`. Create the topics first, with kafka-topics(1), and never run a step in two ways at once.
//!
//! On Kubernetes, each step is a Deployment, sized by the document's `workloads`. A pod is ready once its command has made
//! progress, and is restarted after `schedule.timeout` without any; Spark has no probes. The Service `PIPELINE-check-lag`
//! has the metrics of kafka-lag(1). The `CronJob` `PIPELINE-check-health` runs every two minutes, and fails while that finds a problem.
//! The manifest can be an add-on of the platform, or a file for Argo CD.
//!
//! With systemd, `bareplane-PIPELINE.target` starts one process for each step, as the user bareplane. Variables come from
//! /etc/bareplane/PIPELINE.env. Relative paths start at `--state`, where each step keeps its metrics in `STEP.prom`. The
//! unit `check.lag` fails while a limit is exceeded. Stop the target before you remove a step.
//!
//! # Exit status
//! 0 rendered, or the file of `--check` is up to date; 1 the file differs; 2 invalid document, or a step that
//! cannot be scheduled; 3 the file could not be written.

// `steps` derives the tasks from the pipeline. `airflow`, `kubernetes` and `systemd` render them. The first two use
// `pod`, for which `relocate` moves the document's files; the last two use `service`.
mod airflow;
mod kubernetes;
mod pod;
mod relocate;
mod service;
mod steps;
mod systemd;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Parser;
use cli::{Answer, Context, Error, Input, Out};
use files::Attributes;
use pipeline::{Pipeline, Sink};
use records::{FileRecord, host_files};

use crate::pod::Site;
use crate::steps::{Planner, WorkerPaths};

#[derive(Parser)]
struct Args {
    /// Pipeline document; standard input if `-`
    #[arg(value_name = "FILE", default_value = "-")]
    pipeline: Input,
    /// What to render
    #[arg(long, value_name = "TARGET", default_value = "airflow")]
    target: Target,
    /// Run the steps in pods of this image, which has Bareplane's commands
    #[arg(long, value_name = "IMAGE", required_if_eq("target", "kubernetes"), conflicts_with_all = ["document", "state"])]
    image: Option<String>,
    /// Image of the pods that run Spark [default: apache/spark:VERSION-python3]
    #[arg(long, value_name = "IMAGE", requires = "image")]
    spark_image: Option<String>,
    /// Namespace of the pods [default: for a DAG, the pipeline's name; a manifest names none]
    #[arg(long, value_name = "NAME", requires = "image")]
    namespace: Option<String>,
    #[command(flatten)]
    platform: platform_options::PlatformArgs,
    /// Write to FILE instead of standard output; for systemd, to this folder
    #[arg(long, value_name = "FILE", conflicts_with = "json")]
    out: Option<PathBuf>,
    /// Print the file as a JSON record
    #[arg(long)]
    json: bool,
    /// Compare with FILE; exit with status 1 if it differs
    #[arg(long, value_name = "FILE", conflicts_with_all = ["out", "json"])]
    check: Option<PathBuf>,
    /// Path of the document on the workers [default: /etc/bareplane/PIPELINE.yaml]
    #[arg(long, value_name = "FILE")]
    document: Option<String>,
    /// State folder on the workers [default: /var/lib/bareplane/PIPELINE]
    #[arg(long, value_name = "DIR")]
    state: Option<String>,
    /// First day of the schedule; with `catchup`, runs missed since then are made up for
    #[arg(long, value_name = "DATE", default_value = "2026-01-01", value_parser = parse_start_date)]
    start: String,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Target {
    /// A DAG that runs the pipeline on its schedule.
    Airflow,
    /// A manifest that runs it continuously.
    Kubernetes,
    /// Units that run it continuously on one machine.
    Systemd,
}

impl Target {
    /// Returns the directory of the file records.
    fn directory(self) -> &'static str {
        match self {
            Self::Airflow => "/etc/bareplane/dags",
            Self::Kubernetes => "/etc/bareplane/manifests",
            Self::Systemd => "/etc/systemd/system",
        }
    }

    /// Returns the path of a file for `--out` or `--check`. Only systemd's units are several files in a directory.
    fn file_path(self, option: &Path, name: &str) -> PathBuf {
        if self == Self::Systemd { option.join(name) } else { option.to_owned() }
    }
}

/// The size limit of the file that `--check` reads.
const MAX_FILE_BYTES: u64 = 16 << 20;

fn parse_start_date(text: &str) -> Result<String, String> {
    let digit_pattern = text.bytes().map(|byte| if byte.is_ascii_digit() { b'0' } else { byte });
    let month = text.get(5..7).unwrap_or_default();
    let day = text.get(8..10).unwrap_or_default();

    let is_valid =
        digit_pattern.eq(*b"0000-00-00") && ("01"..="12").contains(&month) && ("01"..="28").contains(&day);
    if is_valid {
        Ok(text.to_owned())
    } else {
        Err(format!("`{text}` is not a day such as 2026-01-28; only days 1 to 28 are allowed"))
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let pipeline = args.pipeline.parse_document(pipeline::parse)?;
    let errors = steps::validate(&pipeline);
    if !errors.is_empty() {
        return Err(Error::invalid_all(format!("reading {}", args.pipeline), errors));
    }

    warn_of_unlimited_lakes(&pipeline);

    let nifi = pipeline.nifi.clone();
    let files = render(args, pipeline)?;
    if args.image.is_none() {
        for (_, content) in &files {
            pipeline_options::warn_of_relative_paths(&args.pipeline, nifi.clone(), content);
        }
    }

    let mut are_current = true;
    for (name, content) in files {
        if let Some(check_path) = &args.check {
            are_current &= is_current(args.target, check_path, &name, &content)?;
        } else if let Some(out_path) = &args.out {
            write_file(args.target, out_path, &name, &content)?;
        } else if args.json {
            out.emit(&file_record(args.target, &name, content))?;
        } else {
            out.write(content.as_bytes())?;
        }
    }

    Ok(Answer::from(are_current))
}

fn warn_of_unlimited_lakes(pipeline: &Pipeline) {
    for sink in &pipeline.sinks {
        if let Sink::Lake(lake) = sink
            && lake.retain.is_none()
        {
            cli::warn_with_hint(
                format!("{} keeps its old snapshots and their files", sink.name()),
                "`retain: 7d` expires them after a week",
            );
        }
    }
}

/// Whether the stored file has this content. A missing unit is a difference; another missing file is an error.
fn is_current(target: Target, check_path: &Path, name: &str, content: &str) -> cli::Result<bool> {
    let path = target.file_path(check_path, name);
    if target == Target::Systemd && !path.exists() {
        return Ok(false);
    }

    let stored = files::read(&path, MAX_FILE_BYTES).context(format!("reading {}", path.display()))?;
    Ok(stored == content.as_bytes())
}

fn write_file(target: Target, out_path: &Path, name: &str, content: &str) -> cli::Result<()> {
    let path = target.file_path(out_path, name);
    let context = format!("writing {}", path.display());
    if target == Target::Systemd {
        std::fs::create_dir_all(out_path).context(&context)?;
    }

    files::replace(&path, content.as_bytes(), &Attributes::mode(0o644)).context(context)?;
    Ok(())
}

fn file_record(target: Target, name: &str, content: String) -> FileRecord {
    let path = format!("{}/{name}", target.directory());
    let sha256 = files::sha256_hex(content.as_bytes());
    FileRecord { node: None, path, mode: "0644".to_owned(), sha256, content }
}

/// Returns the name and the content of each file.
fn render(args: &Args, mut pipeline: Pipeline) -> cli::Result<Vec<(String, String)>> {
    if args.target == Target::Systemd && args.image.is_some() {
        return Err(Error::invalid("reading arguments", "systemd's units use no --image"));
    }

    // For pods, this also changes the paths in the document to those of their mounts.
    let name = pipeline.name.clone();
    let site = match &args.image {
        Some(image) => Some(Site::new(&mut pipeline, image, args)?),
        None => None,
    };

    let default_document = format!("/etc/bareplane/{name}.yaml");
    let default_state_dir = format!("{}/{name}", host_files::STATE_DIR);
    let host_paths = WorkerPaths {
        document: args.document.as_deref().unwrap_or(&default_document),
        state_dir: args.state.as_deref().unwrap_or(&default_state_dir),
    };
    let paths = if site.is_some() { pod::PATHS } else { host_paths };

    let planner = Planner {
        pipeline: &pipeline,
        paths,
        is_continuous: args.target != Target::Airflow,
        has_pods: site.is_some(),
    };
    let mut steps = planner.build();

    if args.target == Target::Airflow {
        let jobs = planner.take_continuous_jobs(&mut steps);
        let dag = airflow::render(&pipeline, [&steps, &jobs], site.as_ref(), paths, &args.start);
        return Ok(vec![(format!("{name}.py"), dag)]);
    }

    // The target kubernetes requires `--image`, and systemd refuses it.
    if let Some(site) = &site {
        let manifest = kubernetes::render(site, &steps);
        return Ok(vec![(format!("{name}.yaml"), manifest)]);
    }
    systemd::render(&pipeline, &steps, paths.state_dir)
}

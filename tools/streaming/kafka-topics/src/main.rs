//! Keeps Kafka topics in line with the pipeline document.
//!
//! `check` reports differences, `plan` shows what would change, `apply` makes the changes, and `undo` reverts
//! the last apply.
//!
//! To preview the changes, and apply them if there are any:
//!
//! ```sh
//! $ kafka-topics plan --pipeline pipeline.yaml || kafka-topics apply --pipeline pipeline.yaml
//! ```
//!
//! To show only the diff of partitions, replicas and settings:
//!
//! ```sh
//! $ kafka-topics plan --pipeline pipeline.yaml | jq -r .diff
//! ```
//!
//! Errors in the document are reported before a broker is contacted:
//!
//! ```console
//! $ sed 's/X: {partitions: 2/X: {partitions: 0/' pipeline.yaml | kafka-topics plan --pipeline - || echo "status $?"
//! kafka-topics: reading standard input: line 13 column 19: topics.X.partitions: 0 is not a whole number from 1 to 10000
//! status 2
//! $ kafka-topics plan --pipeline pipeline.yaml --brokers 127.0.0.1:1 --security file:/dev/null --timeout 500ms || echo "status $?"
//! kafka-topics: reading __bareplane-topics: 127.0.0.1:1: connection refused
//! status 3
//! ```
//!
//! Besides the document's `topics`, it creates the topics that the commands need: `NAME.reject`, with one
//! partition, for each topic that a source writes or another step reads, `PIPELINE.STEP.late` for a window's late
//! rows, and `PIPELINE.STEP.parts` for its state. To set their partitions or replicas, name them in the document.
//!
//! A topic without `replicas` gets 3, or the number of brokers if that is lower. A topic of results with a key is
//! compacted, unless its `config` has a `cleanup.policy`. `check` only warns if an existing topic lacks such a
//! default, or if the topic for a window's late rows or a sink's rejects is missing.
//!
//! # What is changed, and what is not
//!
//! - Settings that the document does not name are left alone. If you remove a setting that this command made,
//!   it returns to the brokers' default.
//! - Partitions are never removed (`partition_decrease`, a finding). They are added only with
//!   `--allow-partition-increase` (`partition_increase`, status 1 without it). Keys then move to other
//!   partitions, so counts and joins by key are wrong until the old messages have been read.
//! - The number of replicas is not changed (`replicas_change`, a finding): use kafka-reassign-partitions.sh.
//!   For a topic with fewer than the default, the warning `replicas-low` has that command with its input.
//! - A `partitioner` other than the one that placed the topic's newest messages is refused
//!   (`partitioner_change`, a finding). It takes a few different keys to tell: four in four partitions.
//! - Topics that you remove from the document are kept, with a warning. `--prune` deletes them if this
//!   command created them for this pipeline and they are empty; `--prune-messages` deletes them with their
//!   messages (`not_empty`, status 1 without it). Of other topics, both reset this pipeline's settings. A
//!   topic that was deleted and created again by other means no longer counts as created here.
//!
//! If anything is refused, nothing is changed, and all reasons are listed. Changes are read back, and one
//! that is not in effect is a finding.
//!
//! # Edits
//!
//! `apply` records the document, and `plan` ends with 1 until it has (`recorded`). It tells what an edit does:
//!
//! - `table-copy`: a table is copied again
//! - `now-visible`: these columns or tables were hidden, and will be published
//! - `step-renamed`: a capture, a source, a query or a sink continues under a new name. A window or a transform would
//!   repeat its rows, so that fails without `--adopt`. A query needs its former checkpoint within reach, as on one machine or
//!   with `spark.checkpoints`; otherwise it reads its input again
//! - `left-over`: a slot, topics, a checkpoint or copies that the document no longer names
//!
//! A leftover stays a warning of `plan`, `check` and `apply`. Once the pipeline runs with the new document, remove it by its target:
//!
//! ```sh
//! $ kafka-topics apply --pipeline pipeline.yaml --remove database/addresses --remove old-lake
//! ```
//!
//! That needs the logins to the stores, and cannot be undone. A table is dropped only if the pipeline has provably created it,
//! and no view uses it. The tables of Redshift and of key-value stores, and a checkpoint on another machine, are left to you, with a warning.
//!
//! # Erasure
//!
//! After a row was deleted in the database, `erase` removes its values from all that the pipeline holds:
//!
//! ```sh
//! $ kafka-topics erase --pipeline pipeline.yaml --table users --key id=7 --timeout 2h
//! ```
//!
//! It has the table copied again, and each query over it write all its results again. The steps must run meanwhile, or by their
//! schedule; it waits for them, and for other running consumers. It then deletes the earlier messages of these topics and their rejects, removes the
//! earlier snapshots of their tables in each lake, and vacuums the warehouse. Readers keep all other rows, but lose the history.
//! One run serves all rows that were deleted before it. If it is interrupted, repeat it.
//!
//! Then it searches for the key, and prints a finding `erased` for each place. One that fails tells when the key will go. Results
//! need not have the key, so they count as erased once they were replaced. Give each value as `db-extract` prints it.
//!
//! If a window or a query over events reads the table's topic, or the source has `never_deleted`, a snapshot would harm them. Only the
//! history of the stores is then removed, and the findings name the rest. Out of its reach are Redshift, the tables of
//! dbt until their next build, the versions in a bucket, a warehouse's log, and backups.
//!
//! For a moment it sets `segment.ms`, and writes an aborted message with the transactional ID `PIPELINE.erase`, so that the
//! brokers can delete whole files. They do so after `log.retention.check.interval.ms` and `file.delete.delay.ms`.
//!
//! # Shared topics
//!
//! Several pipelines can name a topic. Only the one that created it changes it, and none changes a setting
//! of another or deletes a topic that another names (`other_pipeline`, a finding). After renaming a
//! pipeline, or to move a topic to another one, use `--adopt`; `undo` does not give the topics back.
//!
//! # Engines
//!
//! `apply` records which steps NiFi or Spark run. Once a step has written rows, another `engine` is refused
//! (`engine-change`, a finding), since it would write them again. Give the step a new name and a new topic instead.
//! `--adopt` accepts the change: use it if the rows are not from another engine, or if the sinks have keys and no window
//! counts them. What dag-render(1) renders makes this check before a step runs.
//!
//! # Windows
//!
//! `apply` also records the settings of each window step. Once the step has run, you get the warning `window-change` if
//! they change, or if a step with other settings takes over its topic.
//!
//! # Queries
//!
//! `plan` has Spark analyse each query that is new, edited or has never run (`query-sql`), with the columns and collations that the
//! databases have now. That needs spark-render(1), and spark-submit on the PATH or in `SPARK_SUBMIT`. Without them, or without
//! the columns of a table, the finding is a warning that says so.
//!
//! The finding `query-change` tells what an edit of a query's SQL, inputs or output means. Over tables it takes effect for
//! all results, and in a filter for new rows. A query that aggregates or joins streams needs `rebuild`, and fails until then.
//!
//! Its job then reads all input again, while readers keep the old results. Once it has caught up, it writes the new ones,
//! and a tombstone for each key that is gone. So the topic needs a `key`, unless it is new. `rebuild` refuses if input has
//! expired. `apply --adopt` instead lets each query continue its old state, as after a repair that changes no result.
//!
//! # Undo
//!
//! It restores settings, unless someone has changed them since (`changed_since`), deletes topics that the
//! apply created if they are empty (`not_empty`), and creates deleted topics again, without their messages.
//! Added partitions stay (`partition_decrease`). Whatever cannot be reverted is reported, with status 1. Only
//! the last apply can be undone, and only once. A topic that got further settings is not deleted
//! (`changed_since`), and a journal that was copied from another cluster is refused (`other-target`).
//!
//! # Interruption
//!
//! If an apply is killed, the next one completes it, and `undo` reverts both.
//!
//! # Files
//!
//! None. The journal is in the compacted topic `__bareplane-topics` of the cluster, so you can run this
//! command on any machine.
//!
//! # Exit status
//!
//! 0 done, or no differences; 1 differences found, changes pending, or a change is impossible or needs an
//! option; 2 invalid document or argument; 3 the brokers are unavailable, or too few (`not_enough_brokers`):
//! try again.

// `Reconciler` runs each subcommand. `observe` reads the topics from the brokers, `plan` compares them with
// the document and returns `TopicChange`s and `Refusal`s, and `ledger` stores the undo journal and the claims
// (see `ownership`) in a compacted topic.
// `document` compares the rest of the document with the `applied` one: its `edits` and its `left_overs`.
mod analysis;
mod applied;
mod captured;
mod document;
mod edits;
mod engines;
mod erase;
mod findings;
mod ledger;
mod left_overs;
mod observe;
mod ownership;
mod plan;
mod queries;
mod reconciler;
mod replication;
mod windows;

use std::process::ExitCode;
use std::sync::Arc;

use clap::{Args as Group, Parser, Subcommand};
use cli::{Context, Input, Out};
use kafka_options::BrokerArgs;
use lake_options::Access;
use process::StopSignal;

use crate::plan::Permissions;
use crate::reconciler::Reconciler;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    verb: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Report differences from the document
    Check {
        #[command(flatten)]
        job: CommonArgs,
        /// Check only that this step has not changed its engine
        #[arg(long, value_name = "NAME")]
        step: Option<String>,
    },
    /// Show what would change
    Plan {
        #[command(flatten)]
        job: CommonArgs,
        #[command(flatten)]
        may: Permissions,
    },
    /// Apply the changes
    Apply {
        #[command(flatten)]
        job: CommonArgs,
        #[command(flatten)]
        may: Permissions,
        /// Remove what a finding `left-over` names, with all its rows; may be repeated
        #[arg(long, value_name = "TARGET")]
        remove: Vec<String>,
        #[command(flatten)]
        stores: StoreArgs,
    },
    /// Remove what the pipeline still holds of a deleted row, and search for its key
    Erase {
        #[command(flatten)]
        job: CommonArgs,
        #[command(flatten)]
        row: erase::RowArgs,
        #[command(flatten)]
        stores: StoreArgs,
    },
    /// Have a query compute its results again
    Rebuild {
        #[command(flatten)]
        job: CommonArgs,
        /// Name of the query
        #[arg(long, value_name = "NAME")]
        step: String,
    },
    /// Revert the last apply
    Undo(CommonArgs),
}

#[derive(Group)]
struct CommonArgs {
    /// Pipeline document; standard input if `-`
    #[arg(long, value_name = "FILE")]
    pipeline: Input,
    #[command(flatten)]
    brokers: BrokerArgs,
}

/// The options with which lakes are reached.
#[derive(Group)]
struct StoreArgs {
    #[command(flatten)]
    aws: aws_options::AwsArgs,
    #[command(flatten)]
    catalog: lake_options::CatalogArgs,
}

impl StoreArgs {
    fn access<'a>(&'a self, stop: &'a Arc<StopSignal>) -> Access<'a> {
        Access { aws: &self.aws, catalog: &self.catalog, spool_dir: std::env::temp_dir(), stop }
    }
}

fn catch_signals(job: &CommonArgs) -> cli::Result<Arc<StopSignal>> {
    let stop = StopSignal::on_signals().and_then(|stop| stop.with_deadline(job.brokers.deadline()));
    Ok(Arc::new(stop.context("catching signals")?))
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.verb {
        Command::Check { job, step } => Reconciler::open(job)?.check(step.as_deref(), out),
        Command::Plan { job, may } => Reconciler::open(job)?.plan(*may, &catch_signals(job)?, out),
        Command::Apply { job, may, remove, stores } => {
            let reconciler = Reconciler::open(job)?;
            reconciler.apply(*may, remove, &stores.access(&catch_signals(job)?), out)
        }
        Command::Erase { job, row, stores } => {
            let reconciler = Reconciler::open(job)?;
            erase::run(&reconciler, &job.pipeline, row, &stores.access(&catch_signals(job)?), out)
        }
        Command::Rebuild { job, step } => Reconciler::open(job)?.rebuild(step),
        Command::Undo(job) => Reconciler::open(job)?.undo(out),
    }
}

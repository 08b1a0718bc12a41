//! Filters, converts or masks rows by rules.
//!
//! It reads one JSON object a line, or a CSV, Parquet or Avro file, and prints the resulting rows as JSON. The
//! rules come from `clean` of a source in the pipeline document, or from `--rule`. They are applied in order.
//! bareplane-pipeline(5) explains all rules: require, keep, drop, rename, copy, format, cast, default, trim,
//! lower, upper, range, match, `one_of`, mask, hash, discard, purge, dedupe, jq, schema.
//!
//! To apply the rules of a document, or rules on the command line:
//!
//! ```console
//! $ head -2 orders.ndjson | record-clean --pipeline pipeline.yaml --step a-orders
//! {"order_id":1,"customer":"Ada","amount":12.50,"ts":"2026-05-01T08:00:00Z","country":"DE","card":"************1111","email":"[..]"}
//! {"order_id":2,"customer":"Bob","amount":7.00,"ts":"2026-05-01T08:00:30Z","country":"FR","card":"************4444","email":"[..]"}
//! $ echo '{"id":"7","name":" Ada "}' | record-clean --rule 'trim: [name]' --rule 'cast: {id: int}'
//! {"id":7,"name":"Ada"}
//! $ echo '{"id":7,"meta":{"page":"/a/b"}}' | record-clean --rule 'jq: ".meta.depth = (.meta.page / \"/\" | length - 1)"'
//! {"id":7,"meta":{"page":"/a/b","depth":2}}
//! ```
//!
//! To drop test orders, and mask all but the last 4 characters of a field:
//!
//! ```console
//! $ printf '{"kind":"%s","email":"ada@example.org"}\n' test web | record-clean -q --rule 'discard: {kind: [test]}' --rule 'mask: {email: 4}'
//! {"kind":"web","email":"***********.org"}
//! ```
//!
//! To write bad rows to a file, with line, field, rule and reason:
//!
//! ```console
//! $ record-clean --pipeline pipeline.yaml --step a-orders --reject bad.ndjson orders.ndjson > good.ndjson
//! record-clean: 6 in = 2 out + 1 filtered + 3 rejected
//! $ cut -c-84 bad.ndjson
//! {"record":"reject","line":3,"field":"amount","rule":"cast","error":"`1e` is not a nu
//! {"record":"reject","line":5,"field":"country","rule":"one_of","error":"\"XX\" is not
//! {"record":"reject","line":6,"field":null,"rule":null,"error":"EOF while parsing an o
//! ```
//!
//! Without `--reject`, the run ends at the first bad row, after all earlier rows are printed.
//!
//! Values that no rule changes are copied byte for byte. Numbers are compared and converted exactly.
//!
//! # Change records
//!
//! The rules apply to the row inside a change record, in `before` and `after`. This holds for `row_change` of
//! db-extract(1) and for Debezium's envelope, with or without `payload`, also as the value of a message of
//! kafka-relay(1). Deletes and truncates are never filtered. bareplane-pipeline(5) has the meaning of each rule.
//!
//! ```console
//! $ echo '{"op":"d","before":{"id":7,"pin":"2580"},"after":null}' | record-clean --rule 'require: [name]' --rule 'mask: {pin: 0}'
//! {"op":"d","before":{"id":7,"pin":"****"},"after":null}
//! ```
//!
//! A row with `__deleted`, `__op` or Debezium's placeholder is a flattened change, and is treated alike. It keeps
//! these two fields unless a rule other than `keep` names them.
//!
//! # Messages
//!
//! Columns that the key or a header of a message repeats are cleaned there too, and a tombstone gets the key of its row. If
//! the value is a plain row, rules that hide a column may name it as `email` or as `value.email`, but all alike.
//!
//! ```console
//! $ echo '{"record":"message","key":"Ada","value":null}' | record-clean --key name --rule 'upper: [name]'
//! {"record":"message","key":"ADA","value":null}
//! ```
//!
//! Use `hash` for the columns of a key. If a rule removes or masks one, a warning says so, and changes that could miss their row
//! or reach another one are rejected. bareplane-pipeline(5) has the details.
//!
//! The marks of a snapshot, in the header `bareplane.position`, are passed on. If a filtered or rejected message starts or
//! ends a snapshot, a bare mark takes its place: a message with the key `bareplane.mark` and no value, which is no row.
//! `dedupe` forgets its keys when a snapshot starts. The header `bareplane.columns` gets the columns after the rules. It is
//! removed if a jq expression does more than select rows, and assign or delete named fields.
//!
//! # Rules that match nothing
//!
//! A `mask`, `hash`, `drop`, `discard` or `purge` whose field no row has is probably wrong in these cases:
//!
//! - the input has fixed columns, and this is none of them. That holds for CSV, Parquet and Avro files, change records,
//!   messages with the header `bareplane.columns`, and rows under `BAREPLANE_COLUMNS`
//! - the rows have a field with a similar name
//! - for `mask` and `hash`, the rows seem to have the value elsewhere: nested, or as an unmasked email address or long number
//!
//! Such rows are held back until one has the field. The run ends with
//! status 2, without writing them, at the end of the input, after 64 MiB, or when it would have to wait more
//! than 2 seconds for more rows. If the field is only rare, write it with a slash: `/phone`. Empty input, rows
//! whose parent object is null, and deletes that have only a key do not stop the run. A delete does not say
//! whether it has only a key: that is assumed if, beside IDs and small numbers, it has at most one column.
//!
//! Any other field that no row has counts as optional, and a warning names it.
//!
//! A row is rejected if it spells the field of such a rule in another case, or has it inside a list or a text.
//!
//! # Topics
//!
//! With `--kafka`, it runs a step of the document's `transforms`, from one topic to another. Rows and offsets are
//! committed in one transaction, so readers of committed messages see each row once. Its group and transactional ID are
//! `PIPELINE.STEP`, and a second process replaces the first. If the group has no offsets, as after a pause longer than Kafka's
//! `offsets.retention.minutes`, while the output has rows, the step ends with status 2 instead of repeating them.
//!
//! `dedupe` keeps its keys between runs: each run first reads their messages again, as far as the input still has them.
//!
//! A message keeps its partition, and its key and headers are cleaned. With a `mask` or `hash`, it loses the headers, except the
//! marks and those of a changed key. Bad rows of topic V go to V.reject, unchanged, with the reason in the header `error`: give it only the
//! readers of V.
//!
//! # Counts
//!
//! The last line on standard error counts the rows: in = out + filtered + rejected. If no row was filtered or
//! rejected, it appears only with `-v`. Filtered rows are those removed by discard, purge, dedupe and jq.
//! `--metrics` writes the counts for Prometheus.
//!
//! # Schema
//!
//! After all rules, each row is validated against the JSON Schema of the step's topic (`topics.NAME.schema`)
//! and that of `--json-schema`. Messages do not contain the values.
//!
//! # Keys
//!
//! The key of `hash` is in a file (`--key-file`, or `key: file:PATH` in the rule) or an environment variable
//! (`key: env:NAME`). It has at least 16 bytes; a line feed at the end is ignored. The same key always gives
//! the same hash.
//!
//! # Files
//!
//! Each run adds its rows to the file of `--reject`, until you remove it. In `db-extract --into`, a repeated batch replaces
//! its earlier rows. Only the file's owner can read it, because plain rows are not masked there, except with `--redact`. If
//! there is a `mask` or `hash`, change records are saved without the masked, hashed and dropped columns, or without `row` if
//! these cannot be found. Errors never show such values.
//!
//! # Exit status
//!
//! 0 all rows are printed, filtered or in the file of `--reject`; 1 more rows were rejected than
//! `--max-reject` allows, or a transform with `--until` has rejected a change for its key; 2 invalid rule or document, a rule that misses its field, or a bad row without
//! `--reject`; 3 reading or writing failed, or interrupted: the rows read so far are printed.
//!
//! # Notes
//!
//! A row is at most 16 MiB long, and has at most 4096 fields, with unique names.
//!
//! In a pipeline of `--into`, `dedupe` keeps digests of its keys beside the source's state, for all later batches and runs.
//! It starts without keys after `--resnapshot` or `--accept-gaps`, and after an edit of it or of an earlier rule. On a file or
//! in a plain pipe, it compares the rows of that input.

mod batch_keys;
mod clock;
mod reject_limit;
mod report;
mod runner;
#[cfg(not(minimal_build))]
mod topics;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Parser;
use cleaner::{Cleaner, Counts};
use cli::{Answer, Context, Error, Input, MetricsArgs, Out};
use jiff::Timestamp;
use pipeline::clean::{FieldPath, Rule};
use pipeline::{Pipeline, SecretRef, Transform};
use streaming_records::SourceColumns;

use crate::batch_keys::BatchKeys;
use crate::reject_limit::RejectLimit;
use crate::runner::Runner;

#[derive(Debug, Parser)]
struct Args {
    /// Input file; standard input if `-`
    #[arg(value_name = "FILE", default_value = "-")]
    rows: Input,
    /// Apply the rules of a step in this pipeline document
    #[arg(long, value_name = "FILE", requires = "step")]
    pipeline: Option<Input>,
    /// Name of the source or transform
    #[arg(long, value_name = "NAME", requires = "pipeline")]
    step: Option<String>,
    /// Apply this rule, such as 'trim: [name]', after those of the document; may be repeated
    #[arg(long = "rule", value_name = "RULE")]
    rules: Vec<String>,
    /// Reject rows that are invalid by this JSON Schema after all rules
    #[arg(long, value_name = "FILE")]
    json_schema: Option<String>,
    /// Columns that identify a row, and of which the keys of messages consist [default: as the source, the topic or earlier rows show]
    #[arg(long, value_name = "FIELD", value_delimiter = ',')]
    key: Vec<FieldPath>,
    /// Key for `hash` rules that name none
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// Append bad rows to FILE and continue
    #[arg(long, value_name = "FILE")]
    reject: Option<PathBuf>,
    /// Leave the fields that rules hide out of these rows, so that they can be published
    #[arg(long, requires = "reject")]
    redact: bool,
    /// Exit with status 1 if more rows are rejected: a number, or a share such as 1%
    #[arg(long, value_name = "N", requires = "reject")]
    max_reject: Option<RejectLimit>,
    /// Current time for `purge` [default: now]
    #[arg(long, visible_alias = "at", value_name = "TIME")]
    now: Option<Timestamp>,
    #[command(flatten)]
    metrics: MetricsArgs,
    #[command(flatten)]
    row_input: row_options::RowInputArgs,
    /// Read and write the topics of the transform instead of files
    #[arg(long, requires = "pipeline", conflicts_with_all = ["rows", "reject"])]
    kafka: bool,
    /// Stop at the current end of the topic
    #[arg(long, value_name = "end", value_parser = ["end"], requires = "kafka")]
    until: Option<String>,
    #[command(flatten)]
    brokers: kafka_options::BrokerArgs,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let document = args.pipeline.as_ref().map(pipeline_options::read).transpose()?;
    let rules = load_rules(args, document.as_ref())?;

    if rules.iter().any(|rule| matches!(rule, Rule::Jq(_))) {
        // A jq expression may recurse deeper than the main thread's stack allows.
        return jq::with_large_stack(|| clean_input(args, document.as_ref(), &rules, out))
            .unavailable("starting")?;
    }
    clean_input(args, document.as_ref(), &rules, out)
}

fn clean_input(args: &Args, document: Option<&Pipeline>, rules: &[Rule], out: &mut Out) -> cli::Result {
    let cleaner = build_cleaner(args, document, rules)?;

    let mut counts = Counts::default();
    let clean_result = if args.kafka
        && let Some(document) = document
    {
        clean_topic(args, document, cleaner, &mut counts)
    } else {
        clean_file(args, cleaner, out, &mut counts)
    };

    // A run that has failed reports its counts too.
    report::log_counts(&counts);
    report::write_metrics(&args.metrics, &counts)?;
    let answer = clean_result?;

    if let Some(limit) = args.max_reject
        && !limit.allows(&counts)
    {
        cli::warn(format!(
            "{} of {} rows were rejected, more than {limit}",
            counts.rejected_rows, counts.rows_read
        ));
        return Ok(Answer::No);
    }
    Ok(answer)
}

fn clean_file(args: &Args, mut cleaner: Cleaner, out: &mut Out, counts: &mut Counts) -> cli::Result {
    // A batch comes on standard input. A file is something else that its pipeline reads.
    let batch_keys = if args.rows == Input::Stdin { BatchKeys::restore(&mut cleaner)? } else { None };

    let rejects = args.reject.as_deref().map(cli::RejectWriter::append).transpose()?;
    let mut runner = Runner::new(&args.rows, cleaner, rejects, out)?;
    runner.redacts_rejects = args.redact;

    let result = runner.clean_all(&args.rows, &args.row_input);
    *counts = runner.counts();
    result?;

    if let Some(batch_keys) = batch_keys {
        batch_keys.save(runner.cleaner_mut())?;
    }
    Ok(Answer::Yes)
}

#[cfg(not(minimal_build))]
fn clean_topic(args: &Args, pipeline: &Pipeline, cleaner: Cleaner, counts: &mut Counts) -> cli::Result {
    let Some(step) = transform(args, pipeline) else {
        return Err(Error::invalid("reading arguments", "--kafka needs a step of `transforms`"));
    };

    let options = topics::Options {
        brokers: &args.brokers,
        metrics: &args.metrics,
        fixed_time: args.now,
        is_continuous: args.until.is_none(),
    };
    topics::run(pipeline, step, &options, cleaner, counts)
}

#[cfg(minimal_build)]
fn clean_topic(_: &Args, _: &Pipeline, _: Cleaner, _: &mut Counts) -> cli::Result {
    Err(fault::FailureReason::not_in_minimal_build("Kafka")).context("reading arguments")
}

fn build_cleaner(args: &Args, document: Option<&Pipeline>, rules: &[Rule]) -> cli::Result<Cleaner> {
    let mut cleaner = Cleaner::new(rules, &cli::read_secret_bytes)?;
    cleaner.set_now(clock::now(args.now));
    report::log_warnings(&mut cleaner);

    if let Ok(text) = std::env::var(SourceColumns::VARIABLE)
        && let Ok(columns) = SourceColumns::parse(&text)
    {
        cleaner.set_source_columns(&columns);
    }

    let key = if args.key.is_empty() { input_key(args, document) } else { args.key.clone() };
    if !key.is_empty() {
        cleaner.declare_key(&key);
    }
    Ok(cleaner)
}

/// Returns the step of `--step`, if it is a transform.
fn transform<'a>(args: &Args, pipeline: &'a Pipeline) -> Option<&'a Transform> {
    pipeline.transforms.iter().find(|step| Some(&step.name) == args.step.as_ref())
}

/// Returns the key of the topic that the step reads, if it is a transform.
fn input_key(args: &Args, pipeline: Option<&Pipeline>) -> Vec<FieldPath> {
    let Some(pipeline) = pipeline else { return Vec::new() };
    let Some(step) = transform(args, pipeline) else { return Vec::new() };
    let Some(topic) = pipeline.topics.get(&step.from) else { return Vec::new() };
    topic.key.iter().filter_map(|name| name.parse().ok()).collect()
}

/// Returns the rules of the pipeline document, then those of `--rule`, then the JSON Schema checks.
fn load_rules(args: &Args, pipeline: Option<&Pipeline>) -> cli::Result<Vec<Rule>> {
    let mut rules = Vec::new();
    let mut topic_schema = None;
    if let Some(pipeline) = pipeline
        && let Some(file) = &args.pipeline
        && let Some(name) = &args.step
    {
        let step = find_step(pipeline, file, name)?;
        rules = step.rules.to_vec();
        // The schema of an Avro or Protobuf topic is checked when the rows are encoded.
        if let Some(topic) = pipeline.topics.get(step.output_topic)
            && topic.format == pipeline::ValueFormat::Json
        {
            topic_schema.clone_from(&topic.schema);
        }
    }

    for rule_text in &args.rules {
        let parsed_rules = pipeline::clean::parse(rule_text)
            .map_err(|problems| Error::invalid_all(format!("reading --rule '{rule_text}'"), problems))?;
        rules.extend(parsed_rules);
    }

    rules.extend(topic_schema.map(Rule::Schema));
    rules.extend(args.json_schema.clone().map(Rule::Schema));

    fill_hash_keys(&mut rules, args.key_file.as_deref())?;
    Ok(rules)
}

/// A source or a transform of the document.
#[derive(Clone, Copy)]
struct Step<'a> {
    name: &'a str,
    rules: &'a [Rule],
    output_topic: &'a str,
}

fn find_step<'a>(pipeline: &'a Pipeline, file: &Input, name: &str) -> cli::Result<Step<'a>> {
    let mut steps = Vec::new();
    for source in &pipeline.sources {
        steps.push(Step { name: &source.name, rules: &source.clean, output_topic: &source.to });
    }
    for transform in &pipeline.transforms {
        steps.push(Step { name: &transform.name, rules: &transform.clean, output_topic: &transform.to });
    }

    if let Some(step) = steps.iter().find(|step| step.name == name) {
        return Ok(*step);
    }

    let names: Vec<_> = steps.iter().map(|step| step.name).collect();
    Err(Error::invalid(format!("reading {file}"), format!("no source named {name}"))
        .hint(format!("there are: {}", names.join(", "))))
}

/// Gives the key of `--key-file` to the `hash` rules that name none.
fn fill_hash_keys(rules: &mut [Rule], key_file: Option<&Path>) -> cli::Result<()> {
    for rule in rules {
        if let Rule::Hash(hash) = rule
            && hash.key.is_none()
        {
            let Some(key_file) = key_file else {
                return Err(Error::invalid("reading rules", "hashing needs a key").hint("--key-file FILE"));
            };
            hash.key = Some(SecretRef::File(key_file.display().to_string()));
        }
    }

    Ok(())
}

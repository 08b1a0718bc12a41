//! Opens a lake as the source of loads, and derives load IDs from its commits.

use std::env;
use std::sync::Arc;

use aws_options::{AwsArgs, AwsConnection};
use cli::{Context, Error};
use lake::{Commit, Lake, S3Options, Store};
use ndjson::Line;
use process::StopSignal;
use sha2::{Digest, Sha256};
use streaming_records::Load;

pub(crate) fn open(url: &str, aws: &AwsArgs, stop: &Arc<StopSignal>) -> cli::Result<Lake> {
    let context = format!("opening the lake {url}");
    let aws_connection = url.starts_with("s3://").then(|| aws.connection(aws::S3)).transpose()?;
    let store = Store::from_url(url, aws_connection.map(|aws_connection| s3_options(aws_connection, stop)));
    Lake::open(store.context(&context)?).context(context)
}

fn s3_options(aws_connection: AwsConnection, stop: &Arc<StopSignal>) -> S3Options {
    let AwsConnection { options, max_attempts } = aws_connection;
    S3Options { aws: options, spool_dir: env::temp_dir(), max_attempts, stop: Arc::clone(stop) }
}

/// Returns the requested topic, or else the lake's only topic.
pub(crate) fn select_topic(lake: &Lake, requested: Option<&str>, context: &str) -> cli::Result<String> {
    let mut topics: Vec<_> = lake.partitions().map(|(topic, _, _)| topic.to_owned()).collect();
    topics.dedup();
    match (requested, &*topics) {
        (Some(topic), _) => Ok(topic.to_owned()),
        (None, [only]) => Ok(only.clone()),
        (None, []) => Err(Error::invalid(context, "it is empty")),
        (None, several) => Err(Error::invalid(context, "it has several topics: --topic is needed")
            .hint(format!("there are: {}", several.join(", ")))),
    }
}

/// Returns the load ID of a commit: its topic, partition and offset range.
pub(crate) fn commit_load_id(commit: &Commit) -> String {
    let Commit { topic, partition, from, to, .. } = commit;
    format!("lake:{topic}/{partition}/{from}-{}", to.saturating_sub(1))
}

/// Fails if the ledger has different rows under the commit's load ID, as happens for another lake with the
/// same offsets.
pub(crate) fn require_same_rows(
    commit: &Commit,
    sha256: Option<&str>,
    recorded: &Load,
    context: &str,
) -> cli::Result<()> {
    let rows: u64 = commit.files.iter().map(|file| file.rows).sum();
    if rows == recorded.rows && sha256.is_none_or(|sha256| sha256 == recorded.sha256) {
        return Ok(());
    }
    Err(Error::invalid(
        context,
        format!("load_changed: {} was loaded before with other rows", commit_load_id(commit)),
    )
    .hint("this is another lake, or it was created again; give it its own --ledger"))
}

/// Passes each row of a commit's files to `on_line`, and checks the row count of each file. Returns the
/// commit's hash.
pub(crate) fn read_commit<E: From<Error>>(
    lake: &Lake,
    commit: &Commit,
    context: &str,
    on_line: &mut dyn FnMut(&Line) -> Result<(), E>,
) -> Result<String, E> {
    let (mut hasher, mut line, mut line_number) = (Sha256::new(), Vec::new(), 0);
    for file in &commit.files {
        let mut rows = lake.open_rows(&commit.topic, file).context(context)?;
        hasher.update(rows.sha256());
        let rows_before = line_number;
        while rows.read_row(&mut line).context(context)? {
            line_number += 1;
            on_line(&Line { bytes: &line, number: line_number, offset: 0, length_bytes: line.len() as u64 })?;
        }
        if line_number - rows_before != file.rows {
            let reason =
                format!("{} has {} rows, and not {}", file.file, line_number - rows_before, file.rows);
            return Err(Error::invalid(context, reason).into());
        }
    }
    Ok(data_encoding::HEXLOWER.encode(&hasher.finalize()))
}

/// Sets the number of deletes of a load from the ledger, which has no column for it.
pub(crate) fn with_deleted(load: Load) -> Load {
    let others = load.inserted + load.updated + load.unchanged + load.superseded + load.rejected;
    Load { deleted: load.rows.saturating_sub(others), ..load }
}

pub(crate) fn add_counts(total: &mut Load, load: &Load) {
    total.already &= load.already;
    total.rows += load.rows;
    total.inserted += load.inserted;
    total.updated += load.updated;
    total.deleted += load.deleted;
    total.unchanged += load.unchanged;
    total.superseded += load.superseded;
    total.rejected += load.rejected;
}

/// Returns the columns of a topic; `None` if the lake has no rows of it.
pub(crate) fn schema(lake: &Lake, topic: &str) -> cli::Result<Option<lake::Schema>> {
    Ok(lake.table_layout(topic).context(format!("reading the columns of {topic}"))?.map(|(schema, _)| schema))
}

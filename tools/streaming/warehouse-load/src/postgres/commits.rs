//! Loads the commits of a lake into `PostgreSQL`, each as a separate load.

use std::collections::BTreeSet;

use cli::{Answer, Context, Error, Out};
use lake::{Commit, Lake};
use ndjson::Line;
use sha2::{Digest, Sha256};
use streaming_records::Load;

use super::loader::{LoadIdentity, Loader};
use crate::lake_source::{add_counts, commit_load_id, require_same_rows, select_topic};

/// Loads, in order, every commit of a topic that is not in the ledger yet.
pub(crate) fn load(
    mut loader: Loader,
    lake: &Lake,
    url: &str,
    topic: Option<&str>,
    should_apply: bool,
    out: &mut Out,
    total: &mut Load,
) -> cli::Result {
    let context = format!("reading the lake {url}");
    let topic = select_topic(lake, topic, &context)?;
    let mut answer = Answer::Yes;
    total.already = true;
    let mut compared_sources = BTreeSet::new();
    for commit in lake.entries() {
        let commit = commit.context(&context)?;
        if commit.topic != topic {
            continue;
        }
        let identity = LoadIdentity { source: url.to_owned(), id: Some(commit_load_id(&commit)) };
        if let Some(recorded_load) = loader.read_ledger_entry(identity.id.as_deref().unwrap_or_default())? {
            // Hashing one commit per source is enough to tell lakes apart. An S3 lake is not read again while
            // its URL is unchanged.
            let should_compare = (recorded_load.source != url || !url.starts_with("s3://"))
                && compared_sources.insert(recorded_load.source.clone());
            let sha256 = should_compare.then(|| commit_sha256(lake, &commit)).flatten();
            require_same_rows(&commit, sha256.as_deref(), &recorded_load, &context)?;
            add_counts(total, &recorded_load);
            continue;
        }
        let mut read_rows =
            |on_line: &mut dyn FnMut(&Line) -> cli::Result<()>| read_commit(lake, &commit, &context, on_line);
        if should_apply {
            let (outcome, load) = loader.apply(&identity, &mut read_rows)?;
            add_counts(total, &load);
            if outcome == Answer::No {
                return Ok(outcome);
            }
            out.emit(&load)?;
            out.flush()?;
        } else {
            let plan = loader.plan(&identity, &mut read_rows)?;
            add_counts(total, &Load { rows: plan.rows, rejected: plan.rejected, ..Load::default() });
            out.emit(&plan)?;
            answer = Answer::No;
        }
    }
    Ok(answer)
}

/// Returns the hash that `read_commit` computes for a commit; `None` if its files have expired.
fn commit_sha256(lake: &Lake, commit: &Commit) -> Option<String> {
    let mut hasher = Sha256::new();
    for file in &commit.files {
        hasher.update(lake.open_rows(&commit.topic, file).ok()?.sha256());
    }
    Some(data_encoding::HEXLOWER.encode(&hasher.finalize()))
}

/// Passes each row of a commit's files to `on_line`, and checks the row count of each file. Returns the
/// commit's hash.
fn read_commit(
    lake: &Lake,
    commit: &Commit,
    context: &str,
    on_line: &mut dyn FnMut(&Line) -> cli::Result<()>,
) -> cli::Result<String> {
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
            return Err(Error::invalid(context, reason));
        }
    }
    Ok(data_encoding::HEXLOWER.encode(&hasher.finalize()))
}

//! Loads the commits of a Parquet lake into `PostgreSQL`, each as a separate load.

use std::collections::BTreeSet;

use cli::{Answer, Out};
use lake::{Commit, DataFile, Lake};
use ndjson::Line;
use sha2::{Digest, Sha256};
use streaming_records::Load;

use super::loader::{LoadIdentity, Loader};
use crate::changes::{Failure, has_changes};
use crate::iceberg::Run;
use crate::lake_source::{ParquetTopic, add_counts, commit_load_id, read_commit, require_same_rows};

/// Loads, in order, every commit of a topic that is not in the ledger yet.
pub(crate) fn load(loader: &mut Loader, source: &ParquetTopic, run: &mut Run) -> cli::Result {
    let ParquetTopic { lake, url, .. } = source;
    let Run { should_apply, ref mut out, ref mut total } = *run;
    let context = source.context();

    let mut compared_sources = BTreeSet::new();
    let mut pending = Vec::new();
    for commit in source.commits() {
        let commit = commit?;
        if let Some(recorded_load) = loader.read_ledger_entry(&commit_load_id(&commit))? {
            // Hashing one commit per source is enough to tell lakes apart. An S3 lake is not read again while
            // its URL is unchanged.
            let should_compare = (recorded_load.source != *url || !url.starts_with("s3://"))
                && compared_sources.insert(recorded_load.source.clone());
            let sha256 = if should_compare { commit_sha256(lake, &commit, &recorded_load) } else { None };
            require_same_rows(&commit, sha256.as_deref(), &recorded_load, &context)?;
            add_counts(total, &recorded_load);
        } else {
            pending.push(commit);
        }
    }

    if should_apply && has_changes(lake, &pending, |name| loader.has_column(name), &context)? {
        return load_changes(loader, lake, url, &pending, out, total);
    }

    let mut answer = Answer::Yes;
    for commit in pending {
        let identity = LoadIdentity { source: url.clone(), id: Some(commit_load_id(&commit)) };
        let mut read_rows = |on_line: &mut dyn FnMut(&Line) -> Result<(), Failure>| {
            read_commit(lake, &commit, &context, on_line)
        };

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

/// Applies commits of change records, several in each transaction.
fn load_changes(
    loader: &mut Loader,
    lake: &Lake,
    url: &str,
    mut commits: &[Commit],
    out: &mut Out,
    total: &mut Load,
) -> cli::Result {
    while !commits.is_empty() {
        let Some(loads) = loader.apply_commits(lake, url, commits)? else { return Ok(Answer::No) };
        commits = &commits[loads.len()..];
        for load in loads {
            add_counts(total, &load);
            out.emit(&load)?;
        }
        out.flush()?;
    }
    Ok(Answer::Yes)
}

/// Returns the hash that `read_commit` computes for a commit. If the ledger has another, returns the hash of
/// the same rows in the encoding of earlier releases. Returns `None` if the files have expired.
fn commit_sha256(lake: &Lake, commit: &Commit, recorded: &Load) -> Option<String> {
    let hash_files = |hash_file: &dyn Fn(&DataFile) -> lake::Result<String>| {
        let mut hasher = Sha256::new();
        for file in &commit.files {
            hasher.update(hash_file(file).ok()?);
        }
        Some(data_encoding::HEXLOWER.encode(&hasher.finalize()))
    };
    let sha256 = hash_files(&|file| Ok(lake.open_rows(&commit.topic, file)?.sha256().to_owned()))?;
    if sha256 == recorded.sha256 {
        return Some(sha256);
    }

    hash_files(&|file| lake.legacy_sha256(file)).or(Some(sha256))
}

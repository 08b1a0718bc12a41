//! Loads of what a lake has committed.

use std::collections::BTreeSet;

use cli::{Answer, Context, Error, Out};
use lake::{Commit, Lake};
use ndjson::Line;
use sha2::{Digest, Sha256};
use streaming_records::Load;

use super::loader::{Loader, Name};
use crate::of_lake::{add, id, require_same, topic_of};

/// Loads every commit of a topic that was not loaded yet, in their order.
pub(crate) fn load(
    mut loader: Loader,
    lake: &Lake,
    url: &str,
    topic: Option<&str>,
    applies: bool,
    out: &mut Out,
    all: &mut Load,
) -> cli::Result {
    let doing = format!("reading the lake {url}");
    let topic = topic_of(lake, topic, &doing)?;
    let mut answer = Answer::Yes;
    all.already = true;
    let mut sources = BTreeSet::new();
    for commit in lake.entries() {
        let commit = commit.context(&doing)?;
        if commit.topic != topic {
            continue;
        }
        let name = Name { source: url.to_owned(), id: Some(id(&commit)) };
        if let Some(known) = loader.recorded(name.id.as_deref().unwrap_or_default())? {
            // One commit tells lakes apart. A bucket is not read again while its URL stays.
            let is_compared =
                (known.source != url || !url.starts_with("s3://")) && sources.insert(known.source.clone());
            let sha256 = is_compared.then(|| sha256(lake, &commit)).flatten();
            require_same(&commit, sha256.as_deref(), &known, &doing)?;
            add(all, &known);
            continue;
        }
        let mut feed = |take: &mut dyn FnMut(&Line) -> cli::Result<()>| rows(lake, &commit, &doing, take);
        if applies {
            let (went, load) = loader.apply(&name, &mut feed)?;
            add(all, &load);
            if went == Answer::No {
                return Ok(went);
            }
            out.emit(&load)?;
            out.flush()?;
        } else {
            let plan = loader.plan(&name, &mut feed)?;
            add(all, &Load { rows: plan.rows, rejected: plan.rejected, ..Load::default() });
            out.emit(&plan)?;
            answer = Answer::No;
        }
    }
    Ok(answer)
}

/// Returns the hash under which `rows` loads a commit; `None` if its files have expired.
fn sha256(lake: &Lake, commit: &Commit) -> Option<String> {
    let mut hash = Sha256::new();
    for file in &commit.files {
        hash.update(lake.read(&commit.topic, file).ok()?.sha256());
    }
    Some(data_encoding::HEXLOWER.encode(&hash.finalize()))
}

/// The rows of a commit's files, counted against what it says of them.
fn rows(
    lake: &Lake,
    commit: &Commit,
    doing: &str,
    take: &mut dyn FnMut(&Line) -> cli::Result<()>,
) -> cli::Result<String> {
    let (mut hash, mut line, mut number) = (Sha256::new(), Vec::new(), 0);
    for file in &commit.files {
        let mut rows = lake.read(&commit.topic, file).context(doing)?;
        hash.update(rows.sha256());
        let before = number;
        while rows.read_row(&mut line).context(doing)? {
            number += 1;
            take(&Line { bytes: &line, number, offset: 0, length_bytes: line.len() as u64 })?;
        }
        if number - before != file.rows {
            let why = format!("{} has {} rows, and not {}", file.file, number - before, file.rows);
            return Err(Error::invalid(doing, why));
        }
    }
    Ok(data_encoding::HEXLOWER.encode(&hash.finalize()))
}

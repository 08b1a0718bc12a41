//! What a lake has committed, and what its loads are called.

use std::env;
use std::sync::Arc;

use aws_options::{AwsArgs, AwsConnection};
use cli::{Context, Error};
use lake::{Commit, Lake, S3Options, Store};
use process::StopSignal;
use streaming_records::Load;

/// Opens the lake of a URL.
pub(crate) fn open(url: &str, aws: &AwsArgs, stop: &Arc<StopSignal>) -> cli::Result<Lake> {
    let doing = format!("opening the lake {url}");
    let access = url.starts_with("s3://").then(|| aws.connection("S3")).transpose()?;
    let store = Store::from_url(url, access.map(|access| options(access, stop)));
    Lake::open(store.context(&doing)?).context(doing)
}

fn options(access: AwsConnection, stop: &Arc<StopSignal>) -> S3Options {
    let AwsConnection { credentials, region, endpoint, trust, request_timeout, max_attempts } = access;
    let (spool, stop) = (env::temp_dir(), Arc::clone(stop));
    S3Options { credentials, region, endpoint, trust, spool_dir: spool, request_timeout, max_attempts, stop }
}

/// The topic that was asked for, or the only one there is.
pub(crate) fn topic_of(lake: &Lake, asked: Option<&str>, doing: &str) -> cli::Result<String> {
    let mut there: Vec<_> = lake.partitions().map(|(topic, _, _)| topic.to_owned()).collect();
    there.dedup();
    match (asked, &*there) {
        (Some(topic), _) => Ok(topic.to_owned()),
        (None, [only]) => Ok(only.clone()),
        (None, []) => Err(Error::invalid(doing, "it is empty")),
        (None, several) => Err(Error::invalid(doing, "it has several topics: --topic is needed")
            .hint(format!("there are: {}", several.join(", ")))),
    }
}

/// What tells a commit's load from others.
pub(crate) fn id(commit: &Commit) -> String {
    let Commit { topic, partition, from, to, .. } = commit;
    format!("lake:{topic}/{partition}/{from}-{}", to.saturating_sub(1))
}

/// Fails if the ledger has other rows under a commit's name: those of another lake with the same offsets.
pub(crate) fn require_same(
    commit: &Commit,
    sha256: Option<&str>,
    known: &Load,
    doing: &str,
) -> cli::Result<()> {
    let rows: u64 = commit.files.iter().map(|file| file.rows).sum();
    if rows == known.rows && sha256.is_none_or(|sha256| sha256 == known.sha256) {
        return Ok(());
    }
    Err(Error::invalid(doing, format!("load_changed: {} was loaded before with other rows", id(commit)))
        .hint("this is another lake, or it was created again; give it its own --ledger"))
}

/// Adds the counts of a load to those of others.
pub(crate) fn add(all: &mut Load, load: &Load) {
    all.already &= load.already;
    all.rows += load.rows;
    all.inserted += load.inserted;
    all.updated += load.updated;
    all.unchanged += load.unchanged;
    all.superseded += load.superseded;
    all.rejected += load.rejected;
}

//! Builds a vulnerability database from public feeds, for img-scan.
//!
//! To build a database and scan an image with it:
//!
//! ```sh
//! $ vulndb-build -o v.db --osv ghsa=advisory-database --debian-tracker tracker.json --kev kev.json
//! $ img-scan app.tar --db v.db
//! ```
//!
//! The closing line counts the entries by outcome:
//!
//! ```console
//! $ vulndb-build -o v.db --osv advisories
//! vulndb-build: 5 entries = 4 in the database + 1 left out + 0 rejected
//! {"record":"database","path":"v.db",[..]}
//! ```
//!
//! # Feeds
//! - `--osv`: entries in OSV format, such as GitHub's advisory database: a folder of JSON or YAML
//!   files, a zip (`all.zip`), one entry per line (`.ndjson`), or a single entry
//! - `--rustsec`: a checkout of `rustsec/advisory-db`
//! - `--secdb`: Alpine's secdb, JSON or YAML, files or a folder; also `security.json` of Wolfi and
//!   Chainguard
//! - `--debian-tracker`: the JSON file of Debian's security tracker
//! - `--dsa`: the lists of DSAs and DLAs in the tracker's repository, files or its folder `data`
//! - `--kev`: CISA's known exploited vulnerabilities, JSON or CSV
//! - `--epss`: EPSS scores of FIRST, CSV
//!
//! Files can be compressed by gzip or zstd. Where the tracker knows a package, `--dsa` is not used. An
//! entry with several CVEs is found under each; entries that share a CVE are found as one.
//!
//! # Age
//! A feed is as old as its newest entry. For feeds that rarely change, say with `--as-of DATE` when you
//! fetched them.
//!
//! # Counts
//! Withdrawn entries, and those about nothing an image can contain, are left out and counted. A broken
//! entry ends the run before anything is written. With `--reject FILE` it goes to this file with the
//! reason, and `--max-reject` keeps a damaged feed from replacing a good database.
//!
//! The same feeds give the same file, byte for byte.
//!
//! # Refreshing
//! A run that fails or is killed leaves the previous database. So does an incomplete download: a feed
//! that has lost over a tenth of the entries it has in that database, and at least ten, is refused
//! unless you use `--allow-shrink`. Withdrawn entries are no loss. An empty `--kev` or `--epss` list is
//! invalid.
//!
//! # Exit status
//! 0 the database is written; 1 not written: more entries were rejected than `--max-reject` allows, or a
//! feed has shrunk; 2 invalid arguments, or a feed or an entry is broken or missing; 3 the disk is full, or
//! a file could not be read: try again.

// `tree` lists the files of a feed and `entries` parses them in parallel. `feeds::Collector` adds the entries
// to the database and counts them. `shrink` compares the result with the previous database before it is
// replaced.
mod entries;
mod feeds;
mod shrink;
mod tree;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use cli::{Answer, Context, Error};
use files::Attributes;
use image_records::VulnerabilityDatabase;

use crate::feeds::Collector;

#[derive(Parser)]
struct Args {
    /// Database file to write
    #[arg(short, long, visible_alias = "out", value_name = "FILE")]
    output: PathBuf,
    /// Entries in OSV format: a folder, a zip or a file; NAME is the name of the feed [default: the end of its path]
    #[arg(long, value_name = "[NAME=]PATH", visible_aliases = ["ghsa", "changelog"])]
    osv: Vec<String>,
    /// A checkout of rustsec/advisory-db
    #[arg(long, value_name = "DIR")]
    rustsec: Vec<PathBuf>,
    /// Security database of Alpine or Wolfi: files, or a folder of them
    #[arg(long, value_name = "PATH")]
    secdb: Vec<PathBuf>,
    /// JSON file of Debian's security tracker
    #[arg(long, value_name = "FILE")]
    debian_tracker: Vec<PathBuf>,
    /// Lists of DSAs and DLAs of Debian's tracker: files, or their folder
    #[arg(long, value_name = "PATH")]
    dsa: Vec<PathBuf>,
    /// CISA's known exploited vulnerabilities
    #[arg(long, value_name = "FILE")]
    kev: Option<PathBuf>,
    /// EPSS scores of FIRST
    #[arg(long, value_name = "FILE")]
    epss: Option<PathBuf>,
    /// When you fetched the feeds [default: the date of the newest entry of each]
    #[arg(long, value_name = "DATE", value_parser = parse_date)]
    as_of: Option<String>,
    /// Write broken entries to this file, with the reason
    #[arg(long, value_name = "FILE")]
    reject: Option<PathBuf>,
    /// Exit with status 1 and write no database if more entries are broken
    #[arg(long, value_name = "COUNT", requires = "reject")]
    max_reject: Option<u64>,
    /// Replace the database even if a feed has lost over a tenth of its entries
    #[arg(long)]
    allow_shrink: bool,
}

fn parse_date(text: &str) -> Result<String, String> {
    advisories::normalize_timestamp(text)
        .ok_or_else(|| "write a date as 2026-11-22 or 2026-11-22T09:00:00Z".into())
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut cli::Out) -> cli::Result {
    let feeds = feeds::from_args(args)?;
    if feeds.is_empty() {
        let hint = "give at least one: --osv, --rustsec, --secdb, --debian-tracker, --dsa";
        return Err(Error::invalid("reading feeds", "none found").hint(hint));
    }
    let mut collector = Collector::new(args.as_of.clone(), args.reject.as_deref())?;
    for feed in &feeds {
        collector.add_feed(feed)?;
    }
    if let Some(path) = &args.kev {
        collector.add_kev(path)?;
    }
    if let Some(path) = &args.epss {
        collector.add_epss(path)?;
    }
    let (database, counts) = collector.finish()?;
    cli::info(counts.to_string());
    if let Some(max) = args.max_reject.filter(|max| counts.rejected > *max) {
        cli::warn(format!("more than {max} entries were rejected: {} is unchanged", args.output.display()));
        return Ok(Answer::No);
    }
    let shrunken_feeds = shrink::shrunken_feeds(&args.output, &database.feeds, &counts.withdrawn_by_feed);
    if !shrunken_feeds.is_empty() && !args.allow_shrink {
        let warning = format!("{}: {} is unchanged", shrunken_feeds.join("; "), args.output.display());
        cli::warn_with_hint(warning, "download it again; if the entries are really gone, use --allow-shrink");
        return Ok(Answer::No);
    }
    let context = format!("writing {}", args.output.display());
    files::replace(&args.output, &database.bytes, &Attributes::mode(0o644)).context(context)?;
    out.emit(&VulnerabilityDatabase {
        path: args.output.display().to_string(),
        sha256: files::sha256_hex(&database.bytes),
        size_bytes: database.bytes.len() as u64,
        records: database.records,
        by_ecosystem: database.by_ecosystem,
        feeds: database.feeds,
        left_out: counts.left_out(),
        rejected: counts.rejected,
    })?;
    Ok(Answer::Yes)
}

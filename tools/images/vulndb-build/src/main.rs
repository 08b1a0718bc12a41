//! Builds a vulnerability database from public feeds, for img-scan.
//!
//! To download the feeds and scan an image, and later to refresh them:
//!
//! ```sh
//! $ vulndb-build --fetch all
//! $ img-scan app.tar
//! ```
//!
//! To download only some, or to use files of your own:
//!
//! ```sh
//! $ vulndb-build --fetch debian,nvd,npm,kev
//! $ vulndb-build -o v.db --osv ghsa=advisory-database --debian-tracker tracker.json --kev kev.json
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
//! # Public feeds
//! `--fetch` takes `all`, or some of these names:
//!
//! - distributions: `almalinux`, `alpaquita`, `alpine`, `amazon`, `azurelinux`, `chainguard`, `debian`,
//!   `echo`, `mageia`, `minimos`, `openeuler`, `opensuse`, `oracle`, `photon`, `redhat`, `rocky`, `suse`,
//!   `ubuntu`, `wolfi`
//! - languages: `cran`, `crates.io`, `go`, `julia`, `maven`, `npm`, `nuget`, `packagist`, `pypi`, `rubygems`
//! - `bitnami`: Bitnami's images, and runtimes outside any package
//! - `nvd`: the severity where a feed gives none, as those of Alpine and Debian mostly do not
//! - `kev`, `epss`: what is known or likely to be exploited
//!
//! The files stay in `--cache`, and later runs download only those that have changed. `-v` prints each
//! address. With `--feed-mirror URL`, `https://HOST/PATH` is read from `URL/HOST/PATH`. The options for
//! proxy, TLS, attempts and time limits apply to feeds as to registries.
//!
//! A feed that cannot be downloaded is named, and its previous copy is used with its previous date. Without
//! a copy the database is written without it, unless the database that it would replace has the feed.
//!
//! # Sharing
//! `--push` stores the new database in a registry, signed as by img-sign. `--pull` builds nothing, and
//! installs that database if the key has signed it and it is not older than the current one:
//!
//! ```sh
//! $ vulndb-build --fetch all --push registry.lan/security/vulndb:latest --key cosign.key
//! $ vulndb-build --pull registry.lan/security/vulndb:latest --key cosign.pub
//! ```
//!
//! `img-push --attachments always` carries it across an air gap, with its signature.
//!
//! # Local feeds
//! - `--osv`: entries in OSV format, such as GitHub's advisory database: a folder of JSON or YAML
//!   files, a zip (`all.zip`), one entry per line (`.ndjson`), or a single entry
//! - `--rustsec`: a checkout of `rustsec/advisory-db`
//! - `--secdb`: Alpine's secdb, JSON or YAML, files or a folder; also `security.json` of Wolfi and
//!   Chainguard
//! - `--debian-tracker`: the JSON file of Debian's security tracker
//! - `--dsa`: the lists of DSAs and DLAs in the tracker's repository, files or its folder `data`
//! - `--updateinfo`: `updateinfo.xml` of Amazon Linux's repositories, also of its Extras
//! - `--oval`: the OVAL files of Oracle Linux and Azure Linux
//! - `--photon`: Photon OS's `cve_data_photon5.0.json` and so on
//! - `--nvd`: NVD's JSON feeds, schema 2.0, for their CVSS vectors
//! - `--kev`: CISA's known exploited vulnerabilities, JSON or CSV
//! - `--epss`: EPSS scores of FIRST, CSV
//!
//! Files can be compressed by gzip, bzip2 or zstd. Where the tracker knows a package, `--dsa` is not used. An
//! entry with several CVEs is found under each; entries that share a CVE are found as one.
//!
//! # Age
//! A public feed is as old as its last successful refresh, and a local one as its newest entry. For local
//! feeds that rarely change or have no dates, say with `--as-of DATE` when you fetched them.
//!
//! # Counts
//! Withdrawn entries, and those about nothing an image can contain, are left out and counted. An invalid
//! entry or range of versions is named and left out. A file that is cut off or in another format ends the
//! run before anything is written. With `--reject FILE` such entries and local files go to this file with
//! the reason. `--max-reject` keeps a damaged feed from replacing a good database.
//!
//! The same feeds with the same dates give the same file, byte for byte.
//!
//! # Refreshing
//! A run that fails or is killed leaves the previous database. So does an incomplete download: a feed
//! that has lost over a tenth of the entries it has in that database, and at least ten, is refused
//! unless you use `--allow-shrink`. Withdrawn entries are no loss. An empty `--kev` or `--epss` list is
//! invalid.
//!
//! # Exit status
//! 0 the database is written; 1 it is written, but some feeds could not be refreshed (`failed_feeds`), or it
//! is not: more entries were rejected than `--max-reject` allows, a feed has shrunk, or the pulled database
//! is unsigned or older; 2 invalid arguments, or a feed is broken or missing; 3 a server does not answer, the
//! disk is full, or a file could not be read: try again.

// `catalog` knows the public feeds and `download` keeps their copies. `tree` lists the files of a feed and
// `entries` parses them in parallel. `feeds::Collector` adds the entries to the database and counts them.
// `shrink` compares the result with the previous database before it is replaced. `artifact` pushes and pulls it.
mod artifact;
mod catalog;
mod download;
mod entries;
mod feeds;
mod shrink;
mod tree;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Parser;
use cli::{Answer, Context, Error};
use delivery_records::VulnerabilityDatabase;
use fault::{FaultKind, SecretRef};
use files::Attributes;
use image_signatures::{PrivateKey, TrustedKeys};
use oci::Reference;
use registry::Registries;

use crate::catalog::PublicFeed;
use crate::download::Downloader;
use crate::feeds::Collector;

#[derive(Parser)]
struct Args {
    /// Database file to write [default: `BAREPLANE_VULNDB` from the environment, or ~/.cache/bareplane/vulns.db]
    #[arg(short, long, visible_alias = "out", value_name = "FILE")]
    output: Option<PathBuf>,
    /// Download or refresh these public feeds: all, or names such as debian,nvd,npm
    #[arg(long, value_name = "NAME,…", value_delimiter = ',')]
    fetch: Vec<String>,
    /// Keep the downloaded feeds in DIR [default: the database's name, with .feeds added]
    #[arg(long, value_name = "DIR", requires = "fetch")]
    cache: Option<PathBuf>,
    /// Download the feeds from this mirror, as URL/HOST/PATH
    #[arg(long, value_name = "URL", requires = "fetch")]
    feed_mirror: Option<String>,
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
    /// Amazon Linux's updateinfo.xml: files, or a folder of them
    #[arg(long, value_name = "PATH")]
    updateinfo: Vec<PathBuf>,
    /// OVAL definitions of Oracle Linux or Azure Linux: files, or a folder of them
    #[arg(long, value_name = "PATH")]
    oval: Vec<PathBuf>,
    /// Photon OS's CVE metadata: files, or a folder of them
    #[arg(long, value_name = "PATH")]
    photon: Vec<PathBuf>,
    /// NVD's JSON feeds, for severities that no other feed gives: files, or a folder of them
    #[arg(long, value_name = "PATH")]
    nvd: Vec<PathBuf>,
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
    #[arg(long, value_name = "COUNT")]
    max_reject: Option<u64>,
    /// Replace the database even if a feed has lost over a tenth of its entries
    #[arg(long)]
    allow_shrink: bool,
    /// Push the new database to a registry, such as registry.lan/security/vulndb:latest
    #[arg(long, value_name = "REFERENCE")]
    push: Option<Reference>,
    /// Install the database from a registry instead of building one
    #[arg(long, value_name = "REFERENCE", conflicts_with_all = [
        "push", "fetch", "osv", "rustsec", "secdb", "debian_tracker", "dsa", "updateinfo", "oval", "photon", "nvd", "kev",
        "epss", "as_of", "reject", "max_reject", "allow_shrink",
    ])]
    pull: Option<Reference>,
    /// Key: private to sign with --push, public to verify with --pull
    #[arg(long, value_name = "FILE|env:NAME", value_parser = registry_options::parse_key_source)]
    key: Option<SecretRef>,
    /// Password of the key, from a variable or a file [default: `COSIGN_PASSWORD` from the environment]
    #[arg(long, value_name = "env:NAME|file:PATH", requires = "key")]
    password: Option<SecretRef>,
    /// Push or pull without a signature
    #[arg(long, conflicts_with = "key")]
    unsigned: bool,
    #[command(flatten)]
    registries: registry_options::RegistryArgs,
}

fn parse_date(text: &str) -> Result<String, String> {
    advisories::normalize_timestamp(text)
        .ok_or_else(|| "write a date as 2026-11-22 or 2026-11-22T09:00:00Z".into())
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut cli::Out) -> cli::Result {
    if (args.push.is_some() || args.pull.is_some()) != (args.key.is_some() || args.unsigned) {
        return Err(Error::invalid("reading arguments", "--push and --pull go with --key or --unsigned"));
    }

    let path = cli::cache_path(args.output.as_deref(), "BAREPLANE_VULNDB", "vulns.db")?;
    let Some(reference) = &args.pull else { return build(args, &path, out) };
    let key = args.key.as_ref().map(cli::read_secret_bytes).transpose()?;
    let key = key.map(|pem| TrustedKeys::parse(&pem)).transpose().context("reading --key")?;
    create_default_dir(args, &path)?;

    let Some(record) = artifact::pull(&registries(args)?, reference, &path, key.as_ref())? else {
        return Ok(Answer::No);
    };
    out.emit(&record)?;
    Ok(Answer::Yes)
}

fn build(args: &Args, path: &Path, out: &mut cli::Out) -> cli::Result {
    let mut public_feeds = catalog::select(&args.fetch)?;
    // The user's own list replaces the public one.
    let is_given =
        [("kev", args.kev.is_some()), ("epss", args.epss.is_some()), ("nvd", !args.nvd.is_empty())];
    public_feeds.retain(|feed| !is_given.contains(&(feed.name, true)));

    let local_feeds = feeds::from_args(args, &public_feeds)?;
    let mut formats =
        local_feeds.iter().map(|feed| feed.format).chain(public_feeds.iter().map(|feed| feed.format));
    if !formats.any(entries::FeedFormat::has_advisories) {
        let hint =
            "download them with --fetch all, or give files: --osv, --secdb, --debian-tracker and others";
        return Err(Error::invalid("reading feeds", "none found").hint(hint));
    }

    let key = signing_key(args)?;
    create_default_dir(args, path)?;
    let mut collector = Collector::new(args.as_of.clone(), args.reject.as_deref())?;
    for feed in &local_feeds {
        collector.add_feed(feed)?;
    }

    let mut failures = add_public_feeds(args, path, &public_feeds, &mut collector)?;
    let (database, counts) = collector.finish()?;

    // A failed feed ends the run if the new database is empty, or lacks that feed while the previous one has it.
    let is_lost = |name: &str| {
        let is_left_out = !database.feeds.iter().any(|feed| feed.name == name);
        database.records == 0 || (is_left_out && shrink::has_feed(path, name))
    };
    if let Some(index) = failures.iter().position(|(name, _)| is_lost(name)) {
        let (_, error) = failures.remove(index);
        for (_, error) in &failures {
            cli::warn(error.to_string());
        }
        return Err(error);
    }

    for (name, error) in &failures {
        let date = database.feeds.iter().find(|feed| feed.name == *name).and_then(|feed| feed.date.as_ref());
        let outcome = date.map_or("is left out".to_owned(), |date| format!("stays as of {date}"));
        cli::warn(format!("{error}; the feed {name} {outcome}"));
    }

    cli::info(counts.to_string());
    if let Some(max) = args.max_reject.filter(|max| counts.rejected > *max) {
        cli::warn(format!("more than {max} entries were rejected: {} is unchanged", path.display()));
        return Ok(Answer::No);
    }

    let shrunken_feeds = shrink::shrunken_feeds(path, &database.feeds, &counts.withdrawn_by_feed);
    if !shrunken_feeds.is_empty() && !args.allow_shrink {
        let warning = format!("{}: {} is unchanged", shrunken_feeds.join("; "), path.display());
        cli::warn_with_hint(warning, "download it again; if the entries are really gone, use --allow-shrink");
        return Ok(Answer::No);
    }

    files::replace(path, &database.bytes, &Attributes::mode(0o644))
        .context(format!("writing {}", path.display()))?;
    let mut record = VulnerabilityDatabase {
        path: path.display().to_string(),
        sha256: files::sha256_hex(&database.bytes),
        size_bytes: database.bytes.len() as u64,
        records: database.records,
        by_ecosystem: database.by_ecosystem,
        feeds: database.feeds,
        left_out: counts.left_out(),
        rejected: counts.rejected,
        failed_feeds: failures.iter().map(|(name, _)| (*name).to_owned()).collect(),
        reference: None,
    };

    if let Some(reference) = &args.push {
        record.reference =
            Some(artifact::push(&registries(args)?, reference, &record, &database.bytes, key.as_ref())?);
    }

    out.emit(&record)?;
    Ok(Answer::from(failures.is_empty()))
}

/// Refreshes the public feeds and adds them. Returns the names and errors of those that failed.
fn add_public_feeds(
    args: &Args,
    database: &Path,
    feeds: &[PublicFeed],
    collector: &mut Collector,
) -> cli::Result<Vec<(&'static str, Error)>> {
    let mut failures = Vec::new();
    if feeds.is_empty() {
        return Ok(failures);
    }

    let cache = args.cache.clone().unwrap_or_else(|| database.with_added_extension("feeds"));
    let downloader = Downloader::new(&cache, args.feed_mirror.as_deref(), &args.registries.access()?)?;
    let progress = cli::Progress::default();
    for (number, feed) in (1..).zip(feeds) {
        progress.update(format!("feed {number} of {}: {}", feeds.len(), feed.name));
        let refreshed = downloader.refresh(feed);
        // If the refresh has failed, this adds the previous copy.
        let added = downloader.cached(feed).map_or(Ok(()), |copy| collector.add_feed(&copy));
        if added.as_ref().is_err_and(|error| error.kind() == FaultKind::Invalid) {
            downloader.discard(feed)?;
        }
        failures.extend(refreshed.and(added).err().map(|error| (feed.name, error)));
    }

    Ok(failures)
}

fn create_default_dir(args: &Args, database: &Path) -> cli::Result<()> {
    if args.output.is_some() {
        return Ok(());
    }
    let Some(dir) = database.parent() else { return Ok(()) };
    std::fs::create_dir_all(dir).context(format!("creating {}", dir.display()))
}

fn registries(args: &Args) -> cli::Result<Registries> {
    Registries::new(args.registries.access()?).context("reading arguments")
}

fn signing_key(args: &Args) -> cli::Result<Option<PrivateKey>> {
    let Some(source) = &args.key else { return Ok(None) };
    let password = match &args.password {
        Some(source) => cli::read_secret(source)?,
        None => std::env::var("COSIGN_PASSWORD").unwrap_or_default(),
    };
    PrivateKey::parse(&cli::read_secret_bytes(source)?, &password).map(Some).context("reading --key")
}

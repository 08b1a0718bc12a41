//! Lists the configured feeds, adds their entries to the database and counts the outcomes.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use advisories::feed::{self, SkipReason};
use advisories::{Builder, BuiltDatabase};
use cli::{Context, Error, RejectWriter, Result};
use delivery_records::VulnerabilityFeed;
use records::Reject;

use crate::Args;
use crate::catalog::PublicFeed;
use crate::entries::{
    Entry, FeedFormat, MAX_FILE_BYTES, file_extension, is_osv, read_all, read_decoded,
    strip_compression_suffix,
};
use crate::tree::{checksum, list_files};

/// Size limit of the decompressed EPSS and KEV lists.
const MAX_LIST_BYTES: u64 = 256 << 20;
/// The number of invalid entries that warnings name.
const MAX_WARNINGS: u64 = 20;

/// A configured feed that has not been read yet.
pub(crate) struct Feed {
    pub(crate) name: String,
    pub(crate) format: FeedFormat,
    pub(crate) paths: Vec<PathBuf>,
    /// The time of the download; `None` for the user's own files.
    pub(crate) fetched_at: Option<String>,
}

/// Returns the local feeds named on the command line. Their names must differ from each other and from those
/// in `public`.
pub(crate) fn from_args(args: &Args, public: &[PublicFeed]) -> Result<Vec<Feed>> {
    let mut feeds: Vec<Feed> = Vec::new();
    for spec in &args.osv {
        let path = spec.split_once('=').map_or(spec.as_str(), |(_, path)| path);
        let default_name =
            Path::new(strip_compression_suffix(path)).file_stem().unwrap_or_default().to_string_lossy();
        let name = spec.split_once('=').map_or(default_name.as_ref(), |(name, _)| name).to_owned();
        feeds.push(Feed { name, format: FeedFormat::Osv, paths: vec![path.into()], fetched_at: None });
    }

    for (name, format, paths) in [
        ("rustsec", FeedFormat::Rustsec, args.rustsec.as_slice()),
        ("alpine-secdb", FeedFormat::Secdb, &args.secdb),
        ("debian-tracker", FeedFormat::Tracker, &args.debian_tracker),
        ("debian-announcements", FeedFormat::Announcements, &args.dsa),
        ("amazon-updateinfo", FeedFormat::Updateinfo, &args.updateinfo),
        ("oval", FeedFormat::Oval, &args.oval),
        ("photon-metadata", FeedFormat::Photon, &args.photon),
        ("nvd", FeedFormat::Nvd, &args.nvd),
        ("kev", FeedFormat::Kev, args.kev.as_slice()),
        ("epss", FeedFormat::Epss, args.epss.as_slice()),
    ] {
        if !paths.is_empty() {
            feeds.push(Feed { name: name.into(), format, paths: paths.to_vec(), fetched_at: None });
        }
    }

    let mut names: Vec<&str> =
        feeds.iter().map(|feed| feed.name.as_str()).chain(public.iter().map(|feed| feed.name)).collect();
    names.sort_unstable();
    if let Some([duplicate, _]) = names.array_windows().find(|[name, next]| name == next) {
        let error = Error::invalid("reading feeds", format!("two feeds are named {duplicate:?}"));
        return Err(error.hint(format!("rename one of them: --osv NAME={duplicate}")));
    }
    Ok(feeds)
}

#[derive(Debug, Default)]
pub(crate) struct Counts {
    added_count: u64,
    left_out: BTreeMap<SkipReason, u64>,
    pub(crate) rejected: u64,
    pub(crate) withdrawn_by_feed: BTreeMap<String, u64>,
}

impl Counts {
    pub(crate) fn left_out(&self) -> BTreeMap<String, u64> {
        let name = |reason: &SkipReason| match reason {
            SkipReason::Withdrawn => "withdrawn",
            SkipReason::NoPackage => "no_package",
            SkipReason::NoVerdict => "no_verdict",
        };
        self.left_out.iter().map(|(reason, count)| (name(reason).to_owned(), *count)).collect()
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let left_out = self.left_out.values().sum::<u64>();
        let Self { added_count, rejected, .. } = self;
        let total = added_count + left_out + rejected;
        write!(
            f,
            "{total} entries = {added_count} in the database + {left_out} left out + {rejected} rejected"
        )
    }
}

/// Collects the entries of all feeds into a database.
pub(crate) struct Collector {
    builder: Builder,
    counts: Counts,
    as_of: Option<String>,
    rejects: Option<RejectWriter>,
    warning_count: u64,
}

impl Collector {
    pub(crate) fn new(as_of: Option<String>, reject: Option<&Path>) -> Result<Self> {
        let rejects = reject.map(RejectWriter::create).transpose()?;
        Ok(Self { builder: Builder::default(), counts: Counts::default(), as_of, rejects, warning_count: 0 })
    }

    /// Adds a feed. One that is missing or damaged adds nothing.
    pub(crate) fn add_feed(&mut self, feed: &Feed) -> Result<()> {
        match feed.format {
            FeedFormat::Kev => self.add_kev(feed),
            FeedFormat::Epss => self.add_epss(feed),
            FeedFormat::Nvd => self.add_nvd(feed),
            _ => self.add_advisories(feed),
        }
    }

    fn add_advisories(&mut self, feed: &Feed) -> Result<()> {
        let is_feed_file = |name: &str| match (feed.format, file_extension(name).as_str()) {
            (FeedFormat::Osv, extension) => is_osv(extension),
            (FeedFormat::Rustsec, extension) => extension == "md" && name.contains('/'),
            (FeedFormat::Secdb, extension) => extension == "json" || extension == "yaml",
            (FeedFormat::Oval | FeedFormat::Updateinfo, extension) => extension == "xml",
            (FeedFormat::Announcements, _) => name.ends_with("list") && !name.starts_with("CVE"),
            (_, extension) => extension == "json" && !name.ends_with("photon_versions.json"),
        };

        let members = list_files(&feed.paths, is_feed_file)?;
        let files = read_all(feed.format, &members)?;
        if files.iter().all(|file| file.entries.is_empty()) {
            let context = format!("reading {}", feed.paths[0].display());
            return Err(Error::invalid(context, format!("it has no entry for {}", feed.name)));
        }

        // Rejecting a damaged file hides how much is missing, so only `--reject` allows it, for local files.
        if self.rejects.is_none() || feed.fetched_at.is_some() {
            for (member, entry) in members
                .iter()
                .zip(&files)
                .flat_map(|(member, file)| file.entries.iter().map(move |entry| (member, entry)))
            {
                if let Some(invalid) =
                    entry.parse_result.as_ref().err().filter(|invalid| invalid.is_file_damaged)
                {
                    let context = format!("reading {}", location(&member.path, entry));
                    let error = Error::invalid(context, format!("line {}: {}", entry.line, invalid.reason));
                    return Err(error.hint("download it again; --reject FILE keeps broken entries"));
                }
            }
        }

        // Rejecting every entry individually would produce a database without this feed, so fail instead.
        let entries = || files.iter().flat_map(|file| &file.entries);
        if entries().all(|entry| entry.parse_result.is_err()) {
            let context = format!("reading {}", feed.paths[0].display());
            let reason = entries()
                .find_map(|entry| entry.parse_result.as_ref().err())
                .map_or("", |invalid| &invalid.reason);
            return Err(Error::invalid(context, format!("no valid entry in it: {reason}")));
        }

        let file_checksums =
            members.iter().zip(&files).map(|(member, file)| (member.name.as_str(), file.sha256.as_str()));
        let sha256 = checksum(file_checksums);
        let valid_entries =
            files.iter().flat_map(|file| &file.entries).filter_map(|entry| entry.parse_result.as_ref().ok());
        let withdrawn_entries =
            valid_entries.clone().filter(|item| item.content == Err(SkipReason::Withdrawn));
        self.counts.withdrawn_by_feed.insert(feed.name.clone(), withdrawn_entries.count() as u64);

        let now =
            advisories::normalize_timestamp(&cli::rfc3339(SystemTime::now()).to_string()).unwrap_or_default();
        let modified_times = valid_entries.filter_map(|item| advisories::normalize_timestamp(&item.modified));
        let date = self.stated_date(feed).or_else(|| newest_time(modified_times, &now));
        let feed_info = VulnerabilityFeed { name: feed.name.clone(), date, sha256, records: 0 };
        self.builder.start_feed(feed_info, feed.format == FeedFormat::Tracker);

        for (member, file) in members.iter().zip(files) {
            // Advisories for the compiler and the standard library do not concern a crate.
            let is_crate = feed.format != FeedFormat::Rustsec || !member.name.starts_with("rust/");
            for entry in file.entries {
                self.add_entry(&member.path, entry, is_crate)?;
            }
        }
        Ok(())
    }

    fn add_entry(&mut self, path: &Path, entry: Entry, is_crate: bool) -> Result<()> {
        let location = location(path, &entry);
        match entry.parse_result {
            Ok(item) => match item.content {
                Err(reason) => *self.counts.left_out.entry(reason).or_default() += 1,
                Ok(_) if !is_crate => *self.counts.left_out.entry(SkipReason::NoPackage).or_default() += 1,
                Ok(advisory) => {
                    for warning in &item.warnings {
                        self.warn(&format!("{location}: {warning}"));
                    }
                    self.builder.add_packed(advisory);
                    self.counts.added_count += 1;
                }
            },
            Err(invalid) => self.reject(&location, entry.line, &invalid.bytes, &invalid.reason)?,
        }

        Ok(())
    }

    /// Writes an invalid entry to the reject file, or else names it in a warning.
    fn reject(&mut self, location: &str, line: u64, bytes: &[u8], reason: &str) -> Result<()> {
        self.counts.rejected += 1;
        let Some(rejects) = &mut self.rejects else {
            // For an entry of a list, `bytes` is its ID.
            let id = str::from_utf8(bytes).ok().filter(|id| !id.is_empty() && !id.contains([' ', '\n', '"']));
            let position = id.map_or_else(|| format!("line {line}"), str::to_owned);
            self.warn(&format!("{location}: {position}: the entry is rejected: {reason}"));
            return Ok(());
        };

        // A record is one line, also for an entry that was indented.
        let compact = if bytes.contains(&b'\n') {
            serde_json::from_slice::<serde_json::Value>(bytes).ok()
        } else {
            None
        };
        let compact = compact.map(|entry| entry.to_string());
        let bytes = compact.as_ref().map_or(bytes, String::as_bytes);
        rejects.write(&Reject {
            error: format!("{location}: {reason}"),
            ..Reject::new(line, bytes, bytes.len() as u64)
        })
    }

    fn warn(&mut self, message: &str) {
        self.warning_count += 1;
        if self.warning_count <= MAX_WARNINGS {
            cli::warn(message);
        } else {
            cli::verbose(message);
        }
    }

    fn add_kev(&mut self, feed: &Feed) -> Result<()> {
        let path = &feed.paths[0];
        let (kev_text, sha256) = read_list(path)?;
        let catalog = feed::parse_kev(&kev_text).invalid(format!("reading {}", path.display()))?;
        if catalog.cves.is_empty() {
            return Err(empty_list_error(path));
        }
        self.start_auxiliary_feed(feed, &catalog.date, sha256);
        self.builder.add_exploited(catalog.cves);
        Ok(())
    }

    fn add_epss(&mut self, feed: &Feed) -> Result<()> {
        let path = &feed.paths[0];
        let (epss_text, sha256) = read_list(path)?;
        let mut scores = Vec::new();
        let date = feed::parse_epss(&epss_text, |score| scores.push(score));
        let date = date.invalid(format!("reading {}", path.display()))?;
        if scores.is_empty() {
            return Err(empty_list_error(path));
        }

        for score in scores {
            self.builder.set_epss(score.cve, score.ppm);
        }

        self.start_auxiliary_feed(feed, &date, sha256);
        Ok(())
    }

    /// Reads one file at a time, because a year unpacks to hundreds of megabytes.
    fn add_nvd(&mut self, feed: &Feed) -> Result<()> {
        let members = list_files(&feed.paths, |name| file_extension(name) == "json")?;
        let mut vectors = Vec::new();
        let mut checksums = Vec::new();
        let mut date = String::new();
        for member in &members {
            let (bytes, sha256) = read_decoded(&member.path, MAX_FILE_BYTES)?;
            let timestamp = feed::parse_nvd(&bytes, |cve, vector| vectors.push((cve, vector)));
            date = date.max(timestamp.invalid(format!("reading {}", member.path.display()))?);
            checksums.push(sha256);
        }

        if vectors.is_empty() {
            return Err(empty_list_error(&feed.paths[0]));
        }
        for (cve, vector) in vectors {
            self.builder.set_fallback_vector(cve, vector);
        }

        let listing =
            members.iter().zip(&checksums).map(|(member, sha256)| (member.name.as_str(), sha256.as_str()));
        self.start_auxiliary_feed(feed, &date, checksum(listing));
        Ok(())
    }

    /// Returns the date of `--as-of`, or else that of the download.
    fn stated_date(&self, feed: &Feed) -> Option<String> {
        self.as_of.clone().or_else(|| feed.fetched_at.clone())
    }

    fn start_auxiliary_feed(&mut self, feed: &Feed, date: &str, sha256: String) {
        let date = self.stated_date(feed).or_else(|| advisories::normalize_timestamp(date));
        self.builder
            .start_feed(VulnerabilityFeed { name: feed.name.clone(), date, sha256, records: 0 }, false);
    }

    pub(crate) fn finish(mut self) -> Result<(BuiltDatabase, Counts)> {
        if self.warning_count > MAX_WARNINGS {
            let warning = format!("{} more entries are invalid", self.warning_count - MAX_WARNINGS);
            cli::warn_with_hint(warning, "-v names them");
        }
        self.rejects.as_mut().map_or(Ok(()), RejectWriter::flush)?;
        Ok((self.builder.build(), self.counts))
    }
}

/// Returns the file of an entry, and its member if that is a zip archive.
fn location(path: &Path, entry: &Entry) -> String {
    if entry.member.is_empty() {
        path.display().to_string()
    } else {
        format!("{}!/{}", path.display(), entry.member)
    }
}

fn empty_list_error(path: &Path) -> Error {
    Error::invalid(format!("reading {}", path.display()), "it lists no CVE").hint("download it again")
}

/// Returns the newest time that is not in the future, since a future date would keep the feed from ever
/// becoming stale. If all times are in the future, the local clock is wrong, and the newest is returned.
fn newest_time(times: impl Iterator<Item = String>, now: &str) -> Option<String> {
    times.map(|time| (time.as_str() <= now, time)).max().map(|(_, time)| time)
}

/// Returns the decompressed text of a list and the checksum of its file.
fn read_list(path: &Path) -> Result<(String, String)> {
    let context = || format!("reading {}", path.display());
    let (list_bytes, sha256) = read_decoded(path, MAX_LIST_BYTES)?;
    Ok((String::from_utf8(list_bytes).invalid(context())?, sha256))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn future_entry_does_not_set_the_feed_date() {
        let newest =
            |times: &[&str]| newest_time(times.iter().map(ToString::to_string), "2026-12-17T10:00:00Z");
        let older_time = "2026-05-01T00:00:00Z";
        let newer_time = "2026-06-01T00:00:00Z";
        let future = "2062-06-01T00:00:00Z";
        assert_eq!(newest(&[older_time, future, newer_time]).as_deref(), Some(newer_time));
        assert_eq!(newest(&[future]).as_deref(), Some(future));
        assert_eq!(newest(&[]), None);
    }
}

//! Which feeds there are, and what becomes of their entries.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use advisories::feed::{self, EntryContent, SkipReason};
use advisories::{Builder, BuiltDatabase};
use cli::{Context, Error, RejectWriter, Result};
use image_records::VulnerabilityFeed;
use records::Reject;

use crate::Args;
use crate::entries::{Entry, Form, ending, is_osv, read_all, unpacked, whole};
use crate::tree::{checksum, members};

/// What both scores and lists of exploited vulnerabilities are far below, bytes, unpacked.
const LARGEST_LIST: u64 = 256 << 20;

/// A feed, before it is read.
pub(crate) struct Feed {
    name: String,
    form: Form,
    paths: Vec<PathBuf>,
}

/// The feeds somebody asked for.
pub(crate) fn named(args: &Args) -> Result<Vec<Feed>> {
    let mut feeds: Vec<Feed> = Vec::new();
    for given in &args.osv {
        let path = given.split_once('=').map_or(given.as_str(), |(_, path)| path);
        let own = Path::new(unpacked(path)).file_stem().unwrap_or_default().to_string_lossy();
        let name = given.split_once('=').map_or(own.as_ref(), |(name, _)| name).to_owned();
        feeds.push(Feed { name, form: Form::Osv, paths: vec![path.into()] });
    }
    for (name, form, paths) in [
        ("rustsec", Form::Rustsec, &args.rustsec),
        ("alpine-secdb", Form::Secdb, &args.secdb),
        ("debian-tracker", Form::Tracker, &args.debian_tracker),
        ("debian-announcements", Form::Announcements, &args.dsa),
    ] {
        if !paths.is_empty() {
            feeds.push(Feed { name: name.into(), form, paths: paths.clone() });
        }
    }
    let mut names: Vec<&str> = feeds.iter().map(|feed| feed.name.as_str()).collect();
    names.sort_unstable();
    if let Some([twice, ..]) = names.windows(2).find(|pair| pair[0] == pair[1]) {
        let error = Error::invalid("reading feeds", format!("two feeds are named {twice:?}"));
        return Err(error.hint(format!("rename one of them: --osv NAME={twice}")));
    }
    Ok(feeds)
}

/// Entries by what became of them.
#[derive(Debug, Default)]
pub(crate) struct Counts {
    taken: u64,
    left_out: BTreeMap<SkipReason, u64>,
    pub(crate) rejected: u64,
    pub(crate) withdrawn_by_feed: BTreeMap<String, u64>,
}

impl Counts {
    pub(crate) fn left_out(&self) -> BTreeMap<String, u64> {
        let name = |why: &SkipReason| match why {
            SkipReason::Withdrawn => "withdrawn",
            SkipReason::NoPackage => "no_package",
            SkipReason::NoVerdict => "no_verdict",
        };
        self.left_out.iter().map(|(why, count)| (name(why).to_owned(), *count)).collect()
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let left_out = self.left_out.values().sum::<u64>();
        let Self { taken, rejected, .. } = self;
        let read = taken + left_out + rejected;
        write!(to, "{read} entries = {taken} in the database + {left_out} left out + {rejected} rejected")
    }
}

/// Takes feeds in.
pub(crate) struct Collector {
    builder: Builder,
    counts: Counts,
    as_of: Option<String>,
    rejects: Option<RejectWriter>,
}

impl Collector {
    pub(crate) fn new(as_of: Option<String>, reject: Option<&Path>) -> Result<Self> {
        let rejects = reject.map(RejectWriter::create).transpose()?;
        Ok(Self { builder: Builder::default(), counts: Counts::default(), as_of, rejects })
    }

    pub(crate) fn take(&mut self, feed: &Feed) -> Result<()> {
        let fits = |name: &str| match (feed.form, ending(name).as_str()) {
            (Form::Osv, ending) => is_osv(ending),
            (Form::Rustsec, ending) => ending == "md" && name.contains('/'),
            (Form::Secdb, ending) => ending == "json" || ending == "yaml",
            (Form::Tracker, ending) => ending == "json",
            (Form::Announcements, _) => name.ends_with("list") && !name.starts_with("CVE"),
        };
        let members = members(&feed.paths, fits)?;
        let files = read_all(feed.form, &members)?;
        if files.iter().all(|file| file.entries.is_empty()) {
            let doing = format!("reading {}", feed.paths[0].display());
            return Err(Error::invalid(doing, format!("it has no entry for {}", feed.name)));
        }
        // Put aside one by one, they would leave a database that knows nothing of all this.
        let entries = || files.iter().flat_map(|file| &file.entries);
        if self.rejects.is_some() && entries().all(|entry| entry.read.is_err()) {
            let doing = format!("reading {}", feed.paths[0].display());
            let why = entries().find_map(|entry| entry.read.as_ref().err()).map_or("", |broken| &broken.why);
            return Err(Error::invalid(doing, format!("no valid entry in it: {why}")));
        }
        let sums =
            members.iter().zip(&files).map(|(member, file)| (member.name.as_str(), file.sha256.as_str()));
        let sha256 = checksum(sums);
        let items = files.iter().flat_map(|file| &file.entries).filter_map(|entry| entry.read.as_ref().ok());
        let withdrawn =
            items.clone().filter(|item| item.content == EntryContent::Skipped(SkipReason::Withdrawn));
        self.counts.withdrawn_by_feed.insert(feed.name.clone(), withdrawn.count() as u64);
        let now =
            advisories::normalize_timestamp(&cli::rfc3339(SystemTime::now()).to_string()).unwrap_or_default();
        let modified = items.filter_map(|item| advisories::normalize_timestamp(&item.modified));
        let date = self.as_of.clone().or_else(|| newest(modified, &now));
        let begun = VulnerabilityFeed { name: feed.name.clone(), date, sha256, records: 0 };
        self.builder.start_feed(begun, feed.form == Form::Tracker);
        for (member, file) in members.iter().zip(files) {
            // Advisories on the compiler and its library speak of no crate.
            let is_crate = feed.form != Form::Rustsec || !member.name.starts_with("rust/");
            for entry in file.entries {
                self.entry(&member.path, entry, is_crate)?;
            }
        }
        Ok(())
    }

    fn entry(&mut self, path: &Path, entry: Entry, is_crate: bool) -> Result<()> {
        let mut place = path.display().to_string();
        if !entry.member.is_empty() {
            place = format!("{place}!/{}", entry.member);
        }
        match entry.read {
            Ok(item) => match item.content {
                EntryContent::Skipped(why) => *self.counts.left_out.entry(why).or_default() += 1,
                EntryContent::Advisory(_) if !is_crate => {
                    *self.counts.left_out.entry(SkipReason::NoPackage).or_default() += 1;
                }
                EntryContent::Advisory(advisory) => {
                    self.builder.add(*advisory).invalid(format_args!("reading {place}"))?;
                    self.counts.taken += 1;
                }
            },
            Err(broken) => self.reject(&place, entry.line, &broken.bytes, &broken.why)?,
        }
        Ok(())
    }

    /// Puts an entry aside; without a place for it, the run ends here.
    fn reject(&mut self, place: &str, line: u64, bytes: &[u8], why: &str) -> Result<()> {
        let Some(rejects) = &mut self.rejects else {
            let error = Error::invalid(format!("reading {place}"), format!("line {line}: {why}"));
            return Err(error.hint("--reject FILE keeps broken entries"));
        };
        self.counts.rejected += 1;
        rejects.write(&Reject {
            error: format!("{place}: {why}"),
            ..Reject::new(line, bytes, bytes.len() as u64)
        })
    }

    pub(crate) fn kev(&mut self, path: &Path) -> Result<()> {
        let (text, sha256) = list(path)?;
        let known = feed::parse_kev(&text).invalid(format!("reading {}", path.display()))?;
        if known.cves.is_empty() {
            return Err(empty_list(path));
        }
        self.builder.start_feed(self.side("kev", &known.date, sha256), false);
        self.builder.add_exploited(known.cves);
        Ok(())
    }

    pub(crate) fn epss(&mut self, path: &Path) -> Result<()> {
        let (text, sha256) = list(path)?;
        let mut is_empty = true;
        let date = feed::parse_epss(&text, |score| {
            is_empty = false;
            self.builder.set_epss(score.cve, score.ppm);
        });
        let date = date.invalid(format!("reading {}", path.display()))?;
        if is_empty {
            return Err(empty_list(path));
        }
        self.builder.start_feed(self.side("epss", &date, sha256), false);
        Ok(())
    }

    fn side(&self, name: &str, date: &str, sha256: String) -> VulnerabilityFeed {
        let date = self.as_of.clone().or_else(|| advisories::normalize_timestamp(date));
        VulnerabilityFeed { name: name.into(), date, sha256, records: 0 }
    }

    pub(crate) fn finish(mut self) -> Result<(BuiltDatabase, Counts)> {
        self.rejects.as_mut().map_or(Ok(()), RejectWriter::flush)?;
        Ok((self.builder.build(), self.counts))
    }
}

fn empty_list(path: &Path) -> Error {
    Error::invalid(format!("reading {}", path.display()), "it lists no CVE").hint("download it again")
}

/// The newest of these times. One that is yet to come would keep a feed young for
/// ever: it counts only where all are, as then it is the clock that is wrong.
fn newest(times: impl Iterator<Item = String>, now: &str) -> Option<String> {
    times.map(|time| (time.as_str() <= now, time)).max().map(|(_, time)| time)
}

/// The text of a list, compressed or not, and the checksum of its file.
fn list(path: &Path) -> Result<(String, String)> {
    let doing = || format!("reading {}", path.display());
    let (text, sha256) = whole(path, LARGEST_LIST)?;
    Ok((String::from_utf8(text).invalid(doing())?, sha256))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_that_is_yet_to_come_makes_no_feed_young() {
        let newest = |times: &[&str]| newest(times.iter().map(ToString::to_string), "2026-12-17T10:00:00Z");
        let (old, new, ahead) = ("2026-05-01T00:00:00Z", "2026-06-01T00:00:00Z", "2062-06-01T00:00:00Z");
        assert_eq!(newest(&[old, ahead, new]).as_deref(), Some(new));
        assert_eq!(newest(&[ahead]).as_deref(), Some(ahead));
        assert_eq!(newest(&[]), None);
    }
}

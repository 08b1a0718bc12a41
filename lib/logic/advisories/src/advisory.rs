//! What a feed says of one vulnerability, before it is in the database.

use std::collections::BTreeMap;

use records::{PackageType, Severity};
use version::Scheme;

use crate::feed::Malformed;
use crate::record::Span;

/// An entry of a feed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Advisory {
    /// The feed's own name of it, such as `GHSA-jfh8-c2jp-5v3q`.
    pub id: String,
    /// The names others have for the same. A feed may fix several at once:
    /// each CVE among them is a vulnerability of its own.
    pub aliases: Vec<String>,
    /// What it is about, in one line; empty if the feed does not say.
    pub summary: String,
    /// The CVSS vector; null if there is none.
    pub cvss: Option<String>,
    /// How bad it is, by the vector or in the feed's own words.
    pub severity: Severity,
    /// A distribution's rating of each CVE, where the advisory fixes several.
    pub ratings: BTreeMap<String, Severity>,
    /// Whether the feed classifies it as malware; [`crate::is_malware`] looks at IDs and title.
    pub is_malware: bool,
    /// When it was published, RFC 3339; empty if not known.
    pub published: String,
    /// Where more can be read.
    pub reference: Option<String>,
    /// The packages that have it.
    pub affected: Vec<Affected>,
}

impl Advisory {
    /// Makes sure that every version is one, and brings what it says into its shortest form.
    ///
    /// # Errors
    /// Fails, with the reason, if a version is none in its ecosystem.
    pub fn check(&mut self) -> Result<(), Malformed> {
        self.affected.iter_mut().try_for_each(Affected::check)?;
        self.affected.sort();
        self.affected.dedup();
        Ok(())
    }
}

/// A package that has a vulnerability in some versions.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Affected {
    /// Its kind.
    pub kind: PackageType,
    /// The distribution and its release, such as `debian-12`; empty for packages of languages.
    pub distro: String,
    /// Its name; of distributions' packages, the source package's.
    pub name: String,
    /// The versions that have it, by ranges,
    pub ranges: Vec<Range>,
    /// or one by one.
    pub versions: Vec<String>,
    /// When a version without it was released, RFC 3339; empty if not known.
    pub fixed_since: String,
    /// How bad the distribution finds it in this package; unknown if it does not say.
    pub severity: Severity,
}

impl Affected {
    /// Single versions that are in a range need not stand there again.
    fn check(&mut self) -> Result<(), Malformed> {
        let Self { name, ranges, versions, .. } = self;
        let scheme = Scheme::for_package_type(self.kind);
        let about = |why: version::ParseError| Malformed(format!("{name}: {why}"));
        for range in &*ranges {
            let end = match &range.until {
                Until::Open => "",
                Until::Fixed(end) | Until::Last(end) | Until::Before(end) => end,
            };
            for version in [range.from.as_str(), end].into_iter().filter(|version| !version.is_empty()) {
                scheme.parse(version).map_err(about)?;
            }
        }
        let mut outside = Vec::new();
        for version in &*versions {
            let read = scheme.parse(version).map_err(about)?.normalized();
            if !ranges.iter().any(|range| Span::of(range).holds(scheme, &read)) {
                outside.push(version.clone());
            }
        }
        outside.sort();
        outside.dedup();
        *versions = outside;
        Ok(())
    }
}

/// Versions from one on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Range {
    /// The first one; empty for all from the beginning.
    pub from: String,
    /// Where they end.
    pub until: Until,
}

/// Where a range ends.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Until {
    /// Nowhere yet.
    Open,
    /// Before this version, which is the first without the fault.
    Fixed(String),
    /// With this version; the next one may have the fault as well.
    Last(String),
    /// Before this version, of which nothing is said.
    Before(String),
}

impl Range {
    /// As people read it: `>= 1.0.0, < 1.0.7`.
    pub fn text(&self) -> String {
        let from = if self.from.is_empty() { String::new() } else { format!(">= {}", self.from) };
        let until = match &self.until {
            Until::Open => String::new(),
            Until::Fixed(version) | Until::Before(version) => format!("< {version}"),
            Until::Last(version) => format!("<= {version}"),
        };
        match (from.as_str(), until.as_str()) {
            ("", "") => "every version".to_owned(),
            ("", one) | (one, "") => one.to_owned(),
            (from, until) => format!("{from}, {until}"),
        }
    }
}

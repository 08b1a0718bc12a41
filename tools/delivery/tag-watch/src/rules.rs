//! Filters and ranks tags.

use std::borrow::Cow;
use std::time::SystemTime;

use regex::Regex;
use version::{Constraint, SemanticVersion};

/// The way tags are ranked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Strategy {
    /// Highest version by semver.org.
    Semver,
    /// Latest creation time.
    Newest,
    /// Highest number; parts between dots or dashes are compared in order.
    Numeric,
    /// Last in alphabetical order.
    Lexical,
    /// A new image behind the same tag.
    Digest,
}

/// The user's rules for filtering and ranking tags.
#[derive(Clone, Debug)]
pub(crate) struct Rules {
    pub(crate) strategy: Strategy,
    pub(crate) constraint: Option<Constraint>,
    pub(crate) prereleases: bool,
    pub(crate) allow: Vec<Regex>,
    pub(crate) ignore: Vec<Regex>,
    pub(crate) extract: Option<Regex>,
}

/// The key by which tags are ordered; the greatest is the best.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rank {
    Version(SemanticVersion),
    Numbers(Vec<u64>),
    Text(String),
    CreatedAt(SystemTime),
}

/// A tag that may be selected. Among tags of equal rank the running one wins, and then the more precise one:
/// 1.20.0 rather than 1.20, which may move to another image.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Candidate {
    pub(crate) rank: Rank,
    pub(crate) is_running: bool,
    pub(crate) precision: usize,
    pub(crate) tag: String,
}

impl Rules {
    /// Returns the rank of a tag, or the code of the reason to skip it.
    pub(crate) fn rank(&self, tag: &str) -> Result<Rank, &'static str> {
        let is_match = |rule: &Regex| rule.is_match(tag);
        if is_attachment(tag) {
            return Err("attached");
        }
        if self.ignore.iter().any(is_match) {
            return Err("ignored");
        }
        if !self.allow.is_empty() && !self.allow.iter().any(is_match) {
            return Err("not_allowed");
        }
        let comparable_part = self.extract_part(tag).ok_or("not_extracted")?;
        if let Some(constraint) = &self.constraint {
            let version = parse_version(&comparable_part).ok_or("no_version")?;
            if !constraint.allows(&version, self.prereleases) {
                let is_prerelease = constraint.allows(&version, true);
                return Err(if is_prerelease { "prerelease" } else { "constraint" });
            }
        }
        self.parse_rank(&comparable_part)
    }

    /// Returns the rank of the running tag, even if the rules exclude it; `None` if it cannot be compared.
    pub(crate) fn rank_current(&self, tag: &str) -> Option<Rank> {
        self.parse_rank(self.extract_part(tag).as_deref().unwrap_or(tag)).ok()
    }

    /// Returns the variant suffix of a tag, such as `-alpine` in 1.25.3-alpine. Semver orders that tag before
    /// 1.25.3, but it is a separate image that is built for every version.
    pub(crate) fn variant_suffix<'t>(&self, current: &'t str, tags: &[String]) -> Option<&'t str> {
        if self.strategy != Strategy::Semver || self.extract.is_some() || self.prereleases {
            return None;
        }
        let suffix = &current[current.find('-')?..];
        let label = suffix[1..].trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '.');
        let is_name = label.len() > 2 && label.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-');
        let same_variant = tags
            .iter()
            .filter(|tag| *tag != current && tag.ends_with(suffix) && parse_version(tag).is_some());
        (is_name
            && parse_version(current).is_some()
            && !PRERELEASE_LABELS.contains(&label)
            && same_variant.count() > 0)
            .then_some(suffix)
    }

    fn parse_rank(&self, text: &str) -> Result<Rank, &'static str> {
        match self.strategy {
            Strategy::Semver => parse_version(text).map(Rank::Version).ok_or("no_version"),
            Strategy::Numeric => parse_numbers(text).map(Rank::Numbers).ok_or("no_number"),
            Strategy::Lexical | Strategy::Newest | Strategy::Digest => Ok(Rank::Text(text.to_owned())),
        }
    }

    /// Returns the part of a tag to compare: the capture groups of `--extract`, joined with dots.
    fn extract_part<'t>(&self, tag: &'t str) -> Option<Cow<'t, str>> {
        let Some(rule) = &self.extract else { return Some(tag.into()) };
        let captures = rule.captures(tag)?;
        let groups: Vec<_> = captures.iter().skip(1).flatten().map(|group| group.as_str()).collect();
        Some(if groups.is_empty() { captures.get(0)?.as_str().into() } else { groups.join(".").into() })
    }
}

/// Suffixes that mark a pre-release rather than an image variant.
const PRERELEASE_LABELS: [&str; 12] = [
    "alpha",
    "beta",
    "rc",
    "pre",
    "preview",
    "dev",
    "snapshot",
    "canary",
    "nightly",
    "next",
    "test",
    "milestone",
];

/// Whether a tag holds a signature or SBOM. These are stored next to images as `sha256-…`, and cannot run.
fn is_attachment(tag: &str) -> bool {
    let digest = ["sha256-", "sha512-"].iter().find_map(|algorithm| tag.strip_prefix(algorithm));
    digest
        .is_some_and(|digest| digest.len() >= 64 && digest[..64].bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// A lone number of this size or more is a date, a build or an all-digit commit, not a version: 20260131,
/// 1234567.
const MIN_BUILD_NUMBER: u64 = 100_000;

fn parse_version(text: &str) -> Option<SemanticVersion> {
    let version: SemanticVersion = text.parse().ok()?;
    (version.precision > 1 || version.numbers[0] < MIN_BUILD_NUMBER).then_some(version)
}

fn parse_numbers(text: &str) -> Option<Vec<u64>> {
    let text = text.strip_prefix('v').unwrap_or(text);
    let is_number = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    text.split(['.', '-', '_']).map(|part| part.parse().ok().filter(|_| is_number(part))).collect()
}

/// Translates a shell glob (`*`, `?`, `[a-z]`, `[!0-9]`) into a regular expression.
pub(crate) fn parse_glob(text: &str) -> Result<Regex, String> {
    let (mut pattern, mut chars) = (String::from("^"), text.chars());
    while let Some(c) = chars.next() {
        match c {
            '*' => pattern.push_str(".*"),
            '?' => pattern.push('.'),
            '[' => {
                let bracket_text: String = chars.by_ref().take_while(|c| *c != ']').collect();
                let (negation, set) =
                    bracket_text.strip_prefix(['!', '^']).map_or(("", &*bracket_text), |set| ("^", set));
                pattern.push_str(&format!("[{negation}{}]", regex::escape(set).replace("\\-", "-")));
            }
            _ => pattern.push_str(&regex::escape(&c.to_string())),
        }
    }
    Regex::new(&(pattern + "$")).map_err(|_| format!("`{text}` is not a pattern such as *-debug"))
}

/// Finds a pre-release that looks newer than the chosen one but ranks lower: semver compares letter by
/// letter, so `rc9` comes after `rc10`.
pub(crate) fn misordered_prerelease<'c>(chosen: &Rank, other_candidates: &'c [Candidate]) -> Option<&'c str> {
    let Rank::Version(chosen) = chosen else { return None };
    let (name, number) = split_prerelease(&chosen.prerelease)?;
    let is_later = |other: &&Candidate| match &other.rank {
        Rank::Version(other) if other.numbers == chosen.numbers => split_prerelease(&other.prerelease)
            .is_some_and(|(other_name, other_number)| other_name == name && other_number > number),
        _ => false,
    };
    other_candidates.iter().find(is_later).map(|other| &*other.tag)
}

/// Splits `rc10` into name and number. Returns `None` for `rc.10`, which semver already orders by number.
fn split_prerelease(prerelease: &str) -> Option<(&str, u64)> {
    let name = prerelease.trim_end_matches(|letter: char| letter.is_ascii_digit());
    let number = prerelease[name.len()..].parse().ok()?;
    name.ends_with(|letter: char| letter.is_ascii_alphabetic()).then_some((name, number))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rules(strategy: Strategy) -> Rules {
        let constraint = (strategy == Strategy::Semver).then(|| "".parse().unwrap());
        let (allow, ignore) = (Vec::new(), Vec::new());
        Rules { strategy, constraint, prereleases: false, allow, ignore, extract: None }
    }

    fn best_tag<'t>(rules: &Rules, tags: &[&'t str]) -> &'t str {
        let ranked_tags = tags.iter().filter_map(|tag| Some((rules.rank(tag).ok()?, *tag)));
        ranked_tags.max().map_or("", |(_, tag)| tag)
    }

    #[test]
    fn a_date_a_build_and_a_commit_are_no_versions() {
        let tags = ["1.9.0", "1.10.0", "20260131", "1234567", "latest", "1.11.0-rc.1", "12e4567"];
        assert_eq!(best_tag(&rules(Strategy::Semver), &tags), "1.10.0");
        let codes = tags.map(|tag| rules(Strategy::Semver).rank(tag).err().unwrap_or_default());
        assert_eq!(codes, ["", "", "no_version", "no_version", "no_version", "prerelease", "no_version"]);
    }

    #[test]
    fn numeric_strategy_compares_numbers_by_value() {
        assert_eq!(best_tag(&rules(Strategy::Numeric), &["1.0.9", "1.0.63", "x"]), "1.0.63");
        let extract = Some(Regex::new(r"^main-[0-9a-f]+-(\d+)$").unwrap());
        let rules = Rules { extract, ..rules(Strategy::Numeric) };
        assert_eq!(best_tag(&rules, &["main-ffff-9", "main-0000-10", "fix-1-99", "11"]), "main-0000-10");
        assert_eq!(rules.rank("11"), Err("not_extracted"));
    }

    #[test]
    fn extracts_a_version_from_inside_a_tag() {
        let extract = Some(Regex::new(r"^rel_(\d+)_(\d+)").unwrap());
        let rules = Rules { extract, ..rules(Strategy::Semver) };
        assert_eq!(best_tag(&rules, &["rel_1_9", "rel_1_10", "rel_x"]), "rel_1_10");
    }

    #[test]
    fn never_selects_a_signature_tag() {
        let signature = format!("sha256-{}.sig", "f".repeat(64));
        assert_eq!(best_tag(&rules(Strategy::Lexical), &["main-1", "main-2", &signature]), "main-2");
        assert_eq!(rules(Strategy::Lexical).rank("sha256-of-x"), Ok(Rank::Text("sha256-of-x".into())));
    }

    #[test]
    fn detects_variant_suffixes_but_not_prereleases() {
        let tags = [
            "1.25.3",
            "1.25.3-alpine",
            "1.25.4-alpine",
            "1.25.4",
            "1.25.3-beta",
            "1.25.4-beta",
            "1.25.3-fix",
        ];
        let tags = tags.map(str::to_owned);
        let variant = |current| rules(Strategy::Semver).variant_suffix(current, &tags);
        assert_eq!(variant("1.25.3-alpine"), Some("-alpine"));
        for current in ["1.25.3", "1.25.3-beta", "1.25.3-fix", "latest-alpine", "latest"] {
            assert_eq!(variant(current), None, "{current}");
        }
    }

    #[test]
    fn globs_follow_shell_syntax() {
        for (pattern, matching, non_matching) in
            [("*-debug", "1.2-debug", "1.2-debug2"), ("1.?", "1.2", "112"), ("v[!0-8]*", "v9", "v7")]
        {
            let pattern = parse_glob(pattern).unwrap();
            assert!(pattern.is_match(matching) && !pattern.is_match(non_matching), "{pattern}");
        }
        assert!(parse_glob("[").is_err() && parse_glob("[z-a]").is_err());
    }

    #[test]
    fn detects_release_candidates_that_semver_misorders() {
        let rank = |text: &str| Rank::Version(text.parse().unwrap());
        let candidate =
            |tag: &str| Candidate { rank: rank(tag), is_running: false, precision: 3, tag: tag.into() };
        let other_candidates = ["1.0.0-rc10", "1.0.0-beta11", "1.1.0-rc12"].map(candidate);
        assert_eq!(misordered_prerelease(&rank("1.0.0-rc9"), &other_candidates), Some("1.0.0-rc10"));
        assert_eq!(misordered_prerelease(&rank("1.0.0-rc.9"), &other_candidates), None);
    }
}

//! Filters and ranks tags.

use std::borrow::Cow;
use std::time::SystemTime;

use regex::Regex;
use version::Constraint;

use crate::series::Series;
use crate::tag::{self, Version};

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
    Version(Version),
    Numbers(Vec<u64>),
    Text(String),
    /// The second time orders rebuilds that state the same creation time.
    CreatedAt(SystemTime, Option<SystemTime>),
}

/// A tag that may be selected. Among tags of equal rank the running one wins, and then the more precise one:
/// 1.20.0 rather than 1.20, which may move to another image. Then the one that is spelled like the running tag.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Candidate {
    pub(crate) rank: Rank,
    pub(crate) is_running: bool,
    pub(crate) precision: usize,
    /// Whether it has a leading `v` exactly if the running tag has one.
    pub(crate) has_same_spelling: bool,
    pub(crate) tag: String,
}

impl Rules {
    /// Returns the rank of a tag, or the code of the reason to skip it.
    pub(crate) fn rank(&self, tag: &str, series: Option<&Series>) -> Result<Rank, &'static str> {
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
        let version_in_series = match series {
            Some(series) => series.member_version(&comparable_part)?,
            None => None,
        };
        let version = version_in_series.or_else(|| Version::parse_semantic(&comparable_part));
        if let Some(constraint) = &self.constraint {
            let version = version.as_ref().ok_or("no_version")?;
            let prereleases = self.prereleases || series.is_some_and(|series| series.is_rebuild(version));
            if !constraint.allows(&version.semantic, prereleases) {
                let is_prerelease = constraint.allows(&version.semantic, true);
                return Err(if is_prerelease { "prerelease" } else { "constraint" });
            }
        }

        self.to_rank(&comparable_part, version)
    }

    /// Returns the best allowed tag that only its count of numbers keeps out of the series.
    pub(crate) fn best_of_other_length(&self, tags: &[String], series: &Series) -> Option<(Rank, String)> {
        let rank = |tag: &String| {
            let comparable_part = self.extract_part(tag)?;
            series.version_of_other_length(&comparable_part)?;
            Some((self.rank(tag, Series::of_version(&comparable_part).as_ref()).ok()?, tag.clone()))
        };
        tags.iter().filter_map(rank).max()
    }

    /// Returns the rank of the running tag, even if the rules exclude it; `None` if it cannot be compared.
    pub(crate) fn rank_current(&self, tag: &str) -> Option<Rank> {
        let comparable_part = self.extract_part(tag).unwrap_or(tag.into());
        self.to_rank(&comparable_part, tag::split(&comparable_part).map(|(version, _)| version)).ok()
    }

    /// Returns the series of the running tag, if the strategy has series and the tag belongs to one.
    pub(crate) fn series(&self, running_tag: &str) -> Option<Series> {
        let comparable_part = self.extract_part(running_tag)?;
        match self.strategy {
            Strategy::Semver => Series::of_version(&comparable_part),
            Strategy::Numeric => {
                parse_numbers(&comparable_part).map(|numbers| Series::Numbers(numbers.len()))
            }
            // These strategies have no notion of a version, so a filter is the user's definition of the series.
            Strategy::Newest | Strategy::Lexical if self.allow.is_empty() && self.extract.is_none() => {
                Series::of_variant(running_tag)
            }
            Strategy::Newest | Strategy::Lexical | Strategy::Digest => None,
        }
    }

    fn to_rank(&self, text: &str, version: Option<Version>) -> Result<Rank, &'static str> {
        match self.strategy {
            Strategy::Semver => version.map(Rank::Version).ok_or("no_version"),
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

/// Whether a tag holds a signature or SBOM. These are stored next to images as `sha256-…`, and cannot run.
fn is_attachment(tag: &str) -> bool {
    let digest = ["sha256-", "sha512-"].iter().find_map(|algorithm| tag.strip_prefix(algorithm));
    digest
        .is_some_and(|digest| digest.len() >= 64 && digest[..64].bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// Parses a tag that consists of numbers, separated by dots, hyphens or underscores.
pub(crate) fn parse_numbers(text: &str) -> Option<Vec<u64>> {
    let text = text.trim_prefix('v');
    let is_number = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    text.split(['.', '-', '_']).map(|part| part.parse().ok().filter(|_| is_number(part))).collect()
}

/// Translates a shell glob (`*`, `?`, `[a-z]`, `[!0-9]`) into a regular expression.
pub(crate) fn parse_glob(text: &str) -> Result<Regex, String> {
    let invalid_error = || format!("`{text}` is not a pattern such as *-debug");
    let mut pattern = String::from("^");
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match c {
            '*' => pattern.push_str(".*"),
            '?' => pattern.push('.'),
            '[' => {
                let (bracket_text, rest) = chars.as_str().split_once(']').ok_or_else(invalid_error)?;
                chars = rest.chars();
                let (negation, set) =
                    bracket_text.strip_prefix(['!', '^']).map_or(("", bracket_text), |set| ("^", set));
                pattern.push_str(&format!("[{negation}{}]", regex::escape(set).replace("\\-", "-")));
            }
            _ => pattern.push_str(&regex::escape(&c.to_string())),
        }
    }

    Regex::new(&(pattern + "$")).map_err(|_| invalid_error())
}

/// Finds a pre-release that looks newer than the chosen one but ranks lower: semver compares letter by
/// letter, so `rc9` comes after `rc10`.
pub(crate) fn misordered_prerelease<'c>(chosen: &Rank, other_candidates: &'c [Candidate]) -> Option<&'c str> {
    let Rank::Version(chosen) = chosen else { return None };
    let (name, number) = split_prerelease(&chosen.semantic.prerelease)?;
    let is_later = |other: &&Candidate| match &other.rank {
        Rank::Version(other) if other.numbers == chosen.numbers => {
            split_prerelease(&other.semantic.prerelease)
                .is_some_and(|(other_name, other_number)| other_name == name && other_number > number)
        }
        _ => false,
    };
    other_candidates.iter().find(is_later).map(|other| &*other.tag)
}

/// Splits `rc10` into name and number. Returns `None` for `rc.10`, which semver already orders by number.
fn split_prerelease(prerelease: &str) -> Option<(&str, u64)> {
    let name = prerelease.trim_end_matches(|letter: char| letter.is_ascii_digit());
    let number = prerelease[name.len()..].parse().ok()?;
    if !name.ends_with(|letter: char| letter.is_ascii_alphabetic()) {
        return None;
    }
    Some((name, number))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rules(strategy: Strategy) -> Rules {
        let constraint = if strategy == Strategy::Semver { Some("".parse().unwrap()) } else { None };
        let allow = Vec::new();
        let ignore = Vec::new();
        Rules { strategy, constraint, prereleases: false, allow, ignore, extract: None }
    }

    fn best_tag<'t>(rules: &Rules, tags: &[&'t str]) -> &'t str {
        let ranked_tags = tags.iter().filter_map(|tag| Some((rules.rank(tag, None).ok()?, *tag)));
        ranked_tags.max().map_or("", |(_, tag)| tag)
    }

    #[test]
    fn a_date_a_build_and_a_commit_are_no_versions() {
        let tags = ["1.9.0", "1.10.0", "20260131", "1234567", "latest", "1.11.0-rc.1", "12e4567"];
        assert_eq!(best_tag(&rules(Strategy::Semver), &tags), "1.10.0");
        let codes = tags.map(|tag| rules(Strategy::Semver).rank(tag, None).err().unwrap_or_default());
        assert_eq!(codes, ["", "", "no_version", "no_version", "no_version", "prerelease", "no_version"]);
    }

    #[test]
    fn numeric_strategy_compares_numbers_by_value() {
        assert_eq!(best_tag(&rules(Strategy::Numeric), &["1.0.9", "1.0.63", "x"]), "1.0.63");
        let extract = Some(Regex::new(r"^main-[0-9a-f]+-(\d+)$").unwrap());
        let rules = Rules { extract, ..rules(Strategy::Numeric) };
        assert_eq!(best_tag(&rules, &["main-ffff-9", "main-0000-10", "fix-1-99", "11"]), "main-0000-10");
        assert_eq!(rules.rank("11", None), Err("not_extracted"));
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
        assert_eq!(rules(Strategy::Lexical).rank("sha256-of-x", None), Ok(Rank::Text("sha256-of-x".into())));
    }

    fn successor<'t>(strategy: Strategy, running: &str, tags: &[&'t str]) -> &'t str {
        let rules = rules(strategy);
        let series = rules.series(running);
        let ranked_tags = tags.iter().filter_map(|tag| Some((rules.rank(tag, series.as_ref()).ok()?, *tag)));
        ranked_tags.max().map_or("", |(_, tag)| tag)
    }

    #[test]
    fn a_version_is_followed_by_one_of_its_own_series() {
        let tags = [
            "1.4.1",
            "1.5.0",
            "1.6",
            "87",
            "2026.01.31",
            "1.5.0.2",
            "1.7.0-rc.1",
            "1.4.5-fpm",
            "1.8.0-rc1-fpm",
            "1.9.0-fpm-alpine",
            "1.4.9-jdk17",
            "1.5.0-jdk21",
            "1.4.2-debian-12-r10",
            "1.4.2-debian-12-r9",
            "1.5.0-debian-13-r0",
            "alpine-1.4.7",
        ];

        for (running, expected) in [
            ("1.4.1", "1.5.0"),
            ("v1.4.1", "1.5.0"),
            ("1.5.0-rc.1", "1.5.0"),
            ("1.4", "1.6"),
            ("16", "87"),
            ("2025.12.01", "2026.01.31"),
            ("1.4.1.9", "1.5.0.2"),
            ("1.4.1-fpm", "1.4.5-fpm"),
            ("1.4.1-jdk17", "1.4.9-jdk17"),
            ("1.4.1-debian-12-r3", "1.4.2-debian-12-r10"),
            ("alpine-1.4.1", "alpine-1.4.7"),
            ("1.4.1-slim", ""),
        ] {
            assert_eq!(successor(Strategy::Semver, running, &tags), expected, "{running}");
        }
    }

    #[test]
    fn a_numbered_build_is_followed_by_later_builds_only_if_one_runs() {
        let tags = ["3.5.12", "3.5.12-0", "3.5.13-0", "3.5.13-1", "3.6.0-rc.1"];
        assert_eq!(successor(Strategy::Semver, "3.5.12-0", &tags), "3.5.13-1");
        assert_eq!(successor(Strategy::Semver, "3.5.11", &tags), "3.5.12");
    }

    #[test]
    fn other_strategies_keep_the_count_of_numbers_or_the_variant() {
        assert_eq!(successor(Strategy::Numeric, "1.2.3.9", &["1.2.3.10", "87"]), "1.2.3.10");
        assert_eq!(successor(Strategy::Lexical, "1.0-fpm", &["1.1-fpm", "1.2", "latest"]), "1.1-fpm");
    }

    #[test]
    fn globs_follow_shell_syntax() {
        for (pattern, matching, non_matching) in
            [("*-debug", "1.2-debug", "1.2-debug2"), ("1.?", "1.2", "112"), ("v[!0-8]*", "v9", "v7")]
        {
            let pattern = parse_glob(pattern).unwrap();
            assert!(pattern.is_match(matching) && !pattern.is_match(non_matching), "{pattern}");
        }
        assert!(["[", "v[0-9", "[z-a]"].iter().all(|text| parse_glob(text).is_err()));
    }

    #[test]
    fn detects_release_candidates_that_semver_misorders() {
        let rank = |text: &str| Rank::Version(Version::parse_semantic(text).unwrap());
        let candidate = |tag: &str| Candidate {
            rank: rank(tag),
            is_running: false,
            precision: 3,
            has_same_spelling: true,
            tag: tag.into(),
        };
        let other_candidates = ["1.0.0-rc10", "1.0.0-beta11", "1.1.0-rc12"].map(candidate);
        assert_eq!(misordered_prerelease(&rank("1.0.0-rc9"), &other_candidates), Some("1.0.0-rc10"));
        assert_eq!(misordered_prerelease(&rank("1.0.0-rc.9"), &other_candidates), None);
    }
}

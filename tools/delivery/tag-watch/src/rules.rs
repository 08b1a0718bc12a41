//! Which tags match, and which of two is the better one.

use std::borrow::Cow;
use std::time::SystemTime;

use regex::Regex;
use version::{Constraint, SemanticVersion};

/// What makes one tag better than another.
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

/// What somebody wants of a tag.
#[derive(Clone, Debug)]
pub(crate) struct Rules {
    pub(crate) strategy: Strategy,
    pub(crate) constraint: Option<Constraint>,
    pub(crate) prereleases: bool,
    pub(crate) allow: Vec<Regex>,
    pub(crate) ignore: Vec<Regex>,
    pub(crate) extract: Option<Regex>,
}

/// What a tag is compared by.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Weight {
    Version(SemanticVersion),
    Numbers(Vec<u64>),
    Text(String),
    Made(SystemTime),
}

/// A tag that may be chosen. Of two that weigh the same the one that runs stays; else the one
/// that says more is better: 1.20.0 rather than 1.20, which may become another image.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Candidate {
    pub(crate) weight: Weight,
    pub(crate) runs: bool,
    pub(crate) numbers: usize,
    pub(crate) tag: String,
}

impl Rules {
    /// What a tag weighs, or the word for why it is not in question.
    pub(crate) fn weigh(&self, tag: &str) -> Result<Weight, &'static str> {
        let fits = |rule: &Regex| rule.is_match(tag);
        if is_attached(tag) {
            return Err("attached");
        }
        if self.ignore.iter().any(fits) {
            return Err("ignored");
        }
        if !self.allow.is_empty() && !self.allow.iter().any(fits) {
            return Err("not_allowed");
        }
        let text = self.extracted(tag).ok_or("not_extracted")?;
        if let Some(constraint) = &self.constraint {
            let version = version(&text).ok_or("no_version")?;
            if !constraint.allows(&version, self.prereleases) {
                let is_early = constraint.allows(&version, true);
                return Err(if is_early { "prerelease" } else { "constraint" });
            }
        }
        self.compared(&text)
    }

    /// What the tag that runs weighs, be it in question or not; `None` if it cannot be compared.
    pub(crate) fn weigh_current(&self, tag: &str) -> Option<Weight> {
        self.compared(self.extracted(tag).as_deref().unwrap_or(tag)).ok()
    }

    /// The line of images that a tag belongs to, such as `-alpine` of 1.25.3-alpine: by version it comes before
    /// 1.25.3, but it is another image, made for every version.
    pub(crate) fn line<'t>(&self, current: &'t str, tags: &[String]) -> Option<&'t str> {
        if self.strategy != Strategy::Semver || self.extract.is_some() || self.prereleases {
            return None;
        }
        let line = &current[current.find('-')?..];
        let word = line[1..].trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '.');
        let is_name = word.len() > 2 && word.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-');
        let others =
            tags.iter().filter(|tag| *tag != current && tag.ends_with(line) && version(tag).is_some());
        (is_name && version(current).is_some() && !EARLY.contains(&word) && others.count() > 0)
            .then_some(line)
    }

    fn compared(&self, text: &str) -> Result<Weight, &'static str> {
        match self.strategy {
            Strategy::Semver => version(text).map(Weight::Version).ok_or("no_version"),
            Strategy::Numeric => numbers(text).map(Weight::Numbers).ok_or("no_number"),
            Strategy::Lexical | Strategy::Newest | Strategy::Digest => Ok(Weight::Text(text.to_owned())),
        }
    }

    /// The part of a tag that is compared: what the groups of `--extract` find, with dots between.
    fn extracted<'t>(&self, tag: &'t str) -> Option<Cow<'t, str>> {
        let Some(rule) = &self.extract else { return Some(tag.into()) };
        let found = rule.captures(tag)?;
        let groups: Vec<_> = found.iter().skip(1).flatten().map(|group| group.as_str()).collect();
        Some(if groups.is_empty() { found.get(0)?.as_str().into() } else { groups.join(".").into() })
    }
}

/// How the names of releases end that are still to come.
const EARLY: [&str; 12] = [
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

/// Signatures and lists of packages stand beside images under `sha256-…`; nobody runs them.
fn is_attached(tag: &str) -> bool {
    let digest = ["sha256-", "sha512-"].iter().find_map(|algorithm| tag.strip_prefix(algorithm));
    digest
        .is_some_and(|digest| digest.len() >= 64 && digest[..64].bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// A single long number is a date, a build or a commit without letters: 20260131, 1234567.
const LONG: u64 = 100_000;

fn version(text: &str) -> Option<SemanticVersion> {
    let version: SemanticVersion = text.parse().ok()?;
    (version.precision > 1 || version.numbers[0] < LONG).then_some(version)
}

fn numbers(text: &str) -> Option<Vec<u64>> {
    let text = text.strip_prefix('v').unwrap_or(text);
    let is_number = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    text.split(['.', '-', '_']).map(|part| part.parse().ok().filter(|_| is_number(part))).collect()
}

/// A pattern of the shell's: `*`, `?`, `[a-z]`, `[!0-9]`.
pub(crate) fn glob(text: &str) -> Result<Regex, String> {
    let (mut pattern, mut letters) = (String::from("^"), text.chars());
    while let Some(letter) = letters.next() {
        match letter {
            '*' => pattern.push_str(".*"),
            '?' => pattern.push('.'),
            '[' => {
                let inside: String = letters.by_ref().take_while(|letter| *letter != ']').collect();
                let (not, set) = inside.strip_prefix(['!', '^']).map_or(("", &*inside), |set| ("^", set));
                pattern.push_str(&format!("[{not}{}]", regex::escape(set).replace("\\-", "-")));
            }
            _ => pattern.push_str(&regex::escape(&letter.to_string())),
        }
    }
    Regex::new(&(pattern + "$")).map_err(|_| format!("`{text}` is not a pattern such as *-debug"))
}

/// The release candidate that people take for newer than the one chosen: letter by letter `rc9` comes after
/// `rc10`.
pub(crate) fn passed_over<'c>(chosen: &Weight, others: &'c [Candidate]) -> Option<&'c str> {
    let Weight::Version(chosen) = chosen else { return None };
    let (name, number) = numbered(&chosen.prerelease)?;
    let is_later = |other: &&Candidate| match &other.weight {
        Weight::Version(other) if other.numbers == chosen.numbers => {
            numbered(&other.prerelease).is_some_and(|(its, later)| its == name && later > number)
        }
        _ => false,
    };
    others.iter().find(is_later).map(|other| &*other.tag)
}

/// `rc10` as name and number; none of `rc.10`, whose number counts.
fn numbered(prerelease: &str) -> Option<(&str, u64)> {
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

    fn best<'t>(rules: &Rules, tags: &[&'t str]) -> &'t str {
        let weighed = tags.iter().filter_map(|tag| Some((rules.weigh(tag).ok()?, *tag)));
        weighed.max().map_or("", |(_, tag)| tag)
    }

    #[test]
    fn a_date_a_build_and_a_commit_are_no_versions() {
        let tags = ["1.9.0", "1.10.0", "20260131", "1234567", "latest", "1.11.0-rc.1", "12e4567"];
        assert_eq!(best(&rules(Strategy::Semver), &tags), "1.10.0");
        let words = tags.map(|tag| rules(Strategy::Semver).weigh(tag).err().unwrap_or_default());
        assert_eq!(words, ["", "", "no_version", "no_version", "no_version", "prerelease", "no_version"]);
    }

    #[test]
    fn numbers_are_compared_as_numbers_wherever_they_stand() {
        assert_eq!(best(&rules(Strategy::Numeric), &["1.0.9", "1.0.63", "x"]), "1.0.63");
        let extract = Some(Regex::new(r"^main-[0-9a-f]+-(\d+)$").unwrap());
        let rules = Rules { extract, ..rules(Strategy::Numeric) };
        assert_eq!(best(&rules, &["main-ffff-9", "main-0000-10", "fix-1-99", "11"]), "main-0000-10");
        assert_eq!(rules.weigh("11"), Err("not_extracted"));
    }

    #[test]
    fn a_version_may_stand_inside_a_tag() {
        let extract = Some(Regex::new(r"^rel_(\d+)_(\d+)").unwrap());
        let rules = Rules { extract, ..rules(Strategy::Semver) };
        assert_eq!(best(&rules, &["rel_1_9", "rel_1_10", "rel_x"]), "rel_1_10");
    }

    #[test]
    fn what_is_attached_to_an_image_is_never_chosen() {
        let signature = format!("sha256-{}.sig", "f".repeat(64));
        assert_eq!(best(&rules(Strategy::Lexical), &["main-1", "main-2", &signature]), "main-2");
        assert_eq!(rules(Strategy::Lexical).weigh("sha256-of-x"), Ok(Weight::Text("sha256-of-x".into())));
    }

    #[test]
    fn a_variant_of_every_version_is_a_line_of_its_own_and_a_candidate_is_not() {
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
        let line = |current| rules(Strategy::Semver).line(current, &tags);
        assert_eq!(line("1.25.3-alpine"), Some("-alpine"));
        for current in ["1.25.3", "1.25.3-beta", "1.25.3-fix", "latest-alpine", "latest"] {
            assert_eq!(line(current), None, "{current}");
        }
    }

    #[test]
    fn patterns_are_the_shells() {
        for (pattern, fits, not) in
            [("*-debug", "1.2-debug", "1.2-debug2"), ("1.?", "1.2", "112"), ("v[!0-8]*", "v9", "v7")]
        {
            let pattern = glob(pattern).unwrap();
            assert!(pattern.is_match(fits) && !pattern.is_match(not), "{pattern}");
        }
        assert!(glob("[").is_err() && glob("[z-a]").is_err());
    }

    #[test]
    fn who_counts_candidates_without_a_dot_is_told() {
        let weight = |text: &str| Weight::Version(text.parse().unwrap());
        let other = |tag: &str| Candidate { weight: weight(tag), runs: false, numbers: 3, tag: tag.into() };
        let others = ["1.0.0-rc10", "1.0.0-beta11", "1.1.0-rc12"].map(other);
        assert_eq!(passed_over(&weight("1.0.0-rc9"), &others), Some("1.0.0-rc10"));
        assert_eq!(passed_over(&weight("1.0.0-rc.9"), &others), None);
    }
}

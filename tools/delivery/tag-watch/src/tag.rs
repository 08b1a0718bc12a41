//! Splits an image tag into its version and its variant.
//!
//! Semver reads everything after the first hyphen as a pre-release. In image tags it is more often a variant,
//! which is built for every version: `8.2.10-fpm`, `3.1.0-rc.1-jdk17`, `7.4.1-debian-12-r3`, `distroless-v1.2`.

use version::SemanticVersion;

/// A single number of this size or more is a date, a build or an all-digit commit, not a version: 20260131,
/// 1234567.
const MIN_BUILD_NUMBER: u64 = 100_000;

/// Labels that mark a pre-release rather than a variant.
const PRERELEASE_LABELS: [&str; 13] = [
    "alpha",
    "beta",
    "rc",
    "cr",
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

/// Labels that mark a pre-release only before a number: `3.13.0b1`, `6.0.0-M2`.
const SHORT_PRERELEASE_LABELS: [&str; 3] = ["a", "b", "m"];

/// Labels before a number that counts the builds of one version: `-r3`, `-ls120`, `-build57`.
const REVISION_LABELS: [&str; 3] = ["r", "ls", "build"];

/// The version in a tag. The order of the fields is the order of versions.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Version {
    /// The first three numbers.
    pub(crate) numbers: [u64; 3],
    /// The numbers after the third: 10 in `1.2.3.10`, 9 in `17.0.9_9`.
    extra_numbers: Vec<u64>,
    /// The first three numbers with the pre-release, as constraints see them.
    pub(crate) semantic: SemanticVersion,
    /// The build of this version: 3 in `7.4.1-debian-12-r3`, 1 in `17.2.0-ce.1`.
    revision: u64,
}

impl Version {
    /// Parses a tag as plain semver, in which every suffix is a pre-release.
    pub(crate) fn parse_semantic(tag: &str) -> Option<Self> {
        let semantic: SemanticVersion = tag.parse().ok()?;
        Self::new(semantic, Vec::new(), 0)
    }

    fn new(semantic: SemanticVersion, extra_numbers: Vec<u64>, revision: u64) -> Option<Self> {
        let numbers = semantic.numbers;
        let is_version = semantic.precision > 1 || numbers[0] < MIN_BUILD_NUMBER;
        if !is_version {
            return None;
        }
        Some(Self { numbers, extra_numbers, semantic, revision })
    }

    /// Returns how many numbers the tag spells out.
    pub(crate) fn number_count(&self) -> usize {
        self.semantic.precision + self.extra_numbers.len()
    }

    /// Whether the pre-release is only a number, as in `3.5.12-0`, where it counts the builds.
    pub(crate) fn has_numeric_prerelease(&self) -> bool {
        is_digits(&self.semantic.prerelease)
    }
}

/// The text that the tags of one series have in common.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Variant {
    /// The text before the version, with its hyphen.
    pub(crate) prefix: String,
    /// The text after the version, with its hyphen, and without pre-release and revision number.
    pub(crate) suffix: String,
}

/// Returns the version and the variant of a tag, or `None` if it has no version.
pub(crate) fn split(tag: &str) -> Option<(Version, Variant)> {
    let start = version_start(tag)?;
    let mut segments = tag[start..].split('-').peekable();
    let core = segments.next()?;
    let core = core.trim_prefix(['v', 'V']);
    let (digits, attached_label) = core.split_at(core.find(char::is_alphabetic).unwrap_or(core.len()));
    let digits = if attached_label.is_empty() { digits } else { digits.trim_end_matches('.') };
    let mut numbers = [0; 3];
    let mut precision = 0;

    let mut extra_numbers = Vec::new();
    for part in digits.split(['.', '_']) {
        let number = part.parse().ok()?;
        if let Some(slot) = numbers.get_mut(precision) {
            *slot = number;
            precision += 1;
        } else {
            extra_numbers.push(number);
        }
    }

    let mut variant = Variant { prefix: tag[..start].to_owned(), suffix: String::new() };
    let mut prereleases = Vec::new();
    let mut revision = 0;
    match attached_label {
        "" => {}
        // A commit, such as 12e4567.
        _ if precision == 1 => return None,
        label if is_prerelease(label) => prereleases.push(label),
        _ => variant.suffix.push_str(&core[digits.len()..]),
    }

    while let Some(segment) = segments.next() {
        let is_leading_number = variant.suffix.is_empty() && segment.split('.').all(is_digits);
        if is_leading_number || is_prerelease(segment) || is_commit(segment) {
            prereleases.push(segment);
            continue;
        }
        let (label, number) =
            split_revision(segment).filter(|_| segments.peek().is_none()).unwrap_or((segment, 0));
        variant.suffix.extend(["-", label]);
        revision = number;
    }

    let semantic = SemanticVersion { numbers, prerelease: prereleases.join("-"), precision };
    Some((Version::new(semantic, extra_numbers, revision)?, variant))
}

/// Returns the offset of the version. After a prefix it needs a dot, since `main-87` is a build of a branch.
fn version_start(tag: &str) -> Option<usize> {
    let mut offset = 0;
    for segment in tag.split('-') {
        let unprefixed = segment.trim_prefix(['v', 'V']);
        if unprefixed.starts_with(|first: char| first.is_ascii_digit())
            && (offset == 0 || segment.contains('.'))
        {
            return Some(offset);
        }
        offset += segment.len() + 1;
    }

    None
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_prerelease(segment: &str) -> bool {
    let (label, rest) = segment.split_at(segment.find(|c: char| !c.is_alphabetic()).unwrap_or(segment.len()));
    let is_among = |labels: &[&str]| labels.iter().any(|known| known.eq_ignore_ascii_case(label));
    is_among(&PRERELEASE_LABELS) || is_among(&SHORT_PRERELEASE_LABELS) && is_digits(rest)
}

/// Whether the segment is an abbreviated commit, also with the `g` of `git describe`.
fn is_commit(segment: &str) -> bool {
    let hash = segment.trim_prefix('g');
    hash.len() >= 7 && hash.bytes().all(|byte| byte.is_ascii_hexdigit()) && !is_digits(segment)
}

/// Splits `r3`, `ce.1` or the date in `-jammy-20260131` into a label and a revision. The 17 of `jdk17` and the
/// 12 of `-debian-12` name the variant instead.
fn split_revision(segment: &str) -> Option<(&str, u64)> {
    let label = segment.trim_end_matches(|c: char| c.is_ascii_digit());
    let number = segment[label.len()..].parse().ok()?;
    let is_revision = match label.strip_suffix('.') {
        Some(word) => word.chars().all(char::is_alphabetic),
        None => REVISION_LABELS.contains(&label) || label.is_empty() && number >= MIN_BUILD_NUMBER,
    };
    if is_revision { Some((label, number)) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn separates_version_prerelease_and_variant() {
        for (tag, version, count, variant) in [
            ("v1.4", "1.4.0", 2, "*"),
            ("8.2.10-fpm", "8.2.10", 3, "*-fpm"),
            ("3.1.0-jdk17", "3.1.0", 3, "*-jdk17"),
            ("1.27-alpine3.20-slim", "1.27.0", 2, "*-alpine3.20-slim"),
            ("1.5.0-rc.1", "1.5.0-rc.1", 3, "*"),
            ("8.4.0RC2-fpm", "8.4.0-RC2", 3, "*-fpm"),
            ("2.0.0-alpine-beta2", "2.0.0-beta2", 3, "*-alpine"),
            ("1.4.1-3-g3f2a9bc", "1.4.1-3-g3f2a9bc", 3, "*"),
            ("7.4.1-debian-12-r3", "7.4.1", 3, "*-debian-12-r"),
            ("7.4.1-debian-12", "7.4.1", 3, "*-debian-12"),
            ("17.2.0-ce.1", "17.2.0", 3, "*-ce."),
            ("17.0.9_9-jre", "17.0.9", 4, "*-jre"),
            ("2.6.2.Final", "2.6.2", 3, "*.Final"),
            ("distroless-v1.31.2", "1.31.2", 3, "distroless-*"),
        ] {
            let (parsed, Variant { prefix, suffix }) = split(tag).unwrap();
            let actual = (parsed.semantic.to_string(), parsed.number_count(), format!("{prefix}*{suffix}"));
            assert_eq!(actual, (version.to_owned(), count, variant.to_owned()), "{tag}");
        }

        for tag in ["latest", "12e4567", "20260131", "main-87", "1..2", "1.", "v", "99999999999999999999.1"] {
            assert!(split(tag).is_none(), "{tag}");
        }
    }

    #[test]
    fn orders_by_numbers_then_prerelease_then_revision() {
        for tags in [
            ["1.2.3.9", "1.2.3.10-rc1", "1.2.3.10", "1.2.4.0"],
            ["7.4.1-debian-12-r9", "7.4.1-debian-12-r10", "7.4.2-debian-12-r0", "7.10.0-debian-12-r0"],
        ] {
            assert!(tags.map(|tag| split(tag).unwrap().0).is_sorted_by(|a, b| a < b), "{tags:?}");
        }
    }

    proptest::proptest! {
        #![proptest_config(proptest::test_runner::Config { failure_persistence: None, ..Default::default() })]

        #[test]
        fn any_text_is_split_without_a_panic(text in "[0-9vrcgé._+-]{0,16}") {
            if let Some((_, variant)) = split(&text) {
                assert!(text.starts_with(&variant.prefix));
            }
        }
    }
}

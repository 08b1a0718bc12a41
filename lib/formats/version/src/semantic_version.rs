//! Three-component semantic versions, as used in image tags and chart versions.

use std::cmp::Ordering;
use std::fmt;
use std::iter::successors;
use std::str::FromStr;

use crate::ParseError;
use crate::number::is_number;
use crate::semver::compare_prereleases;

/// A [semantic version](https://semver.org) that may have a `v` prefix and omit components: `v1.2` is 1.2.0.
///
/// ```
/// use version::SemanticVersion;
///
/// let [old, new]: [SemanticVersion; 2] = ["v1.9", "1.10.0-rc.1"].map(|text| text.parse().unwrap());
/// assert!(old < new && new < "1.10".parse().unwrap());
/// ```
#[derive(Clone, Debug)]
pub struct SemanticVersion {
    /// The major, minor and patch numbers. Omitted ones are 0.
    pub numbers: [u64; 3],
    /// The prerelease after the hyphen, such as `rc.1`. Empty for a release.
    pub prerelease: String,
    /// The number of components that the input specified, from 0 to 3.
    pub precision: usize,
}

impl SemanticVersion {
    /// Parses a version in which `x`, `X` or `*` may replace a number.
    pub(crate) fn parse_with_wildcards(text: &str) -> Result<Self, ParseError> {
        Self::parse_with(text, |part| ["x", "X", "*"].contains(&part))
    }

    fn parse_with(text: &str, is_wildcard: impl Fn(&str) -> bool) -> Result<Self, ParseError> {
        let parse_error = |reason| ParseError::new(text, reason);
        let bare_version = text.trim_prefix(['v', 'V']);
        let (bare_version, build) = split_first(bare_version, b'+');
        let (parts, prerelease) = split_first(bare_version, b'-');
        if !prerelease.into_iter().chain(build).all(is_identifier_list) {
            return Err(parse_error("only letters, digits, dashes and dots may follow the numbers"));
        }

        let mut numbers = [0; 3];
        let mut precision = 0;
        let mut has_wildcard = false;
        let parts =
            successors(Some(split_first(parts, b'.')), |(_, rest)| rest.map(|rest| split_first(rest, b'.')));
        for (i, (part, _)) in parts.enumerate() {
            let number =
                numbers.get_mut(i).ok_or_else(|| parse_error("a version has at most three numbers"))?;
            if is_wildcard(part) {
                has_wildcard = true;
            } else if !is_number(part) {
                return Err(parse_error("a version begins with numbers between dots"));
            } else if !has_wildcard {
                *number = part.parse().map_err(|_| parse_error("a number is too long"))?;
                precision += 1;
            }
        }

        Ok(Self { numbers, prerelease: prerelease.unwrap_or_default().to_owned(), precision })
    }
}

/// Splits `text` at the first `separator`. The second part is `None` if there is no separator.
fn split_first(text: &str, separator: u8) -> (&str, Option<&str>) {
    text.bytes()
        .position(|byte| byte == separator)
        .map_or((text, None), |i| (&text[..i], Some(&text[i + 1..])))
}

/// Returns whether `text` is a valid prerelease or build metadata, such as `rc.1` or `0-alpha`.
fn is_identifier_list(text: &str) -> bool {
    text.split('.').all(|identifier| {
        !identifier.is_empty() && identifier.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    })
}

impl FromStr for SemanticVersion {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        Self::parse_with(text, |_| false)
    }
}

impl fmt::Display for SemanticVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [major, minor, patch] = self.numbers;
        let dash = if self.prerelease.is_empty() { "" } else { "-" };
        write!(f, "{major}.{minor}.{patch}{dash}{}", self.prerelease)
    }
}

impl Ord for SemanticVersion {
    fn cmp(&self, other: &Self) -> Ordering {
        self.numbers
            .cmp(&other.numbers)
            .then_with(|| compare_prereleases(&self.prerelease, &other.prerelease))
    }
}

impl PartialOrd for SemanticVersion {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for SemanticVersion {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for SemanticVersion {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_version_tags_and_rejects_others() {
        for (tag, version) in [("v1.2", "1.2.0"), ("1", "1.0.0"), ("01.2.3-rc.1+b7", "1.2.3-rc.1")] {
            assert_eq!(tag.parse::<SemanticVersion>().unwrap().to_string(), version);
        }

        for invalid in [
            "",
            "latest",
            "1.2.3.4",
            "1.0beta",
            "1.",
            "1.2.3-",
            "1.2-a_b",
            "1.x",
            "+1",
            "99999999999999999999",
        ] {
            assert!(invalid.parse::<SemanticVersion>().is_err(), "{invalid}");
        }
    }
}

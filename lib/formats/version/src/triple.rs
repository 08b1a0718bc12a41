//! Versions of three numbers, as the tags of images and charts hold them.

use std::cmp::Ordering;
use std::fmt;
use std::iter::successors;
use std::str::FromStr;

use crate::Invalid;
use crate::number::is_number;
use crate::semver::compare_prereleases;

/// A version by [Semantic Versioning](https://semver.org), read as people write it: `v1.2` is 1.2.0.
///
/// ```
/// use version::Triple;
///
/// let [old, new]: [Triple; 2] = ["v1.9", "1.10.0-rc.1"].map(|text| text.parse().unwrap());
/// assert!(old < new && new < "1.10".parse().unwrap());
/// ```
#[derive(Clone, Debug)]
pub struct Triple {
    /// Major, minor and patch; what is not written is 0.
    pub numbers: [u64; 3],
    /// What is behind the dash, such as `rc.1`; empty for a release.
    pub prerelease: String,
    /// How many of the numbers are written.
    pub written: usize,
}

impl Triple {
    /// Reads a version in which `x` and `*` may stand for any number.
    pub(crate) fn with_wildcards(text: &str) -> Result<Self, Invalid> {
        Self::read(text, |part| ["x", "X", "*"].contains(&part))
    }

    fn read(text: &str, is_any: impl Fn(&str) -> bool) -> Result<Self, Invalid> {
        let wrong = |why| Invalid::new(text, why);
        let bare = text.strip_prefix(['v', 'V']).unwrap_or(text);
        let (bare, build) = cut(bare, b'+');
        let (parts, prerelease) = cut(bare, b'-');
        if !prerelease.into_iter().chain(build).all(is_words) {
            return Err(wrong("only letters, digits, dashes and dots may follow the numbers"));
        }
        let (mut numbers, mut written, mut is_open) = ([0; 3], 0, false);
        let parts = successors(Some(cut(parts, b'.')), |(_, rest)| rest.map(|rest| cut(rest, b'.')));
        for (place, (part, _)) in parts.enumerate() {
            let number =
                numbers.get_mut(place).ok_or_else(|| wrong("a version has at most three numbers"))?;
            if is_any(part) {
                is_open = true;
            } else if !is_number(part) {
                return Err(wrong("a version begins with numbers between dots"));
            } else if !is_open {
                *number = part.parse().map_err(|_| wrong("a number is too long"))?;
                written += 1;
            }
        }
        Ok(Self { numbers, prerelease: prerelease.unwrap_or_default().to_owned(), written })
    }
}

/// What is before a sign, and behind it if it is there.
fn cut(text: &str, sign: u8) -> (&str, Option<&str>) {
    text.bytes().position(|byte| byte == sign).map_or((text, None), |at| (&text[..at], Some(&text[at + 1..])))
}

/// Whether this is what may follow the numbers: `rc.1`, `0-alpha`.
fn is_words(text: &str) -> bool {
    text.split('.')
        .all(|word| !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-'))
}

impl FromStr for Triple {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        Self::read(text, |_| false)
    }
}

impl fmt::Display for Triple {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [major, minor, patch] = self.numbers;
        let dash = if self.prerelease.is_empty() { "" } else { "-" };
        write!(f, "{major}.{minor}.{patch}{dash}{}", self.prerelease)
    }
}

impl Ord for Triple {
    fn cmp(&self, other: &Self) -> Ordering {
        self.numbers
            .cmp(&other.numbers)
            .then_with(|| compare_prereleases(&self.prerelease, &other.prerelease))
    }
}

impl PartialOrd for Triple {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Triple {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Triple {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_is_a_version_or_none() {
        for (tag, version) in [("v1.2", "1.2.0"), ("1", "1.0.0"), ("01.2.3-rc.1+b7", "1.2.3-rc.1")] {
            assert_eq!(tag.parse::<Triple>().unwrap().to_string(), version);
        }
        for none in [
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
            assert!(none.parse::<Triple>().is_err(), "{none}");
        }
    }
}

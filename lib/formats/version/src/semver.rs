//! Semantic versions and their Go, .NET and Dart variants.
//!
//! The parser accepts more than the specification does: `v1`, `1.2`, `1.2.3.4`, `1.0beta`.

use std::cmp::Ordering;

use crate::ParseError;
use crate::number::{CaseInsensitive, Number, compare_padded, split_while};

/// A leniently parsed semantic version that borrows its parts from the input.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Semver<'a> {
    /// The dot-separated numbers.
    pub(crate) numbers: &'a str,
    /// The dot-separated prerelease identifiers. Empty for a release.
    pub(crate) prerelease: &'a str,
    build: &'a str,
    /// Whether `rc2` is split like `rc.2`, as in Go toolchain versions.
    split_digits: bool,
}

/// A prerelease identifier. Variants are in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Identifier<'a, Text> {
    Number(Number<'a>),
    Text(Text),
}

impl<'a> Semver<'a> {
    pub(crate) fn parse(text: &'a str) -> Result<Self, ParseError> {
        let bare_version = text.trim_prefix('=').trim_start();
        let bare_version = bare_version.trim_prefix(['v', 'V']);
        let (numbers, suffix) = split_while(bare_version, |c| c.is_ascii_digit() || c == '.');
        if !numbers.starts_with(|c: char| c.is_ascii_digit()) {
            return Err(ParseError::new(text, "it does not begin with a number"));
        }
        let (prerelease, build) = suffix.split_once('+').unwrap_or((suffix, ""));
        let prerelease = prerelease.trim_prefix('-');
        Ok(Self { numbers, prerelease, build, split_digits: false })
    }

    /// Parses a Go module version or a toolchain version such as `go1.21rc2` or `go1.22.1 X:boringcrypto`. A
    /// distributor's suffix on a toolchain version is ignored.
    pub(crate) fn parse_go(text: &'a str) -> Result<Self, ParseError> {
        let Some(toolchain) = text.strip_prefix("go") else {
            // A toolchain version without its prefix has no hyphen before the prerelease: `1.21rc2`.
            return Ok(Self { split_digits: !text.contains('-'), ..Self::parse(text)? });
        };
        let upstream = toolchain.split([' ', '-', '+']).next().unwrap_or_default();
        Ok(Self { split_digits: true, ..Self::parse(upstream)? })
    }

    pub(crate) fn compare(&self, other: &Self) -> Ordering {
        self.compare_numbers(other).then_with(|| self.identifiers().cmp(other.identifiers()))
    }

    pub(crate) fn compare_ignoring_case(&self, other: &Self) -> Ordering {
        let caseless = |identifier| match identifier {
            Identifier::Number(number) => Identifier::Number(number),
            Identifier::Text(text) => Identifier::Text(CaseInsensitive(text)),
        };
        self.compare_numbers(other)
            .then_with(|| self.identifiers().map(caseless).cmp(other.identifiers().map(caseless)))
    }

    /// Compares with the build metadata as a tiebreaker. It is ordered like prerelease identifiers, but
    /// having none sorts lowest.
    pub(crate) fn compare_with_build(&self, other: &Self) -> Ordering {
        let builds = || identifiers(self.build, false).cmp(identifiers(other.build, false));
        self.compare(other).then_with(builds)
    }

    /// Compares the numbers, then sorts a release after its prereleases.
    fn compare_numbers(&self, other: &Self) -> Ordering {
        let numbers = |version: &Self| version.numbers.split('.').map(Number::new);
        compare_padded(numbers(self), numbers(other), || Number::ZERO)
            .then_with(|| self.prerelease.is_empty().cmp(&other.prerelease.is_empty()))
    }

    fn identifiers(&self) -> impl Iterator<Item = Identifier<'a, &'a str>> {
        identifiers(self.prerelease, self.split_digits)
    }
}

/// Compares two prerelease strings. The empty string denotes the release and sorts last.
pub(crate) fn compare_prereleases(a: &str, b: &str) -> Ordering {
    let order = || identifiers(a, false).cmp(identifiers(b, false));
    a.is_empty().cmp(&b.is_empty()).then_with(order)
}

fn identifiers(text: &str, split_digits: bool) -> impl Iterator<Item = Identifier<'_, &str>> {
    let mut remaining_text = if text.is_empty() { None } else { Some(text) };
    std::iter::from_fn(move || {
        let text = remaining_text?;
        let (word, after) = split_while(text, |c| c != '.' && !(split_digits && c.is_ascii_digit()));
        let (identifier, after) =
            if split_digits && word.is_empty() { split_while(text, |c| c != '.') } else { (word, after) };
        remaining_text = after.strip_prefix('.').or((!after.is_empty()).then_some(after));
        Some(Number::parse(identifier).map_or(Identifier::Text(identifier), Identifier::Number))
    })
}

//! Python versions: every spelling that PEP 440 permits, and legacy versions.

use std::cmp::Ordering;

use crate::number::{CaseInsensitive, Number, compare_padded, is_number, split_while};

/// A Python version. Legacy versions sort before all PEP 440 versions.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PypiVersion<'a> {
    Legacy(Vec<String>),
    Pep440(Pep440<'a>),
}

/// A PEP 440 version. The field order defines the derived ordering.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Pep440<'a> {
    pub(crate) epoch: Number<'a>,
    pub(crate) release: Release<'a>,
    pub(crate) pre: Prerelease<'a>,
    pub(crate) post: Option<Number<'a>>,
    pub(crate) dev: DevRelease<'a>,
    pub(crate) local: Local<'a>,
}

/// The dot-separated release numbers. Trailing zeros are insignificant.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Release<'a>(pub(crate) &'a str);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Prerelease<'a> {
    /// `1.0.dev1`, which is older than `1.0a1`.
    DevOnly,
    Alpha(Number<'a>),
    Beta(Number<'a>),
    Candidate(Number<'a>),
    None,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum DevRelease<'a> {
    Number(Number<'a>),
    None,
}

/// The local version label after `+`. Empty if there is none.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Local<'a>(pub(crate) &'a str);

pub(crate) fn parse(text: &str) -> PypiVersion<'_> {
    parse_pep440(text).map_or_else(|| PypiVersion::Legacy(legacy_sort_key(text)), PypiVersion::Pep440)
}

/// Parses the syntax of PEP 440, appendix B.
pub(crate) fn parse_pep440(text: &str) -> Option<Pep440<'_>> {
    let bare_version = text.trim_prefix(['v', 'V']);
    let (epoch, bare_version) = match bare_version.split_once('!') {
        Some((epoch, rest)) => (Number::parse(epoch)?, rest),
        None => (Number::ZERO, bare_version),
    };
    let (version, local) =
        bare_version.split_once('+').map_or((bare_version, ""), |(version, local)| (version, local));
    let is_valid_local = local
        .split(is_separator)
        .all(|part| !part.is_empty() && part.chars().all(|c| c.is_ascii_alphanumeric()));
    if !is_valid_local && bare_version.contains('+') {
        return None;
    }

    let end = release_length(version)?;
    let mut suffixes = &version[end..];
    let pre = take_labeled_number(&mut suffixes, &["alpha", "a", "beta", "b", "preview", "pre", "rc", "c"]);
    let post = take_implicit_post(&mut suffixes)
        .or_else(|| take_labeled_number(&mut suffixes, &["post", "rev", "r"]).map(|(_, n)| n));
    let dev = take_labeled_number(&mut suffixes, &["dev"]).map(|(_, number)| number);
    if !suffixes.is_empty() {
        return None;
    }

    // The numbers are indexes into the list of labels above.
    let pre = match pre {
        Some((0 | 1, number)) => Prerelease::Alpha(number),
        Some((2 | 3, number)) => Prerelease::Beta(number),
        Some((_, number)) => Prerelease::Candidate(number),
        None if post.is_none() && dev.is_some() => Prerelease::DevOnly,
        None => Prerelease::None,
    };
    let dev = dev.map_or(DevRelease::None, DevRelease::Number);
    Some(Pep440 { epoch, release: Release(&version[..end]), pre, post, dev, local: Local(local) })
}

/// Returns the length in bytes of the leading dot-separated numbers.
fn release_length(text: &str) -> Option<usize> {
    let digits = |text| split_while(text, |c| c.is_ascii_digit()).0.len();
    let mut end = digits(text);
    while let Some(after) = text[end..].strip_prefix('.')
        && digits(after) > 0
    {
        end += 1 + digits(after);
    }
    if digits(text) > 0 { Some(end) } else { None }
}

fn is_separator(c: char) -> bool {
    matches!(c, '-' | '_' | '.')
}

/// Consumes one of `labels`, with optional separators around it and an optional number after it. Returns the
/// label's index and the number.
fn take_labeled_number<'a>(text: &mut &'a str, labels: &[&str]) -> Option<(usize, Number<'a>)> {
    let label_text = text.trim_prefix(is_separator);
    let has_prefix =
        |label: &str| label_text.get(..label.len()).is_some_and(|start| start.eq_ignore_ascii_case(label));
    let index = labels.iter().position(|label| has_prefix(label))?;
    let rest = &label_text[labels[index].len()..];
    let (digits, rest) = split_while(rest.trim_prefix(is_separator), |c| c.is_ascii_digit());
    *text = rest;
    Some((index, Number::new(digits)))
}

/// Consumes an implicit post-release: `1.0-1` means `1.0.post1`.
fn take_implicit_post<'a>(text: &mut &'a str) -> Option<Number<'a>> {
    let (digits, rest) = split_while(text.strip_prefix('-')?, |c| c.is_ascii_digit());
    let number = Number::parse(digits)?;
    *text = rest;
    Some(number)
}

/// Builds the sort key of `LegacyVersion`, which setuptools used before PEP 440.
///
/// Its parts compare as text. Numbers are padded to eight digits, and words start with `*` to sort before them.
fn legacy_sort_key(text: &str) -> Vec<String> {
    let text = text.to_lowercase();
    let mut parts: Vec<String> = Vec::new();
    let mut remaining_text = text.as_str();
    while let Some(first_char) = remaining_text.chars().next() {
        let token;
        (token, remaining_text) = match first_char {
            '0'..='9' => split_while(remaining_text, |c| c.is_ascii_digit()),
            'a'..='z' => split_while(remaining_text, |c| c.is_ascii_lowercase()),
            '.' | '-' => remaining_text.split_at(1),
            _ => split_while(remaining_text, |c| {
                !c.is_ascii_lowercase() && !c.is_ascii_digit() && c != '.' && c != '-'
            }),
        };

        match token {
            "." => {}
            digits if is_number(digits) => parts.push(format!("{digits:0>8}")),
            "pre" | "preview" | "rc" => push_word(&mut parts, "*c"),
            "-" => push_word(&mut parts, "*final-"),
            "dev" => push_word(&mut parts, "*@"),
            word => push_word(&mut parts, &format!("*{word}")),
        }
    }

    push_word(&mut parts, "*final");
    parts
}

/// Appends a word to the key after removing trailing zeros. A prerelease word also removes trailing dashes.
fn push_word(parts: &mut Vec<String>, word: &str) {
    let trim_trailing = |parts: &mut Vec<String>, value: &str| {
        while parts.last().is_some_and(|last| last == value) {
            parts.pop();
        }
    };
    if word < "*final" {
        trim_trailing(parts, "*final-");
    }
    trim_trailing(parts, "00000000");
    parts.push(word.to_owned());
}

impl Ord for Release<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        let numbers = |release: &Self| release.0.split('.').map(Number::new);
        compare_padded(numbers(self), numbers(other), || Number::ZERO)
    }
}

/// A segment of a local version label. Words sort before numbers, and a label sorts after its prefixes.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum LocalPart<'a> {
    Word(CaseInsensitive<'a>),
    Number(Number<'a>),
}

impl Ord for Local<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        fn part(text: &str) -> LocalPart<'_> {
            Number::parse(text).map_or(LocalPart::Word(CaseInsensitive(text)), LocalPart::Number)
        }
        self.0.split(is_separator).map(part).cmp(other.0.split(is_separator).map(part))
    }
}

macro_rules! ordered {
    ($($type:ident)*) => {$(
        impl PartialOrd for $type<'_> {
            fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
                Some(self.cmp(other))
            }
        }

        impl PartialEq for $type<'_> {
            fn eq(&self, other: &Self) -> bool {
                self.cmp(other).is_eq()
            }
        }

        impl Eq for $type<'_> {}
    )*};
}

ordered!(Release Local);

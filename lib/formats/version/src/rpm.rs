//! RPM versions, `[epoch:]version[-release]`, with each part ordered as in `rpmvercmp`.
//!
//! A part consists of runs of digits and runs of letters. Other characters only separate runs, except `~`
//! (older than the end) and `^` (newer than the end, older than anything else). See rpm-version(7).

use std::cmp::Ordering;

use crate::number::{Number, split_while};

/// An RPM version, with its fields in order of significance. A missing release sorts before any release.
#[derive(Clone, Debug)]
pub(crate) struct RpmVersion<'a> {
    /// `None` if the epoch is unknown, in which case it equals any epoch.
    pub(crate) epoch: Option<Number<'a>>,
    version: Part<'a>,
    release: Option<Part<'a>>,
}

/// Parses an RPM version. Only digits before a colon are an epoch; any other colon is part of the version.
pub(crate) fn parse(text: &str) -> RpmVersion<'_> {
    let (digits, after_digits) = split_while(text, |c| c.is_ascii_digit());
    let (epoch, without_epoch) =
        after_digits.strip_prefix(':').map_or(("", text), |without_epoch| (digits, without_epoch));
    let (version, release) = match without_epoch.rsplit_once('-') {
        Some((version, release)) => (version, Some(Part(release))),
        None => (without_epoch, None),
    };
    RpmVersion { epoch: Some(Number::new(epoch)), version: Part(version), release }
}

impl RpmVersion<'_> {
    pub(crate) fn compare(&self, other: &Self) -> Ordering {
        let epoch_order = self.epoch.zip(other.epoch).map_or(Ordering::Equal, |(a, b)| a.cmp(&b));
        epoch_order.then_with(|| (self.version, self.release).cmp(&(other.version, other.release)))
    }
}

#[derive(Clone, Copy, Debug)]
struct Part<'a>(&'a str);

/// A run of characters in a part. Variants are in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Run<'a> {
    Tilde,
    End,
    Caret,
    Letters(&'a str),
    Digits(Number<'a>),
}

impl<'a> Part<'a> {
    fn runs(self) -> impl Iterator<Item = Run<'a>> {
        let mut remaining_text = Some(self.0);
        std::iter::from_fn(move || {
            let (_, text) =
                split_while(remaining_text?, |c| !c.is_ascii_alphanumeric() && !matches!(c, '~' | '^'));
            let (run, after) = match text.chars().next() {
                None => (Run::End, None),
                Some('~') => (Run::Tilde, Some(&text[1..])),
                Some('^') => (Run::Caret, Some(&text[1..])),
                Some('0'..='9') => {
                    let (digits, after) = split_while(text, |c| c.is_ascii_digit());
                    (Run::Digits(Number::new(digits)), Some(after))
                }
                Some(_) => {
                    let (letters, after) = split_while(text, |c| c.is_ascii_alphabetic());
                    (Run::Letters(letters), Some(after))
                }
            };
            remaining_text = after;
            Some(run)
        })
    }
}

impl Ord for Part<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.runs().cmp(other.runs())
    }
}

impl PartialOrd for Part<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Part<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Part<'_> {}

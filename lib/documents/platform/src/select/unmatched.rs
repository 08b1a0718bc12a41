//! Compares the terms of a selector with the hosts that exist.

use std::collections::BTreeSet;

use records::HostEntry;
use values::wildcard;

use super::{BUILTIN_KEYS, Selector, key_values};

/// The number of existing values that a hint lists.
const MAX_LISTED_VALUES: usize = 12;

/// A `KEY=PATTERN` of a selector that no host matches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnmatchedTerm {
    /// Names the term.
    pub message: String,
    /// Names a similar term that has a host, or else the values that exist.
    pub hint: String,
    /// The danger that a host is selected which the term was to leave out.
    pub risk: Risk,
}

/// The danger of an [`UnmatchedTerm`], in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Risk {
    /// The term is no exclusion, or names a role, which cannot be misspelt.
    None,
    /// An exclusion that no selected host resembles.
    Exclusion,
    /// An exclusion that a selected host resembles. It may also name a host that is gone.
    SimilarHost,
    /// An exclusion that is a selected host's value in another spelling.
    Misspelling,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Resemblance {
    /// The same name in another form: in capitals, with a domain, in a list, or under another key.
    Equivalent,
    Misspelt,
    /// Possibly a neighbour in a series, such as `w3` beside `w2`.
    Similar,
}

impl Selector {
    /// Returns the terms that match none of these hosts.
    pub fn unmatched_terms(&self, hosts: &[HostEntry]) -> Vec<UnmatchedTerm> {
        let mut terms = Vec::new();
        self.collect_terms(false, &mut terms);
        terms.retain(|(key, pattern, _)| {
            !hosts
                .iter()
                .flat_map(|host| key_values(host, key))
                .any(|value| wildcard::matches(pattern, &value))
        });
        let describe = |(key, pattern, is_exclusion)| self.describe(hosts, key, pattern, is_exclusion);
        terms.into_iter().map(describe).collect()
    }

    fn collect_terms<'a>(&'a self, is_negated: bool, terms: &mut Vec<(&'a str, &'a str, bool)>) {
        match self {
            Self::Match(key, pattern) => terms.push((key, pattern, is_negated)),
            Self::Not(term) => term.collect_terms(!is_negated, terms),
            Self::And(a, b) | Self::Or(a, b) => {
                a.collect_terms(is_negated, terms);
                b.collect_terms(is_negated, terms);
            }
        }
    }

    fn describe(&self, hosts: &[HostEntry], key: &str, pattern: &str, is_exclusion: bool) -> UnmatchedTerm {
        let operator = if is_exclusion { "!=" } else { "=" };
        let values: BTreeSet<_> = hosts.iter().flat_map(|host| key_values(host, key)).collect();
        let is_unknown_label = values.is_empty() && !BUILTIN_KEYS.contains(&key);
        let message = if is_unknown_label {
            format!("no host has a label {key}")
        } else if is_exclusion {
            format!("{key}!={pattern} excludes no host")
        } else {
            format!("{key}={pattern} matches no host")
        };

        let candidates = hosts.iter().filter(|host| !is_exclusion || self.matches(host));
        let nearest = candidates.filter_map(|host| nearest_term(host, key, pattern)).min();
        let hint = match &nearest {
            Some((Resemblance::Equivalent | Resemblance::Misspelt, key, value)) => {
                format!("did you mean `{key}{operator}{value}`? Correct the term, or remove it")
            }
            _ if is_unknown_label => {
                list(hosts.iter().flat_map(|host| host.labels.keys().cloned()).collect())
            }
            _ => format!("correct the term, or remove it; {}", list(values)),
        };

        let risk = if !is_exclusion || key == "role" {
            Risk::None
        } else {
            match nearest {
                None => Risk::Exclusion,
                Some((Resemblance::Similar, ..)) => Risk::SimilarHost,
                Some(_) => Risk::Misspelling,
            }
        };
        UnmatchedTerm { message, hint, risk }
    }
}

fn list(values: BTreeSet<String>) -> String {
    let rest = if values.len() > MAX_LISTED_VALUES { ", …" } else { "" };
    match values.into_iter().take(MAX_LISTED_VALUES).collect::<Vec<_>>().join(", ").as_str() {
        "" => "there are none".to_owned(),
        values => format!("there are: {values}{rest}"),
    }
}

/// Returns the key and value of a host that a term may have meant. A role is never mistyped: the parser knows them.
fn nearest_term(host: &HostEntry, key: &str, pattern: &str) -> Option<(Resemblance, String, String)> {
    let pattern = pattern.to_lowercase();
    let mut found = Vec::new();
    for other_key in BUILTIN_KEYS.into_iter().chain(host.labels.keys().map(String::as_str)) {
        let is_misspelt_key = yaml::closest(key, [other_key]).is_some() && !BUILTIN_KEYS.contains(&key);
        let identifies_hosts = ["name", "role", "ip", "ip6"].contains(&other_key) && pattern != "*";
        for value in key_values(host, other_key) {
            let resemblance =
                pattern.split(',').filter_map(|text| compare(text, &value.to_lowercase())).min();
            match resemblance {
                _ if key == "role" => {}
                Some(resemblance) if other_key == key => {
                    found.push((resemblance, other_key.to_owned(), value));
                }
                Some(Resemblance::Equivalent) if is_misspelt_key || identifies_hosts => {
                    found.push((Resemblance::Equivalent, other_key.to_owned(), value));
                }
                _ => {}
            }
        }
    }

    found.into_iter().min()
}

/// Returns how closely a pattern resembles a host's value; `None` if not at all. Both are in lower case.
fn compare(pattern: &str, value: &str) -> Option<Resemblance> {
    let has_domain = pattern.strip_prefix(value).is_some_and(|rest| rest.starts_with('.'));
    if wildcard::matches(pattern, value) || has_domain {
        return Some(Resemblance::Equivalent);
    }

    let text = pattern.trim_matches('*');
    let letters = |text: &str| text.replace(|c: char| c.is_ascii_digit(), "");
    let number = |text: &str| text.replace(|c: char| !c.is_ascii_digit(), "").parse::<u64>().ok();
    let is_close = yaml::closest(text, [value, &letters(value)]).is_some();
    // A slip in the letters, with the same number. Another number would be another host of the series.
    if is_close && value.len() > 3 && letters(text) != letters(value) && number(text) == number(value) {
        return Some(Resemblance::Misspelt);
    }

    // `worker-02` for `w2`
    let is_spelt_out =
        text.get(..1) == value.get(..1) && number(text).is_some() && number(text) == number(value);
    let is_contained = !text.is_empty() && (value.contains(text) || text.starts_with(value));
    if is_close || is_spelt_out || is_contained { Some(Resemblance::Similar) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::EXAMPLE;

    fn unmatched(expression: &str) -> Vec<UnmatchedTerm> {
        let hosts: Vec<_> = crate::parse(EXAMPLE).unwrap().host_entries().collect();
        expression.parse::<Selector>().unwrap().unmatched_terms(&hosts)
    }

    #[test]
    fn names_each_term_without_a_host() {
        assert_eq!(unmatched("role=lb || (zone=a && name!=cp*)"), []);
        let terms = unmatched("name=w1 || name=db7 || !(rack=7 || !zone=north)");
        let found: Vec<_> =
            terms.iter().map(|term| (term.message.as_str(), term.risk != Risk::None)).collect();

        assert_eq!(
            found,
            [
                ("name=db7 matches no host", false),
                ("no host has a label rack", true),
                ("zone=north matches no host", false)
            ]
        );
    }

    #[test]
    fn finds_the_selected_host_that_an_exclusion_may_have_meant() {
        for term in [
            "name!=W2",
            "name!=w2.lab.example",
            "name!=w1,w2",
            "name!=w22",
            "name!=worker-02",
            "name!=10.77.0.31",
            "name!=worker",
            "name!=W*",
            "host!=w2",
            "nmae!=w2",
            "zoen!=b",
            "Zone!=b",
            "zone!=B",
            "!name=W2",
        ] {
            assert!(unmatched(&format!("role=worker && {term}"))[0].risk >= Risk::SimilarHost, "{term}");
        }

        for term in ["name!=storage", "gpu!=true", "gpu!=*", "name!=LB1"] {
            assert_eq!(unmatched(&format!("role=worker && {term}"))[0].risk, Risk::Exclusion, "{term}");
        }
    }

    #[test]
    fn the_suggested_term_has_a_host() {
        for term in ["name!=W2", "host=cp1", "zoen!=b", "name=lb1.lab.example"] {
            let hint = unmatched(term).remove(0).hint;
            assert_eq!(unmatched(hint.split('`').nth(1).unwrap()), [], "{hint}");
        }
    }
}

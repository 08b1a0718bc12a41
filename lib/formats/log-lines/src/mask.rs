//! Hides secrets in a line before it is parsed, so that no field of the event has them.

use std::borrow::Cow;

use regex::Regex;

const MASK: &str = "***";

/// Replaces each match of each pattern, or only its first group if it has one.
#[inline]
pub(crate) fn apply<'a>(patterns: &[Regex], line: &'a str) -> Cow<'a, str> {
    patterns.iter().fold(line.into(), |line, pattern| replace(pattern, &line).map_or(line, Cow::Owned))
}

/// Returns `None` if the pattern does not match.
fn replace(pattern: &Regex, line: &str) -> Option<String> {
    let (mut masked, mut end, mut quotes) = (None::<String>, 0, Quotes::default());
    let is_json = line.starts_with("{\"");
    let secrets = pattern.captures_iter(line).filter_map(|groups| groups.get(1).or_else(|| groups.get(0)));
    for secret in secrets.filter(|secret| !secret.is_empty()) {
        if secret.end() <= end {
            continue;
        }
        let (mut range, mut mask) = (secret.start().max(end)..secret.end(), MASK);
        let is_numeric = |c: char| c.is_ascii_digit() || "+-.".contains(c);
        if is_json && !quotes.is_open_at(line, range.start) && secret.as_str().chars().all(is_numeric) {
            // A number becomes a string, so that the line stays JSON.
            range.start = end + line[end..range.start].trim_end_matches(is_numeric).len();
            range.end = line.len() - line[range.end..].trim_start_matches(is_numeric).len();
            mask = "\"***\"";
        }
        masked.get_or_insert_default().extend([&line[end..range.start], mask]);
        end = range.end;
    }
    masked.map(|masked| masked + &line[end..])
}

/// Follows the strings of a JSON line from left to right.
#[derive(Default)]
struct Quotes {
    position: usize,
    is_open: bool,
}

impl Quotes {
    fn is_open_at(&mut self, line: &str, position: usize) -> bool {
        while self.position < position {
            let byte = line.as_bytes()[self.position];
            self.is_open ^= byte == b'"';
            self.position += if byte == b'\\' { 2 } else { 1 };
        }
        self.is_open
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hides_the_match_or_its_group_and_keeps_json_valid() {
        let patterns = [r"password=(\w+)", r"\d{16}"].map(|pattern| Regex::new(pattern).unwrap());
        for (line, expected) in [
            ("a password=x1 and password=y", "a password=*** and password=***"),
            (r#"{"a":"\"4111111111111111","b":4111111111111111.5}"#, r#"{"a":"\"***","b":"***"}"#),
            ("nothing to hide", "nothing to hide"),
        ] {
            assert_eq!(apply(&patterns, line), expected);
        }
    }
}

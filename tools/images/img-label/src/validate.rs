//! Validates label keys and values.
//!
//! The keys and their meaning are those of the OCI image specification's
//! [annotations.md](https://github.com/opencontainers/image-spec/blob/main/annotations.md).

use std::collections::BTreeMap;

use oci::{Digest, Reference};
use records::{Finding, Severity, Status};

pub(crate) const OCI_KEY_PREFIX: &str = "org.opencontainers.image.";
/// Keys after [`OCI_KEY_PREFIX`] that must be present if `--require` is not given.
pub(crate) const DEFAULT_REQUIRED_KEYS: [&str; 6] =
    ["source", "revision", "version", "created", "licenses", "title"];
pub(crate) const REQUIRED_CHECK: &str = "label-required";

/// The config labels and manifest annotations of an image.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Labels {
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) annotations: BTreeMap<String, String>,
}

impl Labels {
    fn value(&self, key: &str) -> Option<&str> {
        self.labels.get(key).or_else(|| self.annotations.get(key)).map(String::as_str)
    }
}

/// A key after [`OCI_KEY_PREFIX`], a description of the expected value, and the function that validates it.
type Rule = (&'static str, &'static str, fn(&str) -> bool);

const VALUE_RULES: [Rule; 14] = [
    ("created", "time such as 2026-11-30T12:00:00Z (RFC 3339)", is_rfc3339),
    ("authors", "text", is_text),
    ("url", "URL", is_url),
    ("documentation", "URL", is_url),
    ("source", "URL", is_url),
    ("version", "text", is_text),
    ("revision", "text", is_text),
    ("vendor", "text", is_text),
    ("licenses", "SPDX expression such as `Apache-2.0 OR MIT`", is_license),
    ("ref.name", "text", is_text),
    ("title", "text", is_text),
    ("description", "text", is_text),
    ("base.digest", "digest", |value| value.parse::<Digest>().is_ok()),
    ("base.name", "image reference", |value| value.parse::<Reference>().is_ok()),
];

/// OCI keys and their equivalents in Label Schema, which annotations.md replaces.
const LABEL_SCHEMA_KEYS: [(&str, &str); 9] = [
    ("created", "build-date"),
    ("url", "url"),
    ("source", "vcs-url"),
    ("version", "version"),
    ("revision", "vcs-ref"),
    ("vendor", "vendor"),
    ("title", "name"),
    ("description", "description"),
    ("documentation", "usage"),
];

/// Returns the reason why a value is invalid, or `None` if it is valid.
pub(crate) fn value_problem(key: &str, value: &str) -> Option<String> {
    if has_unexpanded_variable(value) {
        return Some(format!("{key}={value}: a variable that was not replaced"));
    }
    let (_, expected_format, is_valid) =
        VALUE_RULES.iter().find(|(name, ..)| key.strip_prefix(OCI_KEY_PREFIX) == Some(name))?;
    if is_valid(value) {
        return None;
    }
    Some(format!("{key}={value}: expected {expected_format}"))
}

/// Checks the required keys, and all keys of the image that start with [`OCI_KEY_PREFIX`].
pub(crate) fn findings(target: &str, labels: &Labels, require: &[String]) -> Vec<Finding> {
    let present_keys = labels.labels.keys().chain(labels.annotations.keys());
    let mut keys: Vec<_> =
        require.iter().chain(present_keys.filter(|key| key.starts_with(OCI_KEY_PREFIX))).collect();
    let mut seen_keys = std::collections::HashSet::new();
    keys.retain(|key| seen_keys.insert(*key));
    keys.into_iter().map(|key| check_key(target, labels, key, require.contains(key))).collect()
}

fn check_key(target: &str, labels: &Labels, key: &str, is_required: bool) -> Finding {
    let name = key.strip_prefix(OCI_KEY_PREFIX);
    let rule = VALUE_RULES.iter().find(|(rule_key, ..)| name == Some(*rule_key));
    let expected_format = rule.map_or("text", |(_, expected_format, _)| *expected_format);
    let mut finding = Finding {
        tool: env!("CARGO_PKG_NAME").to_owned(),
        target: target.to_owned(),
        check: if is_required { REQUIRED_CHECK } else { "label-value" }.to_owned(),
        status: Status::Pass,
        severity: Severity::Info,
        file: None,
        line: None,
        current: None,
        want: None,
        why: "it is set".to_owned(),
        fix: None,
        reference: name.map(|_| "OCI image specification, annotations.md".to_owned()),
    };

    let label_value = labels.value(key).filter(|label_value| !label_value.is_empty());
    if label_value.is_none() && !is_required {
        // buildah writes an empty base name and digest for an image without a base.
        return with_result(finding, "label-value", Status::Warn, &format!("{key} is set, but empty"));
    }

    let Some(label_value) = label_value else {
        let legacy_label = LABEL_SCHEMA_KEYS.iter().find(|(oci_key, _)| name == Some(oci_key));
        let legacy_label =
            legacy_label.and_then(|(_, legacy_key)| labels.value(&format!("org.label-schema.{legacy_key}")));
        let suggested_value = legacy_label.unwrap_or("VALUE");
        finding
            .fix(format!("`img-label apply` with --set {key}={suggested_value}"))
            .want(format!("{key}: {expected_format}"));
        return with_result(finding, REQUIRED_CHECK, Status::Fail, &format!("{key} is missing"));
    };

    finding.current(format!("{key}={label_value}"));
    let annotation = labels.annotations.get(key).filter(|annotation| *annotation != label_value);
    if let Some(problem) = value_problem(key, label_value) {
        finding.want(format!("{key}: {expected_format}"));
        let reason = problem.rsplit_once(": ").map_or(problem.as_str(), |(_, reason)| reason).to_owned();
        return with_result(finding, "label-value", Status::Fail, &reason);
    }
    if name.is_some() && rule.is_none() {
        if let Some(suggestion) = name.and_then(closest_key) {
            finding.want(format!("{OCI_KEY_PREFIX}{suggestion}={label_value}"));
        }
        let reason = "the specification has no such key, and reserves the prefix";
        return with_result(finding, "label-key", Status::Warn, reason);
    }

    if let Some(annotation) = annotation {
        let reason = format!("the annotation differs: {annotation}");
        return with_result(finding, "label-agrees", Status::Warn, &reason);
    }
    finding
}

fn with_result(finding: Finding, check: &str, status: Status, reason: &str) -> Finding {
    let severity = if status == Status::Fail { Severity::Medium } else { Severity::Low };
    Finding { check: check.to_owned(), status, severity, why: reason.to_owned(), ..finding }
}

/// Returns the known key that is most similar to a misspelt one, such as `licenses` for `license`.
fn closest_key(name: &str) -> Option<&'static str> {
    let similarity = |key: &str| similar::TextDiff::from_chars(name, key).ratio();
    let closest =
        VALUE_RULES.iter().map(|(key, ..)| *key).max_by(|a, b| similarity(a).total_cmp(&similarity(b)))?;
    if similarity(closest) > 0.7 { Some(closest) } else { None }
}

/// Detects an unexpanded variable: `$GIT_COMMIT` or `%VERSION%` as the entire value, `${VERSION}` or `{{ .Tag
/// }}` anywhere in it.
fn has_unexpanded_variable(value: &str) -> bool {
    let is_identifier = |text: &str| {
        !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
    };
    value.strip_prefix('$').is_some_and(is_identifier)
        || value.strip_circumfix('%', '%').is_some_and(is_identifier)
        || value.contains("${")
        || value.contains("{{")
}

fn is_text(value: &str) -> bool {
    !value.trim().is_empty()
}

fn is_url(value: &str) -> bool {
    let Some((scheme, after_scheme)) = value.split_once("://") else { return false };
    let is_scheme_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"+.-".contains(&byte);
    scheme.starts_with(|first: char| first.is_ascii_alphabetic())
        && scheme.bytes().all(is_scheme_byte)
        && !after_scheme.is_empty()
        && !after_scheme.starts_with('/')
        && !value.contains(|c: char| c.is_whitespace() || c.is_control())
}

/// Validates a timestamp by RFC 3339, section 5.6, with the upper-case `T` that Go requires.
fn is_rfc3339(value: &str) -> bool {
    let Some((date_time, time_suffix)) = value.split_at_checked(19) else { return false };
    let time_suffix = match time_suffix.strip_prefix('.') {
        Some(fraction) => match fraction.trim_start_matches(|digit: char| digit.is_ascii_digit()) {
            after_digits if after_digits.len() < fraction.len() => after_digits,
            _ => return false,
        },
        None => time_suffix,
    };

    let is_zone_valid = match time_suffix.as_bytes() {
        b"Z" => true,
        [b'+' | b'-', hour @ .., b':', m1, m2] if hour.len() == 2 => {
            let is_two_digits = |tens: u8, ones: u8, max: u8| {
                tens.is_ascii_digit() && ones.is_ascii_digit() && (tens - b'0') * 10 + (ones - b'0') <= max
            };
            is_two_digits(hour[0], hour[1], 23) && is_two_digits(*m1, *m2, 59)
        }
        _ => false,
    };
    is_zone_valid
        && date_time.as_bytes()[10] == b'T'
        && format!("{date_time}Z").parse::<cli::Timestamp>().is_ok()
}

/// Validates the syntax of an SPDX expression (specification 2.3, annex D). License IDs are not looked up.
fn is_license(value: &str) -> bool {
    let spaced_expression = value.replace('(', " ( ").replace(')', " ) ");
    let mut depth = 0_u32;
    // Whether the tokens so far end with an operand, so that only an operator or `)` may follow.
    let mut is_complete = false;
    let is_license_id = |token: &str| {
        let token = token.trim_suffix('+');
        token.starts_with(|first: char| first.is_ascii_alphanumeric())
            && token.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-.:".contains(&byte))
    };

    for token in spaced_expression.split_whitespace() {
        let is_operator = ["AND", "OR", "WITH"].contains(&token);
        match token {
            "(" if !is_complete => depth += 1,
            ")" if is_complete && depth > 0 => depth -= 1,
            _ if is_operator && is_complete => is_complete = false,
            _ if !is_operator && !is_complete && is_license_id(token) => is_complete = true,
            _ => return false,
        }
    }

    is_complete && depth == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(pairs: &[(&str, &str)]) -> Labels {
        let labels = pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        Labels { labels, ..Labels::default() }
    }

    fn first_finding(labels: &Labels, require: &[&str]) -> Finding {
        let require: Vec<_> = require.iter().map(ToString::to_string).collect();
        findings("oci:a", labels, &require).remove(0)
    }

    #[test]
    fn validates_rfc_3339_timestamps() {
        for valid in ["2026-11-30T12:00:00Z", "2026-11-30T12:00:00.123+01:00", "1970-01-01T00:00:00Z"] {
            assert!(is_rfc3339(valid), "{valid}");
        }

        for invalid in [
            "",
            "2026-11-30",
            "2026-11-30 12:00:00Z",
            "2026-13-30T12:00:00Z",
            "2026-11-30T12:00:00",
            "2026-11-30T12:00:00.Z",
            "2026-11-30T12:00:00+1",
            "2026-11-30T12:00:00+25:00",
            "ünf-11-30T12:00:00Zxx",
        ] {
            assert!(!is_rfc3339(invalid), "{invalid}");
        }
    }

    #[test]
    fn validates_spdx_expressions() {
        for valid in
            ["MIT", "Apache-2.0 OR MIT", "(GPL-2.0+ WITH Bison-exception-2.2) AND MIT", "LicenseRef-acme"]
        {
            assert!(is_license(valid), "{valid}");
        }
        for invalid in ["", "Apache 2.0", "MIT OR", "(MIT", "MIT)", "MIT, Apache-2.0", "AND"] {
            assert!(!is_license(invalid), "{invalid}");
        }
    }

    #[test]
    fn url_needs_a_scheme_and_a_host() {
        assert!(is_url("https://git.example/app") && is_url("ssh://git@git.example/app"));
        for invalid in ["git@git.example:app.git", "https://", "file:///x", "a b://c", "https://a b"] {
            assert!(!is_url(invalid), "{invalid}");
        }
    }

    #[test]
    fn rejects_unexpanded_variables() {
        for invalid in ["$GIT_COMMIT", "v${VERSION}", "{{ .Tag }}", "%BUILD%"] {
            assert!(super::value_problem("any.key", invalid).is_some(), "{invalid}");
        }
        assert_eq!(super::value_problem("any.key", "costs $5 or 3%"), None);
    }

    #[test]
    fn fix_for_a_missing_label_uses_its_label_schema_value() {
        let finding = first_finding(
            &labels(&[("org.label-schema.vcs-ref", "abc")]),
            &["org.opencontainers.image.revision"],
        );
        assert_eq!((finding.status, finding.check.as_str()), (Status::Fail, REQUIRED_CHECK));
        assert!(finding.fix.unwrap().ends_with("--set org.opencontainers.image.revision=abc"));
    }

    #[test]
    fn suggests_the_right_key_for_a_misspelt_one() {
        let finding = first_finding(&labels(&[("org.opencontainers.image.license", "MIT")]), &[]);
        assert_eq!(finding.want.as_deref(), Some("org.opencontainers.image.licenses=MIT"));
        assert_eq!((finding.status, finding.check.as_str()), (Status::Warn, "label-key"));
    }

    #[test]
    fn annotation_satisfies_a_required_key_and_must_match_the_label() {
        let mut image_labels = labels(&[]);
        image_labels.annotations.insert("team".into(), "a".into());
        assert_eq!(first_finding(&image_labels, &["team"]).status, Status::Pass);
        image_labels.labels.insert("team".into(), "b".into());
        assert_eq!(first_finding(&image_labels, &["team"]).check, "label-agrees");
    }
}

//! Extracts a feed's own ratings and malware markers from an OSV entry.
//!
//! The schema defines CVSS vectors and Ubuntu's priority; everything else is a convention of one feed.

use records::Severity;
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

use crate::malware::is_malware_label;
use crate::severity::{best_vector, first_known_severity, parse_rating};

/// An element of a `severity` list.
#[derive(Deserialize)]
pub(super) struct Score {
    #[serde(rename = "type")]
    kind: String,
    score: String,
}

/// Returns the best CVSS vector of a `severity` list.
pub(super) fn cvss_vector<'a>(scores: impl IntoIterator<Item = &'a Score>) -> Option<&'a str> {
    let vectors = scores.into_iter().filter(|score| score.kind.starts_with("CVSS_V"));
    best_vector(vectors.map(|score| score.score.as_str()))
}

/// Returns the first textual rating in a `severity` list, such as Ubuntu's priority.
pub(super) fn rating_from_scores(scores: &[Score]) -> Severity {
    first_known_severity(scores.iter().map(|score| parse_rating(&score.score)))
}

/// Returns the rating in the fragment of a link to Red Hat's severity classification.
pub(super) fn rating_from_url(url: &str) -> Severity {
    let anchor = url.split_once('#').filter(|(page, _)| page.contains("/security/updates/classification"));
    anchor.map_or(Severity::Unknown, |(_, word)| parse_rating(word))
}

/// Returns the rating in the text of a Red Hat or SUSE erratum.
pub(super) fn rating_from_details(details: &str) -> Severity {
    let text_after = |phrase| details.split_once(phrase).map_or("", |(_, rest)| rest.trim_start());
    let rating_texts = ["security impact of ", "Rating:"].map(text_after);
    first_known_severity(
        rating_texts
            .iter()
            .filter_map(|rest| rest.split(|c: char| !c.is_alphabetic()).next())
            .map(parse_rating),
    )
}

/// A `database_specific` or `ecosystem_specific` object. Any field may have any type.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct ExtensionFields {
    pub(super) last_known_affected_version_range: Value,
    /// Not parsed unless needed, because it is most of Ubuntu's feed.
    pub(super) binaries: Option<Box<RawValue>>,
    severity: Value,
    urgency: Value,
    ubuntu_priority: Value,
    priority: Value,
    impact: Value,
    rating: Value,
    aggregate_severity: Value,
    cves_map: Value,
    cwe_ids: Value,
    cwes: Value,
    categories: Value,
    #[serde(rename = "type")]
    kind: Value,
    #[serde(rename = "malicious-packages-origins")]
    malicious_packages_origins: Option<serde::de::IgnoredAny>,
}

impl ExtensionFields {
    pub(super) fn rating(&self) -> Severity {
        let Self { severity, urgency, ubuntu_priority, priority, impact, aggregate_severity, .. } = self;
        let rating_fields =
            [urgency, ubuntu_priority, severity, aggregate_severity, priority, impact, &self.rating];
        let rating_texts =
            rating_fields.into_iter().filter_map(|field| field.as_str().or_else(|| field["text"].as_str()));
        first_known_severity(rating_texts.map(parse_rating))
    }

    /// Returns the priority of each CVE that an Ubuntu Security Notice fixes.
    pub(super) fn cve_ratings(&self) -> impl Iterator<Item = (&str, Severity)> {
        array_elements(&self.cves_map["cves"]).filter_map(|cve| {
            let priorities = array_elements(&cve["severity"]).filter_map(|score| score["score"].as_str());
            Some((cve["id"].as_str()?, first_known_severity(priorities.map(parse_rating))))
        })
    }

    pub(super) fn marks_malware(&self) -> bool {
        let labels =
            [&self.cwe_ids, &self.cwes, &self.categories, &self.kind].into_iter().flat_map(array_elements);
        let mut labels = labels.filter_map(|label| {
            [label, &label["cweId"], &label["cwe_id"], &label["id"]].into_iter().find_map(Value::as_str)
        });
        self.malicious_packages_origins.is_some() || labels.any(is_malware_label)
    }
}

/// Iterates over the elements of an array, or over any other value as a single element.
fn array_elements(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice).iter()
}

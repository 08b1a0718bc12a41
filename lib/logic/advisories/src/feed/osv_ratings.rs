//! The places in an OSV entry where feeds put their own rating, or mark malware.
//!
//! The schema defines CVSS vectors and Ubuntu's priority; everything else is a convention of one feed.

use records::Severity;
use serde::Deserialize;
use serde_json::Value;

use crate::malware::is_malware_label;
use crate::severity::{best_vector, first_known, rating};

/// An element of a `severity` list.
#[derive(Deserialize)]
pub(super) struct Score {
    #[serde(rename = "type")]
    kind: String,
    score: String,
}

/// The best CVSS vector of a list.
pub(super) fn vector<'a>(scores: impl IntoIterator<Item = &'a Score>) -> Option<&'a str> {
    let vectors = scores.into_iter().filter(|score| score.kind.starts_with("CVSS_V"));
    best_vector(vectors.map(|score| score.score.as_str()))
}

/// The rating in a list, such as Ubuntu's priority.
pub(super) fn listed_rating(scores: &[Score]) -> Severity {
    first_known(scores.iter().map(|score| rating(&score.score)))
}

/// The rating in the link that Red Hat's errata have to its classification.
pub(super) fn linked_rating(url: &str) -> Severity {
    let anchor = url.split_once('#').filter(|(page, _)| page.contains("/security/updates/classification"));
    anchor.map_or(Severity::Unknown, |(_, word)| rating(word))
}

/// The rating in the text of an erratum by Red Hat or SUSE.
pub(super) fn described_rating(details: &str) -> Severity {
    let after = |phrase| details.split_once(phrase).map_or("", |(_, rest)| rest.trim_start());
    let words = ["security impact of ", "Rating:"].map(after);
    first_known(words.iter().filter_map(|rest| rest.split(|c: char| !c.is_alphabetic()).next()).map(rating))
}

/// A `database_specific` or `ecosystem_specific` object. Any field may have any type.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Specific {
    pub(super) last_known_affected_version_range: Value,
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

impl Specific {
    /// The rating, in whichever field it is.
    pub(super) fn rating(&self) -> Severity {
        let Self { severity, urgency, ubuntu_priority, priority, impact, aggregate_severity, .. } = self;
        let fields = [urgency, ubuntu_priority, severity, aggregate_severity, priority, impact, &self.rating];
        let words = fields.into_iter().filter_map(|field| field.as_str().or_else(|| field["text"].as_str()));
        first_known(words.map(rating))
    }

    /// The priority of each CVE that an Ubuntu Security Notice fixes.
    pub(super) fn cve_ratings(&self) -> impl Iterator<Item = (&str, Severity)> {
        elements(&self.cves_map["cves"]).filter_map(|cve| {
            let words = elements(&cve["severity"]).filter_map(|score| score["score"].as_str());
            Some((cve["id"].as_str()?, first_known(words.map(rating))))
        })
    }

    pub(super) fn marks_malware(&self) -> bool {
        let labels = [&self.cwe_ids, &self.cwes, &self.categories, &self.kind].into_iter().flat_map(elements);
        let mut labels = labels.filter_map(|label| {
            [label, &label["cweId"], &label["cwe_id"], &label["id"]].into_iter().find_map(Value::as_str)
        });
        self.malicious_packages_origins.is_some() || labels.any(is_malware_label)
    }
}

/// The elements of a list, or a single value.
fn elements(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice).iter()
}

//! Parser for the CVSS vectors in NVD's JSON feeds and API responses, schema 2.0.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::FeedError;

#[derive(Deserialize)]
struct Feed {
    #[serde(default)]
    timestamp: String,
    vulnerabilities: Vec<Item>,
}

#[derive(Deserialize)]
struct Item {
    cve: Cve,
}

#[derive(Deserialize)]
struct Cve {
    id: String,
    /// The scores by kind, such as `cvssMetricV31`.
    #[serde(default)]
    metrics: BTreeMap<String, Vec<Metric>>,
}

#[derive(Deserialize)]
struct Metric {
    #[serde(rename = "type", default)]
    kind: String,
    /// Absent in scores of other systems, such as SSVC.
    #[serde(rename = "cvssData")]
    cvss: Option<CvssData>,
}

#[derive(Deserialize)]
struct CvssData {
    #[serde(rename = "vectorString")]
    vector: String,
}

/// Calls `on_vector` with each CVE that has a CVSS vector, and returns the time of the feed.
///
/// Version 3 or 4 is preferred to version 2, then the primary source to a secondary one, then the newer version.
///
/// # Errors
/// Fails if the input is not an NVD feed.
pub fn parse_nvd(bytes: &[u8], mut on_vector: impl FnMut(String, String)) -> Result<String, FeedError> {
    let feed: Feed = serde_json::from_slice(bytes)?;
    for Item { cve } in feed.vulnerabilities {
        let ranked_vectors = cve.metrics.into_values().flatten().filter_map(|metric| {
            let vector = metric.cvss?.vector;
            Some((vector.starts_with("CVSS:"), metric.kind == "Primary", vector))
        });
        if let Some((.., vector)) = ranked_vectors.max() {
            on_vector(cve.id, vector);
        }
    }

    Ok(feed.timestamp)
}

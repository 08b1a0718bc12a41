//! Parser for Photon OS's CVE metadata: one JSON array per release, with an element per CVE and package.

use delivery_records::PackageType;
use records::Severity;
use serde::Deserialize;
use serde_json::Value;

use super::{EntryContent, FeedEntry, FeedError, SkipReason};
use crate::ecosystem::release_by_dist_tag;
use crate::severity::score_severity;
use crate::{Advisory, AffectedPackage, RangeEnd, VersionRange};

/// The value of a field that does not apply.
const NOT_APPLICABLE: &str = "NA";

#[derive(Deserialize)]
struct Item {
    cve_id: String,
    pkg: String,
    cve_score: Option<f64>,
    res_ver: String,
    #[serde(default)]
    status: String,
}

/// Parses the file of a release, and calls `on_entry` with the ID and the result of each element.
///
/// # Errors
/// Fails if the input is not an array, or no fixed version in it names the release.
pub fn parse_photon(
    bytes: &[u8],
    mut on_entry: impl FnMut(&str, Result<FeedEntry, FeedError>),
) -> Result<(), FeedError> {
    let items: Vec<Value> = serde_json::from_slice(bytes)?;
    let fixed_versions = items.iter().filter_map(|item| item["res_ver"].as_str());

    // A release inherits some builds from the one before it.
    let distro = fixed_versions
        .filter_map(release_by_dist_tag)
        .max()
        .ok_or("no version in it names a release of Photon OS")?;
    for item in &items {
        let entry = Item::deserialize(item).map(|item| item.into_entry(&distro));
        on_entry(item["cve_id"].as_str().unwrap_or_default(), entry.map_err(FeedError::from));
    }
    Ok(())
}

impl Item {
    fn into_entry(self, distro: &str) -> FeedEntry {
        let ranges = match (self.status.as_str(), self.res_ver.as_str()) {
            ("Not Affected", _) => Vec::new(),
            ("Fixed", "" | NOT_APPLICABLE) => {
                return FeedEntry {
                    modified: String::new(),
                    content: EntryContent::Skipped(SkipReason::NoVerdict),
                };
            }
            (_, "" | NOT_APPLICABLE) => vec![VersionRange::up_to(RangeEnd::Open)],
            (_, fixed) => vec![VersionRange::up_to(RangeEnd::Fixed(fixed.to_owned()))],
        };

        // A score of 0 stands for none.
        let severity = self.cve_score.filter(|score| *score > 0.0).map_or(Severity::Unknown, score_severity);
        let package =
            AffectedPackage { severity, ..AffectedPackage::new(PackageType::Rpm, distro, &self.pkg, ranges) };
        FeedEntry::new(
            String::new(),
            Advisory { id: self.cve_id, affected: vec![package], ..Advisory::default() },
        )
    }
}

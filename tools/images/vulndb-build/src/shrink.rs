//! Notices a feed that arrived incomplete, by comparing it with the database that is about to be replaced.

use std::collections::BTreeMap;
use std::path::Path;

use advisories::Database;
use image_records::VulnerabilityFeed;

/// Smallest loss that counts as shrinking. Ordinary edits remove a few entries.
const MIN_LOST_ENTRIES: u64 = 10;

/// Describes each feed that has lost over a tenth of its entries. `withdrawn` counts, by feed, the entries
/// that are still listed as withdrawn. A missing or damaged database has nothing to lose.
pub(crate) fn shrunken_feeds(
    database: &Path,
    feeds: &[VulnerabilityFeed],
    withdrawn: &BTreeMap<String, u64>,
) -> Vec<String> {
    let Ok(previous) = Database::open(database) else { return Vec::new() };
    let describe = |old: &VulnerabilityFeed| {
        let new = feeds.iter().find(|new| new.name == old.name)?;
        let lost = old.records.saturating_sub(new.records + withdrawn.get(&new.name).unwrap_or(&0));
        (lost >= MIN_LOST_ENTRIES && lost > old.records / 10).then(|| {
            format!("the feed {} has shrunk from {} to {} entries", old.name, old.records, new.records)
        })
    };
    previous.feeds().iter().filter_map(describe).collect()
}

//! Notices a feed that arrived incomplete, by comparing it with the database that is about to be replaced.

use std::collections::BTreeMap;
use std::path::Path;

use advisories::Database;
use delivery_records::VulnerabilityFeed;

/// Smallest loss that counts as shrinking. Ordinary edits remove a few entries.
const MIN_LOST_ENTRIES: u64 = 10;

/// Describes each feed that has lost over a tenth of its entries. `withdrawn` counts, by feed, the entries
/// that are still listed as withdrawn. A missing or damaged database has nothing to lose.
pub(crate) fn shrunken_feeds(
    database: &Path,
    feeds: &[VulnerabilityFeed],
    withdrawn: &BTreeMap<String, u64>,
) -> Vec<String> {
    let Ok(previous_database) = Database::open(database) else { return Vec::new() };
    let describe = |old: &VulnerabilityFeed| {
        let new_feed = feeds.iter().find(|new_feed| new_feed.name == old.name)?;
        let lost_count =
            old.records.saturating_sub(new_feed.records + withdrawn.get(&new_feed.name).unwrap_or(&0));
        if lost_count >= MIN_LOST_ENTRIES && lost_count > old.records / 10 {
            Some(format!(
                "the feed {} has shrunk from {} to {} entries",
                old.name, old.records, new_feed.records
            ))
        } else {
            None
        }
    };
    previous_database.feeds().iter().filter_map(describe).collect()
}

/// Returns whether the database that is about to be replaced has a feed of this name.
pub(crate) fn has_feed(database: &Path, name: &str) -> bool {
    Database::open(database).is_ok_and(|database| database.feeds().iter().any(|feed| feed.name == name))
}

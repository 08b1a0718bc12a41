//! Removes rows that are older than the retention, and the copies of replaced files.

use std::collections::HashSet;

use pipeline::PartitionSource;
use values::time;

use crate::Result;
use crate::log::Rewrite;
use crate::maintenance::Maintenance;
use crate::snapshot::{FileState, LoggedFile, REPLACED_DIR, replaced_path};

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;

/// The number of files that one log entry expires.
const MAX_ENTRY_FILES: usize = 10_000;

impl Maintenance<'_> {
    /// Removes the files whose rows are all older than `retention_ms`, if it is given. The age is that of the
    /// file's `day` or `hour` directory, or without one that of its commit.
    ///
    /// Also deletes the copies of files that were replaced a day ago, or the retention if that is shorter.
    ///
    /// # Errors
    /// Fails if the store fails or another run has changed the lake's files.
    pub fn expire(&mut self, now_ms: i64, retention_ms: Option<u64>) -> Result<()> {
        self.refresh()?;
        let retention_ms = retention_ms.map(|retention| i64::try_from(retention).unwrap_or(i64::MAX));
        if let Some(retention_ms) = retention_ms {
            self.expire_rows(now_ms.saturating_sub(retention_ms))?;
        }
        self.purge_copies(now_ms.saturating_sub(retention_ms.unwrap_or(DAY_MS).min(DAY_MS)))
    }

    /// Returns the index of the directory level that dates the rows: the outermost `day` or `hour`.
    pub(crate) fn time_level(&self) -> Option<usize> {
        let mut levels = self.table.partitioning.iter();
        levels.position(|level| matches!(level.source, PartitionSource::Day(_) | PartitionSource::Hour(_)))
    }

    /// Returns the time before which all rows of a file lie.
    fn end_time_ms(&self, live: &LoggedFile) -> Option<i64> {
        let directory = self.time_level().and_then(|level| live.file.file.split('/').nth(level));
        directory.and_then(period_end_ms).or(live.committed_at_ms)
    }

    fn expire_rows(&mut self, cutoff_ms: i64) -> Result<()> {
        let live_files = || self.snapshot.live_files(self.topic);
        let has_untimed_file = live_files().any(|live| self.end_time_ms(live).is_none());
        let expired = live_files().filter(|live| self.end_time_ms(live).is_some_and(|end| end <= cutoff_ms));
        let expired: Vec<_> = expired.map(|live| live.file.clone()).collect();
        if expired.is_empty() {
            // Commits of earlier releases have no time. They age from the next entry on.
            return if has_untimed_file { self.commit(&Rewrite::default(), |_| ()) } else { Ok(()) };
        }
        for files in expired.chunks(MAX_ENTRY_FILES) {
            let names = files.iter().map(|file| file.file.clone()).collect();
            self.commit(&Rewrite { merged: Vec::new(), expired: names }, |_| ())?;
            self.report.expired_files += files.len() as u64;
            self.report.expired_rows += files.iter().map(|file| file.rows).sum::<u64>();
            files.iter().try_for_each(|file| self.lake.store.remove(&file.file))?;
        }
        self.refresh()
    }

    /// Deletes the copies of files that were replaced before `cutoff_ms`, or whose rows have expired.
    fn purge_copies(&mut self, cutoff_ms: i64) -> Result<()> {
        let names = self.lake.store.list_names(REPLACED_DIR, "")?;
        let copies: HashSet<_> = names.iter().map(|name| format!("{REPLACED_DIR}/{name}")).collect();
        for logged in self.snapshot.files.iter().filter(|logged| logged.topic == self.topic) {
            let is_old =
                matches!(logged.state, FileState::Replaced { at_ms: Some(at_ms), .. } if at_ms <= cutoff_ms);
            let copy = replaced_path(&logged.file.file);
            if copies.contains(&copy) && (is_old || self.snapshot.current_file(&logged.file.file).is_none()) {
                self.lake.store.remove(&copy)?;
                self.report.purged_files += 1;
            }
        }
        Ok(())
    }
}

/// Returns the end of the day or hour that a directory such as `dt=2026-01-31` or `h=2026-01-31-23` stands
/// for; `None` for the directory of nulls.
fn period_end_ms(directory: &str) -> Option<i64> {
    let period = directory.split_once('=')?.1;
    let (days, length_ms) = if let Some(days) = time::parse_days_of_any_year(period) {
        (days, DAY_MS)
    } else {
        let (day, hour) = period.rsplit_once('-')?;
        (time::parse_days_of_any_year(day)?, (i64::from(hour.parse::<u8>().ok()?) + 1) * HOUR_MS)
    };
    Some(i64::from(days) * DAY_MS + length_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_is_as_old_as_its_last_moment() {
        assert_eq!(period_end_ms("dt=1970-01-02"), Some(2 * DAY_MS));
        assert_eq!(period_end_ms("h=1970-01-02-05"), Some(DAY_MS + 6 * HOUR_MS));
        assert_eq!(period_end_ms("h=10000-01-01-00"), Some(253_402_300_800_000 + HOUR_MS));
        assert_eq!(period_end_ms("dt=__HIVE_DEFAULT_PARTITION__"), None);
    }
}

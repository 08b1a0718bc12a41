//! A store in an S3 bucket, whose files are staged in a local directory.

use std::fs;
use std::io::Seek;
use std::path::PathBuf;
use std::sync::Arc;

use aws::s3::Bucket;
use process::StopSignal;

use crate::error::io_error;
use crate::log_names::parse_entry_number;
use crate::{Error, Result};

/// Connection settings for an S3 bucket.
#[derive(Clone, Debug)]
pub struct S3Options {
    /// The credentials, region, endpoint and transport.
    pub aws: aws::Options,
    /// The local directory in which files are staged.
    pub spool_dir: PathBuf,
    /// The maximum number of attempts at a request.
    pub max_attempts: u32,
    /// The shutdown signal. Requests are not retried once it is set.
    pub stop: Arc<StopSignal>,
}

#[derive(Debug)]
pub(super) struct S3Store {
    pub(super) bucket: Bucket,
    spool_dir: PathBuf,
}

impl S3Store {
    pub(super) fn new(
        location: &str,
        S3Options { aws, spool_dir, max_attempts, stop }: S3Options,
    ) -> Result<Self> {
        let bucket = match Bucket::new(location, aws::s3::Options { aws, max_attempts, stop }) {
            Err(aws::s3::Error::InvalidUrl(url)) => return Err(Error::InvalidUrl(url)),
            bucket => bucket?,
        };
        Ok(Self { bucket, spool_dir })
    }

    /// Downloads an object whose size is `bytes` to a file that disappears when it is closed.
    pub(super) fn open(&self, name: &str, bytes: u64) -> Result<Option<fs::File>> {
        let mut local_copy = tempfile::tempfile_in(&self.spool_dir).map_err(io_error(&self.spool_dir))?;
        let exists = match self.bucket.download(name, bytes, &local_copy) {
            Err(aws::s3::Error::File(error)) => return Err(io_error(&self.spool_dir)(error)),
            exists => exists?,
        };
        local_copy.rewind().map_err(io_error(&self.spool_dir))?;
        Ok(if exists { Some(local_copy) } else { None })
    }

    pub(super) fn list_names(&self, directory: &str, prefix: &str) -> Result<Vec<String>> {
        let directory = format!("{directory}/");
        let names = self.bucket.list(&format!("{directory}{prefix}"))?.into_iter();
        Ok(names.filter_map(|(name, _)| name.strip_prefix(&directory).map(str::to_owned)).collect())
    }

    /// Returns the number of the latest log entry, without listing all entries.
    pub(super) fn latest_entry_number(&self) -> Result<u64> {
        search_highest_number(|after| {
            let name = self.bucket.first_after("_log/0", &format!("_log/{after:020}.json"))?;
            Ok(name.and_then(|name| parse_entry_number(name.strip_prefix("_log/")?)).unwrap_or(0))
        })
    }
}

/// Finds the highest entry number. `next(n)` returns the first number after `n`, or 0 if there is none.
fn search_highest_number(next: impl Fn(u64) -> Result<u64>) -> Result<u64> {
    let mut low = 0;
    let mut step = 1;
    // Galloping search: the step grows while entries follow, and shrinks when none does.
    loop {
        match next(low + step - 1)? {
            0 if step == 1 => return Ok(low),
            0 => step = (step / 4).max(1),
            found => (low, step) = (found, step.saturating_mul(4).min(1 << 40)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_latest_entry_in_few_requests_despite_gaps() {
        for numbers in [
            vec![],
            vec![1],
            vec![7],
            (1..=1000).collect::<Vec<u64>>(),
            (1..=500_000).filter(|n| !(3..400_000).contains(n)).collect(),
            (1..=123_456).collect(),
        ] {
            let requests = std::cell::Cell::new(0);
            let next_entry_number = |after: u64| {
                requests.set(requests.get() + 1);
                Ok(numbers.get(numbers.partition_point(|n| *n <= after)).copied().unwrap_or(0))
            };
            assert_eq!(
                search_highest_number(next_entry_number).unwrap(),
                numbers.last().copied().unwrap_or(0)
            );
            assert!(requests.get() <= 64, "{} requests for {} entries", requests.get(), numbers.len());
        }
    }
}

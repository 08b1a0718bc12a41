//! The `--reject` and `--max-reject` options.

use std::path::PathBuf;

use crate::{Answer, RejectWriter, Result, warn};

/// The options that name the file for rejected rows and limit their number.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct RejectArgs {
    /// Append bad rows to FILE, with the reason
    #[arg(long, value_name = "FILE")]
    reject: Option<PathBuf>,
    /// Exit with status 1 if more than N rows are rejected
    #[arg(long, value_name = "N", requires = "reject")]
    max_reject: Option<u64>,
}

impl RejectArgs {
    /// Whether invalid rows go to a reject file. Otherwise the first one ends the run.
    pub fn is_enabled(&self) -> bool {
        self.reject.is_some()
    }

    /// Opens the reject file for appending; `None` without `--reject`.
    ///
    /// # Errors
    /// Fails if the file cannot be opened.
    pub fn open(&self) -> Result<Option<RejectWriter>> {
        self.reject.as_deref().map(RejectWriter::append).transpose()
    }

    /// Returns the value of `--max-reject` if `rejected` exceeds it.
    pub fn exceeded_limit(&self, rejected: u64) -> Option<u64> {
        self.max_reject.filter(|limit| rejected > *limit)
    }

    /// Returns the result of an otherwise successful run: [`Answer::No`], with a warning, if too many rows
    /// were rejected.
    pub fn answer(&self, rejected: u64) -> Answer {
        match self.exceeded_limit(rejected) {
            None => Answer::Yes,
            Some(limit) => {
                warn(format!("{rejected} rows were rejected, more than {limit}"));
                Answer::No
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_is_inclusive() {
        let args = RejectArgs { reject: None, max_reject: Some(2) };
        assert_eq!((args.exceeded_limit(2), args.exceeded_limit(3)), (None, Some(2)));
        assert_eq!(RejectArgs::default().exceeded_limit(u64::MAX), None);
    }
}

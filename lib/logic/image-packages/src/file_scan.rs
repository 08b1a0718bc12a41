//! The result of scanning one file.

use delivery_records::{Package, UnreadableFile};
use serde::{Deserialize, Serialize};

/// The packages and problems found in one file. The packages have no layer or distribution yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileScan {
    /// The packages that the file lists.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub packages: Vec<Package>,
    /// The file, or parts of it, that could not be parsed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unread: Vec<UnreadableFile>,
    /// Problems that cannot hide a package, such as a template with placeholders.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub harmless: Vec<UnreadableFile>,
}

impl FileScan {
    /// Creates the result for a file that could not be parsed.
    pub(crate) fn unreadable(path: &str, reason: impl Into<String>) -> Self {
        let unread = vec![UnreadableFile { location: path.to_owned(), why: reason.into() }];
        Self { unread, ..Self::default() }
    }

    /// Creates the result for a file that parses either completely or not at all.
    pub(crate) fn from_result(path: &str, result: Result<Vec<Package>, String>) -> Self {
        match result {
            Ok(packages) => Self { packages, ..Self::default() },
            Err(reason) => Self::unreadable(path, reason),
        }
    }

    /// Creates the result for a list whose entries can fail individually. Reports the first error, and counts
    /// the others.
    pub(crate) fn from_entries(path: &str, entries: impl Iterator<Item = Result<Package, String>>) -> Self {
        let mut scan = Self::default();
        let mut errors = Vec::new();
        for entry in entries {
            match entry {
                Ok(package) => scan.packages.push(package),
                Err(error) => errors.push(error),
            }
        }

        if let Some(first_error) = errors.first() {
            let more_errors_suffix =
                if errors.len() > 1 { format!("; {} more like it", errors.len() - 1) } else { String::new() };
            scan.unread.push(UnreadableFile {
                location: path.to_owned(),
                why: format!("{first_error}{more_errors_suffix}"),
            });
        }
        scan
    }
}

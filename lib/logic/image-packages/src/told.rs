//! What a file tells of packages.

use image_records::{Package, UnreadableFile};
use serde::{Deserialize, Serialize};

/// What a file tells of packages; their layer and distribution are not known yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Told {
    /// The packages.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub packages: Vec<Package>,
    /// The file, or parts of it, if they could not be understood.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unread: Vec<UnreadableFile>,
    /// What is odd, but could not have told of a package: a template, a list that is empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub harmless: Vec<UnreadableFile>,
}

impl Told {
    /// A file that could not be understood.
    pub(crate) fn unread(path: &str, why: impl Into<String>) -> Self {
        let unread = vec![UnreadableFile { location: path.to_owned(), why: why.into() }];
        Self { unread, ..Self::default() }
    }

    /// What a file tells that is understood whole or not at all.
    pub(crate) fn whole(path: &str, read: Result<Vec<Package>, String>) -> Self {
        match read {
            Ok(packages) => Self { packages, ..Self::default() },
            Err(why) => Self::unread(path, why),
        }
    }

    /// What a list tells, some entries of which may be damaged.
    pub(crate) fn listed(path: &str, entries: impl Iterator<Item = Result<Package, String>>) -> Self {
        let mut told = Self::default();
        let mut faults = Vec::new();
        for entry in entries {
            match entry {
                Ok(package) => told.packages.push(package),
                Err(why) => faults.push(why),
            }
        }
        if let Some(first) = faults.first() {
            let more =
                if faults.len() > 1 { format!("; {} more like it", faults.len() - 1) } else { String::new() };
            told.unread.push(UnreadableFile { location: path.to_owned(), why: format!("{first}{more}") });
        }
        told
    }
}

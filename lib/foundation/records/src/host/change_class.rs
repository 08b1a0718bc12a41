//! The classes of changes to the platform document.

use std::fmt;

use serde::{Deserialize, Serialize};

/// What the change of a key takes on a running cluster, from the mildest to the gravest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ChangeClass {
    /// Nothing that serves requests is restarted.
    AtOnce,
    /// Servers or pods are restarted in turn.
    Rolling,
    /// Some clients are cut off, at least for a while.
    Downtime,
    /// Objects, logs or backups are deleted.
    DeletesData,
    /// It cannot be done on a running cluster.
    Impossible,
}

impl ChangeClass {
    /// All classes, in their order.
    pub const ALL: [Self; 5] =
        [Self::AtOnce, Self::Rolling, Self::Downtime, Self::DeletesData, Self::Impossible];
}

impl fmt::Display for ChangeClass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::AtOnce => "at once",
            Self::Rolling => "rolling",
            Self::Downtime => "with downtime",
            Self::DeletesData => "deleting data",
            Self::Impossible => "impossible",
        })
    }
}

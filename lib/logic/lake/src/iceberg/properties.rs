//! The entries of a table's properties and of a snapshot's summary that several modules use.

use serde::{Deserialize, Serialize};

/// The property that names the topic for which a table was created.
pub(super) const TOPIC_PROPERTY: &str = "bareplane.topic";

/// The property with the field IDs of a key that the schema cannot have, because its columns may be null.
pub(super) const KEY_PROPERTY: &str = "bareplane.key";

/// The key in the summary of a snapshot that removes rows for their age.
pub(super) const OPERATION: &str = "bareplane.operation";

/// The table property with the [`Unfinished`](crate::conversion::Unfinished) conversion.
pub const CONVERTING: &str = "bareplane.converting";
/// The table property with the [`Finished`] conversion.
pub const CONVERTED: &str = "bareplane.converted";

/// The point at which a table continues a Parquet lake.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finished {
    /// The URL of the Parquet lake.
    pub lake: String,
    /// The topic that was converted.
    pub topic: String,
    /// The number of the last log entry that the table has.
    pub commit: u64,
    /// The sequence number of the last snapshot that the conversion has added.
    pub sequence_number: i64,
}

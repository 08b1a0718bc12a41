//! Record types that all areas share, such as [`Finding`], [`Change`], [`Step`] and [`Reject`]. A change here
//! rebuilds every command, so the records of a single area have their own crate under `lib/records`.
//!
//! A record is one line of JSON whose first field, `record`, names its type,
//! so that a stream can mix types:
//!
//! ```json
//! {"record":"finding","tool":"lb-render","target":"haproxy.cfg","check":"timeout-short", …}
//! ```
//!
//! Units are part of a field's name (`timeout_ms`, `used_bytes`), times are RFC 3339 in UTC, enum values are
//! lower-case words, and unknown values are null. Fields are only ever added.

mod change;
mod difference;
mod file;
mod finding;
mod host;
pub mod host_files;
mod reject;
mod rule;
mod step;

pub use change::{Action, Change};
pub use difference::Difference;
pub use file::FileRecord;
pub use finding::{Finding, Severity, Status};
pub use host::{BmcEntry, ChangeClass, HostEntry, SshEntry, cluster_host_name};
pub use reject::{Reject, RowError};
pub use rule::Rule;
pub use step::{NextStep, Step};

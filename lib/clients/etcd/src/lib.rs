//! A blocking etcd client for membership, health and snapshots.
//!
//! A [`Client`] calls one member over gRPC, with a deadline on each call. It returns the member's own
//! [`Status`] and its view of the cluster's [`Members`]. [`Quorum`] computes how many members may fail.
//! [`Client::snapshot`] streams the database, and [`SnapshotHasher`] and [`bolt`] verify that the result is
//! intact.
//!
//! The client uses gRPC because etcd's JSON gateway streams a snapshot at 40 % of the speed and may be
//! disabled.
//!
//! ```
//! // With one of three voters down, no other may fail.
//! let quorum = etcd::Quorum { voters: 3, alive: 2 };
//! assert!(quorum.is_met() && quorum.failure_tolerance() == 0);
//! // Removing the failed member keeps the quorum.
//! assert!(quorum.after_removal_of(false).is_met());
//! ```

pub mod bolt;
mod client;
mod error;
mod member;
mod metrics;
mod proto;
mod quorum;
mod snapshot;
mod snapshot_file;

pub use client::{Client, Tls};
pub use error::{Code, Error, Result};
pub use member::{Alarm, AlarmKind, Member, Members, Status, url_host};
pub use metrics::Metrics;
pub use quorum::Quorum;
pub use snapshot::{Chunk, Snapshot, SnapshotDigest, SnapshotHasher};
pub use snapshot_file::SnapshotFile;

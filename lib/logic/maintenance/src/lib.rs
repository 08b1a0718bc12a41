//! Takes a node out of service, for a while or for good.
//!
//! [`identify`] finds a host's node. [`survey`] queries all etcd members, and [`quorum`] decides whether etcd
//! can do without one. [`drain`] cordons a node and evicts its pods. [`JournalStore`] keeps the progress, so
//! that a run can be resumed. A guard performs no I/O, and explains a negative result in a [`Refusal`].
//! [`redundancy`] finds what depends on one host, and [`spread`] the pods to move back to a node.

pub mod drain;
pub mod identify;
mod journal;
pub mod quorum;
pub mod redundancy;
mod refusal;
pub mod spread;
pub mod survey;

pub use journal::{JournalError, JournalStore};
pub use refusal::Refusal;

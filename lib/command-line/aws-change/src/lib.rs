//! Safety checks shared by the commands that change an AWS account.
//!
//! [`server_identity`] identifies the account and region for a journal. For a journal without them,
//! [`WriteTimes`] distinguishes the original resources from copies. [`foreign_owner`] determines from a
//! resource's [`Tags`] whether another tool manages it.

mod owner;
mod target;

pub use owner::{AdoptArgs, Tags, foreign_owner, optional_tags, parse_tags, refuse_owned, ssm_tags};
pub use target::{WriteTimes, parse_epoch_time, server_identity};

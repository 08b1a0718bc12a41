//! Safety checks shared by the commands that change an AWS account.
//!
//! [`server_identity`] identifies the account and region for a journal. For a journal without them,
//! [`WriteTimes`] distinguishes the original resources from copies. [`foreign_owner`] determines from a
//! resource's [`Tags`] whether another tool manages it. [`Cron`] and [`parse_rate_minutes`] validate
//! schedules.

mod owner;
mod schedule;
mod target;

pub use owner::{Tag, Tags, foreign_owner, optional_tags, parse_tags, refuse_owned, ssm_tags, tag_map};
pub use schedule::{Cron, parse_rate_minutes};
pub use target::{WriteTimes, parse_epoch_time, server_identity};

//! What the commands that change an AWS account share.
//!
//! [`target`] names the account and region for a journal; for a journal without them, [`WriteTimes`]
//! tells originals from copies. [`foreign_owner`] finds out from a resource's [`Tags`] whether another
//! tool manages it.

mod owner;
mod target;

pub use owner::{Adopt, Tags, foreign_owner, optional_tags, parse_tags, refuse_owned, ssm_tags};
pub use target::{WriteTimes, epoch_time, target};

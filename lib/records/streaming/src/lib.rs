//! Rows on their way: messages, changes, windows, lakes, loads.

mod dag;
mod extract;
mod lag;
mod lake;
mod message;
mod warehouse;

pub use dag::{DagRun, DagState};
pub use extract::{ChangeSource, Checkpoint, LogPlace, RowChange, RowOp};
pub use lag::{Lag, LagState};
pub use lake::{LakeColumn, LakeFile, LakeTable};
pub use message::Message;
pub use warehouse::{Load, LoadPlan};

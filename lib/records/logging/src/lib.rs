//! Logs on their way.

mod lines;

pub use lines::{LogLines, LogMatch, WaitingBatch};

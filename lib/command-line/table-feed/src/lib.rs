//! Reads one table from a checkpoint on, for db-extract and for the sources of db-capture.
//!
//! A [`Job`] has the validated settings. It decides whether a stored checkpoint may be continued, and opens the reader
//! of its mode. The caller delivers each batch, and then stores the checkpoint: in a file, or in a topic.

mod job;
mod resume;

pub use job::{Job, JobSpec};
pub use resume::{remember_key, with_hint};

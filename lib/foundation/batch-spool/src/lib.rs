//! On-disk spool that delivers batches of rows to shell commands at least once.
//!
//! A source writes rows to a [`Spool`] and calls [`Spool::mark`] with the state from which it could resume
//! after them. Rows and state become durable together: first the rows, as a [`Batch`] file next to the state
//! file, then the state file, which lists the batch. Each [`Pipeline`] gets every batch on standard input,
//! with the same bytes on every retry. A pipeline acknowledges a batch by exiting with status 0 and does not
//! get it again. A batch that all pipelines have acknowledged is deleted.
//!
//! A killed command may leave partial output, which the next command of the pipeline cannot tell from
//! complete output. The last command therefore starts only after all earlier ones have succeeded, and reads
//! their output from a file.
//!
//! The state file is replaced atomically, so it survives a kill at any moment. A batch file that it does not
//! list is an orphan.
//!
//! A spool that retries (see [`Buffering`]) is unattended. It skips a damaged or missing batch, and counts it as a
//! [`Loss`].

mod batch;
mod disk;
mod error;
mod ledger;
mod pace;
mod pipeline;
mod queue;
mod shell;
mod spool;

pub use batch::Batch;
pub use error::{Error, Result};
pub use ledger::{Loss, pending_batches, pending_counts, spool_id};
pub use pipeline::Pipeline;
pub use queue::CommandFailure;
pub use spool::{Buffering, DeliverySummary, Spool, SpoolSettings};

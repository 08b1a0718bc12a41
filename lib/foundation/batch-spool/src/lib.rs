//! Rows that are kept until a command has taken them.
//!
//! A source writes rows, and says with [`Handover::mark`] where it would go on behind them.
//! Both become durable together: the rows as a batch beside the state's file, then the state,
//! which names it. Each [`Pipeline`] gets every batch on standard input, the same bytes however
//! often; one that has taken it by ending with status 0 is not given it again, and a batch that
//! all have taken is dropped.
//!
//! A command that was killed may leave half of its output to the one behind it, which cannot
//! tell that from a whole. So the last command of a pipeline begins when all before it have
//! ended well, and reads what they made from a file.
//!
//! What survives a kill at any moment is one file, replaced whole: the state. A batch it does
//! not name is nobody's.

mod batch;
mod error;
mod handover;
mod ledger;
mod pipeline;
mod shell;

pub use batch::Batch;
pub use error::{Error, Result};
pub use handover::{Failure, Handover, Left, Settings};
pub use ledger::{batches, waiting};
pub use pipeline::Pipeline;
